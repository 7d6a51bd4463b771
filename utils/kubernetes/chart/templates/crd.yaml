{{- /* Helm never upgrades the files in crds/. crd.json is the output of `rubellite-operator crd`. */}}
{{- if .Values.installCRD }}
{{- $crd := .Files.Get "crd.json" | fromJson }}
{{- $_ := set $crd.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{ toYaml $crd }}
{{- end }}
