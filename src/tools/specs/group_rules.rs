//! The rules for the options of the group tools. The messages and their precedence match Kafka's.
//!
//! `--export-offsets` follows KIP-1359. So do `--by-duration` and `--shift-by` for share groups.

use crate::options::Options;
use crate::reset::NEEDS_DRY_RUN_OR_EXECUTE;
use crate::rules::Rule::{
    self, All, AtMostOne, Check, Conflicts, ExactlyOne, Excludes, Exclusive, Required, Requires, TakesOneOf, Unless,
    When,
};
use crate::rules::reject_if;
use crate::usage::TARGETS;
use crate::{ToolError, mirror};

/// The rules of `kafka-consumer-groups`.
pub(super) const CONSUMER: &[Rule] = &[
    When("export-offsets", EXPORT_TOPICS),
    When("describe", DESCRIBE),
    TakesOneOf("delete", GROUPS),
    Excludes("delete", TOPICS, "The consumer does not support topic-specific offset deletion from a consumer group."),
    When(
        "reset-offsets",
        &[
            DRY_RUN_OR_EXECUTE,
            TakesOneOf("reset-offsets", GROUPS),
            Exclusive(TARGETS),
            Exclusive(TOPICS),
            Required(
                &["topic", "all-topics", "from-file"],
                "One of the reset scopes should be defined: --all-topics, --topic.",
            ),
            RESET_NEEDS_TARGET,
        ],
    ),
    When(
        "delete-offsets",
        &[
            Required(&["group"], CONSUMER_DELETE_OFFSETS),
            Required(&["topic"], CONSUMER_DELETE_OFFSETS),
            Exclusive(TOPICS),
            Check(|options| single_group(options, "delete-offsets")),
        ],
    ),
    All(ANY_ACTION),
    Conflicts("group", &["list"]),
    Conflicts("topic", &["list", "describe"]),
    ONE_CONSUMER_ACTION,
];
const CONSUMER_DELETE_OFFSETS: &str = "Option [delete-offsets] takes the following options: [topic], [group]";
const ONE_CONSUMER_ACTION: Rule = ExactlyOne(
    ACTIONS,
    "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets, \
     --export-offsets, --validate-regex",
);

/// The rules of `kafka-share-groups`.
pub(super) const SHARE: &[Rule] = &[
    When("export-offsets", EXPORT_TOPICS),
    When("describe", DESCRIBE),
    When(
        "delete",
        &[
            Required(GROUPS, "Option [delete] takes the options [group] or [all-groups]."),
            AtMostOne(GROUPS, "Option [delete] takes either [group] or [all-groups], not both."),
            Excludes("delete", TOPICS, "Option [delete] does not take the options [topic] or [all-topics]."),
        ],
    ),
    When(
        "reset-offsets",
        &[
            DRY_RUN_OR_EXECUTE,
            RESET_NEEDS_MODE,
            Required(&["group"], "Option [reset-offsets] takes the option: [group]"),
            Check(|options| single_group(options, "reset-offsets")),
            Conflicts("all-topics", &["from-file"]),
            Exclusive(TARGETS),
            TakesOneOf("reset-offsets", &["all-topics", "from-file", "topic"]),
            Exclusive(TOPICS),
            TakesOneOf(
                "reset-offsets",
                &[
                    "by-duration",
                    "from-file",
                    "shift-by",
                    "to-current",
                    "to-datetime",
                    "to-earliest",
                    "to-latest",
                    "to-offset",
                ],
            ),
        ],
    ),
    When(
        "delete-offsets",
        &[
            Check(whole_topics),
            Required(&["group"], SHARE_DELETE_OFFSETS),
            Required(&["topic"], SHARE_DELETE_OFFSETS),
            Exclusive(TOPICS),
            Check(|options| single_group(options, "delete-offsets")),
        ],
    ),
    All(ANY_ACTION),
    Conflicts("group", &["list"]),
    Conflicts("topic", &["list", "describe"]),
    ExactlyOne(
        ACTIONS,
        "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets, \
         --export-offsets.",
    ),
];
const SHARE_DELETE_OFFSETS: &str = "Option [delete-offsets] takes the following options: [group], [topic]";

