//! The broker settings. They have Kafka's names and defaults, except for those under "Streamkeeper only". Kafka's
//! counterpart is `KafkaConfig`.
//!
//! Kafka keys that do not apply to a single node are listed in [`super::known`].

use std::collections::BTreeMap;

use super::ConfigError;
use super::assignors::with_short_names;
use super::choices::{
    CleanupPolicy, CompatibilityLevel, CompressionType, ConsumerAssignor, Durability, MessageTimestampType,
    MigrationPolicy, RebalanceProtocol, ShareAssignor, TopologyUpdates,
};
use super::key::Bounds;
use super::names::{is_broker_setting, is_security, unknown_setting};
use super::security::IP_OVERRIDES;
use super::table::{ClassName, Spelled, config_table};
use crate::memory::Share;

config_table! {
    /// The broker's startup configuration.
    pub struct Config, rows BROKER_KEYS, also explicit: BTreeMap<String, String>, also volume_defaults: Option<VolumeDefaults>, also custom_assignors: Vec<String> {
        // Streamkeeper only
        /// When a write is acknowledged: `synced` waits for the fsync, and `relaxed` only for the write to the
        /// operating system. With `relaxed`, a power failure can lose everything since the last checkpoint.
        durability: Durability = "durability", "synced", Bounds::OneOf(Durability::NAMES), fixed;
        /// Disk space for the journal (the write-ahead log), in bytes. This also bounds recovery time. A checkpoint
        /// starts when a quarter of it is used. On a volume
        /// smaller than 4 GiB the default is 1/16 of the volume.
        journal_max_bytes: i64 = "journal.max.bytes", "536870912", Bounds::AtLeast(1_048_576), fixed;
        /// If a group commit has at least this many bytes for one partition, they are fsynced in the partition's segment
        /// instead of also being written to the journal. This halves the bytes written, but takes a second fsync. Raise it
        /// for a disk with high bandwidth and slow fsyncs. With `durability=relaxed`, all records bypass the journal.
        journal_bypass_min_bytes: i64 = "journal.bypass.min.bytes", "196608", Bounds::AtLeast(1), fixed;
        /// Maximum time from a change to the next checkpoint, in milliseconds. A shorter interval leaves less to replay
        /// at startup. Unless this is set, a checkpoint waits up to five minutes while the only changes are a few
        /// committed offsets and records of uncompacted topics. Relaxed durability disables this longer wait.
        checkpoint_interval_ms: i64 = "checkpoint.interval.ms", "30000", Bounds::AtLeast(1), fixed;
        /// Minimum free disk space, in bytes, in addition to the space for one copy of the KV store. With less, the
        /// broker rejects records, offset commits and new topics until space is freed. Defaults to 256 MiB or a tenth
        /// of the disk, whichever is less, but at least what deletions and the ends of transactions can need. 0 disables the limit.
        disk_free_min_bytes: Option<i64> = "disk.free.min.bytes", unset, Bounds::AtLeast(0), dynamic;
        /// Memory for requests, responses, decompression, compaction and log caches, in bytes. Clients wait while it is
        /// exhausted. Defaults to a quarter of the cgroup limit or of the host's memory, up to 512 MiB.
        memory_budget_bytes: Option<i64> = "memory.budget.bytes", unset, Bounds::AtLeast(1_048_576), fixed;
        /// Memory for stored state, such as groups, offsets, topics and producers, in bytes. Requests that would add
        /// more are refused. Defaults to the part of the cgroup limit or of the host's memory that nothing else may take,
        /// which is at least a quarter. It can be raised to about two thirds of that limit.
        memory_state_bytes: Option<i64> = "memory.state.bytes", unset, Bounds::AtLeast(1_048_576), dynamic;
        /// Address of the HTTP server for the web UI, metrics and health checks, as `host:port`. An empty value
        /// disables it.
        http_listen: String = "http.listen", "127.0.0.1:9464", Bounds::Any, fixed;
        /// Whether HTTP and the schema registry serve clients without credentials although Kafka clients need them.
        http_anonymous_enable: bool = "http.anonymous.enable", "false", Bounds::Any, fixed;
        /// Additional host names under which HTTP and the schema registry serve clients without credentials, or `*` for
        /// any. IP addresses, private names such as `kafka` or `kafka.ns.svc`, and the broker's own are always allowed.
        http_allowed_hosts: Vec<String> = "http.allowed.hosts", "", Bounds::Any, fixed;
        /// Whether the web UI shows records, settings, ACLs and users.
        /// By default it does so for authenticated clients unless there is an authorizer, and on a loopback address without
        /// `http.anonymous.enable`.
        http_records_enable: Option<bool> = "http.records.enable", unset, Bounds::Any, fixed;
        /// Address of the schema registry, as `host:port`. The registry is off unless this is set.
        schema_registry_listen: Option<String> = "schema.registry.listen", unset, Bounds::Any, fixed, internal;
        /// The id of a new registry's first schema. By default it is random, so that an emptied data directory reuses no id.
        /// With `--dev` or `--ephemeral` it is 1.
        schema_registry_first_id: Option<i32> = "schema.registry.first.id", unset, Bounds::AtLeast(1), fixed, internal;
        /// Maximum total size of the registry's schemas and subjects, which are all kept in memory. Under a memory
        /// limit below 16 GiB the default is 1/64 of the limit.
        schema_registry_max_bytes: i64 = "schema.registry.max.bytes", "268435456", Bounds::AtLeast(1), fixed, internal;
        /// The registry's compatibility level, unless `PUT /config` has set another.
        schema_compatibility_level: Spelled<CompatibilityLevel> = "schema.compatibility.level", "BACKWARD", Bounds::OneOfAnyCase(CompatibilityLevel::NAMES), fixed, internal;
        /// Maximum number of series in each per-group, per-topic, per-partition or per-task metric.
        metrics_max_series: i32 = "metrics.max.series", "10000", Bounds::AtLeast(0), fixed;
        /// Topics to create at startup, in the format of `--topic`, for example `orders:6;payments:3:cleanup.policy=compact`.
        create_topics: String = "create.topics", "", Bounds::Any, fixed;
        /// Whether a new topic may request any replication factor, so that code written for a cluster runs unchanged.
        /// The topic still has one replica.
        accept_any_replication_factor: bool = "accept.any.replication.factor", "false", Bounds::Any, fixed;
        /// Whether to serve the test control API, like `--test-control`. The API can delete all data.
        test_control_enable: bool = "test.control.enable", "false", Bounds::Any, fixed;
        /// Maximum number of partitions across all topics.
        max_partitions: i32 = "max.partitions", "100000", Bounds::AtLeast(1), fixed;
        /// Maximum memory for building one response, in bytes, excluding fetched records. Items beyond the limit fail
        /// with `POLICY_VIOLATION`. Defaults to 256 MiB (1 GiB for `Metadata` and list responses), capped at a sixth of
        /// the cgroup limit or of the host's memory.
        max_response_bytes: Option<i32> = "max.response.bytes", unset, Bounds::AtLeast(1024), fixed;
        /// Maximum number of groups of all types. Further ones are refused.
        max_groups: i32 = "max.groups", "10000000", Bounds::AtLeast(1), fixed, internal;
        /// Maximum size of a member's join or heartbeat request, including its subscription or topology, in bytes.
        /// Larger requests fail with `INVALID_REQUEST`. The limits of `socket.request.max.bytes` apply first, so a
        /// value above 16 MiB allows no more.
        group_member_metadata_max_bytes: i32 = "group.member.metadata.max.bytes", "33554432", Bounds::AtLeast(1), fixed, internal;
        /// Whether to enable the APIs to which Kafka has not assigned an API key.
        unstable_api_versions_enable: bool = "unstable.api.versions.enable", "false", Bounds::Any, fixed, internal;
        /// First API key of the range used for APIs without an assigned key. Each API's key is this value plus a fixed
        /// number.
        unstable_api_keys_from: i16 = "unstable.api.keys.from", "20000", Bounds::Between(1000, 32_000), fixed, internal;

        // Node and listeners
        /// Cluster id. Random by default. If set, an existing data directory must have this id.
        cluster_id: Option<String> = "cluster.id", unset, Bounds::Any, fixed;
        /// This node's id in `Metadata` responses.
        node_id: i32 = "node.id", "1", Bounds::AtLeast(0), fixed;
        /// This node's rack in `Metadata` responses.
        broker_rack: Option<String> = "broker.rack", unset, Bounds::Any, fixed;
        /// Comma-separated addresses to listen on, each as `NAME://host:port`. Controller listeners are ignored.
        listeners: Vec<String> = "listeners", "PLAINTEXT://127.0.0.1:9092", Bounds::NotEmpty, fixed;
        /// Addresses to advertise to clients, by listener name. Defaults to the addresses in `listeners`.
        advertised_listeners: Option<Vec<String>> = "advertised.listeners", unset, Bounds::NotEmpty, fixed;
        /// Maps each listener name to its security protocol.
        listener_security_protocol_map: String = "listener.security.protocol.map", "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT", Bounds::Any, fixed;
        /// Names of controller listeners, which the broker ignores.
        controller_listener_names: Vec<String> = "controller.listener.names", "", Bounds::Any, fixed;
        /// The data directory, unless `--data-dir` or `--ephemeral` is given. Only the first entry is used.
        log_dirs: Option<Vec<String>> = "log.dirs", unset, Bounds::NotEmpty, fixed;

        // Connections and requests
        /// Maximum size of a request, in bytes, capped at 1/12 of the cgroup limit or of the host's memory, and at 16
        /// MiB except for `Produce`. A larger request closes the connection.
        socket_request_max_bytes: i32 = "socket.request.max.bytes", "104857600", Bounds::AtLeast(1), fixed;
        /// Maximum number of connections that wait to be accepted, per Kafka listener. The system's limit applies too,
        /// which is `net.core.somaxconn` on Linux.
        socket_listen_backlog_size: i32 = "socket.listen.backlog.size", "2147483647", Bounds::AtLeast(1), fixed;
        /// Maximum number of requests queued for the coordinator. Further requests wait on their connections.
        queued_max_requests: i32 = "queued.max.requests", "500", Bounds::AtLeast(1), fixed;
        /// Memory for pending requests, in bytes. The broker stops reading requests while it is exhausted. -1 or 0
        /// means 45% of `memory.budget.bytes`, which is also the maximum.
        queued_max_request_bytes: i64 = "queued.max.request.bytes", "-1", Bounds::Any, fixed;
        /// Maximum number of open connections. The open file limit may lower it, and the default allows one per 192 KiB of
        /// the memory limit. Further clients wait until a connection closes.
        max_connections: i32 = "max.connections", "2147483647", Bounds::AtLeast(0), dynamic;
        /// Maximum number of open connections per client IP address.
        max_connections_per_ip: i32 = "max.connections.per.ip", "2147483647", Bounds::AtLeast(0), dynamic;
        /// Time after which an idle connection is closed, in milliseconds. A negative value means never.
        connections_max_idle_ms: i64 = "connections.max.idle.ms", "600000", Bounds::Any, fixed;
        /// Maximum size of a `Fetch` response, in bytes. A single batch that is larger is still returned.
        fetch_max_bytes: i32 = "fetch.max.bytes", "57671680", Bounds::AtLeast(1024), fixed;
        /// Maximum number of cached fetch sessions.
        max_incremental_fetch_session_cache_slots: i32 = "max.incremental.fetch.session.cache.slots", "1000", Bounds::AtLeast(0), fixed;
        /// Maximum number of partitions in one `DescribeTopicPartitions` response.
        max_request_partition_size_limit: i32 = "max.request.partition.size.limit", "2000", Bounds::AtLeast(1), fixed;

        // ACLs and quotas
        /// Set to `StandardAuthorizer`, with or without Kafka's package name, to enforce ACLs. A broker with stored ACLs
        /// starts without an authorizer only if this is set to the empty value.
        authorizer_class_name: String = "authorizer.class.name", "", Bounds::Any, fixed;
        /// Principals that bypass all ACLs, for example `User:admin;User:CN=ops,O=example`.
        super_users: String = "super.users", "", Bounds::Any, fixed, internal;
        /// If `true`, a resource without ACLs is open to all clients. Otherwise only super users can access it.
        allow_everyone_if_no_acl_found: String = "allow.everyone.if.no.acl.found", "false", Bounds::Any, fixed, internal;
        /// Number of samples over which a client quota is measured. After an idle period, a client can use the quota of
        /// all but one of these samples in a single burst.
        quota_window_num: i32 = "quota.window.num", "11", Bounds::AtLeast(1), fixed;
        /// Length of one quota sample, in seconds.
        quota_window_size_seconds: i32 = "quota.window.size.seconds", "1", Bounds::AtLeast(1), fixed;
        /// Maximum number of connections accepted per second across all listeners. Further connections wait.
        max_connection_creation_rate: i32 = "max.connection.creation.rate", "2147483647", Bounds::AtLeast(0), dynamic;
        /// Maximum number of ACLs, of users with SCRAM credentials, and of entities with quotas. Each is counted
        /// separately.
        max_access_entries: i32 = "max.access.entries", "1000000", Bounds::AtLeast(1), fixed, internal;

        // Topics
        /// Whether a `Metadata` request may create a topic that does not exist.
        auto_create_topics_enable: bool = "auto.create.topics.enable", "true", Bounds::Any, fixed;
        /// Whether topics can be deleted.
        delete_topic_enable: bool = "delete.topic.enable", "true", Bounds::Any, fixed;
        /// Default partition count for new topics.
        num_partitions: i32 = "num.partitions", "1", Bounds::AtLeast(1), fixed;
        /// Accepted, no effect: each partition has one replica. A value above 1 needs `accept.any.replication.factor`.
        default_replication_factor: i32 = "default.replication.factor", "1", Bounds::AtLeast(1), fixed;

        // Topic defaults
        /// Compression codec of stored batches. `producer` keeps the producer's codec. With any other value, batches
        /// that arrive with a different codec are re-encoded.
        compression_type: CompressionType = "compression.type", "producer", Bounds::OneOf(CompressionType::NAMES), dynamic;
        /// Accepted, no effect: gzip always uses a fixed compression level.
        compression_gzip_level: i32 = "compression.gzip.level", "-1", Bounds::BetweenOr(1, 9, -1), dynamic;
        /// Accepted, no effect: lz4 always uses a fixed compression level.
        compression_lz4_level: i32 = "compression.lz4.level", "9", Bounds::Between(1, 17), dynamic;
        /// Accepted, no effect: zstd always uses a fixed compression level.
        compression_zstd_level: i32 = "compression.zstd.level", "3", Bounds::Between(-131_072, 22), dynamic;
        /// Whether old segments are deleted, compacted, or both.
        log_cleanup_policy: Vec<CleanupPolicy> = "log.cleanup.policy", "delete", Bounds::OneOf(CleanupPolicy::NAMES), dynamic;
        /// Whether log compaction is enabled.
        log_cleaner_enable: bool = "log.cleaner.enable", "true", Bounds::Any, fixed;
        /// Time that compaction sleeps when there is nothing to compact, in milliseconds.
        log_cleaner_backoff_ms: i64 = "log.cleaner.backoff.ms", "15000", Bounds::AtLeast(0), dynamic;
        /// Time that a compacted topic retains tombstones, in milliseconds.
        log_cleaner_delete_retention_ms: i64 = "log.cleaner.delete.retention.ms", "86400000", Bounds::AtLeast(0), dynamic;
        /// Age at which an uncompacted record makes its log eligible for compaction, in milliseconds. It is not a
        /// deadline.
        log_cleaner_max_compaction_lag_ms: i64 = "log.cleaner.max.compaction.lag.ms", "9223372036854775807", Bounds::AtLeast(1), dynamic;
        /// Minimum time that a record stays uncompacted, in milliseconds.
        log_cleaner_min_compaction_lag_ms: i64 = "log.cleaner.min.compaction.lag.ms", "0", Bounds::AtLeast(0), dynamic;
        /// Fraction of uncompacted bytes at which a log becomes eligible for compaction.
        log_cleaner_min_cleanable_ratio: f64 = "log.cleaner.min.cleanable.ratio", "0.5", Bounds::BetweenDoubles(0.0, 1.0), dynamic;
        /// Accepted, no effect: every write is fsynced. Rejected with `durability=relaxed`.
        log_flush_interval_messages: i64 = "log.flush.interval.messages", "9223372036854775807", Bounds::AtLeast(1), dynamic;
        /// Accepted, no effect: every write is fsynced. Rejected with `durability=relaxed`.
        log_flush_interval_ms: Option<i64> = "log.flush.interval.ms", unset, Bounds::Any, dynamic;
        /// Accepted, no effect: this is the fallback for `log.flush.interval.ms`, which has no effect either.
        log_flush_scheduler_interval_ms: i64 = "log.flush.scheduler.interval.ms", "9223372036854775807", Bounds::Any, fixed;
        /// Bytes of records between two offset index entries.
        log_index_interval_bytes: i32 = "log.index.interval.bytes", "4096", Bounds::AtLeast(0), dynamic;
        /// Accepted, no effect: the size of an index never causes a segment to roll.
        log_index_size_max_bytes: i32 = "log.index.size.max.bytes", "10485760", Bounds::AtLeast(4), dynamic;
        /// Accepted, no effect: tiered storage is not supported.
        log_local_retention_bytes: i64 = "log.local.retention.bytes", "-2", Bounds::AtLeast(-2), dynamic;
        /// Accepted, no effect: tiered storage is not supported.
        log_local_retention_ms: i64 = "log.local.retention.ms", "-2", Bounds::AtLeast(-2), dynamic;
        /// Maximum amount by which a record's timestamp may be later than the broker's clock, in milliseconds.
        log_message_timestamp_after_max_ms: i64 = "log.message.timestamp.after.max.ms", "3600000", Bounds::AtLeast(0), dynamic;
        /// Maximum amount by which a record's timestamp may be earlier than the broker's clock, in milliseconds.
        log_message_timestamp_before_max_ms: i64 = "log.message.timestamp.before.max.ms", "9223372036854775807", Bounds::AtLeast(0), dynamic;
        /// Whether records keep the producer's timestamp (`CreateTime`) or get the time of the append
        /// (`LogAppendTime`).
        log_message_timestamp_type: MessageTimestampType = "log.message.timestamp.type", "CreateTime", Bounds::OneOf(MessageTimestampType::NAMES), dynamic;
        /// Accepted, no effect: segment files grow as they are written.
        log_preallocate: bool = "log.preallocate", "false", Bounds::Any, dynamic;
        /// Accepted, no effect: tiered storage is not supported.
        log_remote_copy_lag_bytes: i64 = "log.remote.copy.lag.bytes", "-1", Bounds::AtLeast(-1), dynamic;
        /// Accepted, no effect: tiered storage is not supported.
        log_remote_copy_lag_ms: i64 = "log.remote.copy.lag.ms", "0", Bounds::AtLeast(-1), dynamic;
        /// Partition size above which old segments are deleted, in bytes. -1 means no limit.
        log_retention_bytes: i64 = "log.retention.bytes", "-1", Bounds::Any, dynamic;
        /// Retention time of records, in milliseconds. -1 means no limit.
        log_retention_ms: Option<i64> = "log.retention.ms", unset, Bounds::Any, dynamic;
        /// Retention time of records, in minutes. Used if `log.retention.ms` is not set.
        log_retention_minutes: Option<i32> = "log.retention.minutes", unset, Bounds::Any, fixed;
        /// Retention time of records, in hours. Used if neither `log.retention.ms` nor `log.retention.minutes` is set.
        log_retention_hours: i32 = "log.retention.hours", "168", Bounds::Any, fixed;
        /// Interval between checks for segments to delete, in milliseconds.
        log_retention_check_interval_ms: i64 = "log.retention.check.interval.ms", "300000", Bounds::AtLeast(1), fixed;
        /// Age at which a segment is rolled, in milliseconds.
        log_roll_ms: Option<i64> = "log.roll.ms", unset, Bounds::Any, dynamic;
        /// Age at which a segment is rolled, in hours. Used if `log.roll.ms` is not set.
        log_roll_hours: i32 = "log.roll.hours", "168", Bounds::AtLeast(1), fixed;
        /// Accepted, no effect: segments roll without jitter.
        log_roll_jitter_ms: Option<i64> = "log.roll.jitter.ms", unset, Bounds::Any, dynamic;
        /// Accepted, no effect: segments roll without jitter.
        log_roll_jitter_hours: i32 = "log.roll.jitter.hours", "0", Bounds::AtLeast(0), fixed;
        /// Size at which a segment is rolled, in bytes. On a volume smaller than 4 GiB the default is 1/32 of the
        /// volume.
        log_segment_bytes: i32 = "log.segment.bytes", "1073741824", Bounds::AtLeast(1_048_576), dynamic;
        /// Accepted, no effect: the removal of a deleted segment's file is not delayed.
        log_segment_delete_delay_ms: i64 = "log.segment.delete.delay.ms", "60000", Bounds::AtLeast(0), dynamic;
        /// Maximum decompressed size of one record in a compressed batch, in bytes. A whole batch may decompress to
        /// this size or to 128 times `message.max.bytes` (capped at 128 MiB), whichever is larger.
        max_decompressed_message_bytes: i32 = "max.decompressed.message.bytes", "2147483639", Bounds::Between(1, 2_147_483_639), dynamic;
        /// Maximum size of a record batch after compression, in bytes.
        message_max_bytes: i32 = "message.max.bytes", "1048588", Bounds::AtLeast(0), dynamic;
        /// Accepted, no effect: each partition has one replica.
        min_insync_replicas: i32 = "min.insync.replicas", "1", Bounds::AtLeast(1), dynamic;
        /// Accepted, no effect: each partition has one replica.
        unclean_leader_election_enable: bool = "unclean.leader.election.enable", "false", Bounds::Any, dynamic;

        // Producers and transactions
        /// Time after which an idle producer's state expires, in milliseconds.
        producer_id_expiration_ms: i32 = "producer.id.expiration.ms", "86400000", Bounds::AtLeast(1), dynamic;
        /// Interval between checks for expired producer ids, in milliseconds.
        producer_id_expiration_check_interval_ms: i32 = "producer.id.expiration.check.interval.ms", "600000", Bounds::AtLeast(1), fixed, internal;
        /// Maximum transaction timeout that a producer may request, in milliseconds.
        transaction_max_timeout_ms: i32 = "transaction.max.timeout.ms", "900000", Bounds::AtLeast(1), fixed;
        /// Time after which an idle transactional id expires, in milliseconds.
        transactional_id_expiration_ms: i32 = "transactional.id.expiration.ms", "604800000", Bounds::AtLeast(1), fixed;
        /// Accepted, no effect: a transaction is aborted as soon as it times out.
        transaction_abort_timed_out_transaction_cleanup_interval_ms: i32 = "transaction.abort.timed.out.transaction.cleanup.interval.ms", "10000", Bounds::AtLeast(1), fixed;
        /// Interval between checks for expired transactional ids, in milliseconds.
        transaction_remove_expired_transaction_cleanup_interval_ms: i32 = "transaction.remove.expired.transaction.cleanup.interval.ms", "3600000", Bounds::AtLeast(1), fixed;
        /// Accepted, no effect: two-phase commit with an external transaction coordinator is not supported.
        transaction_two_phase_commit_enable: bool = "transaction.two.phase.commit.enable", "false", Bounds::Any, fixed;

        // Offsets
        /// Maximum length of a committed offset's metadata string, in UTF-16 code units.
        offset_metadata_max_bytes: i32 = "offset.metadata.max.bytes", "4096", Bounds::AtLeast(0), fixed;
        /// Time after which a committed offset expires, in minutes, counted from its commit. For an empty classic
        /// group, it is counted from when the group became empty, if that is later. An offset does not expire while the
        /// group is subscribed to its topic.
        offsets_retention_minutes: i32 = "offsets.retention.minutes", "10080", Bounds::AtLeast(1), fixed;
        /// Interval between checks for expired offsets and groups, in milliseconds.
        offsets_retention_check_interval_ms: i64 = "offsets.retention.check.interval.ms", "600000", Bounds::AtLeast(1), fixed;

        // All group types
        /// The enabled group protocols, which must include `classic`. Share groups are enabled even if `share` is not
        /// listed.
        group_coordinator_rebalance_protocols: Vec<RebalanceProtocol> = "group.coordinator.rebalance.protocols", "classic,consumer,streams", Bounds::OneOf(RebalanceProtocol::NAMES), fixed;

        // Classic groups
        /// Minimum session timeout that a classic group member may request, in milliseconds.
        group_min_session_timeout_ms: i32 = "group.min.session.timeout.ms", "6000", Bounds::Any, fixed;
        /// Maximum session timeout that a classic group member may request, in milliseconds.
        group_max_session_timeout_ms: i32 = "group.max.session.timeout.ms", "1800000", Bounds::Any, fixed;
        /// Time that the first rebalance of an empty classic group waits for more members, in milliseconds. Unless this
        /// is set, most groups of consumers wait only 200 ms.
        group_initial_rebalance_delay_ms: i32 = "group.initial.rebalance.delay.ms", "3000", Bounds::Any, fixed;
        /// Maximum number of members in a classic group.
        group_max_size: i32 = "group.max.size", "2147483647", Bounds::AtLeast(1), fixed;

        // All group types
        /// Whether a disconnected member is removed or replaced before its session timeout. With `false`, only the session
        /// timeout removes it, and classic groups have Kafka's timing.
        group_disconnect_detection_enable: bool = "group.disconnect.detection.enable", "true", Bounds::Any, dynamic, internal;

        // Consumer groups (KIP-848)
        /// Time without a heartbeat after which a consumer group member is removed, in milliseconds. Unless this is set, a
        /// member whose connections have closed is removed sooner.
        group_consumer_session_timeout_ms: i32 = "group.consumer.session.timeout.ms", "45000", Bounds::AtLeast(1), fixed;
        /// Minimum session timeout that a consumer group may configure, in milliseconds.
        group_consumer_min_session_timeout_ms: i32 = "group.consumer.min.session.timeout.ms", "45000", Bounds::AtLeast(1), fixed;
        /// Maximum session timeout that a consumer group may configure, in milliseconds.
        group_consumer_max_session_timeout_ms: i32 = "group.consumer.max.session.timeout.ms", "60000", Bounds::AtLeast(1), fixed;
        /// Heartbeat interval of consumer group members, in milliseconds. Unless this or its minimum is set, members are
        /// told a shorter one.
        group_consumer_heartbeat_interval_ms: i32 = "group.consumer.heartbeat.interval.ms", "5000", Bounds::AtLeast(1), fixed;
        /// Minimum heartbeat interval that a consumer group may configure, in milliseconds.
        group_consumer_min_heartbeat_interval_ms: i32 = "group.consumer.min.heartbeat.interval.ms", "5000", Bounds::AtLeast(1), fixed;
        /// Maximum heartbeat interval that a consumer group may configure, in milliseconds.
        group_consumer_max_heartbeat_interval_ms: i32 = "group.consumer.max.heartbeat.interval.ms", "15000", Bounds::AtLeast(1), fixed;
        /// Maximum number of members in a consumer group.
        group_consumer_max_size: i32 = "group.consumer.max.size", "2147483647", Bounds::AtLeast(1), fixed;
        /// Assignors available to consumer groups. The first is the default.
        group_consumer_assignors: Vec<ConsumerAssignor> = "group.consumer.assignors", "uniform,range", Bounds::SomeOf(ConsumerAssignor::NAMES), fixed;
        /// Directions in which a group may migrate between the classic and the consumer protocol.
        group_consumer_migration_policy: Spelled<MigrationPolicy> = "group.consumer.migration.policy", "bidirectional", Bounds::OneOfAnyCase(MigrationPolicy::NAMES), fixed;
        /// Minimum time between two target assignments of a consumer group, in milliseconds. Unless this or its minimum is
        /// set, it applies only from 100 members.
        group_consumer_assignment_interval_ms: i32 = "group.consumer.assignment.interval.ms", "1000", Bounds::AtLeast(0), dynamic;
        /// Minimum assignment interval that a consumer group may configure, in milliseconds.
        group_consumer_min_assignment_interval_ms: i32 = "group.consumer.min.assignment.interval.ms", "0", Bounds::AtLeast(0), fixed;
        /// Maximum assignment interval that a consumer group may configure, in milliseconds.
        group_consumer_max_assignment_interval_ms: i32 = "group.consumer.max.assignment.interval.ms", "15000", Bounds::AtLeast(0), fixed;
        /// Accepted, no effect: regex subscriptions are resolved again whenever topics are created or deleted.
        group_consumer_regex_refresh_interval_ms: i32 = "group.consumer.regex.refresh.interval.ms", "600000", Bounds::AtLeast(10_000), fixed, internal;
        /// Accepted, no effect: only the assignments of very large consumer groups use a background thread.
        group_consumer_assignor_offload_enable: bool = "group.consumer.assignor.offload.enable", "true", Bounds::Any, dynamic, internal;

        // Share groups (KIP-932)
        /// Time without a heartbeat after which a share group member is removed, in milliseconds. Unless this is set, a
        /// member whose connections have closed is removed sooner.
        group_share_session_timeout_ms: i32 = "group.share.session.timeout.ms", "45000", Bounds::AtLeast(1), fixed;
        /// Minimum session timeout that a share group may configure, in milliseconds.
        group_share_min_session_timeout_ms: i32 = "group.share.min.session.timeout.ms", "45000", Bounds::AtLeast(1), fixed;
        /// Maximum session timeout that a share group may configure, in milliseconds.
        group_share_max_session_timeout_ms: i32 = "group.share.max.session.timeout.ms", "60000", Bounds::AtLeast(1), fixed;
        /// Heartbeat interval of share group members, in milliseconds. Unless this or its minimum is set, members are
        /// told a shorter one.
        group_share_heartbeat_interval_ms: i32 = "group.share.heartbeat.interval.ms", "5000", Bounds::AtLeast(1), fixed;
        /// Minimum heartbeat interval that a share group may configure, in milliseconds.
        group_share_min_heartbeat_interval_ms: i32 = "group.share.min.heartbeat.interval.ms", "5000", Bounds::AtLeast(1), fixed;
        /// Maximum heartbeat interval that a share group may configure, in milliseconds.
        group_share_max_heartbeat_interval_ms: i32 = "group.share.max.heartbeat.interval.ms", "15000", Bounds::AtLeast(1), fixed;
        /// Maximum number of members in a share group.
        group_share_max_size: i32 = "group.share.max.size", "200", Bounds::Between(1, 1000), fixed;
        /// Maximum number of open share sessions.
        group_share_max_share_sessions: i32 = "group.share.max.share.sessions", "2000", Bounds::AtLeast(1), fixed;
        /// Accepted, no effect: `simple` is the only assignor for share groups.
        group_share_assignors: Vec<ShareAssignor> = "group.share.assignors", "simple", Bounds::SomeOf(ShareAssignor::NAMES), fixed;
        /// Minimum time between two target assignments of a share group, in milliseconds. Unless this or its minimum is
        /// set, it applies only from 100 members.
        group_share_assignment_interval_ms: i32 = "group.share.assignment.interval.ms", "1000", Bounds::AtLeast(0), dynamic;
        /// Minimum assignment interval that a share group may configure, in milliseconds.
        group_share_min_assignment_interval_ms: i32 = "group.share.min.assignment.interval.ms", "0", Bounds::AtLeast(0), fixed;
        /// Maximum assignment interval that a share group may configure, in milliseconds.
        group_share_max_assignment_interval_ms: i32 = "group.share.max.assignment.interval.ms", "15000", Bounds::AtLeast(0), fixed;
        /// Number of delivery attempts after which a record is archived.
        group_share_delivery_count_limit: i32 = "group.share.delivery.count.limit", "5", Bounds::Between(2, 10), fixed;
        /// Minimum delivery count limit that a share group may configure.
        group_share_min_delivery_count_limit: i32 = "group.share.min.delivery.count.limit", "2", Bounds::Between(2, 5), fixed;
        /// Maximum delivery count limit that a share group may configure.
        group_share_max_delivery_count_limit: i32 = "group.share.max.delivery.count.limit", "10", Bounds::Between(5, 25), fixed;
        /// Maximum number of in-flight records per share partition.
        group_share_partition_max_record_locks: i32 = "group.share.partition.max.record.locks", "2000", Bounds::Between(100, 10_000), fixed;
        /// Minimum record lock limit that a share group may configure.
        group_share_min_partition_max_record_locks: i32 = "group.share.min.partition.max.record.locks", "100", Bounds::Between(100, 2000), fixed;
        /// Maximum record lock limit that a share group may configure.
        group_share_max_partition_max_record_locks: i32 = "group.share.max.partition.max.record.locks", "4000", Bounds::Between(2000, 10_000), fixed;
        /// Time that a member may hold an acquired record before it is released for redelivery, in milliseconds.
        group_share_record_lock_duration_ms: i32 = "group.share.record.lock.duration.ms", "30000", Bounds::Between(1000, 3_600_000), fixed;
        /// Minimum record lock duration that a share group may configure, in milliseconds.
        group_share_min_record_lock_duration_ms: i32 = "group.share.min.record.lock.duration.ms", "15000", Bounds::Between(1000, 30_000), fixed;
        /// Maximum record lock duration that a share group may configure, in milliseconds.
        group_share_max_record_lock_duration_ms: i32 = "group.share.max.record.lock.duration.ms", "60000", Bounds::Between(30_000, 3_600_000), fixed;
        /// Accepted, no effect: share group assignments are always computed during the heartbeat.
        group_share_assignor_offload_enable: bool = "group.share.assignor.offload.enable", "true", Bounds::Any, dynamic, internal;
        /// Whether a share group's dead-letter topic is created on first use.
        errors_deadletterqueue_auto_create_topics_enable: bool = "errors.deadletterqueue.auto.create.topics.enable", "false", Bounds::Any, dynamic;
        /// Required prefix of dead-letter topic names.
        errors_deadletterqueue_topic_name_prefix: String = "errors.deadletterqueue.topic.name.prefix", "dlq.", Bounds::Any, dynamic;

        // Streams groups (KIP-1071)
        /// Time without a heartbeat after which a streams group member is removed, in milliseconds. Unless this is set, a
        /// member whose connections have closed is removed sooner.
        group_streams_session_timeout_ms: i32 = "group.streams.session.timeout.ms", "45000", Bounds::AtLeast(1), fixed;
        /// Minimum session timeout that a streams group may configure, in milliseconds.
        group_streams_min_session_timeout_ms: i32 = "group.streams.min.session.timeout.ms", "45000", Bounds::AtLeast(1), fixed;
        /// Maximum session timeout that a streams group may configure, in milliseconds.
        group_streams_max_session_timeout_ms: i32 = "group.streams.max.session.timeout.ms", "60000", Bounds::AtLeast(1), fixed;
        /// Heartbeat interval of streams group members, in milliseconds. Unless this or its minimum is set, members are
        /// told a shorter one.
        group_streams_heartbeat_interval_ms: i32 = "group.streams.heartbeat.interval.ms", "5000", Bounds::AtLeast(1), fixed;
        /// Minimum heartbeat interval that a streams group may configure, in milliseconds.
        group_streams_min_heartbeat_interval_ms: i32 = "group.streams.min.heartbeat.interval.ms", "5000", Bounds::AtLeast(1), fixed;
        /// Maximum heartbeat interval that a streams group may configure, in milliseconds.
        group_streams_max_heartbeat_interval_ms: i32 = "group.streams.max.heartbeat.interval.ms", "15000", Bounds::AtLeast(1), fixed;
        /// Maximum number of members in a streams group.
        group_streams_max_size: i32 = "group.streams.max.size", "2147483647", Bounds::AtLeast(1), fixed;
        /// Number of standby replicas for each stateful task of a streams group.
        group_streams_num_standby_replicas: i32 = "group.streams.num.standby.replicas", "0", Bounds::AtLeast(0), fixed;
        /// Maximum number of standby replicas that a streams group may configure.
        group_streams_max_standby_replicas: i32 = "group.streams.max.standby.replicas", "2", Bounds::AtLeast(0), fixed;
        /// Time that the first assignment of an empty streams group waits for more members, in milliseconds. Unless this
        /// is set, a group without committed offsets waits 200 ms.
        group_streams_initial_rebalance_delay_ms: i32 = "group.streams.initial.rebalance.delay.ms", "3000", Bounds::AtLeast(0), fixed;
        /// Minimum time between two target assignments of a streams group, in milliseconds. Unless this or its minimum is
        /// set, it applies only from 100 members.
        group_streams_assignment_interval_ms: i32 = "group.streams.assignment.interval.ms", "1000", Bounds::AtLeast(0), dynamic;
        /// Minimum assignment interval that a streams group may configure, in milliseconds.
        group_streams_min_assignment_interval_ms: i32 = "group.streams.min.assignment.interval.ms", "0", Bounds::AtLeast(0), fixed;
        /// Maximum assignment interval that a streams group may configure, in milliseconds.
        group_streams_max_assignment_interval_ms: i32 = "group.streams.max.assignment.interval.ms", "15000", Bounds::AtLeast(0), fixed;
        /// Assignors available to streams groups. The first is the default, unless `group.streams.assignor` is set.
        /// `highly_available` (or `spread` or `balanced`) and `sticky` are built in. An application that embeds the
        /// broker can register its own. Kafka's default is `sticky`.
        group_streams_assignors: Vec<String> = "group.streams.assignors", "highly_available,sticky", Bounds::NotEmpty, fixed;
        /// The default assignor of all streams groups, in place of the first entry of `group.streams.assignors`. It
        /// does not have to be listed there. This setting's name comes from the KIP-1071 draft.
        group_streams_assignor: Option<String> = "group.streams.assignor", unset, Bounds::Any, fixed, internal;
        /// Timeout for an assignor that runs on a background thread, in milliseconds.
        group_streams_assignor_timeout_ms: i32 = "group.streams.assignor.timeout.ms", "10000", Bounds::AtLeast(1), fixed, internal;
        /// Client tags, such as `zone`, over whose values the replicas of a task are spread, most important first. A
        /// member that lacks one gets the status `MISSING_CLIENT_TAGS`.
        group_streams_rack_aware_assignment_tags: Vec<String> = "group.streams.rack.aware.assignment.tags", "", Bounds::Any, fixed;
        /// Accepted, no effect: custom assignors and very large groups always use a background thread, and others never
        /// do.
        group_streams_assignor_offload_enable: bool = "group.streams.assignor.offload.enable", "true", Bounds::Any, dynamic, internal;
        /// Set to `embedded` to store topology descriptions (KIP-1331) in the broker. By default they are not stored.
        /// Java classes cannot be loaded.
        group_streams_topology_description_plugin_class: Option<ClassName> = "group.streams.topology.description.plugin.class", unset, Bounds::OneOf(&["embedded"]), fixed;
        /// Whether streams groups accept a changed topology. With `reject` they never do, as in Kafka. With
        /// `when-empty` a group does while it has no live members, if the change provably keeps its state.
        group_streams_topology_updates: TopologyUpdates = "group.streams.topology.updates", "reject", Bounds::OneOf(TopologyUpdates::NAMES), dynamic, internal;
        /// Interval at which a streams group member reports its task offsets, in milliseconds.
        group_streams_task_offset_interval_ms: i32 = "group.streams.task.offset.interval.ms", "60000", Bounds::AtLeast(1), fixed, internal;
        /// Minimum task offset interval that a streams group may configure, in milliseconds.
        group_streams_min_task_offset_interval_ms: i32 = "group.streams.min.task.offset.interval.ms", "15000", Bounds::AtLeast(1), fixed, internal;
        /// Maximum number of warm-up tasks that a streams group runs at a time.
        group_streams_num_warmup_replicas: i32 = "group.streams.num.warmup.replicas", "2", Bounds::AtLeast(0), fixed, internal;
        /// Maximum number of warm-up replicas that a streams group may configure. If set explicitly, it is also the
        /// default number for groups that use the KIP-1071 draft dialect.
        group_streams_max_warmup_replicas: i32 = "group.streams.max.warmup.replicas", "20", Bounds::AtLeast(0), fixed, internal;
        /// Maximum lag, in records, at which a task replica counts as caught up.
        group_streams_acceptable_recovery_lag: i64 = "group.streams.acceptable.recovery.lag", "10000", Bounds::AtLeast(0), fixed, internal;
    }
}

