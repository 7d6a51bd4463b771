{{- /* The defaults that follow "Size the memory" and "Size the disks" in docs/guide/memory.md. */}}

{{- /* A quantity of the values or of the API server, which writes 0.1Gi as 107374182400m. */}}
{{- define "rubellite.bytes" }}
{{- $units := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x400 "Mi" 0x100000 "Gi" 0x40000000 "Ti" 0x10000000000 "Pi" 0x4000000000000 }}
{{- mulf (regexFind "^[0-9.]+" .) (get $units (regexFind "[A-Za-z]*$" .)) | ceil | int64 }}
{{- end }}

{{- /* 0 without a limit. */}}
{{- define "rubellite.memoryLimit" -}}
{{ include "rubellite.bytes" (((.Values.resources).limits).memory | default "0") }}
{{- end }}

{{- /* The largest share of the limit for which 1.25 times maxmemory and 400 MB fit. It is negative for a limit below 400 MB. */}}
{{- define "rubellite.safePercent" }}
{{- $limit := include "rubellite.memoryLimit" . | int64 }}
{{- div (mul (sub $limit 400000000) 80) (max $limit 1) }}
{{- end }}

{{- define "rubellite.maxmemoryPercent" -}}
{{ .Values.maxmemoryPercent | default (include "rubellite.safePercent" . | max 20 | min 75) }}
{{- end }}

{{- /* Four times maxmemory, rounded up. */}}
{{- define "rubellite.neededGi" -}}
{{ divf (mul (include "rubellite.memoryLimit" .) (include "rubellite.maxmemoryPercent" .) 4) 100 0x40000000 | ceil | int64 }}
{{- end }}

{{- /* The size and storage class of the claim template. That is immutable, so no default may change it in an existing release. */}}
{{- define "rubellite.volume" }}
{{- $name := include "rubellite.name" . }}
{{- $volume := dict "size" "8Gi" }}
{{- $installed := include "rubellite.installedVolume" . | fromJson }}
{{- if $installed }}
  {{- $volume = $installed }}
{{- else }}
  {{- /* `helm template` gets no list, not even an empty one. It cannot tell whether the release exists, and so keeps 8Gi. */}}
  {{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" }}
    {{- $kept := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (print "data-" $name "-0") }}
    {{- $_ := set $volume "size" (dig "spec" "resources" "requests" "storage" (print (include "rubellite.neededGi" . | max 8) "Gi") $kept) }}
  {{- end }}
  {{- with (.Values.global).storageClass | default (.Values.global).defaultStorageClass }}
    {{- /* In other charts, a hyphen stands for volumes without a class. */}}
    {{- $_ := set $volume "storageClass" (eq . "-" | ternary "" .) }}
  {{- end }}
{{- end }}
{{- range $field, $value := .Values.persistence }}
  {{- if $value }}{{ $_ := set $volume $field $value }}{{ end }}
{{- end }}
{{- toJson $volume }}
{{- end }}

{{- define "rubellite.installedVolume" }}
{{- $volume := dict }}
{{- range dig "spec" "volumeClaimTemplates" list (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "rubellite.name" .)) }}
  {{- $_ := set $volume "size" .spec.resources.requests.storage }}
  {{- if hasKey .spec "storageClassName" }}{{ $_ := set $volume "storageClass" .spec.storageClassName }}{{ end }}
{{- end }}
{{- toJson $volume }}
{{- end }}
