//! The options and `--help` texts of `kafka-topics` and `streamkeeper topics`.

use super::CONNECTION;
use crate::rules::Rule::{self, All, Conflicts, ExactlyOne, Excludes, Requires};
use crate::spec::{CommandSpec, OptionSpec, Section};
use crate::topics;

const ACTIONS: Section = Section {
    title: "Actions (choose one)",
    options: &[&[
        OptionSpec::flag("list", "List topic names."),
        OptionSpec::flag("describe", "Show the partitions and configs of topics."),
        OptionSpec::flag("create", "Create a topic."),
        OptionSpec::flag("alter", "Alter a topic."),
        OptionSpec::flag("delete", "Delete topics and all their records."),
    ]],
};

const SELECTION: &[OptionSpec] = &[
    OptionSpec::repeated(
        "topic",
        "topic",
        "The topic to act on. Except with --create, this may be a comma-separated list or a regex such as \
         'orders-.*'. --list and --describe default to all topics.",
    ),
    OptionSpec::value("topic-id", "id", "With --describe, select the topic with this ID.")
        .natively("Describe the topic with this ID."),
    OptionSpec::flag("exclude-internal", "Exclude Kafka's internal topics."),
    OptionSpec::flag("if-exists", "Do not fail if the topic does not exist."),
    OptionSpec::flag("if-not-exists", "With --create, do nothing if the topic already exists.")
        .natively("Do nothing if the topic already exists."),
];

const PARTITIONS: &[OptionSpec] = &[
    OptionSpec::value(
        "partitions",
        "count",
        "The number of partitions. --alter can only increase it, which may change the partition that a key maps \
         to.",
    )
    .natively("The number of partitions. It can only grow, which may change the partition that a key maps to."),
    OptionSpec::value("replication-factor", "count", "With --create, the number of replicas of each partition.")
        .natively("The number of replicas of each partition of a new topic."),
];

const DESCRIBE_FILTERS: Section = Section {
    title: "Filters for --describe (choose one)",
    options: &[&[
        OptionSpec::flag("topics-with-overrides", "Show only topics with config overrides, without their partitions."),
        OptionSpec::flag("unavailable-partitions", "Show only partitions that have no leader."),
        OptionSpec::flag("under-replicated-partitions", "Show only partitions that have out-of-sync replicas."),
        OptionSpec::flag(
            "under-min-isr-partitions",
            "Show only partitions with fewer in-sync replicas than min.insync.replicas.",
        ),
        OptionSpec::flag(
            "at-min-isr-partitions",
            "Show only partitions with exactly min.insync.replicas in-sync replicas.",
        ),
    ]],
};

const UNSUPPORTED: Section = Section {
    title: "",
    options: &[&[
        OptionSpec::unsupported(
            "replica-assignment",
            "the brokers assign replicas; use --partitions and --replication-factor",
        ),
        OptionSpec::unsupported("partition-size-limit-per-response", "all partitions are fetched in one request"),
    ]],
};

const RULES: &[Rule] = &[
    ExactlyOne(
        &topics::ACTIONS,
        "Command must include exactly one action: --list, --describe, --create, --alter or --delete",
    ),
    Conflicts("partitions", &["list", "describe", "delete"]),
    Conflicts("replication-factor", ALL_BUT_CREATE),
    Conflicts("config", &["list", "describe", "delete"]),
    Conflicts("delete-config", &["list", "describe", "create", "delete"]),
    Conflicts("if-not-exists", ALL_BUT_CREATE),
    Conflicts("if-exists", &["list", "create"]),
    Conflicts("exclude-internal", &["create", "alter", "delete"]),
    Conflicts("topic-id", ALL_BUT_DESCRIBE),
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
    Conflicts("topic-id", &["topic"]),
    Requires("create", &["topic"], MISSING_TOPIC),
    Requires("alter", &["topic"], MISSING_TOPIC),
    Requires("delete", &["topic"], MISSING_TOPIC),
];
const NO_CONFIG_WITH_ALTER: Rule = Excludes(
    "config",
    &["alter"],
    "Option \"[config]\" can't be used with option \"[alter]\" (To alter topic configurations, the streamkeeper \
     configs or streamkeeper topics alter command can be used.)",
);
const ALTER_NEEDS_CHANGE: Rule =
    Requires("alter", &["partitions", "config", "delete-config"], "Missing required argument \"[partitions]\"");

