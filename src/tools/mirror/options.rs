//! The options of `copy-offsets` that describe the target cluster and its mirror.

use crate::ToolError;
use crate::common_options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, TIMEOUT};
use crate::group_options::{SCAN_LIMIT, TARGET_BOOTSTRAP_SERVER, TARGET_COMMAND_CONFIG};
use crate::options::Options;
use crate::spec::Name;

/// The default and the maximum of `--scan-limit`.
const SCAN_LIMIT_DEFAULT: i64 = 1_000_000;
const SCAN_LIMIT_MAX: i64 = 100_000_000;

/// The options that select a target cluster.
pub(crate) const TARGET: &[Name] = &[TARGET_BOOTSTRAP_SERVER, TARGET_COMMAND_CONFIG];

/// Whether the command has a target cluster.
pub(crate) fn has_target(options: &Options) -> bool {
    options.has_any(TARGET)
}

pub(crate) fn scan_limit(options: &Options) -> Result<i64, ToolError> {
    match options.number(SCAN_LIMIT)?.unwrap_or(SCAN_LIMIT_DEFAULT) {
        limit @ 1..=SCAN_LIMIT_MAX => Ok(limit),
        limit => Err(ToolError::Usage(format!("--scan-limit must be from 1 to {SCAN_LIMIT_MAX}, not {limit}"))),
    }
}

/// Returns the connection options of the target cluster, under their usual names. Only the timeout is shared with the
/// source, so that the source's credentials are never sent to the target.
pub(super) fn of_target(options: &Options) -> Result<Options, ToolError> {
    let mut target = Options::new(options.style);
    let names =
        [(TARGET_BOOTSTRAP_SERVER, BOOTSTRAP_SERVER), (TARGET_COMMAND_CONFIG, COMMAND_CONFIG), (TIMEOUT, TIMEOUT)];
    for (name, usual_name) in names {
        if let Some(value) = options.value(name) {
            target.add(usual_name, [value.to_owned()]);
        }
    }
    if !target.has(BOOTSTRAP_SERVER) && target.client()?.text("bootstrap.servers").is_none() {
        let reason = "Missing --target-bootstrap-server, or bootstrap.servers in the file of --target-command-config";
        return Err(ToolError::Usage(reason.to_owned()));
    }
    Ok(target)
}
