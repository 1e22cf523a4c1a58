//! What `/metrics` shows, and that `metrics/README.md` lists exactly that.

use std::collections::BTreeSet;

use super::*;

/// A registry in which each metric has been used once, so that those with labels show too.
fn used() -> Metrics {
    let metrics = Metrics::new().unwrap();
    metrics.requests.answered(&RequestMetrics::start("Fetch"), Some("UNKNOWN_SERVER_ERROR"));
    metrics
}

/// The unit is in the name, as Prometheus asks for.
fn unit(name: &str) -> &'static str {
    let name = name.trim_end_matches("_total");
    if name.ends_with("_seconds") {
        "seconds"
    } else if name.ends_with("_bytes") {
        "bytes"
    } else if name.ends_with("_ms") {
        "ms"
    } else {
        "count"
    }
}

#[test]
fn the_list_for_operators_is_the_registry() {
    let shown = used().text().unwrap();
    let type_of = |name: &str| {
        let line = shown.lines().find_map(|line| line.strip_prefix(&format!("# TYPE {name} ")));
        line.expect("each metric has a type").to_owned()
    };
    let row = |family: &prometheus::proto::MetricFamily| {
        let name = family.name();
        let labels: BTreeSet<String> =
            family.get_metric()[0].get_label().iter().map(|l| format!("`{}`", l.name())).collect();
        let labels = Vec::from_iter(labels).join(", ");
        format!("| `{name}` | {} | {} | {labels} | {} |", type_of(name), unit(name), family.help())
    };
    let of_samples = sampled::ALL.iter().map(|family| {
        let labels = family.labels.iter().map(|label| format!("`{label}`")).collect::<Vec<_>>().join(", ");
        format!("| `{}` | {} | {} | {labels} | {} |", family.name, family.kind(), unit(family.name), family.help)
    });
    let registered: Vec<String> = used().registry.gather().iter().map(row).chain(of_samples).collect();

    let listed: Vec<&str> =
        include_str!("../../metrics/README.md").lines().filter(|line| line.starts_with("| `")).collect();

    let missing: Vec<_> = registered.iter().filter(|row| !listed.contains(&row.as_str())).collect();
    let unknown: Vec<_> = listed.iter().filter(|row| !registered.iter().any(|known| known == *row)).collect();
    assert!(
        missing.is_empty() && unknown.is_empty(),
        "metrics/README.md lacks {missing:#?}\nand should not have {unknown:#?}"
    );
    assert_eq!(listed.len(), registered.len(), "a metric is listed twice");
}

#[test]
fn alerts_and_dashboard_ask_for_metrics_that_exist() {
    let shown = used().text().unwrap();
    let samples: BTreeSet<&str> = shown
        .lines()
        .filter_map(|line| line.split(['{', ' ']).next())
        .chain(sampled::ALL.iter().map(|family| family.name))
        .collect();
    let alerts = include_str!("../../metrics/alerts/streamkeeper.yml");
    let dashboard = include_str!("../../metrics/dashboards/streamkeeper.json");
    let parsed: serde_json::Value = serde_json::from_str(dashboard).unwrap();
    let variable = parsed.pointer("/templating/list/1").unwrap();
    // "All" are the instances that have `streamkeeper_build_info`, not those of other programs.
    assert!(variable.get("query").is_some() && variable.get("allValue").is_none(), "{variable}");
    for text in [alerts, dashboard, include_str!("../../metrics/dashboards/groups.json")] {
        let words = text.split(|char: char| !char.is_ascii_alphanumeric() && char != '_');
        let is_metric = |word: &&str| ["kafka_", "streamkeeper_", "process_"].iter().any(|own| word.starts_with(own));
        let named: BTreeSet<&str> = words.filter(is_metric).collect();
        assert!(named.len() > 5, "the metrics are found");
        assert_eq!(named.difference(&samples).collect::<Vec<_>>(), Vec::<&&str>::new());
    }
}

#[test]
fn every_state_and_protocol_is_shown_before_there_is_any_group() {
    let text = Metrics::new().unwrap().text().unwrap();
    let name = "kafka_server_group_coordinator_metrics";
    for state in STREAMS_STATES {
        assert!(text.contains(&format!("{name}_streams_group_count{{state=\"{state}\"}} 0\n")), "{state}");
    }
    for protocol in PROTOCOLS {
        assert!(text.contains(&format!("{name}_group_count{{protocol=\"{protocol}\"}} 0\n")), "{protocol}");
    }
}

#[test]
fn states_have_kafkas_names_for_those_who_ask() {
    let metrics = Metrics::new().unwrap();
    metrics.groups(&GroupCounts { streams_by_state: [0, 0, 2, 0, 0, 3, 0], ..GroupCounts::default() });
    let samples = |names| {
        let text = metrics.text_with(names).unwrap();
        let samples = text.lines().filter_map(|line| line.split_once("_streams_group_count{state="));
        samples.map(|(_, sample)| sample.to_owned()).collect::<Vec<_>>()
    };
    let (own, kafka, both) = (samples(StateNames::Own), samples(StateNames::Kafka), samples(StateNames::Both));
    assert!(own.contains(&"\"not_ready\"} 2".to_owned()) && own.len() == 7, "{own:?}");
    assert!(kafka.contains(&"\"NotReady\"} 2".to_owned()) && kafka.contains(&"\"Stable\"} 3".to_owned()), "{kafka:?}");
    assert!(kafka.len() == 7 && own.iter().all(|sample| !kafka.contains(sample)), "{kafka:?}");
    assert!(both.len() == 14 && own.iter().chain(&kafka).all(|sample| both.contains(sample)), "{both:?}");
}

#[test]
fn nothing_is_asked_of_the_machine_to_show_how_it_was_left() {
    let metrics = Metrics::new().unwrap();
    let counts = GroupCounts { streams_by_state: [1, 0, 2, 0, 0, 3, 0], offset_commits: 4, ..GroupCounts::default() };
    metrics.groups(&counts);
    let text = metrics.text().unwrap();
    for sample in [
        "streams_group_count{state=\"not_ready\"} 2",
        "streams_group_count{state=\"stable\"} 3",
        "offset_commit_count 4",
    ] {
        assert!(text.contains(&format!("kafka_server_group_coordinator_metrics_{sample}\n")), "{sample}");
    }
}
