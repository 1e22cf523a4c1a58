# Alerts for servers scraped under the job name `streamkeeper`. The thresholds assume default settings.
groups:
  - name: streamkeeper
    rules:
      - alert: StreamkeeperDown
        expr: up{job="streamkeeper"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: >-
            The server may be down or still loading its data directory. Check /readyz and the server log. If the server
            is ready, check the target's error in Prometheus, such as a missing http.token.

      - alert: StreamkeeperRestartsOften
        expr: changes(process_start_time_seconds{job="streamkeeper"}[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} restarted {{ $value }} times in 30 minutes"
          description: >-
            Check the server log for a failed disk write, and the service manager for an out-of-memory kill or a failed
            health check.

      - alert: StreamkeeperGroupsNotReady
        expr: kafka_server_group_coordinator_metrics_streams_group_count{state="not_ready"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} streams groups on {{ $labels.instance }} are not ready"
          description: >-
            Topics are missing, or partition counts do not match. Run `streamkeeper top` to find the groups, and
            `streamkeeper explain GROUP` for the cause. Do not create or resize internal topics by hand.

      - alert: StreamkeeperGroupsNotStable
        expr: >-
          sum without (state)
          (kafka_server_group_coordinator_metrics_streams_group_count{state=~"assigning|reconciling"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "At least one streams group on {{ $labels.instance }} was rebalancing at each check for 15 minutes"
          description: >-
            It need not be the same group each time. Run `streamkeeper top` to find the groups, and `streamkeeper
            explain GROUP` to see what they are waiting for.

      - alert: StreamkeeperRebalanceStuck
        expr: >-
          streamkeeper_group_unstable_seconds > 600
          unless ignoring (protocol, reason) streamkeeper_streams_group_not_ready_seconds
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.group }} has not been stable for {{ $value | humanizeDuration }}"
          description: >-
            Run `streamkeeper explain GROUP` to see which member the group is waiting for. Check that instance's log, or
            restart it.

      - alert: StreamkeeperLagGrows
        # Lag always rises between commits, so compare the minimums of two windows. Rising traffic also raises the
        # lag of a group that keeps up, but not its age.
        expr: >-
          min_over_time(kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper"}[5m])
          > min_over_time(kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper"}[5m] offset 5m)
          unless min_over_time(streamkeeper_group_lag_seconds[5m]) < 60
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The lag of {{ $labels.group }} keeps growing and is at least {{ $value | humanize }} records"
          description: >-
            Run `streamkeeper top GROUP` to see the members and the lag per partition. Check that the application runs
            and commits. If it is too slow on all partitions, more instances may help. If only one lags, look for a hot
            key.

      - alert: StreamkeeperGroupAbandoned
        # The lag must have grown, which excludes a finished job. A consumer that uses assign() commits without being a
        # member.
        expr: >-
          kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper"}
          > min_over_time(kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper"}[6h])
          and on (job, instance, group) label_replace(
          kafka_consumergroup_members == 0
          unless ignoring (topic) changes(kafka_consumergroup_current_offset_sum[10m]) > 0,
          "group", "$1", "consumergroup", "(.*)")
          unless streamkeeper_group_lag_seconds == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.group }} has no members, and {{ $value | humanize }} records are waiting for it"
          description: >-
            Check that the application runs. `streamkeeper history --group GROUP` shows how its members left. If the
            application is retired, delete the group. If it runs on a schedule, silence this alert for the group.

      - alert: StreamkeeperLagOld
        expr: >-
          streamkeeper_group_lag_seconds > 900
          and on (job, instance, group)
          label_replace(kafka_consumergroup_members > 0, "group", "$1", "consumergroup", "(.*)")
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The oldest unread record of {{ $labels.group }} is {{ $value | humanizeDuration }} old"
          description: >-
            Run `streamkeeper explain GROUP` for the cause. The age comes from the record's timestamp. Silence this alert
            for a group that never commits, or whose producers set old timestamps.

      - alert: StreamkeeperCrashLoop
        expr: streamkeeper_group_crash_loop_departures > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} members of {{ $labels.group }} have died or left at the same offset"
          description: >-
            Run `streamkeeper explain GROUP`. It names the partition, the offset and the commands that help.

      - alert: StreamkeeperStateLost
        expr: streamkeeper_group_lost_state_topics > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "The Kafka Streams application {{ $labels.group }} has lost state"
          description: >-
            Run `streamkeeper explain GROUP`. It names the topics, and the commands that repair the application.

      - alert: StreamkeeperUnreadRecordsDeleted
        # The gauge ends with the group's next commit, but the loss does not.
        expr: max_over_time(streamkeeper_group_deleted_unread_offsets[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} offsets were deleted before {{ $labels.group }} committed them"
          description: >-
            `streamkeeper explain GROUP` names the partitions. Start or speed up the application, or raise the topic's
            retention. If the group no longer reads the topic, delete its offsets.

      - alert: StreamkeeperPausedNearRetention
        expr: streamkeeper_group_paused_retention_ratio > 0.75
        labels: {severity: critical}
        annotations:
          summary: "Retention will soon delete records that the paused group {{ $labels.group }} has not read"
          description: >-
            `streamkeeper explain GROUP` shows who has paused it and why. Resume it, or raise the topic's retention.

      - alert: StreamkeeperMembersOverdue
        # A silent member is soon removed, so look for one that keeps recurring.
        expr: count_over_time(last_over_time(streamkeeper_group_overdue_members[1m])[15m:1m]) >= 5
        labels: {severity: warning}
        annotations:
          summary: "Members of {{ $labels.group }} missed heartbeats in {{ $value }} of the last 15 minutes"
          description: >-
            Run `streamkeeper explain GROUP` to find the members. Check them for crashes, long pauses and network
            problems.

      - alert: StreamkeeperTransactionOpen
        expr: streamkeeper_oldest_transaction_age_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A transaction on {{ $labels.instance }} has been open for {{ $value | humanizeDuration }}"
          description: >-
            Consumers with isolation.level=read_committed cannot read past it. Run `streamkeeper transactions list` to
            find its producer.

      - alert: StreamkeeperCertificateExpires
        expr: streamkeeper_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of listener {{ $labels.listener }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: >-
            Clients cannot connect after that. Replace the key store file, which the broker reloads without a restart.
            Lower the threshold if your certificates are renewed later than 14 days before they expire.

      - alert: StreamkeeperPartitionStuck
        # Transaction markers can leave a small permanent lag. StreamkeeperLagOld covers a few stuck records.
        expr: >-
          min_over_time(kafka_consumergroup_lag{job="streamkeeper"}[10m]) > 10
          and ignoring (topic, partition) kafka_consumergroup_members > 0
          unless changes(kafka_consumergroup_current_offset[10m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumergroup }} has members but is making no progress on {{ $labels.topic }}-{{ $labels.partition }}"
          description: >-
            Run `streamkeeper top GROUP` to find the client, and check its log for a record that it fails to process.
            Also check the topic in the web UI, because an open transaction may be holding back the last stable offset.
            The alert also fires for the remaining offsets of a topic that the group no longer reads.

      - alert: StreamkeeperRestoreSlow
        expr: sum without (task, role) (streamkeeper_streams_task_restore_lag{role="active"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.group }} has been restoring state for 15 minutes, with {{ $value | humanize }} records remaining"
          description: >-
            Tasks process no records while they restore. Keep state directories across restarts, or set
            streams.num.standby.replicas.

      - alert: StreamkeeperTopologiesDiffer
        expr: streamkeeper_streams_group_stale_members > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} members of {{ $labels.group }} run a different topology than the group"
          description: >-
            The group's view in the web UI marks the affected instances. Deploy the current application version to them.

      - alert: StreamkeeperLagNotSampled
        expr: kafka_server_group_coordinator_metrics_group_lag_sample_age_ms{job="streamkeeper"} > 300000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Lag on {{ $labels.instance }} has not been sampled for 5 minutes"
          description: >-
            Lag alerts are being evaluated on stale values. Check the disk and the server log.

      - alert: StreamkeeperSeriesOmitted
        expr: streamkeeper_metrics_omitted_series > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} is omitting {{ $value }} group and partition series"
          description: >-
            Alerts cannot fire for omitted series. Raise metrics.max.series, or delete groups that are no longer used.

      - alert: StreamkeeperSlowFsync
        expr: histogram_quantile(0.99, rate(streamkeeper_journal_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 fsync time on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: >-
            Every commit and every produced batch waits for an fsync. Check the disk and any other processes that use
            it.

      - alert: StreamkeeperDiskHangs
        expr: >-
          min_over_time(streamkeeper_journal_sync_running[2m]) == 1
          and changes(streamkeeper_journal_sync_duration_seconds_count[2m]) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "An fsync on {{ $labels.instance }} has been blocked for several minutes"
          description: >-
            Commits, produce requests and heartbeats get no response until the fsync completes. Check the disk and the
            kernel log.

      - alert: StreamkeeperCheckpointHangs
        expr: >-
          min_over_time(streamkeeper_checkpoint_running[10m]) == 1
          and changes(streamkeeper_checkpoint_duration_seconds_count[10m]) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A checkpoint on {{ $labels.instance }} has been running for more than 10 minutes"
          description: >-
            The journal (write-ahead log) grows until the checkpoint completes, so a restart takes longer and new
            requests eventually block. Check the disk and any other processes that use it.

      - alert: StreamkeeperStateCopyFailed
        expr: streamkeeper_state_copy_failed == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The KV store on {{ $labels.instance }} has no second copy"
          description: >-
            If the KV store is damaged now, only a backup can replace it. The server log names the cause, such as a full
            disk. Each checkpoint tries again.

      - alert: StreamkeeperStateRebuilt
        expr: streamkeeper_state_rebuilt == 1
        labels: {severity: warning}
        annotations:
          summary: "The KV store on {{ $labels.instance }} was damaged, and has been rebuilt"
          description: >-
            Nothing was lost. Check the disk, and run `streamkeeper verify` at the next stop. The damaged files are kept
            in state/*.damaged until you delete them.

      - alert: StreamkeeperBackupFailed
        # The counter shows a failure that a backup to another destination has followed.
        expr: streamkeeper_backup_failed == 1 or increase(streamkeeper_backup_failures_total[30m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A backup of {{ $labels.instance }} has failed"
          description: >-
            Check the output of the job that runs `streamkeeper backup`. With the Debian package, run
            `journalctl -u streamkeeper-backup`.

      - alert: StreamkeeperBackupNeverSucceeded
        # Allows for daily backups. Remove the second condition if every server must have backups.
        expr: streamkeeper_last_backup_timestamp_seconds == 0 and streamkeeper_backup_enabled == 1
        for: 30h
        labels: {severity: warning}
        annotations:
          summary: "Backups of {{ $labels.instance }} are enabled, but none has ever succeeded"
          description: >-
            Check that a job runs `streamkeeper backup`, and that it reaches the server.

      - alert: StreamkeeperBackupFoundCorruption
        expr: increase(streamkeeper_backup_corrupt_files_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A backup of {{ $labels.instance }} has found corrupt files"
          description: >-
            The output of `streamkeeper backup` names the files. Check the disk that holds them. If they are the
            broker's, stop it and run `streamkeeper repair DIR --from BACKUPS`.

      - alert: StreamkeeperBackupOld
        # Allows for daily backups.
        expr: time() - (streamkeeper_last_backup_timestamp_seconds > 0) > 30 * 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.instance }} is {{ $value | humanizeDuration }} old"
          description: >-
            Check the output of the job that runs `streamkeeper backup`. With the Debian package, run
            `journalctl -u streamkeeper-backup`.

      - alert: StreamkeeperJournalGrows
        expr: streamkeeper_journal_live_bytes > 512 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The journal on {{ $labels.instance }} has grown to {{ $value | humanize1024 }}B"
          description: >-
            A large journal (write-ahead log) slows down restarts. The threshold is the default journal.max.bytes. If you
            have raised that setting, raise the threshold too.

      - alert: StreamkeeperMemoryBudgetExhausted
        # The mean number of waiting reservations.
        expr: rate(streamkeeper_memory_wait_seconds_total[5m]) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} keep waiting for the {{ $labels.pool }} memory pool"
          description: >-
            The disk or the clients cannot keep up with the load, or the memory budget is too small. Check the disk
            first, because a larger budget does not help with a slow one. Raise memory.budget.bytes only if the process
            has memory to spare.

      - alert: StreamkeeperDiskFull
        expr: streamkeeper_disk_short == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is rejecting or delaying records and commits because its disk is nearly full"
          description: >-
            Clients retry only until their timeouts, so producers can lose records. Enlarge the disk, or delete data
            that no application needs. Deleting records of a Kafka Streams changelog or repartition topic, or lowering
            its retention, can lose state. /readyz reports what is needed. If writes wait, free space outside the data
            directory.

      - alert: StreamkeeperCompactionBlocked
        expr: streamkeeper_log_compaction_blocked_partitions > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot compact {{ $value }} partitions"
          description: >-
            The server log gives the partition and the cause: disk space, memory, an I/O error or corruption.
            streamkeeper_log_compaction_needed_bytes reports how much free space is needed.

      - alert: StreamkeeperDiskFillsUp
        # Both trends must agree, so that one large write or the cycle of retention does not count as growth.
        expr: >-
          streamkeeper_disk_free_bytes
          and predict_linear(streamkeeper_disk_free_bytes[1h], 4 * 3600) < streamkeeper_disk_floor_bytes
          and predict_linear(streamkeeper_disk_free_bytes[5m], 4 * 3600) < streamkeeper_disk_floor_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B left and will be full within hours at this rate"
          description: >-
            Records and commits are rejected once free space falls below streamkeeper_disk_floor_bytes. Enlarge the
            disk, or delete data that no application needs. Deleting records of a Kafka Streams changelog or repartition
            topic, or lowering its retention, can lose state.

      - alert: StreamkeeperServerErrors
        # A series first appears with its first error, which increase() misses, so also match new series.
        expr: >-
          sum without (api, error) (
          (streamkeeper_request_errors_total{error=~"UNKNOWN_SERVER_ERROR|KAFKA_STORAGE_ERROR|COORDINATOR_NOT_AVAILABLE"}
          unless streamkeeper_request_errors_total{error=~"UNKNOWN_SERVER_ERROR|KAFKA_STORAGE_ERROR|COORDINATOR_NOT_AVAILABLE"} offset 10m)
          or increase(streamkeeper_request_errors_total{error=~"UNKNOWN_SERVER_ERROR|KAFKA_STORAGE_ERROR|COORDINATOR_NOT_AVAILABLE"}[10m])
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is returning server-side errors"
          description: >-
            Check streamkeeper_request_errors_total for the affected APIs and the server log for the cause.

      - alert: StreamkeeperLogDamaged
        expr: >-
          sum without (api, error) (
          (streamkeeper_request_errors_total{api=~"Fetch|ShareFetch", error="CORRUPT_MESSAGE"} unless streamkeeper_request_errors_total{api=~"Fetch|ShareFetch", error="CORRUPT_MESSAGE"} offset 10m)
          or increase(streamkeeper_request_errors_total{api=~"Fetch|ShareFetch", error="CORRUPT_MESSAGE"}[10m])
          ) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has corrupt records"
          description: >-
            Consumers cannot read past the corrupt records. The server log names the file. Stop the broker and run
            `streamkeeper verify` to find all corruption and get repair instructions.

      - alert: StreamkeeperMalformedRequests
        expr: rate(streamkeeper_malformed_requests_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps receiving malformed requests"
          description: >-
            The server log gives the client's address and the reason, such as an unsupported API version, an oversized
            request, TLS on a plaintext listener, or a protocol other than Kafka's.

      - alert: StreamkeeperFilesRunOut
        expr: process_open_fds{job="streamkeeper"} > 0.8 * process_max_fds
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} open file descriptors, close to its limit"
          description: >-
            Raise the open file limit (ulimit -n, LimitNOFILE), or look for a client that leaks connections.

      - alert: StreamkeeperConnectionsNearLimit
        expr: streamkeeper_connections > 0.9 * (streamkeeper_connections_max > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} connections, close to its limit"
          description: >-
            Raise max.connections or the open file limit (ulimit -n, LimitNOFILE), or look for a client that leaks connections.

      - alert: StreamkeeperConnectionsBlocked
        expr: rate(streamkeeper_connections_blocked_seconds_total[5m]) > 0.1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is at its connection limit {{ $value | humanizePercentage }} of the time"
          description: >-
            New clients hang until another client disconnects. The server log and /readyz report which limit to raise.

      - alert: StreamkeeperListenerBlocked
        expr: streamkeeper_listeners_blocked > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A listener of {{ $labels.instance }} rejects all clients"
          description: >-
            A dynamic TLS or SASL setting was unusable at startup. The server log names it. Put its file back, or correct
            the setting through another listener.

      - alert: StreamkeeperConnectionsRejected
        expr: >-
          rate(streamkeeper_connections_refused_total[5m]) > 0
          or rate(streamkeeper_logins_dropped_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps closing new connections"
          description: >-
            The server log gives the client address and the limit: max.connections.per.ip, connection_creation_rate,
            max.connections.before.login or connections.max.login.ms. Fix the client or raise the limit.
