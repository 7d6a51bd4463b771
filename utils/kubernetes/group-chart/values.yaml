# docs/reference/chart.md describes each value.
image:
  # Required: the image from utils/container/build.
  repository: ""
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# These three are fixed by the first installation.
replicaCount: 3
fullnameOverride: ""
clusterDomain: cluster.local

auth:
  # Required: password or existingSecret.
  password: ""
  previousPassword: ""
  # `helm install` generates one. A new installation by `helm template`, as under Argo CD, needs it here or in existingSecret.
  memberPassword: ""
  existingSecret: ""
  existingSecretPasswordKey: password
  # For example, app: {permissions: "~app:* +@read +@write", password: ...}
  aclUsers: {}

tls:
  enabled: false
  existingSecret: ""
  authClients: false
  certFilename: tls.crt
  certKeyFilename: tls.key
  certCAFilename: ca.crt

persistence:
  # By default four times maxmemory, and at least 8Gi. An existing release keeps its size.
  size: ""
  storageClass: ""

archive:
  url: ""
  path: ""
  existingSecret: ""
  restoreOnStart: true

metrics:
  enabled: false
  podMonitor: {enabled: false, labels: {}}

# Further lines of the configuration file.
commonConfiguration: ""

resources:
  requests: {cpu: 100m}
  limits: {memory: 1Gi}
# By default what leaves room for a busy member: 50 at 1Gi, and 75 from 6Gi.
maxmemoryPercent: null

service: {type: ClusterIP, port: 6379, externalTrafficPolicy: "", annotations: {}}
pdb: {create: true}
networkPolicy: {enabled: false, clients: [], metricsClients: []}
podAntiAffinityPreset: auto
affinity: {}
podSecurityContext:
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
commonLabels: {}
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
serviceAccountName: ""
extraEnvVars: []
extraVolumes: []
extraVolumeMounts: []
terminationGracePeriodSeconds: 120
preStopSeconds: 5
skipUpgradeChecks: false
