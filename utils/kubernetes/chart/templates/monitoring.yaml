{{- if (.Values.monitoring).enabled }}
{{- $metadata := dict "name" .Release.Name "namespace" .Release.Namespace "labels" (.Values.monitoring.labels | default dict) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{ toJson $metadata }}
spec:
  {{- with .Values.watchNamespace }}
  namespaceSelector: {matchNames: [{{ quote . }}]}
  {{- else }}
  namespaceSelector: {any: true}
  {{- end }}
  selector:
    matchExpressions:
      - {key: rubellite.io/instance, operator: Exists}
      - {key: app.kubernetes.io/component, operator: In, values: [server, sentinel, proxy]}
  podMetricsEndpoints:
    - port: metrics
      # The labels that the alert rules and the dashboard expect.
      relabelings:
        - {targetLabel: job, replacement: rubellite}
        - {targetLabel: group, sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_label_rubellite_io_instance], separator: /}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name], separator: /}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{ toJson (merge (dict "name" (print .Release.Name "-operator")) $metadata) }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: rubellite-operator, app.kubernetes.io/instance: {{ quote .Release.Name }}}
  podMetricsEndpoints:
    - port: metrics
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{ toJson $metadata }}
spec: {{ .Files.Get "alerts.yml" | required "The chart lacks alerts.yml" | fromYaml | toJson }}
{{- end }}
