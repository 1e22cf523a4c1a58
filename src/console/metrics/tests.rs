//! Checks that `metrics/README.md`, the alerts and the dashboards match the `/metrics` output.

use std::collections::BTreeSet;

use streamkeeper_node::metrics::{Metrics, RequestMetrics};

use super::sampled;
use super::states::{StateNames, with_names};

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
    } else if name.ends_with("_ratio") {
        "ratio"
    } else if name.ends_with("_ms") {
        "ms"
    } else {
        "count"
    }
}

#[test]
fn readme_lists_exactly_the_registered_metrics() {
    let exposition = populated_metrics().text().unwrap();
    // A family begins with its help text, its type and its first series.
    let row = |family: &str| {
        let mut lines = family.lines();
        let (name, help) = lines.next().unwrap().split_once(' ').unwrap();
        let kind = lines.next().unwrap().strip_prefix(&format!("# TYPE {name} ")).expect("each metric has a type");
        let pairs = lines.next().unwrap().split(['{', ',']).filter_map(|pair| pair.split_once("=\""));
        let labels: BTreeSet<String> =
            pairs.filter(|(label, _)| *label != "le").map(|(label, _)| format!("`{label}`")).collect();
        let labels = Vec::from_iter(labels).join(", ");
        format!("| `{name}` | {kind} | {} | {labels} | {help} |", unit(name))
    };
    let sampled_rows = sampled::ALL.iter().map(|family| {
        let labels = family.labels.iter().map(|label| format!("`{label}`")).collect::<Vec<_>>().join(", ");
        format!("| `{}` | {} | {} | {labels} | {} |", family.name, family.kind, unit(family.name), family.help)
    });
    let registered: Vec<String> = exposition.split("# HELP ").skip(1).map(row).chain(sampled_rows).collect();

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
fn state_labels_can_use_kafkas_names() {
    let mut exposition = Metrics::new().unwrap().text().unwrap();
    for (state, count) in [("not_ready", 2), ("stable", 3)] {
        let series = format!("_streams_group_count{{state=\"{state}\"}}");
        exposition = exposition.replace(&format!("{series} 0"), &format!("{series} {count}"));
    }
    let samples = |names| {
        let text = with_names(&exposition, names);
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
