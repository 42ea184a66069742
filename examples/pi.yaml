# The example Job from the Kubernetes documentation, which computes 2,000 digits of pi. It uses bigfloat instead of
# bignum, with which Debian 12's perl cannot compute that many digits.
apiVersion: batch/v1
kind: Job
metadata:
  name: pi
spec:
  backoffLimit: 4
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: pi
        image: perl:5.34.0
        command: ["perl", "-Mbigfloat=bpi", "-wle", "print bpi(2000)"]
