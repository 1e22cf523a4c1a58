//! A simulated disk for tests, with power loss, I/O errors, slow syncs and corruption. It is deterministic for a given
//! seed.
//!
//! It models the worst behaviour that POSIX allows:
//! - A file consists of its last synced contents plus the 4 KiB pages written since. A power loss keeps a random subset
//!   of those writes, and sometimes only some 512-byte sectors of a page.
//! - A power loss keeps the unsynced length changes in order, up to a random point.
//! - A create, rename or remove is durable once its directory is synced. Until then it survives a power loss at random.
//!   A rename is atomic, so the file never loses both names.
//! - A failed sync marks its pages as clean, so a later successful sync does not write them.
//! - Killing the process loses no writes, synced or not.
//! - A read can fail or be short once, and a file can stay unreadable. A test can delay syncs indefinitely.
//! - A directory can start failing, become full or become read-only at any time.
//!
//! A disk can also follow the rules of macOS or Windows. Both systems ignore the case of names. The `windows`
//! module has the other rules of Windows.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "only tests use this module")]

mod dir_faults;
mod file;
mod namespace;
mod pages;
#[cfg(test)]
mod tests;
mod windows;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, MutexGuard, RwLock, RwLockWriteGuard};
use streamkeeper_base::types::{CollectMap, Rng, TimestampMs};
use streamkeeper_platform::Os;

use super::{DirEntry, Disk, DiskFile, OpenMode, Volume};
use dir_faults::DirFaults;
use file::SimFile;
use namespace::{Namespace, NodeId};
use pages::Pages;

/// A one-shot fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A write or length change fails and changes nothing.
    Write,
    /// A write stores the first half of its bytes, then fails.
    ShortWrite,
    /// A file sync fails, and the file's dirty pages are marked as clean.
    Sync,
    /// A directory sync fails.
    SyncDir,
    /// A create, rename or remove fails.
    Namespace,
    /// A rename takes effect, and then fails.
    AppliedRename,
    /// A read fails.
    Read,
    /// A read returns the first half of the requested bytes, then reports end of file.
    ShortRead,
}

/// A simulated disk. Clones share the same state.
#[derive(Clone)]
pub struct SimDisk {
    shared: Arc<Mutex<State>>,
    /// A test holds the write lock to block syncs.
    sync_gate: Arc<RwLock<()>>,
}

#[derive(Clone)]
struct State {
    os: Os,
    namespace: Namespace,
    files: BTreeMap<NodeId, Pages>,
    open_files: Vec<OpenFile>,
    /// The pending one-shot faults, each with the number of matching operations left until it fires.
    faults: Vec<(Fault, u64)>,
    dir_faults: DirFaults,
    /// Files that cannot be read.
    unreadable: BTreeSet<NodeId>,
    /// The number of changes left until the simulated process dies.
    dies_after: Option<u64>,
    /// The maximum total length of all files.
    capacity: u64,
    /// The number of changes attempted so far: writes, syncs and directory operations.
    change_count: u64,
    power_losses: u64,
    /// The simulated wall clock.
    time: TimestampMs,
    /// The modification time of each file.
    modified: BTreeMap<NodeId, TimestampMs>,
}

#[derive(Clone)]
struct OpenFile {
    node: NodeId,
    /// The directory in which the file was opened.
    dir: NodeId,
    file: Weak<SimFile>,
}

/// A change that must fail.
struct FailedChange {
    error: io::Error,
    /// Whether a write stores the first half of its bytes.
    is_half_written: bool,
}

impl Default for SimDisk {
    fn default() -> Self {
        Self::new()
    }
}

impl SimDisk {
    /// An empty disk with the rules of Linux.
    pub fn new() -> Self {
        Self::of(Os::Linux)
    }

    /// An empty disk with the rules of the system that a test's seed selects.
    pub fn for_seed(seed: u64) -> Self {
        Self::of(match seed % 3 {
            0 => Os::Linux,
            1 => Os::Windows,
            _ => Os::Mac,
        })
    }

