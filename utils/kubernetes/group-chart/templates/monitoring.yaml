{{- if (.Values.metrics.podMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "rubellite.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ merge (dict) (.Values.metrics.podMonitor.labels | default dict) (.Values.commonLabels | default dict) | toJson }}
spec:
  selector:
    matchLabels: {{ include "rubellite.selector" . }}
  podMetricsEndpoints:
    - port: metrics
      # The labels that the alert rules and the dashboard expect.
      relabelings:
        - {targetLabel: job, replacement: rubellite}
        - {targetLabel: group, replacement: {{ .Release.Namespace }}/{{ include "rubellite.name" . }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name], separator: /}
{{- end }}
