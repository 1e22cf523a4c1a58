//! What Linux offers beyond POSIX: `/proc`, cgroups, systemd and more control over files.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};

pub use streamkeeper_base::host::memory_ulimit;

pub use super::linux_peers::{peer_silence, probe_peer};
pub use super::linux_sockets::has_descendant_at_port;
use crate::Usage;

const ALLOCATION_STEP_BYTES: usize = 1 << 20;
/// `/proc` reports times in hundredths of a second, regardless of the kernel's internal tick rate.
const TICK_MS: u64 = 10;
/// The indexes of times among the fields of `/proc/self/stat` that follow the process name.
const USER_TIME_FIELD: usize = 11;
const SYSTEM_TIME_FIELD: usize = 12;
const START_TIME_FIELD: usize = 19;
/// The bit of SIGHUP in the signal masks of `/proc/self/status`.
const SIGHUP_BIT: u64 = 1;

/// Detects a volume that should hold `dir` but is not mounted. `dir` must be canonical.
///
/// Returns the deepest mount point in `/etc/fstab` that contains `dir`. Returns `None` if `dir` is on a file system
/// that is mounted at or below that point.
pub fn missing_mount(dir: &Path) -> Option<PathBuf> {
    let expected = innermost_mount("/etc/fstab", dir)?;
    let mounted = innermost_mount("/proc/self/mounts", dir)?;
    if mounted.starts_with(&expected) { None } else { Some(expected) }
}

/// The deepest mount point that contains `dir`, according to the file `table`.
fn innermost_mount(table: &str, dir: &Path) -> Option<PathBuf> {
    let text = fs::read(table).ok()?;
    let text = String::from_utf8_lossy(&text);
    let entries = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let points = entries.filter_map(|line| line.split_whitespace().nth(1)).filter(|point| point.starts_with('/'));
    // The tables escape a space as `\040`.
    let points = points.map(|point| PathBuf::from(point.replace("\\040", " ")));
    // Every match is an ancestor of `dir`, so the greatest path is the deepest.
    let innermost = points.filter(|point| dir.starts_with(point)).max();
    Some(innermost.unwrap_or_else(|| PathBuf::from("/")))
}

/// Whether `dir` is on NFS. There, the error that a write returns may belong to an earlier write, and is reported only
/// once.
pub fn is_nfs(dir: &Path) -> bool {
    rustix::fs::statfs(dir).is_ok_and(|stats| stats.f_type == rustix::fs::NFS_SUPER_MAGIC)
}

/// A text that is different after every boot of the host, or `None` if that cannot be determined.
pub fn boot_id() -> Option<String> {
    word_after("/proc/sys/kernel/random/boot_id", "")
}

/// A value that stays the same when a file is written or renamed, and differs for a copy.
///
/// This is the birth time, because ext4 reuses inode numbers at once. Without one, it is the inode number.
pub fn file_identity(path: &Path) -> io::Result<String> {
    // The standard library has no birth time on musl.
    match statx(CWD, path, AtFlags::empty(), StatxFlags::BTIME) {
        Ok(status) if status.stx_mask & StatxFlags::BTIME.bits() != 0 => {
            Ok(format!("{}.{:09}", status.stx_btime.tv_sec, status.stx_btime.tv_nsec))
        }
        _ => Ok(fs::metadata(path)?.ino().to_string()),
    }
}

/// Allocates disk space for the holes of `file` and for `bytes` more after its end, without changing its length.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    let metadata = file.metadata()?;
    let len = metadata.len().saturating_add(bytes);
    let stats = rustix::fs::fstatvfs(file)?;
    let free_blocks = if rustix::process::geteuid().is_root() { stats.f_bfree } else { stats.f_bavail };
    let free_bytes = free_blocks.saturating_mul(stats.f_frsize);
    // ext4 keeps what a failed call has allocated, which would leave no space for the journal.
    if len.saturating_sub(metadata.blocks().saturating_mul(512)) > free_bytes {
        return Err(Errno::NOSPC.into());
    }
    let allocate_range = |start, len| rustix::fs::fallocate(file, rustix::fs::FallocateFlags::KEEP_SIZE, start, len);
    let allocate_step = |start: u64| allocate_range(start, (len - start).min(ALLOCATION_STEP_BYTES as u64));
    match allocate_range(0, len) {
        // XFS needs free space for the whole range of a call, even for its allocated part.
        Err(Errno::NOSPC) => Ok((0..len).step_by(ALLOCATION_STEP_BYTES).try_for_each(allocate_step)?),
        allocated => Ok(allocated?),
    }
}

