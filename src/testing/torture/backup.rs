//! Runs the backup commands of the crash test. `backup_round` takes a backup in each round of `torture --mode backup`.
//! In the other modes, a backup may be running when the broker crashes.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tokio::process::{Child, Command};
use tokio::time::Instant;

use super::host::describe_exit;
use super::report::Report;
use super::rng::{WorkloadRng, random_sleep};
use super::violation::{Violation, ViolationKind};
use super::workload::WorkloadControl;
use super::{RoundFailure, TortureError};

const BACKUP_DIR: &str = "backups";

/// Where a backup is written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    Directory,
    Archive,
}

/// Runs the backup commands for one data directory.
pub(super) struct Backups {
    pub(super) binary: PathBuf,
    data: PathBuf,
    /// The directory for the backups and the restored data.
    pub(super) dir: PathBuf,
    /// The duration of the last backup, used to time the interruption of the next one.
    duration: Duration,
    /// Whether the backup directory has a complete backup.
    has_complete: bool,
}

impl Backups {
    pub(super) fn new(dir: &Path, data: &Path) -> Result<Self, TortureError> {
        let binary = std::env::current_exe().map_err(TortureError::io("find", Path::new("the current executable")))?;
        Ok(Self { binary, data: data.to_owned(), dir: dir.to_owned(), duration: Duration::ZERO, has_complete: false })
    }

    fn command(&self, arguments: &[&OsStr]) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
        command
    }

    /// Returns the command that takes a backup, and the path of the result.
    fn backup_command(&self, target: Target) -> Result<(Command, PathBuf), TortureError> {
        let is_archive = target == Target::Archive;
        let mut command = self.command(&["backup".as_ref(), "--data-dir".as_ref(), self.data.as_ref()]);
        let path = self.dir.join(if is_archive { "backup.tar" } else { BACKUP_DIR });
        if is_archive {
            let archive = std::fs::File::create(&path).map_err(TortureError::io("create", &path))?;
            command.arg("-").stdout(archive);
        } else {
            command.args(["--keep", "2"]).arg(&path);
        }
        Ok((command, path))
    }

    /// Starts a backup to the backup directory.
    pub(super) fn spawn(&self) -> Result<Child, TortureError> {
        let (mut command, _) = self.backup_command(Target::Directory)?;
        command.spawn().map_err(TortureError::io("start", &self.binary))
    }

    /// Ends a backup whose broker has crashed, and checks the backup directory.
    pub(super) async fn finish(&mut self, mut backup: Child) -> Result<(), RoundFailure> {
        let _ = backup.start_kill();
        let exit = backup.wait().await;
        self.has_complete |= exit.is_ok_and(|status| status.success());
        if self.has_complete { self.verify().await } else { Ok(()) }
    }

    /// Checks that every backup that is listed as complete is intact.
    pub(super) async fn verify(&self) -> Result<(), RoundFailure> {
        run(self.command(&["verify".as_ref(), self.dir.join(BACKUP_DIR).as_ref()])).await
    }

    /// Restores `backup` to the new data directory `data`.
    pub(super) async fn restore(&self, backup: &Path, data: &Path) -> Result<(), RoundFailure> {
        run(self.command(&["restore".as_ref(), backup.as_ref(), data.as_ref()])).await
    }

    /// Takes a backup at a random moment of the workload, and returns its path. Sometimes another backup is started and
    /// killed first.
    pub(super) async fn take(
        &mut self,
        control: &WorkloadControl,
        rng: &mut WorkloadRng,
        report: &mut Report,
    ) -> Result<PathBuf, RoundFailure> {
        if rng.one_in(3) {
            let mut child = self.spawn()?;
            random_sleep(rng, self.duration).await;
            let _ = child.kill().await;
            report.record_crash_point("backup killed");
        }
        control.answered(40 + rng.below(120)).await;

        // The first backup goes to the directory, so that the directory always has a backup to verify.
        let is_first = self.duration.is_zero();
        let is_archive = !is_first && rng.one_in(4);
        let (command, path) = self.backup_command(if is_archive { Target::Archive } else { Target::Directory })?;
        random_sleep(rng, Duration::from_millis(5)).await;
        control.keep_mark();
        let began = Instant::now();
        run(command).await?;
        self.duration = began.elapsed();
        report.record_crash_point(if is_archive { "after an archive" } else { "after a backup" });
        Ok(path)
    }
}

/// Runs a command that must succeed.
async fn run(mut command: Command) -> Result<(), RoundFailure> {
    let name = command.as_std().get_args().next().unwrap_or_default().to_string_lossy().into_owned();
    // Avoid `Command::output`, which would capture stdout even if the caller has redirected it to an archive.
    let child = command.spawn().map_err(TortureError::io("run", Path::new(&name)))?;
    let output = child.wait_with_output().await.map_err(TortureError::io("wait for", Path::new(&name)))?;
    if output.status.success() {
        return Ok(());
    }
    let detail = format!("{}: {}", describe_exit(output.status), String::from_utf8_lossy(&output.stderr).trim());
    Err(Violation::new(ViolationKind::InvalidResponse, format!("streamkeeper {name}"), detail).into())
}
