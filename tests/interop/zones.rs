//! An unmodified Streams application runs in three zones, and one zone stops. With `rack.aware.assignment.tags`, the
//! other zones have a standby of each of its tasks, so no task is restored from the start of its changelog.

use crate::streams::JavaProcess;
use crate::support::Launcher;
use crate::toolchains::java;

/// The zone of each instance. The first zone stops.
const EQUAL_ZONES: &str = "a,a,b,b,c,c";
/// The first zone has most of the instances. Standbys that are merely balanced cannot all be outside it.
const UNEQUAL_ZONES: &str = "a,a,a,b,c";

/// Stops a zone. Returns the number of tasks that were restored from the start.
fn stop_zone(assignor: &str, tags: &str, zones: &str) -> u64 {
    let mut program = java("4.4.0", "streamkeeper.ZoneOutage");
    // The application's state directories go here too.
    let dir = tempfile::tempdir().expect("a temporary directory");
    program.env("JDK_JAVA_OPTIONS", format!("-Djava.io.tmpdir={}", dir.path().display()));
    let server = Launcher::ephemeral(dir.path())
        .argument("--dev")
        .set("group.streams.assignors", assignor)
        .set("group.streams.num.standby.replicas", "1")
        .set("group.streams.rack.aware.assignment.tags", tags)
        .set("group.streams.acceptable.recovery.lag", "100")
        .set("group.streams.min.task.offset.interval.ms", "100")
        .set("group.streams.task.offset.interval.ms", "500")
        .start();
    let mut application = JavaProcess::start(program.args([server.bootstrap(), zones]));
    let line = application.wait_for("OUTAGE");
    let from_start = line.split_whitespace().find_map(|word| word.strip_prefix("from_start="));
    from_start.and_then(|count| count.parse().ok()).expect("a count")
}

fn check_tags_prevent_restores(assignor: &str) {
    assert_eq!(stop_zone(assignor, "zone", EQUAL_ZONES), 0);
    assert_eq!(stop_zone(assignor, "zone", UNEQUAL_ZONES), 0);
    assert_ne!(stop_zone(assignor, "", UNEQUAL_ZONES), 0, "without tags, some task loses all of its replicas");
}

#[test]
#[ignore = "takes minutes; `.ci/run release` runs it"]
fn sticky_assignor_keeps_a_standby_in_another_zone() {
    check_tags_prevent_restores("sticky");
}

#[test]
#[ignore = "takes minutes; `.ci/run release` runs it"]
fn highly_available_assignor_keeps_a_standby_in_another_zone() {
    check_tags_prevent_restores("highly_available");
}
