{{- /*
The member password of an installation that names none. It is generated once, so only where `lookup` can find it again: a list has a
kind even if it is empty, but not under `helm template`. An installation that began without this Secret keeps its derived password.
*/}}
{{- $name := include "rubellite.identityName" . }}
{{- $namespace := .Release.Namespace }}
{{- $password := dig "data" "member-password" "" (lookup "v1" "Secret" $namespace $name) }}
{{- $isInstalled := or (lookup "v1" "ConfigMap" $namespace $name) (lookup "apps/v1" "StatefulSet" $namespace (include "rubellite.name" .)) }}
{{- if or $password (and (lookup "v1" "PersistentVolumeClaim" $namespace "") (not $isInstalled)) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ quote $namespace }}
  labels: {{ include "rubellite.labels" . }}
data:
  member-password: {{ $password | default (randAlphaNum 64 | b64enc) | quote }}
{{- end }}
