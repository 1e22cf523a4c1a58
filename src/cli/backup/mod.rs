//! `streamkeeper backup`, and the parts of `restore` and `verify` that work on backups.

mod list;
mod restore;
mod session;
mod undo;

use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::{Component, Path, PathBuf};

use clap::Args;
use streamkeeper_backup as backup;
use streamkeeper_backup::console::{MIB, ProgressBar, describe, format_bytes, print_text};
use streamkeeper_backup::{BackupDir, BackupError, Options, Progress, Scrub, Summary, rejected};
use streamkeeper_base::config::{Config, Setting};
use streamkeeper_base::types::units;
use streamkeeper_node::backup::access::LocalAccess;
use streamkeeper_platform::clock::Clock;
use streamkeeper_platform::fs::{stdout_file, sync_as_supported};
use streamkeeper_platform::permissions::{owner_other_than_root, restrict_stdout};
use streamkeeper_platform::system::missing_mount;
use streamkeeper_storage::disk::shell_path;
use streamkeeper_storage::store::DataDir;

use super::environment;
use super::http::{AuthArguments, Credentials, Endpoint};
use super::serve::read_settings;
use crate::values::{Output, path_operand};
pub(super) use restore::{kept_setting, note_retention_hold, restore, verify};
use session::{BackupSession, Broker};
pub(super) use undo::{UndoArguments, undo};

/// The settings files that the container image's `run` script looks for, in the order in which it tries them.
const IMAGE_CONFIG_FILES: [&str; 3] = [
    "/mnt/shared/config/server.properties",
    "/bitnami/kafka/config/server.properties",
    "/opt/bitnami/kafka/config/server.properties",
];
/// The directories in which that script may start the broker, to put `./data` on a volume.
const IMAGE_WORKING_DIRS: [&str; 2] = ["/bitnami/kafka", "/kafka"];

/// Arguments of `backup`.
#[derive(Args, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "a command line has switches")]
pub(super) struct BackupArguments {
    /// The backup directory, which is created if necessary and receives only what is new. With -, a full backup is
    /// written to stdout as a tar archive.
    #[arg(value_name = "DIR|-", value_parser = path_operand())]
    destination: PathBuf,
    /// The data directory of a broker on this host. Read access to it permits the backup [default: log.dirs, else
    /// ./data].
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The broker's properties file, for log.dirs and for the certificate if its HTTP listener uses TLS.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Read the broker's settings from KAFKA_* environment variables, as `serve --env` does.
    #[arg(long)]
    env: bool,
    /// The HTTP address of a broker on another host. The broker needs http.backup.enable=true and a token or client
    /// certificates.
    #[arg(long, value_name = "HOST:PORT|URL", conflicts_with_all = ["data_dir", "config", "env"])]
    http: Option<Endpoint>,
    #[command(flatten)]
    access: AuthArguments,
    /// How many backups the directory keeps. The oldest are deleted after the new one is complete, or before it if
    /// space is short. The directory remembers this number [default: 7 for a new directory].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    keep: Option<u16>,
    /// Copy everything, instead of sharing files with the previous backup.
    #[arg(long)]
    full: bool,
    /// Read all backups back, including the new one before it counts as complete. By default, each file is read back
    /// once a week.
    #[arg(long)]
    verify: bool,
    /// The maximum rate per second, or 0 for no limit. The limit leaves bandwidth to clients. A number without a unit
    /// is in MiB.
    #[arg(long, value_name = "SIZE", default_value = "50MiB", value_parser = parse_rate)]
    max_rate: u64,
    /// List the backups in the directory instead of taking one.
    #[arg(long, conflicts_with_all = [
        "data_dir", "config", "env", "http", "command_config", "keep", "full", "verify", "max_rate",
    ])]
    list: bool,
    /// With --list: show the topics and groups in this backup.
    #[arg(long, value_name = "N")]
    number: Option<u64>,
    /// With --list: the output format [default: text].
    #[arg(long, value_name = "FORMAT")]
    output: Option<Output>,
}

