//! Running in a container or under systemd: settings from environment variables, readiness and health checks.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use streamkeeper::protocol::messages::MetadataRequest;

use crate::support::kafka::{call, connect};
use crate::support::{Process, expect_failure};

fn streamkeeper(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.args(arguments);
    command
}

#[tokio::test]
async fn container_is_configured_by_its_environment_and_reports_readiness() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let log = dir.path().join("log");
    let socket = dir.path().join("notify");
    let systemd = UnixDatagram::bind(&socket).expect("the socket can be bound");
    let mut serve = streamkeeper(&["serve", "--env", "--dev", "--override", "node.id=7"]);
    serve
        .current_dir(dir.path())
        .stderr(File::create(&log).expect("a file can be created"))
        .env("NOTIFY_SOCKET", &socket)
        .env("STREAMKEEPER_LOG", "error")
        .env("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw")
        .env("KAFKA_NODE_ID", "3")
        .env("KAFKA_PROCESS_ROLES", "broker,controller")
        .env("KAFKA_LISTENERS", "TC-0://127.0.0.1:0,CONTROLLER://0.0.0.0:0,PLAINTEXT://:0")
        .env("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://localhost:0,TC-0://kafka:19092")
        .env("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "TC-0:PLAINTEXT,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT")
        .env("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER")
        .env("KAFKA_HTTP_LISTEN", "0.0.0.0:0")
        .env("KAFKA_HEAP_OPTS", "-Xmx256m");
    let server = Process::spawn(&mut serve);

    let listeners: Vec<&str> =
        server.ready["listeners"].as_array().expect("a list").iter().filter_map(|address| address.as_str()).collect();
    let [inside, outside] = listeners[..] else { panic!("{listeners:?}") };
    assert_eq!(inside, "kafka:19092");
    let response = call!(connect(outside).await, Metadata 9, MetadataRequest::default());
    assert_eq!(response.cluster_id.as_deref(), Some("4L6g3nShT-eMCtK--X86sw"));
    assert_eq!(response.brokers.first().map(|broker| (&*broker.host, broker.node_id)), Some(("localhost", 7)));
    if TcpListener::bind("[::1]:0").is_ok() {
        connect(&outside.replace("localhost", "[::1]")).await;
    }
    assert!(dir.path().join("data/FORMAT").exists(), "the default data directory is ./data");

    let (_, port) = server.http().rsplit_once(':').expect("host:port");
    let health = |listen: &str| {
        let mut health = streamkeeper(&["health", "--env"]);
        health.env("KAFKA_HTTP_LISTEN", listen);
        health
    };
    let output = health(&format!("0.0.0.0:{port}")).output().expect("the binary starts");
    assert_eq!((output.status.code(), &*output.stdout), (Some(0), &b"ready\n"[..]));
    assert_eq!(expect_failure(&mut health("")), "KAFKA_HTTP_LISTEN is '', so there is no HTTP address to check");
    let mut buffer = [0; 64];
    let length = systemd.recv(&mut buffer).expect("systemd is notified");
    assert_eq!(buffer.get(..length), Some(&b"READY=1\n"[..]));

    let http = format!("127.0.0.1:{port}");
    assert_eq!(server.terminate(), Some(0));
    let error = expect_failure(&mut streamkeeper(&["health", "--http", &http]));
    assert!(error.starts_with(&format!("request to {http} failed: ")), "{error}");
    let log = fs::read_to_string(log).expect("the log is readable");
    assert!(log.contains("Transitioning from RECOVERY to RUNNING"), "{log}");
}

#[test]
fn invalid_value_error_names_the_variable() {
    let mut serve = streamkeeper(&["serve", "--env"]);
    let error = expect_failure(serve.env("KAFKA_NUM_PARTITIONS", "three").env("STREAMKEEPER_LOG", "error"));
    assert!(error.starts_with("KAFKA_NUM_PARTITIONS: Invalid value three for configuration num.partitions"), "{error}");
}

