//! Full and read-only disks, simulated with mounts (mostly a small tmpfs) in the broker's own mount namespace.
//!
//! These tests need unprivileged user and mount namespaces, which many containers forbid.

#![allow(clippy::disallowed_methods, reason = "other processes run in real time")]

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use streamkeeper::client::Client;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::{DescribeConfigsRequest, OffsetCommitRequest};
use streamkeeper::torture::WorkloadRng;

use crate::support::kafka::{call, connect, create_topic};
use crate::support::tools::require;
use crate::support::{Launcher, Process, expect_failure, send_signal};

/// Returns a command that runs `script` and then the broker in a new mount namespace. The script gets `dir` as `$DIR`.
pub(crate) fn in_namespace(script: &str, dir: &Path, launcher: &Launcher) -> Command {
    require(&["unshare"]);
    let mut probe = Command::new("unshare");
    probe.args(["-rm", "mount", "-t", "tmpfs", "tmpfs"]).arg(dir);
    assert!(
        probe.status().is_ok_and(|status| status.success()),
        "this test mounts a tmpfs in a user namespace, which this system forbids; \
         allow it (in Docker: --privileged), or pass `--skip disks::`"
    );
    let serve = launcher.command();
    let mut command = Command::new("unshare");
    command.args(["-rm", "sh", "-ec", &format!("{script}\nexec \"$@\""), "sh"]).env("DIR", dir);
    command.arg(serve.get_program()).args(serve.get_args());
    command
}

#[test]
fn startup_on_a_full_disk_reports_the_lack_of_space() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let existing = dir.path().join("existing");
    let disk = dir.path().join("disk");
    fs::create_dir(&disk).expect("the directory is created");
    assert_eq!(Launcher::on(&existing).start().terminate(), Some(0));
    let fill = "cat /dev/zero >$DIR/filler 2>/dev/null || true";

    let with_empty_dir = format!("mount -t tmpfs -o size=1m tmpfs $DIR; mkdir $DIR/data; {fill}");
    let mut command = in_namespace(&with_empty_dir, &disk, &Launcher::on(&disk.join("data")));
    let error = expect_failure(&mut command);
    let prefix =
        format!("not enough disk space for the data directory {}: the KV store needs ", disk.join("data").display());
    // The free space of a full tmpfs varies by a few blocks, so startup may already fail to create its first file.
    let is_enospc = error.ends_with("No space left on device (os error 28); free up space or inodes on that disk");
    assert!(is_enospc || error.starts_with(&prefix), "{error}");

    let with_existing_dir =
        format!("mount -t tmpfs -o size=100m tmpfs $DIR; cp -r {} $DIR/data; {fill}", existing.display());
    let mut command = in_namespace(&with_existing_dir, &disk, &Launcher::on(&disk.join("data")));
    let error = expect_failure(&mut command);
    assert!(error.starts_with(&prefix) && error.ends_with(" are free. Free up disk space and try again"), "{error}");
}

#[test]
fn startup_on_a_read_only_data_directory_names_it_and_changes_nothing() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().join("data");
    assert_eq!(Launcher::on(&data).start().terminate(), Some(0));
    let mount = "mount --bind $DIR $DIR; mount -o remount,ro,bind $DIR";
    for (mounted, reported) in [
        (dir.path().to_owned(), data.clone()),
        (data.join("journal"), data.join("journal")),
        (data.join("state"), data.join("state")),
        (data.join("logs"), data.join("logs")),
    ] {
        let mut command = in_namespace(mount, &mounted, &Launcher::on(&data));
        let error = expect_failure(&mut command);
        let prefix = format!("the data directory {} is not writable: Read-only", reported.display());
        assert!(error.starts_with(&prefix), "{error}");
    }
    assert_eq!(Launcher::on(&data).start().terminate(), Some(0), "the broker starts once the directory is writable");
}

