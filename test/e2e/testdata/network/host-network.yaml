# A pod on the host's network behind a Service. The test serves the port itself and sets it as the targetPort.
apiVersion: v1
kind: Pod
metadata: {name: hook, labels: {app: hook}}
spec:
  hostNetwork: true
  terminationGracePeriodSeconds: 1
  containers: [{name: main, image: busybox, command: [sleep, "3600"]}]
