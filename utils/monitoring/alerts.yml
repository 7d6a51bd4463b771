# What somebody should be told of. `rubellite doctor HOST:PORT` looks closer.
groups:
  - name: rubellite
    rules:
      - alert: RubelliteDown
        expr: up{job="rubellite"} == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: The end of its log says why. If it runs, look at metrics-port and metrics-bind.

      - alert: RubelliteClusterDown
        expr: min by (group) (redis_cluster_state{job="rubellite"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Nodes of the cluster {{ $labels.group }} refuse commands"
          description: Slots have no primary, or a node does not reach the majority. redis-cli --cluster check names them.

      - alert: RubelliteClusterNodeFailed
        expr: max by (group) (redis_cluster_nodes_fail{job="rubellite"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The cluster {{ $labels.group }} misses {{ $value }} of its nodes"
          description: The next failure may find no replica. Start the node, or remove it with redis-cli --cluster del-node.

      - alert: RubelliteKeysSetAside
        expr: redis_cluster_keys_set_aside{job="rubellite"} > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has set {{ $value }} keys aside"
          description: Their slots went to another node without them. CLUSTER ASIDE shows them, until cluster-set-aside-ttl is over.

      - alert: RubellitePrimaryDown
        expr: redis_sentinel_master_status{job="rubellite"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The Sentinel {{ $labels.instance }} has no working primary for {{ $labels.master_name }}"
          description: No failover has succeeded. SENTINEL CKQUORUM and the log of the Sentinel say why.

      - alert: RubelliteReplicaCutOff
        expr: redis_master_link_up{job="rubellite"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not follow its primary"
          description: Its data grow old. INFO replication shows whether a copy is under way, its log why there is none.

      - alert: RubelliteReplicaLags
        expr: redis_connected_slave_lag_seconds{job="rubellite"} > 10
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A replica of {{ $labels.instance }} has confirmed nothing for {{ $value }} s"
          description: A failover would lose the writes since then. Look at the replica and at the network.

      - alert: RubelliteSaveFailed
        expr: >-
          redis_rdb_last_bgsave_status{job="rubellite"} == 0
          or redis_aof_last_write_status{job="rubellite"} == 0
          or redis_aof_last_bgrewrite_status{job="rubellite"} == 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot write its data to disk"
          description: Writes may be refused with MISCONF. The log names the file and the reason; most often the disk is full.

      - alert: RubelliteKeysUnsaved
        expr: redis_unsaved_keys{job="rubellite"} > 0
        labels: { severity: critical }
        annotations:
          summary: "The last snapshot of {{ $labels.instance }} lacks {{ $value }} keys"
          description: INFO persistence names them in unsaved_key_names.

      - alert: RubelliteMemoryNearlyFull
        expr: >-
          redis_memory_used_bytes{job="rubellite"} / (redis_memory_max_bytes{job="rubellite"} > 0) > 0.9
          and on (instance) redis_instance_info{job="rubellite", maxmemory_policy="noeviction"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxmemory"
          description: Nothing is evicted, so writes will be refused with OOM. Raise maxmemory, or find large keys with redis-cli --memkeys.

      - alert: RubelliteClientsNearLimit
        expr: redis_connected_clients{job="rubellite"} / redis_max_clients{job="rubellite"} > 0.9
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of maxclients connected"
          description: CLIENT LIST shows who they are. Raise maxclients, or close idle ones with timeout.

      - alert: RubelliteClientsTurnedAway
        expr: >-
          increase(redis_rejected_connections_total{job="rubellite"}[5m]) > 0
          or increase(redis_evicted_clients_total{job="rubellite"}[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has refused or closed connections"
          description: Look at maxclients, maxclients-per-address, protected-mode and maxmemory-clients.

      - alert: RubelliteCertificateExpires
        expr: redis_tls_certificate_expires_in_seconds{job="rubellite"} < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: Replace the files and CONFIG SET their names again; no connection ends by it.