/// The rules of `kafka-streams-groups`.
pub(super) const STREAMS: &[Rule] = &[
    When(
        "export-offsets",
        &[
            All(EXPORT_GROUP),
            TakesOneOf("export-offsets", &["all-input-topics", "input-topic"]),
            Exclusive(INPUT_TOPICS),
            All(EXPORT_TARGET),
        ],
    ),
    When(
        "describe",
        &[
            TakesOneOf("describe", GROUPS),
            AtMostOne(
                &["members", "offsets", "state", "topology"],
                "Option [describe] takes at most one of these options: [members], [offsets], [state], [topology]",
            ),
            Check(state_without_value),
        ],
    ),
    TakesOneOf("delete", GROUPS),
    Excludes(
        "delete",
        INPUT_TOPICS,
        "Kafka Streams does not support topic-specific offset deletion from a streams group.",
    ),
    When(
        "reset-offsets",
        &[
            DRY_RUN_OR_EXECUTE,
            RESET_NEEDS_MODE,
            TakesOneOf("reset-offsets", GROUPS),
            Exclusive(TARGETS),
            Exclusive(INPUT_TOPICS),
            Required(
                &["input-topic", "all-input-topics", "from-file"],
                "One of the reset scopes should be defined: --all-input-topics, --input-topic.",
            ),
            RESET_NEEDS_TARGET,
        ],
    ),
    When(
        "delete-offsets",
        &[
            Required(&["group"], STREAMS_DELETE_OFFSETS),
            Required(INPUT_TOPICS, STREAMS_DELETE_OFFSETS),
            Exclusive(INPUT_TOPICS),
            Check(|options| single_group(options, "delete-offsets")),
        ],
    ),
    All(ANY_ACTION),
    All(INTERNAL_TOPICS),
    Conflicts("group", &["list"]),
    Conflicts("input-topic", &["list", "describe"]),
    ExactlyOne(
        ACTIONS,
        "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets, \
         or --export-offsets.",
    ),
];
const STREAMS_DELETE_OFFSETS: &str =
    "Option [delete-offsets] takes the [group] and one of these options: [all-input-topics], [input-topic]";
const INTERNAL_TOPICS: &[Rule] = &[
    When(
        "reset-offsets",
        &[
            Requires(
                "delete-all-internal-topics",
                &["execute"],
                "Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used.",
            ),
            Requires(
                "delete-internal-topic",
                &["execute"],
                "Option [delete-internal-topic] takes [execute] when [reset-offsets] is used.",
            ),
        ],
    ),
    Requires(
        "delete-internal-topic",
        &["reset-offsets"],
        "Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.",
    ),
    TakesOneOf("delete-all-internal-topics", &["delete", "reset-offsets"]),
];

/// The rules of `kafka-groups`.
pub(super) const KAFKA_GROUPS: &[Rule] = &[
    Required(&["list"], "Command must include exactly one action: --list."),
    Conflicts("consumer", &["share", "streams", "group-type", "protocol"]),
    Conflicts("share", &["streams", "group-type", "protocol"]),
    Conflicts("streams", &["group-type", "protocol"]),
];

/// The rules of `streamkeeper groups` without a group type.
pub(super) const ANY_TYPE: &[Rule] = &[
    Conflicts("describe", &["list"]),
    Conflicts("delete", &["list"]),
    Conflicts("group", &["list"]),
    Conflicts("state", &["list"]),
    When("list", KAFKA_GROUPS),
    Required(
        &["list", "describe", "delete"],
        "This action requires a group type: streamkeeper groups consumer|share|streams",
    ),
    Conflicts("consumer", &["describe", "delete"]),
    Conflicts("share", &["describe", "delete"]),
    Conflicts("streams", &["describe", "delete"]),
    Conflicts("group-type", &["describe", "delete"]),
    Conflicts("protocol", &["describe", "delete"]),
    Requires("describe", &["group"], "Missing group. Example: streamkeeper groups describe billing"),
    Requires("delete", &["group"], "Missing group. Example: streamkeeper groups delete billing"),
    When("describe", DESCRIBE),
    ONE_CONSUMER_ACTION,
];

/// The rules of `streamkeeper groups reset-offsets`.
pub(super) const RESET_OFFSETS: &[Rule] = &[
    Required(&["group"], "Missing group. Example: streamkeeper groups reset-offsets billing --to-earliest --dry-run"),
    Required(TARGETS, "Missing the new offset; use an option such as --to-earliest, --to-latest or --by-duration"),
    Exclusive(TARGETS),
    Exclusive(&["topic", "all-topics", "from-file"]),
    ExactlyOne(&["dry-run", "execute"], NEEDS_DRY_RUN_OR_EXECUTE),
];

