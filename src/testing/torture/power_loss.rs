//! Rebuilds a data directory as a power loss could have left it.
//!
//! The shim records each file's contents and each directory's entries as of their last fsync. Later changes survive at
//! random: file contents in 4 KiB pages, and each directory's entry list as a whole, so that a rename is atomic. This
//! is close to the worst behaviour that POSIX allows.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use streamkeeper_storage::store::SideFile;

use super::WorkloadRng;

const DISK_PAGE_BYTES: usize = 4096;

/// A directory entry.
struct Entry {
    id: String,
    is_dir: bool,
    name: String,
}

struct PowerLoss<'a> {
    synced: &'a Path,
    /// The current path of each file and directory that is still linked, by id.
    paths: BTreeMap<String, PathBuf>,
    survival_percent: u64,
    rng: &'a mut WorkloadRng,
}

/// Rebuilds `data` from the synced state that the shim recorded in `synced`. Each unsynced change survives with a
/// probability of `survival_percent`. Afterwards, `synced` is reset to match the rebuilt directory.
pub(super) fn lose_power(data: &Path, synced: &Path, survival_percent: u64, rng: &mut WorkloadRng) -> io::Result<()> {
    let root = file_id(&fs::metadata(data)?);
    let mut paths = BTreeMap::from([(root.clone(), data.to_owned())]);
    collect_paths(data, &mut paths)?;
    let mut power_loss = PowerLoss { synced, paths, survival_percent, rng };
    let new = data.with_extension("new");
    power_loss.rebuild(&root, &new)?;
    // The rebuilt directory stands for the original, so the broker must not recognize it as a copy.
    let origin_file = SideFile::ORIGIN.path(&new);
    if origin_file.exists() {
        fs::remove_file(origin_file)?;
    }
    fs::remove_dir_all(data)?;
    fs::rename(&new, data)?;
    fs::remove_dir_all(synced)?;
    fs::create_dir(synced)?;
    mark_all_synced(data, synced)
}

/// The shim's id for a file: its inode number and birth time.
fn file_id(metadata: &Metadata) -> String {
    let birth = metadata.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    format!("{}-{}-{}", metadata.ino(), birth.as_secs(), birth.subsec_nanos())
}

fn entries(dir: &Path) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        let name = entry.file_name().to_string_lossy().into_owned();
        entries.push(Entry { id: file_id(&metadata), is_dir: metadata.is_dir(), name });
    }
    // Sort the entries, so that the same seed makes the same choices whatever the file system's listing order.
    entries.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(entries)
}

fn collect_paths(dir: &Path, paths: &mut BTreeMap<String, PathBuf>) -> io::Result<()> {
    for entry in entries(dir)? {
        let path = dir.join(&entry.name);
        if entry.is_dir {
            collect_paths(&path, paths)?;
        }
        paths.insert(entry.id, path);
    }
    Ok(())
}

/// Records everything under `dir` as synced.
fn mark_all_synced(dir: &Path, synced: &Path) -> io::Result<()> {
    let mut names = String::new();
    for Entry { id, is_dir, name } in entries(dir)? {
        names.extend([id.as_str(), if is_dir { " d " } else { " f " }, &name, "\n"]);
        let path = dir.join(name);
        if is_dir {
            mark_all_synced(&path, synced)?;
        } else {
            fs::copy(path, synced.join(id))?;
        }
    }
    let dir_id = file_id(&fs::metadata(dir)?);
    fs::write(synced.join(dir_id), names)
}

impl PowerLoss<'_> {
    fn rebuild(&mut self, id: &str, to: &Path) -> io::Result<()> {
        fs::create_dir(to)?;
        let current_path = self.paths.get(id).cloned();
        let entries = match current_path {
            Some(current_path) if self.rng.percent(self.survival_percent) => entries(&current_path)?,
            _ => self.synced_entries(id)?,
        };
        for Entry { id, is_dir, name } in entries {
            let to = to.join(name);
            if is_dir { self.rebuild(&id, &to)? } else { self.rebuild_file(&id, &to)? }
        }
        Ok(())
    }

    /// The entries of a directory as of its last fsync.
    fn synced_entries(&self, id: &str) -> io::Result<Vec<Entry>> {
        let text = match fs::read_to_string(self.synced.join(id)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            text => text?,
        };
        let parse_entry = |line: &str| {
            let mut fields = line.splitn(3, ' ');
            let id = fields.next()?;
            let kind = fields.next()?;
            let name = fields.next()?;
            Some(Entry { id: id.to_owned(), is_dir: kind == "d", name: name.to_owned() })
        };
        let mut entries: Vec<Entry> = text.lines().filter_map(parse_entry).collect();
        entries.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(entries)
    }

    /// Writes a file's synced contents to `to`, with a random subset of the pages changed since the last fsync.
    /// The length is either the synced or the current length.
    fn rebuild_file(&mut self, id: &str, to: &Path) -> io::Result<()> {
        let before = read_if_exists(&self.synced.join(id))?.unwrap_or_default();
        let linked_contents = match self.paths.get(id) {
            Some(path) => read_if_exists(path)?,
            None => None,
        };
        let current = linked_contents.unwrap_or_else(|| before.clone());
        let len = if self.rng.percent(self.survival_percent) { current.len() } else { before.len() };

        let file = File::create_new(to)?;
        file.set_len(u64::try_from(len).unwrap_or(u64::MAX))?;
        for start in (0..len).step_by(DISK_PAGE_BYTES) {
            let end = len.min(start + DISK_PAGE_BYTES);
            let old = before.get(start..end.min(before.len())).unwrap_or_default();
            let new = current.get(start..end.min(current.len())).unwrap_or_default();
            let page = if old != new && self.rng.percent(self.survival_percent) { new } else { old };
            // Skip all-zero pages. They become holes, which read as zeros.
            if page.iter().any(|byte| *byte != 0) {
                file.write_all_at(page, u64::try_from(start).unwrap_or(u64::MAX))?;
            }
        }
        Ok(())
    }
}

