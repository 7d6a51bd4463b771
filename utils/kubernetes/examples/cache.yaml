# A cache without volumes, which evicts keys at 75% of the memory limit.
apiVersion: rubellite.io/v1alpha1
kind: Rubellite
metadata: {name: cache}
spec:
  topology: sentinel
  cache: true
  resources: {limits: {memory: 1Gi}}
  config: {maxmemory-policy: allkeys-lru}