/// Returns bytes per second.
fn parse_rate(text: &str) -> Result<u64, &'static str> {
    let bytes = text.parse::<u32>().ok().map(|count| u64::from(count) * MIB).or_else(|| units::size_bytes(text));
    bytes.filter(|bytes| *bytes == 0 || *bytes >= MIB).ok_or("expected a size of at least 1MiB, or 0 for no limit")
}

/// Takes a backup, or lists the backups.
pub(super) fn run(arguments: &BackupArguments) -> Result<(), BackupError> {
    let destination = &arguments.destination;
    if arguments.list {
        let dir = BackupDir::open(destination)?;
        let output = arguments.output.unwrap_or(Output::Text);
        return match arguments.number {
            Some(number) => list::contents(&dir, number, output),
            None => list::backups(&dir, output),
        };
    }
    for (option, is_set) in [("--number", arguments.number.is_some()), ("--output", arguments.output.is_some())] {
        if is_set {
            return Err(rejected(&format!("{option} applies only with --list")));
        }
    }

    let is_archive = destination == Path::new("-");
    if is_archive {
        check_archive_options(arguments)?;
    } else {
        check_directory_name(destination)?;
    }
    let broker = find_broker(arguments)?;
    let mut progress = ProgressBar::new(arguments.max_rate);
    if is_archive { to_stdout(broker, &mut progress) } else { to_directory(arguments, broker, &mut progress) }
}

fn check_archive_options(arguments: &BackupArguments) -> Result<(), BackupError> {
    if io::stdout().is_terminal() {
        return Err(rejected(
            &"stdout is a terminal; redirect the archive to a file or a pipe, or specify a directory",
        ));
    }
    for (option, is_set) in [("--keep", arguments.keep.is_some()), ("--verify", arguments.verify)] {
        if is_set {
            return Err(rejected(&format!("{option} applies only to a backup directory, not to an archive")));
        }
    }
    Ok(())
}

fn check_directory_name(path: &Path) -> Result<(), BackupError> {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    if !path.is_dir() && name.split('.').skip(1).any(|extension| ["tar", "tgz"].contains(&extension)) {
        let path = shell_path(path);
        return Err(rejected(&format!(
            "{path} would be a directory; for an archive, specify - instead, and redirect stdout to a new file"
        )));
    }
    // As for scp and rclone, a colon in the first component names a host. A Windows drive is a prefix component.
    let is_remote =
        matches!(path.components().next(), Some(Component::Normal(first)) if first.to_string_lossy().contains(':'));
    if is_remote && !path.is_dir() {
        return Err(rejected(&format!(
            "{} would be a local directory; to reach another host or object storage, pipe `streamkeeper backup -` \
             there, or copy a backup directory with rclone or rsync",
            path.display()
        )));
    }
    Ok(())
}

fn find_broker(arguments: &BackupArguments) -> Result<Broker, BackupError> {
    if let Some(endpoint) = &arguments.http {
        let credentials = arguments.access.read().map_err(|error| rejected(&error))?;
        return Ok(Broker { endpoint: endpoint.clone(), credentials, data_dir: None });
    }
    if arguments.access.is_set() {
        return Err(rejected(&"--command-config applies only with --http; for a broker on this host, use --config"));
    }

    let config_file = match &arguments.config {
        Some(file) => Some(file.as_path()),
        None if arguments.env => IMAGE_CONFIG_FILES.map(Path::new).into_iter().find(|file| file.is_file()),
        None => None,
    };
    let mut settings = read_settings(config_file).map_err(|error| rejected(&error))?;
    if arguments.env {
        settings.extend(environment());
    }

    let data_dir = find_data_dir(arguments, &settings)?;
    let LocalAccess { url, secret } = streamkeeper_backup::read_local_access(&data_dir)?;
    check_outside(&arguments.destination, &data_dir)?;
    let credentials = Credentials::for_probe(settings).map_err(|error| rejected(&error))?;
    let endpoint: Endpoint = url.parse().map_err(|error| rejected(&error))?;
    if endpoint.is_https() && !credentials.has_tls() {
        return Err(rejected(
            &"the broker's HTTP listener uses TLS; pass the broker's settings with --config or --env",
        ));
    }
    Ok(Broker { endpoint, credentials: credentials.with_token(secret), data_dir: Some(data_dir) })
}