/// The rules of `streamkeeper groups copy-offsets`.
pub(super) const COPY: &[Rule] = &[
    Requires(
        "target-topic-prefix",
        mirror::options::TARGET,
        "--target-topic-prefix requires --target-bootstrap-server",
    ),
    Requires("scan-limit", mirror::options::TARGET, "--scan-limit requires --target-bootstrap-server"),
    Check(|options| mirror::options::scan_limit(options).map(drop)),
    Check(|options| reject_if(options.value("to") == Some(""), "--to must not be empty")),
    Unless(
        mirror::options::TARGET,
        &[Required(&["from"], MISSING_GROUPS), Required(&["to"], MISSING_GROUPS), Check(different_groups)],
    ),
    Required(&["from"], "Missing required option(s) [from]"),
];
const MISSING_GROUPS: &str = "Missing required option(s) [from], [to]";

/// The rules of `streamkeeper groups export-offsets`.
pub(super) const EXPORT: &[Rule] =
    &[Required(&["group"], "Missing group. Example: streamkeeper groups export-offsets billing")];

/// The rules of `streamkeeper groups import-offsets`.
pub(super) const IMPORT: &[Rule] = &[Required(&["file"], "Missing required FILE")];

const ACTIONS: &[&str] =
    &["list", "describe", "delete", "reset-offsets", "delete-offsets", "export-offsets", "validate-regex"];
const GROUPS: &[&str] = &["all-groups", "group"];
const TOPICS: &[&str] = &["topic", "all-topics"];
const INPUT_TOPICS: &[&str] = &["input-topic", "all-input-topics"];

const ANY_ACTION: &[Rule] = &[
    Exclusive(TARGETS),
    Conflicts("group", &["all-groups"]),
    // Ignoring these options would be dangerous: `--delete --dry-run` would delete the group.
    Requires("dry-run", &["reset-offsets"], ONLY_WITH_RESET),
    Requires("execute", &["reset-offsets"], ONLY_WITH_RESET),
    Requires("export", &["reset-offsets"], "Only Option [reset-offsets] accepts [export]"),
    Conflicts("export", &["output"]),
];
const ONLY_WITH_RESET: &str = "Only Option [reset-offsets] accepts [execute] or [dry-run]";

const DESCRIBE: &[Rule] = &[
    TakesOneOf("describe", GROUPS),
    AtMostOne(
        &["members", "offsets", "state"],
        "Option [describe] takes at most one of these options: [members], [offsets], [state]",
    ),
    Check(state_without_value),
];

const DRY_RUN_OR_EXECUTE: Rule =
    AtMostOne(&["dry-run", "execute"], "Option [reset-offsets] only accepts one of [execute] and [dry-run]");
const RESET_NEEDS_MODE: Rule =
    Required(&["dry-run", "execute"], "Option [reset-offsets] takes the option: [execute] or [dry-run]");
const RESET_NEEDS_TARGET: Rule = Required(
    TARGETS,
    "Option '[reset-offsets]' requires one of the following scenarios: [[to-datetime], [from-file], [shift-by], \
     [to-offset], [to-earliest], [to-current], [to-latest], [by-duration]]",
);

const EXPORT_TOPICS: &[Rule] =
    &[All(EXPORT_GROUP), TakesOneOf("export-offsets", &["all-topics", "topic"]), Exclusive(TOPICS), All(EXPORT_TARGET)];
const EXPORT_GROUP: &[Rule] = &[
    Conflicts("export-offsets", &["list", "describe", "delete", "reset-offsets", "delete-offsets", "all-groups"]),
    Conflicts("export-offsets", &["dry-run", "execute", "export", "from-file"]),
    Conflicts("export-offsets", &["members", "offsets", "output", "state", "topology", "verbose"]),
    Required(&["group"], "Option [export-offsets] takes the option: [group]"),
    Check(|options| single_group(options, "export-offsets")),
];
const EXPORT_TARGET: &[Rule] = &[
    Exclusive(TARGETS),
    TakesOneOf(
        "export-offsets",
        &["by-duration", "shift-by", "to-current", "to-datetime", "to-earliest", "to-latest", "to-offset"],
    ),
];

fn single_group(options: &Options, action: &str) -> Result<(), ToolError> {
    let groups = options.values("group");
    let message = format!("Option [{action}] supports only one [group] at a time, but found: [{}]", groups.join(", "));
    reject_if(groups.len() > 1, &message)
}

fn state_without_value(options: &Options) -> Result<(), ToolError> {
    reject_if(options.value("state").is_some(), "Option [describe] does not take a value for [state]")
}

fn whole_topics(options: &Options) -> Result<(), ToolError> {
    let has_partitions = options.values("topic").iter().any(|argument| argument.contains(':'));
    reject_if(has_partitions, "The offsets of a share group can be deleted only for whole topics; omit the partitions.")
}

fn different_groups(options: &Options) -> Result<(), ToolError> {
    reject_if(options.value("from") == options.value("to"), "--from and --to must be different groups")
}
