//! A real Prometheus scrapes a broker, using the scrape config and the alert rules shipped in `metrics/`.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::support::kafka::{Member, commit_offsets, connect, create_topic, produce};
use crate::support::tools::require;
use crate::support::{Launcher, demo_command, http};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

const PROGRAMS: &[&str] = &["prometheus", "promtool"];
const GROUP_COUNT_METRIC: &str = "kafka_server_group_coordinator_metrics_streams_group_count";
/// A group id with every character that the Prometheus text format must escape.
const ESCAPED_GROUP: &str = "a \"b\" \\ é\n} 1";

/// Returns the path of a file under `metrics/`.
fn metrics_file(file: &str) -> String {
    format!("{}/metrics/{file}", env!("CARGO_MANIFEST_DIR"))
}

/// A Prometheus process. Killed when dropped.
struct Prometheus {
    child: Child,
    address: String,
}

impl Prometheus {
    /// Starts Prometheus with the shipped scrape config, changed to use the address `server` and shorter intervals.
    fn start(server: &str, dir: &Path) -> Self {
        let config = fs::read_to_string(metrics_file("scrape/streamkeeper.yml")).expect("the config exists");
        let config = config
            .replace("127.0.0.1:9464", server)
            .replace("15s", "100ms")
            .replace("../alerts/streamkeeper.yml", &metrics_file("alerts/streamkeeper.yml"));
        let config_file = dir.join("prometheus.yml");
        fs::write(&config_file, config).expect("the config is written");
        let mut child = Command::new("prometheus")
            .arg(format!("--config.file={}", config_file.display()))
            .arg(format!("--storage.tsdb.path={}", dir.join("series").display()))
            .arg("--web.listen-address=127.0.0.1:0")
            .stderr(Stdio::piped())
            .spawn()
            .expect("prometheus starts");
        let log = BufReader::new(child.stderr.take().expect("stderr is piped"));
        let mut lines = log.lines().map_while(Result::ok);
        let address = lines.find(|line| line.contains("Listening on")).and_then(|line| {
            let (_, address) = line.rsplit_once("address=")?;
            Some(address.trim().to_owned())
        });
        // Keep draining the log, or Prometheus would block on a full pipe.
        std::thread::Builder::new().spawn(move || lines.for_each(drop)).expect("a thread starts");
        Self { child, address: address.expect("prometheus logs its listen address") }
    }

    fn api(&self, path: &str) -> Value {
        // Prometheus rejects queries for a moment after it starts listening.
        let body = http::get(&self.address, &format!("/api/v1/{path}")).map(|(_, body)| body).unwrap_or_default();
        serde_json::from_str(&body).unwrap_or_default()
    }

    /// Returns the current values of a metric, keyed by `label`.
    fn values(&self, metric: &str, label: &str) -> BTreeMap<String, String> {
        let response = self.api(&format!("query?query={metric}"));
        let text = |sample: &Value, pointer: &str| sample.pointer(pointer)?.as_str().map(str::to_owned);
        let samples = response.pointer("/data/result").and_then(Value::as_array).into_iter().flatten();
        samples
            .filter_map(|sample| Some((text(sample, &format!("/metric/{label}"))?, text(sample, "/value/1")?)))
            .collect()
    }

    /// Formats the non-zero group counts by state, or the number of states if some have not been scraped yet.
    fn group_counts(&self) -> String {
        let values = self.values(GROUP_COUNT_METRIC, "state");
        if values.len() != 7 {
            return format!("{} states", values.len());
        }
        let non_zero = values.iter().filter(|(_, count)| *count != "0");
        non_zero.map(|(state, count)| format!("{state} {count}")).collect::<Vec<_>>().join(", ")
    }

