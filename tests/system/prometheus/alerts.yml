# Input for `promtool test rules`. Simulates 30 minutes in which instance "bad" is failing and "well" is busy but healthy.
rule_files:
  - ../../../metrics/alerts/streamkeeper.yml
  - ../../../metrics/alerts/lag-exporter-names.yml

evaluation_interval: 1m

tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="streamkeeper", instance="bad"}', values: "0x30"}
      - {series: 'process_start_time_seconds{job="streamkeeper", instance="bad"}', values: "0+60x30"}
      - {series: 'kafka_server_group_coordinator_metrics_streams_group_count{instance="bad", state="not_ready"}', values: "1x30"}
      - {series: 'kafka_server_group_coordinator_metrics_streams_group_count{instance="bad", state="assigning"}', values: "0x30"}
      - {series: 'kafka_server_group_coordinator_metrics_streams_group_count{instance="bad", state="reconciling"}', values: "1x30"}
      - {series: 'streamkeeper_journal_sync_duration_seconds_bucket{instance="bad", le="0.1"}', values: "0x30"}
      - {series: 'streamkeeper_journal_sync_duration_seconds_bucket{instance="bad", le="0.25"}', values: "0+60x30"}
      - {series: 'streamkeeper_journal_sync_duration_seconds_bucket{instance="bad", le="+Inf"}', values: "0+60x30"}
      - {series: 'streamkeeper_journal_sync_running{instance="bad"}', values: "1x30"}
      - {series: 'streamkeeper_journal_sync_duration_seconds_count{instance="bad"}', values: "7x30"}
      - {series: 'streamkeeper_checkpoint_running{instance="bad"}', values: "1x30"}
      - {series: 'streamkeeper_checkpoint_duration_seconds_count{instance="bad"}', values: "7x30"}
      - {series: 'streamkeeper_state_copy_failed{instance="bad"}', values: "1x30"}
      - {series: 'streamkeeper_state_rebuilt{instance="bad"}', values: "1x30"}
      - {series: 'streamkeeper_listeners_blocked{instance="bad"}', values: "1x30"}
      - {series: 'streamkeeper_listeners_blocked{instance="well"}', values: "0x30"}
      - {series: 'streamkeeper_journal_live_bytes{instance="bad"}', values: "2000000000x30"}
      - {series: 'streamkeeper_memory_wait_seconds_total{instance="bad", pool="produce"}', values: "0+600x30"}
      - {series: 'streamkeeper_disk_short{instance="bad"}', values: "1x30"}
      - {series: 'streamkeeper_log_compaction_blocked_partitions{instance="bad"}', values: "1x30"}
      - {series: 'streamkeeper_disk_free_bytes{instance="bad"}', values: "500000000-10000000x30"}
      - {series: 'streamkeeper_disk_floor_bytes{instance="bad"}', values: "300000000x30"}
      - {series: 'streamkeeper_request_errors_total{instance="bad", api="Produce", error="KAFKA_STORAGE_ERROR"}', values: "0+1x30"}
      - {series: 'streamkeeper_malformed_requests_total{instance="bad"}', values: "0+1x30"}
      - {series: 'streamkeeper_connections{instance="bad"}', values: "432x30"}
      - {series: 'streamkeeper_connections_max{instance="bad"}', values: "432x30"}
      - {series: 'streamkeeper_connections_blocked_seconds_total{instance="bad"}', values: "0+60x30"}
      - {series: 'streamkeeper_connections_refused_total{instance="bad"}', values: "0+1x30"}
      - {series: 'process_open_fds{job="streamkeeper", instance="bad"}', values: "900x30"}
      - {series: 'process_max_fds{job="streamkeeper", instance="bad"}', values: "1000x30"}
      - {series: 'streamkeeper_group_unstable_seconds{job="streamkeeper", instance="bad", group="g", protocol="streams"}', values: "0+60x30"}
      - {series: 'kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper", instance="bad", group="g", protocol="streams"}', values: "0+1000x30"}
      - {series: 'kafka_consumergroup_lag{job="streamkeeper", instance="bad", consumergroup="g", topic="t", partition="0"}', values: "500x30"}
      - {series: 'kafka_consumergroup_current_offset{job="streamkeeper", instance="bad", consumergroup="g", topic="t", partition="0"}', values: "7x30"}
      - {series: 'kafka_consumergroup_members{job="streamkeeper", instance="bad", consumergroup="g"}', values: "1x30"}
      - {series: 'streamkeeper_streams_task_restore_lag{job="streamkeeper", instance="bad", group="g", role="active", task="0_0"}', values: "9000-10x30"}
      - {series: 'streamkeeper_streams_group_stale_members{job="streamkeeper", instance="bad", group="g"}', values: "1x30"}
      - {series: 'kafka_server_group_coordinator_metrics_group_lag_sample_age_ms{job="streamkeeper", instance="bad"}', values: "0+60000x30"}
      - {series: 'streamkeeper_metrics_omitted_series{job="streamkeeper", instance="bad"}', values: "5x30"}

      - {series: 'streamkeeper_logins_dropped_total{instance="flooded"}', values: "0+100x30"}
      - {series: 'streamkeeper_connections{instance="gateway"}', values: "5x30"}
      - {series: 'streamkeeper_connections_max{instance="gateway"}', values: "0x30"}

      # A single error that creates a new series.
      - {series: 'streamkeeper_request_errors_total{instance="once", api="Fetch", error="KAFKA_STORAGE_ERROR"}', values: "_x21 1x8"}
      - {series: 'streamkeeper_request_errors_total{instance="once", api="Fetch", error="CORRUPT_MESSAGE"}', values: "_x21 1x8"}
      - {series: 'streamkeeper_request_errors_total{instance="bad", api="ShareFetch", error="CORRUPT_MESSAGE"}', values: "0+1x30"}

      - {series: 'up{job="streamkeeper", instance="well"}', values: "1x30"}
      - {series: 'process_start_time_seconds{job="streamkeeper", instance="well"}', values: "0x10 600x20"}
      - {series: 'kafka_server_group_coordinator_metrics_streams_group_count{instance="well", state="not_ready"}', values: "0x30"}
      - {series: 'kafka_server_group_coordinator_metrics_streams_group_count{instance="well", state="assigning"}', values: "0 0 1 1 0 0x25"}
      - {series: 'kafka_server_group_coordinator_metrics_streams_group_count{instance="well", state="reconciling"}', values: "0 0 0 0 1 1 0x24"}
      - {series: 'streamkeeper_journal_sync_duration_seconds_bucket{instance="well", le="0.01"}', values: "0+6000x30"}
      - {series: 'streamkeeper_journal_sync_duration_seconds_bucket{instance="well", le="0.25"}', values: "0+6001x30"}
      - {series: 'streamkeeper_journal_sync_duration_seconds_bucket{instance="well", le="+Inf"}', values: "0+6001x30"}
      - {series: 'streamkeeper_journal_sync_running{instance="well"}', values: "1x30"}
      - {series: 'streamkeeper_journal_sync_duration_seconds_count{instance="well"}', values: "0+6001x30"}
      - {series: 'streamkeeper_checkpoint_running{instance="well"}', values: "0x25 1x5"}
      - {series: 'streamkeeper_checkpoint_duration_seconds_count{instance="well"}', values: "7x30"}
      - {series: 'streamkeeper_state_copy_failed{instance="well"}', values: "0x30"}
      - {series: 'streamkeeper_state_rebuilt{instance="well"}', values: "0x30"}
      - {series: 'streamkeeper_journal_live_bytes{instance="well"}', values: "500000000x30"}
      - {series: 'streamkeeper_memory_wait_seconds_total{instance="well", pool="produce"}', values: "0+6x30"}
      - {series: 'streamkeeper_disk_short{instance="well"}', values: "0x10 1 0x19"}
      - {series: 'streamkeeper_disk_free_bytes{instance="well"}', values: "500000000x30"}
      - {series: 'streamkeeper_disk_floor_bytes{instance="well"}', values: "300000000x30"}
      - {series: 'streamkeeper_request_errors_total{instance="well", api="StreamsGroupHeartbeat", error="UNKNOWN_MEMBER_ID"}', values: "0+1x30"}
      - {series: 'streamkeeper_request_errors_total{instance="well", api="Produce", error="CORRUPT_MESSAGE"}', values: "0+1x30"}
      - {series: 'streamkeeper_request_errors_total{instance="well", api="Fetch", error="KAFKA_STORAGE_ERROR"}', values: "3x30"}
      - {series: 'streamkeeper_malformed_requests_total{instance="well"}', values: "1x30"}
      - {series: 'streamkeeper_connections{instance="well"}', values: "300x30"}
      - {series: 'streamkeeper_connections_max{instance="well"}', values: "432x30"}
      - {series: 'streamkeeper_connections_blocked_seconds_total{instance="well"}', values: "0x25 5x4"}
      - {series: 'streamkeeper_connections_refused_total{instance="well"}', values: "0x25 1x4"}
      - {series: 'streamkeeper_logins_dropped_total{instance="well"}', values: "3x30"}
      - {series: 'process_open_fds{job="streamkeeper", instance="well"}', values: "500x30"}
      - {series: 'process_max_fds{job="streamkeeper", instance="well"}', values: "1000x30"}
      - {series: 'streamkeeper_group_unstable_seconds{job="streamkeeper", instance="well", group="g", protocol="streams"}', values: "5x30"}
      - {series: 'kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper", instance="well", group="g", protocol="streams"}', values: "900000-1000x30"}
      - {series: 'kafka_consumergroup_lag{job="streamkeeper", instance="well", consumergroup="busy", topic="t", partition="0"}', values: "500x30"}
      - {series: 'kafka_consumergroup_current_offset{job="streamkeeper", instance="well", consumergroup="busy", topic="t", partition="0"}', values: "0+9x30"}
      - {series: 'kafka_consumergroup_members{job="streamkeeper", instance="well", consumergroup="busy"}', values: "1x30"}
      - {series: 'kafka_consumergroup_lag{job="streamkeeper", instance="well", consumergroup="marker", topic="t", partition="0"}', values: "1x30"}
      - {series: 'kafka_consumergroup_current_offset{job="streamkeeper", instance="well", consumergroup="marker", topic="t", partition="0"}', values: "7x30"}
      - {series: 'kafka_consumergroup_members{job="streamkeeper", instance="well", consumergroup="marker"}', values: "1x30"}
      - {series: 'kafka_consumergroup_lag{job="streamkeeper", instance="well", consumergroup="ended", topic="t", partition="0"}', values: "500x30"}
      - {series: 'kafka_consumergroup_current_offset{job="streamkeeper", instance="well", consumergroup="ended", topic="t", partition="0"}', values: "7x30"}
      - {series: 'kafka_consumergroup_members{job="streamkeeper", instance="well", consumergroup="ended"}', values: "0x30"}
      - {series: 'streamkeeper_streams_task_restore_lag{job="streamkeeper", instance="well", group="g", role="standby", task="0_0"}', values: "20x30"}
      - {series: 'kafka_server_group_coordinator_metrics_group_lag_sample_age_ms{job="streamkeeper", instance="well"}', values: "900x30"}
      - {series: 'streamkeeper_metrics_omitted_series{job="streamkeeper", instance="well"}', values: "0x30"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 29m
        exp_samples:
          - {labels: '{alertname="StreamkeeperDown", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperRestartsOften", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperGroupsNotReady", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperGroupsNotStable", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperSlowFsync", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperDiskHangs", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperCheckpointHangs", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperStateCopyFailed", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperStateRebuilt", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperJournalGrows", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperMemoryBudgetExhausted", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperDiskFull", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperCompactionBlocked", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperDiskFillsUp", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperServerErrors", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperServerErrors", instance="once"}', value: 1}
          - {labels: '{alertname="StreamkeeperLogDamaged", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperLogDamaged", instance="once"}', value: 1}
          - {labels: '{alertname="StreamkeeperMalformedRequests", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperFilesRunOut", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperConnectionsNearLimit", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperConnectionsBlocked", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperListenerBlocked", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperConnectionsRejected", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperConnectionsRejected", instance="flooded"}', value: 1}
          - {labels: '{alertname="StreamkeeperRebalanceStuck", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperLagGrows", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperPartitionStuck", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperRestoreSlow", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperTopologiesDiffer", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperLagNotSampled", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperSeriesOmitted", instance="bad"}', value: 1}
      - expr: sum by (group) (kafka_consumergroup_group_lag{instance="bad"})
        eval_time: 29m
        exp_samples:
          - {labels: '{group="g"}', value: 500}

  # The clock starts at 0. "bad" was last backed up then, "well" is backed up daily, and "new" never has been.
  - interval: 5m
    input_series:
      - {series: 'streamkeeper_last_backup_timestamp_seconds{instance="bad"}', values: "1x380"}
      - {series: 'streamkeeper_last_backup_timestamp_seconds{instance="well"}', values: "1x287 86400x92"}
      - {series: 'streamkeeper_last_backup_timestamp_seconds{instance="new"}', values: "0x380"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 31h
        exp_samples:
          - {labels: '{alertname="StreamkeeperBackupOld", instance="bad"}', value: 1}

  # "failing" fails at its first attempt, "unused" is never contacted, and "second" fails to one of two destinations.
  - interval: 5m
    input_series:
      - {series: 'streamkeeper_backup_failed{instance="failing"}', values: "0 1x380"}
      - {series: 'streamkeeper_backup_failures_total{instance="second"}', values: "0 1x380"}
      - {series: 'streamkeeper_backup_corrupt_files_total{instance="rotting"}', values: "0 2x380"}
      - {series: 'streamkeeper_backup_enabled{instance="unused"}', values: "1x380"}
      - {series: 'streamkeeper_last_backup_timestamp_seconds{instance="unused"}', values: "0x380"}
      - {series: 'streamkeeper_backup_enabled{instance="off"}', values: "0x380"}
      - {series: 'streamkeeper_last_backup_timestamp_seconds{instance="off"}', values: "0x380"}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="StreamkeeperBackupFailed", instance="failing"}', value: 1}
          - {labels: '{alertname="StreamkeeperBackupFailed", instance="second"}', value: 1}
          - {labels: '{alertname="StreamkeeperBackupFoundCorruption", instance="rotting"}', value: 1}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 31h
        exp_samples:
          - {labels: '{alertname="StreamkeeperBackupFailed", instance="failing"}', value: 1}
          - {labels: '{alertname="StreamkeeperBackupNeverSucceeded", instance="unused"}', value: 1}

  # "steady" loses 1 MB/s and reaches its floor after 4 hours. "step" loses half of its free space at once.
  - interval: 1m
    input_series:
      - {series: 'streamkeeper_disk_free_bytes{instance="steady"}', values: "14700000000-60000000x60"}
      - {series: 'streamkeeper_disk_floor_bytes{instance="steady"}', values: "300000000x60"}
      - {series: 'streamkeeper_disk_free_bytes{instance="step"}', values: "20000000000x30 10000000000x30"}
      - {series: 'streamkeeper_disk_floor_bytes{instance="step"}', values: "300000000x60"}
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="StreamkeeperDiskFillsUp", instance="steady"}', value: 1}

  # Lag at low rates of records.
  - interval: 1m
    input_series:
      # The members leave, and then a single record arrives.
      - {series: 'kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper", instance="i", group="dead", protocol="consumer"}', values: "0x10 1x49"}
      - {series: 'streamkeeper_group_lag_seconds{job="streamkeeper", instance="i", group="dead", protocol="consumer"}', values: "0x10 0+60x49"}
      - {series: 'kafka_consumergroup_members{job="streamkeeper", instance="i", consumergroup="dead"}', values: "1x5 0x54"}
      - {series: 'kafka_consumergroup_current_offset_sum{job="streamkeeper", instance="i", consumergroup="dead", topic="t"}', values: "7x60"}
      # A member fails on a single record.
      - {series: 'kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper", instance="i", group="poisoned", protocol="consumer"}', values: "0x10 1x49"}
      - {series: 'streamkeeper_group_lag_seconds{job="streamkeeper", instance="i", group="poisoned", protocol="consumer"}', values: "0x10 0+60x49"}
      - {series: 'kafka_consumergroup_members{job="streamkeeper", instance="i", consumergroup="poisoned"}', values: "1x60"}
      - {series: 'kafka_consumergroup_current_offset_sum{job="streamkeeper", instance="i", consumergroup="poisoned", topic="t"}', values: "7x60"}
      # Two records arrive per minute, and one is processed.
      - {series: 'kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper", instance="i", group="slow", protocol="consumer"}', values: "0+1x60"}
      - {series: 'streamkeeper_group_lag_seconds{job="streamkeeper", instance="i", group="slow", protocol="consumer"}', values: "0+30x60"}
      - {series: 'kafka_consumergroup_members{job="streamkeeper", instance="i", consumergroup="slow"}', values: "1x60"}
      - {series: 'kafka_consumergroup_current_offset_sum{job="streamkeeper", instance="i", consumergroup="slow", topic="t"}', values: "0+1x60"}
      # Traffic rises, and the group keeps up.
      - {series: 'kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper", instance="i", group="busy", protocol="consumer"}', values: "0+5000x60"}
      - {series: 'streamkeeper_group_lag_seconds{job="streamkeeper", instance="i", group="busy", protocol="consumer"}', values: "3x60"}
      - {series: 'kafka_consumergroup_members{job="streamkeeper", instance="i", consumergroup="busy"}', values: "1x60"}
      - {series: 'kafka_consumergroup_current_offset_sum{job="streamkeeper", instance="i", consumergroup="busy", topic="t"}', values: "0+90000x60"}
      # Only a transaction marker follows the last commit.
      - {series: 'kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper", instance="i", group="marker", protocol="consumer"}', values: "0x10 1x49"}
      - {series: 'streamkeeper_group_lag_seconds{job="streamkeeper", instance="i", group="marker", protocol="consumer"}', values: "0x60"}
      - {series: 'kafka_consumergroup_members{job="streamkeeper", instance="i", consumergroup="marker"}', values: "1x5 0x54"}
      - {series: 'kafka_consumergroup_current_offset_sum{job="streamkeeper", instance="i", consumergroup="marker", topic="t"}', values: "7x60"}
      # A consumer that uses assign().
      - {series: 'kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper", instance="i", group="manual", protocol="consumer"}', values: "0 9x59"}
      - {series: 'streamkeeper_group_lag_seconds{job="streamkeeper", instance="i", group="manual", protocol="consumer"}', values: "3x60"}
      - {series: 'kafka_consumergroup_members{job="streamkeeper", instance="i", consumergroup="manual"}', values: "0x60"}
      - {series: 'kafka_consumergroup_current_offset_sum{job="streamkeeper", instance="i", consumergroup="manual", topic="t"}', values: "0+100x60"}
      # A job has ended, and its topic is idle.
      - {series: 'kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper", instance="i", group="ended", protocol="consumer"}', values: "500x60"}
      - {series: 'streamkeeper_group_lag_seconds{job="streamkeeper", instance="i", group="ended", protocol="consumer"}', values: "9000+60x60"}
      - {series: 'kafka_consumergroup_members{job="streamkeeper", instance="i", consumergroup="ended"}', values: "0x60"}
      - {series: 'kafka_consumergroup_current_offset_sum{job="streamkeeper", instance="i", consumergroup="ended", topic="t"}', values: "7x60"}
    promql_expr_test:
      - expr: count by (alertname, group) (max_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 59m
        exp_samples:
          - {labels: '{alertname="StreamkeeperGroupAbandoned", group="dead"}', value: 1}
          - {labels: '{alertname="StreamkeeperLagOld", group="poisoned"}', value: 1}
          - {labels: '{alertname="StreamkeeperLagOld", group="slow"}', value: 1}
          - {labels: '{alertname="StreamkeeperLagGrows", group="slow"}', value: 1}

  # "bad" is stuck before its first commit, and its members keep dying. "well" loses one member.
  - interval: 1m
    input_series:
      - {series: 'kafka_consumergroup_lag{job="streamkeeper", instance="bad", consumergroup="g", topic="t", partition="0"}', values: "1000x30"}
      - {series: 'kafka_consumergroup_members{job="streamkeeper", instance="bad", consumergroup="g"}', values: "1x30"}
      - {series: 'streamkeeper_group_overdue_members{instance="bad", group="g"}', values: "1 stale 1 stale 1 stale 1 stale 1 stale 1 stale"}
      - {series: 'streamkeeper_group_overdue_members{instance="well", group="g"}', values: "_ 1 stale"}
      - {series: 'streamkeeper_group_crash_loop_departures{instance="bad", group="g"}', values: "3 9 stale"}
      - {series: 'streamkeeper_group_lost_state_topics{instance="bad", group="g"}', values: "3 9 stale"}
      - {series: 'streamkeeper_group_paused_retention_ratio{instance="bad", group="g"}', values: "0.8x30"}
      - {series: 'streamkeeper_group_paused_retention_ratio{instance="well", group="g"}', values: "0.7x30"}
      - {series: 'streamkeeper_group_deleted_unread_offsets{instance="bad", group="g"}', values: "_ 60 stale"}
      - {series: 'streamkeeper_oldest_transaction_age_seconds{instance="bad"}', values: "0+60x30"}
      - {series: 'streamkeeper_oldest_transaction_age_seconds{instance="well"}', values: "59x30"}
      - {series: 'streamkeeper_certificate_expiry_timestamp_seconds{instance="bad", listener="SSL"}', values: "1000000x30"}
      - {series: 'streamkeeper_certificate_expiry_timestamp_seconds{instance="well", listener="SSL"}', values: "2000000x30"}
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"}[30m]))
        eval_time: 29m
        exp_samples:
          - {labels: '{alertname="StreamkeeperPartitionStuck", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperMembersOverdue", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperCrashLoop", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperStateLost", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperPausedNearRetention", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperUnreadRecordsDeleted", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperTransactionOpen", instance="bad"}', value: 1}
          - {labels: '{alertname="StreamkeeperCertificateExpires", instance="bad"}', value: 1}
