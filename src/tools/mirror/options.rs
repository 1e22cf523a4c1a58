//! The options of `copy-offsets` that describe the target cluster and its mirror.

use crate::ToolError;
use crate::options::Options;
use crate::spec::{OptionSpec, Section};

/// The default and the maximum of `--scan-limit`.
const SCAN_LIMIT: i64 = 1_000_000;
const SCAN_LIMIT_MAX: i64 = 100_000_000;

/// The section in `--help`.
pub(crate) const TARGET_CLUSTER: Section = Section {
    title: "Copying to a cluster that MirrorMaker 2 replicates to",
    options: &[&[
        OptionSpec::value(
            "target-bootstrap-server",
            "host:port",
            "The cluster to copy offsets to. They are translated by comparing records, so that no record is skipped. \
             Both groups must have no active members. --to defaults to --from.",
        ),
        OptionSpec::value(
            "target-command-config",
            "file",
            "Read the target cluster's client properties from this file.",
        ),
        OptionSpec::value(
            "target-topic-prefix",
            "prefix",
            "The prefix of the topics on the target, such as 'edge.' for MirrorMaker's default replication policy \
             and the source alias edge.",
        ),
        OptionSpec::value(
            "scan-limit",
            "offsets",
            "Read at most this many offsets from the end of each partition (default: 1000000). Must exceed the \
             group's lag.",
        ),
    ]],
};

/// The options that select a target cluster.
pub(crate) const TARGET: &[&str] = &["target-bootstrap-server", "target-command-config"];

/// Whether the command has a target cluster.
pub(crate) fn has_target(options: &Options) -> bool {
    options.has_any(TARGET)
}

pub(crate) fn scan_limit(options: &Options) -> Result<i64, ToolError> {
    match options.number("scan-limit")?.unwrap_or(SCAN_LIMIT) {
        limit @ 1..=SCAN_LIMIT_MAX => Ok(limit),
        limit => Err(ToolError::Usage(format!("--scan-limit must be from 1 to {SCAN_LIMIT_MAX}, not {limit}"))),
    }
}

/// Returns the connection options of the target cluster, under their usual names. Only the timeout is shared with the
/// source, so that the source's credentials are never sent to the target.
pub(super) fn of_target(options: &Options) -> Result<Options, ToolError> {
    let mut target = options.for_same_command();
    let names = [
        ("target-bootstrap-server", "bootstrap-server"),
        ("target-command-config", "command-config"),
        ("timeout", "timeout"),
    ];
    for (name, usual_name) in names {
        if let Some(value) = options.value(name) {
            target.add(usual_name, [value.to_owned()]);
        }
    }
    if !target.has("bootstrap-server") && target.client()?.text("bootstrap.servers").is_none() {
        let reason = "Missing --target-bootstrap-server, or bootstrap.servers in the file of --target-command-config";
        return Err(ToolError::Usage(reason.to_owned()));
    }
    Ok(target)
}
