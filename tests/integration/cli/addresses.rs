//! Listen addresses, advertised addresses, and the log lines for clients that cannot be served.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use streamkeeper::protocol::messages::MetadataRequest;

use crate::support::kafka::{call, connect};
use crate::support::{Launcher, Process, expect_failure};

/// `streamkeeper serve` with only a data directory.
fn serve(data_dir: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.arg("serve").arg("--data-dir").arg(data_dir);
    command
}

/// The broker address that `Metadata` advertises to a client connected to `address`.
async fn advertised_at(address: &str) -> String {
    let response = call!(connect(address).await, Metadata 9, MetadataRequest::default());
    let broker = response.brokers.first().expect("there is a broker");
    format!("{}:{}", &*broker.host, broker.port)
}

#[tokio::test]
async fn each_listener_advertises_its_own_address() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("server.properties");
    let text = "listeners=INSIDE://127.0.0.1:0,OUTSIDE://127.0.0.1:0\n\
        advertised.listeners=OUTSIDE://localhost:0,INSIDE://127.0.0.1:0\n\
        listener.security.protocol.map=INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT\nhttp.listen=\n";
    fs::write(&file, text).expect("a file can be written");
    let server = Process::spawn(serve(&dir.path().join("data")).arg("--config").arg(&file));
    let listeners = server.ready["listeners"].as_array().expect("a list of listeners").clone();
    let listeners: Vec<&str> = listeners.iter().filter_map(|address| address.as_str()).collect();
    let [inside, outside] = listeners[..] else { panic!("{listeners:?}") };
    assert!(inside.starts_with("127.0.0.1:") && outside.starts_with("localhost:"), "{listeners:?}");
    assert_eq!(server.bootstrap(), inside);
    for address in [inside, outside] {
        assert_eq!(advertised_at(address).await, address);
    }
    assert_eq!(server.terminate(), Some(0));
}

#[tokio::test]
async fn listen_flag_keeps_the_advertised_listeners_from_the_file() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("server.properties");
    fs::write(&file, "advertised.listeners=PLAINTEXT://broker.example:19092\n").expect("a file can be written");
    let server = Launcher::on(&dir.path().join("data")).argument("--config").argument(&file).start();
    assert_eq!(server.bootstrap(), "broker.example:19092");
}

#[test]
fn wildcard_address_without_an_advertised_listener_fails_before_startup() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().join("data");
    for listen in ["0.0.0.0:0", "[::]:0"] {
        let error = expect_failure(serve(&data).args(["--listen", listen]));
        assert!(error.starts_with("clients cannot connect to ") && error.contains("--advertised-listener "), "{error}");
    }
    assert!(!data.exists());
}

#[test]
fn each_kind_of_unsupported_client_is_logged_once() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let log = dir.path().join("log");
    let server = Launcher::on(&dir.path().join("data")).log(&log).start();
    let tls_client_hello = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03";
    // A `GetTelemetrySubscriptions` request (key 71) with a null client id.
    let telemetry = [&12_i32.to_be_bytes()[..], &[0, 71, 0, 0, 0, 0, 0, 7, 0xff, 0xff, 0, 0]].concat();
    for bytes in [&tls_client_hello[..], tls_client_hello, b"GET /metrics HTTP/1.1\r\n\r\n", &telemetry] {
        let mut client = TcpStream::connect(server.bootstrap()).expect("the server listens");
        client.write_all(bytes).expect("the bytes are sent");
        // The connection may be reset, because the server closes it without reading everything.
        let _ = client.read_to_end(&mut Vec::new());
    }
    assert_eq!(server.terminate(), Some(0));
    let log = fs::read_to_string(log).expect("the log is readable");
    let count_warnings = |word: &str| log.lines().filter(|line| line.contains("WARN") && line.contains(word)).count();
    let counts = ["it speaks TLS", "it speaks HTTP", "it requested client telemetry"].map(count_warnings);
    assert_eq!(counts, [1, 1, 1], "{log}");
}

#[test]
fn ephemeral_servers_run_side_by_side_and_exit_with_their_parent() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    // The shell stands in for a test runner that gets killed.
    let mut shell = crate::support::command_with_default_sighup(if cfg!(windows) { "cmd" } else { "sh" });
    let binary = env!("CARGO_BIN_EXE_streamkeeper");
    let servers = if cfg!(windows) { 1 } else { 2 };
    if cfg!(windows) {
        shell.args(["/c", "streamkeeper", "serve", "--ephemeral", "--listen", "127.0.0.1:0"]);
        shell.current_dir(Path::new(binary).parent().expect("the binary is in a directory"));
    } else {
        shell.args(["-c", r#"for n in 1 2; do "$0" serve --ephemeral --listen 127.0.0.1:0 & done; wait"#, binary]);
    }
    shell.env(crate::support::TEMP_DIR_VARIABLE, dir.path());
    let mut shell = shell.stdout(Stdio::piped()).spawn().expect("the shell starts");
    let mut stdout = BufReader::new(shell.stdout.take().expect("stdout is piped"));
    let mut ready = String::new();
    for _ in 0..servers {
        stdout.read_line(&mut ready).expect("a server prints a line");
    }
    shell.kill().expect("the shell can be killed");
    shell.wait().expect("the shell exits");
    assert_eq!(ready.matches("\"ready\":true").count(), servers, "{ready}");
    // The pipe reaches EOF once all servers have exited.
    let (eof_sender, eof) = mpsc::channel();
    std::thread::Builder::new()
        .spawn(move || eof_sender.send(stdout.read_to_end(&mut Vec::new()).is_ok()))
        .expect("a thread starts");
    assert_eq!(eof.recv_timeout(Duration::from_mins(1)), Ok(true), "the servers are still running: {ready}");
}
