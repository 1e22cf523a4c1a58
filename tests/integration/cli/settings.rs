//! The sources of settings, their precedence, and the errors for invalid settings.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper::protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper::protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use streamkeeper::types::ErrorCode;

use crate::support::kafka::{Member, call, connect, create_topic};
use crate::support::{Launcher, Process, expect_failure};

/// The broker's settings, as `DescribeConfigs` returns them.
async fn broker_configs(server: &Process) -> BTreeMap<String, String> {
    let broker =
        message!(DescribeConfigsResource { resource_type: 4, resource_name: "1".into(), configuration_keys: None });
    let mut client = connect(server.bootstrap()).await;
    let response = call!(client, DescribeConfigs 4, message!(DescribeConfigsRequest { resources: vec![broker] }));
    let configs = response.results.into_iter().flat_map(|result| result.configs);
    configs.map(|config| (config.name.to_string(), config.value.unwrap_or_default().to_string())).collect()
}

/// The binary without the default arguments of `Launcher`.
fn streamkeeper(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.args(arguments);
    command
}

#[tokio::test]
async fn command_line_overrides_dev_and_dev_overrides_the_file() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("server.properties");
    let text = "# Settings for a test.
        num.partitions = 3
        default.replication.factor: 1
        group.streams.heartbeat.interval.ms=5000
        group.streams.session.timeout.ms=45000
        offsets.retention.minutes=\\
            60
        confluent.balancer.enable=false
        zookeeper.connect=localhost:2181";
    fs::write(&file, text).expect("a file can be written");
    let log = dir.path().join("log");
    let launcher =
        Launcher::on(&dir.path().join("data")).argument("--config").argument(&file).argument("--dev").log(&log);
    let server = launcher.set("num.partitions", "4").set("group.streams.session.timeout.ms", "9000").start();

    let configs = broker_configs(&server).await;
    let expected = [
        ("num.partitions", "4"),
        ("offsets.retention.minutes", "60"),
        ("group.streams.heartbeat.interval.ms", "500"),
        ("group.streams.session.timeout.ms", "9000"),
    ];
    for (key, value) in expected {
        assert_eq!(configs.get(key).map(String::as_str), Some(value), "{key}");
    }

    assert_eq!(server.terminate(), Some(0));
    let log = fs::read_to_string(log).expect("the log is readable");
    let warnings: Vec<&str> = log.lines().filter(|line| line.contains("WARN") && !line.contains("--dev")).collect();
    assert_eq!(warnings.len(), 1, "{log}");
    let warning = "server.properties, line 8: unknown setting confluent.balancer.enable";
    assert!(warnings[0].ends_with(warning), "{}", warnings[0]);
}

#[tokio::test]
async fn broker_configs_show_the_options_in_use() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().join("data");
    let server = Launcher::on(&data)
        .argument("--test-control")
        .argument("--topic=orders:3")
        .set("log.dirs", "elsewhere")
        .start();
    let configs = broker_configs(&server).await;
    let listener = format!("PLAINTEXT://{}", server.bootstrap());
    let expected = [
        ("listeners", listener.as_str()),
        ("advertised.listeners", &listener),
        ("log.dirs", &data.to_string_lossy()),
        ("http.listen", server.http()),
        ("test.control.enable", "true"),
        ("create.topics", "orders:3"),
    ];
    for (key, value) in expected {
        assert_eq!(configs.get(key).map(String::as_str), Some(value), "{key}");
    }
}

#[test]
fn addresses_and_data_directory_can_be_set_in_the_file() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("server.properties");
    let data = dir.path().join("from-the-file");
    let text = format!(
        "listeners=PLAINTEXT://127.0.0.1:0\nadvertised.listeners=PLAINTEXT://broker.example:19092\n\
         http.listen=\nlog.dirs={}\n",
        data.to_string_lossy().replace('\\', "/")
    );
    fs::write(&file, text).expect("a file can be written");
    let server = Process::spawn(streamkeeper(&["serve", "--config"]).arg(&file));
    assert_eq!((server.bootstrap(), server.http()), ("broker.example:19092", ""));
    assert!(Path::new(server.ready["data_dir"].as_str().expect("a path")).ends_with("from-the-file"));
    assert_eq!(server.terminate(), Some(0));
    assert!(data.join("FORMAT").exists());
}

