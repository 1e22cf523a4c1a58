//! The options and `--help` texts of `kafka-get-offsets`, `kafka-delete-records` and their native forms.

use super::CONNECTION;
use crate::rules::Rule::{Conflicts, Excludes, Required};
use crate::spec::{CommandSpec, OptionSpec, Section};

/// The spec of `kafka-get-offsets`.
pub(crate) const GET_OFFSETS: CommandSpec = CommandSpec {
    command: "kafka-get-offsets",
    about: "Print an offset of each partition as TOPIC:PARTITION:OFFSET.",
    sections: &[
        &Section {
            title: "Options",
            options: &[&[
                OptionSpec::value(
                    "topic",
                    "regex",
                    "Comma-separated list of topic names or regexes (default: all topics).",
                ),
                OptionSpec::value(
                    "partitions",
                    "list",
                    "Comma-separated list of partitions (default: all partitions).",
                ),
                OptionSpec::value(
                    "topic-partitions",
                    "patterns",
                    "Comma-separated list of TOPIC[:PARTITIONS], instead of --topic and --partitions. TOPIC is a \
                     regex, and may be empty. PARTITIONS is a number or a range that excludes its end: 0-3, 5- or -3.",
                ),
                OptionSpec::flag("exclude-internal-topics", "Exclude Kafka's internal topics."),
                OptionSpec::value(
                    "time",
                    "time",
                    "The offset to print. One of latest (default), earliest, max-timestamp, earliest-local, \
                     latest-tiered and earliest-pending-upload, or -1 to -6 in that order. A timestamp in milliseconds \
                     selects the first record at or after that time. Partitions without such an offset are omitted.",
                ),
            ]],
        },
        &CONNECTION,
    ],
    rules: &[Excludes(
        "topic-partitions",
        &["topic", "partitions"],
        "Error occurred: --topic-partitions cannot be used with --topic or --partitions",
    )],
    shares_code_with: &[],
    examples: &[
        ("Print the log end offsets of a topic", "--topic orders"),
        ("Print the log start offsets of its first three partitions", "--topic-partitions orders:0-3 --time earliest"),
    ],
};

/// The spec of `streamkeeper topics offsets`.
pub(crate) const NATIVE_OFFSETS: CommandSpec = CommandSpec {
    command: "streamkeeper topics offsets",
    rules: &[Conflicts("topic-partitions", &["topic", "partitions"])],
    examples: &[
        ("Print the log end offsets of a topic", "orders"),
        ("Print the log start offsets of all topics", "--time earliest"),
    ],
    ..GET_OFFSETS
};

/// The spec of `kafka-delete-records`.
pub(crate) const DELETE_RECORDS: CommandSpec = CommandSpec {
    command: "kafka-delete-records",
    about: "Delete the records before the offsets in a JSON file. If any entry is invalid, nothing is deleted.",
    sections: &[
        &Section {
            title: "Options",
            options: &[&[OptionSpec::value(
                "offset-json-file",
                "file",
                "The file with the first offset to keep in each partition. The offset -1 deletes all records. \
                 Example: {\"partitions\": [{\"topic\": \"orders\", \"partition\": 0, \"offset\": 100}]}",
            )]],
        },
        &CONNECTION,
    ],
    rules: &[Required(&["offset-json-file"], "Missing required argument \"[offset-json-file]\"")],
    shares_code_with: &[],
    examples: &[("Delete the records that a file selects", "--offset-json-file offsets.json")],
};

/// The spec of `streamkeeper topics delete-records`.
pub(crate) const NATIVE_DELETE_RECORDS: CommandSpec = CommandSpec {
    command: "streamkeeper topics delete-records",
    rules: &[Required(&["offset-json-file"], "Missing required FILE")],
    examples: &[("Delete the records that a file selects", "offsets.json")],
    ..DELETE_RECORDS
};
