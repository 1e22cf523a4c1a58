//! Runs the commands in the README and the docs as they are printed. The test changes only the addresses and the number
//! of torture rounds.

mod rust_fixture;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::json;

use crate::support::kafka::{Member, connect, create_topic};
use crate::support::tools::require;
use crate::support::{Launcher, Process, http};

const PAGES: &[&str] = &[
    "README.md",
    "docs/draft-dialect.md",
    "docs/faults.md",
    "docs/groups.md",
    "docs/topology-changes.md",
    "docs/operations.md",
    "docs/durability.md",
    "docs/schema-registry.md",
    "docs/settings.md",
    "docs/task-assignment.md",
    "docs/testing.md",
    "docs/tools.md",
    // This page must be last because its examples reset the broker.
    "docs/test-control.md",
];

/// Commands that contain one of these strings are skipped: other tests run them, or they need Kafka's tools, an
/// application or another broker.
const SKIP_MARKERS: &[&str] = &["cargo ", "STREAMKEEPER_", "#!/bin/sh", ".sh ", "java -jar"];

/// A documented command and the output shown for it.
#[derive(Debug)]
struct Example {
    location: String,
    command: String,
    shown_output: String,
}

impl Example {
    /// Compares the output of a command in the README, if it is the same in every run.
    fn assert_fixed_output(&self, printed: &str) {
        let is_introduction = self.location.starts_with("README.md:");
        let is_fixed =
            ["consume ", "topics create ", "groups describe "].iter().any(|name| self.command.contains(name));
        if is_introduction && is_fixed {
            assert_eq!(sorted_lines(printed), sorted_lines(&self.shown_output), "{}: {}", self.location, self.command);
        }
    }
}

/// Returns the lines that are not empty, sorted because partitions are read in any order.
fn sorted_lines(text: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = text.lines().map(str::trim_end).filter(|line| !line.is_empty()).collect();
    lines.sort_unstable();
    lines
}

/// Extracts the commands from a page: each `$ ` line of a `console` block, and each `sh` block as a whole.
fn examples(page: &str) -> Vec<Example> {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(page)).expect("the page exists");
    let mut examples: Vec<Example> = Vec::new();
    let mut block = "";
    for (line, number) in text.lines().zip(1..) {
        let example = |command: &str| Example {
            location: format!("{page}:{number}"),
            command: command.to_owned(),
            shown_output: String::new(),
        };
        match (block, line.strip_prefix("```")) {
            ("", Some(kind)) => {
                block = if kind.is_empty() { "text" } else { kind };
                if block == "sh" {
                    examples.push(example(""));
                }
            }
            (_, Some(_)) => block = "",
            ("sh", None) => examples.last_mut().expect("the block has an example").command.extend([line, "\n"]),
            ("console", None) => match (line.strip_prefix("$ "), examples.last_mut()) {
                (Some(command), _) => examples.push(example(command)),
                (None, Some(last)) => last.shown_output.extend([line, "\n"]),
                (None, None) => panic!("{page}:{number}: output without a command"),
            },
            _ => {}
        }
    }
    examples.retain(|example| !SKIP_MARKERS.iter().any(|marker| example.command.contains(marker)));
    examples
}

/// A working directory with the files that the docs refer to, and a broker for the commands to connect to.
struct Fixture {
    dir: tempfile::TempDir,
    server: Process,
}