fn read_if_exists(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        bytes => bytes.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a directory with synced files and later unsynced changes. Returns its path, the shim's `synced` path and
    /// the synced contents.
    fn dir_with_unsynced_changes(dir: &Path) -> (PathBuf, PathBuf, BTreeMap<String, Vec<u8>>) {
        let data = dir.join("data");
        let synced = dir.join("synced");
        fs::create_dir_all(data.join("logs")).unwrap();
        fs::create_dir(&synced).unwrap();
        fs::write(data.join("renamed"), vec![1; 3 * DISK_PAGE_BYTES]).unwrap();
        fs::write(data.join("logs/removed"), "some records").unwrap();
        fs::write(data.join("logs/grown"), vec![2; DISK_PAGE_BYTES / 2]).unwrap();
        mark_all_synced(&data, &synced).unwrap();
        let before = contents(&data);

        fs::rename(data.join("renamed"), data.join("new name")).unwrap();
        let renamed = File::options().write(true).open(data.join("new name")).unwrap();
        renamed.write_all_at(&[3; DISK_PAGE_BYTES], u64::try_from(DISK_PAGE_BYTES).unwrap()).unwrap();
        fs::remove_file(data.join("logs/removed")).unwrap();
        let grown = File::options().write(true).open(data.join("logs/grown")).unwrap();
        grown.write_all_at(&[4; 2 * DISK_PAGE_BYTES], 100).unwrap();
        fs::create_dir(data.join("state")).unwrap();
        fs::write(data.join("state/1"), "one").unwrap();
        (data, synced, before)
    }

    fn contents(dir: &Path) -> BTreeMap<String, Vec<u8>> {
        let mut files = BTreeMap::new();
        let mut paths = BTreeMap::new();
        collect_paths(dir, &mut paths).unwrap();
        for path in paths.into_values().filter(|path| path.is_file()) {
            let name = path.strip_prefix(dir).unwrap().to_str().unwrap().to_owned();
            files.insert(name, fs::read(path).unwrap());
        }
        files
    }

    #[test]
    fn only_synced_data_remains_at_0_percent() {
        let dir = tempfile::tempdir().unwrap();
        let (data, synced, before) = dir_with_unsynced_changes(dir.path());
        lose_power(&data, &synced, 0, &mut WorkloadRng::new(1)).unwrap();
        assert!(contents(&data) == before);
        // The rebuilt directory now counts as synced.
        lose_power(&data, &synced, 0, &mut WorkloadRng::new(2)).unwrap();
        assert!(contents(&data) == before);
    }

    #[test]
    fn all_unsynced_changes_survive_at_100_percent() {
        let dir = tempfile::tempdir().unwrap();
        let (data, synced, before) = dir_with_unsynced_changes(dir.path());
        let current = contents(&data);
        lose_power(&data, &synced, 100, &mut WorkloadRng::new(1)).unwrap();
        assert!(contents(&data) == current && current != before);
    }

    #[test]
    fn each_page_is_entirely_old_or_entirely_new() {
        for seed in 0..50 {
            let dir = tempfile::tempdir().unwrap();
            let (data, synced, _) = dir_with_unsynced_changes(dir.path());
            lose_power(&data, &synced, 50, &mut WorkloadRng::new(seed)).unwrap();
            let survivors = contents(&data);
            let renamed = survivors.get("renamed").or(survivors.get("new name")).expect("a rename is atomic");
            let pages: Vec<u8> = renamed.chunks(DISK_PAGE_BYTES).map(|page| page[0]).collect();
            assert!(pages == [1, 1, 1] || pages == [1, 3, 1], "seed {seed}: {pages:?}");
            assert!(
                renamed.chunks(DISK_PAGE_BYTES).all(|page| page.iter().all(|byte| *byte == page[0])),
                "seed {seed}"
            );
        }
    }
}
