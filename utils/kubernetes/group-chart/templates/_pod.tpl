{{- /* The pod template of the StatefulSet. Any change of it restarts the members. */}}
{{- define "rubellite.pod" }}
{{- $name := include "rubellite.name" . }}
{{- $selector := include "rubellite.selector" . }}
{{- $users := list }}
{{- range $user, $it := include "rubellite.users" . | fromJson }}
  {{- $users = append $users (cat $user $it.passwordKey $it.permissions) }}
{{- end }}
{{- $annotations := dict "checksum/inputs" (include "rubellite.inputs" . | sha256sum) }}
{{- if .Values.metrics.enabled }}
  {{- $annotations = merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" "9121") }}
{{- end }}
metadata:
  labels: {{ merge (fromJson $selector) (.Values.podLabels | default dict) (.Values.commonLabels | default dict) | toJson }}
  annotations: {{ merge $annotations (.Values.podAnnotations | default dict) | toJson }}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- with include "rubellite.pullSecrets" . | fromJsonArray }}
  imagePullSecrets: {{ toJson . }}
  {{- end }}
  {{- range $field := list "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" "terminationGracePeriodSeconds" }}
  {{- with get $.Values $field }}
  {{ $field }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  securityContext: {{ toJson .Values.podSecurityContext }}
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector: {matchLabels: {{ $selector }}}
    {{- if include "rubellite.spreadsOverHosts" . }}
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: DoNotSchedule
      labelSelector: {matchLabels: {{ $selector }}}
    {{- end }}
  affinity: {{ include "rubellite.affinity" . }}
  containers:
    - name: server
      image: {{ include "rubellite.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [/etc/rubellite/scripts/start]
      # Settings are part of the pod's spec, so a bad one reaches only the first pod of a rollout.
      env:
        - {name: CONFIGURATION, value: {{ include "rubellite.configuration" . | replace "$" "$$" | quote }}}
        - {name: USERS, value: {{ join "\n" $users | replace "$" "$$" | quote }}}
        - {name: PASSWORD_KEY, value: {{ quote .Values.auth.existingSecretPasswordKey }}}
        - {name: MEMBERS, value: {{ include "rubellite.members" . | quote }}}
        - {name: DOMAIN, value: {{ include "rubellite.domain" . }}}
        - {name: INSTALLED_DOMAIN, valueFrom: {configMapKeyRef: {name: {{ include "rubellite.identityName" . }}, key: domain}}}
        - name: GENERATED_MEMBER_PASSWORD
          valueFrom: {secretKeyRef: {name: {{ include "rubellite.identityName" . }}, key: member-password, optional: true}}
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        {{- if ((.Values.resources).limits).memory }}
        - {name: MEMORY_LIMIT, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: "1"}}}
        - {name: MAXMEMORY_PERCENT, value: {{ include "rubellite.maxmemoryPercent" . | quote }}}
        {{- if not .Values.maxmemoryPercent }}
        - {name: FORMER_MAXMEMORY_PERCENT, value: "75"}
        {{- end }}
        {{- end }}
        {{- if .Values.tls.enabled }}
        - name: TLS_FLAGS
          value: --tls --cacert /etc/rubellite/tls/ca.crt --cert /etc/rubellite/tls/tls.crt --key /etc/rubellite/tls/tls.key
        {{- end }}
        {{- range .Values.extraEnvVars }}
        - {{ toJson . }}
        {{- end }}
      {{- with .Values.archive.existingSecret }}
      envFrom:
        - secretRef: {name: {{ quote . }}}
      {{- end }}
      ports:
        - {name: member, containerPort: 6379}
        - {name: group, containerPort: 16379}
        - {name: sentinel, containerPort: 26379}
        - {name: metrics, containerPort: 9121}
      # /healthz answers during a load. The startup probe allows a day for a restore.
      startupProbe: {httpGet: {path: /healthz, port: metrics}, periodSeconds: 1, timeoutSeconds: 10, failureThreshold: 86400}
      livenessProbe: {httpGet: {path: /healthz, port: metrics}, timeoutSeconds: 10, failureThreshold: 6}
      readinessProbe: {httpGet: {path: /readyz, port: metrics}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 5}
      # The last 30 seconds are left for a handover.
      {{- $longestWait := sub (.Values.terminationGracePeriodSeconds | default 30) 30 }}
      lifecycle: {preStop: {exec: {command: [/etc/rubellite/scripts/stop, {{ quote .Values.preStopSeconds }}, {{ quote $longestWait }}]}}}
      resources: {{ toJson .Values.resources }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: scripts, mountPath: /etc/rubellite/scripts}
        - {name: auth, mountPath: /etc/rubellite/auth}
        {{- if .Values.tls.enabled }}
        - {name: tls, mountPath: /etc/rubellite/tls}
        {{- end }}
        {{- range .Values.extraVolumeMounts }}
        - {{ toJson . }}
        {{- end }}
  volumes:
    - {name: scripts, configMap: {name: {{ quote $name }}, defaultMode: 0555}}
    - {name: auth, secret: {secretName: {{ .Values.auth.existingSecret | default $name | quote }}}}
    {{- with .Values.tls }}{{ if .enabled }}
    - name: tls
      secret:
        secretName: {{ quote .existingSecret }}
        items:
          - {key: {{ quote .certFilename }}, path: tls.crt}
          - {key: {{ quote .certKeyFilename }}, path: tls.key}
          - {key: {{ quote .certCAFilename }}, path: ca.crt}
    {{- end }}{{ end }}
    {{- range .Values.extraVolumes }}
    - {{ toJson . }}
    {{- end }}
{{- end }}

{{- define "rubellite.podChecksum" -}}
{{ include "rubellite.pod" . | fromYaml | toJson | sha256sum }}
{{- end }}

{{- /* What restarts the pods besides their own spec, so that `helm upgrade --wait` ends only when it is in effect. */}}
{{- define "rubellite.inputs" }}
{{- $inputs := list (include "rubellite.domain" .) .Values.auth (.Files.Glob "scripts/*").AsConfig }}
{{- range compact (list .Values.auth.existingSecret .Values.archive.existingSecret) }}
  {{- $secret := lookup "v1" "Secret" $.Release.Namespace . }}
  {{- $input := "" }}
  {{- if ne $.Release.Name (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $secret) }}
    {{- /* Not its data: after a rollback, pods may have read other data than their checksum stands for. */}}
    {{- $input = dig "metadata" "resourceVersion" "" $secret }}
  {{- else if eq . $.Values.archive.existingSecret }}
    {{- /* A parent chart's Secret changes after this lookup, so the restart comes one upgrade late. Only variables need it. */}}
    {{- $input = $secret.data }}
  {{- end }}
  {{- $inputs = append $inputs $input }}
{{- end }}
{{- toJson $inputs }}
{{- end }}

{{- define "rubellite.image" }}
{{- $repository := required "Set image.repository to the name of the image from utils/container/build" .Values.image.repository }}
{{- $registry := (.Values.global).imageRegistry }}
{{- if and $registry (not (regexMatch "^(localhost|[^/]*[.:][^/]*)/" $repository)) }}
  {{- $repository = print (trimSuffix "/" $registry) "/" $repository }}
{{- end }}
{{- $tag := .Values.image.tag | default .Chart.AppVersion }}
{{- printf "%s:%v" $repository (kindIs "string" $tag | ternary $tag (int64 $tag)) }}
{{- end }}

{{- /* Other charts accept both names and objects under `global`. */}}
{{- define "rubellite.pullSecrets" }}
{{- $secrets := .Values.imagePullSecrets | default list }}
{{- $global := (.Values.global).imagePullSecrets | default list }}
{{- range kindIs "slice" $global | ternary $global (list $global) }}
  {{- $secrets = append $secrets (kindIs "map" . | ternary . (dict "name" .)) }}
{{- end }}
{{- uniq $secrets | toJson }}
{{- end }}

{{- /*
The preset `auto`: members share a host only if there are fewer hosts than members. A release that began without this rule does not
get it, because two of its volumes may be bound to one host. `helm template` cannot tell which releases those are.
*/}}
{{- define "rubellite.spreadsOverHosts" }}
{{- $name := include "rubellite.name" . }}
{{- $namespace := .Release.Namespace }}
{{- if eq .Values.podAntiAffinityPreset "auto" }}
  {{- with dig "spec" "template" (lookup "v1" "Pod" $namespace (print $name "-0")) (lookup "apps/v1" "StatefulSet" $namespace $name) }}
    {{- range .spec.topologySpreadConstraints }}{{ if eq .topologyKey "kubernetes.io/hostname" }}true{{ end }}{{ end }}
  {{- else }}
    {{- $hasVolumes := lookup "v1" "PersistentVolumeClaim" $namespace (print "data-" $name "-0") }}
    {{- if and (lookup "v1" "PersistentVolumeClaim" $namespace "") (not $hasVolumes) }}true{{ end }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "rubellite.affinity" }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "rubellite.selector" . | fromJson)) }}
{{- $preset := dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term)) }}
{{- if eq .Values.podAntiAffinityPreset "hard" }}
  {{- $preset = dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term) }}
{{- end }}
{{- /* The preset is added to the user's terms, which must not let members share a host by accident. */}}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- $anti := $affinity.podAntiAffinity | default dict }}
{{- range $kind, $terms := $preset }}
  {{- $_ := set $anti $kind (concat $terms (get $anti $kind | default list)) }}
{{- end }}
{{- set $affinity "podAntiAffinity" $anti | toJson }}
{{- end }}
