//! Output that cannot be written. The reader of a pipe may exit at any time, as with `| head`, which is not an error.
//! A full disk is.

use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::support::kafka::{Member, commit_offsets, connect, create_topic, produce};
use crate::support::{Launcher, Process, command_named};

/// Every way in which a command prints to stdout. `BOOTSTRAP` and `HTTP` stand for the addresses of a running broker.
const COMMANDS: &[&str] = &[
    "streamkeeper --help",
    "streamkeeper --version",
    "streamkeeper help serve",
    "streamkeeper man",
    "streamkeeper completions bash",
    "streamkeeper topics -b BOOTSTRAP",
    "streamkeeper topics -b BOOTSTRAP --output json",
    "streamkeeper topics offsets -b BOOTSTRAP",
    "streamkeeper consume orders -b BOOTSTRAP",
    "streamkeeper groups --list -b BOOTSTRAP",
    "streamkeeper groups consumer --export-offsets --group billing --all-topics --to-current -b BOOTSTRAP",
    "streamkeeper groups reset-application billing --dry-run -b BOOTSTRAP",
    "streamkeeper configs describe topic orders -b BOOTSTRAP",
    "streamkeeper users list -b BOOTSTRAP",
    "streamkeeper explain word-count --http HTTP",
    "streamkeeper explain billing --wait empty --http HTTP",
    "streamkeeper top --http HTTP",
    "streamkeeper health --http HTTP",
    "streamkeeper backup backups --data-dir running",
    "streamkeeper backup backups --list",
    "streamkeeper verify backups",
    "streamkeeper restore backups restored",
    "streamkeeper verify restored",
    "streamkeeper inspect restored",
    "streamkeeper dump restored",
    "streamkeeper compact restored",
    "kafka-topics --version",
    "kafka-cluster api-versions -b BOOTSTRAP",
];

/// A broker with a record and two groups, and the working directory of the commands.
struct Host {
    server: Process,
    dir: TempDir,
}

impl Host {
    async fn start() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let server = Launcher::on(&dir.path().join("running")).argument("--dev").quiet().start();
        let mut client = connect(server.bootstrap()).await;
        create_topic(&mut client, "orders", 1).await;
        assert_eq!(produce(&mut client, "orders", 0, 1).await.0, 0);
        commit_offsets(&mut client, "billing", "orders", &[1]).await;
        Member::join(server.bootstrap(), "word-count", "m1", "orders").await;
        Self { server, dir }
    }

    fn command(&self, line: &str) -> Command {
        let line = line.replace("BOOTSTRAP", self.server.bootstrap()).replace("HTTP", self.server.http());
        let mut words = line.split(' ');
        let mut command = command_named(words.next().expect("a program name"));
        command.args(words).current_dir(&self.dir).env("STREAMKEEPER_LOG", "error");
        command
    }

    /// [`COMMANDS`], and `--help` of every subcommand.
    fn command_lines() -> Vec<String> {
        let names = super::command_tree::subcommands("");
        let mut lines: Vec<String> = names.iter().map(|name| format!("streamkeeper {name} --help")).collect();
        lines.extend(COMMANDS.iter().map(|line| (*line).to_owned()));
        lines
    }

    /// Returns the exit code and stderr.
    fn run(&self, line: &str, stdout: impl Into<Stdio>) -> (Option<i32>, String) {
        let output = self.command(line).stdout(stdout).output().expect("the binary starts");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

/// A pipe whose reader has already exited.
pub(super) fn closed_pipe() -> std::io::PipeWriter {
    std::io::pipe().expect("a pipe").1
}

#[tokio::test]
async fn every_command_exits_quietly_when_stdout_is_closed() {
    let host = Host::start().await;
    for line in Host::command_lines() {
        assert_eq!(host.run(&line, closed_pipe()), (Some(0), String::new()), "{line}");
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn every_command_fails_when_stdout_is_full() {
    let host = Host::start().await;
    let full = || std::fs::File::options().write(true).open("/dev/full").expect("Linux has /dev/full");
    let mut lines = Host::command_lines();
    lines.push("streamkeeper serve --data-dir new --listen 127.0.0.1:0 --http 127.0.0.1:0".to_owned());
    for line in lines {
        let (code, stderr) = host.run(&line, full());
        assert_eq!((code, stderr.lines().count()), (Some(1), 1), "{line}: {stderr}");
        assert!(stderr.contains("cannot write to stdout: No space left on device"), "{line}: {stderr}");
    }
    // An incomplete archive is useless, so a closed pipe is an error too.
    for stdout in [Stdio::from(full()), closed_pipe().into()] {
        let (code, stderr) = host.run("streamkeeper backup - --data-dir running", stdout);
        assert!(code == Some(1) && stderr.contains("cannot write the archive"), "{stderr}");
    }
}

#[tokio::test]
async fn server_keeps_running_when_stderr_is_closed() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut command = Launcher::on(dir.path()).command();
    let mut server = Process::spawn(command.stderr(Stdio::piped()).env("STREAMKEEPER_LOG", "trace"));
    drop(server.take_stderr());
    // At trace level, every request is logged.
    create_topic(&mut connect(server.bootstrap()).await, "orders", 1).await;
    create_topic(&mut connect(server.bootstrap()).await, "others", 1).await;
    assert_eq!(server.terminate(), Some(0));
}
