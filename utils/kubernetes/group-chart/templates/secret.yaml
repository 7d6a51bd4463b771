{{- if not .Values.auth.existingSecret }}
apiVersion: v1
kind: Secret
metadata: {{- include "rubellite.metadata" . | nindent 2 }}
data:
  {{- range $user := include "rubellite.users" . | fromJson }}
  {{ quote .passwordKey }}: {{ .password | default "" | b64enc | quote }}
  {{- with .previousPassword }}
  {{ $user.passwordKey }}.previous: {{ b64enc . | quote }}
  {{- end }}
  {{- end }}
  {{- with .Values.auth.memberPassword }}
  member-password: {{ b64enc . | quote }}
  {{- end }}
{{- end }}
