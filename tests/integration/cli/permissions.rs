//! Stored data is private to its owner, whatever the umask.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::offline::produce_record;
use crate::support::kafka::{connect, create_topic};
use crate::support::{Launcher, Process};

/// A command that runs the binary with umask 0. `dir` is its working directory and its temporary directory.
fn streamkeeper(dir: &Path, arguments: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("umask 0; exec \"$0\" {arguments}"), env!("CARGO_BIN_EXE_streamkeeper")]);
    command.current_dir(dir).env("TMPDIR", dir).env("STREAMKEEPER_LOG", "error");
    command
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).expect("the path exists").permissions().mode() & 0o777
}

/// Everything below `dir` that the group or others can access.
fn exposed_paths(dir: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(dir) else { return Vec::new() };
    let mut exposed = Vec::new();
    for entry in entries {
        let path = entry.expect("the directory is readable").path();
        exposed.extend(exposed_paths(&path));
        if mode(&path) & 0o077 != 0 {
            exposed.push(path);
        }
    }
    exposed
}

#[tokio::test]
async fn new_temporary_and_restored_data_directories_are_private() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let dir = parent.path();
    fs::create_dir(dir.join("empty")).expect("a directory can be created");
    for location in ["--data-dir new/data", "--data-dir empty", "--ephemeral"] {
        let serve = format!("serve --listen 127.0.0.1:0 --http 127.0.0.1:0 {location}");
        let server = Process::spawn(&mut streamkeeper(dir, &serve));
        create_topic(&mut connect(server.bootstrap()).await, "orders", 1).await;
        produce_record(server.bootstrap(), "orders").await;
        server.kill();
    }
    assert_eq!(
        fs::read_dir(dir).expect("the directory is readable").count(),
        3,
        "the killed server left its temporary directory"
    );
    for arguments in ["dump empty >dump", "restore dump restored", "compact restored"] {
        let output = streamkeeper(dir, arguments).output().expect("the binary starts");
        assert!(output.status.success(), "{output:?}");
    }
    assert_eq!(exposed_paths(dir), Vec::<PathBuf>::new());
}

#[tokio::test]
async fn files_that_receive_records_or_credentials_are_private() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let dir = parent.path();
    let server = Launcher::on(&dir.join("data")).quiet().start();
    create_topic(&mut connect(server.bootstrap()).await, "orders", 1).await;
    produce_record(server.bootstrap(), "orders").await;
    let run = |arguments: &str| {
        let output = streamkeeper(dir, arguments).output().expect("the binary starts");
        assert!(output.status.success(), "{output:?}");
    };
    run(&format!("consume orders -b {} >records", server.bootstrap()));
    run(&format!("topics -b {} >topics", server.bootstrap()));
    run("backup - --data-dir data >archive");
    run("backup backups --data-dir data");
    server.kill();
    run("inspect data >state");
    run("dump data >>dump");
    run("restore archive restored");
    assert_eq!(exposed_paths(dir), [dir.join("topics")]);
}

#[test]
fn permissions_of_an_existing_data_directory_are_kept() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    Launcher::on(dir.path()).quiet().start().kill();
    fs::set_permissions(&dir, Permissions::from_mode(0o750)).expect("the mode can be set");
    Launcher::on(dir.path()).quiet().start().kill();
    assert_eq!(mode(dir.path()), 0o750);
}
