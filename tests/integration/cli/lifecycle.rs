//! The server's lifecycle: the ready line, signals, shutdown and cleanup.

#![cfg_attr(windows, allow(unused_imports, reason = "most tests need signals or a shell"))]

use std::fs;
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::support::kafka::{connect, create_topic};
use crate::support::{Launcher, Process};

#[cfg(unix)]
#[test]
fn stdout_has_only_the_ready_line_and_signals_stop_the_server() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for signal in ["TERM", "INT"] {
        let server = Launcher::on(dir.path()).start();
        let ready = &server.ready;
        let pid = server.pid();
        assert_eq!(
            server.ready_line,
            format!(
                "{{\"ready\":true,\"bootstrap\":\"127.0.0.1:{}\",\"http\":{},\"pid\":{pid},\"data_dir\":{},\"ready_ms\":{},\
                 \"loaded\":{{\"groups\":0,\"records\":{}}}}}\n",
                server.port(),
                ready["http"],
                ready["data_dir"],
                ready["ready_ms"],
                ready["loaded"]["records"],
            )
        );
        assert_eq!(ready["data_dir"].as_str(), fs::canonicalize(dir.path()).expect("the directory exists").to_str());
        assert_eq!(server.stop_with(signal), (Some(0), String::new()), "{signal}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn log_has_the_web_ui_url_and_sighup_stops_gracefully() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let log = dir.path().join("log");
    let serve = Launcher::ephemeral(dir.path()).command();
    let mut command = crate::support::command_with_default_sighup(serve.get_program());
    command.args(serve.get_args()).env("TMPDIR", dir.path());
    let server = Process::spawn(command.stderr(fs::File::create(&log).expect("a file can be created")));
    let url = format!("the web UI is at http://{}/", server.http());
    assert_eq!(server.stop_with("HUP"), (Some(0), String::new()));
    let log = fs::read_to_string(log).expect("the log is readable");
    assert!(log.contains(&url) && log.contains("received SIGHUP"), "{log}");
}

#[cfg(unix)]
#[tokio::test]
async fn until_stdin_ends_keeps_the_server_running_until_stdin_closes() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let serve = Launcher::ephemeral(parent.path()).argument("--until-stdin-ends").command();
    // Ignore SIGHUP, as nohup does. An ephemeral server then does not watch its parent process.
    let mut command = Command::new("sh");
    command.args(["-c", "trap '' HUP; exec \"$@\"", "sh"]).arg(serve.get_program()).args(serve.get_args());
    let mut server = Process::spawn(command.env("TMPDIR", parent.path()).stdin(Stdio::piped()));
    server.write_to_stdin("this input is ignored\n");
    server.signal("INT");
    server.signal("HUP");
    for topic in 0..20 {
        create_topic(&mut connect(server.bootstrap()).await, &format!("goes-on-{topic}"), 1).await;
    }
    server.close_stdin();
    assert_eq!(server.wait(), Some(0));
}

#[test]
fn ephemeral_server_removes_its_own_and_orphaned_directories() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let dirs = || fs::read_dir(parent.path()).expect("the directory is readable").count();

    let running = Launcher::ephemeral(parent.path()).start();
    let killed = Launcher::ephemeral(parent.path()).start();
    killed.kill();
    assert_eq!(dirs(), 2, "a killed server cannot remove its directory");

    let next = Launcher::ephemeral(parent.path()).start();
    assert_eq!(dirs(), 2, "the next server removes it, but keeps the running server's directory");
    assert_eq!((next.terminate(), running.terminate()), (Some(0), Some(0)));
    assert_eq!(dirs(), 0);
}

#[cfg(unix)]
#[tokio::test]
async fn connections_cannot_exhaust_the_file_descriptors() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    // A small journal, so that the server soon has to open a new journal file.
    let serve = Launcher::on(dir.path()).set("journal.max.bytes", "1048576").command();
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -n 256; exec \"$@\"", "sh"]).arg(serve.get_program()).args(serve.get_args());
    let server = Process::spawn(&mut command);
    let mut client = connect(server.bootstrap()).await;
    let address = server.bootstrap().parse().expect("an address");
    // Connect until the listen queue is full too.
    let connect_another = |_| TcpStream::connect_timeout(&address, Duration::from_millis(500)).ok();
    let others: Vec<_> = (0..300).map_while(connect_another).collect();
    for topic in 0..100 {
        create_topic(&mut client, &format!("topic-{topic}"), 1).await;
    }
    drop(others);
    create_topic(&mut connect(server.bootstrap()).await, "last", 1).await;
    assert_eq!(server.terminate(), Some(0));
}
