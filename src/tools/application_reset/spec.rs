//! The declarations of `kafka-streams-application-reset` and `streamkeeper groups reset-application`.

use crate::ToolError;
use crate::common_options::{COMMAND_CONFIG, CONNECTION};
use crate::group_options::{
    BY_DURATION, DRY_RUN, FROM_FILE, POSITIONS, SHIFT_BY, TO_DATETIME, TO_EARLIEST, TO_LATEST, TO_OFFSET,
};
use crate::operands::single_operand;
use crate::options::Options;
use crate::rules::Rule::{Check, Exclusive};
use crate::rules::reject_if;
use crate::spec::{CommandSpec, Name, options, script, tool};

pub(crate) const KAFKA: CommandSpec = CommandSpec {
    about: "Reset a stopped Kafka Streams application, so that it reprocesses its input.
Resets the offsets of the input topics and deletes the internal topics. This cannot be undone.
Before you restart an instance, delete its local state (state.dir) or call KafkaStreams#cleanUp().",
    sections: &[
        ("Application and topics", &[APPLICATION]),
        ("Target offset of the input topics (choose one)", &[DEFAULT_POSITION, POSITIONS, POSITION_FILE]),
        CONNECTION,
    ],
    rules: &[Check(has_application_id), Exclusive(TARGETS), Exclusive(&[CONFIG_FILE, COMMAND_CONFIG])],
    examples: &[("Preview a reset", "--application-id word-count --input-topics lines --dry-run")],
    ..script("kafka-streams-application-reset", super::run)
};

pub(crate) const NATIVE: CommandSpec = CommandSpec {
    about: KAFKA.about,
    sections: KAFKA.sections,
    rules: KAFKA.rules,
    examples: &[("Preview a reset", "word-count --input-topics lines --dry-run")],
    read_operands: |options| single_operand(options, APPLICATION_ID),
    client_id: "streamkeeper-groups",
    operands: "<ID>",
    main_options: &[INPUT_TOPICS, DRY_RUN, FORCE],
    ..tool("reset-application", "Reset a stopped Kafka Streams application", super::run)
};

options! {
    APPLICATION {
        /// The application.id of the application to reset.
        APPLICATION_ID = "application-id": One("id");
        /// Comma-separated list of the input topics whose offsets are reset.
        INPUT_TOPICS = "input-topics": Repeated("list");
        /// Delete only these internal topics. A dry run without this option lists them all.
        INTERNAL_TOPICS = "internal-topics": Repeated("list");
        /// Skip to the end of these topics, which the application both writes and reads. Deprecated.
        INTERMEDIATE_TOPICS = "intermediate-topics": Repeated("list");
        /// Show the changes without applying them.
        DRY_RUN: Flag;
        /// Remove the group's members instead of waiting for their sessions to expire. Stop all instances first.
        FORCE = "force": Flag;
        /// Deprecated name of --command-config.
        CONFIG_FILE = "config-file": One("file");
    }
    DEFAULT_POSITION {
        /// Use the earliest available offset (default).
        TO_EARLIEST: Flag;
    }
    POSITION_FILE {
        /// Read the offsets from a CSV file with one TOPIC,PARTITION,OFFSET row for each input partition.
        FROM_FILE: One("file");
    }
}

/// The mutually exclusive targets, in the order in which conflicts are reported.
pub(super) const TARGETS: &[Name] = &[TO_OFFSET, TO_DATETIME, BY_DURATION, TO_EARLIEST, TO_LATEST, FROM_FILE, SHIFT_BY];

fn has_application_id(options: &Options) -> Result<(), ToolError> {
    let is_missing = options.value(APPLICATION_ID).is_none_or(str::is_empty);
    reject_if(is_missing, "Missing required option(s) [application-id]")
}
