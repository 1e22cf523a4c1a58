//! The output of every command.
//!
//! A failed write is an error that names stdout, so that a script notices a full disk. A closed pipe, as with `| head`,
//! is not an error, because the reader has all that it wants.

use std::fmt::Display;
use std::io::{self, Write};

/// Whether anyone still reads the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pipe {
    Open,
    Closed,
}

/// Prints text and flushes it.
pub fn print(text: impl Display) -> io::Result<()> {
    write(text.to_string().as_bytes())?;
    Ok(())
}

/// Writes bytes and flushes them.
pub fn write(bytes: &[u8]) -> io::Result<Pipe> {
    match io::stdout().write_all(bytes).and_then(|()| io::stdout().flush()) {
        Ok(()) => Ok(Pipe::Open),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(Pipe::Closed),
        Err(error) => Err(io::Error::new(error.kind(), format!("cannot write to stdout: {error}"))),
    }
}

/// Passes a buffered writer to `produce`, for output that is too large to collect first.
///
/// If a write fails, the result of `produce` is ignored. A closed pipe counts as success, and any other write error is
/// returned.
pub fn stream<E: From<io::Error>>(produce: impl FnOnce(&mut dyn Write) -> Result<(), E>) -> Result<(), E> {
    let mut writer = io::BufWriter::new(Stream { state: Ok(Pipe::Open) });
    let produced = produce(&mut writer);
    let flushed = writer.flush();
    let (stream, _unwritten) = writer.into_parts();
    let pipe = stream.state?;
    if pipe == Pipe::Closed {
        return Ok(());
    }
    produced?;
    Ok(flushed?)
}

/// A writer that keeps the result of its last write, and rejects all writes after one has failed.
struct Stream {
    state: io::Result<Pipe>,
}

impl Stream {
    fn is_open(&self) -> bool {
        matches!(self.state, Ok(Pipe::Open))
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.is_open() {
            self.state = write(bytes);
        }
        if self.is_open() { Ok(bytes.len()) } else { Err(io::ErrorKind::WriteZero.into()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
