{{- /* Refusals of values that need a reason, or several values. cluster-checks.yaml has those that depend on the cluster. */}}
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
{{- if lt (sub (.Values.terminationGracePeriodSeconds | default 30) .Values.preStopSeconds) 20 }}
  {{- fail "terminationGracePeriodSeconds must exceed preStopSeconds by 20, so that a primary can hand over" }}
{{- end }}

{{- $auth := .Values.auth }}
{{- $keys := list "member-password" }}
{{- range $user, $it := include "rubellite.users" . | fromJson }}
  {{- if and $auth.existingSecret (or $it.password $it.previousPassword $auth.memberPassword) }}
    {{- fail "With auth.existingSecret, all passwords come from that Secret. Remove those in the values" }}
  {{- else if not (or $auth.existingSecret $it.password) }}
    {{- fail (printf "Set auth.%spassword or auth.existingSecret" (eq $user "default" | ternary "" (printf "aclUsers.%s." $user))) }}
  {{- else if has $it.passwordKey $keys }}
    {{- fail (printf "Two users have the key %s. Set another passwordKey" $it.passwordKey) }}
  {{- else if regexMatch `(?i)(^| )["']?([<>#!]|(nopass|resetpass|reset)\b)` $it.permissions }}
    {{- fail (printf "auth.aclUsers.%s.permissions must not set or remove passwords" $user) }}
  {{- else if regexMatch `(?i)(^| )["']?\([^)]*(\+(@all|@admin|@dangerous|@slow|acl)|allcommands)\b` $it.permissions }}
    {{- fail (printf "A selector in auth.aclUsers.%s.permissions allows ACL SETUSER, after which users would not follow the Secret" $user) }}
  {{- else if hasSuffix ".previous" $it.passwordKey }}
    {{- fail (printf "The key %s is reserved for a previous password" $it.passwordKey) }}
  {{- end }}
  {{- $keys = append $keys $it.passwordKey }}
{{- end }}

{{- $directives := .Values.commonConfiguration | default "" }}
{{- $managed := list
  "group|group-port|port|bind|metrics-port|metrics-bind|tls-port|tls-replication|tls-(cert|key|ca-cert)-file|daemonize|include"
  "dir|appendonly|appenddirname|appendfilename|archive-url|archive-restore-on-start"
  "requirepass|user|aclfile|member-password|replicaof|slaveof|cluster|cluster-enabled|site-name|durability|shared-config" }}
{{- with regexFind (printf `(?im)^\s*["']?(%s)["']?(\s|$)` (join "|" $managed)) $directives }}
  {{- fail (printf "commonConfiguration must not set %s, which the chart manages" (trim .)) }}
{{- end }}
{{- if and ((.Values.resources).limits).memory (regexMatch `(?im)^\s*maxmemory\s` $directives) }}
  {{- fail "maxmemory follows resources.limits.memory. Set that or maxmemoryPercent instead" }}
{{- end }}
{{- if regexMatch `(?im)^\s*rename-command\s+["']?(config|info|client)\b` $directives }}
  {{- fail "The pods need CONFIG, INFO and CLIENT. Restrict those in auth.aclUsers instead of renaming them" }}
{{- end }}
{{- range regexFindAll `(?im)^\s*durability-min-copies\s+["']?\d+` $directives -1 }}
  {{- if ge (regexFind `\d+` . | atoi) (int $.Values.replicaCount) }}
    {{- fail "durability-min-copies must be below replicaCount, or each restart would stop writes" }}
  {{- end }}
{{- end }}

{{- $variables := list "CONFIGURATION" "USERS" "PASSWORD_KEY" "MEMBERS" "DOMAIN" "INSTALLED_DOMAIN" "POD_NAME" "MEMORY_LIMIT"
  "MAXMEMORY_PERCENT" "FORMER_MAXMEMORY_PERCENT" "TLS_FLAGS" "HOST" "REDISCLI_AUTH" "GENERATED_MEMBER_PASSWORD" }}
{{- range .Values.extraEnvVars }}
  {{- if has .name $variables }}
    {{- fail (printf "extraEnvVars must not set %s, which the chart's scripts use" .name) }}
  {{- end }}
{{- end }}
{{- $volumes := list }}
{{- range .Values.extraVolumes }}
  {{- if has .name (list "data" "scripts" "auth" "tls") }}
    {{- fail (printf "The chart has its own volume %s. Use another name in extraVolumes" .name) }}
  {{- end }}
  {{- $volumes = append $volumes .name }}
{{- end }}
{{- range .Values.extraVolumeMounts }}
  {{- if not (has .name $volumes) }}
    {{- fail (printf "extraVolumeMounts names the volume %s, which extraVolumes lacks" .name) }}
  {{- else if regexMatch "^/(data|dev/shm|etc/rubellite/(scripts|auth|tls))(/|$)" (clean .mountPath) }}
    {{- fail (printf "extraVolumeMounts must not cover %s, which the chart manages" .mountPath) }}
  {{- end }}
{{- end }}
