//! The rules for the options of the group tools. The messages and their precedence match Kafka's.
//!
//! `--export-offsets` follows KIP-1359. So do `--by-duration` and `--shift-by` for share groups.

use crate::common_options::{DELETE, DESCRIBE, GROUP, LIST, OUTPUT, TOPIC};
use crate::group_options::{
    ALL_GROUPS, ALL_INPUT_TOPICS, ALL_TOPICS, BY_DURATION, CONSUMER, DELETE_ALL_INTERNAL_TOPICS, DELETE_INTERNAL_TOPIC,
    DELETE_OFFSETS, DRY_RUN, EXECUTE, EXPORT, EXPORT_OFFSETS, FILE, FROM, FROM_FILE, GROUP_TYPE, INPUT_TOPIC, MEMBERS,
    OFFSETS, PROTOCOL, RESET_OFFSETS, SCAN_LIMIT, SHARE, SHIFT_BY, STATE, STREAMS, TARGET_TOPIC_PREFIX, TARGETS, TO,
    TO_CURRENT, TO_DATETIME, TO_EARLIEST, TO_LATEST, TO_OFFSET, TOPOLOGY, VALIDATE_REGEX, VERBOSE,
};
use crate::options::Options;
use crate::reset::NEEDS_DRY_RUN_OR_EXECUTE;
use crate::rules::Rule::{
    self, All, AtMostOne, Check, Conflicts, ExactlyOne, Excludes, Exclusive, Required, Requires, TakesOneOf, Unless,
    When,
};
use crate::rules::reject_if;
use crate::spec::Name;
use crate::{ToolError, mirror};

/// The rules of `kafka-consumer-groups`.
pub(super) const CONSUMER_RULES: &[Rule] = &[
    When(EXPORT_OFFSETS, EXPORT_TOPICS),
    When(DESCRIBE, DESCRIBE_RULES),
    TakesOneOf(DELETE, GROUPS),
    Excludes(DELETE, TOPICS, "The consumer does not support topic-specific offset deletion from a consumer group."),
    When(
        RESET_OFFSETS,
        &[
            DRY_RUN_OR_EXECUTE,
            TakesOneOf(RESET_OFFSETS, GROUPS),
            Exclusive(TARGETS),
            Exclusive(TOPICS),
            Required(
                &[TOPIC, ALL_TOPICS, FROM_FILE],
                "One of the reset scopes should be defined: --all-topics, --topic.",
            ),
            RESET_NEEDS_TARGET,
        ],
    ),
    When(
        DELETE_OFFSETS,
        &[
            Required(&[GROUP], CONSUMER_DELETE_OFFSETS),
            Required(&[TOPIC], CONSUMER_DELETE_OFFSETS),
            Exclusive(TOPICS),
            Check(|options| single_group(options, DELETE_OFFSETS)),
        ],
    ),
    All(ANY_ACTION),
    Conflicts(GROUP, &[LIST]),
    Conflicts(TOPIC, &[LIST, DESCRIBE]),
    ONE_CONSUMER_ACTION,
];
const CONSUMER_DELETE_OFFSETS: &str = "Option [delete-offsets] takes the following options: [topic], [group]";
const ONE_CONSUMER_ACTION: Rule = ExactlyOne(
    ACTIONS,
    "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets, \
     --export-offsets, --validate-regex",
);