impl Fixture {
    async fn new(settings: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let launcher = Launcher::on(&dir.path().join("test-broker"));
        let launcher = settings.iter().fold(launcher, |launcher, (key, value)| launcher.set(key, value));
        let launcher = launcher.argument("--schema-registry=127.0.0.1:0");
        let launcher = launcher.argument("--dev").argument("--test-control").quiet();
        let server = launcher.start();
        create_topic(&mut connect(server.bootstrap()).await, "orders", 3).await;
        let fixture = Self { dir, server };
        fs::create_dir_all(fixture.path("bin")).expect("the directory is created");
        let link = |name: &str| {
            let link = fixture.path("bin").join(name);
            std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_streamkeeper"), link).expect("the symlink is created");
        };
        link("streamkeeper");
        fs::write(fixture.path("server.properties"), "num.partitions=3\n").expect("the file is written");
        fs::write(fixture.path("clicks.txt"), "home\nbasket\n").expect("the file is written");
        fs::write(fixture.path("offsets.csv"), "orders,0,0\norders,1,0\norders,2,0\n").expect("the file is written");
        let prepared = fixture
            .run("streamkeeper groups import-offsets offsets.csv --group billing --bootstrap-server localhost:9092");
        assert!(prepared.status.success(), "{prepared:?}");
        fixture
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns a shell that runs `command` with the documented addresses replaced by those of the test broker.
    fn shell(&self, command: &str) -> Command {
        let add_bootstrap = |command: String, name: &str| {
            let invocation = format!("streamkeeper {name}");
            command.replace(&invocation, &format!("{invocation} --bootstrap-server {}", self.server.bootstrap()))
        };
        let command =
            ["topics", "produce", "consume", "groups --list"].into_iter().fold(command.to_owned(), add_bootstrap);
        let command = ["configs", "acls", "users"].into_iter().fold(command, add_bootstrap);
        let command = command
            .replace("localhost:9092", self.server.bootstrap())
            .replace("streamkeeper explain ", &format!("streamkeeper explain --http {} ", self.server.http()))
            .replace("streamkeeper history ", &format!("streamkeeper history --http {} ", self.server.http()))
            .replace("--rounds 100", "--rounds 1")
            .replace("127.0.0.1:9464", self.server.http())
            .replace("http://127.0.0.1:8081", &format!("http://{}", self.server.schema_registry()))
            .replace("127.0.0.1:8081", "127.0.0.1:0")
            .replace("curl ", "curl --silent --show-error --fail-with-body ");
        let path = std::env::var("PATH").unwrap_or_default();
        let mut shell = Command::new("sh");
        shell.args(["-ec", &command]).current_dir(&self.dir).env("HOME", self.dir.path());
        shell.env("PATH", format!("{}:{path}", self.path("bin").display())).env("STREAMKEEPER_LOG", "error");
        shell
    }

    fn run(&self, command: &str) -> Output {
        self.shell(command).output().expect("sh starts")
    }
}

#[tokio::test]
async fn documented_commands_work() {
    require(&["curl"]);
    let fixture = Fixture::new(&[]).await;
    let _member = Member::join(fixture.server.bootstrap(), "word-count", "m1", "orders").await;
    let examples: Vec<Example> = PAGES.iter().flat_map(|page| examples(page)).collect();
    assert!(examples.len() > 8, "too few examples were found: {examples:#?}");
    // The source of the documented import.
    let source = Launcher::on(&fixture.path("source")).argument("--schema-registry=127.0.0.1:0").quiet().start();
    let source_url = format!("http://{}", source.schema_registry());
    http::put(source.schema_registry(), "/mode/imported", r#"{"mode": "IMPORT"}"#).expect("the registry responds");
    http::post(source.schema_registry(), "/subjects/imported/versions", &json!({"schema": "\"int\"", "id": 100}));
    for example in &examples {
        let Example { location, command, shown_output } = example;
        let command = &command.replace("https://registry.example.com", &source_url);
        if let Some((variables, arguments)) = command.trim().split_once("streamkeeper serve") {
            let uses_free_ports = arguments.contains("127.0.0.1:0");
            let addresses = if uses_free_ports { "" } else { "--listen 127.0.0.1:0 --http 127.0.0.1:0" };
            let command = format!("exec env {variables} streamkeeper serve {addresses} {arguments}");
            let server = Process::spawn(&mut fixture.shell(&command));
            assert_eq!(server.terminate(), Some(0), "{location}: {command}");
            continue;
        }
        let error = shown_output.lines().find(|line| line.starts_with("streamkeeper: "));
        if error.is_some_and(|error| error.contains("line 3, column 3 (offset): 'x'")) {
            fs::write(fixture.path("offsets.csv"), "orders,0,0\norders,1,0\norders,2,x\n")
                .expect("the file is written");
        }
        let output = fixture.run(command);
        let printed = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.success(), error.is_none(), "{location}: {command}\n{printed}");
        assert!(error.is_none_or(|error| printed.contains(error)), "{location}: {command}\n{printed}");
        example.assert_fixed_output(&printed);
    }
}

#[test]
fn documented_rust_example_is_the_tested_one() {
    let (_header, code) = include_str!("rust_fixture.rs").split_once("\n\n").expect("the file has a header");
    let block = format!("```rust\n{code}```\n");
    assert!(include_str!("../../../docs/testing.md").contains(&block), "docs/testing.md should have:\n{block}");
}

/// This page has its own broker, because the other pages assume one without an authorizer.
#[tokio::test]
async fn documented_admin_commands_print_the_shown_output() {
    let authorizer = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let fixture = Fixture::new(&[authorizer, ("super.users", "User:ANONYMOUS")]).await;
    let examples = examples("docs/admin-tools.md");
    assert!(examples.len() > 8, "too few examples were found: {examples:#?}");
    for Example { location, command, shown_output } in &examples {
        let output = fixture.run(command);
        assert!(output.status.success(), "{location}: {output:?}");
        assert!(shown_output.is_empty() || output.stdout == shown_output.as_bytes(), "{location}: {output:?}");
    }
}
