apiVersion: v1
kind: ConfigMap
metadata: {{- include "rubellite.metadata" . | nindent 2 }}
data: {{- (.Files.Glob "scripts/*").AsConfig | nindent 2 }}
