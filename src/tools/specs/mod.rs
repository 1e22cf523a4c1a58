//! The options, rules and `--help` texts of each command. The option names and the messages match Kafka's tools.

pub(super) mod admin;
pub(super) mod application_reset;
mod group_rules;
pub(super) mod groups;
pub(super) mod log_offsets;
pub(super) mod records;
pub(super) mod topics;

use super::spec::{Arity, CommandSpec, OptionSpec, Section};

const TO_LATEST: OptionSpec = OptionSpec::flag("to-latest", "Use the latest offset, skipping all existing records.");
const TO_OFFSET: OptionSpec = OptionSpec::value("to-offset", "offset", "Use this offset, or the nearest one in range.")
    .natively("Use this offset, which must be in the range of each partition.");
const SHIFT_BY: OptionSpec =
    OptionSpec::value("shift-by", "count", "Shift the current offset by this amount. Negative values move it back.");
const TO_DATETIME: OptionSpec = OptionSpec::value(
    "to-datetime",
    "time",
    "Use the first record at or after this time, for example 2026-01-31T12:00:00.000. The time is UTC \
     unless it ends with an offset such as +02:00.",
);
const BY_DURATION: OptionSpec = OptionSpec::new(
    "by-duration",
    Arity::IsoDuration,
    "Use the first record no older than this ISO 8601 duration, for example PT30M or P7D.",
)
.natively("Use the first record no older than this, such as 30m or 7d.");
pub(super) const COMMAND_CONFIG: OptionSpec =
    OptionSpec::value("command-config", "file", "Read client properties from this file.");
const BOOTSTRAP_SERVER: OptionSpec =
    OptionSpec::value("bootstrap-server", "host:port", "Comma-separated list of brokers to connect to.")
        .natively("The broker to connect to. Accepts a comma-separated list [default: 127.0.0.1:9092].");

/// The options that most commands have.
pub(super) const CONNECTION: Section = Section {
    title: "Connection and output",
    options: &[&[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        OptionSpec::new("timeout", Arity::Millis, "Timeout for each operation, including retries (default: 30000).")
            .natively(
                "Timeout for each operation, such as 500ms or 2m. It includes retries. A number without a unit is in \
             milliseconds [default: 30s].",
            ),
        OptionSpec::new("output", Arity::OutputFormat, "Output format: text (default) or json."),
        OptionSpec::flag("help", "Print help."),
        OptionSpec::flag("version", "Print the version."),
    ]],
};

const ACTIONS_TITLE: &str = "Actions (choose one)";

/// The spec of `kafka-broker-api-versions`.
pub(super) const API_VERSIONS: CommandSpec = CommandSpec {
    command: "kafka-broker-api-versions",
    about: "Show the API versions that each broker supports.",
    sections: &[&CONNECTION],
    rules: &[],
    shares_code_with: &[],
    examples: &[("Check that a broker is reachable", "")],
};
