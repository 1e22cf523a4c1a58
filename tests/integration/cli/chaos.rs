//! `streamkeeper chaos`, with shell scripts as test suites. `tests/interop/explore.rs` has real applications.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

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
/// Sends twice after a failure.
const FLAWED_SEND: &str = r#"
    send() { echo book | "$0" produce orders -b "$bootstrap" 2>/dev/null; }
    send || { until send; do :; done; send; }
"#;
/// Defines `run_test NAME SCRIPT`, which announces a test as a fixture does.
const RUN_TEST: &str = r#"
    http=$(echo "$ready" | sed 's/.*"http":"\([^"]*\)".*/\1/')
    post() {
        bash -c 'exec 3<>"/dev/tcp/${0%:*}/${0##*:}"
            printf "POST /test/v1/$1 HTTP/1.0\r\nHost: $0\r\nContent-Length: ${#2}\r\n\r\n$2" >&3
            cat <&3' "$http" "$@" >/dev/null
    }
    run_test() {
        post tests "{\"name\":\"$1\"}"
        id=$((id + 1))
        if eval "$2"; then outcome=passed; else outcome=failed; fi
        post "tests/$id/end" "{\"outcome\":\"$outcome\"}"
        [ $outcome = passed ]
    }
"#;

struct Outcome {
    code: Option<i32>,
    stdout: String,
    stderr: String,
    dir: TempDir,
}

fn explore(options: &str, script: &[&str], variables: &[(&str, &str)]) -> Outcome {
    let binary = env!("CARGO_BIN_EXE_streamkeeper");
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut command = Command::new(binary);
    command.arg("chaos").args(options.split_whitespace()).args(["--", "sh", "-c", &script.join("\n"), binary]);
    command.envs(variables.iter().copied()).env("TMPDIR", dir.path());
    let output = command.current_dir(&dir).output().expect("the command starts");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Outcome { code: output.status.code(), stdout: text(&output.stdout), stderr: text(&output.stderr), dir }
}

impl Outcome {
    fn file(&self, name: &str) -> String {
        fs::read_to_string(self.dir.path().join(name)).expect("the file exists")
    }

    fn assert(&self, code: i32, parts: &[&str]) {
        let text = format!("{}{}", self.stderr, self.stdout);
        assert_eq!(self.code, Some(code), "{text}");
        for part in parts {
            assert!(text.contains(part), "{part:?} is missing in:\n{text}");
        }
    }
}

/// A script that copies an order to `bills` with `step`, in which `receive` reads, `bill` sends and `commit` commits.
fn billing(options: &str, step: &str) -> Outcome {
    let script = format!(
        r#"
        "$0" topics create bills -b "$bootstrap"
        post topics/orders/records '{{"records":[{{"value":"book"}}]}}'
        # The command commits no record that it could not print.
        receive() {{ commit | true; }}
        bill() {{ echo "${{1:-book}}" | "$0" produce bills -b "$bootstrap" --timeout 3000; }}
        commit() {{ "$0" consume orders -b "$bootstrap" --group billing -n 1; }}
        {step}
        [ "$("$0" consume bills -b "$bootstrap" | wc -l)" -eq 1 ]
        "#
    );
    explore(options, &[START, RUN_TEST, &script], &[])
}

#[test]
fn an_outage_finds_an_ignored_send_result() {
    billing("--outage 1m --jobs 2 --kinds abort", "receive; bill; commit").assert(
        1,
        &[
            "BROKEN the whole command",
            "With this fault, the whole command fails:",
            "It failed again in 2 of 2 replays, and passed 4 runs without faults.",
            "--replay 'Produce#1:outage=60000ms'\n",
        ],
    );
}

#[test]
fn an_incomplete_search_says_what_was_covered_and_what_was_not() {
    let outcome = explore("--runs 1 --kinds lost_response", &[START, SEND, SEND], &[]);
    outcome.assert(
        3,
        &[
            "INCOMPLETE the whole command",
            "By API: Produce 1.",
            "because the limit of --runs was reached",
            "The kinds that --kinds omits: error, delay, disconnect, crash, fence, abort, revoke,",
            "1 incomplete (2 runs",
        ],
    );
    explore("--kinds lost_response --seeds 0 --require-complete", &[START, SEND], &[])
        .assert(0, &["PASSED", " requests.\n  By API"]);
}

