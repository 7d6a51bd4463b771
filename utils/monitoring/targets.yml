# The metrics-port of each server and Sentinel. Give the nodes of one cluster or replication group the same group label.
- targets: ["127.0.0.1:9121"]
  labels: { group: main }