/// The defaults on a small volume. [`Config::fit_to_volume`] computes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct VolumeDefaults {
    pub(super) journal_bytes: i32,
    pub(super) segment_bytes: i32,
}

/// Groups of synonymous keys in order of precedence. The first key that is set applies.
pub(super) const RETENTION: [&str; 3] = ["log.retention.ms", "log.retention.minutes", "log.retention.hours"];
pub(super) const ROLL: [&str; 2] = ["log.roll.ms", "log.roll.hours"];
const ROLL_JITTER: [&str; 2] = ["log.roll.jitter.ms", "log.roll.jitter.hours"];
const FLUSH: [&str; 2] = ["log.flush.interval.ms", "log.flush.scheduler.interval.ms"];

const HOUR_MS: i64 = 3_600_000;
const MINUTE_MS: i64 = 60_000;

/// The settings that an option of the server can replace.
const REPLACED_BY_OPTIONS: [&str; 7] = [
    "advertised.listeners",
    "create.topics",
    "http.listen",
    "listeners",
    "log.dirs",
    "schema.registry.listen",
    "test.control.enable",
];

impl Config {
    /// Whether a new topic may ask for this many replicas.
    #[doc(hidden)]
    pub const fn accepts_replication_factor(&self, replication_factor: i16) -> bool {
        replication_factor <= 1 || self.accept_any_replication_factor
    }

