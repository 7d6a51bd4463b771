# One server with a volume.
apiVersion: rubellite.io/v1alpha1
kind: Rubellite
metadata: {name: single}
spec:
  topology: standalone
  storage: {size: 1Gi}
