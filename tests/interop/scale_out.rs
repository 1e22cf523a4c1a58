//! An unmodified Streams application with `highly_available` grows from three to six processes, which are then restarted
//! one after the other. It ends balanced, and no active task is restored from the start of its changelog.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::collections::BTreeMap;
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use crate::polling::wait_until;
use crate::streams::JavaProcess;
use crate::support::{Launcher, Process, http};
use crate::toolchains::java;

const TASKS: usize = 12;
const THREADS: usize = 2;
const ACCEPTABLE_RECOVERY_LAG: i64 = 100;
const OLD: [&str; 3] = ["a", "b", "c"];
const NEW: [&str; 3] = ["d", "e", "f"];

struct Deployment {
    instances: BTreeMap<&'static str, JavaProcess>,
    server: Process,
    launcher: Launcher,
    dir: TempDir,
}

impl Deployment {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut launcher = Launcher::on(&dir.path().join("broker"))
            .argument("--dev")
            .set("group.streams.num.standby.replicas", "1")
            .set("group.streams.session.timeout.ms", "15000")
            .set("group.streams.acceptable.recovery.lag", &ACCEPTABLE_RECOVERY_LAG.to_string());
        for topic in ["orders", "counts"] {
            launcher = launcher.argument(format!("--topic={topic}:{TASKS}"));
        }
        Self { instances: BTreeMap::new(), server: launcher.start(), launcher, dir }
    }

    fn program(&self, mode: &str) -> Command {
        let mut program = java("4.4.0", "streamkeeper.CountingInstance");
        program.env("JDK_JAVA_OPTIONS", format!("-Djava.io.tmpdir={}", self.dir.path().display()));
        program.stdin(Stdio::piped()).args([mode, self.server.bootstrap()]);
        program
    }

    fn start(&mut self, name: &'static str) {
        let instance = JavaProcess::start(self.program("run").arg(name).arg(self.dir.path()));
        self.instances.insert(name, instance);
    }

    fn stop(&mut self, name: &str) {
        let Some(mut instance) = self.instances.remove(name) else { return };
        instance.close_stdin();
        assert_eq!(instance.exit_code(), Some(0));
    }

    fn crash_broker(self) -> Self {
        let port = self.server.port();
        self.server.kill();
        Self { server: self.launcher.clone().port(port).start(), ..self }
    }

    /// Polls the web UI's view of the group until `condition` holds for it.
    fn wait_until(&self, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let mut last_waits = Value::Null;
        wait_until(what, || {
            let (_, body) = http::get(self.server.http(), "/api/group?id=counter").expect("an HTTP response");
            let group: Value = serde_json::from_str(&body).ok()?;
            if last_waits != group["explanation"]["waits"] {
                last_waits = group["explanation"]["waits"].clone();
                println!("the group waits for {last_waits}");
            }
            condition(&group).then_some(group)
        })
    }

    /// Waits until no move is pending and all standbys have caught up, and checks the balance.
    fn settle(&self) {
        let group = self.wait_until("the group has settled", |group| {
            let explanation = &group["explanation"];
            let is_caught_up =
                |copy: &&Value| copy["restore"]["lag"].as_i64().is_some_and(|lag| lag <= ACCEPTABLE_RECOVERY_LAG);
            explanation["state"] == "Stable"
                && list(&explanation["waits"]).is_empty()
                && list(&explanation["members"]).len() == THREADS * self.instances.len()
                && copies(group, "standby").filter(is_caught_up).count() == TASKS
        });
        let members = list(&group["streams"]["members"]);
        let mut counts: BTreeMap<String, usize> =
            members.iter().map(|member| (member["process_id"].to_string(), 0)).collect();
        for copy in copies(&group, "active") {
            let member = &members[usize::try_from(copy["member"].as_u64().expect("an index")).expect("an index")];
            *counts.entry(member["process_id"].to_string()).or_default() += 1;
        }
        let share = TASKS / self.instances.len()..=TASKS.div_ceil(self.instances.len());
        assert!(counts.values().all(|count| share.contains(count)), "{counts:?}");
    }

    fn full_restores(&self) -> Vec<String> {
        let entries = std::fs::read_dir(self.dir.path()).expect("the directory exists");
        let names = entries.map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned());
        names.filter(|name| name.starts_with("from-start-")).collect()
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn copies<'a>(group: &'a Value, role: &'a str) -> impl Iterator<Item = &'a Value> {
    list(&group["streams"]["subtopologies"][0]["copies"]).iter().filter(move |copy| copy["role"] == role)
}

/// Calls `inject_fault` during the first warm-up of the scale-out.
fn scale_out_and_restart(inject_fault: impl FnOnce(Deployment) -> Deployment) {
    let mut deployment = Deployment::new();
    for name in OLD {
        deployment.start(name);
    }
    deployment.wait_until("all instances have joined", |group| {
        list(&group["explanation"]["members"]).len() == THREADS * OLD.len()
    });
    let mut feed = JavaProcess::start(&mut deployment.program("feed"));
    feed.wait_for("FED");
    deployment.settle();

    for name in NEW {
        deployment.start(name);
    }
    deployment.wait_until("a task warms up", |group| copies(group, "warmup").count() > 0);
    let mut deployment = inject_fault(deployment);
    deployment.settle();
    for name in OLD.into_iter().chain(NEW) {
        deployment.stop(name);
        deployment.start(name);
        deployment.settle();
    }
    assert_eq!(deployment.full_restores(), [""; 0]);
}

#[test]
#[ignore = "takes minutes; `.ci/run release` runs it"]
fn scale_out_and_rolling_restart_restore_no_active_task_from_the_start() {
    scale_out_and_restart(|deployment| deployment);
}

#[test]
#[ignore = "takes minutes; `.ci/run release` runs it"]
fn scale_out_survives_a_killed_instance() {
    scale_out_and_restart(|mut deployment| {
        drop(deployment.instances.remove(OLD[0]));
        deployment
    });
}

#[test]
#[ignore = "takes minutes; `.ci/run release` runs it"]
fn scale_out_survives_a_killed_broker() {
    scale_out_and_restart(Deployment::crash_broker);
}
