{{- if and (include "drover.volcano" .) (dig "aggregateRoles" true .Values.volcano) }}
{{- range list "view" "edit" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "drover.name" $ }}-{{ . }}
  labels:
    {{- include "drover.chartLabels" $ | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-{{ . }}: "true"
rules:
{{- include (print "drover.rules." .) . }}
{{- end }}
{{- end }}
