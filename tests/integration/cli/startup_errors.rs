//! Unusable data directories and addresses: startup fails with a one-line error and changes nothing.

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use crate::support::kafka::{connect, create_topic};
use crate::support::{Launcher, expect_failure};

/// The contents of every file under `dir`, except `LOCK` and sled's directory, which every startup attempt modifies.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    let mut dirs = vec![dir.to_owned()];
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).expect("the directory is readable") {
            let path = entry.expect("the directory is readable").path();
            if path.is_dir() && !path.ends_with("state") {
                dirs.push(path);
            } else if path.is_file() && !path.ends_with("LOCK") {
                let bytes = fs::read(&path).expect("the file is readable");
                files.insert(path, bytes);
            }
        }
    }
    files
}

/// Creates a data directory with a few topics, and kills its server.
async fn populate_and_kill(dir: &Path) {
    let server = Launcher::on(dir).start();
    let mut client = connect(server.bootstrap()).await;
    for topic in ["a", "b", "c"] {
        create_topic(&mut client, topic, 1).await;
    }
    server.kill();
}

fn flip_a_bit(file: &Path, at: usize) {
    let mut bytes = fs::read(file).expect("the file exists");
    *bytes.get_mut(at).expect("the offset is within the file") ^= 1;
    fs::write(file, bytes).expect("the file is writable");
}

/// A `FORMAT` file written by a future version.
fn future_format() -> String {
    let text = "streamkeeper data directory\nformat=99\noldest_reader=98\nwriter=9.9.0\ncluster_id=c\n";
    format!("{text}crc32c={:08x}\n", crc32c::crc32c(text.as_bytes()))
}

#[tokio::test]
async fn unusable_data_directory_is_left_unchanged() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let original = parent.path().join("killed");
    populate_and_kill(&original).await;
    let mut cases = Vec::new();
    let mut add_case = |name: &str, change: &dyn Fn(&Path), fragments: &[&'static str]| {
        let dir = parent.path().join(name);
        for (path, bytes) in files(&original) {
            let copy = dir.join(path.strip_prefix(&original).expect("the file is in the directory"));
            fs::create_dir_all(copy.parent().expect("a parent")).expect("a directory can be created");
            fs::write(copy, bytes).expect("a file can be written");
        }
        change(&dir);
        cases.push((dir, fragments.to_owned()));
    };
    let journal = "journal/00000000000000000001.journal";
    add_case(
        "newer",
        &|dir| fs::write(dir.join("FORMAT"), future_format()).expect("written"),
        &["format 99", "Start Streamkeeper 9.9.0 or later"],
    );
    add_case("format", &|dir| flip_a_bit(&dir.join("FORMAT"), 40), &["FORMAT is corrupt", "backup"]);
    add_case(
        "journal",
        &|dir| flip_a_bit(&dir.join(journal), 100),
        &["the journal is corrupt in", "at byte 0", "backup"],
    );
    add_case(
        "other",
        &|dir| fs::remove_file(dir.join("FORMAT")).expect("removed"),
        &["is not a data directory", "use an empty or new"],
    );

    for (dir, fragments) in cases {
        let before = files(&dir);
        let error = expect_failure(&mut Launcher::on(&dir).command());
        for fragment in fragments {
            assert!(error.contains(fragment), "{fragment:?} is not in: {error}");
        }
        assert!(files(&dir) == before, "{} was changed", dir.display());
    }
}

#[test]
fn invalid_data_directory_path_is_named_in_the_error() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("file");
    fs::write(&file, "").expect("a file can be written");
    assert!(
        expect_failure(&mut Launcher::on(&file).command())
            .ends_with("file is not a directory; use an empty or new directory")
    );
}

#[cfg(target_os = "linux")]
#[test]
fn unwritable_data_directory_is_named_in_the_error() {
    // Not even root can write to this path.
    let error = expect_failure(&mut Launcher::on(Path::new("/sys/streamkeeper")).command());
    assert!(error.starts_with("the data directory /sys/streamkeeper is not writable: "), "{error}");
}

#[test]
fn second_server_on_a_data_directory_is_rejected() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(dir.path()).start();
    let error = expect_failure(&mut Launcher::on(dir.path()).command());
    assert!(error.contains(&server.in_use_message()), "{error}");
    assert_eq!(server.terminate(), Some(0));
}

#[test]
fn port_in_use_fails_before_the_data_directory_is_created() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let dir = parent.path().join("data");
    let occupied_port = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = occupied_port.local_addr().expect("a local address");
    for launcher in [Launcher::on(&dir).port(address.port()), Launcher::on(&dir).http(&address.to_string())] {
        let error = expect_failure(&mut launcher.command());
        assert!(error.starts_with(&format!("cannot listen on {address}: ")), "{error}");
        assert!(error.ends_with("another server is using this address, stop it or choose another port"), "{error}");
        assert!(!dir.exists());
    }
}

#[cfg(target_os = "linux")]
#[test]
fn thread_that_cannot_start_aborts_without_a_panic() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut command = Launcher::ephemeral(dir.path()).command();
    command.current_dir(dir.path()).env("RUST_MIN_STACK", (1_u64 << 60).to_string());
    let output = command.stderr(std::process::Stdio::piped()).output().expect("the binary runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), None, "{stderr}");
    assert!(stderr.contains("the committer thread cannot start") && !stderr.contains("panicked"), "{stderr}");
}