#[tokio::test]
async fn properties_file_may_be_latin_1_utf_16_or_utf_8_with_bom() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("server.properties");
    let utf16 = "\u{feff}num.partitions=3\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let with_bom = "\u{feff}num.partitions=3\n".as_bytes().to_vec();
    for bytes in [b"# Gr\xf6\xdfe\nnum.partitions=3\n".to_vec(), utf16, with_bom] {
        fs::write(&file, &bytes).expect("a file can be written");
        let server = Launcher::ephemeral(dir.path()).argument("--config").argument(&file).start();
        assert_eq!(broker_configs(&server).await.get("num.partitions").map(String::as_str), Some("3"), "{bytes:?}");
    }
}

/// `--dev` keeps the default session timeout, so that a member paused in a debugger does not lose its tasks.
#[test]
fn help_lists_the_dev_settings_which_exclude_the_session_timeout() {
    let output = streamkeeper(&["serve", "--help"]).output().expect("the binary starts");
    let help: String = String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(help.contains("group.streams.heartbeat.interval.ms=500"), "{help}");
    assert!(!help.contains("group.streams.session.timeout.ms"), "{help}");
}

#[tokio::test]
async fn with_dev_members_that_join_together_get_a_balanced_first_assignment() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(dir.path()).argument("--dev").start();
    create_topic(&mut connect(server.bootstrap()).await, "orders", 4).await;
    let bootstrap = server.bootstrap();
    let join_and_count_tasks = |name| async move {
        let mut member = Member::new(bootstrap, 1, Member::join_request("counting", name, "orders")).await;
        let tasks = member.heartbeat().await.active_tasks.unwrap_or_default();
        tasks.into_iter().map(|task_ids| task_ids.partitions.len()).sum::<usize>()
    };
    assert_eq!(tokio::join!(join_and_count_tasks("first"), join_and_count_tasks("second")), (2, 2));
}

#[test]
fn invalid_setting_is_rejected_with_its_source() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("server.properties");
    let launcher = || Launcher::on(&dir.path().join("data")).argument("--config").argument(&file);
    let missing_file_error = expect_failure(&mut launcher().command());
    assert!(
        missing_file_error.starts_with("cannot read ") && missing_file_error.contains("server.properties"),
        "{missing_file_error}"
    );

    fs::write(&file, "num.partitions=3\nnum.partitions=many\n").expect("a file can be written");
    let text =
        "server.properties, line 2: Invalid value many for configuration num.partitions: Not a number of type INT";
    assert!(expect_failure(&mut launcher().command()).ends_with(text));

    fs::write(&file, "").expect("a file can be written");
    assert_eq!(
        expect_failure(&mut launcher().set("num.partitions", "0").command()),
        "--override: Invalid value 0 for configuration num.partitions: Value must be at least 1"
    );
    assert!(!dir.path().join("data").exists());
}

#[test]
fn misspelled_setting_stops_the_startup_in_every_source() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("server.properties");
    fs::write(&file, "log.retension.ms=-1").expect("a file can be written");
    let launcher = || Launcher::on(&dir.path().join("data"));
    let errors = [
        expect_failure(&mut launcher().argument("--config").argument(&file).command()),
        expect_failure(launcher().argument("--env").command().env("KAFKA_LOG_RETENTION_DAYS", "365")),
        expect_failure(&mut launcher().set("retention.ms", "-1").command()),
    ];
    let expected = [
        ("line 1: ", "did you mean log.retention.ms?"),
        ("KAFKA_LOG_RETENTION_DAYS: ", "use log.retention.ms, and convert the value to its unit"),
        ("--override: ", "did you mean log.retention.ms?"),
    ];
    for (error, (source, advice)) in errors.iter().zip(expected) {
        assert!(error.contains(source) && error.ends_with(advice), "{error}");
    }
    assert!(!dir.path().join("data").exists());
}

