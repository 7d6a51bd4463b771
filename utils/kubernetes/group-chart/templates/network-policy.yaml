{{- if (.Values.networkPolicy).enabled }}
{{- $selector := include "rubellite.selector" . }}
{{- $isScraped := or .Values.metrics.enabled (.Values.metrics.podMonitor).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "rubellite.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{ $selector }}
  policyTypes: [Ingress]
  ingress:
    # A pod that stops asks the other members on port 9121 whether the majority needs it.
    - from: [{podSelector: {matchLabels: {{ $selector }}}}]
      ports: [{port: 6379}, {port: 16379}, {port: 26379}, {port: 9121}]
    - from: {{ .Values.networkPolicy.clients | default (list (dict "podSelector" dict)) | toJson }}
      ports: [{port: 6379}, {port: 16379}, {port: 26379}]
    {{- with .Values.networkPolicy.metricsClients | default (and $isScraped (list (dict "namespaceSelector" dict))) }}
    - from: {{ toJson . }}
      ports: [{port: 9121}]
    {{- end }}
{{- end }}
