# Alerting rules. Run `rubellite doctor HOST:PORT` to investigate an alert.
groups:
  - name: rubellite
    rules:
      - alert: RubelliteDown
        expr: up{job="rubellite"} == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          description: Check its log. If it is running, check metrics-port and metrics-bind.

      - alert: RubelliteGroupDown
        expr: max by (group) (redis_durability_leading{job="rubellite"} and redis_group_members{job="rubellite"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "No member of the group {{ $labels.group }} accepts writes"
          description: See group_reason in INFO group; rubellite doctor gives the remedy.

      - alert: RubelliteGroupMemberMissing
        expr: >-
          (redis_durability_copies{job="rubellite"} < redis_group_members{job="rubellite"}
          or redis_durability_witnesses_up{job="rubellite"} < redis_group_members{job="rubellite"}
          or redis_group_reason_none{job="rubellite"} == 0)
          and redis_durability_leading{job="rubellite"} == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "A member of the group {{ $labels.group }} is missing, out of sync or cannot vote"
          description: Another failure may stop the group. rubellite doctor names the member and the remedy.

      - alert: RubelliteGroupMemberFault
        expr: >-
          redis_group_reason_none{job="rubellite"} == 0 and redis_group_member{job="rubellite"} == 1
          and on (group) (redis_group_reason_none{job="rubellite"} == 1 and redis_durability_leading{job="rubellite"} == 1)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports a fault that the primary of its group does not see"
          description: It may be unable to relay its clients, or to reach another member. See group_reason in its INFO group.

      - alert: RubelliteGroupWeakened
        expr: max by (group) (redis_group_weakened_settings{job="rubellite"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The group {{ $labels.group }} runs with weaker settings than its defaults"
          description: A failure can lose acknowledged writes. group_weakened in INFO group names the directives.

      - alert: RubelliteStandbyStale
        expr: max by (group) (redis_group_stale_standbys{job="rubellite"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A standby of the group {{ $labels.group }} does not follow it"
          description: A switch to it would lose writes. rubellite doctor names the standby and the remedy.

      - alert: RubelliteClusterDown
        expr: min by (group) (redis_cluster_state{job="rubellite"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Cluster {{ $labels.group }} is down on some nodes"
          description: Slots are not covered, or a node cannot reach a majority of primaries. Run redis-cli --cluster check.

      - alert: RubelliteClusterNodeFailed
        expr: max by (group) (redis_cluster_nodes_fail{job="rubellite"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ $labels.group }} has {{ $value }} failed nodes"
          description: Another failure may leave a shard without a replica to promote. Restart the node, or remove it with redis-cli --cluster del-node.

      - alert: RubelliteKeysSetAside
        expr: redis_cluster_keys_set_aside{job="rubellite"} > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has set {{ $value }} keys aside"
          description: Their slots moved to a node that lacks these keys. CLUSTER ASIDE lists them until cluster-set-aside-ttl expires.

      - alert: RubellitePrimaryDown
        expr: redis_sentinel_master_status{job="rubellite"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The Sentinel {{ $labels.instance }} has no working primary for {{ $labels.master_name }}"
          description: No failover has succeeded. Check SENTINEL CKQUORUM and the Sentinel log.

      - alert: RubelliteProxyDegraded
        expr: rubellite_proxy_ok{job="rubellite"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The proxy {{ $labels.instance }} cannot serve all keys, or its servers differ"
          description: proxy_status in INFO proxy names the cause.

      - alert: RubelliteReplicaCutOff
        expr: redis_master_link_up{job="rubellite"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lost the link to its primary"
          description: Its data is getting stale. Check INFO replication for a full sync in progress, and its log for errors.

      - alert: RubelliteDataDiffer
        expr: redis_compare_last_status{job="rubellite"} == 0
        labels: { severity: critical }
        annotations:
          summary: "The data of {{ $labels.instance }} differed from its primary's in the last comparison"
          description: A failover to it would change the data. Run rubellite compare, which names the keys and the repair.

      - alert: RubelliteReplicaLags
        expr: redis_connected_slave_lag_seconds{job="rubellite"} > 10
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A replica of {{ $labels.instance }} has sent no ACK for {{ $value }} s"
          description: A failover would lose the writes since then. Check the replica and the network.

      - alert: RubelliteWritesThrottled
        expr: redis_repl_throttling{job="rubellite"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} delays writes for a lagging replica"
          description: Each write can wait for up to 500 ms. The server's log names the replica; check its load and network.

      - alert: RubelliteRepliesDelayed
        expr: histogram_quantile(0.9, rate(redis_reply_wait_seconds_bucket{job="rubellite"}[2m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Replies of {{ $labels.instance }} wait {{ $value | humanizeDuration }} for the disk or the commit"
          description: One in ten takes that long. rubellite doctor names a slow replica; if there is none, check this server's disk.

      - alert: RubelliteBacklogDiskFailed
        expr: redis_repl_backlog_disk_status{job="rubellite"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot keep its replication backlog on disk"
          description: A lagging replica may need a full sync. See the server's log; free space in its data directory, or repair the disk.

      # Skips a new cluster node that has not joined yet, and a server that is loading.
      - alert: RubelliteWritesStalled
        expr: >-
          redis_durability_stalled{job="rubellite"} == 1
          unless on (instance) (redis_cluster_known_nodes{job="rubellite"} == 1 and redis_cluster_slots_owned{job="rubellite"} == 0)
          or (redis_durability_outside{job="rubellite"} == 1 and on (instance) redis_instance_info{job="rubellite", role="master"}
          unless on (instance) redis_loading_dump_file{job="rubellite"} == 1)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot commit writes"
          description: Clients get NOREPLICAS or MASTERDOWN. See durability_reason in INFO durability; rubellite doctor gives the remedy.

      # RubelliteWritesStalled reports the other cause of NOREPLICAS.
      - alert: RubelliteWritesRefused
        expr: >-
          rate(redis_errors_total{job="rubellite", err="NOREPLICAS"}[2m]) > 0
          and on (instance) redis_instance_info{job="rubellite", role="master"}
          unless on (instance) (redis_durability_stalled{job="rubellite"} == 1 or redis_durability_outside{job="rubellite"} == 1)
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "min-replicas-to-write stops the writes of {{ $labels.instance }}"
          description: It lacks replicas, or a switch or a cut-over has fenced it. rubellite doctor gives the remedy.

      - alert: RubelliteSiteLinkDown
        expr: redis_site_peer_link_up{job="rubellite"} == 0 and on (instance) redis_instance_info{job="rubellite", role="master"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no link to site {{ $labels.peer }}"
          description: The sites drift apart, and tombstones stay in memory. See the reason in INFO sites.

      - alert: RubelliteServerImpaired
        expr: max without (reason) (redis_durability_impaired{job="rubellite"}) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.replica $labels.instance }} is impaired"
          description: The other copies go on without it if they can, so the next failure may stop writes. rubellite doctor gives the reason and the remedy.

      - alert: RubelliteTooFewCopies
        expr: redis_durability_copies{job="rubellite"} < 2 and redis_durability_leading{job="rubellite"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} commits writes without an in-sync replica"
          description: If it fails, no replica can take over. Restore a replica. With durability-min-copies 2, writes are refused in this state.

      - alert: RubelliteTooFewWitnesses
        expr: >-
          redis_durability_witnesses_up{job="rubellite"} <= floor(redis_durability_witnesses{job="rubellite"} / 2) + 1
          and redis_durability_leading{job="rubellite"} == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reaches {{ $value }} witnesses and has none to spare"
          description: Without a majority there is no automatic failover, and a failed replica stalls writes. DURABILITY STATUS lists the witnesses.

      - alert: RubelliteSaveFailed
        expr: >-
          redis_rdb_last_bgsave_status{job="rubellite"} == 0
          or redis_aof_last_write_status{job="rubellite"} == 0
          or redis_aof_last_bgrewrite_status{job="rubellite"} == 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot write its data to disk"
          description: Writes may be rejected with MISCONF. The log names the file and the reason; most often the disk is full.

      - alert: RubelliteRecoveryLogSuspended
        expr: >-
          redis_recovery_log_behind{job="rubellite"} == 1
          or redis_recovery_log_ended{job="rubellite"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} would lose acknowledged writes in a crash"
          description: Its recovery log is behind or has ended. INFO persistence says why, and BGSAVE resumes a log that has ended.

      - alert: RubelliteDiskLow
        expr: >-
          redis_disk_free_bytes{job="rubellite"} < 0.1 * redis_disk_total_bytes{job="rubellite"}
          or redis_disk_free_bytes{job="rubellite"} < redis_aof_base_size_bytes{job="rubellite"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left"
          description: An AOF rewrite needs room for a new base file, and a full disk stops writes. Enlarge the volume, or delete other files.

      - alert: RubelliteArchiveBehind
        expr: redis_archive_lag_seconds{job="rubellite"} > 300
        labels: { severity: critical }
        annotations:
          summary: "The archive of {{ $labels.instance }} is {{ $value }} s behind"
          description: A disaster would lose the writes since then. ARCHIVE STATUS shows the last error of the store.

      - alert: RubelliteArchiveStale
        expr: redis_archive_restorable_age_seconds{job="rubellite"} > 600
        labels: { severity: critical }
        annotations:
          summary: "The archive of {{ $labels.instance }} cannot restore the last {{ $value }} s"
          description: See ARCHIVE STATUS. The threshold must exceed archive-interval.

      - alert: RubelliteShardNotArchived
        expr: redis_archive_last_status{job="rubellite"} == 0 and redis_archive_writer_epoch{job="rubellite"} == 0
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} sees no server that archives its data"
          description: The primary is fenced, lacks archive-url or cannot reach the store. ARCHIVE STATUS shows the cause.

      - alert: RubelliteArchiveBaseFailing
        expr: redis_archive_last_base_status{job="rubellite"} == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot store a base in its archive"
          description: Restores get slower, and nothing expires. ARCHIVE STATUS shows the cause.

      - alert: RubelliteKeysUnsaved
        expr: redis_unsaved_keys{job="rubellite"} > 0
        labels: { severity: critical }
        annotations:
          summary: "The last snapshot of {{ $labels.instance }} lacks {{ $value }} keys"
          description: See unsaved_key_names in INFO persistence.

      - alert: RubelliteMemoryNearlyFull
        expr: >-
          (redis_memory_used_bytes{job="rubellite"} - redis_mem_not_counted_for_eviction_bytes{job="rubellite"})
          / (redis_memory_max_bytes{job="rubellite"} > 0) > 0.9
          and on (instance) redis_instance_info{job="rubellite", maxmemory_policy="noeviction"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxmemory"
          description: Nothing is evicted, so writes will be rejected with OOM. Raise maxmemory, or find large keys with redis-cli --memkeys.

      - alert: RubelliteClientsNearLimit
        expr: redis_connected_clients{job="rubellite"} / redis_max_clients{job="rubellite"} > 0.9
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of maxclients connected"
          description: Check CLIENT LIST. Raise maxclients, or close idle connections with timeout.

      - alert: RubelliteClientsTurnedAway
        expr: >-
          increase(redis_rejected_connections_total{job="rubellite"}[5m]) > 0
          or increase(redis_evicted_clients_total{job="rubellite"}[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has refused or closed connections"
          description: Check maxclients, maxclients-per-address, protected-mode and maxmemory-clients.

      - alert: RubelliteCertificateExpires
        expr: >-
          redis_tls_certificate_expires_in_seconds{job="rubellite"} < 14 * 86400
          unless redis_tls_certificate_expires_in_seconds{job="rubellite"} > redis_tls_certificate_lifetime_seconds{job="rubellite"} / 10
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: Replace the files and reload them with CONFIG SET. Existing connections stay open.

      - alert: RubelliteCertificateRefused
        expr: redis_tls_last_reload_status{job="rubellite"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has refused new TLS files, and still uses the previous ones"
          description: tls_last_reload_error in INFO names the file and the reason. Correct it before the next restart.
