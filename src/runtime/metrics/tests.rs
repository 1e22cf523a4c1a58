//! Tests the `/metrics` output.

use streamkeeper_base::types::ShareMeters;
use streamkeeper_state::coordinator;

use super::*;

/// Metrics with one recorded request, so that the labelled request metrics appear too.
fn populated_metrics() -> Metrics {
    let metrics = Metrics::new().unwrap();
    metrics.requests.record_response(&RequestMetrics::start("Fetch", 1), Some("UNKNOWN_SERVER_ERROR"));
    metrics.schema_registry.record_response(Some(409));
    metrics.requests.add_to_listener("SSL", 1);
    metrics.authentication.set_certificate_expiry("SSL", 1);
    metrics
}

#[test]
fn every_state_and_protocol_is_exported_before_any_group_exists() {
    let text = Metrics::new().unwrap().text().unwrap();
    let name = "kafka_server_group_coordinator_metrics";
    for state in ["empty", "initializing", "not_ready", "assigning", "reconciling", "stable", "dead"] {
        assert!(text.contains(&format!("{name}_streams_group_count{{state=\"{state}\"}} 0\n")), "{state}");
    }
    for protocol in ["classic", "consumer", "share", "streams"] {
        assert!(text.contains(&format!("{name}_group_count{{protocol=\"{protocol}\"}} 0\n")), "{protocol}");
    }
}

/// Counts in which every value that a test looks at is different.
fn distinct_counts() -> GroupCounts {
    GroupCounts {
        by_protocol: [5, 6, 7, 8],
        classic_by_state: [0, 9, 0, 0, 0],
        consumers_by_state: [0, 0, 10, 0, 0],
        streams_by_state: [1, 0, 2, 0, 0, 3, 0],
        shares_by_state: [11, 12],
        warmup_tasks: 13,
        share_sessions: 14,
        committed_offsets: 15,
        meters: coordinator::Meters {
            consumer_rebalances: 16,
            share_rebalances: 17,
            classic_rebalances: 18,
            streams_rebalances: 19,
            streams_warmups: 20,
            descriptions_stored: 21,
            descriptions_rejected: 22,
            offset_commits: 4,
            offset_expirations: 23,
            offset_deletions: 24,
        },
        share_meters: ShareMeters { in_flight: 25, dead_lettered: 26, ..Default::default() },
    }
}

#[test]
fn scrape_reports_the_last_published_group_counts() {
    let metrics = Metrics::new().unwrap();
    metrics.groups.publish(&distinct_counts());
    // A second scrape must not add the totals again.
    metrics.text().unwrap();
    let text = metrics.text().unwrap();
    for sample in [
        "streams_group_count{state=\"not_ready\"} 2",
        "streams_group_count{state=\"stable\"} 3",
        "offset_commit_count 4",
        "group_count{protocol=\"share\"} 7",
        "classic_group_count{state=\"preparing_rebalance\"} 9",
        "consumer_group_count{state=\"reconciling\"} 10",
        "share_group_count{state=\"stable\"} 12",
        "share_group_count{state=\"dead\"} 0",
        "offset_count 15",
        "consumer_group_rebalance_count 16",
        "share_group_rebalance_count 17",
        "group_completed_rebalance_count 18",
        "streams_group_rebalance_count 19",
        "streams_group_topology_description_set_success_count 21",
        "streams_group_topology_description_set_error_count 22",
        "offset_expiration_count 23",
        "offset_deletion_count 24",
    ] {
        assert!(text.contains(&format!("kafka_server_group_coordinator_metrics_{sample}\n")), "{sample}");
    }
    for sample in [
        "streams_warmup_tasks 13",
        "share_sessions 14",
        "streams_warmed_up_tasks_total 20",
        "share_records_in_flight 25",
        "share_records_total{event=\"dead_lettered\"} 26",
    ] {
        assert!(text.contains(&format!("streamkeeper_{sample}\n")), "{sample}");
    }
}

#[test]
fn web_ui_gets_the_current_values() {
    let metrics = populated_metrics();
    metrics.groups.publish(&distinct_counts());
    metrics.requests.record_received(30);
    metrics.requests.record_sent(40);
    metrics.journal.record_group_commit(1, 50);

    let [counts @ .., _cpu_seconds] = metrics.totals();
    assert_eq!(
        counts,
        [("requests", 1.0), ("errors", 1.0), ("received_bytes", 30.0), ("sent_bytes", 40.0), ("journal_bytes", 50.0)]
    );
    let snapshot = serde_json::to_value(metrics.snapshot()).unwrap();
    assert_eq!(snapshot["values"]["streamkeeper_share_sessions"], 14.0);
    assert_eq!(snapshot["values"]["streamkeeper_sent_bytes_total"], 40.0);
    assert_eq!(snapshot["requests"]["Fetch"]["count"], 1);
    assert_eq!(
        snapshot["errors"],
        serde_json::json!([{ "api": "Fetch", "error": "UNKNOWN_SERVER_ERROR", "count": 1.0 }])
    );
}

#[test]
fn collector_leaves_the_process_metrics_to_its_host_and_can_be_replaced() {
    let host = Registry::new();
    for collector in ProcessMetrics::new().unwrap().collectors() {
        host.register(collector).unwrap();
    }
    let metrics = Arc::new(populated_metrics());
    host.register(metrics.collector()).unwrap();
    metrics.groups.publish(&distinct_counts());

    let gathered = host.gather();
    let names = |families: &[MetricFamily]| families.iter().map(|family| family.name().to_owned()).collect::<Vec<_>>();
    assert_eq!(names(&gathered), names(&metrics.gather()));
    assert!(TextEncoder::new().encode_to_string(&gathered).unwrap().contains("\nstreamkeeper_share_sessions 14\n"));

    let reopened = Arc::new(Metrics::new().unwrap());
    assert!(matches!(host.register(reopened.collector()), Err(prometheus::Error::AlreadyReg)));
    host.unregister(metrics.collector()).unwrap();
    host.register(reopened.collector()).unwrap();
}
