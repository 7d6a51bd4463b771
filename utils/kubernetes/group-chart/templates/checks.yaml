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
{{- if lt (sub (.Values.terminationGracePeriodSeconds | default 30) .Values.preStopSeconds) 20 }}
  {{- fail "terminationGracePeriodSeconds must exceed preStopSeconds by 20, so that a primary can hand over" }}
{{- end }}

{{- $auth := .Values.auth }}
{{- $secret := and $auth.existingSecret (lookup "v1" "Secret" .Release.Namespace $auth.existingSecret) }}
{{- if and $secret (eq $auth.existingSecret $name) }}
  {{- if eq .Release.Name (dig "annotations" "meta.helm.sh/release-name" "" $secret.metadata) }}
    {{- fail (printf "Helm would delete the Secret %s, which this release has created. Copy it to another name for auth.existingSecret" $name) }}
  {{- end }}
{{- end }}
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
  {{- if not $.Values.skipUpgradeChecks }}
    {{- range compact (list $auth.existingSecret $.Values.tls.existingSecret $.Values.archive.existingSecret) }}
      {{- if not (lookup "v1" "Secret" $.Release.Namespace .) }}
        {{- fail (printf "The Secret %s does not exist, so no new pod could start. Create it first, or set skipUpgradeChecks" .) }}
      {{- end }}
    {{- end }}
    {{- /* A rollout begins with the last pod, whatever the state of the others and the disruption budget. */}}
    {{- $last := printf "%s-%d" $name (sub .spec.replicas 1) }}
    {{- if eq (int64 .status.readyReplicas) (div .spec.replicas 2 | add1) }}
      {{- range dig "status" "conditions" list (lookup "v1" "Pod" $.Release.Namespace $last) }}
        {{- if and (eq .type "Ready") (eq .status "True") }}
          {{- fail (printf "A member is not ready, so restarting %s would stop the group. Repair that member first, or set skipUpgradeChecks" $last) }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