    /// An empty disk with the rules of `os`.
    pub fn of(os: Os) -> Self {
        Self::from_state(State {
            os,
            namespace: Namespace::new(os != Os::Linux),
            files: BTreeMap::new(),
            open_files: Vec::new(),
            faults: Vec::new(),
            dir_faults: DirFaults::default(),
            unreadable: BTreeSet::new(),
            dies_after: None,
            capacity: u64::MAX,
            change_count: 0,
            power_losses: 0,
            time: TimestampMs(0),
            modified: BTreeMap::new(),
        })
    }

    fn from_state(state: State) -> Self {
        Self { shared: Arc::new(Mutex::new(state)), sync_gate: Arc::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.shared.lock()
    }

    /// Returns the disk as it would be after a power loss. Each unsynced change survives with a probability of
    /// `percent`. Injected faults are cleared, and handles to the old disk do not affect the new one.
    pub fn power_loss(&self, seed: u64, percent: u64) -> Self {
        let state = self.state();
        let mut rng = Rng::from_seed(seed);
        let namespace = state.namespace.after_power_loss(&mut rng, percent);
        let files = state
            .files
            .iter()
            .filter(|(node, _)| namespace.is_reachable(**node))
            .map(|(node, pages)| (*node, pages.after_power_loss(&mut rng, percent)))
            .collect_map();
        let power_losses = state.power_losses + 1;
        Self::from_state(State { namespace, files, power_losses, ..Self::without_faults(&state) })
    }

    /// Returns the disk as it would be after the process is killed. All writes survive, synced or not.
    pub fn process_kill(&self) -> Self {
        Self::from_state(Self::without_faults(&self.state()))
    }

    fn without_faults(state: &State) -> State {
        State {
            faults: Vec::new(),
            open_files: Vec::new(),
            dir_faults: DirFaults::default(),
            dies_after: None,
            ..state.clone()
        }
    }

    /// Injects `fault` into the `nth` matching operation from now, where 1 is the next.
    pub fn fail(&self, fault: Fault, nth: u64) {
        self.state().faults.push((fault, nth));
    }

    /// Makes every later change under `dir` fail with the error code `error`. With `TOO_MANY_FILES`, opening a file
    /// fails instead.
    pub fn fail_dir(&self, dir: &Path, error: i32) {
        self.state().dir_faults.add(dir, error);
    }

    /// Clears all pending one-shot faults and directory faults.
    pub fn heal(&self) {
        let mut state = self.state();
        state.faults.clear();
        state.dir_faults = DirFaults::default();
    }

    /// Sets the clock used for modification times.
    pub fn set_time(&self, time: TimestampMs) {
        self.state().time = time;
    }

    /// Makes a file unreadable, as a bad sector would, or readable again.
    pub fn set_readable(&self, path: &Path, is_readable: bool) -> io::Result<()> {
        let mut state = self.state();
        let node = state.namespace.find_file(path)?;
        if is_readable {
            state.unreadable.remove(&node);
        } else {
            state.unreadable.insert(node);
        }
        Ok(())
    }

    /// Blocks all file syncs until the returned guard is dropped.
    pub fn delay_syncs(&self) -> RwLockWriteGuard<'_, ()> {
        self.sync_gate.write()
    }

    /// Kills the simulated process during change number `changes`, where 1 is the next one. That change and all later
    /// ones fail. If the interrupted change is a write, the first half of its bytes is stored.
    pub fn die_at_change(&self, changes: u64) {
        self.state().dies_after = Some(changes);
    }

    /// Sets the maximum total length of all files.
    pub fn set_capacity(&self, bytes: u64) {
        self.state().capacity = bytes;
    }

    /// Sets the capacity so that exactly `bytes` are free.
    pub fn set_free_bytes(&self, bytes: u64) {
        let mut state = self.state();
        state.capacity = state.used().saturating_add(bytes);
    }

    /// Whether a capacity has been set.
    pub fn is_limited(&self) -> bool {
        self.state().capacity < u64::MAX
    }