    /// Returns the health of each alert rule, which is `ok` if the rule can be evaluated.
    fn rule_health(&self) -> Vec<String> {
        let response = self.api("rules");
        let rules = response.pointer("/data/groups/0/rules").and_then(Value::as_array).into_iter().flatten();
        rules.filter_map(|rule| Some(rule.get("health")?.as_str()?.to_owned())).collect()
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Polls until `poll` returns `expected`. Prometheus sees each change only at its next scrape.
async fn wait_for<T: PartialEq + std::fmt::Debug>(expected: T, mut poll: impl FnMut() -> T) {
    let polling = async {
        while poll() != expected {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    if tokio::time::timeout(Duration::from_secs(30), polling).await.is_err() {
        assert_eq!(poll(), expected, "after 30 seconds");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn prometheus_tracks_group_counts_across_a_broker_crash() {
    require(PROGRAMS);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::on(&dir.path().join("data")).argument("--dev");
    let server = launcher.start();
    let prometheus = Prometheus::start(server.http(), dir.path());
    wait_for(String::new(), || prometheus.group_counts()).await;

    create_topic(&mut connect(server.bootstrap()).await, "orders", 2).await;
    let mut counting = Member::join(server.bootstrap(), "counting", "m1", "orders").await;
    Member::join(server.bootstrap(), "billing", "m2", "no-such-topic").await;
    wait_for("not_ready 1, stable 1".to_owned(), || prometheus.group_counts()).await;

    let start_time = prometheus.values("process_start_time_seconds", "job");
    let port = server.port();
    let address = server.http().to_owned();
    server.kill();
    let server = launcher.port(port).http(&address).start();
    let (_, first_scrape) = http::get(server.http(), "/metrics").expect("metrics are served");
    for state in ["not_ready", "stable"] {
        assert!(first_scrape.contains(&format!("{GROUP_COUNT_METRIC}{{state=\"{state}\"}} 1\n")), "{state}");
    }
    wait_for(true, || prometheus.values("process_start_time_seconds", "job") > start_time).await;
    assert_eq!(prometheus.group_counts(), "not_ready 1, stable 1");

    counting.reconnect(server.bootstrap()).await;
    counting.leave().await;
    wait_for("empty 1, not_ready 1".to_owned(), || prometheus.group_counts()).await;
    let rules = fs::read_to_string(metrics_file("alerts/streamkeeper.yml")).expect("the rules exist");
    wait_for(vec!["ok".to_owned(); rules.matches("- alert:").count()], || prometheus.rule_health()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn prometheus_records_the_states_of_the_demo() {
    require(PROGRAMS);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).short_streams_sessions().quiet().start();
    let prometheus = Prometheus::start(server.http(), dir.path());
    wait_for(String::new(), || prometheus.group_counts()).await;

    let output = demo_command(&server, "2s").output().expect("the binary starts");
    assert!(output.status.success(), "{output:?}");
    let query = format!("max_over_time({GROUP_COUNT_METRIC}[10m])");
    let highest = prometheus.values(&utf8_percent_encode(&query, NON_ALPHANUMERIC).to_string(), "state");
    for state in ["not_ready", "reconciling", "stable", "empty"] {
        assert_eq!(highest.get(state).map(String::as_str), Some("1"), "{state}");
    }
}

/// The test above shortens both times.
#[test]
fn demo_pauses_for_longer_than_the_scrape_interval() {
    let seconds_after = |text: &str, prefix: &str| -> u32 {
        let (_, rest) = text.rsplit_once(prefix).expect("the text has the setting");
        rest.split_once('s').and_then(|(seconds, _)| seconds.parse().ok()).expect("the value is in seconds")
    };
    let config = fs::read_to_string(metrics_file("scrape/streamkeeper.yml")).expect("the config exists");
    let help = Command::new(env!("CARGO_BIN_EXE_streamkeeper")).args(["demo", "--help"]).env("COLUMNS", "500").output();
    let help = String::from_utf8(help.expect("the binary starts").stdout).expect("the help is UTF-8");
    let (_, pause) = help.split_once("--pause <").expect("the help has the option");
    assert!(seconds_after(pause, "[default: ") > seconds_after(&config, "scrape_interval: "));
}

/// Runs the command from `metrics/README.md` on a free port, in a directory laid out like the repository.
#[test]
fn documented_prometheus_command_does_not_use_the_brokers_data_directory() {
    require(PROGRAMS);
    let dir = tempfile::tempdir().expect("a temporary directory");
    std::os::unix::fs::symlink(metrics_file(""), dir.path().join("metrics")).expect("the symlink is created");
    let readme = fs::read_to_string(metrics_file("README.md")).expect("the README exists");
    let command = readme.lines().find_map(|line| line.strip_prefix("prometheus ")).expect("the README has the command");
    let mut prometheus = Command::new("prometheus")
        .args(command.split_whitespace())
        .arg("--web.listen-address=127.0.0.1:0")
        .current_dir(&dir)
        .stderr(Stdio::piped())
        .spawn()
        .expect("prometheus starts");
    let mut log = BufReader::new(prometheus.stderr.take().expect("stderr is piped")).lines().map_while(Result::ok);
    let is_ready = log.any(|line| line.contains("Server is ready"));
    prometheus.kill().expect("prometheus is killed");
    prometheus.wait().expect("prometheus exits");
    assert!(is_ready && dir.path().join("prometheus-data").exists());
    assert!(!dir.path().join("data").exists(), "prometheus used the broker's default data directory");
}

/// Runs `promtool` and returns its output if it fails.
fn promtool_errors(arguments: &[&str], input: &str) -> Option<String> {
    let mut promtool = Command::new("promtool")
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("promtool starts");
    promtool.stdin.take().expect("stdin is piped").write_all(input.as_bytes()).expect("promtool reads stdin");
    let output = promtool.wait_with_output().expect("promtool exits");
    let text = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    if output.status.success() { None } else { Some(text) }
}

#[tokio::test]
async fn promtool_accepts_the_config_alerts_and_metrics() {
    require(PROGRAMS);
    assert_eq!(promtool_errors(&["check", "config", &metrics_file("scrape/streamkeeper.yml")], ""), None);
    assert_eq!(promtool_errors(&["check", "rules", &metrics_file("alerts/streamkeeper.yml")], ""), None);
    let rule_tests = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/prometheus/alerts.yml");
    assert_eq!(promtool_errors(&["test", "rules", rule_tests], ""), None);

    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(dir.path()).start();
    create_lag(server.bootstrap()).await;
    let metrics = http::get_until(server.http(), "/metrics", "kafka_consumergroup_lag{").await;
    // Hide the `_ms` suffix of this Kafka metric name, since promtool rejects abbreviated units.
    assert_eq!(promtool_errors(&["check", "metrics"], &metrics.replace("sample_age_ms", "sample_age")), None);
}

#[test]
fn every_alert_has_a_rule_test_and_a_description() {
    let rules = fs::read_to_string(metrics_file("alerts/streamkeeper.yml")).expect("the rules exist");
    for rule in rules.split("- alert: ").skip(1) {
        let name = rule.lines().next().expect("the alert has a name");
        assert!(include_str!("alerts.yml").contains(&format!("alertname=\"{name}\"")), "{name}");
        assert!(rule.contains("description:"), "{name}");
    }
}

/// Gives `ESCAPED_GROUP` a lag of 7 records.
async fn create_lag(bootstrap: &str) {
    let mut client = connect(bootstrap).await;
    create_topic(&mut client, "orders", 1).await;
    produce(&mut client, "orders", 0, 10).await;
    commit_offsets(&mut client, ESCAPED_GROUP, "orders", &[3]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn prometheus_scrapes_lag_and_accepts_every_dashboard_query() {
    require(PROGRAMS);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(&dir.path().join("data")).start();
    let prometheus = Prometheus::start(server.http(), dir.path());
    create_lag(server.bootstrap()).await;
    let lag = BTreeMap::from([(ESCAPED_GROUP.to_owned(), "7".to_owned())]);
    wait_for(lag, || prometheus.values("kafka_consumergroup_lag", "consumergroup")).await;

    for file in ["dashboards/streamkeeper.json", "dashboards/groups.json"] {
        let text = fs::read_to_string(metrics_file(file)).expect("the dashboard exists");
        let text = text.replace("$instance", ".+").replace("$group", ".+").replace("$__rate_interval", "1m");
        let dashboard: Value = serde_json::from_str(&text).expect("the dashboard is valid JSON");
        let panels = dashboard["panels"].as_array().expect("the dashboard has panels");
        let targets: Vec<&Value> = panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten().collect();
        assert!(targets.len() > 10, "too few queries were found");
        for query in targets.iter().map(|target| target["expr"].as_str().expect("a query")) {
            let response = prometheus.api(&format!("query?query={}", utf8_percent_encode(query, NON_ALPHANUMERIC)));
            assert_eq!(response["status"], "success", "{query}: {response}");
        }
    }
}