fn find_data_dir(arguments: &BackupArguments, settings: &[Setting]) -> Result<PathBuf, BackupError> {
    if let Some(dir) = &arguments.data_dir {
        return Ok(dir.clone());
    }
    let log_dirs: Vec<_> = settings.iter().filter(|setting| setting.key.starts_with("log.dir")).cloned().collect();
    let (config, _) = Config::from_sources(&log_dirs, &[]).map_err(|error| rejected(&error))?;
    let dir = PathBuf::from(config.data_dir().unwrap_or("./data"));
    Ok(if arguments.env { locate(dir, &IMAGE_WORKING_DIRS.map(Path::new)) } else { dir })
}

/// Looks for the data directory `dir` in the current directory, then in each of `working_dirs`. Returns the first
/// match, or `dir` unchanged if there is none.
fn locate(dir: PathBuf, working_dirs: &[&Path]) -> PathBuf {
    let mut candidates = std::iter::once(dir.clone()).chain(working_dirs.iter().map(|base| base.join(&dir)));
    candidates.find(|candidate| DataDir::exists(candidate)).unwrap_or(dir)
}

fn check_outside(destination: &Path, data_dir: &Path) -> Result<(), BackupError> {
    if destination == Path::new("-") {
        return Ok(());
    }
    if let Some(existing) = existing_ancestor(destination)
        && let Ok(data_dir) = data_dir.canonicalize()
        && existing.starts_with(&data_dir)
    {
        let path = destination.display();
        return Err(rejected(&format!(
            "{path} is inside the data directory and would be lost with it; use a directory on another disk"
        )));
    }
    Ok(())
}

/// Fails if the destination is under a mount point whose file system is not mounted.
fn check_mounted(destination: &Path) -> Result<(), BackupError> {
    let Some(mount_point) = existing_ancestor(destination).and_then(|dir| missing_mount(&dir)) else { return Ok(()) };
    Err(rejected(&format!(
        "{} is not mounted, so the backup would go to the wrong disk; mount it, or remove it from /etc/fstab",
        mount_point.display()
    )))
}

/// The canonical form of the longest part of `path` that exists.
fn existing_ancestor(path: &Path) -> Option<PathBuf> {
    let absolute = std::path::absolute(path).ok()?;
    absolute.ancestors().find_map(|dir| dir.canonicalize().ok())
}

/// Fails if root would add private files to a directory of the broker's user, who could then neither back up nor
/// restore.
fn check_owner(destination: &Path, data_dir: &Path) -> Result<(), BackupError> {
    match owner_other_than_root(destination) {
        Some(uid) if owner_other_than_root(data_dir) == Some(uid) => Err(rejected(&format!(
            "{} belongs to the broker's user, who could not read root's files in it; run the backup with `sudo -u \
             '#{uid}'`",
            destination.display()
        ))),
        _ => Ok(()),
    }
}

fn to_directory(arguments: &BackupArguments, broker: Broker, progress: &mut ProgressBar) -> Result<(), BackupError> {
    let destination = &arguments.destination;
    let keep = arguments.keep.map(usize::from);
    let options = Options { keep, is_full: arguments.full, verifies: arguments.verify };
    let scrubbed = scrub_destination(destination, &broker, options, progress);
    // Begin the session before returning an error of the scrub. The broker's metrics show a failed backup only if its
    // session has begun.
    let mut session = BackupSession::begin(broker, &progress.has_progressed)?;
    let (dir, scrub) = match scrubbed? {
        Some(scrubbed) => scrubbed,
        None => (BackupDir::create(destination)?, Scrub::default()),
    };
    let summary = dir.add(&session.listing, &mut session.reader, options, &scrub, progress)?;
    complete(session, &summary, progress);

    let number = summary.manifest.number;
    let description = describe(&summary.manifest);
    let path = dir.path().display();
    let copied = format_bytes(summary.copied_bytes);
    let printed = print_text(format_args!("wrote backup {number} ({description}) to {path}; copied {copied}\n"));
    if let Err(error) = dir.remove_oldest(progress) {
        progress.warn(&format!("the backup is complete, but older ones could not be deleted: {error}"));
    }
    printed?;
    check_restorable(&summary, &shell_path(destination))
}

