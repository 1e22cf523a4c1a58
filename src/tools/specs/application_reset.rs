//! The options and `--help` texts of `kafka-streams-application-reset` and `streamkeeper groups reset-application`.

use super::CONNECTION;
use crate::options::Options;
use crate::rules::Rule::{self, Check, Exclusive};
use crate::rules::reject_if;
use crate::spec::{CommandSpec, OptionSpec, Section};
use crate::{ToolError, application_reset};

const RULES: &[Rule] =
    &[Check(has_application_id), Exclusive(application_reset::TARGETS), Exclusive(&["config-file", "command-config"])];

fn has_application_id(options: &Options) -> Result<(), ToolError> {
    let is_missing = options.value("application-id").is_none_or(str::is_empty);
    reject_if(is_missing, "Missing required option(s) [application-id]")
}

const APPLICATION: Section = Section {
    title: "Application and topics",
    options: &[&[
        OptionSpec::value("application-id", "id", "The application.id of the application to reset."),
        OptionSpec::repeated(
            "input-topics",
            "list",
            "Comma-separated list of the input topics whose offsets are reset.",
        ),
        OptionSpec::repeated(
            "internal-topics",
            "list",
            "Delete only these internal topics. A dry run without this option lists them all.",
        ),
        OptionSpec::repeated(
            "intermediate-topics",
            "list",
            "Skip to the end of these topics, which the application both writes and reads. Deprecated.",
        ),
        OptionSpec::flag("dry-run", "Show the changes without applying them."),
        OptionSpec::flag(
            "force",
            "Remove the group's members instead of waiting for their sessions to expire. Stop all instances first.",
        ),
        OptionSpec::value("config-file", "file", "Deprecated name of --command-config."),
    ]],
};

const TARGETS: Section = Section {
    title: "Target offset of the input topics (choose one)",
    options: &[&[
        OptionSpec::flag("to-earliest", "Use the earliest available offset (default)."),
        super::TO_LATEST,
        super::TO_OFFSET,
        super::SHIFT_BY,
        super::TO_DATETIME,
        super::BY_DURATION,
        OptionSpec::value(
            "from-file",
            "file",
            "Read the offsets from a CSV file with one TOPIC,PARTITION,OFFSET row for each input partition.",
        ),
    ]],
};

/// The spec of `kafka-streams-application-reset`.
pub(crate) const KAFKA: CommandSpec = CommandSpec {
    command: "kafka-streams-application-reset",
    about: "Reset a stopped Kafka Streams application, so that it reprocesses its input.
Resets the offsets of the input topics and deletes the internal topics. This cannot be undone.
Before you restart an instance, delete its local state (state.dir) or call KafkaStreams#cleanUp().",
    sections: &[&APPLICATION, &TARGETS, &CONNECTION],
    rules: RULES,
    shares_code_with: &super::groups::ALL,
    examples: &[("Preview a reset", "--application-id word-count --input-topics lines --dry-run")],
};

/// The spec of `streamkeeper groups reset-application`.
pub(crate) const NATIVE: CommandSpec = CommandSpec {
    command: "streamkeeper groups reset-application",
    examples: &[("Preview a reset", "word-count --input-topics lines --dry-run")],
    ..KAFKA
};
