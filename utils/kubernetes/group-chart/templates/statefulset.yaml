{{- $volume := include "rubellite.volume" . | fromJson }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "rubellite.metadata" . | nindent 2 }}
  annotations:
    rubellite.io/pod-checksum: {{ include "rubellite.podChecksum" . | quote }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ include "rubellite.name" . }}-headless
  # No member becomes ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "rubellite.selector" . }}
  template: {{- include "rubellite.pod" . | trim | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        # Claim templates are immutable, so the API server refuses these changes where cluster-checks.yaml cannot see the cluster.
        annotations:
          rubellite.io/group: {{ include "rubellite.identity" . }}
          rubellite.io/tls: {{ not (empty .Values.tls.enabled) | quote }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- if hasKey $volume "storageClass" }}
        storageClassName: {{ quote $volume.storageClass }}
        {{- end }}
        resources: {requests: {storage: {{ $volume.size }}}}
