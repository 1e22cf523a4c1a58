//! What the process takes from its system: the clock, the memory budget, the standard streams, and everything that differs
//! between Linux, macOS and Windows.
//!
//! `unix` and `windows` have the same modules with the same items. The comments in `unix` state what an item does, and
//! those in `windows` only what is different there.
//!
//! # Invariants
//!
//! - Only `clock` reads the system's time.
//! - Apart from `streamkeeper_base::host`, only this crate has code for one operating system.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

pub mod budget;
pub mod clock;
pub mod line_queue;
pub mod net;
#[cfg(not(target_os = "linux"))]
mod not_linux;
pub mod progress;
pub mod stdout;
#[cfg(test)]
mod tests;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::time::Duration;

#[cfg(unix)]
pub use unix::fs;
#[cfg(unix)]
pub use unix::permissions;
#[cfg(unix)]
pub use unix::process;
#[cfg(unix)]
pub use unix::signals;
#[cfg(unix)]
use unix::sockets;
#[cfg(unix)]
pub use unix::system;
#[cfg(unix)]
pub use unix::terminal;
#[cfg(windows)]
pub use windows::fs;
#[cfg(windows)]
pub use windows::permissions;
#[cfg(windows)]
pub use windows::process;
#[cfg(windows)]
pub use windows::signals;
#[cfg(windows)]
use windows::sockets;
#[cfg(windows)]
pub use windows::system;
#[cfg(windows)]
pub use windows::terminal;

/// An operating system. Logic that takes one as a parameter can be tested on any other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Os {
    Linux,
    Mac,
    Windows,
}

impl Os {
    /// The system that this build runs on.
    pub const CURRENT: Self = if cfg!(windows) {
        Self::Windows
    } else if cfg!(target_os = "macos") {
        Self::Mac
    } else {
        Self::Linux
    };
}

/// The resources that this process uses. A field is `None` if the system does not report it.
#[derive(Debug, Default)]
pub struct Usage {
    /// User and system time together.
    pub cpu_time: Option<Duration>,
    pub resident_bytes: Option<u64>,
    pub virtual_bytes: Option<u64>,
    pub open_files: Option<u64>,
    pub open_files_max: Option<u64>,
    pub threads: Option<u64>,
    /// Bytes that were read from a storage device, not from the page cache.
    pub disk_read_bytes: Option<u64>,
    pub disk_write_bytes: Option<u64>,
    /// The start of the process, since the Unix epoch.
    pub start_time: Option<Duration>,
}