    /// The number of changes (writes, syncs and directory operations) attempted so far.
    pub fn change_count(&self) -> u64 {
        self.state().change_count
    }

    /// Durably modifies a file's bytes, bypassing the `Disk` interface.
    pub fn corrupt(&self, path: &Path, change: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        let mut state = self.state();
        let node = state.namespace.find_file(path)?;
        state.file(node).corrupt(change);
        Ok(())
    }

    /// Flips one bit of a file.
    pub fn flip_bit(&self, path: &Path, byte: u64, bit: u8) -> io::Result<()> {
        self.corrupt(path, |bytes| {
            if let Some(target) = usize::try_from(byte).ok().and_then(|at| bytes.get_mut(at)) {
                *target ^= 1 << (bit & 7);
            }
        })
    }

    /// The current contents of all files, by the [`key_of`] their path.
    pub fn contents(&self) -> BTreeMap<String, Vec<u8>> {
        let state = self.state();
        let paths = state.namespace.file_paths();
        paths.into_iter().filter_map(|(path, node)| Some((path, state.files.get(&node)?.live().to_vec()))).collect_map()
    }
}

/// A path with `/` as its separator on every system.
pub fn key_of(path: &Path) -> String {
    path.to_string_lossy().replace('\\', "/")
}

impl State {
    fn file(&mut self, node: NodeId) -> &mut Pages {
        self.files.entry(node).or_default()
    }

    /// Frees the files that are not open and cannot reappear after a crash.
    fn free_files(&mut self) {
        self.open_files.retain(|open| open.file.strong_count() > 0);
        let kept: BTreeSet<NodeId> =
            self.namespace.nodes().chain(self.open_files.iter().map(|open| open.node)).collect();
        self.files.retain(|node, _| kept.contains(node));
    }

    /// Counts a change and returns an error if it must fail.
    fn count_change(&mut self, kinds: &[Fault]) -> Result<(), FailedChange> {
        self.change_count += 1;
        if let Some(remaining) = &mut self.dies_after {
            if *remaining == 0 {
                return Err(FailedChange { error: io::Error::other("the process is dead"), is_half_written: false });
            }
            *remaining -= 1;
            if *remaining == 0 {
                return Err(FailedChange { error: io::Error::other("the process dies here"), is_half_written: true });
            }
        }

        let Some(fault) = self.take_due_fault(kinds) else { return Ok(()) };
        let error = io::Error::other(format!("injected: {fault:?}"));
        Err(FailedChange { error, is_half_written: fault == Fault::ShortWrite })
    }

    /// Counts down the pending faults of these kinds and returns the first that is now due.
    fn take_due_fault(&mut self, kinds: &[Fault]) -> Option<Fault> {
        let mut due_fault = None;
        for (fault, nth) in &mut self.faults {
            if kinds.contains(fault) {
                *nth = nth.saturating_sub(1);
                if *nth == 0 && due_fault.is_none() {
                    due_fault = Some(*fault);
                }
            }
        }
        self.faults.retain(|(_, nth)| *nth > 0);
        due_fault
    }

    /// If this read must fail, returns the number of bytes that it reads before failing, and the error.
    fn read_fault(&mut self, node: NodeId, len: usize) -> Option<(usize, io::Error)> {
        if self.unreadable.contains(&node) {
            return Some((0, io::Error::other("unreadable")));
        }
        match self.take_due_fault(&[Fault::Read, Fault::ShortRead])? {
            Fault::ShortRead => Some((len / 2, io::ErrorKind::UnexpectedEof.into())),
            fault => Some((0, io::Error::other(format!("injected: {fault:?}")))),
        }
    }

    fn check_namespace_change(&mut self, path: &Path) -> io::Result<()> {
        self.dir_faults.check_change(path)?;
        self.count_change(&[Fault::Namespace]).map_err(|failed| failed.error)
    }

