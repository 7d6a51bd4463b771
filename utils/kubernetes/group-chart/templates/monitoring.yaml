{{- if (.Values.metrics.podMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "rubellite.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson .Values.metrics.podMonitor.labels }}
spec:
  selector:
    matchLabels: {{ include "rubellite.labels" . }}
  podMetricsEndpoints:
    - port: metrics
      # The labels that the alert rules and the dashboard expect.
      relabelings:
        - {targetLabel: job, replacement: rubellite}
        - {targetLabel: group, replacement: {{ .Release.Namespace }}/{{ include "rubellite.name" . }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name], separator: /}
{{- end }}
