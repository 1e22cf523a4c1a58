//! `backup --list --number`, `restore --topic` and `restore --group`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Host, with_address};
use crate::support::kafka::{Member, TxnProducer, commit_offsets, connect, delete_prefix, produce};
use crate::support::{Process, http};

/// The committed records of a topic, without the fields that a restore changes.
pub(super) fn records(host: &Host, broker: &Process, topic: &str) -> Vec<String> {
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
    let report = host.run_at(&broker, "at restore copies --topic sales --number 1 2>&1");
    assert!(report.contains("config retention.bytes (1 on the broker, not set in the backup)"), "{report}");
    assert!(report.contains("changes from LogAppendTime to CreateTime"), "{report}");
    assert!(report.contains(" with 7 records, numbered from offset 0\n"), "{report}");
    assert_eq!((records(&host, &broker, "sales"), host.run_at(&broker, describe)), (before.clone(), configs));
    assert_eq!(offsets(&host, &broker, "consumer", "billing"), "sales,0,3\nsales,1,1");
    assert_eq!(offsets(&host, &broker, "share", "jobs"), "sales,0,5");
    assert_eq!(host.read(&broker), "newer\n");

    commit_offsets(&mut producer.client, "billing", "sales", &[5, 2, 0]).await;
    let repeat = with_address(&broker, "at restore copies --topic sales --number 1");
    host.write(&broker, "sales", "later");
    host.assert_fails(&repeat, "these groups have other offsets in it: billing.");
    assert_eq!(offsets(&host, &broker, "consumer", "billing"), "sales,0,5\nsales,1,2\nsales,2,0");
    assert_eq!(records(&host, &broker, "sales").len(), before.len() + 1);
    let report = host.run_at(&broker, "at restore copies --group billing --number 1");
    assert!(report.contains("deleted the offset 0 of group billing in sales-2"), "{report}");
    assert!(host.run(&repeat).contains("already has the 7 records"));
    assert_eq!(offsets(&host, &broker, "consumer", "billing"), "sales,0,3\nsales,1,1");
}

