{{- $name := include "rubellite.name" . }}
{{- $labels := include "rubellite.labels" . }}
{{- $repository := required "Set image.repository to the name of the image from utils/container/build" .Values.image.repository }}
{{- $tag := .Values.image.tag | default .Chart.AppVersion }}
{{- $users := list }}
{{- range $user, $it := include "rubellite.users" . | fromJson }}
  {{- $users = append $users (cat $user $it.passwordKey $it.permissions) }}
{{- end }}
{{- /* What a pod reads only at its start, apart from its own spec. */}}
{{- $inputs := list (include "rubellite.domain" .) .Values.auth (.Files.Glob "scripts/*").AsConfig }}
{{- range compact (list .Values.auth.existingSecret .Values.archive.existingSecret) }}
  {{- /* Not its data: after a rollback, pods may have read other data than their checksum stands for. */}}
  {{- $inputs = append $inputs (lookup "v1" "Secret" $.Release.Namespace . | dig "metadata" "resourceVersion" "") }}
{{- end }}
{{- $annotations := dict "checksum/inputs" (toJson $inputs | sha256sum) }}
{{- if .Values.metrics.enabled }}
  {{- $annotations = merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" "9121") }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "rubellite.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ $name }}-headless
  # No member becomes ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ merge (fromJson $labels) (.Values.podLabels | default dict) | toJson }}
      annotations: {{ merge $annotations (.Values.podAnnotations | default dict) | toJson }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" "terminationGracePeriodSeconds" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      securityContext: {{ toJson .Values.podSecurityContext }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ $labels }}}
      affinity:
        podAntiAffinity:
          {{- $term := printf "{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: %s}}" $labels }}
          {{- if eq .Values.podAntiAffinityPreset "hard" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ $term }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ $term }}}]
          {{- end }}
      containers:
        - name: server
          image: {{ printf "%s:%v" $repository (kindIs "string" $tag | ternary $tag (int64 $tag)) | quote }}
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
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- if ((.Values.resources).limits).memory }}
            - {name: MEMORY_LIMIT, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: "1"}}}
            - {name: MAXMEMORY_PERCENT, value: {{ quote .Values.maxmemoryPercent }}}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - name: TLS_FLAGS
              value: --tls --cacert /etc/rubellite/tls/ca.crt --cert /etc/rubellite/tls/tls.crt --key /etc/rubellite/tls/tls.key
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
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        # Claim templates are immutable, so the API server refuses these changes where checks.yaml cannot see the cluster.
        annotations:
          rubellite.io/group: {{ include "rubellite.identity" . }}
          rubellite.io/tls: {{ not (empty .Values.tls.enabled) | quote }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.persistence.size }}}}
