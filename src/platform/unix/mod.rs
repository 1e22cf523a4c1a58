//! Linux and macOS.

pub mod fs;
#[cfg(target_os = "linux")]
mod linux_peers;
#[cfg(target_os = "linux")]
mod linux_sockets;
pub mod permissions;
pub mod process;
pub mod signals;
pub mod sockets;
#[cfg_attr(target_os = "linux", path = "linux.rs")]
#[cfg_attr(target_os = "macos", path = "macos.rs")]
pub mod system;
pub mod terminal;