#[test]
fn a_test_that_also_fails_without_faults_is_flaky() {
    let passes_once = "mkdir passed || { echo 'no luck'; exit 1; }";
    explore("", &[START, SEND, passes_once], &[]).assert(3, &["FLAKY the whole command", "| no luck"]);
    explore("", &[START, SEND, "false"], &[]).assert(3, &["FAILING the whole command", "(3 runs"]);
}

#[test]
fn a_search_that_injects_nothing_is_no_pass() {
    explore("--kinds abort", &[START, SEND], &[]).assert(3, &["UNDECIDED", "Injected 0 of 0"]);
}

#[test]
fn a_suite_that_cannot_be_explored_gets_the_reason() {
    explore("", &["true"], &[]).assert(1, &["started no broker"]);
    explore("", &["echo syntax error; false"], &[]).assert(1, &["syntax error", "failed before any test"]);
    explore("", &[START], &[]).assert(1, &["no Kafka client sent a request"]);
    explore("", &["true"], &[("STREAMKEEPER_URL", "http://127.0.0.1:1")]).assert(1, &["STREAMKEEPER_URL is set"]);
    explore("--outage 11m", &["true"], &[]).assert(2, &["from 1ms to 10m"]);
    explore("--seeds 10", &["true"], &[]).assert(2, &["STREAMKEEPER_CHAOS=SEED"]);
    explore("--shard 0/2", &["true"], &[]).assert(2, &["K from 1 to N"]);
    explore("--accept missing.txt", &["true"], &[]).assert(2, &["missing.txt"]);
    explore("missing-program", &["true"], &[]).assert(1, &["cannot run \"missing-program\""]);
}

