{{- /* Refusals that need a reason, several values, or the cluster's state. `lookup` finds nothing under `helm template`. */}}
{{- $name := include "rubellite.name" . }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) }}
  {{- fail (printf "The name %s must start with a letter and have at most 52 lowercase letters, digits and hyphens. Set fullnameOverride" $name) }}
{{- end }}
{{- if ne (empty .Values.tls.enabled) (empty .Values.tls.existingSecret) }}
  {{- fail "Set tls.enabled and tls.existingSecret together" }}
{{- end }}
{{- if and (or .Values.archive.path .Values.archive.existingSecret) (not .Values.archive.url) }}
  {{- fail "archive.path and archive.existingSecret need archive.url" }}
{{- end }}

{{- $auth := .Values.auth }}
{{- $secret := and $auth.existingSecret (lookup "v1" "Secret" .Release.Namespace $auth.existingSecret) }}
{{- $keys := list "member-password" }}
{{- range $user, $it := include "rubellite.users" . | fromJson }}
  {{- if and $auth.existingSecret (or $it.password $it.previousPassword $auth.memberPassword) }}
    {{- fail "With auth.existingSecret, all passwords come from that Secret. Remove those in the values" }}
  {{- else if not (or $auth.existingSecret $it.password) }}
    {{- fail (printf "Set auth.%spassword or auth.existingSecret" (eq $user "default" | ternary "" (printf "aclUsers.%s." $user))) }}
  {{- else if and $secret (not (dig "data" $it.passwordKey "" $secret)) }}
    {{- fail (printf "The Secret %s has no password under the key %s" $auth.existingSecret $it.passwordKey) }}
  {{- else if has $it.passwordKey $keys }}
    {{- fail (printf "Two users have the key %s. Set another passwordKey" $it.passwordKey) }}
  {{- else if regexMatch `(?i)(^| )["']?([<>#!]|(nopass|resetpass|reset)\b)` $it.permissions }}
    {{- fail (printf "auth.aclUsers.%s.permissions must not set or remove passwords" $user) }}
  {{- end }}
  {{- $keys = concat $keys (list $it.passwordKey (print $it.passwordKey ".previous")) }}
{{- end }}

{{- $managed := list
  "group|group-port|port|bind|metrics-port|metrics-bind|tls-port|tls-replication|tls-(cert|key|ca-cert)-file|daemonize|include"
  "dir|appendonly|appenddirname|appendfilename|archive-url|archive-restore-on-start"
  "requirepass|user|aclfile|member-password|replicaof|slaveof|cluster|cluster-enabled|site-name|durability|shared-config" }}
{{- with regexFind (printf `(?im)^\s*["']?(%s)["']?(\s|$)` (join "|" $managed)) (.Values.commonConfiguration | default "") }}
  {{- fail (printf "commonConfiguration must not set %s, which the chart manages" (trim .)) }}
{{- end }}

{{- $identity := include "rubellite.identity" . }}
{{- $labels := include "rubellite.labels" . | fromJson }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
  {{- $found := dig "annotations" "rubellite.io/group" "" .metadata }}
  {{- $own := .metadata.labels | default dict }}
  {{- $isOfRelease := deepEqual $own (merge (dict) $labels $own) }}
  {{- if and $found (ne $found $identity) (or $isOfRelease (regexMatch (printf "^data-%s-[0-9]$" $name) .metadata.name)) }}
    {{- fail (cat "The volume" .metadata.name "belongs to" $found "but the values describe" (print $identity ".")
      "Another replicaCount, name or clusterDomain could lose its data. Restore those values, or install another release") }}
  {{- end }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- range .spec.volumeClaimTemplates }}
    {{- $tls := toString (not (empty $.Values.tls.enabled)) }}
    {{- if ne $tls (dig "annotations" "rubellite.io/tls" $tls .metadata) }}
      {{- fail "tls.enabled cannot change in an upgrade: old and new pods could not reach each other. Uninstall, which keeps the volumes, and install again" }}
    {{- end }}
  {{- end }}
{{- end }}
