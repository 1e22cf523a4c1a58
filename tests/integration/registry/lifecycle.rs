//! The registry across crashes, resets, snapshots, dumps and backups, and its listener's configuration.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use streamkeeper::Server;

use super::{Registry, order, with};
use crate::support::{Launcher, http};

impl Registry {
    /// Registers two versions, soft-deletes the first and sets a config and a mode.
    fn fill(&self) {
        self.register("s", &order(&["a"]));
        self.register("s", &with(order(&["a", "b?"]), &json!({"metadata": {"properties": {"owner": "ann"}}})));
        self.delete("/subjects/s/versions/1");
        self.ok("PUT /config/s", &json!({"compatibility": "FULL", "normalize": true, "compatibilityGroup": "major"}));
        self.ok("PUT /mode/s", &json!({"mode": "READONLY"}));
    }

    fn contents(&self) -> [Value; 3] {
        ["/schemas?deleted=true", "/config/s", "/mode/s"].map(|path| self.get(path))
    }
}

fn run(dir: &tempfile::TempDir, arguments: &str) -> Vec<u8> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    let output = command.args(arguments.split(' ')).current_dir(dir).output().expect("the binary starts");
    assert!(output.status.success(), "{arguments}: {}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

#[test]
fn contents_survive_a_kill_a_backup_and_a_dump() {
    let registry = Registry::start();
    registry.fill();
    let contents = registry.contents();
    run(&registry.dir, "backup --data-dir data backup");
    assert_eq!(registry.register("later", &order(&[])), (3, 1));
    registry.process.kill();

    let registry = Registry::start_in(registry.dir, "data", &[]);
    registry.delete("/subjects/later");
    registry.delete("/subjects/later?permanent=true");
    assert_eq!(registry.contents(), contents);
    registry.process.kill();

    std::fs::write(registry.dir.path().join("dump"), run(&registry.dir, "dump data")).unwrap();
    let mut dir = registry.dir;
    let mut ids = vec![3];
    for (name, source) in [("w", "dump"), ("x", "dump"), ("y", "backup"), ("z", "backup")] {
        run(&dir, &format!("restore {source} {name}"));
        let registry = Registry::start_in(dir, name, &[]);
        assert_eq!(registry.contents(), contents);
        let (id, _) = registry.register("new", &order(&[name]));
        assert!(id > 100_000 && !ids.contains(&id), "{id} after {ids:?}");
        ids.push(id);
        dir = registry.dir;
    }
}

#[test]
fn consumer_finds_the_version_of_a_schema_from_before_a_reset() {
    let registry = Registry::start();
    registry.register("s", &order(&["a"]));
    registry.control("snapshots/one");
    registry.register("s", &order(&["a", "b?"]));
    registry.register("t", &order(&["a"]));
    for controls in [&["snapshots/one/restore"][..], &["reset", "reset", "restart"]] {
        for control in controls {
            registry.control(control);
        }
        for (subject, fields, id, version) in [("s", &["a", "b?"][..], 2, 2), ("t", &["a"], 1, 1)] {
            let found = registry.ok(&format!("POST /subjects/{subject}?deleted=true"), &order(fields));
            assert_eq!(
                (&found["id"], &found["version"], &found["deleted"]),
                (&json!(id), &json!(version), &json!(true))
            );
        }
        registry.fails("POST /subjects/t", &order(&["a"]), 40401);
        registry.fails("POST /subjects/t?deleted=true", &order(&["c"]), 40401);
    }
}

#[test]
fn ids_keep_their_meaning_after_a_reset_and_a_snapshot_restore() {
    let registry = Registry::start();
    registry.fill();
    let contents = registry.contents();
    registry.control("snapshots/filled");
    let (later, _) = registry.register("later", &order(&["c"]));
    let later_schema = registry.get(&format!("/schemas/ids/{later}"));

    registry.control("reset");
    assert_eq!(registry.get("/subjects?deleted=true"), json!([]));
    assert_eq!(registry.register("s", &order(&["incompatible"])), (4, 1));
    assert_eq!(registry.register("t", &order(&["a"])), (1, 1));

    registry.control("snapshots/filled/restore");
    registry.control("restart");
    assert_eq!(registry.contents(), contents);
    assert_eq!(registry.get(&format!("/schemas/ids/{later}")), later_schema);
    assert_eq!(registry.register("new", &order(&["d"])), (5, 1));
}

#[test]
fn resets_complete_while_large_requests_wait_for_memory() {
    let registry = Registry::start_in(tempfile::tempdir().unwrap(), "data", &[("memory.budget.bytes", "1048576")]);
    let large = json!({"schema": json!({"type": "int", "doc": "x".repeat(100_000)}).to_string()});
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| (0..10).for_each(|_| assert_eq!(registry.register("s", &large), (1, 1))));
        }
        (0..10).for_each(|_| registry.control("reset"));
    });
}

