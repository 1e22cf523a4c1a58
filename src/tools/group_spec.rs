//! The declarations of Kafka's four group tools and of `streamkeeper groups`.

use crate::common_options::{ACTIONS_TITLE, CONNECTION, DELETE, DESCRIBE, GROUP, LIST, TOPIC};
use crate::group_command::{Action, action_and_groups, run, run_selected};
use crate::group_options::{
    ACTION_OPTIONS, ALL_GROUPS, ANY_TYPE_ACTIONS, ANY_TYPE_STATE, BY_DURATION, CONSUMER, COPY_OPTIONS, DELETE_OFFSETS,
    DRY_RUN, EXECUTE, EXPORT_OFFSETS, EXPORT_OPTIONS, FILE, FILTERS, FIRST_POSITIONS, FORCING, FROM, GROUP_SCOPE,
    GROUP_TYPE, IMPORT_OPTIONS, INPUT_TOPIC_SCOPE, INTERNAL_TOPIC_DELETION, LIST_ALL, MEMBERS, OFFSETS, POSITION_FILE,
    POSITIONS, PROTOCOL, REGEX_ACTION, RESET_EXPORT, RESET_MODES, RESET_OFFSETS, RESET_SCOPE, SHARE, SHIFT_BY, STATE,
    STATE_VIEW, STREAMS, TARGET_BOOTSTRAP_SERVER, TARGET_CLUSTER, TO, TO_DATETIME, TO_EARLIEST, TO_LATEST, TO_OFFSET,
    TOPIC_SCOPE, TOPOLOGY_VIEW, TYPE_VIEW, VERBOSE, VERBOSITY, VIEWS,
};
use crate::operands::single_operand;
use crate::spec::{CommandSpec, Handler, OptionSpec, Section, page, script, tool};
use crate::{GroupTool, application_reset, group_rules, holds};

const SCOPE_TITLE: &str = "Groups and topics";
const VIEWS_TITLE: &str = "Display options";
const FILTER_SECTION: Section = ("Filters (only --group-type and --protocol can be combined)", &[FILTERS]);
const TARGET_OPTIONS: &[&[OptionSpec]] = &[FIRST_POSITIONS, POSITIONS, POSITION_FILE];
const TARGET_SECTION: Section = ("Target offset for a reset or export (choose one)", TARGET_OPTIONS);

pub(crate) const KAFKA_CONSUMER: CommandSpec = CommandSpec {
    about: "Manage consumer groups that use the classic or the consumer group protocol.",
    sections: &[
        (ACTIONS_TITLE, &[ACTION_OPTIONS, REGEX_ACTION]),
        (SCOPE_TITLE, &[GROUP_SCOPE, TOPIC_SCOPE]),
        (VIEWS_TITLE, &[VIEWS, STATE_VIEW, TYPE_VIEW, VERBOSITY]),
        TARGET_SECTION,
        ("Reset options", &[RESET_MODES, RESET_EXPORT]),
        CONNECTION,
    ],
    rules: group_rules::CONSUMER_RULES,
    examples: &[
        ("Show the lag of all groups", "--describe --all-groups"),
        (
            "Reprocess the last hour of a topic",
            "--reset-offsets --group billing --topic orders --by-duration PT1H --execute",
        ),
        (
            "Save a group's offsets to a file",
            "--export-offsets --group billing --all-topics --to-current > billing.csv",
        ),
    ],
    ..script("kafka-consumer-groups", |invocation| run_selected(invocation, GroupTool::Consumer))
};

pub(crate) const KAFKA_SHARE: CommandSpec = CommandSpec {
    about: "Manage share groups.",
    sections: &[
        (ACTIONS_TITLE, &[ACTION_OPTIONS]),
        (SCOPE_TITLE, &[GROUP_SCOPE, TOPIC_SCOPE]),
        (VIEWS_TITLE, &[VIEWS, STATE_VIEW, VERBOSITY]),
        TARGET_SECTION,
        ("Reset options", &[RESET_MODES, RESET_EXPORT]),
        CONNECTION,
    ],
    rules: group_rules::SHARE_RULES,
    examples: &[
        ("List the members of a group", "--describe --group mails --members"),
        (
            "Preview a reset to the earliest offsets",
            "--reset-offsets --group mails --all-topics --to-earliest --dry-run",
        ),
    ],
    ..script("kafka-share-groups", |invocation| run_selected(invocation, GroupTool::Share))
};

