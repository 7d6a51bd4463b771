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
  size: 8Gi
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
maxmemoryPercent: 75

service: {type: ClusterIP, port: 6379, annotations: {}}
pdb: {create: true}
podAntiAffinityPreset: soft
podSecurityContext:
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
serviceAccountName: ""
terminationGracePeriodSeconds: 120
preStopSeconds: 5
skipUpgradeChecks: false