#[test]
fn file_without_read_permission_is_not_reported_as_corrupt() {
    require(&["unshare"]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let shell = |script: &str| {
        let mut command = Command::new("sh");
        command.args(["-ec", script, env!("CARGO_BIN_EXE_streamkeeper")]).current_dir(dir.path());
        command
    };
    let server = Launcher::on(&dir.path().join("data")).start();
    let fill = format!(r#"echo a | "$0" produce orders -b {}; "$0" backup backups"#, server.bootstrap());
    assert!(shell(&fill).output().expect("the shell starts").status.success());
    let restore = format!(
        r#"cp -r backups hidden; chmod 0 hidden/logs/*; trap 'chmod 700 hidden/logs/*' EXIT
           unshare -U "$0" restore hidden --topic orders --as copy --give-up -b {}"#,
        server.bootstrap()
    );
    let error = expect_failure(&mut shell(&restore));
    assert!(error.ends_with("change its owner or permissions. Nothing was changed"), "{error}");
    assert_eq!(server.terminate(), Some(0));

    for arguments in ["verify data", "verify backups", "restore backups restored"] {
        // In a user namespace without a mapping, the permissions also apply to root.
        let script = format!(r#"chmod 0 data/journal/synced backups/logs/*/*.log; unshare -U "$0" {arguments}"#);
        let error = expect_failure(&mut shell(&script));
        assert!(error.ends_with("change its owner or permissions"), "{error}");
    }
}

#[test]
fn restore_that_fills_the_disk_can_be_repeated() {
    require(&["unshare"]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let run = |script: &str| {
        let mut command = Command::new("unshare");
        command.args(["-rm", "sh", "-ec", script, env!("CARGO_BIN_EXE_streamkeeper")]).current_dir(dir.path());
        let output = command.output().expect("the shell starts");
        assert!(output.status.success(), "{output:?}");
    };
    let server = Launcher::on(&dir.path().join("data")).start();
    run(&format!(r#"seq -f %01000g 2000 | "$0" produce orders -b {}; "$0" backup backups"#, server.bootstrap()));
    assert_eq!(server.terminate(), Some(0));
    run(r#""$0" dump data >dump; mkdir disk"#);

    for source in ["dump", "backups"] {
        run(&format!(
            r#"mount -t tmpfs -o size=1m tmpfs disk
               if "$0" restore {source} disk/data; then exit 1; fi
               mount -o remount,size=200m disk
               "$0" restore {source} disk/data
               "$0" verify disk/data"#
        ));
    }
}

#[test]
fn data_directory_on_overlayfs_survives_a_topic_deletion_and_a_crash() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| dir.path().join(name);
    let tool = |server: &Process, line: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        command.args(line.split(' ')).args(["--bootstrap-server", server.bootstrap()]);
        let output =
            command.stdin(fs::File::open(path("record")).expect("the file exists")).output().expect("the tool runs");
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("the output is UTF-8")
    };
    fs::write(path("record"), "one\n").expect("the file is written");
    let server = Launcher::on(&path("lower/data")).start();
    tool(&server, "produce kept");
    tool(&server, "produce deleted");
    assert_eq!(server.terminate(), Some(0));

    // The upper layer is a tmpfs, since the temporary directory may itself be on overlayfs.
    let mount = "cd $DIR; mkdir top merged; mount -t tmpfs tmpfs top; mkdir top/upper top/work
        mount -t overlay overlay -o lowerdir=lower,upperdir=top/upper,workdir=top/work,userxattr merged
        \"$@\" || true";
    let server = Process::spawn(&mut in_namespace(mount, dir.path(), &Launcher::on(&path("merged/data"))));
    tool(&server, "topics delete deleted");
    let pid = server.ready["pid"].as_u64().and_then(|pid| pid.try_into().ok()).expect("the ready line has a pid");
    send_signal(pid, "KILL");
    // The shell starts the second server in the same mount namespace.
    let mut server = server;
    server.ready = serde_json::Value::Null;
    server.until_active();
    assert_eq!(tool(&server, "topics list"), "kept\n");
    assert_eq!(server.terminate(), Some(0));
}

/// Commits 50 offsets with close to the maximum metadata size for group number `group`. Returns whether the broker
/// responded.
pub(crate) async fn commit(client: &mut Client, group: usize) -> bool {
    let mut rng = WorkloadRng::new(group as u64);
    let partitions = (0..50).map(|partition| {
        // The KV store would compress repeated text.
        let metadata = hex::encode((0..250).flat_map(|_| rng.seed().to_le_bytes()).collect::<Vec<u8>>());
        message!(OffsetCommitRequestPartition {
            partition_index: partition,
            committed_offset: 1,
            committed_metadata: Some(metadata.as_str().into()),
        })
    });
    let topic = message!(OffsetCommitRequestTopic { name: "orders".into(), partitions: partitions.collect() });
    let request = message!(OffsetCommitRequest {
        group_id: format!("group-{group}").into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
    });
    client.send(request, 9).await.is_ok()
}

#[tokio::test]
async fn broker_exits_with_a_clear_error_when_the_disk_fills_up() {
    fill_disk_until_exit("synced", "Acknowledged data is safe unless stored files were lost or damaged").await;
    fill_disk_until_exit("relaxed", "With durability=relaxed, changes since the last checkpoint may be lost").await;
}

/// `outlook` is what the broker must say about its data.
async fn fill_disk_until_exit(durability: &str, outlook: &str) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let disk = dir.path().join("disk");
    fs::create_dir(&disk).expect("the directory is created");
    // Disable the free space reserve, which would make the broker reject the commits. Raise the journal limit so that
    // the journal can fill the disk.
    let launcher =
        Launcher::on(&disk.join("data")).set("disk.free.min.bytes", "0").set("journal.max.bytes", "536870912");
    let launcher = launcher.set("durability", durability);
    let mut command = in_namespace("mount -t tmpfs -o size=30m tmpfs $DIR", &disk, &launcher);
    let log = dir.path().join("log");
    let server = Process::spawn(command.stderr(fs::File::create(&log).expect("the log file is created")));
    let mut client = connect(server.bootstrap()).await;
    create_topic(&mut client, "orders", 50).await;
    let mut groups = 0;
    while groups < 1_000 && commit(&mut client, groups).await {
        groups += 1;
    }
    assert!((10..1_000).contains(&groups), "{groups}");
    assert_eq!(server.wait(), Some(1));
    let log = fs::read_to_string(log).expect("the log is readable");
    let last = log.lines().last().unwrap_or_default();
    assert!(last.starts_with("streamkeeper: the broker cannot continue: "), "{log}");
    assert!(last.contains("No space left on device"), "{log}");
    assert!(last.ends_with(&format!("{outlook}; restart the server")), "{log}");
}

/// A broker on a tmpfs of 48 MiB.
pub(crate) struct SmallDisk {
    server: Process,
    /// The tmpfs, as seen from outside the broker's mount namespace.
    pub(crate) volume: PathBuf,
    log: PathBuf,
    _dir: tempfile::TempDir,
}

impl SmallDisk {
    pub(crate) fn start(settings: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let base = Launcher::on(&dir.path().join("data"));
        let launcher = settings.iter().fold(base, |builder, (key, value)| builder.set(key, value));
        let mut command = in_namespace("mount -t tmpfs -o size=48m tmpfs $DIR", dir.path(), &launcher);
        let log = dir.path().join("log");
        let server = Process::spawn(command.stderr(fs::File::create(&log).expect("the log file is created")));
        let volume = format!("/proc/{}/root{}", server.pid(), dir.path().display()).into();
        Self { server, volume, log, _dir: dir }
    }

    /// Runs a client command, which must succeed, and returns its output.
    pub(crate) fn run_tool(&self, line: &str, input: &str) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        command.args(line.split(' ')).args(["--bootstrap-server", self.server.bootstrap()]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the tool starts");
        child.stdin.take().expect("stdin is piped").write_all(input.as_bytes()).expect("the tool reads stdin");
        let output = child.wait_with_output().expect("the tool exits");
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("the output is UTF-8")
    }

    /// Produces `count` records of 10 kB, cycling through 20 keys. Each value starts with the record's index.
    pub(crate) fn produce(&self, topic: &str, count: usize) {
        let lines: Vec<_> = (0..count).map(|number| format!("{}:{number:<10000}\n", number % 20)).collect();
        self.run_tool(&format!("produce {topic} -K : --timeout 120000"), &lines.concat());
    }

    /// Consumes a topic and returns the indexes of its records. Starts again if retention overtakes the read.
    pub(crate) fn consume(&self, topic: &str) -> Vec<usize> {
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        command.args(["consume", topic, "--bootstrap-server", self.server.bootstrap()]);
        let mut outputs = (0..100).map(|_| command.output().expect("the tool starts"));
        let output = outputs.find(|it| !String::from_utf8_lossy(&it.stderr).contains("deleted before they were read"));
        let output = output.expect("retention ends");
        assert!(output.status.success(), "{output:?}");
        let values = String::from_utf8(output.stdout).expect("the output is UTF-8");
        values.lines().map(|value| value.trim().parse().expect("a number")).collect()
    }
}

#[test]
fn retention_and_compaction_free_a_volume_smaller_than_segment_bytes() {
    let disk = SmallDisk::start(&[]);
    disk.run_tool("topics create table:1:cleanup.policy=compact,segment.bytes=1073741824", "");
    disk.run_tool("topics create events:1:retention.bytes=1000000,segment.bytes=1073741824", "");
    disk.produce("table", 6_000);
    disk.produce("events", 6_000);
    assert!(disk.consume("table").ends_with(&(5_980..6_000).collect::<Vec<_>>()));
    let events = disk.consume("events");
    assert!(events.len() >= 99 && events.iter().copied().eq(6_000 - events.len()..6_000), "{events:?}");
    assert_eq!(disk.server.terminate(), Some(0));
}

#[tokio::test]
async fn describe_configs_reports_the_segment_size_of_a_small_volume() {
    let disk = SmallDisk::start(&[("message.max.bytes", "1000")]);
    let mut client = connect(disk.server.bootstrap()).await;
    create_topic(&mut client, "events", 1).await;
    let resource = message!(DescribeConfigsResource {
        resource_type: 2,
        resource_name: "events".into(),
        configuration_keys: Some(vec!["segment.bytes".into()]),
    });
    let request = message!(DescribeConfigsRequest { resources: vec![resource], include_synonyms: true });
    let response = call!(client, DescribeConfigs 4, request);
    let config = &response.results[0].configs[0];
    assert_eq!((config.value.as_deref(), config.synonyms[0].value.as_deref()), (Some("1048576"), Some("1048576")));
}

#[tokio::test]
async fn burst_of_commits_leaves_the_space_for_a_restart() {
    for free_mib in [12, 20, 28] {
        let disk = SmallDisk::start(&[("disk.free.min.bytes", "10000000"), ("journal.max.bytes", "33554432")]);
        // The open directory keeps the tmpfs alive after the broker has exited.
        let volume = fs::File::open(&disk.volume).expect("the volume exists");
        let free_bytes = || rustix::fs::fstatvfs(&volume).map(|stats| stats.f_bavail * stats.f_frsize).expect("a size");
        let mut client = connect(disk.server.bootstrap()).await;
        create_topic(&mut client, "orders", 50).await;
        let filler = vec![1; usize::try_from(free_bytes() - (free_mib << 20)).expect("the volume is small")];
        fs::write(disk.volume.join("filler"), filler).expect("the file fits");
        let store = fs::File::open(disk.volume.join("data/state/1/db")).expect("the KV store exists");

        for group in 0..100 {
            assert!(commit(&mut client, group).await);
        }
        assert_eq!(disk.server.terminate(), Some(0));
        let needed_bytes = store.metadata().expect("a size").len() + (2 << 20);
        assert!(free_bytes() >= needed_bytes, "from {free_mib} MiB: {} of {needed_bytes} bytes", free_bytes());
    }
}

#[tokio::test]
async fn checkpoint_that_waits_for_space_does_not_stall_requests() {
    let disk = SmallDisk::start(&[("disk.free.min.bytes", "20000000"), ("journal.max.bytes", "33554432")]);
    let stats = rustix::fs::statvfs(&disk.volume).expect("a size");
    let filler = vec![1; usize::try_from(stats.f_bavail * stats.f_frsize - 1_800_000).expect("the volume is small")];
    fs::write(disk.volume.join("filler"), filler).expect("the file fits");
    let set_config = |group: String| {
        disk.run_tool(&format!("configs set group {group} consumer.session.timeout.ms=50000"), "");
    };
    set_config("first".to_owned());
    crate::support::http::get_until(disk.server.http(), "/readyz", "writes wait for disk space").await;
    // Together these exceed the backpressure limit of the lowest checkpoint threshold.
    for letter in 'a'..='l' {
        set_config(letter.to_string().repeat(20_000));
    }
}

#[test]
fn idle_topic_is_compacted_after_max_compaction_lag() {
    let disk = SmallDisk::start(&[("log.cleaner.backoff.ms", "100"), ("checkpoint.interval.ms", "100")]);
    disk.run_tool("topics create table:1:cleanup.policy=compact,max.compaction.lag.ms=200", "");
    disk.produce("table", 60);
    let deadline = Instant::now() + Duration::from_mins(2);
    while disk.consume("table") != (40..60).collect::<Vec<_>>() {
        assert!(Instant::now() < deadline, "the active segment is never compacted");
    }
}

#[test]
fn broker_recovers_after_another_process_fills_and_frees_the_disk() {
    let disk = SmallDisk::start(&[]);
    disk.run_tool("topics create events", "");
    disk.produce("events", 10);
    let file = fs::File::create(disk.volume.join("filler")).expect("the file is created");
    let fill_disk = || io::copy(&mut io::repeat(0), &mut &file).expect_err("the disk fills up").kind();
    assert_eq!(fill_disk(), io::ErrorKind::StorageFull);
    std::thread::scope(|scope| {
        // Config changes are accepted even when disk space is low. These 60 need more space than the journal has
        // allocated.
        let changes = scope.spawn(|| {
            for number in 0..60 {
                disk.run_tool(&format!("topics alter events --config retention.bytes=10000000{number}"), "");
            }
        });
        let deadline = Instant::now() + Duration::from_mins(2);
        while !fs::read_to_string(&disk.log).expect("the log is readable").contains("the write is retried") {
            assert!(Instant::now() < deadline, "no write was retried");
            // Fill the disk again, since the broker may have freed some space.
            fill_disk();
            std::thread::sleep(Duration::from_millis(10));
        }
        file.set_len(0).expect("the file is truncated");
        changes.join().expect("every change is acknowledged");
    });
    disk.produce("events", 10);
    assert_eq!(disk.consume("events"), (0..10).chain(0..10).collect::<Vec<_>>());
    assert_eq!(disk.server.terminate(), Some(0));
}
