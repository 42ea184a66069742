{{- if include "drover.controller" . }}
{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "drover.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "drover.chartLabels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "drover.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  {{- /* A rule without peers would admit everyone. */}}
  {{- with include "drover.metricsFrom" . | fromYamlArray }}
  - ports:
    - port: {{ $.Values.metricsPort }}
    from:
      {{- toYaml . | nindent 4 }}
  {{- end }}
  # The webhooks stay open, because no selector matches the API server on every provider.
  - ports:
    - port: {{ dig "namespaceOptIn" "port" 9443 .Values.AsMap }}
    - port: {{ .Values.webhookPort }}
{{- end }}
{{- end }}
