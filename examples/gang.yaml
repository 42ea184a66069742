# A Volcano Job whose three pods are scheduled together or not at all.
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata:
  name: gang
spec:
  minAvailable: 3
  plugins:
    env: []
  tasks:
  - name: worker
    replicas: 3
    template:
      spec:
        restartPolicy: Never
        containers:
        - name: worker
          image: busybox
          command: ["sh", "-c", "echo worker $VC_TASK_INDEX of 3"]
          resources:
            requests: {cpu: 100m}