#[test]
fn all_errors_are_named_in_one_run_and_harmless_lines_are_none() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("server.properties");
    let harmless = "log.cleanup.interval.mins=10\nlistener.name.internal.ssl.endpoint.identification.algorithm=\n";
    let command = |text: &str| {
        fs::write(&file, text).expect("a file can be written");
        let mut command =
            Launcher::on(&dir.path().join("data")).argument("--env").argument("--config").argument(&file).command();
        command.env("KAFKA_AUTO_CREATE_TOPIC_ENABLE", "true");
        command
    };
    let mut invalid = command(&format!("{harmless}retention.ms=-1\nlistener.name.internal.ssl.client.auth=required"));
    let output = invalid.env("KAFKA_NUM_PARTITIONS", "many").output().expect("the binary starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!((output.status.code(), stderr.lines().count()), (Some(1), 3), "{stderr}");
    for expected in ["KAFKA_NUM_PARTITIONS: Invalid", "line 3: unknown setting", "ssl.client.auth: 'internal' names no"]
    {
        assert!(stderr.contains(expected), "{stderr}");
    }
    assert_eq!(Process::spawn(&mut command(harmless)).terminate(), Some(0));
}

#[test]
fn security_and_user_errors_are_named_beside_invalid_settings() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = || Launcher::on(&dir.path().join("data")).set("num.partitions", "x");
    for (launcher, expected) in [
        (launcher().set("ssl.client.auth", "required"), "no listener has TLS"),
        (launcher().set("listeners", "SSL://127.0.0.1:0").set("ssl.keystore.location", "gone.pem"), "gone.pem"),
        (launcher().set("listeners", "SASL_PLAINTEXT://127.0.0.1:0").set("sasl.enabled.mechanisms", "PLAIN"), "jaas"),
        (launcher().argument("--user=ann"), "--user"),
    ] {
        let output = launcher.command().output().expect("the binary starts");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), stderr.lines().count()), (Some(1), 2), "{stderr}");
        assert!(stderr.contains("num.partitions") && stderr.contains(expected), "{stderr}");
    }
}

#[test]
fn usage_error_exits_with_code_2() {
    for (arguments, fragment) in [
        (&["serve", "--override", "num.partitions"][..], "KEY=VALUE"),
        (&["serve", "--listen", "9092"], "HOST:PORT"),
        (&["serve", "--data-dir", "d", "--ephemeral"], "cannot be used with"),
        (&["serve", "--no-such-option"], "--no-such-option"),
        (&["no-such-command"], "no-such-command"),
        (&[], "Usage"),
    ] {
        let output = streamkeeper(arguments).output().expect("the binary starts");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), output.stdout.len()), (Some(2), 0), "{arguments:?}: {stderr}");
        assert!(stderr.contains(fragment), "{arguments:?}: {stderr}");
    }
    let output = streamkeeper(&["--version"]).output().expect("the binary starts");
    assert_eq!(String::from_utf8_lossy(&output.stdout), format!("streamkeeper {}\n", env!("CARGO_PKG_VERSION")));
}

#[test]
fn value_outside_its_configured_bounds_is_rejected() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let error =
        expect_failure(&mut Launcher::on(dir.path()).set("group.streams.session.timeout.ms", "30000").command());
    assert!(error.ends_with("the values are 30000 and 45000"), "{error}");
}

#[tokio::test]
async fn disabled_rebalance_protocol_is_rejected() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(dir.path()).set("group.coordinator.rebalance.protocols", "classic,consumer").start();
    let mut member = Member::new(server.bootstrap(), 1, Member::join_request("counting", "anna", "orders")).await;
    assert_eq!(member.heartbeat().await.error_code, ErrorCode::UnsupportedVersion.code());
}

#[tokio::test]
async fn setting_without_effect_is_stored_and_described() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(dir.path()).start();
    let key = "leader.replication.throttled.rate";
    let configs = vec![message!(AlterableConfig { name: key.into(), value: Some("123".into()) })];
    let resources =
        vec![message!(AlterConfigsResource { resource_type: 4, resource_name: "1".into(), configs: configs })];
    call!(connect(server.bootstrap()).await, IncrementalAlterConfigs 1, message!(IncrementalAlterConfigsRequest { resources: resources }));
    assert_eq!(broker_configs(&server).await.get(key).map(String::as_str), Some("123"));
}
