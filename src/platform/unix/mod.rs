//! Linux and macOS.

pub(crate) mod fs;
#[cfg(target_os = "linux")]
mod linux_memory;
pub(crate) mod permissions;
pub(crate) mod process;
pub(crate) mod signals;
pub(super) mod sockets;
#[cfg_attr(target_os = "linux", path = "linux.rs")]
#[cfg_attr(target_os = "macos", path = "macos.rs")]
pub(crate) mod system;
pub(crate) mod terminal;
