//! What the defaults of settings and limits take from the host: its name, and the memory that this process may use.

#[cfg(target_os = "linux")]
mod linux_memory;

use std::sync::OnceLock;

#[cfg(target_os = "linux")]
use linux_memory::memory_limit;
#[cfg(target_os = "linux")]
pub use linux_memory::memory_ulimit;

/// The smallest limit that the system places on the memory of this process. Read only once.
pub fn process_limit() -> Option<usize> {
    static LIMIT: OnceLock<Option<usize>> = OnceLock::new();
    *LIMIT.get_or_init(memory_limit)
}

/// macOS does not enforce memory limits, and every Mac has more memory than the default budget needs.
#[cfg(target_os = "macos")]
fn memory_limit() -> Option<usize> {
    None
}

/// The physical memory. The limit of a job object or a container is not detected.
#[cfg(windows)]
fn memory_limit() -> Option<usize> {
    winsafe::GlobalMemoryStatusEx().ok()?.ullTotalPhys.try_into().ok()
}

#[cfg(unix)]
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

#[cfg(windows)]
pub fn host_name() -> String {
    let name = winapi_util::sysinfo::get_computer_name(winapi_util::sysinfo::ComputerNameKind::DnsHostname);
    name.map_or_else(|_| "localhost".to_owned(), |name| name.to_string_lossy().into_owned())
}
