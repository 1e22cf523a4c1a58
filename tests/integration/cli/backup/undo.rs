//! `backup --list --number`, `restore --topic` and `restore --group`.

use serde_json::Value;

use super::{Host, with_address};
use crate::support::Process;
use crate::support::kafka::{Member, TxnProducer, commit_offsets, connect, delete_prefix, produce};

/// The committed records of a topic, without the fields that a restore changes.
fn records(host: &Host, broker: &Process, topic: &str) -> Vec<String> {
    let lines = host.run_at(broker, &format!("at consume {topic} --json --isolation-level read_committed"));
    let record = |line| {
        let record: Value = serde_json::from_str(line).expect("a line of JSON");
        ["partition", "timestamp", "key", "value", "headers"].map(|field| record[field].to_string()).join(" ")
    };
    let mut records: Vec<_> = lines.lines().map(record).collect();
    records.sort();
    records
}

fn offsets(host: &Host, broker: &Process, kind: &str, group: &str) -> String {
    let topics = if kind == "streams" { "--input-topic orders" } else { "--all-topics" };
    host.run_at(broker, &format!("at groups {kind} --export-offsets --group {group} {topics} --to-current"))
        .trim_end()
        .to_owned()
}

#[tokio::test]
async fn deleted_topic_comes_back_with_its_configs_and_offsets_and_other_topics_keep_newer_records() {
    let host = Host::new();
    let broker = host.launcher("data").start();
    let configs = "--config message.timestamp.type=LogAppendTime --config retention.ms=3600000";
    host.run_at(&broker, &format!("at topics create sales --partitions 3 {configs}"));
    // Partition 0 has deleted records at 0 and 1, plain ones at 2 and 3, aborted ones at 4 and 5, committed ones at 7 and
    // 8, an open transaction at 10 and a plain record at 11.
    let mut producer = TxnProducer::new(broker.bootstrap(), "writer").await;
    assert_eq!(produce(&mut producer.client, "sales", 0, 4).await.0, 0);
    delete_prefix(&mut producer.client, "sales", 0, 2).await;
    for is_commit in [false, true] {
        assert_eq!((producer.write("sales", 0, 2).await, producer.end(is_commit).await), (0, 0));
    }
    assert_eq!((producer.write("sales", 0, 1).await, produce(&mut producer.client, "sales", 0, 1).await.0), (0, 0));
    host.run_at(&broker, "printf 'k:v\\nt:\\n' | at produce sales -K : --tombstone --header h=1 --partition 1");
    commit_offsets(&mut producer.client, "billing", "sales", &[8, 1]).await;
    host.run_at(
        &broker,
        "at groups share --reset-offsets --group jobs --topic sales:0 --to-latest --execute; sk backup copies",
    );
    assert_eq!(producer.end(false).await, 0);
    let describe = "at configs describe topic sales";
    let before = records(&host, &broker, "sales");
    let configs = host.run_at(&broker, describe);

    host.assert_fails(&with_address(&broker, "at restore copies --topic sales"), "has not been deleted");
    host.run_at(&broker, "at topics delete sales; echo newer | at produce orders; sk backup copies");
    host.assert_fails(&with_address(&broker, "at restore copies --topic sales"), "backup 2 has no topic sales");
    let listed = host.run("sk backup --list copies --number 1 | tr -s ' ' | cut -d ' ' -f 1,3,4");
    assert!(listed.contains("\nsales 3 12\n") && listed.ends_with("\nbilling 2\njobs 1\n"), "{listed}");
    // A client has created the topic again, with one partition and other configs, and has committed in it.
    host.run_at(&broker, "at topics create sales --config retention.bytes=1");
    commit_offsets(&mut producer.client, "billing", "sales", &[0]).await;
    let report = host.run_at(&broker, "at restore copies --topic sales --number 1");
    assert!(report.contains(" with 7 records, numbered from offset 0\n"), "{report}");
    assert_eq!((records(&host, &broker, "sales"), host.run_at(&broker, describe)), (before.clone(), configs));
    assert_eq!(offsets(&host, &broker, "consumer", "billing"), "sales,0,3\nsales,1,1");
    assert_eq!(offsets(&host, &broker, "share", "jobs"), "sales,0,5");
    assert_eq!(host.read(&broker), "newer\n");

    commit_offsets(&mut producer.client, "billing", "sales", &[5, 2]).await;
    let report = host.run_at(&broker, "echo later | at produce sales; at restore copies --topic sales --number 1");
    assert!(report.contains("already has the 7 records") && report.contains("billing keeps its current offsets in 2"));
    assert_eq!(records(&host, &broker, "sales").len(), before.len() + 1);
    host.run_at(&broker, "at restore copies --group billing --number 1");
    assert_eq!(offsets(&host, &broker, "consumer", "billing"), "sales,0,3\nsales,1,1");
}

#[test]
fn restore_continues_a_partial_topic_but_never_mixes_with_other_records() {
    let host = Host::new();
    let broker = host.launcher("data").start();
    let produce = |values: &str, topic: &str| {
        format!(
            "for n in {values}; do echo \"{{\\\"value\\\":\\\"$n\\\",\\\"timestamp\\\":1000}}\"; done | at produce {topic} --json"
        )
    };
    host.run_at(&broker, &format!("{}; sk backup copies; at topics delete orders", produce("1 2 3", "orders")));
    host.run_at(&broker, &format!("{}; {}", produce("9", "orders"), produce("1 2", "partial")));
    host.assert_fails(
        &with_address(&broker, "at restore copies --topic orders"),
        "has, or had, other records than the backup",
    );
    assert_eq!(host.read(&broker), "9\n");
    let report = host.run_at(&broker, "at restore copies --topic orders --as partial; at consume partial");
    assert!(report.starts_with("raised retention.ms of partial to "), "the records are from 1970: {report}");
    assert!(report.ends_with("with 3 records, at their original offsets\n1\n2\n3\n"), "{report}");
}

#[tokio::test]
async fn group_gets_its_offsets_back_once_it_has_no_members() {
    let host = Host::new();
    let broker = host.launcher("data").start();
    host.run_at(&broker, "for topic in orders gone purged; do seq 5 | at produce $topic; done");
    let mut client = connect(broker.bootstrap()).await;
    delete_prefix(&mut client, "purged", 0, 5).await;
    for topic in ["orders", "gone", "purged"] {
        commit_offsets(&mut client, "billing", topic, &[2]).await;
    }
    host.run_at(&broker, "sk backup copies; at groups consumer --delete --group billing; at topics delete gone purged");
    host.run_at(&broker, "echo other | at produce gone; echo other | at produce purged");
    let member = Member::join(broker.bootstrap(), "billing", "member", "orders").await;
    let refused = host.run_at(&broker, "! at restore copies --group billing 2>&1");
    assert!(refused.contains("skipped the offsets in topic gone") && refused.contains("has members"), "{refused}");
    member.leave().await;
    assert_eq!(
        host.run_at(&broker, "at restore copies --group billing"),
        "set the offset of group billing in orders-0 to 2\n"
    );
    assert_eq!(offsets(&host, &broker, "streams", "billing"), "orders,0,2");
    delete_prefix(&mut client, "orders", 0, 3).await;
    let report = host.run_at(&broker, "at restore copies --group billing --topic orders 2>&1");
    assert!(report.contains("no longer has offset 2") && report.ends_with("in orders-0 to 3\n"), "{report}");
    host.assert_fails("sk restore copies --group nobody", "backup 1 has no offsets of group nobody");
}