#[test]
fn a_finding_is_reported_for_ci_and_accepted_with_its_line() {
    let options = "--outage 1m --kinds fence --report-dir out";
    let send = format!("{SEND} --timeout 3000 || {{ echo '<lost> & gone'; false; }}");
    let undecided = explore(options, &[START, &send], &[]);
    undecided.assert(3, &["UNDECIDED", "the broker cannot see whether", r#"accept maybe_lost:orders test="""#]);
    let junit = undecided.file("out/junit.xml");
    assert!(
        junit.contains(r#"tests="1" failures="0" errors="1""#) && junit.contains("&lt;lost&gt; &amp; gone"),
        "{junit}"
    );
    assert!(undecided.file("out/failure-1.log").contains("<lost> & gone"));
    let report: Value = serde_json::from_str(&undecided.file("out/report.json")).expect("valid JSON");
    let line = r#"accept maybe_lost:orders test="""#;
    assert_eq!(report.pointer("/tests/0/findings/0/accept"), Some(&json!(line)), "{report}");

    let file = undecided.dir.path().join("accepted");
    let accepting = |text: &str| {
        fs::write(&file, text).expect("the file is written");
        explore(&format!("{options} --accept {}", file.display()), &[START, &send], &[])
    };
    let accepted = accepting(&format!("\u{feff}{line}\r\naccept lost:audit\r\nspare checker"));
    accepted.assert(0, &["ACCEPTED the whole command", "Line 2 matched no failure", "Line 3 spared no client"]);
    accepting("spare *").assert(1, &["spares every client"]);
}

#[cfg(unix)]
#[test]
fn a_signal_ends_the_suite_and_leaves_no_files() {
    use std::io::{BufRead, BufReader, Read};
    use std::process::Stdio;

    for (signal, code) in [("TERM", Some(3)), ("KILL", None)] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        // The suite inherits the pipe as descriptor 3, so the pipe ends only once the suite has.
        let script = r#"exec "$0" chaos -- sh -c 'echo started >&3; sleep 60; echo survived >&3' 3>&1"#;
        let mut command = Command::new("sh");
        command.args(["-c", script, env!("CARGO_BIN_EXE_streamkeeper")]).env("TMPDIR", dir.path());
        let mut chaos = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("the command starts");
        let mut pipe = BufReader::new(chaos.stdout.take().expect("stdout is piped"));
        let mut output = String::new();
        pipe.read_line(&mut output).expect("the pipe is readable");
        crate::support::send_signal(chaos.id(), signal);
        pipe.read_to_string(&mut output).expect("the pipe is readable");
        assert_eq!((output.as_str(), chaos.wait().expect("the command exits").code()), ("started\n", code));
        assert_eq!(fs::read_dir(&dir).expect("the directory exists").count(), 0);
    }
}

#[test]
fn a_failed_send_whose_input_is_committed_is_a_loss_whatever_the_output_says() {
    let parts = ["Produce#1:final_error", "Never retried", "UNKNOWN_SERVER_ERROR", "ended the search"];
    billing("--fail-fast", "receive; bill; commit").assert(1, &parts);
}

#[test]
fn a_consumer_that_may_have_nothing_to_do_with_a_failed_send_breaks_no_test() {
    let groupless_reader = r#""$0" consume orders -b "$bootstrap"; receive; bill; commit"#;
    for step in ["commit; bill || exit 1", "bill; commit", "receive; bill lamp; commit", groupless_reader] {
        billing("--kinds final_error", step).assert(3, &["UNDECIDED", "maybe_lost:bills"]);
    }
}

#[test]
fn a_failed_send_without_an_input_is_undecided() {
    for send in [SEND, &format!("{SEND} 2>/dev/null || true")] {
        explore("--kinds final_error", &[START, send, CHECK], &[])
            .assert(3, &["UNDECIDED", "accept maybe_lost:orders"]);
    }
}

#[test]
fn a_final_error_outlasts_a_few_retries_but_not_an_application_that_persists() {
    let dropped = billing("--kinds final_error", "receive; bill || bill || bill || bill; commit");
    dropped.assert(1, &["BROKEN", "Retried without success"]);
    billing("--kinds final_error", "receive; until bill; do :; done; commit").assert(0, &["PASSED"]);
}

#[test]
fn a_finding_is_named_while_the_search_continues_and_is_printed_once() {
    let outcome = explore("--kinds final_error,refuse,delay --runs 2", &[START, FLAWED_SEND, CHECK], &[]);
    outcome.assert(1, &["Injected 2 of"]);
    assert!(outcome.stderr.contains("the whole command is BROKEN by Produce#1:final_error"), "{}", outcome.stderr);
    assert_eq!((outcome.stderr + &outcome.stdout).matches("The broker saw").count(), 1);
    assert!(outcome.stdout.contains("The fault refuse, from which client"), "{}", outcome.stdout);
}

#[test]
fn a_fault_outside_the_tests_is_blamed_on_no_test() {
    let bill = r#"run_test bills 'echo bill | "$0" produce bills -b "$bootstrap" || true'"#;
    let check = format!("run_test orders '{CHECK}'");
    for (steps, place) in [
        ([FLAWED_SEND, bill, &check], "in the setup before bills."),
        ([bill, FLAWED_SEND, &check], "in the setup or teardown between bills and orders."),
        ([bill, FLAWED_SEND, CHECK], "in the teardown or setup after bills."),
    ] {
        let script = [&[START, r#""$0" topics create bills -b "$bootstrap""#, RUN_TEST], &steps[..]].concat();
        let parts = ["BROKEN the rest of the command", "PASSED bills", place, "--replay 'Produce#1:final_error'\n"];
        explore("--kinds final_error", &script, &[]).assert(1, &parts);
    }
}

#[test]
fn a_replay_finds_its_bug_at_another_request_and_tries_only_its_test() {
    let audit = r#"echo started | "$0" produce audit -b "$bootstrap" || true"#;
    let create = r#""$0" topics create audit -b "$bootstrap""#;
    let script = [START, RUN_TEST, create, audit, &format!("run_test audits '{audit}'"), FLAWED_SEND, CHECK];
    let replay = |options: &str| explore(&format!("--kinds delay --shard 1/9 --replay {options}"), &script, &[]);
    replay("Produce#1:final_error --near audits").assert(1, &["BROKEN", "--replay 'Produce#2:final_error'"]);
    replay("Produce#2:final_error --test audits").assert(0, &["PASSED audits", "\n1 passed ("]);
    replay("EndTxn#1:abort --test audits").assert(3, &["UNDECIDED audits"]);
    replay("Produce#1:final_error --test orders").assert(3, &["the test of --test did not run"]);
    replay("Produce#1:explode").assert(2, &["the fault must be one of"]);
}

#[test]
fn a_replay_has_no_verdict_if_a_check_is_skipped_or_fails_without_faults() {
    let replay = |steps: &[&str]| explore("--replay Produce#1:final_error", &[&[START, RUN_TEST], steps].concat(), &[]);
    replay(&[&format!("if {SEND}; then run_test orders '{CHECK}'; fi")]).assert(3, &["UNDECIDED", "was skipped"]);
    replay(&[SEND, "run_test orders false"]).assert(3, &["FAILING orders"]);
    replay(&[&format!("run_test orders '{SEND}'")]).assert(3, &["check --test"]);
}

#[test]
fn only_the_clients_of_an_application_must_use_its_address() {
    let search = |address: &str| {
        let script = format!(
            r#"
            http=$(echo "$ready" | sed 's/.*"http":"\([^"]*\)".*/\1/')
            echo "$bootstrap" >"address-$$"
            send='echo a | "$0" produce orders -b "$1"; echo b | "$0" produce orders -b {address}; touch "$3"; sleep 600'
            {{ until [ -e "sent-$$" ]; do sleep 0.05; done; {SEND} >/dev/null; }} |
                "$0" supervise --http "$http" -- sh -c "$send" "$0" "$bootstrap" "address-$$" "sent-$$"
            "#
        );
        explore("--kinds lost_response", &[START, &script], &[])
    };
    search(r#""$(cat "$2")""#).assert(3, &["INCOMPLETE", "did not use its application's address"]);
    // Other systems do not tell which process a connection belongs to.
    search(r#""$1""#).assert(if cfg!(target_os = "linux") { 0 } else { 3 }, &["Produce 3"]);
}

#[test]
fn gradle_runs_without_its_configuration_cache() {
    let outcome = explore("", &[r#"echo "$GRADLE_OPTS" >options"#], &[("GRADLE_OPTS", "-Xmx1g")]);
    assert_eq!(outcome.file("options"), "-Xmx1g -Dorg.gradle.configuration-cache=false\n");
}

#[test]
fn an_application_that_does_not_use_its_address_leaves_the_search_incomplete() {
    let idle = r#"true | "$0" supervise --http "$(echo "$ready" | sed 's/.*"http":"\([^"]*\)".*/\1/')" -- sleep 600"#;
    let outcome = explore("--kinds kill_app,lost_response", &[START, idle, SEND], &[]);
    outcome.assert(3, &["INCOMPLETE", "An application was never restarted"]);
}

#[test]
fn a_search_stops_an_application_at_a_read() {
    let application = r#"
        http=$(echo "$ready" | sed 's/.*"http":"\([^"]*\)".*/\1/')
        await_record() { for _ in $(seq 600); do grep -qs book "out-$$" && break; sleep 0.1; done; }
        read='echo start >>"$2"; "$0" consume orders -b "$1" --follow >>"$2"'
        { await_record; sleep 2; } | "$0" supervise --http "$http" -- sh -c "$read" "$0" "$bootstrap" "out-$$"
        [ "$(grep -c start "out-$$")" = 1 ]
    "#;
    let outcome = explore("--kinds stop_app --runs 2 --jobs 2", &[START, SEND, application], &[]);
    outcome.assert(1, &["BROKEN", "Fetch#1:stop_app_before_read", "*:stop_app"]);
}

#[test]
fn the_go_flags_of_the_user_are_kept() {
    use std::os::unix::fs::PermissionsExt;
    let tools = tempfile::tempdir().expect("a temporary directory");
    let go = tools.path().join("go");
    fs::write(&go, "#!/bin/sh\necho \"$GOFLAGS\" >flags\necho -tags=stored\n").expect("the file is written");
    fs::set_permissions(&go, fs::Permissions::from_mode(0o755)).expect("the file exists");
    let path = format!("{}:{}", tools.path().display(), std::env::var("PATH").expect("PATH is set"));
    for (variable, expected) in [("", "-tags=stored -count=1\n"), ("-race", "-race -count=1\n")] {
        let outcome = explore("", &[r#"echo "$GOFLAGS" >flags"#], &[("PATH", &path), ("GOFLAGS", variable)]);
        assert_eq!(outcome.file("flags"), expected);
    }

    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.args(["chaos", "--"]).arg(&go).env("GOFLAGS", "").env("TMPDIR", tools.path()).current_dir(&tools);
    command.output().expect("the command starts");
    let flags = fs::read_to_string(tools.path().join("flags")).expect("the file exists");
    assert_eq!(flags, "-tags=stored -count=1\n", "a `go` that is not on the PATH");
}