/// The rules of `kafka-share-groups`.
pub(super) const SHARE_RULES: &[Rule] = &[
    When(EXPORT_OFFSETS, EXPORT_TOPICS),
    When(DESCRIBE, DESCRIBE_RULES),
    When(
        DELETE,
        &[
            Required(GROUPS, "Option [delete] takes the options [group] or [all-groups]."),
            AtMostOne(GROUPS, "Option [delete] takes either [group] or [all-groups], not both."),
            Excludes(DELETE, TOPICS, "Option [delete] does not take the options [topic] or [all-topics]."),
        ],
    ),
    When(
        RESET_OFFSETS,
        &[
            DRY_RUN_OR_EXECUTE,
            RESET_NEEDS_MODE,
            Required(&[GROUP], "Option [reset-offsets] takes the option: [group]"),
            Check(|options| single_group(options, RESET_OFFSETS)),
            Conflicts(ALL_TOPICS, &[FROM_FILE]),
            Exclusive(TARGETS),
            TakesOneOf(RESET_OFFSETS, &[ALL_TOPICS, FROM_FILE, TOPIC]),
            Exclusive(TOPICS),
            TakesOneOf(
                RESET_OFFSETS,
                &[BY_DURATION, FROM_FILE, SHIFT_BY, TO_CURRENT, TO_DATETIME, TO_EARLIEST, TO_LATEST, TO_OFFSET],
            ),
        ],
    ),
    When(
        DELETE_OFFSETS,
        &[
            Check(whole_topics),
            Required(&[GROUP], SHARE_DELETE_OFFSETS),
            Required(&[TOPIC], SHARE_DELETE_OFFSETS),
            Exclusive(TOPICS),
            Check(|options| single_group(options, DELETE_OFFSETS)),
        ],
    ),
    All(ANY_ACTION),
    Conflicts(GROUP, &[LIST]),
    Conflicts(TOPIC, &[LIST, DESCRIBE]),
    ExactlyOne(
        ACTIONS,
        "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets, \
         --export-offsets.",
    ),
];
const SHARE_DELETE_OFFSETS: &str = "Option [delete-offsets] takes the following options: [group], [topic]";

/// The rules of `kafka-streams-groups`.
pub(super) const STREAMS_RULES: &[Rule] = &[
    When(
        EXPORT_OFFSETS,
        &[
            All(EXPORT_GROUP),
            TakesOneOf(EXPORT_OFFSETS, &[ALL_INPUT_TOPICS, INPUT_TOPIC]),
            Exclusive(INPUT_TOPICS),
            All(EXPORT_TARGET),
        ],
    ),
    When(
        DESCRIBE,
        &[
            TakesOneOf(DESCRIBE, GROUPS),
            AtMostOne(
                &[MEMBERS, OFFSETS, STATE, TOPOLOGY],
                "Option [describe] takes at most one of these options: [members], [offsets], [state], [topology]",
            ),
            Check(state_without_value),
        ],
    ),
    TakesOneOf(DELETE, GROUPS),
    Excludes(
        DELETE,
        INPUT_TOPICS,
        "Kafka Streams does not support topic-specific offset deletion from a streams group.",
    ),
    When(
        RESET_OFFSETS,
        &[
            DRY_RUN_OR_EXECUTE,
            RESET_NEEDS_MODE,
            TakesOneOf(RESET_OFFSETS, GROUPS),
            Exclusive(TARGETS),
            Exclusive(INPUT_TOPICS),
            Required(
                &[INPUT_TOPIC, ALL_INPUT_TOPICS, FROM_FILE],
                "One of the reset scopes should be defined: --all-input-topics, --input-topic.",
            ),
            RESET_NEEDS_TARGET,
        ],
    ),
    When(
        DELETE_OFFSETS,
        &[
            Required(&[GROUP], STREAMS_DELETE_OFFSETS),
            Required(INPUT_TOPICS, STREAMS_DELETE_OFFSETS),
            Exclusive(INPUT_TOPICS),
            Check(|options| single_group(options, DELETE_OFFSETS)),
        ],
    ),
    All(ANY_ACTION),
    All(INTERNAL_TOPICS),
    Conflicts(GROUP, &[LIST]),
    Conflicts(INPUT_TOPIC, &[LIST, DESCRIBE]),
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
        RESET_OFFSETS,
        &[
            Requires(
                DELETE_ALL_INTERNAL_TOPICS,
                &[EXECUTE],
                "Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used.",
            ),
            Requires(
                DELETE_INTERNAL_TOPIC,
                &[EXECUTE],
                "Option [delete-internal-topic] takes [execute] when [reset-offsets] is used.",
            ),
        ],
    ),
    Requires(
        DELETE_INTERNAL_TOPIC,
        &[RESET_OFFSETS],
        "Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.",
    ),
    TakesOneOf(DELETE_ALL_INTERNAL_TOPICS, &[DELETE, RESET_OFFSETS]),
];