#[test]
fn restore_continues_a_partial_topic_but_never_mixes_with_other_records() {
    let host = Host::new();
    let broker = host.launcher("data").start();
    let produce = |values: &str, topic: &str| {
        format!(
            "for n in {values}; do echo \"{{\\\"value\\\":\\\"$n\\\",\\\"timestamp\\\":1000}}\"; done | at produce {topic} --json --ignore-retention"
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
    assert!(report.starts_with("suspended the retention of partial "), "the records are from 1970: {report}");
    assert!(report.ends_with("with 3 records, at their original offsets\n1\n2\n3\n"), "{report}");
}

#[test]
fn restore_stops_if_the_backup_becomes_unreadable_and_continues_once_it_is_back() {
    let host = Host::new();
    let broker = host.launcher("data").set("test.control.enable", "true").start();
    host.run_at(&broker, "seq 3 | at produce orders; sk backup copies; at topics delete orders");
    // This holds the restore after its checks, and before its first record.
    let fault = json!({"api": "InitProducerId", "times": 100_000, "error": "COORDINATOR_LOAD_IN_PROGRESS"});
    assert_eq!(http::post(broker.http(), "/test/v1/faults", &fault).0, 200);
    let restore = with_address(&broker, "at restore copies --topic orders");
    std::thread::scope(|scope| {
        let failure = scope.spawn(|| host.assert_fails(&restore, "become unreadable since they were checked"));
        while !host.run_at(&broker, "at topics list").contains("orders") && !failure.is_finished() {}
        host.run("mv copies/logs away");
        let cleared = http::send(broker.http(), "DELETE", "/test/v1/faults", &[("Host", "localhost")], "");
        assert_eq!(cleared.expect("a response").0, 200);
    });
    host.run(&format!("mv away copies/logs; {restore}"));
    assert_eq!(host.read(&broker), "1\n2\n3\n");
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
    assert!(refused.contains("purged, which has been created again and has no record in common"), "{refused}");
    let refused = host.run_at(&broker, "at topics delete gone; ! at restore copies --topic gone 2>&1");
    assert!(refused.contains("has members") && refused.contains("under another name, pass --as"), "{refused}");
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

#[test]
fn printed_steps_keep_the_old_and_the_new_records_of_a_topic_that_a_producer_has_created_again() {
    let host = Host::new();
    let broker = host.launcher("data").start();
    host.run_at(&broker, "at topics create sales --partitions 3; seq -f '%g:old' 9 | at produce sales -K :");
    host.run_at(&broker, "sk backup copies; at topics delete sales; seq -f '%g:new' 9 | at produce sales -K :");
    let restore = with_address(&broker, "at restore copies --topic sales");
    let error = host.run(&format!("! ({restore}) 2>&1"));
    let steps: Vec<_> = error.split('`').skip(1).step_by(2).map(|step| step.replace("streamkeeper ", "sk ")).collect();
    assert_eq!(steps.len(), 3, "{error}");
    host.run(&format!("{}; {}; {restore}; {}", steps[0], steps[1], steps[2]));

    let mut by_key = BTreeMap::<String, Vec<_>>::new();
    for line in host.run_at(&broker, "at consume sales --json").lines() {
        let record: Value = serde_json::from_str(line).unwrap();
        by_key.entry(record["key"].to_string()).or_default().push(record);
    }
    assert_eq!(by_key.len(), 9);
    for records in by_key.values() {
        assert_eq!(records.iter().map(|record| &record["value"]).collect::<Vec<_>>(), ["old", "new"]);
        assert_eq!(records[0]["partition"], records[1]["partition"]);
    }
}

#[test]
fn restore_on_another_host_keeps_the_retention_of_the_properties_file() {
    let host = Host::new();
    let source = host.launcher("data").set("log.retention.hours", "-1").start();
    host.run_at(&source, r#"echo '{"value":"old","timestamp":1}' | at produce orders --json; sk backup copies"#);
    let report = host.run("sk restore copies kept; sk restore copies chosen");
    assert!(report.contains("\nkept log.retention.ms=-1, which applies unless"), "{report}");

    let launcher = |dir| host.launcher(dir).set("test.control.enable", "true");
    let other = launcher("other").set("log.cleanup.policy", "compact,delete").start();
    let report = host.run_at(&other, "at restore copies --topic orders");
    assert!(report.starts_with("set cleanup.policy=delete for topic orders"), "{report}");
    assert!(report.contains("\nset retention.ms=-1 for topic orders"), "{report}");
    assert_eq!(host.run_at(&other, "at restore copies --topic orders 2>&1 >/dev/null"), "");
    launcher("kept").start().terminate();
    let chosen = launcher("chosen").set("log.retention.hours", "168").start();
    for (broker, left) in [(other, "old\n"), (launcher("kept").start(), "old\n"), (chosen, "")] {
        advance_hours(&broker, 25);
        assert_eq!(host.read(&broker), left);
    }
}

fn advance_hours(broker: &Process, hours: u64) {
    assert_eq!(http::post(broker.http(), "/test/v1/clock", &json!({ "advance_ms": hours * 3_600_000 })).0, 200);
}

#[test]
fn expired_records_are_held_for_a_day_unless_the_disk_is_nearly_full() {
    let host = Host::new();
    let broker = host.launcher("data").set("test.control.enable", "true").start();
    host.run_at(
        &broker,
        r#"echo '{"value":"old","timestamp":1}' | at produce orders --json --ignore-retention; sk backup copies"#,
    );
    host.run_at(&broker, "for name in held released; do at restore copies --topic orders --as $name; done");
    let configs = host.run_at(&broker, "at configs describe topic held");
    assert!(configs.contains("retention.hold.until") && !configs.contains("retention.ms"), "{configs}");
    host.run_at(&broker, "at configs set topic held retention.hold.until=9000000000000");
    for (hours, left) in [(23, "old\nold\n"), (2, "old\n")] {
        advance_hours(&broker, hours);
        assert_eq!(host.run_at(&broker, "at consume held released"), left);
    }

    broker.kill();
    let full = host.launcher("data").set("disk.free.min.bytes", "1000000000000000");
    let broker = full.set("test.control.enable", "true").start();
    advance_hours(&broker, 1);
    assert_eq!(host.run_at(&broker, "at consume held"), "");
}

#[test]
fn holds_count_running_time() {
    let host = Host::new();
    let launcher = |dir| host.launcher(dir).set("test.control.enable", "true");
    let broker = launcher("data").start();
    let old = r#"echo '{"value":"old","timestamp":1}' | at produce orders --json --ignore-retention"#;
    host.run_at(&broker, &format!("{old}; sk backup copies; sk restore copies restored; at topics delete orders"));
    host.run_at(&broker, "at restore copies --topic orders");
    for (dir, broker) in [("data", broker), ("restored", launcher("restored").start())] {
        advance_hours(&broker, 20);
        assert_eq!(broker.terminate(), Some(0));
        // The restart sets the wall clock back by those 20 hours.
        let broker = launcher(dir).start();
        for (hours, left) in [(3, "old\n"), (2, "")] {
            advance_hours(&broker, hours);
            assert_eq!(host.read(&broker), left, "{dir}");
        }
    }
}

#[test]
fn restore_is_refused_before_the_first_write() {
    let host = Host::new();
    let launcher = |dir| host.launcher(dir).set("schema.registry.listen", "127.0.0.1:0");
    let write = |broker: &Process, schema: &str| {
        let registry = broker.schema_registry();
        let body = json!({"schema": json!(schema).to_string()});
        assert_eq!(http::post(registry, &format!("/subjects/{schema}s-value/versions"), &body).0, 200);
        host.run_at(broker, &format!("echo 7 | at produce {schema}s --schema-registry {registry}"));
    };
    let source = launcher("data").start();
    write(&source, "int");
    host.run_at(&source, "printf '%050000d' 0 | at produce orders; sk backup copies");

    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let target = launcher("other").set("socket.request.max.bytes", "50000").set("authorizer.class.name", authorizer);
    let target = target.set("allow.everyone.if.no.acl.found", "true").set("http.anonymous.enable", "true").start();
    write(&target, "long");
    host.run_at(&target, "at topics create locked; at acls --add --allow-principal 'User:*' --topic locked --operation Read --operation AlterConfigs");
    host.run_at(&target, "at acls --add --allow-principal User:other --topic hidden --operation All");
    host.run_at(&target, "at acls --add --allow-principal 'User:*' --topic visible --cluster --operation Describe --operation DescribeConfigs");
    let free_bytes = host.run("df -Pk . | awk 'NR == 2 { print $4 }'").trim().parse::<u64>().unwrap() * 1024;
    let tight = launcher("tight").set("disk.free.min.bytes", &(free_bytes / 5 * 4).to_string()).start();
    for (broker, options, reason) in [
        (&target, "orders", "socket.request.max.bytes=50000"),
        (&target, &format!("ints --schema-registry {}", target.schema_registry()), "another schema under that id"),
        (&target, "ints --as locked --give-up", "lacks the permission Write"),
        (&target, "ints --as hidden --give-up", "topic 'hidden': not authorized; check the user"),
        (&target, "ints --as visible --give-up", "topic 'visible': not authorized; check the user"),
        (&tight, "ints", "free some space"),
    ] {
        let before = host.run_at(broker, "at topics --describe");
        let error = host.run_at(broker, &format!("! at restore copies --topic {options} 2>&1"));
        assert!(error.contains(reason) && error.contains("Nothing was changed"), "{error}");
        assert_eq!(host.run_at(broker, "at topics --describe"), before);
    }
}

#[tokio::test]
async fn unfinished_restore_keeps_the_segment_size_and_a_compacted_result_is_recognized() {
    let host = Host::new();
    let broker = host.launcher("data").set("test.control.enable", "true").set("log.segment.bytes", "2000000").start();
    host.run_at(
        &broker,
        "at topics create prices:1:cleanup.policy=compact; printf 'a:1\\nb:1\\n' | at produce prices -K :",
    );
    commit_offsets(&mut connect(broker.bootstrap()).await, "billing", "prices", &[1]).await;
    let fault = json!({"api": "Produce", "times": 1, "error": "POLICY_VIOLATION"});
    assert_eq!(http::post(broker.http(), "/test/v1/faults", &fault).0, 200);
    let restore = with_address(&broker, "at restore copies --topic prices");
    host.run_at(&broker, "sk backup copies; at topics delete prices");
    host.assert_fails(&restore, "with temporary configs");
    assert!(host.run_at(&broker, "at configs describe topic prices").contains(" 2000000"));
    host.assert_fails(
        &format!("sk backup copies >/dev/null; {restore}"),
        "backup 2 was taken during an unfinished restore",
    );
    let restore = format!("{restore} --number 1");
    host.write(&broker, "prices", "foreign");
    assert!(host.run(&format!("! ({restore}) 2>&1")).contains("To start over"));
    host.run_at(&broker, "at topics delete prices");

    host.run(&format!("{restore}; echo b:2 | at produce prices -K :"));
    assert_eq!(http::post(broker.http(), "/test/v1/topics/prices/compact", &json!({})).0, 200);
    assert!(host.run_at(&broker, "at restore copies --group billing --number 1").ends_with("in prices-0 to 1\n"));
    host.assert_fails(&restore, "has 1 of the backup's 2 records");
}

#[test]
fn failed_offset_import_says_how_far_it_got_and_a_copy_names_the_offsets_that_it_keeps() {
    let host = Host::new();
    let broker = host.launcher("data").set("test.control.enable", "true").start();
    host.run_at(
        &broker,
        "echo 1 | at produce orders; echo 1 | at produce other; printf 'a,orders,0,1\\nb,other,0,1\\n' >rows",
    );
    let fault = json!({"api": "OffsetCommit", "group": "b", "times": 1, "error": "POLICY_VIOLATION"});
    assert_eq!(http::post(broker.http(), "/test/v1/faults", &fault).0, 200);
    let error = host.run_at(&broker, "! at groups import-offsets rows 2>&1");
    assert!(error.contains("Group b may have some of its new offsets, and the groups that sort before"), "{error}");
    let report = host.run_at(&broker, "at groups import-offsets rows; at groups copy-offsets --from a --to b 2>&1");
    assert!(report.contains("other-0: a has no offset, so b keeps offset 1."), "{report}");
}

#[test]
fn schema_whose_reference_has_changed_counts_as_another_schema() {
    let host = Host::new();
    let [source, target] = [("data", "PAID"), ("other", "CANCELLED")].map(|(dir, symbol)| {
        let broker = host.launcher(dir).set("schema.registry.listen", "127.0.0.1:0").start();
        let state = json!({"schema": json!({"type": "enum", "name": "State", "symbols": [symbol]}).to_string()});
        let references = json!([{"name": "State", "subject": "state", "version": 1}]);
        let list = json!({"schema": r#"{"type":"array","items":"State"}"#, "references": references});
        for (subject, body) in [("state", state), ("orders-value", list)] {
            assert_eq!(http::post(broker.schema_registry(), &format!("/subjects/{subject}/versions"), &body).0, 200);
        }
        broker
    });
    let with_registry = |broker: &Process, script: &str| {
        with_address(broker, &format!("{script} --schema-registry {}", broker.schema_registry()))
    };
    host.run(&with_registry(&source, r#"echo '["PAID"]' | at produce orders"#));
    host.run(&with_registry(&source, "sk backup copies; at restore copies --topic orders --as copy"));
    host.assert_fails(&with_registry(&target, "at restore copies --topic orders"), "or in its references");
}

#[test]
fn batches_are_not_merged_beyond_the_request_limit() {
    let host = Host::new();
    let broker = host.launcher("data").set("socket.request.max.bytes", "100000").start();
    host.run_at(&broker, "for n in 1 2 3; do printf '%050000d' $n | at produce orders; done; sk backup copies");
    let report = host.run_at(&broker, "at restore copies --topic orders --as copy");
    assert!(report.contains("with 3 records"), "{report}");
    assert_eq!(records(&host, &broker, "copy"), records(&host, &broker, "orders"));
}
