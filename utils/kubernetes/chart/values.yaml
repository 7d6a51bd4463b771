# The image from utils/container/build. It runs the operator, and is the default image of new resources.
image: ""
# Used by the operator and by the pods of every resource, so each of their namespaces needs these Secrets.
imagePullSecrets: []
# Manage only this namespace, and have rights only there. Empty means all namespaces.
watchNamespace: ""
# Only one release in a cluster can install the CustomResourceDefinition. Uninstalling keeps it.
installCRD: true
clusterDomain: cluster.local
# Leave the group of the volumes to OpenShift, whose default policy refuses a fixed fsGroup.
openShift: false
# PodMonitors and alert rules for the Prometheus Operator, with the labels by which your Prometheus selects them.
monitoring:
  enabled: false
  labels: {}
resources:
  requests: {cpu: 10m, memory: 64Mi}
nodeSelector: {}
tolerations: []
