{{- /* Kubernetes adds these to its roles admin, edit and view. Like the definition, they exist once in a cluster. */}}
{{- if .Values.installCRD }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: rubellite-edit
  labels: {rbac.authorization.k8s.io/aggregate-to-admin: "true", rbac.authorization.k8s.io/aggregate-to-edit: "true"}
rules:
  - {apiGroups: [rubellite.io], resources: [rubellites], verbs: [create, update, patch, delete, deletecollection]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: rubellite-view
  labels: {rbac.authorization.k8s.io/aggregate-to-view: "true"}
rules:
  - {apiGroups: [rubellite.io], resources: [rubellites], verbs: [get, list, watch]}
{{- end }}
