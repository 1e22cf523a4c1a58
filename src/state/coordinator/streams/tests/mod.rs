//! Scenario tests for streams groups. Most are a script and its expected output (see [`script`] for the commands).
//!
//! The expected output matches traces recorded from Kafka 4.4.0 wherever such a trace exists. Deliberate differences
//! are noted in the test.

#![allow(clippy::too_many_lines, reason = "each scenario is one function, however long its script")]
#![allow(clippy::needless_raw_string_hashes, reason = "expect-test generates them")]
#![allow(clippy::needless_pass_by_value, reason = "callers write the expectation inline")]

mod assignors;
mod descriptions;
mod draft;
mod draft_commands;
mod endpoints;
mod explain;
mod held_joins;
mod membership;
mod moves;
mod offsets;
mod properties;
mod rack_aware;
mod records;
mod responses;
pub(crate) mod script;
mod show;
mod timing;
mod topics;
mod topology_updates;
mod traces;
mod unchanged;
mod unsafe_changes;
mod validation;

use script::{Script, check, check_records};
