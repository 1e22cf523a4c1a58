//! The counterparts of the Linux features that macOS and Windows lack. `unix/linux.rs` describes them.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, UNIX_EPOCH};

/// The precision of the boot time, which moves when the clock is adjusted.
const BOOT_TIME_PRECISION_S: u64 = 10;

/// The time of the boot. After a clock adjustment, a later process may get another value without a reboot.
pub fn boot_id() -> Option<String> {
    static BOOT_TIME: OnceLock<Option<u64>> = OnceLock::new();
    let boot_time = BOOT_TIME.get_or_init(|| {
        let since_epoch = UNIX_EPOCH.elapsed().ok()?.checked_sub(super::system::uptime()?)?;
        Some(since_epoch.as_secs() / BOOT_TIME_PRECISION_S)
    });
    boot_time.map(|time| time.to_string())
}

pub fn is_nfs(_dir: &Path) -> bool {
    false
}

pub fn missing_mount(_dir: &Path) -> Option<PathBuf> {
    None
}

pub fn allocate(_file: &File, _bytes: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn begin_writeback(_file: &File, _position: u64, _len: u64) {}

pub fn memory_ulimit() -> Option<u64> {
    None
}

pub fn restart_with_variables(_variables: Vec<(&str, String)>) -> Option<io::Error> {
    None
}

pub fn exit_with_parent() {}

pub fn is_busy(_pid: u32) -> bool {
    false
}

pub fn has_descendant_at_port(_ancestor: u32, _port: u16) -> Option<bool> {
    None
}

pub fn notify_ready() -> Option<io::Error> {
    None
}

pub fn probe_peer(_socket: &tokio::net::TcpStream) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn peer_silence(_local: SocketAddr, _peer: SocketAddr) -> Option<Duration> {
    None
}