const ALL_BUT_CREATE: &[&str] = &["list", "describe", "alter", "delete"];
const ALL_BUT_DESCRIBE: &[&str] = &["list", "create", "alter", "delete"];
const OVERRIDES: &str = "topics-with-overrides";
const UNAVAILABLE: &str = "unavailable-partitions";
const UNDER_REPLICATED: &str = "under-replicated-partitions";
const UNDER_MIN_ISR: &str = "under-min-isr-partitions";
const AT_MIN_ISR: &str = "at-min-isr-partitions";
const MISSING_TOPIC: &str = "Missing required argument \"[topic]\"";

/// The spec of `kafka-topics`.
pub(crate) const KAFKA: CommandSpec = CommandSpec {
    command: "kafka-topics",
    about: "Create, list, describe, alter and delete topics.",
    sections: &[
        &ACTIONS,
        &Section { title: "Topic selection", options: &[SELECTION] },
        &Section {
            title: "Topic configuration",
            options: &[
                PARTITIONS,
                &[
                    OptionSpec::repeated("config", "name=value", "With --create, set a topic config. May be repeated."),
                    OptionSpec::unsupported(
                        "delete-config",
                        "it was dropped in Kafka 4.0; use streamkeeper topics alter --delete-config",
                    ),
                ],
            ],
        },
        &DESCRIBE_FILTERS,
        &CONNECTION,
        &UNSUPPORTED,
    ],
    rules: &[All(RULES), NO_CONFIG_WITH_ALTER, ALTER_NEEDS_CHANGE],
    shares_code_with: &[],
    examples: &[
        ("Create a topic", "--create --topic orders --partitions 6"),
        ("Show a topic's partitions", "--describe --topic orders"),
    ],
};

/// The spec of `streamkeeper topics`.
pub(crate) const NATIVE: CommandSpec = CommandSpec {
    command: "streamkeeper topics",
    about: "Manage the topics of any Kafka cluster. The syntax of kafka-topics is also accepted.",
    sections: &[
        &ACTIONS,
        &Section { title: "Topic selection", options: &[SELECTION] },
        &Section {
            title: "Topic configuration",
            options: &[
                PARTITIONS,
                &[
                    OptionSpec::repeated(
                        "config",
                        "name=value",
                        "Set a topic config, such as retention.ms=7d or segment.bytes=64MiB. May be repeated.",
                    ),
                    OptionSpec::repeated(
                        "delete-config",
                        "name",
                        "Reset this topic config to the broker default. May be repeated.",
                    ),
                ],
            ],
        },
        &DESCRIBE_FILTERS,
        &CONNECTION,
        &UNSUPPORTED,
    ],
    rules: &[
        Requires("create", &["topic"], "Missing topic. Example: streamkeeper topics create orders"),
        Requires("alter", &["topic"], "Missing topic. Example: streamkeeper topics alter orders --partitions 6"),
        Requires("delete", &["topic"], "Missing topic. Example: streamkeeper topics delete orders"),
        All(RULES),
        Requires(
            "alter",
            &["partitions", "config", "delete-config"],
            "Nothing to alter; use --partitions, --config or --delete-config",
        ),
    ],
    shares_code_with: &[],
    examples: &[
        ("Create two topics, one of them compacted", "create orders:6 prices:1:cleanup.policy=compact"),
        ("Set the retention to one day", "alter orders --config retention.ms=1d"),
    ],
};
