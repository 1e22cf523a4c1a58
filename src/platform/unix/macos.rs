//! The macOS counterparts of `linux.rs`. None of them uses a framework, so the binary links without Apple's SDK.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};

use super::process::{OPEN_FILES_MAX, open_file_limit};
use crate::Usage;
pub use crate::not_linux::*;

/// The default limit is only 256. Some versions of macOS reject a limit above [`OPEN_FILES_MAX`].
pub fn raise_open_file_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.unwrap_or(u64::MAX).min(OPEN_FILES_MAX);
    if current.is_some_and(|current| current < wanted) {
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum });
    }
}

/// The time since the boot, including sleep.
pub(crate) fn uptime() -> Option<Duration> {
    Duration::try_from(clock_gettime(ClockId::Monotonic)).ok()
}

/// Starts a shell that sends itself SIGHUP. A child inherits ignored signals, so the shell survives only if this
/// process ignores SIGHUP.
pub(super) fn is_hangup_ignored() -> Option<bool> {
    static IS_IGNORED: OnceLock<Option<bool>> = OnceLock::new();
    *IS_IGNORED.get_or_init(|| {
        let output = Command::new("/bin/sh").args(["-c", "kill -HUP $$"]).stdin(Stdio::null()).output();
        output.ok().map(|output| output.status.success())
    })
}

/// The inode number, which APFS never reuses. A copy can keep the birth time.
pub fn file_identity(path: &Path) -> io::Result<String> {
    Ok(std::fs::metadata(path)?.ino().to_string())
}

pub fn usage() -> Usage {
    let memory = memory_stats::memory_stats();
    Usage {
        cpu_time: Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).ok(),
        resident_bytes: memory.map(|memory| memory.physical_mem as u64),
        virtual_bytes: memory.map(|memory| memory.virtual_mem as u64),
        // Exclude the descriptor of the directory listing itself.
        open_files: std::fs::read_dir("/dev/fd").ok().map(|entries| (entries.count() as u64).saturating_sub(1)),
        open_files_max: Some(open_file_limit()),
        ..Usage::default()
    }
}
