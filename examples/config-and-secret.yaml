# Uses a script from a ConfigMap, a password from a Secret, an emptyDir volume and the downward API.
apiVersion: v1
kind: ConfigMap
metadata:
  name: greeting
data:
  LANGUAGE: en
  greet.sh: |
    echo "pod $POD_NAME says hello in $LANGUAGE"
    test "$(cat /secrets/password)" = open-sesame && echo "the password is right"
    echo kept > /scratch/note && cat /scratch/note
---
apiVersion: v1
kind: Secret
metadata:
  name: door
stringData:
  password: open-sesame
---
apiVersion: batch/v1
kind: Job
metadata:
  name: greeter
spec:
  template:
    spec:
      restartPolicy: Never
      volumes:
      - name: scripts
        configMap: {name: greeting, defaultMode: 0755}
      - name: secrets
        secret: {secretName: door}
      - name: scratch
        emptyDir: {}
      containers:
      - name: greet
        image: busybox
        command: ["sh", "/scripts/greet.sh"]
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: LANGUAGE
          valueFrom: {configMapKeyRef: {name: greeting, key: LANGUAGE}}
        volumeMounts:
        - {name: scripts, mountPath: /scripts}
        - {name: secrets, mountPath: /secrets, readOnly: true}
        - {name: scratch, mountPath: /scratch}
