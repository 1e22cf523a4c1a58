//! Windows.

pub(crate) mod fs;
pub(crate) mod permissions;
pub(crate) mod process;
pub(crate) mod signals;
pub(super) mod sockets;
pub(crate) mod system;
pub(crate) mod terminal;

fn os_error(error: winsafe::co::ERROR) -> std::io::Error {
    std::io::Error::from_raw_os_error(error.raw().cast_signed())
}
