# A cluster that loses no acknowledged write, with TLS, a restricted user and backups. Create its three Secrets first.
apiVersion: rubellite.io/v1alpha1
kind: Rubellite
metadata: {name: production}
spec:
  topology: cluster
  shards: 3
  replicas: 2
  resources:
    requests: {cpu: 2}
    limits: {memory: 4Gi}
  storage: {size: 20Gi}
  users:
    - {name: app, passwordSecret: production-app, rules: "~* &* +@all -@dangerous"}
  tls: {secretName: production-tls}
  proxy:
    replicas: 3
    resources: {requests: {cpu: 1, memory: 256Mi}}
  archive: {url: "s3://backups/production", credentialsSecret: s3}
