# The metrics-port of each server and Sentinel. Those of one cluster, or of one primary, have the same group.
- targets: ["127.0.0.1:9121"]
  labels: { group: main }
