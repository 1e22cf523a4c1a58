//! Tests the `/metrics` output and checks that `metrics/README.md` matches it.

use std::collections::BTreeSet;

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

/// Derives the unit from the name's suffix, following the Prometheus convention.
fn unit(name: &str) -> &'static str {
    let name = name.trim_end_matches("_total");
    if name.ends_with("_seconds") {
        "seconds"
    } else if name.contains("_bytes") || name.ends_with("_log_size") {
        "bytes"
    } else if name.ends_with("_ms") {
        "ms"
    } else {
        "count"
    }
}

#[test]
fn readme_lists_exactly_the_registered_metrics() {
    let exposition = populated_metrics().text().unwrap();
    let type_of = |name: &str| {
        let line = exposition.lines().find_map(|line| line.strip_prefix(&format!("# TYPE {name} ")));
        line.expect("each metric has a type").to_owned()
    };
    let row = |family: &prometheus::proto::MetricFamily| {
        let name = family.name();
        let labels: BTreeSet<String> =
            family.get_metric()[0].get_label().iter().map(|label| format!("`{}`", label.name())).collect();
        let labels = Vec::from_iter(labels).join(", ");
        format!("| `{name}` | {} | {} | {labels} | {} |", type_of(name), unit(name), family.help())
    };
    let sampled_rows = sampled::ALL.iter().map(|family| {
        let labels = family.labels.iter().map(|label| format!("`{label}`")).collect::<Vec<_>>().join(", ");
        format!("| `{}` | {} | {} | {labels} | {} |", family.name, family.kind, unit(family.name), family.help)
    });
    let registered: Vec<String> = populated_metrics().gather().iter().map(row).chain(sampled_rows).collect();

    let listed: Vec<&str> =
        include_str!("../../../metrics/README.md").lines().filter(|line| line.starts_with("| `")).collect();

    let missing: Vec<_> = registered.iter().filter(|row| !listed.contains(&row.as_str())).collect();
    let unknown: Vec<_> = listed.iter().filter(|row| !registered.iter().any(|known| known == *row)).collect();
    assert!(
        missing.is_empty() && unknown.is_empty(),
        "metrics/README.md lacks {missing:#?}\nand should not have {unknown:#?}"
    );
    assert_eq!(listed.len(), registered.len(), "a metric is listed twice");
}

#[test]
fn alerts_and_dashboards_use_only_existing_metrics() {
    let exposition = populated_metrics().text().unwrap();
    let samples: BTreeSet<&str> = exposition
        .lines()
        .filter_map(|line| line.split(['{', ' ']).next())
        .chain(sampled::ALL.iter().map(|family| family.name))
        .collect();
    let alerts = include_str!("../../../metrics/alerts/streamkeeper.yml");
    let dashboard = include_str!("../../../metrics/dashboards/streamkeeper.json");
    let parsed: serde_json::Value = serde_json::from_str(dashboard).unwrap();
    let variable = parsed.pointer("/templating/list/1").unwrap();
    // "All" must select only instances that export `streamkeeper_build_info`, not those of other programs.
    assert!(variable.get("query").is_some() && variable.get("allValue").is_none(), "{variable}");
    for text in [alerts, dashboard, include_str!("../../../metrics/dashboards/groups.json")] {
        let words = text.split(|char: char| !char.is_ascii_alphanumeric() && char != '_');
        let is_metric =
            |word: &&str| ["kafka_", "streamkeeper_", "process_"].iter().any(|prefix| word.starts_with(prefix));
        let referenced: BTreeSet<&str> = words.filter(is_metric).collect();
        assert!(referenced.len() > 5, "the file references metrics");
        assert_eq!(referenced.difference(&samples).collect::<Vec<_>>(), Vec::<&&str>::new());
    }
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

#[test]
fn state_labels_can_use_kafkas_names() {
    let metrics = Metrics::new().unwrap();
    metrics.groups.publish(&GroupCounts { streams_by_state: [0, 0, 2, 0, 0, 3, 0], ..GroupCounts::default() });
    let samples = |names| {
        let text = metrics.text_with(names).unwrap();
        let samples = text.lines().filter_map(|line| line.split_once("_streams_group_count{state="));
        samples.map(|(_, sample)| sample.to_owned()).collect::<Vec<_>>()
    };
    let snake_case = samples(StateNames::SnakeCase);
    let kafka = samples(StateNames::Kafka);
    let both = samples(StateNames::Both);
    assert!(snake_case.contains(&"\"not_ready\"} 2".to_owned()) && snake_case.len() == 7, "{snake_case:?}");
    assert!(kafka.contains(&"\"NotReady\"} 2".to_owned()) && kafka.contains(&"\"Stable\"} 3".to_owned()), "{kafka:?}");
    assert!(kafka.len() == 7 && snake_case.iter().all(|sample| !kafka.contains(sample)), "{kafka:?}");
    assert!(both.len() == 14 && snake_case.iter().chain(&kafka).all(|sample| both.contains(sample)), "{both:?}");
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