pub(crate) const KAFKA_STREAMS: CommandSpec = CommandSpec {
    about: "Manage the groups of Kafka Streams applications (group.protocol=streams).",
    sections: &[
        (ACTIONS_TITLE, &[ACTION_OPTIONS]),
        (SCOPE_TITLE, &[GROUP_SCOPE, INPUT_TOPIC_SCOPE]),
        (VIEWS_TITLE, &[VIEWS, STATE_VIEW, TOPOLOGY_VIEW, VERBOSITY]),
        TARGET_SECTION,
        ("Reset options", &[RESET_MODES, RESET_EXPORT, INTERNAL_TOPIC_DELETION, FORCING]),
        CONNECTION,
    ],
    rules: group_rules::STREAMS_RULES,
    examples: &[
        ("Show the tasks assigned to each member", "--describe --group counts --members"),
        (
            "Reprocess all input; you must also delete the local state of each instance",
            "--reset-offsets --group counts --all-input-topics --to-earliest --delete-all-internal-topics --execute",
        ),
    ],
    ..script("kafka-streams-groups", |invocation| run_selected(invocation, GroupTool::Streams))
};

pub(crate) const KAFKA_GROUPS: CommandSpec = CommandSpec {
    about: "List groups of all types.",
    sections: &[("Actions", &[LIST_ALL]), FILTER_SECTION, CONNECTION],
    rules: group_rules::LIST_RULES,
    examples: &[("List Kafka Connect groups", "--list --protocol connect")],
    ..script("kafka-groups", |invocation| run_selected(invocation, GroupTool::Groups))
};

pub(crate) const NATIVE: CommandSpec = CommandSpec {
    about: "Manage the groups of any Kafka cluster.

The options below belong to list, describe and delete. Each command has its own --help.",
    sections: &[
        ("Actions", &[LIST_ALL]),
        FILTER_SECTION,
        ("Describe and delete options", &[ANY_TYPE_ACTIONS, VIEWS, ANY_TYPE_STATE, VERBOSITY]),
        CONNECTION,
    ],
    rules: group_rules::ANY_TYPE_RULES,
    examples: &[("List all groups", "list"), ("Show the lag of a group", "describe billing")],
    subcommands: SUBCOMMANDS,
    read_operands: |options| action_and_groups(options, SUBCOMMANDS),
    ..group_tool("groups", "List groups, show their lag or reset their offsets", |invocation| {
        run_selected(invocation, GroupTool::Groups)
    })
};

const SUBCOMMANDS: &[CommandSpec] = &[
    page("list", "List groups of all types (default)")
        .takes("", &[CONSUMER, SHARE, STREAMS, GROUP_TYPE, PROTOCOL])
        .examples(&[("List all groups", "")]),
    page("describe", "Show the lag, members or state of groups")
        .takes("<GROUP>...", &[OFFSETS, MEMBERS, STATE, VERBOSE])
        .examples(&[("Show the lag in each partition", "billing"), ("Show the members", "billing --members")]),
    RESET,
    holds::spec::PAUSE,
    holds::spec::RESUME,
    holds::spec::SKIP,
    holds::spec::DRAIN,
    holds::spec::UNDRAIN,
    holds::spec::MOVE,
    holds::spec::REMOVE_MEMBER,
    page("delete", "Delete stopped groups and their offsets")
        .takes("<GROUP>...", &[])
        .examples(&[("Delete a group", "billing")]),
    COPY,
    EXPORT_COMMITTED,
    IMPORT,
    application_reset::spec::NATIVE,
    as_subcommand(KAFKA_CONSUMER, "consumer", "Use the options of kafka-consumer-groups"),
    as_subcommand(KAFKA_SHARE, "share", "Use the options of kafka-share-groups"),
    as_subcommand(KAFKA_STREAMS, "streams", "Use the options of kafka-streams-groups"),
];