    /// Lowers the default of `schema.registry.max.bytes` to fit the memory limit. An explicit setting is kept.
    #[doc(hidden)]
    pub fn fit_registry_to_memory(&mut self) {
        let is_default = self.explicit_text("schema.registry.max.bytes").is_none()
            && self.schema_registry_max_bytes == Self::default().schema_registry_max_bytes;
        if is_default && let Ok(share) = i64::try_from(Share::SCHEMAS.bytes()) {
            self.schema_registry_max_bytes = self.schema_registry_max_bytes.min(share);
        }
    }

    /// Parses `value` and sets the key `name`. Returns `None` for a Kafka setting that does not apply to this broker,
    /// which is only stored. TLS and SASL keys are not validated until a listener uses them.
    ///
    /// # Errors
    /// [`ConfigError`] if the name is unknown, or if the value has the wrong type or is out of bounds. The
    /// configuration is then unchanged.
    #[must_use = "an unknown name or an invalid value changes nothing"]
    pub fn set(&mut self, name: &str, value: &str) -> Option<Result<(), ConfigError>> {
        if !is_broker_setting(name) {
            return Some(Err(unknown_setting(name)));
        }
        let assigned = self.assign(name, &with_short_names(name, value));
        if assigned.is_none() && !is_security(name) {
            self.explicit.insert(name.to_owned(), value.trim().to_owned());
            return None;
        }
        // A TLS or SASL key has no field, so only its text is stored.
        let outcome = assigned.unwrap_or(Ok(()));
        if outcome.is_ok() {
            self.explicit.insert(name.to_owned(), value.trim().to_owned());
        }
        Some(outcome)
    }

