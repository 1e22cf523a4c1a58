//! Python stream processing libraries (Quix Streams and Faust), which create their own changelog topics to store state.

use std::process::Child;

use tempfile::TempDir;

use crate::cli::run_tool;
use crate::polling::wait_until;
use crate::support::{Launcher, Process, http};
use crate::toolchains::python_stream_app;

const WORDS: [&str; 4] = ["honey", "lemon", "milk", "tea"];
/// Number of times each word is produced in each phase of the scenario.
const REPEATS: usize = 10;

/// A word count application, started in an empty directory without local state. Killed when dropped.
struct Application {
    process: Child,
    dir: TempDir,
}

impl Application {
    /// Starts the application and waits until it creates the file `ready`.
    fn start(program: &str, server: &Process) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let process =
            python_stream_app(program).arg(server.bootstrap()).current_dir(&dir).spawn().expect("python starts");
        let application = Self { process, dir };
        wait_until("the application is ready", || application.dir.path().join("ready").exists().then_some(()));
        application
    }

    fn stop(mut self) {
        crate::support::send_signal(self.process.id(), "TERM");
        self.process.wait().expect("the application exits");
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Produces the words for phase `phase`, starting at 1. Checks that the output topic has every count so far exactly
/// once and in order.
fn write_and_check(server: &Process, phase: usize) {
    run_tool(
        server,
        "produce words --key-separator =",
        &WORDS.map(|word| format!("{word}={word}\n")).concat().repeat(REPEATS),
    );
    let records = format!("/topics/counts/wait?records={}", phase * REPEATS * WORDS.len());
    for path in [&records, "/groups/count/wait?for=caught-up"] {
        let (status, response) = http::json(server.http(), "GET", &format!("{path}&timeout_ms=180000"), "");
        assert_eq!(status, 200, "in phase {phase}: {response}");
    }
    let counts = run_tool(server, "consume counts --key-separator =", "");
    for word in WORDS {
        let actual: Vec<&str> = counts.lines().filter(|line| line.starts_with(word)).collect();
        let expected: Vec<String> = (1..=phase * REPEATS).map(|count| format!("{word}={count}")).collect();
        assert_eq!(actual, expected, "in phase {phase}");
    }
}

fn check_broker_crash_and_changelog_restore(program: &str) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let start = Launcher::on(dir.path()).argument("--dev").argument("--topic=words:2").argument("--topic=counts:2");
    let server = start.start();
    let application = Application::start(program, &server);
    write_and_check(&server, 1);

    let port = server.port();
    server.kill();
    let server = start.port(port).start();
    write_and_check(&server, 2);

    application.stop();
    let _replacement = Application::start(program, &server);
    write_and_check(&server, 3);
}

#[test]
fn quix_streams() {
    check_broker_crash_and_changelog_restore("count_quix.py");
}

#[test]
fn faust() {
    check_broker_crash_and_changelog_restore("count_faust.py");
}
