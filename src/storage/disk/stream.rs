//! Sequential `Read` and `Write` access to a `DiskFile`, used for text files.

use std::io::{self, Read, Write};
use std::sync::Arc;

use super::DiskFile;

/// Reads or writes a file sequentially. It is unbuffered, so wrap it in a `BufReader` or `BufWriter`.
pub struct Stream {
    file: Arc<dyn DiskFile>,
    position: u64,
}

impl Stream {
    /// Starts at position 0.
    pub fn new(file: Arc<dyn DiskFile>) -> Self {
        Self { file, position: 0 }
    }

    /// Makes the written data durable.
    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let remaining = usize::try_from(self.file.len()?.saturating_sub(self.position)).unwrap_or(usize::MAX);
        let count = remaining.min(buffer.len());
        let (target, _) = buffer.split_at_mut(count);
        self.file.read_exact_at(target, self.position)?;
        self.position += count as u64;
        Ok(count)
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_all_at(bytes, self.position)?;
        self.position += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
