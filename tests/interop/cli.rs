//! Runs the command-line tools against a broker.

use std::io::Write;
use std::process::{Command, Stdio};

use crate::support::Process;

/// Runs `streamkeeper` with these space-separated arguments, which must succeed, and returns its stdout.
pub fn run_tool(server: &Process, arguments: &str, input: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.args(arguments.split(' ')).args(["--bootstrap-server", server.bootstrap()]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the tool starts");
    child.stdin.take().expect("stdin is piped").write_all(input.as_bytes()).expect("the tool reads stdin");
    let output = child.wait_with_output().expect("the tool exits");
    assert!(output.status.success(), "{arguments}: {}", output.status);
    String::from_utf8(output.stdout).expect("the output is UTF-8")
}