    /// The value that was explicitly set for a key at startup, if any.
    #[must_use]
    pub fn explicit_text(&self, name: &str) -> Option<&str> {
        self.explicit.get(name).map(String::as_str)
    }

    /// Makes `DescribeConfigs` report the value that is in use for a key, where an option of the server has replaced
    /// the setting. The typed field keeps its value.
    #[doc(hidden)]
    pub fn report_in_use(&mut self, name: &str, value: String) {
        assert!(REPLACED_BY_OPTIONS.contains(&name), "{name} has an option");
        self.explicit.insert(name.to_owned(), value);
    }

    /// The value to report instead of the typed field, for a key that an option can replace.
    #[doc(hidden)]
    pub fn in_use_text(&self, name: &str) -> Option<&str> {
        self.explicit_text(name).filter(|_| REPLACED_BY_OPTIONS.contains(&name))
    }

    /// All values that were explicitly set at startup, by key.
    #[doc(hidden)]
    pub fn explicit_settings(&self) -> &BTreeMap<String, String> {
        &self.explicit
    }

    /// Returns these settings with the dynamic broker configs (`MetadataImage::broker_configs`) applied.
    ///
    /// A dynamic value was validated when it was set, but its limits may have changed since then. A value that is now
    /// out of range is clamped.
    #[must_use]
    pub fn with_dynamic(&self, dynamic: &BTreeMap<String, String>) -> Self {
        let mut config = self.unclamped(dynamic);
        config.clamp_intervals();
        config
    }

