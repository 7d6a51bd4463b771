# For `promtool test rules`. Each test is a group of three, and lists the alerts that fire after ten minutes.
rule_files: [../../../../../../utils/monitoring/alerts.yml]
tests:
  - name: a healthy group with a standby
    interval: 1m
    input_series:
      - { series: 'redis_group_members{job="rubellite", group="g", instance="a"}', values: 3+0x10 }
      - { series: 'redis_group_waiting{job="rubellite", group="g", instance="a"}', values: 0+0x10 }
      - { series: 'redis_group_weakened_settings{job="rubellite", group="g", instance="a"}', values: 0+0x10 }
      - { series: 'redis_durability_leading{job="rubellite", group="g", instance="a"}', values: 1+0x10 }
      - { series: 'redis_durability_copies{job="rubellite", group="g", instance="a"}', values: 3+0x10 }
      - { series: 'redis_durability_witnesses_up{job="rubellite", group="g", instance="a"}', values: 3+0x10 }
      - { series: 'redis_group_members{job="rubellite", group="g", instance="standby"}', values: 3+0x10 }
      - { series: 'redis_durability_leading{job="rubellite", group="g", instance="standby"}', values: 0+0x10 }
      - { series: 'redis_durability_copies{job="rubellite", group="g", instance="standby"}', values: 0+0x10 }
      - { series: 'redis_durability_leading{job="rubellite", group="no group", instance="x"}', values: 0+0x10 }
    promql_expr_test:
      - { expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [] }

  - name: replies wait on one server, are quick on another, and never wait on a third
    interval: 1m
    input_series:
      - { series: 'redis_reply_wait_seconds_bucket{job="rubellite", group="g", instance="a", le="0.1"}', values: 0+50x10 }
      - { series: 'redis_reply_wait_seconds_bucket{job="rubellite", group="g", instance="a", le="0.25"}', values: 0+100x10 }
      - { series: 'redis_reply_wait_seconds_bucket{job="rubellite", group="g", instance="a", le="+Inf"}', values: 0+100x10 }
      - { series: 'redis_reply_wait_seconds_bucket{job="rubellite", group="g", instance="b", le="0.1"}', values: 0+99x10 }
      - { series: 'redis_reply_wait_seconds_bucket{job="rubellite", group="g", instance="b", le="0.25"}', values: 0+100x10 }
      - { series: 'redis_reply_wait_seconds_bucket{job="rubellite", group="g", instance="b", le="+Inf"}', values: 0+100x10 }
      - { series: 'redis_reply_wait_seconds_bucket{job="rubellite", group="g", instance="c", le="0.1"}', values: 0+0x10 }
      - { series: 'redis_reply_wait_seconds_bucket{job="rubellite", group="g", instance="c", le="0.25"}', values: 0+0x10 }
      - { series: 'redis_reply_wait_seconds_bucket{job="rubellite", group="g", instance="c", le="+Inf"}', values: 0+0x10 }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [{ labels: '{alertname="RubelliteRepliesDelayed"}', value: 1 }] }

  - name: one of two replicas has other data
    interval: 1m
    input_series:
      - { series: 'redis_compare_last_status{job="rubellite", group="g", instance="b"}', values: 1+0x10 }
      - { series: 'redis_compare_last_status{job="rubellite", group="g", instance="c"}', values: 0+0x10 }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [{ labels: '{alertname="RubelliteDataDiffer"}', value: 1 }] }

  - name: a member is out of sync, and a setting is weakened
    interval: 1m
    input_series:
      - { series: 'redis_group_members{job="rubellite", group="g", instance="a"}', values: 3+0x10 }
      - { series: 'redis_group_weakened_settings{job="rubellite", group="g", instance="a"}', values: 1+0x10 }
      - { series: 'redis_durability_leading{job="rubellite", group="g", instance="a"}', values: 1+0x10 }
      - { series: 'redis_durability_copies{job="rubellite", group="g", instance="a"}', values: 2+0x10 }
      - { series: 'redis_durability_witnesses_up{job="rubellite", group="g", instance="a"}', values: 3+0x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="RubelliteGroupMemberMissing"}', value: 1 }
          - { labels: '{alertname="RubelliteGroupWeakened"}', value: 1 }

  - name: one disk is nearly full, and another has no room for a rewrite
    interval: 1m
    input_series:
      - { series: 'redis_disk_free_bytes{job="rubellite", group="g", instance="a"}', values: 5+0x10 }
      - { series: 'redis_disk_total_bytes{job="rubellite", group="g", instance="a"}', values: 100+0x10 }
      - { series: 'redis_disk_free_bytes{job="rubellite", group="g", instance="b"}', values: 20+0x10 }
      - { series: 'redis_aof_base_size_bytes{job="rubellite", group="g", instance="b"}', values: 30+0x10 }
      - { series: 'redis_disk_free_bytes{job="rubellite", group="g", instance="c"}', values: 50+0x10 }
      - { series: 'redis_disk_total_bytes{job="rubellite", group="g", instance="c"}', values: 100+0x10 }
      - { series: 'redis_aof_base_size_bytes{job="rubellite", group="g", instance="c"}', values: 30+0x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="RubelliteDiskLow"}', value: 2 }]

  - name: one recovery log has ended, and another was behind for a minute
    interval: 1m
    input_series:
      - { series: 'redis_recovery_log_ended{job="rubellite", instance="a"}', values: 1+0x10 }
      - { series: 'redis_recovery_log_behind{job="rubellite", instance="b"}', values: 0+0x8 1 1 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="RubelliteRecoveryLogSuspended"}', value: 1 }]

  - name: a replica has a slow disk
    interval: 1m
    input_series:
      - { series: 'redis_durability_impaired{job="rubellite", instance="a", reason="none"}', values: 0+0x10 }
      - { series: 'redis_durability_impaired{job="rubellite", instance="a", replica="b", reason="disk-slow"}', values: 1+0x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="RubelliteServerImpaired"}', value: 1 }]

  - name: the reason of an impairment alternates
    interval: 1m
    input_series:
      - { series: 'redis_durability_impaired{job="rubellite", instance="a", reason="disk-slow"}', values: 1 stale 1 stale 1 stale }
      - { series: 'redis_durability_impaired{job="rubellite", instance="a", reason="disk-failing"}', values: stale 1 stale 1 stale 1 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="RubelliteServerImpaired"}', value: 1 }]

  - name: a replica cannot reach the primary's group port
    interval: 1m
    input_series:
      - { series: 'redis_durability_leading{job="rubellite", group="g", instance="a"}', values: 1+0x10 }
      - { series: 'redis_group_reason_none{job="rubellite", group="g", instance="a"}', values: 1+0x10 }
      - { series: 'redis_group_member{job="rubellite", group="g", instance="b"}', values: 1+0x10 }
      - { series: 'redis_group_reason_none{job="rubellite", group="g", instance="b"}', values: 0+0x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="RubelliteGroupMemberFault"}', value: 1 }]

  - name: a member has no vote
    interval: 1m
    input_series:
      - { series: 'redis_group_members{job="rubellite", group="g", instance="a"}', values: 3+0x10 }
      - { series: 'redis_durability_leading{job="rubellite", group="g", instance="a"}', values: 1+0x10 }
      - { series: 'redis_durability_copies{job="rubellite", group="g", instance="a"}', values: 3+0x10 }
      - { series: 'redis_durability_witnesses_up{job="rubellite", group="g", instance="a"}', values: 2+0x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="RubelliteGroupMemberMissing"}', value: 1 }]

  - name: two members wait for the third, which is one alert
    interval: 1m
    input_series:
      - { series: 'redis_group_members{job="rubellite", group="g", instance="a"}', values: 3+0x10 }
      - { series: 'redis_group_members{job="rubellite", group="g", instance="b"}', values: 3+0x10 }
      - { series: 'redis_durability_leading{job="rubellite", group="g", instance="a"}', values: 0+0x10 }
      - { series: 'redis_durability_leading{job="rubellite", group="g", instance="b"}', values: 0+0x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="RubelliteGroupDown"}', value: 1 }]

  - name: min-replicas-to-write stops one primary, another is stalled, and a third has recovered
    interval: 30s
    input_series:
      - { series: 'redis_instance_info{job="rubellite", instance="a", role="master"}', values: 1+0x20 }
      - { series: 'redis_errors_total{job="rubellite", instance="a", err="NOREPLICAS"}', values: 0+5x20 }
      - { series: 'redis_instance_info{job="rubellite", instance="b", role="master"}', values: 1+0x20 }
      - { series: 'redis_errors_total{job="rubellite", instance="b", err="NOREPLICAS"}', values: 0+5x20 }
      - { series: 'redis_durability_stalled{job="rubellite", instance="b"}', values: 1+0x20 }
      - { series: 'redis_instance_info{job="rubellite", instance="c", role="master"}', values: 1+0x20 }
      - { series: 'redis_errors_total{job="rubellite", instance="c", err="NOREPLICAS"}', values: 0+0x16 5+0x3 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="RubelliteWritesRefused"}', value: 1 }
          - { labels: '{alertname="RubelliteWritesStalled"}', value: 1 }

  - name: certificates alarm in the last tenth of their lifetime and the last 14 days, and a reload was refused
    interval: 1m
    input_series:
      - { series: 'redis_tls_certificate_lifetime_seconds{job="rubellite", instance="fresh"}', values: 86400+0x10 }
      - { series: 'redis_tls_certificate_expires_in_seconds{job="rubellite", instance="fresh"}', values: 10000-60x10 }
      - { series: 'redis_tls_certificate_lifetime_seconds{job="rubellite", instance="due"}', values: 86400+0x10 }
      - { series: 'redis_tls_certificate_expires_in_seconds{job="rubellite", instance="due"}', values: 8000-60x10 }
      - { series: 'redis_tls_certificate_lifetime_seconds{job="rubellite", instance="long"}', values: 315360000+0x10 }
      - { series: 'redis_tls_certificate_expires_in_seconds{job="rubellite", instance="long"}', values: 2000000-60x10 }
      - { series: 'redis_tls_certificate_expires_in_seconds{job="rubellite", instance="0.8.0"}', values: 1000000-60x10 }
      - { series: 'redis_tls_last_reload_status{job="rubellite", instance="fresh"}', values: 1+0x10 }
      - { series: 'redis_tls_last_reload_status{job="rubellite", instance="long"}', values: 0+0x10 }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="RubelliteCertificateExpires", instance="due"}', value: 1 }
          - { labels: '{alertname="RubelliteCertificateExpires", instance="0.8.0"}', value: 1 }
          - { labels: '{alertname="RubelliteCertificateRefused", instance="long"}', value: 1 }
