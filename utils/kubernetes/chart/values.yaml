# The image from utils/container/build. It runs the operator, and is the default image of new resources.
image: ""
imagePullSecrets: []
# Manage only this namespace, and have rights only there. Empty means all namespaces.
watchNamespace: ""
# Only one release in a cluster can install the CustomResourceDefinition. Uninstalling keeps it.
installCRD: true
clusterDomain: cluster.local
resources:
  requests: {cpu: 10m, memory: 64Mi}
nodeSelector: {}
tolerations: []
