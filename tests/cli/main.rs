//! The program as whoever starts it sees it: the ready line, settings, refusals, signals, explanations.

#[path = "../support/mod.rs"]
mod support;

mod addresses;
mod containers;
mod control;
mod disks;
mod ends;
mod examples;
mod explain;
mod imports;
mod lag;
mod logs;
mod metrics;
mod offline;
mod page;
mod pipes;
mod refusals;
mod settings;
mod snapshots;
mod top;
mod topics;
mod waits;

use std::process::Command;

/// Runs a command that is expected to be refused: exit code 1, nothing on stdout. Returns the one sentence on stderr.
fn refusal(command: &mut Command) -> String {
    let output = command.output().expect("the program starts");
    let told = String::from_utf8(output.stderr).expect("stderr is text");
    assert_eq!((output.status.code(), &*output.stdout), (Some(1), &b""[..]), "{told}");
    let sentence = told.strip_prefix("streamkeeper: ").and_then(|told| told.strip_suffix('\n'));
    let sentence = sentence.unwrap_or_else(|| panic!("not one sentence of the program: {told:?}"));
    assert!(!sentence.contains('\n'), "{told}");
    sentence.to_owned()
}