const RESET: CommandSpec = CommandSpec {
    about: "Move the offsets of a consumer, share or streams group. The group must exist.

A running group is paused meanwhile, which needs a Streamkeeper broker. A share group must have no members.

A Kafka Streams application keeps its state. To clear that too, use `groups reset-application`.",
    sections: &[
        ("Options", &[RESET_SCOPE, RESET_MODES, FORCING]),
        ("New offset (choose one)", TARGET_OPTIONS),
        CONNECTION,
    ],
    rules: group_rules::RESET_RULES,
    examples: &[
        ("Preview reading a topic again", "billing --topic orders --to-earliest --dry-run"),
        ("Reprocess the last hour", "billing --by-duration 1h --execute"),
    ],
    read_operands: |options| {
        options.add(RESET_OFFSETS, []);
        single_operand(options, GROUP)
    },
    operands: "<GROUP> <--dry-run|--execute>",
    main_options: &[TOPIC, DRY_RUN, EXECUTE, TO_EARLIEST, TO_LATEST, TO_OFFSET, SHIFT_BY, TO_DATETIME, BY_DURATION],
    ..group_tool("reset-offsets", "Move the offsets of a group", |invocation| {
        run_selected(invocation, GroupTool::Groups)
    })
};

const COPY: CommandSpec = CommandSpec {
    about: "Copy offsets from one group to another. If any offset is invalid, nothing is copied.",
    sections: &[
        ("Options", &[COPY_OPTIONS, FORCING]),
        ("Copying to a cluster that MirrorMaker 2 replicates to", &[TARGET_CLUSTER]),
        CONNECTION,
    ],
    rules: group_rules::COPY_RULES,
    examples: &[
        ("Start a new group where an existing one left off", "--from billing --to billing-2"),
        ("Move a group to another cluster", "--from billing --target-bootstrap-server kafka:9092"),
    ],
    operands: "--from <ID>",
    main_options: &[FROM, TO, TOPIC, DRY_RUN, TARGET_BOOTSTRAP_SERVER],
    ..group_tool("copy-offsets", "Copy offsets to another group or cluster", |invocation| {
        run(invocation, GroupTool::Groups, Action::CopyOffsets)
    })
};

const EXPORT_COMMITTED: CommandSpec = CommandSpec {
    about: "Print the offsets of a group of any type as CSV, for `groups import-offsets`.

A partition without a committed offset is omitted. The group may have members.",
    sections: &[("Options", &[EXPORT_OPTIONS]), CONNECTION],
    rules: group_rules::EXPORT_RULES,
    examples: &[("Save a group's offsets to a file", "billing > billing.csv")],
    read_operands: |options| single_operand(options, GROUP),
    operands: "<GROUP>",
    main_options: &[TOPIC],
    ..group_tool("export-offsets", "Print a group's committed offsets as CSV", |invocation| {
        run(invocation, GroupTool::Groups, Action::ExportCommitted)
    })
};

const IMPORT: CommandSpec = CommandSpec {
    about: "Import offsets from a CSV file. If any row is invalid, nothing is imported.",
    sections: &[("Options", &[IMPORT_OPTIONS, FORCING]), CONNECTION],
    rules: group_rules::IMPORT_RULES,
    examples: &[("Restore a group's offsets from a file", "billing.csv --group billing")],
    read_operands: |options| single_operand(options, FILE),
    operands: "<FILE>",
    main_options: &[GROUP, DRY_RUN],
    ..group_tool("import-offsets", "Import offsets from a CSV file", |invocation| {
        run(invocation, GroupTool::Groups, Action::ImportOffsets)
    })
};

pub(crate) const fn group_tool(name: &'static str, summary: &'static str, handler: Handler) -> CommandSpec {
    CommandSpec { client_id: KAFKA_GROUPS.client_id, ..tool(name, summary, handler) }
}

/// Makes one of Kafka's tools a native command, which also takes the action and the groups as operands.
const fn as_subcommand(script: CommandSpec, name: &'static str, summary: &'static str) -> CommandSpec {
    CommandSpec {
        name,
        summary,
        main_options: &[LIST, DESCRIBE, EXPORT_OFFSETS, RESET_OFFSETS, DELETE_OFFSETS, DELETE, GROUP, ALL_GROUPS],
        read_operands: |options| action_and_groups(options, &[]),
        ..script
    }
}
