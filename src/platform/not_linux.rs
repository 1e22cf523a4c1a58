//! The counterparts of the Linux features that macOS and Windows lack. `unix/linux.rs` describes them.

use std::fs::File;
use std::io;
use std::path::Path;

pub(crate) fn is_nfs(_dir: &Path) -> bool {
    false
}

pub(crate) fn allocate(_file: &File, _bytes: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn begin_writeback(_file: &File, _position: u64, _len: u64) {}

pub(crate) fn restart_with_glibc_variable(_name: &str, _value: &str) -> Option<io::Error> {
    None
}

pub(crate) fn exit_with_parent() {}

pub(crate) fn is_busy(_pid: u32) -> bool {
    false
}

pub(crate) fn notify_ready() -> Option<io::Error> {
    None
}