    /// Fails if the file is under a directory with an injected fault.
    fn check_dir_fault(&self, node: NodeId) -> io::Result<()> {
        if self.dir_faults.is_empty() {
            return Ok(());
        }
        match self.namespace.file_paths().into_iter().find(|(_, other)| *other == node) {
            Some((path, _)) => self.dir_faults.check_change(Path::new(&path)),
            None => Ok(()),
        }
    }

    /// The free space. Unlinked files do not count as used.
    fn free_bytes(&self) -> u64 {
        if self.capacity == u64::MAX {
            return u64::MAX;
        }
        self.capacity.saturating_sub(self.used())
    }

    fn used(&self) -> u64 {
        let files = self.namespace.file_paths().into_iter().filter_map(|(_, node)| self.files.get(&node));
        files.map(Pages::len).sum()
    }

    fn write(&mut self, node: NodeId, bytes: &[u8], position: u64) -> io::Result<()> {
        if let Err(failed) = self.count_change(&[Fault::Write, Fault::ShortWrite]) {
            let written = if failed.is_half_written { bytes.len() / 2 } else { 0 };
            self.file(node).write(&bytes[..written], position);
            return Err(failed.error);
        }

        let end = position.saturating_add(bytes.len() as u64);
        let len = self.file(node).len();
        let growth = end.saturating_sub(len);
        let free_bytes = self.free_bytes();
        if growth > free_bytes {
            let fitting_len = bytes.len().saturating_sub(usize::try_from(growth - free_bytes).unwrap_or(usize::MAX));
            self.file(node).write(&bytes[..fitting_len], position);
            return Err(io::Error::from(io::ErrorKind::StorageFull));
        }

        self.file(node).write(bytes, position);
        self.modified.insert(node, self.time);
        Ok(())
    }
}

impl Disk for SimDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.state();
        state.dir_faults.check_open(path)?;
        let node = match mode {
            OpenMode::Read | OpenMode::ReadWrite => state.namespace.find_file(path)?,
            OpenMode::CreateNew => {
                state.check_namespace_change(path)?;
                state.check_name(path)?;
                let node = state.namespace.create_file(path)?;
                state.files.entry(node).or_default();
                node
            }
        };

        let file = Arc::new(SimFile { disk: self.clone(), node, may_write: mode != OpenMode::Read });
        let dir = path.parent().and_then(|dir| state.namespace.find(dir)).unwrap_or_default();
        state.open_files.push(OpenFile { node, dir, file: Arc::downgrade(&file) });
        Ok(file)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        let state = self.state();
        let mut entries = Vec::new();
        for (name, node) in state.namespace.entries(dir)? {
            let file = state.files.get(&node);
            entries.push(DirEntry { name, is_dir: file.is_none(), len: file.map_or(0, Pages::len) });
        }
        entries.sort();
        Ok(entries)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.state().namespace.find(path).is_some())
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.check_namespace_change(dir)?;
        state.check_name(dir)?;
        state.namespace.create_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.check_namespace_change(to)?;
        state.check_rename(from, to)?;
        state.namespace.rename(from, to)?;
        state.take_due_fault(&[Fault::AppliedRename]).map_or(Ok(()), |_| Err(io::Error::other("injected: applied")))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.check_namespace_change(path)?;
        state.namespace.find_file(path)?;
        state.namespace.remove(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.check_namespace_change(dir)?;
        if state.is_dir_in_use(dir) {
            state.namespace.remove_entries(dir)?;
            return Err(io::ErrorKind::ResourceBusy.into());
        }
        state.namespace.remove_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.dir_faults.check_open(dir)?;
        state.dir_faults.check_change(dir)?;
        state.count_change(&[Fault::SyncDir]).map_err(|failed| failed.error)?;
        state.namespace.sync_dir(dir)?;
        state.free_files();
        Ok(())
    }

    fn cache_id(&self, _dir: &Path) -> Option<String> {
        Some(self.state().power_losses.to_string())
    }

    fn volume(&self, _dir: &Path) -> io::Result<Volume> {
        let state = self.state();
        Ok(Volume { total_bytes: state.capacity, usable_bytes: state.free_bytes() })
    }
}