/// `serve --env` on loopback with these variables, and a temporary data directory under `dir`.
fn container(dir: &Path, variables: &[(&str, &str)]) -> Command {
    let mut serve = streamkeeper(&["serve", "--env", "--ephemeral", "--http", "127.0.0.1:0"]);
    serve.env("TMPDIR", dir).env("STREAMKEEPER_LOG", "error").env("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:0");
    serve.envs(variables.iter().copied());
    serve
}

#[test]
fn bitnami_client_users_can_authenticate() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let variables = [
        ("KAFKA_LISTENERS", "SASL_PLAINTEXT://127.0.0.1:0"),
        ("KAFKA_CLIENT_USERS", "ann,bob"),
        ("KAFKA_CLIENT_PASSWORDS", "one,t:w=o"),
    ];
    let server = Process::spawn(&mut container(dir.path(), &variables));
    let file = dir.path().join("client.properties");
    for (mechanism, password, is_accepted) in
        [("PLAIN", "t:w=o", true), ("SCRAM-SHA-512", "t:w=o", true), ("PLAIN", "one", false)]
    {
        let text = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.username=bob\nsasl.password={password}"
        );
        fs::write(&file, text).expect("a file can be written");
        let mut topics = streamkeeper(&["topics", "--bootstrap-server", server.bootstrap(), "--command-config"]);
        let output = topics.arg(&file).output().expect("the command starts");
        assert_eq!(output.status.success(), is_accepted, "{mechanism}: {output:?}");
    }
}

#[test]
fn wurstmeister_commands_provide_the_advertised_address() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let command = ("HOSTNAME_COMMAND", "echo Name: edge | cut -d' ' -f2");
    let placeholders = ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://_{HOSTNAME_COMMAND}:_{PORT_COMMAND}");
    for (variables, advertised) in [
        (&[command, placeholders, ("PORT_COMMAND", "echo 19092")][..], "edge:19092"),
        (&[command, ("KAFKA_ADVERTISED_PORT", "29092")], "edge:29092"),
        (&[("HOSTNAME_COMMAND", "false"), ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://given:1")], "given:1"),
    ] {
        assert_eq!(Process::spawn(&mut container(dir.path(), variables)).bootstrap(), advertised);
    }
    let error = expect_failure(&mut container(dir.path(), &[("HOSTNAME_COMMAND", "no-such-tool info | cut -f2")]));
    assert!(error.starts_with("HOSTNAME_COMMAND: ") && error.contains("no-such-tool"), "{error}");
}

#[test]
fn kafka_cluster_prints_the_cluster_id_for_a_health_check() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Process::spawn(&mut container(dir.path(), &[("CLUSTER_ID", "abc")]));
    for (action, option, code, printed) in [
        ("cluster-id", "--bootstrap-server", 0, "Cluster ID: abc\n"),
        ("cluster-id", "-b", 0, "Cluster ID: abc\n"),
        ("unregister", "-b", 1, ""),
    ] {
        let output = streamkeeper(&[action, option, server.bootstrap()]).arg0("kafka-cluster.sh").output();
        let output = output.expect("the tool starts");
        assert_eq!((output.status.code(), &*output.stdout), (Some(code), printed.as_bytes()), "{output:?}");
    }
}

#[test]
fn a_data_directory_in_shell_syntax_is_rejected_unless_it_exists() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let serve = |arguments: &[&str]| {
        let mut serve = streamkeeper(&["serve", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]);
        serve.args(arguments).current_dir(dir.path()).env("STREAMKEEPER_LOG", "error");
        serve
    };
    let error = expect_failure(serve(&["--env"]).env("KAFKA_LOG_DIRS", "\"store\""));
    assert!(error.starts_with("KAFKA_LOG_DIRS: the data directory '\"store\"' does not exist"), "{error}");
    let error = expect_failure(&mut serve(&["--data-dir=~/store"]));
    assert!(error.starts_with("--data-dir: the data directory '~/store' does not exist"), "{error}");
    assert_eq!(fs::read_dir(dir.path()).expect("the directory is readable").count(), 0);

    fs::create_dir(dir.path().join("store # old")).expect("a directory can be created");
    assert_eq!(Process::spawn(&mut serve(&["--override", "log.dirs=store # old"])).terminate(), Some(0));
    assert!(dir.path().join("store # old/FORMAT").exists());
}