/// The rules of `kafka-groups`.
pub(super) const LIST_RULES: &[Rule] = &[
    Required(&[LIST], "Command must include exactly one action: --list."),
    Conflicts(CONSUMER, &[SHARE, STREAMS, GROUP_TYPE, PROTOCOL]),
    Conflicts(SHARE, &[STREAMS, GROUP_TYPE, PROTOCOL]),
    Conflicts(STREAMS, &[GROUP_TYPE, PROTOCOL]),
];

/// The rules of `streamkeeper groups` without a group type.
pub(super) const ANY_TYPE_RULES: &[Rule] = &[
    Conflicts(DESCRIBE, &[LIST]),
    Conflicts(DELETE, &[LIST]),
    Conflicts(GROUP, &[LIST]),
    Conflicts(STATE, &[LIST]),
    When(LIST, LIST_RULES),
    Required(
        &[LIST, DESCRIBE, DELETE],
        "This action requires a group type: streamkeeper groups consumer|share|streams",
    ),
    Conflicts(CONSUMER, &[DESCRIBE, DELETE]),
    Conflicts(SHARE, &[DESCRIBE, DELETE]),
    Conflicts(STREAMS, &[DESCRIBE, DELETE]),
    Conflicts(GROUP_TYPE, &[DESCRIBE, DELETE]),
    Conflicts(PROTOCOL, &[DESCRIBE, DELETE]),
    Requires(DESCRIBE, &[GROUP], "Missing group. Example: streamkeeper groups describe billing"),
    Requires(DELETE, &[GROUP], "Missing group. Example: streamkeeper groups delete billing"),
    When(DESCRIBE, DESCRIBE_RULES),
    ONE_CONSUMER_ACTION,
];

/// The rules of `streamkeeper groups reset-offsets`.
pub(super) const RESET_RULES: &[Rule] = &[
    Required(&[GROUP], "Missing group. Example: streamkeeper groups reset-offsets billing --to-earliest --dry-run"),
    Required(TARGETS, "Missing the new offset; use an option such as --to-earliest, --to-latest or --by-duration"),
    Exclusive(TARGETS),
    Exclusive(&[TOPIC, ALL_TOPICS, FROM_FILE]),
    ExactlyOne(&[DRY_RUN, EXECUTE], NEEDS_DRY_RUN_OR_EXECUTE),
];

/// The rules of `streamkeeper groups copy-offsets`.
pub(super) const COPY_RULES: &[Rule] = &[
    Requires(TARGET_TOPIC_PREFIX, mirror::options::TARGET, "--target-topic-prefix requires --target-bootstrap-server"),
    Requires(SCAN_LIMIT, mirror::options::TARGET, "--scan-limit requires --target-bootstrap-server"),
    Check(|options| mirror::options::scan_limit(options).map(drop)),
    Check(|options| reject_if(options.value(TO) == Some(""), "--to must not be empty")),
    Unless(
        mirror::options::TARGET,
        &[Required(&[FROM], MISSING_GROUPS), Required(&[TO], MISSING_GROUPS), Check(different_groups)],
    ),
    Required(&[FROM], "Missing required option(s) [from]"),
];
const MISSING_GROUPS: &str = "Missing required option(s) [from], [to]";

/// The rules of `streamkeeper groups export-offsets`.
pub(super) const EXPORT_RULES: &[Rule] =
    &[Required(&[GROUP], "Missing group. Example: streamkeeper groups export-offsets billing")];

/// The rules of `streamkeeper groups import-offsets`.
pub(super) const IMPORT_RULES: &[Rule] = &[Required(&[FILE], "Missing required FILE")];

const ACTIONS: &[Name] = &[LIST, DESCRIBE, DELETE, RESET_OFFSETS, DELETE_OFFSETS, EXPORT_OFFSETS, VALIDATE_REGEX];
const GROUPS: &[Name] = &[ALL_GROUPS, GROUP];
const TOPICS: &[Name] = &[TOPIC, ALL_TOPICS];
const INPUT_TOPICS: &[Name] = &[INPUT_TOPIC, ALL_INPUT_TOPICS];