    /// Returns these settings with the dynamic broker configs applied. An assignment interval may be out of range.
    #[doc(hidden)]
    pub fn unclamped(&self, dynamic: &BTreeMap<String, String>) -> Self {
        let mut config = self.clone();
        for (name, value) in dynamic {
            if Self::key(name).is_some_and(|key| key.is_dynamic) {
                let _ = config.assign(name, value);
            } else if name == IP_OVERRIDES {
                // This key has no field, so only its text is stored.
                config.explicit.insert(name.clone(), value.clone());
            }
        }
        config
    }

    fn clamp_intervals(&mut self) {
        let clamp = |value: &mut i32, low: i32, high: i32| *value = (*value).min(high).max(low);
        clamp(
            &mut self.group_consumer_assignment_interval_ms,
            self.group_consumer_min_assignment_interval_ms,
            self.group_consumer_max_assignment_interval_ms,
        );
        clamp(
            &mut self.group_share_assignment_interval_ms,
            self.group_share_min_assignment_interval_ms,
            self.group_share_max_assignment_interval_ms,
        );
        clamp(
            &mut self.group_streams_assignment_interval_ms,
            self.group_streams_min_assignment_interval_ms,
            self.group_streams_max_assignment_interval_ms,
        );
    }

    /// The default `retention.ms` of topics. -1 means no limit.
    #[must_use]
    pub fn retention_ms(&self) -> i64 {
        let minutes = self.log_retention_minutes.map(|minutes| i64::from(minutes).saturating_mul(MINUTE_MS));
        let hours = i64::from(self.log_retention_hours).saturating_mul(HOUR_MS);
        self.log_retention_ms.or(minutes).unwrap_or(hours).max(-1)
    }

