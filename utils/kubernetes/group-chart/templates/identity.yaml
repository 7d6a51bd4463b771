{{- /* Its name ignores fullnameOverride, so the API server refuses a rename where cluster-checks.yaml cannot see the cluster. */}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "rubellite.identityName" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ include "rubellite.labels" . }}
immutable: true
data:
  domain: {{ include "rubellite.domain" . }}
