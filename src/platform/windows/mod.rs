//! Windows.

pub mod fs;
pub mod permissions;
pub mod process;
pub mod signals;
pub mod sockets;
pub mod system;
pub mod terminal;

fn os_error(error: winsafe::co::ERROR) -> std::io::Error {
    std::io::Error::from_raw_os_error(error.raw().cast_signed())
}
