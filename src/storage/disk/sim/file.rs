//! An open file of the simulated disk.

use std::io;

use streamkeeper_base::types::TimestampMs;
use streamkeeper_platform::Os;

use super::namespace::NodeId;
use super::{Fault, SimDisk};
use crate::disk::DiskFile;

pub(super) struct SimFile {
    pub(super) disk: SimDisk,
    pub(super) node: NodeId,
    pub(super) may_write: bool,
}

impl SimFile {
    fn check_writable(&self) -> io::Result<()> {
        if self.may_write { Ok(()) } else { Err(io::Error::from(io::ErrorKind::PermissionDenied)) }
    }

    /// Windows needs write access to sync a file or to set its time.
    fn check_writable_on_windows(&self) -> io::Result<()> {
        if self.disk.state().os == Os::Windows { self.check_writable() } else { Ok(()) }
    }
}

impl DiskFile for SimFile {
    fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        let mut state = self.disk.state();
        let fault = state.read_fault(self.node, buffer.len());
        let live = state.file(self.node).live();
        let start = usize::try_from(position).unwrap_or(usize::MAX);
        if let Some((read_len, error)) = fault {
            if let Some(bytes) = live.get(start..start.saturating_add(read_len)) {
                buffer[..read_len].copy_from_slice(bytes);
            }
            return Err(error);
        }

        let end = start.saturating_add(buffer.len());
        let bytes = live.get(start..end).ok_or(io::ErrorKind::UnexpectedEof)?;
        buffer.copy_from_slice(bytes);
        Ok(())
    }

    fn write_all_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.check_writable()?;
        let mut state = self.disk.state();
        state.check_dir_fault(self.node)?;
        state.write(self.node, bytes, position)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.disk.state().file(self.node).len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.check_writable()?;
        let mut state = self.disk.state();
        state.check_dir_fault(self.node)?;
        state.count_change(&[Fault::Write]).map_err(|failed| failed.error)?;
        let growth = len.saturating_sub(state.file(self.node).len());
        if growth > state.free_bytes() {
            return Err(io::Error::from(io::ErrorKind::StorageFull));
        }
        state.file(self.node).set_len(len);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.check_writable_on_windows()?;
        let _sync_gate = self.disk.sync_gate.read();
        let mut state = self.disk.state();
        if let Err(error) = state.check_dir_fault(self.node) {
            state.file(self.node).fail_sync();
            return Err(error);
        }

        let outcome = state.count_change(&[Fault::Sync]);
        let has_died = state.dies_after == Some(0);
        match outcome {
            Ok(()) => state.file(self.node).sync(),
            Err(_) if has_died => {}
            Err(_) => state.file(self.node).fail_sync(),
        }
        outcome.map_err(|failed| failed.error)
    }

    fn modified(&self) -> io::Result<TimestampMs> {
        Ok(self.disk.state().modified.get(&self.node).copied().unwrap_or(TimestampMs(0)))
    }

    fn set_modified(&self, time: TimestampMs) -> io::Result<()> {
        self.check_writable_on_windows()?;
        self.disk.state().modified.insert(self.node, time);
        Ok(())
    }
}