/// Starts writing a range to the disk. On `POSIX_FADV_DONTNEED`, Linux starts writing the range's dirty pages and keeps
/// those pages cached. The next sync still reports a failed write.
pub fn begin_writeback(file: &File, position: u64, len: u64) {
    let _ = rustix::fs::fadvise(file, position, std::num::NonZero::new(len), rustix::fs::Advice::DontNeed);
}

/// Raises the limit on open files as far as possible. Call this only in a standalone process, not in an embedded
/// broker.
pub fn raise_open_file_limit() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    // On failure the limit stays unchanged, and fewer connections are accepted.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

/// Re-executes this binary with environment variables that tune its allocator. The process id does not change.
///
/// On success this does not return. Returns the error if `exec` fails. Returns `None` without trying if the binary's
/// path or name is unknown.
pub fn restart_with_variables(variables: Vec<(&str, String)>) -> Option<io::Error> {
    let mut arguments = std::env::args_os();
    let binary = std::env::current_exe().ok()?;
    let invoked_as = arguments.next()?;
    Some(Command::new(binary).arg0(invoked_as).args(arguments).envs(variables).exec())
}

/// Has the kernel kill this process when its parent exits, even if this process is stopped.
pub fn exit_with_parent() {
    let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
}

/// Whether a thread of the process is runnable or waiting for the disk. `false` if that is unknown.
pub fn is_busy(pid: u32) -> bool {
    let Ok(threads) = fs::read_dir(format!("/proc/{pid}/task")) else { return false };
    let mut stats = threads.flatten().filter_map(|thread| fs::read_to_string(thread.path().join("stat")).ok());
    // The state follows the thread's name, which is in parentheses and may itself contain parentheses.
    stats.any(|stat| stat.rsplit_once(") ").is_some_and(|(_, fields)| fields.starts_with(['R', 'D'])))
}

pub(super) fn is_hangup_ignored() -> Option<bool> {
    let mask = word_after("/proc/self/status", "SigIgn:")?;
    let ignored_signals = u64::from_str_radix(&mask, 16).ok()?;
    Some(ignored_signals & SIGHUP_BIT != 0)
}

/// Reports to systemd that the server is ready. Does nothing outside systemd.
pub fn notify_ready() -> Option<io::Error> {
    sd_notify::notify(&[sd_notify::NotifyState::Ready]).err()
}

pub fn usage() -> Usage {
    let status = |name| number_after("/proc/self/status", name);
    let bytes = |name| status(name).map(|kilobytes| kilobytes.saturating_mul(1024));
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The second field is the process name in parentheses, which may contain spaces.
    let (_, fields) = stat.rsplit_once(')').unwrap_or_default();
    let time = |index| {
        let ticks: u64 = fields.split_ascii_whitespace().nth(index)?.parse().ok()?;
        Some(Duration::from_millis(ticks.saturating_mul(TICK_MS)))
    };

    let boot_time = number_after("/proc/stat", "btime ").map(Duration::from_secs);
    Usage {
        cpu_time: time(USER_TIME_FIELD).zip(time(SYSTEM_TIME_FIELD)).map(|(user, system)| user.saturating_add(system)),
        resident_bytes: bytes("VmRSS:"),
        virtual_bytes: bytes("VmSize:"),
        // Exclude the descriptor of the directory listing itself.
        open_files: fs::read_dir("/proc/self/fd").ok().map(|entries| (entries.count() as u64).saturating_sub(1)),
        open_files_max: number_after("/proc/self/limits", "Max open files"),
        threads: status("Threads:"),
        disk_read_bytes: number_after("/proc/self/io", "read_bytes:"),
        disk_write_bytes: number_after("/proc/self/io", "write_bytes:"),
        start_time: boot_time.zip(time(START_TIME_FIELD)).map(|(boot, start)| boot.saturating_add(start)),
    }
}

/// Finds the first line of the file that begins with `name`, and returns the word that follows `name`.
fn word_after(path: &str, name: &str) -> Option<String> {
    let text = fs::read_to_string(path).ok()?;
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_ascii_whitespace().next().map(str::to_owned)
}

fn number_after(path: &str, name: &str) -> Option<u64> {
    word_after(path, name)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_running_process_is_busy() {
        assert!(is_busy(std::process::id()));
        assert!(!is_busy(u32::MAX));
    }
}