const ANY_ACTION: &[Rule] = &[
    Exclusive(TARGETS),
    Conflicts(GROUP, &[ALL_GROUPS]),
    // Ignoring these options would be dangerous: `--delete --dry-run` would delete the group.
    Requires(DRY_RUN, &[RESET_OFFSETS], ONLY_WITH_RESET),
    Requires(EXECUTE, &[RESET_OFFSETS], ONLY_WITH_RESET),
    Requires(EXPORT, &[RESET_OFFSETS], "Only Option [reset-offsets] accepts [export]"),
    Conflicts(EXPORT, &[OUTPUT]),
];
const ONLY_WITH_RESET: &str = "Only Option [reset-offsets] accepts [execute] or [dry-run]";

const DESCRIBE_RULES: &[Rule] = &[
    TakesOneOf(DESCRIBE, GROUPS),
    AtMostOne(
        &[MEMBERS, OFFSETS, STATE],
        "Option [describe] takes at most one of these options: [members], [offsets], [state]",
    ),
    Check(state_without_value),
];

const DRY_RUN_OR_EXECUTE: Rule =
    AtMostOne(&[DRY_RUN, EXECUTE], "Option [reset-offsets] only accepts one of [execute] and [dry-run]");
const RESET_NEEDS_MODE: Rule =
    Required(&[DRY_RUN, EXECUTE], "Option [reset-offsets] takes the option: [execute] or [dry-run]");
const RESET_NEEDS_TARGET: Rule = Required(
    TARGETS,
    "Option '[reset-offsets]' requires one of the following scenarios: [[to-datetime], [from-file], [shift-by], \
     [to-offset], [to-earliest], [to-current], [to-latest], [by-duration]]",
);

const EXPORT_TOPICS: &[Rule] =
    &[All(EXPORT_GROUP), TakesOneOf(EXPORT_OFFSETS, &[ALL_TOPICS, TOPIC]), Exclusive(TOPICS), All(EXPORT_TARGET)];
const EXPORT_GROUP: &[Rule] = &[
    Conflicts(EXPORT_OFFSETS, &[LIST, DESCRIBE, DELETE, RESET_OFFSETS, DELETE_OFFSETS, ALL_GROUPS]),
    Conflicts(EXPORT_OFFSETS, &[DRY_RUN, EXECUTE, EXPORT, FROM_FILE]),
    Conflicts(EXPORT_OFFSETS, &[MEMBERS, OFFSETS, OUTPUT, STATE, TOPOLOGY, VERBOSE]),
    Required(&[GROUP], "Option [export-offsets] takes the option: [group]"),
    Check(|options| single_group(options, EXPORT_OFFSETS)),
];
const EXPORT_TARGET: &[Rule] = &[
    Exclusive(TARGETS),
    TakesOneOf(EXPORT_OFFSETS, &[BY_DURATION, SHIFT_BY, TO_CURRENT, TO_DATETIME, TO_EARLIEST, TO_LATEST, TO_OFFSET]),
];

fn single_group(options: &Options, action: Name) -> Result<(), ToolError> {
    let groups = options.values(GROUP);
    let message = format!("Option [{action}] supports only one [group] at a time, but found: [{}]", groups.join(", "));
    reject_if(groups.len() > 1, &message)
}

fn state_without_value(options: &Options) -> Result<(), ToolError> {
    reject_if(options.value(STATE).is_some(), "Option [describe] does not take a value for [state]")
}

fn whole_topics(options: &Options) -> Result<(), ToolError> {
    let has_partitions = options.values(TOPIC).iter().any(|argument| argument.contains(':'));
    reject_if(has_partitions, "The offsets of a share group can be deleted only for whole topics; omit the partitions.")
}

fn different_groups(options: &Options) -> Result<(), ToolError> {
    reject_if(options.value(FROM) == options.value(TO), "--from and --to must be different groups")
}
