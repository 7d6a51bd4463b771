{{- define "rubellite.name" -}}
{{ .Values.fullnameOverride | default (contains .Chart.Name .Release.Name | ternary .Release.Name (print .Release.Name "-" .Chart.Name)) }}
{{- end }}

{{- define "rubellite.selector" -}}
{{ dict "app.kubernetes.io/name" .Chart.Name "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/component" "member" | toJson }}
{{- end }}

{{- define "rubellite.labels" -}}
{{ merge (include "rubellite.selector" . | fromJson) (.Values.commonLabels | default dict) | toJson }}
{{- end }}

{{- define "rubellite.metadata" -}}
name: {{ include "rubellite.name" . | quote }}
namespace: {{ quote .Release.Namespace }}
labels: {{ include "rubellite.labels" . }}
{{- end }}

{{- define "rubellite.domain" -}}
{{ include "rubellite.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "rubellite.members" -}}
{{ range until (int .Values.replicaCount) }}{{ if . }} {{ end }}{{ include "rubellite.name" $ }}-{{ . }}.{{ include "rubellite.domain" $ }}:6379{{ end }}
{{- end }}

{{- define "rubellite.identity" -}}
{{ .Values.replicaCount }} members of {{ include "rubellite.domain" . }}
{{- end }}

{{- define "rubellite.identityName" -}}
{{ .Release.Name }}-{{ kebabcase .Chart.Name }}.identity
{{- end }}

{{- /* All users, each with its key in the Secret. */}}
{{- define "rubellite.users" }}
{{- $auth := .Values.auth }}
{{- $default := dict "permissions" "~* &* +@all" "passwordKey" $auth.existingSecretPasswordKey }}
{{- $users := dict "default" (merge $default (pick $auth "password" "previousPassword")) }}
{{- range $name, $user := $auth.aclUsers }}
{{- $_ := set $users $name (merge (dict) $user (dict "passwordKey" $name)) }}
{{- end }}
{{- toJson $users }}
{{- end }}

{{- define "rubellite.configuration" -}}
group {{ include "rubellite.name" . }} {{ include "rubellite.members" . }}
dir /data
bind * -::*
metrics-port 9121
metrics-bind * -::*
{{- with .Values.tls }}{{ if .enabled }}
port 0
tls-port 6379
tls-replication yes
tls-cert-file /etc/rubellite/tls/tls.crt
tls-key-file /etc/rubellite/tls/tls.key
tls-ca-cert-file /etc/rubellite/tls/ca.crt
tls-auth-clients {{ if .authClients }}yes{{ else }}no{{ end }}
tls-auto-reload-interval 10
{{- end }}{{ end }}
{{- with .Values.archive }}{{ if .url }}
{{- $url := splitn "?" 2 .url }}
{{- $path := .path | default (print $.Release.Namespace "/" (include "rubellite.name" $)) }}
archive-url {{ trimSuffix "/" $url._0 }}/{{ $path }}{{ with $url._1 }}?{{ . }}{{ end }}
archive-restore-on-start {{ if .restoreOnStart }}yes{{ else }}no{{ end }}
{{- end }}{{ end }}
{{ .Values.commonConfiguration }}
{{- end }}

{{- /* A rollout waits for its first new pod, which cannot become ready while the old ones keep the group down. */}}
{{- define "rubellite.isDown" }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "rubellite.name" .) }}
  {{- if le (int64 .status.readyReplicas) (div $.Values.replicaCount 2) }}true{{ end }}
{{- end }}
{{- end }}

{{- define "rubellite.deletePods" -}}
kubectl -n {{ .Release.Namespace }} delete pods{{ range until (int .Values.replicaCount) }} {{ include "rubellite.name" $ }}-{{ . }}{{ end }}
{{- end }}