/// Fails if the backup has copied a corrupt batch. `backups` is the backup directory, as the advice names it.
fn check_restorable(summary: &Summary, backups: &str) -> Result<(), BackupError> {
    if summary.manifest.corrupt.is_empty() {
        return Ok(());
    }
    Err(rejected(&format!(
        "the backup is kept, but it has corrupt batches of the broker, so restoring it needs --give-up; stop the broker, \
         and run `streamkeeper repair DIR --from {backups}` on its data directory"
    )))
}

/// Checks the destination. If it is a backup directory already, locks it and verifies the files that are due.
fn scrub_destination(
    destination: &Path,
    broker: &Broker,
    options: Options,
    progress: &mut ProgressBar,
) -> Result<Option<(BackupDir, Scrub)>, BackupError> {
    check_mounted(destination)?;
    if let Some(data_dir) = &broker.data_dir {
        check_owner(destination, data_dir)?;
    }
    if !BackupDir::exists(destination) {
        return Ok(None);
    }
    let dir = BackupDir::create(destination)?;
    let scrub = dir.scrub(Clock::system().wall(), options, progress)?;
    Ok(Some((dir, scrub)))
}

fn to_stdout(broker: Broker, progress: &mut ProgressBar) -> Result<(), BackupError> {
    let mut session = BackupSession::begin(broker, &progress.has_progressed)?;
    let error = |error| BackupError::io("write to", Path::new("stdout"))(error);
    restrict_stdout();
    // `io::stdout` would search the data for line ends, and cannot be synced.
    let stdout = stdout_file().map_err(error)?;
    let summary = backup::write_archive(&session.listing, &mut session.reader, &mut BufWriter::new(&stdout), progress)?;
    if stdout.metadata().is_ok_and(|metadata| metadata.is_file()) {
        sync_as_supported(&stdout).map_err(error)?;
    }
    complete(session, &summary, progress);
    let _ = writeln!(io::stderr(), "wrote a backup ({})", describe(&summary.manifest));
    check_restorable(&summary, "BACKUPS")
}

fn complete(session: BackupSession, summary: &Summary, progress: &mut ProgressBar) {
    progress.erase();
    if let Err(error) = session.complete(summary.corrupt_files) {
        progress.warn(&format!("the backup is complete, but the broker's metrics may not show it: {error}"));
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::ClusterId;

    use super::*;

    #[test]
    fn data_directory_is_found_wherever_the_image_starts_the_broker() {
        let script = include_str!("../../../packaging/image/run");
        assert!(IMAGE_WORKING_DIRS.iter().all(|dir| script.contains(&format!("cd {dir} "))));
        assert_eq!(script.matches("cd /").count(), IMAGE_WORKING_DIRS.len());
        let config_dirs = IMAGE_CONFIG_FILES.map(|file| file.trim_end_matches("/server.properties"));
        assert!(script.contains(&format!("for directory in {}; do", config_dirs.join(" "))));

        let unused = tempfile::tempdir().unwrap();
        let volume = tempfile::tempdir().unwrap();
        let name = PathBuf::from("no such data");
        let working_dirs = [unused.path(), volume.path()];
        assert_eq!(locate(name.clone(), &working_dirs), name);
        DataDir::open(&volume.path().join(&name), || ClusterId::from("test")).unwrap();
        assert_eq!(locate(name.clone(), &working_dirs), volume.path().join(name));
    }
}
