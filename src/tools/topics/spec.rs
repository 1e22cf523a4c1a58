//! The declarations of `kafka-topics` and `streamkeeper topics`.

use crate::common_options::{ACTIONS_TITLE, ALTER, CONNECTION, CREATE, DELETE, DESCRIBE, LIST, PARTITIONS, TOPIC};
use crate::rules::Rule::{self, All, Conflicts, ExactlyOne, Excludes, Requires};
use crate::spec::{CommandSpec, Name, options, page, script, tool};
use crate::{delete_records, get_offsets};

pub(crate) const KAFKA: CommandSpec = CommandSpec {
    about: "Create, list, describe, alter and delete topics.",
    sections: &[
        (ACTIONS_TITLE, &[ACTION_OPTIONS]),
        ("Topic selection", &[SELECTION]),
        ("Topic configuration", &[LAYOUT, KAFKA_CONFIGS]),
        ("Filters for --describe (choose one)", &[FILTERS]),
        CONNECTION,
    ],
    rules: &[All(RULES), NO_CONFIG_WITH_ALTER, ALTER_NEEDS_CHANGE],
    examples: &[
        ("Create a topic", "--create --topic orders --partitions 6"),
        ("Show a topic's partitions", "--describe --topic orders"),
    ],
    ..script("kafka-topics", super::run)
};

pub(crate) const NATIVE: CommandSpec = CommandSpec {
    about: "Manage the topics of any Kafka cluster. The syntax of kafka-topics is also accepted.",
    sections: &[
        (ACTIONS_TITLE, &[ACTION_OPTIONS]),
        ("Topic selection", &[SELECTION]),
        ("Topic configuration", &[LAYOUT, NATIVE_CONFIGS, FORCING]),
        ("Filters for --describe (choose one)", &[FILTERS]),
        CONNECTION,
    ],
    rules: &[
        Requires(CREATE, &[TOPIC], "Missing topic. Example: streamkeeper topics create orders"),
        Requires(ALTER, &[TOPIC], "Missing topic. Example: streamkeeper topics alter orders --partitions 6"),
        Requires(DELETE, &[TOPIC], "Missing topic. Example: streamkeeper topics delete orders"),
        All(RULES),
        Conflicts(FORCE, &[LIST, DESCRIBE, CREATE]),
        Requires(
            ALTER,
            &[PARTITIONS, CONFIG, DELETE_CONFIG],
            "Nothing to alter; use --partitions, --config or --delete-config",
        ),
    ],
    examples: &[
        ("Create two topics, one of them compacted", "create orders:6 prices:1:cleanup.policy=compact"),
        ("Set the retention to one day", "alter orders --config retention.ms=1d"),
    ],
    subcommands: SUBCOMMANDS,
    action_options: ACTIONS,
    read_operands: super::action_and_topics,
    client_id: "streamkeeper-topics",
    ..tool("topics", "List, create, describe, alter or delete topics", super::run)
};

const SUBCOMMANDS: &[CommandSpec] = &[
    page("list", "List topics (default)")
        .takes("[REGEX]...", &[EXCLUDE_INTERNAL])
        .examples(&[("List all topics", ""), ("List the topics with a prefix", "'orders-.*'")]),
    page("create", "Create topics")
        .takes("<TOPIC[:PARTITIONS]>...", &[PARTITIONS, REPLICATION_FACTOR, CONFIG, IF_NOT_EXISTS])
        .examples(&[
            ("Create a topic that keeps records for a day", "orders --partitions 6 --config retention.ms=1d"),
            ("Create two topics, one of them compacted", "clicks:6 prices:1:cleanup.policy=compact"),
        ]),
    page("describe", "Show the partitions and configs of topics")
        .takes(
            "[TOPIC|REGEX]...",
            &[
                TOPIC_ID,
                EXCLUDE_INTERNAL,
                IF_EXISTS,
                OVERRIDES,
                UNAVAILABLE,
                UNDER_REPLICATED,
                UNDER_MIN_ISR,
                AT_MIN_ISR,
            ],
        )
        .examples(&[("Describe a topic", "orders")]),
    page("alter", "Add partitions or change configs")
        .takes("<TOPIC|REGEX>...", &[PARTITIONS, CONFIG, DELETE_CONFIG, IF_EXISTS, FORCE])
        .examples(&[("Limit the size of each partition", "orders --config retention.bytes=1GiB")]),
    page("delete", "Delete topics and all their records")
        .takes("<TOPIC|REGEX>...", &[IF_EXISTS, FORCE])
        .examples(&[("Delete a topic", "orders")]),
    get_offsets::NATIVE,
    delete_records::NATIVE,
];

