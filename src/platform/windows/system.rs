//! The Windows counterparts of `unix/linux.rs`.

use std::io;
use std::path::Path;
use std::time::Duration;

use winsafe::{FILETIME, HPROCESS};

use super::process::{open_file_limit, own_entry};
use crate::Usage;
pub use crate::not_linux::*;

/// The time from 1601, where Windows starts counting, to the Unix epoch.
const UNIX_EPOCH: Duration = Duration::from_hours(3_234_576);

pub fn raise_open_file_limit() {}

/// The time since the boot, including sleep.
#[allow(clippy::unnecessary_wraps, reason = "the signature is the same as on macOS")]
pub(crate) fn uptime() -> Option<Duration> {
    Some(Duration::from_millis(winsafe::GetTickCount64()))
}

/// `open_files` counts handles of every kind, and `virtual_bytes` is the committed memory.
pub fn usage() -> Usage {
    let process = HPROCESS::GetCurrentProcess();
    let times = process.GetProcessTimes().ok();
    let memory = process.GetProcessMemoryInfo().ok();
    // The unit is 100 ns.
    let duration = |time: FILETIME| Duration::from_micros(u64::from(time) / 10);
    Usage {
        cpu_time: times.map(|(_, _, kernel, user)| duration(kernel).saturating_add(duration(user))),
        resident_bytes: memory.as_ref().map(|memory| memory.WorkingSetSize as u64),
        virtual_bytes: memory.as_ref().map(|memory| memory.PagefileUsage as u64),
        open_files: process.GetProcessHandleCount().ok().map(u64::from),
        open_files_max: Some(open_file_limit()),
        threads: own_entry(|entry| entry.cntThreads).map(u64::from),
        start_time: times.and_then(|(created, ..)| duration(created).checked_sub(UNIX_EPOCH)),
        ..Usage::default()
    }
}

/// The file index. A file that is renamed over another one inherits that file's creation time.
pub fn file_identity(path: &Path) -> io::Result<String> {
    Ok(winapi_util::file::information(std::fs::File::open(path)?)?.file_index().to_string())
}
