//! Everything that differs between Linux, macOS and Windows.
//!
//! `unix` and `windows` have the same modules with the same items. The comments in `unix` state what an item does, and
//! those in `windows` only what is different there.

mod listen;
mod listen_socket;
pub(crate) mod net;
#[cfg(not(target_os = "linux"))]
mod not_linux;
#[cfg(test)]
mod tests;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::time::Duration;

#[cfg(unix)]
use unix::sockets;
#[cfg(unix)]
pub(crate) use unix::{fs, permissions, process, signals, system, terminal};
#[cfg(windows)]
use windows::sockets;
#[cfg(windows)]
pub(crate) use windows::{fs, permissions, process, signals, system, terminal};

/// An operating system. Logic that takes one as a parameter can be tested on any other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Os {
    Linux,
    Mac,
    Windows,
}

impl Os {
    /// The system that this build runs on.
    pub(crate) const CURRENT: Self = if cfg!(windows) {
        Self::Windows
    } else if cfg!(target_os = "macos") {
        Self::Mac
    } else {
        Self::Linux
    };
}

/// The resources that this process uses. A field is `None` if the system does not report it.
#[derive(Debug, Default)]
pub(crate) struct Usage {
    /// User and system time together.
    pub(crate) cpu_time: Option<Duration>,
    pub(crate) resident_bytes: Option<u64>,
    pub(crate) virtual_bytes: Option<u64>,
    pub(crate) open_files: Option<u64>,
    pub(crate) open_files_max: Option<u64>,
    pub(crate) threads: Option<u64>,
    /// The start of the process, since the Unix epoch.
    pub(crate) start_time: Option<Duration>,
}
