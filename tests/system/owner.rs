//! An offline command that root runs leaves the data directory usable by the broker's user. `fakeroot` simulates root
//! and the owners of files, so the tests need no privileges.

use std::path::Path;
use std::process::Command;

use crate::support::Launcher;
use crate::support::kafka::{connect, create_topic, produce};
use crate::support::tools::require;

/// Runs a script as root in `dir`, where `data` belongs to user 1234. `sk` runs the binary, and `roots DIR` lists the
/// files that do not belong to that user. Returns stdout and stderr.
fn run_as_root(dir: &Path, script: &str) -> (String, String) {
    require(&["fakeroot"]);
    let prelude = r#"sk() { "$0" "$@" >/dev/null; }; roots() { find "$1" ! -uid 1234 -o ! -gid 5678; }"#;
    let script = format!("{prelude}; chown -R 1234:5678 data; {script}");
    let mut command = Command::new("fakeroot");
    command.args(["sh", "-ec", &script, env!("CARGO_BIN_EXE_streamkeeper")]).current_dir(dir);
    let output = command.env("STREAMKEEPER_LOG", "warn").output().expect("fakeroot starts");
    assert!(output.status.success(), "{output:?}");
    (String::from_utf8_lossy(&output.stdout).into_owned(), String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Creates `data`, and `backups` and `all.dump` with its contents.
async fn stopped_broker() -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(&dir.path().join("data")).quiet().start();
    let mut client = connect(server.bootstrap()).await;
    create_topic(&mut client, "orders", 1).await;
    assert_eq!(produce(&mut client, "orders", 0, 3).await.0, 0);
    run_as_root(dir.path(), "sk backup backups --data-dir data");
    assert_eq!(server.terminate(), Some(0));
    run_as_root(dir.path(), r#""$0" dump data >all.dump"#);
    dir
}

#[tokio::test]
async fn offline_commands_keep_the_owner() {
    let dir = stopped_broker().await;
    for script in [
        "rm data/LOCK; sk verify data",
        "rm data/LOCK; sk inspect data",
        "rm data/LOCK; sk dump data",
        "rm -r data/logs/*-0 data/FORMAT; sk repair data --from backups",
        "sk compact data",
        "for log in data/logs/*/*.log; do echo corrupt >$log; done; sk repair data --give-up orders-0",
        "rm -r data/*; sk restore all.dump data",
        "rm -r data/*; sk restore backups data",
    ] {
        let (roots, log) = run_as_root(dir.path(), &format!("{script}; roots data"));
        assert_eq!(roots, "", "{script}: {log}");
        assert!(!log.contains("root"), "{script}: {log}");
    }
}

#[tokio::test]
async fn files_that_cannot_be_given_away_safely_cause_a_warning() {
    let dir = stopped_broker().await;
    for link in ["ln -s ../../secret", "ln secret"] {
        let script = format!("touch secret; {link} data/state/link; sk compact data; rm -f data/state/link");
        let (roots, log) = run_as_root(dir.path(), &format!("{script}; roots secret; roots data"));
        assert_eq!(roots, "secret\n", "{link}");
        assert!(log.contains("may still belong to root"), "{link}: {log}");
    }
    let (_, log) = run_as_root(dir.path(), "chown -R 1234 backups; sk restore backups new");
    assert!(log.contains("if the broker runs as user 1234, run `chown -R 1234 new`"), "{log}");
}
