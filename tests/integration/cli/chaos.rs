//! `streamkeeper chaos`, with shell scripts as test suites. `tests/interop/explore.rs` has real applications.

use std::process::Command;

/// Starts a broker, which exits with the script.
const START: &str = r#"
    mkfifo "ready-$$"
    "$0" serve --ephemeral --test-control --listen 127.0.0.1:0 --topic orders >"ready-$$" 2>/dev/null &
    read -r ready <"ready-$$"
    broker=$!
    trap 'kill $broker; wait $broker' EXIT
    bootstrap=$(echo "$ready" | sed 's/.*"bootstrap":"\([^"]*\)".*/\1/')
"#;
const SEND: &str = r#"echo book | "$0" produce orders -b "$bootstrap""#;
const CHECK: &str = r#"[ "$("$0" consume orders -b "$bootstrap")" = book ]"#;

struct Outcome {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

fn explore(options: &str, script: &[&str], variables: &[(&str, &str)]) -> Outcome {
    let binary = env!("CARGO_BIN_EXE_streamkeeper");
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut command = Command::new(binary);
    command.arg("chaos").args(options.split_whitespace()).args(["--", "sh", "-c", &script.join("\n"), binary]);
    let output = command.envs(variables.iter().copied()).current_dir(&dir).output().expect("the command starts");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Outcome { code: output.status.code(), stdout: text(&output.stdout), stderr: text(&output.stderr) }
}

impl Outcome {
    fn assert(&self, code: i32, parts: &[&str]) {
        let text = format!("{}{}", self.stderr, self.stdout);
        assert_eq!(self.code, Some(code), "{text}");
        for part in parts {
            assert!(text.contains(part), "{part:?} is missing in:\n{text}");
        }
    }
}

#[test]
fn an_outage_finds_an_ignored_send_result() {
    let ignored_send = format!("{SEND} --timeout 3000 || true");
    let outcome = explore("--outage 1m --jobs 2 --kinds fence --seeds 0", &[START, &ignored_send, CHECK], &[]);
    outcome.assert(
        1,
        &[
            "BROKEN the whole command",
            "The test fails with 1 fault:",
            "It failed again in 2 of 2 replays, and passed 4 runs without faults.",
            r#"POST /test/v1/chaos/replay {"faults":"Produce#1:outage=60000ms"}"#,
        ],
    );
}

#[test]
fn a_pass_says_what_was_covered_and_what_was_not() {
    let outcome = explore("--runs 1 --kinds lost_response", &[START, SEND, CHECK], &[]);
    outcome.assert(
        0,
        &[
            "PASSED the whole command",
            "By API: Produce 1.",
            "because the limit of --runs was reached",
            "The kinds that --kinds omits: error, delay, disconnect, crash, fence, abort.",
            "Set --outage",
            "1 passed (2 runs",
        ],
    );
}

#[test]
fn a_test_that_also_fails_without_faults_is_flaky() {
    let passes_once = "mkdir passed || { echo 'no luck'; exit 1; }";
    explore("", &[START, SEND, passes_once], &[]).assert(3, &["FLAKY the whole command", "| no luck"]);
}

#[test]
fn a_search_that_injects_nothing_is_no_pass() {
    explore("--kinds abort --seeds 0", &[START, SEND], &[]).assert(3, &["UNDECIDED", "Injected 0 of 0"]);
}

#[test]
fn a_suite_that_cannot_be_explored_gets_the_reason() {
    explore("", &["true"], &[]).assert(1, &["started no broker"]);
    explore("", &["echo syntax error; false"], &[]).assert(1, &["syntax error", "failed before any test"]);
    explore("", &[START], &[]).assert(1, &["no Kafka client sent a request"]);
    explore("", &["true"], &[("STREAMKEEPER_URL", "http://127.0.0.1:1")]).assert(1, &["STREAMKEEPER_URL is set"]);
    explore("--outage 11m", &["true"], &[]).assert(2, &["from 1ms to 10m"]);
}
