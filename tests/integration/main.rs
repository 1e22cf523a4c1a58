//! Integration tests that need only Rust and a C compiler. They form one binary, so they link once and share the test
//! threads.

#[path = "../support/mod.rs"]
mod support;

/// A sample request for every API and version, shared with the unit tests.
#[path = "../../src/protocol/samples/mod.rs"]
#[allow(dead_code, reason = "some samples are used only by the unit tests")]
mod samples;

mod authorization;
mod cli;
mod crash;
mod gateway;
mod library;
mod logs;
mod offsets_topic;
mod protocol;
mod registry;
mod settings;
mod tools;

use streamkeeper::protocol::{StrBytes, apis, message, messages};
