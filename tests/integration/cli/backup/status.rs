//! What a broker knows about its backups and about having been restored.

use serde_json::json;

use super::{Host, Session, TOKEN, metric};
use crate::support::kafka::{commit_offsets, connect};
use crate::support::{Process, http};

#[test]
fn failed_backup_shows_in_the_metrics_until_one_succeeds() {
    let host = Host::new();
    let status =
        |broker: &Process| ["backup_enabled", "backup_failed", "backup_failures_total"].map(|it| metric(broker, it));
    let remote = host.launcher("data").set("http.backup.enable", "true").set("http.token", TOKEN).start();
    let headers = [("Host", "x"), ("Authorization", &*format!("Bearer {TOKEN}"))];
    let (_, metrics) = http::send(remote.http(), "GET", "/metrics", &headers, "").expect("metrics are served");
    assert!(metrics.contains("\nstreamkeeper_backup_enabled 1\n"));
    remote.kill();

    let broker = host.launcher("data").start();
    assert_eq!(status(&broker), [0, 0, 0]);
    host.assert_fails("mkdir photos; touch photos/cat; sk backup photos", "is not empty");
    assert_eq!(status(&broker), [1, 1, 1]);
    host.run("sk backup copies");
    assert_eq!(status(&broker), [1, 0, 1]);

    let abandoned = Session::begin(&host, &broker);
    host.run("sk backup copies");
    abandoned.request("DELETE", "");
    assert_eq!(status(&broker), [1, 0, 2], "the retry began later, and has succeeded");

    Session::begin(&host, &broker);
    broker.kill();
    let broker = host.launcher("data").start();
    assert_eq!(status(&broker), [1, 1, 0], "a crash during a backup is a failure");
    host.run("printf x | dd of=copies/states/1.lz4 conv=notrunc; sk backup copies");
    assert_eq!((status(&broker), metric(&broker, "backup_corrupt_files_total")), ([1, 0, 0], 1));
}

#[tokio::test]
async fn restored_broker_keeps_expired_records_and_offsets_for_a_day() {
    let host = Host::new();
    let broker = host.launcher("data").start();
    host.write(&broker, "orders", "one");
    host.write(&broker, "changed", "one");
    commit_offsets(&mut connect(broker.bootstrap()).await, "billing", "orders", &[1]).await;
    host.run("sk backup copies; sk restore copies from-backup");
    assert_eq!(broker.terminate(), Some(0));
    host.run(
        "sk dump data >all.dump; sk restore all.dump from-dump; cp -r from-backup released; rm released/RETENTION_HOLD",
    );

    let has_both_after = |broker: &Process, hours: u64| {
        assert_eq!(http::post(broker.http(), "/test/v1/clock", &json!({ "advance_ms": hours * 3_600_000 })).0, 200);
        (host.read(broker) == "one\n", host.run_at(broker, "at groups --list").contains("billing"))
    };
    for (dir, is_held) in [("from-backup", true), ("from-dump", true), ("released", false)] {
        let launcher = host.launcher(dir).set("log.retention.hours", "1").set("offsets.retention.minutes", "1");
        let broker = launcher.set("test.control.enable", "true").start();
        host.run_at(&broker, "echo x | at produce created; at configs set topic changed retention.ms=5");
        host.run_at(&broker, "at configs set topic orders retention.ms=7200000");
        assert_eq!(has_both_after(&broker, 23), (is_held, is_held), "{dir}");
        assert_eq!(host.run_at(&broker, "at consume created changed"), "", "{dir}");
        assert_eq!(has_both_after(&broker, 2), (false, false), "{dir}");
    }
}
