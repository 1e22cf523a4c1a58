//! Tests that need system tools: openssl, keytool, Prometheus, tmux, faketime, fakeroot, curl, strace and mount
//! namespaces.
//!
//! Plain `cargo test` skips them, so run `cargo test --test system`. If a tool is missing, the test fails and names the
//! package to install.

#[path = "../support/mod.rs"]
mod support;

/// A sample request for every version of every API, shared with the unit tests.
#[path = "../../src/protocol/samples/mod.rs"]
#[allow(dead_code, reason = "only the unit tests use the remaining items")]
mod samples;

mod authentication;
mod backups;
mod clock;
mod decompression;
mod disks;
mod doc_examples;
mod ephemeral;
mod failed_reads;
mod large_requests;
mod memory;
mod owner;
mod process_limits;
mod prometheus;
mod terminal;
mod torture;
mod watchdog;

// `samples` imports these from its parent.
use streamkeeper::protocol::{StrBytes, apis, message, messages};