options! {
    ACTION_OPTIONS {
        /// List topic names.
        LIST: Flag;
        /// Show the partitions and configs of topics.
        DESCRIBE: Flag;
        /// Create a topic.
        CREATE: Flag;
        /// Alter a topic.
        ALTER: Flag;
        /// Delete topics and all their records.
        DELETE: Flag;
    }
    SELECTION {
        /// The topic to act on. Except with --create, this may be a comma-separated list or a regex such as
        /// 'orders-.*'. --list and --describe default to all topics.
        TOPIC: Repeated("topic");
        /// With --describe, select the topic with this ID.
        TOPIC_ID = "topic-id": One("id").natively("Describe the topic with this ID.");
        /// Exclude Kafka's internal topics.
        EXCLUDE_INTERNAL = "exclude-internal": Flag;
        /// Do not fail if the topic does not exist.
        IF_EXISTS = "if-exists": Flag;
        /// With --create, do nothing if the topic already exists.
        IF_NOT_EXISTS = "if-not-exists": Flag.natively("Do nothing if the topic already exists.");
        PARTITION_SIZE_LIMIT_PER_RESPONSE = "partition-size-limit-per-response":
            Unsupported("all partitions are fetched in one request");
    }
    LAYOUT {
        /// The number of partitions. --alter can only increase it, which may change the partition that a key maps to.
        PARTITIONS: One("count")
            .natively("The number of partitions. It can only grow, which may change the partition that a key maps to.");
        /// With --create, the number of replicas of each partition.
        REPLICATION_FACTOR = "replication-factor" 'r': One("count")
            .natively("The number of replicas of each partition of a new topic.");
        REPLICA_ASSIGNMENT = "replica-assignment":
            Unsupported("the brokers assign replicas; use --partitions and --replication-factor");
    }
    NATIVE_CONFIGS {
        /// Set a topic config, such as retention.ms=7d or segment.bytes=64MiB. May be repeated.
        CONFIG = "config": Repeated("name=value");
        /// Reset this topic config to the broker default. May be repeated.
        DELETE_CONFIG = "delete-config": Repeated("name");
    }
    pub(crate) FORCING {
        /// Make the change even if it breaks a Kafka Streams application.
        FORCE = "force": Flag;
    }
    KAFKA_CONFIGS {
        /// With --create, set a topic config. May be repeated.
        CONFIG: Repeated("name=value");
        DELETE_CONFIG: Unsupported("it was dropped in Kafka 4.0; use streamkeeper topics alter --delete-config");
    }
    FILTERS {
        /// Show only topics with config overrides, without their partitions.
        OVERRIDES = "topics-with-overrides": Flag;
        /// Show only partitions that have no leader.
        UNAVAILABLE = "unavailable-partitions": Flag;
        /// Show only partitions that have out-of-sync replicas.
        UNDER_REPLICATED = "under-replicated-partitions": Flag;
        /// Show only partitions with fewer in-sync replicas than min.insync.replicas.
        UNDER_MIN_ISR = "under-min-isr-partitions": Flag;
        /// Show only partitions with exactly min.insync.replicas in-sync replicas.
        AT_MIN_ISR = "at-min-isr-partitions": Flag;
    }
}

/// The options that select the action.
pub(super) const ACTIONS: &[Name] = &[LIST, DESCRIBE, CREATE, ALTER, DELETE];
const ALL_BUT_CREATE: &[Name] = &[LIST, DESCRIBE, ALTER, DELETE];
const ALL_BUT_DESCRIBE: &[Name] = &[LIST, CREATE, ALTER, DELETE];
const MISSING_TOPIC: &str = "Missing required argument \"[topic]\"";

const RULES: &[Rule] = &[
    ExactlyOne(ACTIONS, "Command must include exactly one action: --list, --describe, --create, --alter or --delete"),
    Conflicts(PARTITIONS, &[LIST, DESCRIBE, DELETE]),
    Conflicts(REPLICATION_FACTOR, ALL_BUT_CREATE),
    Conflicts(CONFIG, &[LIST, DESCRIBE, DELETE]),
    Conflicts(DELETE_CONFIG, &[LIST, DESCRIBE, CREATE, DELETE]),
    Conflicts(IF_NOT_EXISTS, ALL_BUT_CREATE),
    Conflicts(IF_EXISTS, &[LIST, CREATE]),
    Conflicts(EXCLUDE_INTERNAL, &[CREATE, ALTER, DELETE]),
    Conflicts(TOPIC_ID, ALL_BUT_DESCRIBE),
    Conflicts(OVERRIDES, ALL_BUT_DESCRIBE),
    Conflicts(UNAVAILABLE, ALL_BUT_DESCRIBE),
    Conflicts(UNDER_REPLICATED, ALL_BUT_DESCRIBE),
    Conflicts(UNDER_MIN_ISR, ALL_BUT_DESCRIBE),
    Conflicts(AT_MIN_ISR, ALL_BUT_DESCRIBE),
    // The filters are mutually exclusive. Kafka's message names a pair in the reverse of the order above.
    Conflicts(UNAVAILABLE, &[OVERRIDES]),
    Conflicts(UNDER_REPLICATED, &[OVERRIDES, UNAVAILABLE]),
    Conflicts(UNDER_MIN_ISR, &[OVERRIDES, UNAVAILABLE, UNDER_REPLICATED]),
    Conflicts(AT_MIN_ISR, &[OVERRIDES, UNAVAILABLE, UNDER_REPLICATED, UNDER_MIN_ISR]),
    Conflicts(TOPIC_ID, &[TOPIC]),
    Requires(CREATE, &[TOPIC], MISSING_TOPIC),
    Requires(ALTER, &[TOPIC], MISSING_TOPIC),
    Requires(DELETE, &[TOPIC], MISSING_TOPIC),
];
const NO_CONFIG_WITH_ALTER: Rule = Excludes(
    CONFIG,
    &[ALTER],
    "Option \"[config]\" can't be used with option \"[alter]\" (To alter topic configurations, the streamkeeper \
     configs or streamkeeper topics alter command can be used.)",
);
const ALTER_NEEDS_CHANGE: Rule =
    Requires(ALTER, &[PARTITIONS, CONFIG, DELETE_CONFIG], "Missing required argument \"[partitions]\"");