    /// The default `segment.ms` of topics.
    #[must_use]
    pub fn roll_ms(&self) -> i64 {
        self.log_roll_ms.unwrap_or_else(|| i64::from(self.log_roll_hours).saturating_mul(HOUR_MS))
    }

    /// The default `segment.jitter.ms` of topics.
    #[must_use]
    pub fn roll_jitter_ms(&self) -> i64 {
        self.log_roll_jitter_ms.unwrap_or_else(|| i64::from(self.log_roll_jitter_hours).saturating_mul(HOUR_MS))
    }

    /// The default `flush.ms` of topics.
    #[must_use]
    pub fn flush_ms(&self) -> i64 {
        self.log_flush_interval_ms.unwrap_or(self.log_flush_scheduler_interval_ms)
    }

    /// The assignors available to streams groups, starting with the default.
    pub fn streams_assignors(&self) -> impl Iterator<Item = &String> {
        let default = self.group_streams_assignor.as_ref();
        let others = self.group_streams_assignors.iter().filter(move |name| Some(*name) != default);
        default.into_iter().chain(others)
    }

    /// The configured data directory, if any.
    #[must_use]
    pub fn data_dir(&self) -> Option<&str> {
        self.log_dirs.as_ref()?.first().map(String::as_str)
    }

    /// A key and its synonyms, in order of precedence. Empty if the key has no synonyms.
    #[must_use]
    pub fn synonyms(name: &str) -> &'static [&'static str] {
        let families: [&'static [&'static str]; 4] = [&RETENTION, &ROLL, &ROLL_JITTER, &FLUSH];
        families.into_iter().find(|family| family.contains(&name)).unwrap_or(&[])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(settings: &[(&str, &str)]) -> Config {
        let mut config = Config::default();
        for (name, value) in settings {
            config.set(name, value).expect("known").expect("good");
        }
        config
    }

    #[test]
    fn retention_setting_with_the_finest_unit_wins() {
        assert_eq!(Config::default().retention_ms(), 604_800_000);
        assert_eq!(config(&[("log.retention.hours", "1")]).retention_ms(), 3_600_000);
        let minutes = [("log.retention.hours", "1"), ("log.retention.minutes", "2")];
        assert_eq!(config(&minutes).retention_ms(), 120_000);
        assert_eq!(config(&[("log.retention.minutes", "2"), ("log.retention.ms", "3")]).retention_ms(), 3);
        assert_eq!(config(&[("log.retention.hours", "-7")]).retention_ms(), -1);
        assert_eq!(config(&[("log.roll.hours", "2")]).roll_ms(), 7_200_000);
        assert_eq!(config(&[("log.roll.hours", "2"), ("log.roll.ms", "5")]).roll_ms(), 5);
        assert_eq!(config(&[("log.roll.jitter.hours", "1")]).roll_jitter_ms(), 3_600_000);
        assert_eq!(config(&[("log.flush.scheduler.interval.ms", "8")]).flush_ms(), 8);
    }

    #[test]
    fn group_streams_assignor_becomes_the_default_assignor() {
        let assignors = |settings| config(settings).streams_assignors().cloned().collect::<Vec<_>>().join(",");
        assert_eq!(assignors(&[]), "highly_available,sticky");
        assert_eq!(assignors(&[("group.streams.assignor", "mine")]), "mine,highly_available,sticky");
        let both = [("group.streams.assignor", "b"), ("group.streams.assignors", "a,b,c")];
        assert_eq!(assignors(&both), "b,a,c");
    }

    #[test]
    fn runtime_change_applies_only_to_dynamic_keys() {
        let pairs = [("log.retention.ms", "5"), ("num.partitions", "9"), ("no.such.key", "1")];
        let dynamic = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let config = Config::default().with_dynamic(&dynamic);
        assert_eq!((config.retention_ms(), config.num_partitions), (5, 1));
        assert_eq!(config.explicit_text("log.retention.ms"), None, "the key was not set at startup");
    }

    #[test]
    fn stored_interval_above_the_current_limit_is_clamped() {
        let dynamic = BTreeMap::from([("group.streams.assignment.interval.ms".to_owned(), "14000".to_owned())]);
        let config = config(&[("group.streams.max.assignment.interval.ms", "2000")]).with_dynamic(&dynamic);
        assert_eq!(config.group_streams_assignment_interval_ms, 2000);
    }

    #[test]
    fn every_key_is_unique_documented_and_has_a_valid_default() {
        let mut names: Vec<&str> = BROKER_KEYS.iter().map(|key| key.name).collect();
        names.sort_unstable();
        assert!(names.windows(2).all(|pair| pair[0] != pair[1]));
        for key in BROKER_KEYS {
            assert!(key.doc.trim().ends_with('.'), "{}: {}", key.name, key.doc);
            if let Some(default) = key.default {
                assert_eq!(key.check(default), Ok(()), "{}", key.name);
                assert_eq!(Config::default().text(key.name), Some(Some(default.to_owned())), "{}", key.name);
            }
        }
    }
}