#[test]
fn reset_does_not_wait_for_a_paused_upload() {
    let registry = Registry::start_in(tempfile::tempdir().unwrap(), "data", &[]);
    let body = order(&["a"]).to_string();
    let mut upload = TcpStream::connect(registry.address()).unwrap();
    let mut lines = BufReader::new(upload.try_clone().unwrap()).lines().map(Result::unwrap);
    let headers = format!("Host: localhost\r\nExpect: 100-continue\r\nContent-Length: {}", body.len());
    write!(upload, "POST /subjects/s/versions HTTP/1.1\r\n{headers}\r\n\r\n").unwrap();
    assert_eq!(lines.next().unwrap(), "HTTP/1.1 100 Continue");

    registry.control("reset");
    upload.write_all(body.as_bytes()).unwrap();
    assert_eq!(lines.nth(1).unwrap(), "HTTP/1.1 200 OK");
    assert_eq!(registry.get("/subjects"), json!(["s"]));
}

#[test]
fn token_is_accepted_as_a_bearer_token_or_a_password() {
    const TOKEN: &str = "0123456789abcdef";
    let registry = Registry::start_in(tempfile::tempdir().unwrap(), "data", &[("http.token", TOKEN)]);
    registry.fails("GET /subjects", &Value::Null, 401);
    let basic = |password: &str| format!("Basic {}", BASE64_STANDARD.encode(format!("ann:{password}")));
    for (credentials, status) in [(format!("Bearer {TOKEN}"), 200), (basic(TOKEN), 200), (basic("wrong"), 401)] {
        let response = http::send(registry.address(), "GET", "/subjects", &[("Authorization", &credentials)], "");
        assert_eq!(response.unwrap().0, status, "{credentials}");
    }
}

#[test]
fn registry_is_off_by_default() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(Launcher::ephemeral(dir.path()).quiet().start().ready.get("schema_registry"), None);
    let process = Launcher::ephemeral(dir.path()).quiet().set("schema.registry.listen", "127.0.0.1:0").start();
    assert_eq!(http::get(process.schema_registry(), "/subjects").unwrap(), (200, "[]".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn embedded_server_has_a_registry_without_an_http_listener() {
    let server = Server::builder().schema_registry("127.0.0.1:0").start().await.unwrap();
    let address = server.schema_registry_address().unwrap().to_string();
    assert_eq!(server.schema_registry_url(), Some(&*format!("http://{address}")));
    assert_eq!(http::get(&address, "/schemas/types").unwrap(), (200, r#"["JSON","PROTOBUF","AVRO"]"#.into()));
    server.stop().await.unwrap();
}

#[test]
fn idle_connections_do_not_block_new_clients() {
    let registry = Registry::start();
    let request = |_| {
        let mut stream = TcpStream::connect(registry.address()).unwrap();
        stream.write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        let mut lines = BufReader::new(&stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty());
        (lines.any(|line| line == "connection: close"), stream)
    };
    let connections: Vec<_> = (0..130).map(request).collect();
    assert!(!connections[0].0 && connections.iter().any(|(is_closed, _)| *is_closed));
}
