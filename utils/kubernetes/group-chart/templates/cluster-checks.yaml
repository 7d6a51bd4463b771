{{- /* Refusals that depend on the cluster. `lookup` sees it as it was before the upgrade, and finds nothing under `helm template`. */}}
{{- $name := include "rubellite.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $selector := include "rubellite.selector" . | fromJson }}
{{- $auth := .Values.auth }}
{{- /* A parent chart may create or change any Secret in this same upgrade. */}}
{{- $knowsSecrets := .Chart.IsRoot }}

{{- with $secret := and $auth.existingSecret (lookup "v1" "Secret" $namespace $auth.existingSecret) }}
  {{- $labels := .metadata.labels | default dict }}
  {{- $isOfRelease := eq $.Release.Name (dig "annotations" "meta.helm.sh/release-name" "" .metadata) }}
  {{- if and (eq .metadata.name $name) $isOfRelease (deepEqual $labels (merge (dict) $selector $labels)) }}
    {{- fail (printf "Helm would delete the Secret %s, which this release has created. Copy it to another name for auth.existingSecret" $name) }}
  {{- end }}
  {{- range include "rubellite.users" $ | fromJson }}
    {{- if and $knowsSecrets (not (dig "data" .passwordKey "" $secret)) }}
      {{- fail (printf "The Secret %s has no password under the key %s" $auth.existingSecret .passwordKey) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $identity := include "rubellite.identity" . }}
{{- range (lookup "v1" "PersistentVolumeClaim" $namespace "").items }}
  {{- $found := dig "annotations" "rubellite.io/group" "" .metadata }}
  {{- $labels := .metadata.labels | default dict }}
  {{- $isOfRelease := deepEqual $labels (merge (dict) $selector $labels) }}
  {{- if and $found (ne $found $identity) (or $isOfRelease (regexMatch (printf "^data-%s-[0-9]$" $name) .metadata.name)) }}
    {{- fail (cat "The volume" .metadata.name "belongs to" $found "but the values describe" (print $identity ".")
      "Another replicaCount, name or clusterDomain could lose its data. Restore those values, or install another release") }}
  {{- end }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" $namespace $name }}
  {{- range .spec.volumeClaimTemplates }}
    {{- $tls := toString (not (empty $.Values.tls.enabled)) }}
    {{- if ne $tls (dig "annotations" "rubellite.io/tls" $tls .metadata) }}
      {{- fail "tls.enabled cannot change in an upgrade: old and new pods could not reach each other. Uninstall, which keeps the volumes, and install again" }}
    {{- end }}
  {{- end }}
  {{- /* The API server refuses these two as well, but only after Helm has changed the Secret. */}}
  {{- $old := include "rubellite.installedVolume" $ | fromJson }}
  {{- $new := include "rubellite.volume" $ | fromJson }}
  {{- if ne (include "rubellite.bytes" $old.size) (include "rubellite.bytes" $new.size) }}
    {{- fail (cat "persistence.size cannot change from" $old.size "while the StatefulSet exists. To grow the volumes, raise the request of each claim,"
      "run `kubectl -n" $namespace "delete statefulset" $name "--cascade=orphan`, which keeps the pods, and upgrade again") }}
  {{- else if ne (get $old "storageClass") (get $new "storageClass") }}
    {{- fail "persistence.storageClass cannot change in an upgrade. Restore that value, or copy the data to another release" }}
  {{- end }}

  {{- if not $.Values.skipUpgradeChecks }}
    {{- range compact (list $auth.existingSecret $.Values.tls.existingSecret $.Values.archive.existingSecret) }}
      {{- if and $knowsSecrets (not (lookup "v1" "Secret" $namespace .)) }}
        {{- fail (printf "The Secret %s does not exist, so no new pod could start. Create it first, or set skipUpgradeChecks" .) }}
      {{- end }}
    {{- end }}
    {{- if ne (include "rubellite.podChecksum" $) (dig "annotations" "rubellite.io/pod-checksum" "" .metadata) }}
      {{- /* Helm prints no notes of a dependency, so only a refusal can say this. */}}
      {{- if and (not $.Chart.IsRoot) (include "rubellite.isDown" $) }}
        {{- fail (cat "The group" $name "is down, so a rollout could wait forever at its first pod. Upgrade with skipUpgradeChecks, and then run:" (include "rubellite.deletePods" $)) }}
      {{- end }}
      {{- /* A rollout begins with the last pod, whatever the state of the others and the disruption budget. */}}
      {{- $last := printf "%s-%d" $name (sub .spec.replicas 1) }}
      {{- if eq (int64 .status.readyReplicas) (div .spec.replicas 2 | add1) }}
        {{- range dig "status" "conditions" list (lookup "v1" "Pod" $namespace $last) }}
          {{- if and (eq .type "Ready") (eq .status "True") }}
            {{- fail (printf "A member is not ready, so restarting %s would stop the group. Repair that member first, or set skipUpgradeChecks" $last) }}
          {{- end }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
