apiVersion: v1
kind: Service
metadata: {{- include "rubellite.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- if and .Values.service.externalTrafficPolicy (ne .Values.service.type "ClusterIP") }}
  externalTrafficPolicy: {{ .Values.service.externalTrafficPolicy }}
  {{- end }}
  selector: {{ include "rubellite.selector" . }}
  ports:
    - {name: redis, port: {{ .Values.service.port }}, targetPort: group}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rubellite.name" . }}-headless
  namespace: {{ quote .Release.Namespace }}
  labels: {{ include "rubellite.labels" . }}
spec:
  clusterIP: None
  # A member becomes ready only after the others have reached it.
  publishNotReadyAddresses: true
  selector: {{ include "rubellite.selector" . }}
  ports:
    - {name: member, port: 6379}
    - {name: group, port: 16379}
    - {name: sentinel, port: 26379}
