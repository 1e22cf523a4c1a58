//! Tests of the sled store, including simulated power loss and corruption.

use std::collections::BTreeMap;
use std::fs;

use streamkeeper_base::types::{ClusterId, Rng};

use super::*;
use crate::store::power_loss::{self, Files};

type Content = BTreeMap<Vec<u8>, Vec<u8>>;

const DISK_PAGE_BYTES: usize = 4096;

fn data_dir() -> (tempfile::TempDir, DataDir) {
    let dir = tempfile::tempdir().unwrap();
    let data = DataDir::open(dir.path(), || ClusterId::from("test")).unwrap();
    (dir, data)
}

fn load(store: &mut SledStore) -> Result<(Lsn, Content), StoreError> {
    let mut content = Content::new();
    let lsn = store.load(&mut |key, value| {
        content.insert(key.to_vec(), value.to_vec());
        Ok(())
    })?;
    Ok((lsn, content))
}

fn put(key: &str, value: impl Into<Bytes>) -> Change {
    Change::Put { key: Bytes::copy_from_slice(key.as_bytes()), value: value.into() }
}

fn blob_count(store: &SledStore) -> usize {
    fs::read_dir(store.copy.path().join("blobs")).unwrap().count()
}

/// sled moves a node larger than a quarter of a segment to a blob file, which is not safe against power loss.
#[test]
fn no_tree_node_becomes_a_blob_file() {
    let (_dir, data) = data_dir();
    let mut store = SledStore::open_alone(&data).unwrap();
    for round in 0..3u64 {
        let mut changes = Vec::new();
        for index in 0..400 {
            let long = "k".repeat(240);
            changes.push(put(&format!("{long}-{index:05}"), vec![7; 3_840]));
            // Long keys without a common prefix, to make the inner nodes as large as possible.
            changes.push(put(&format!("{index:05}-{long}"), vec![7; 10]));
            if index % 10 == 0 {
                changes.push(put(&format!("large-{index:05}"), vec![7; 3_000 + 200 * index]));
                changes.push(put(&format!("{}-{index}", "long".repeat(10_000)), vec![7; 10]));
            }
        }
        store.checkpoint(Lsn(round + 1), &changes).unwrap();
        assert_eq!(blob_count(&store), 0, "round {round}");
    }
    drop(store);
    let mut store = SledStore::open_alone(&data).unwrap();
    assert_eq!(load(&mut store).unwrap().1.len(), 880);
    let keys = store.overflow.keys().map(Bytes::from).collect::<Vec<_>>();
    let deletes: Vec<_> = keys.into_iter().map(|key| Change::Delete { key }).collect();
    store.checkpoint(Lsn(9), &deletes).unwrap();
    assert_eq!(store.db.scan_prefix([STORE]).count(), 1, "no part is left behind");
    assert_eq!(blob_count(&store), 0);
}

/// Control for the test above: without our size limits, sled does create blob files.
#[test]
fn sled_stores_large_nodes_in_blob_files() {
    let (_dir, data) = data_dir();
    let store = SledStore::open_alone(&data).unwrap();
    let mut batch = sled::Batch::default();
    for index in 0..100 {
        batch.insert(format!("{index:05}").as_bytes(), vec![7; 60_000]);
    }
    store.db.apply_batch(batch).unwrap();
    store.db.flush().unwrap();
    assert!(blob_count(&store) > 0);
}

/// Checks the page invariants. Returns the number of entries and the number of pages.
fn check_pages(store: &SledStore) -> (usize, usize) {
    let mut pages: Vec<(Vec<u8>, Vec<Vec<u8>>)> = Vec::new();
    for page in store.db.range(..&[STORE][..]) {
        let (bound, page) = page.unwrap();
        let opened = Page::open(&store.dir, &page).unwrap();
        let entries = opened.entries().unwrap();
        assert!(!entries.is_empty() && (entries.len() == 1 || page.len() <= 4096), "{} bytes", page.len());
        pages.push((bound.to_vec(), entries.iter().map(|(key, _)| key.to_vec()).collect()));
    }
    let keys: Vec<_> = pages.iter().flat_map(|(_, keys)| keys).collect();
    assert!(keys.is_sorted_by(|one, two| one < two), "keys are sorted and unique");
    assert!(pages.iter().all(|(bound, keys)| *bound <= keys[0]), "no key is below its page's bound");
    assert!(
        pages.is_sorted_by(|(_, keys), (bound, _)| keys.last().unwrap() < bound),
        "no key reaches the next page's bound"
    );
    let loaded_pages = Pages::load(&store.dir, &store.db).unwrap();
    assert_eq!(loaded_pages, store.pages, "the in-memory index matches the database");
    (keys.len(), pages.len())
}

#[test]
fn pages_split_shrink_and_are_deleted() {
    for seed in 0..4 {
        let (_dir, data) = data_dir();
        let mut rng = Rng::from_seed(seed);
        let mut store = SledStore::open_alone(&data).unwrap();
        let mut expected = Content::new();
        // Insert keys in descending, ascending or random order (by seed), then mostly delete.
        for lsn in 1..=60u64 {
            let mut changes = Vec::new();
            for _ in 0..rng.below(60) {
                let key = match (seed, lsn) {
                    (0, 0..40) => format!("{:06}", 10_000 - expected.len()),
                    (1, 0..40) => format!("{:06}", 10_000 + expected.len()),
                    _ => format!("{:06}", 9_000 + rng.below(2_000)),
                };
                if lsn < 40 || rng.below(10) == 0 {
                    let value = vec![7; usize::try_from(rng.below(150) + 3_000 * (rng.below(50) / 49)).unwrap()];
                    expected.insert(key.clone().into_bytes(), value.clone());
                    changes.push(put(&key, value));
                } else if rng.below(20) == 0 {
                    expected.retain(|other, _| !other.starts_with(&key.as_bytes()[..4]));
                    changes.push(Change::DeletePrefix { prefix: Bytes::copy_from_slice(&key.as_bytes()[..4]) });
                } else {
                    expected.remove(key.as_bytes());
                    changes.push(Change::Delete { key: key.into() });
                }
            }
            store.checkpoint(Lsn(lsn), &changes).unwrap();
            let (entry_count, page_count) = check_pages(&store);
            assert_eq!(entry_count, expected.len(), "seed {seed}, checkpoint {lsn}");
            assert!(lsn != 39 || page_count * 4 < entry_count, "{page_count} pages for {entry_count} entries");
            assert!(load(&mut store).unwrap() == (Lsn(lsn), expected.clone()), "seed {seed}, checkpoint {lsn}");
        }
        store.checkpoint(Lsn(99), &[Change::DeletePrefix { prefix: Bytes::new() }]).unwrap();
        assert_eq!(check_pages(&store), (0, 0));
    }
}

/// Splitting in half leaves both pages space to grow.
#[test]
fn oversized_page_is_split_in_half() {
    let (_dir, data) = data_dir();
    let mut store = SledStore::open_alone(&data).unwrap();
    // Each entry is 1024 bytes, including its two length fields.
    let entry = |index: u32| put(&format!("{index:04}"), vec![7; 1016]);
    let entry_counts = |store: &SledStore| -> Vec<usize> {
        let pages = store.db.range(..&[STORE][..]).values();
        pages.map(|page| Page::open(&store.dir, &page.unwrap()).unwrap().entries().unwrap().len()).collect()
    };
    store.checkpoint(Lsn(1), &(0..16).map(entry).collect::<Vec<_>>()).unwrap();
    assert_eq!(entry_counts(&store), [16]);
    store.checkpoint(Lsn(2), &[entry(16)]).unwrap();
    assert_eq!(entry_counts(&store), [9, 8]);
}

#[test]
fn partial_sled_snapshot_does_not_prevent_opening() {
    let (_dir, data) = data_dir();
    let mut store = SledStore::open_alone(&data).unwrap();
    store.checkpoint(Lsn(3), &[put("a", "1")]).unwrap();
    let dir = store.copy.path();
    drop(store);
    fs::write(dir.join("snap.0000000000000C23.generating"), b"half").unwrap();
    let (lsn, content) = load(&mut SledStore::open_alone(&data).unwrap()).unwrap();
    assert_eq!((lsn, content.len()), (Lsn(3), 1));
}

/// Pins the digest of a store with one page and one overflow entry. If it changed, existing stores would be rejected as
/// corrupt.
#[test]
fn golden_digest() {
    let (_dir, data) = data_dir();
    let mut store = SledStore::open_alone(&data).unwrap();
    store.checkpoint(Lsn(1), &[put("a", "1"), put(&"k".repeat(300), "2")]).unwrap();
    assert_eq!(last_checkpoint(&store.dir, &store.db).unwrap(), (Lsn(1), Digest(0x0002_a0b1_1924)));
}

/// sled can silently lose a segment and all the entries in it.
#[test]
fn entries_lost_by_sled_are_detected_at_startup() {
    for (lost_index, description) in ["a page", "an overflow entry"].into_iter().enumerate() {
        let (_dir, data) = data_dir();
        let mut store = SledStore::open_alone(&data).unwrap();
        store.checkpoint(Lsn(1), &[put("a", "1"), put(&"k".repeat(300), "2")]).unwrap();
        let keys = store.db.iter().keys().map(Result::unwrap).filter(|key| **key != CHECKPOINT_KEY);
        let keys: Vec<_> = keys.collect();
        assert_eq!(keys.len(), 2);
        store.db.remove(&keys[lost_index]).unwrap();
        store.db.flush().unwrap();
        drop(store);
        let error = SledStore::open_alone(&data).err().map(|error| error.to_string()).unwrap_or_default();
        assert!(error.contains("do not match the digest"), "{description}: {error:?}");
    }
}

#[test]
fn cloned_error_of_sled_keeps_its_error_code() {
    let error = sled::Error::Io(io::Error::from_raw_os_error(5));
    let once = error.clone();
    for clone in [once.clone(), once, error] {
        let error = call_sled::<()>(Path::new("state"), || Err(clone)).unwrap_err();
        assert!(matches!(&error, StoreError::Io { source, .. } if source.raw_os_error() == Some(5)), "{error}");
    }
}

/// A copy that ends at the first checkpoint stands in for one whose later segments sled has failed to read.
#[test]
fn misread_copy_is_rejected() {
    let (_dir, data) = data_dir();
    let dir = data.store_dir();
    SledStore::open_alone(&data).unwrap().checkpoint(Lsn(1), &[put("a", "1")]).unwrap();
    let mut store = SledStore::open_alone(&data).unwrap();
    assert_eq!(store.early_result, None, "a complete log is opened once");
    let older = streamkeeper_platform::fs::read_locked(&store.copy.path().join("db")).unwrap();
    store.checkpoint(Lsn(2), &[put("a", "2")]).unwrap();
    drop(store);

    // If both copies end there, the batch is torn.
    for (misread_count, expected) in [(1, None), (2, Some(Lsn(1)))] {
        let mut count = 0;
        let opened = SledStore::open_confirmed(|| {
            let copy = WorkingCopy::begin(&dir)?;
            count += 1;
            if count <= misread_count {
                fs::write(copy.path().join("db"), &older).unwrap();
            }
            SledStore::open_in(dir.clone(), copy)
        });
        assert_eq!((opened.ok().map(|store| store.lsn), count), (expected, 2));
    }
}

/// Startup copies the store. Running out of space halfway would leave the disk fuller than before.
#[cfg(target_os = "linux")]
#[test]
fn startup_fails_early_without_disk_space_for_the_copy() {
    let (_dir, data) = data_dir();
    let mut store = SledStore::open_alone(&data).unwrap();
    store.checkpoint(Lsn(1), &[put("a", vec![7; 100_000])]).unwrap();
    assert!(store.disk_bytes() >= 100_000, "the reported size covers the data to be copied");
    let dir = store.copy.path();
    drop(store);
    // A sparse file whose copy would need twice the free space. If the space check fails to reject it, the dangling
    // symlink aborts the copy before the disk fills up.
    let large = dir.join("blobs/large");
    let link = dir.join("link");
    let free_bytes = crate::disk::volume(&dir).unwrap().usable_bytes;
    File::create(&large).unwrap().set_len(2 * free_bytes).unwrap();
    std::os::unix::fs::symlink("nowhere", &link).unwrap();
    let error = SledStore::open_alone(&data).err();
    assert!(
        matches!(error, Some(StoreError::NoSpace { needed_bytes, .. }) if needed_bytes > 2 * free_bytes),
        "{error:?}"
    );
    assert_eq!(fs::read_dir(data.store_dir()).unwrap().count(), 2, "no leftover files");
    fs::remove_file(large).unwrap();
    fs::remove_file(link).unwrap();
    assert_eq!(load(&mut SledStore::open_alone(&data).unwrap()).unwrap().0, Lsn(1));
}

#[cfg(target_os = "linux")]
#[test]
fn failed_fsync_poisons_the_store() {
    let (_dir, data) = data_dir();
    let mut store = SledStore::open_alone(&data).unwrap();
    store.checkpoint(Lsn(1), &[put("a", "1")]).unwrap();
    // `fsync` fails on a character device.
    store.db_file.file = File::open("/dev/null").unwrap().into();
    assert!(matches!(store.checkpoint(Lsn(2), &[put("a", "2")]), Err(StoreError::Io { action: "sync", .. })));
    assert!(matches!(store.checkpoint(Lsn(3), &[]), Err(StoreError::Poisoned { .. })));
    assert!(matches!(load(&mut store), Err(StoreError::Poisoned { .. })));
}

/// Generates checkpoints that overwrite, grow and shrink the contents, so that sled reuses its segments.
struct Workload {
    rng: Rng,
    content: Content,
}

impl Workload {
    fn changes(&mut self) -> Vec<Change> {
        let count = 20 + self.rng.below(300);
        let changes = (0..count).map(|_| {
            let key = format!("key-{:04}", self.rng.below(1_500));
            let size = if self.rng.below(40) == 0 { self.rng.below(20_000) } else { 20 + self.rng.below(200) };
            match self.rng.below(200) {
                0 => Change::DeletePrefix { prefix: key.get(..6).unwrap().to_owned().into() },
                1..=20 => Change::Delete { key: key.into() },
                _ => put(&key, vec![self.rng.next_u64().to_le_bytes()[0]; usize::try_from(size).unwrap()]),
            }
        });
        changes.collect()
    }

    fn apply(&mut self, changes: &[Change]) {
        for change in changes {
            match change {
                Change::Put { key, value } => drop(self.content.insert(key.to_vec(), value.to_vec())),
                Change::Delete { key } => drop(self.content.remove(&key[..])),
                Change::DeletePrefix { prefix } => self.content.retain(|key, _| !key.starts_with(prefix)),
            }
        }
    }
}

/// Opens a disk image and returns its contents. Also writes one more checkpoint, to check that the store is still
/// usable.
fn open_image(image: &Files) -> Result<(Lsn, Content), StoreError> {
    let (_dir, data) = data_dir();
    power_loss::write(&data.store_dir().join("1"), image);
    fs::write(data.store_dir().join("1.whole"), []).unwrap();
    let mut store = SledStore::open_alone(&data)?;
    let (lsn, content) = load(&mut store)?;
    store.checkpoint(lsn.next(), &[put("one more", "x")])?;
    drop(store);
    let (next, more) = load(&mut SledStore::open_alone(&data)?)?;
    assert_eq!((next, more.len()), (lsn.next(), content.len() + 1));
    Ok((lsn, content))
}

#[test]
fn power_loss_leaves_either_the_old_or_the_new_checkpoint() {
    let mut images = 0;
    let mut new_checkpoint_count = 0;
    for seed in 0..power_loss::image_count(60).div_ceil(42) {
        let (_dir, data) = data_dir();
        let mut workload = Workload { rng: Rng::from_seed(seed), content: Content::new() };
        let mut store = SledStore::open_alone(&data).unwrap();
        for lsn in 1..=30 {
            let before = (Lsn(lsn - 1), workload.content.clone());
            let changes = workload.changes();
            let ((), snapshots) =
                power_loss::record(&store.copy.path(), || store.checkpoint(Lsn(lsn), &changes).unwrap());
            workload.apply(&changes);
            let after = (Lsn(lsn), workload.content.clone());
            let survival_percents: &[u64] = if lsn % 4 == 0 { &[20, 90, 100] } else { &[] };
            for (batch, pair) in snapshots.windows(2).enumerate() {
                for &percent in survival_percents {
                    let image = power_loss::simulate(&pair[0], &pair[1], percent, &mut workload.rng);
                    let actual =
                        open_image(&image).unwrap_or_else(|error| panic!("seed {seed}, checkpoint {lsn}: {error}"));
                    let is_expected = actual == after || (batch == 0 && actual == before);
                    assert!(is_expected, "seed {seed}, checkpoint {lsn}, batch {batch}: found {}", actual.0);
                    images += u32::from(batch == 0);
                    new_checkpoint_count += u32::from(batch == 0 && actual == after);
                }
            }
            if lsn % 10 == 0 {
                drop(store);
                store = SledStore::open_alone(&data).unwrap();
            }
        }
    }
    assert!(new_checkpoint_count * 4 >= images, "{new_checkpoint_count} of {images} first batches have survived");
}

/// sled modifies its file on open. That must not affect the active copy, so that startup can be interrupted at any
/// point, any number of times.
#[test]
fn opening_does_not_modify_the_active_copy() {
    for seed in 0..3 {
        let (_dir, data) = data_dir();
        let mut workload = Workload { rng: Rng::from_seed(seed), content: Content::new() };
        let mut store = SledStore::open_alone(&data).unwrap();
        for lsn in 1..=8 {
            let synced = power_loss::read(&store.copy.path());
            let changes = workload.changes();
            store.checkpoint(Lsn(lsn), &changes).unwrap();
            workload.apply(&changes);
            let later = power_loss::read(&store.copy.path());
            if lsn == 1 {
                continue;
            }
            let (_dir, data) = data_dir();
            power_loss::write(
                &data.store_dir().join("1"),
                &power_loss::simulate(&synced, &later, 60, &mut workload.rng),
            );
            fs::write(data.store_dir().join("1.whole"), []).unwrap();
            let before = power_loss::read(&data.store_dir());
            let mut store = SledStore::open_alone(&data).unwrap();
            let actual = load(&mut store).unwrap();
            let half_open = power_loss::read(&store.copy.path());
            drop(store);
            assert!(power_loss::read(&data.store_dir()) == before, "seed {seed}, checkpoint {lsn}");
            for percent in [10, 90] {
                // Simulate a power loss during the open.
                let image = power_loss::simulate(&Files::new(), &half_open, percent, &mut workload.rng);
                power_loss::write(&data.store_dir().join("2"), &image);
                assert!(
                    load(&mut SledStore::open_alone(&data).unwrap()).unwrap() == actual,
                    "seed {seed}, checkpoint {lsn}"
                );
            }
        }
    }
}

/// Corruption either causes an error or reverts the whole store to an earlier checkpoint, which journal recovery then
/// detects.
#[test]
fn corruption_never_yields_a_partial_checkpoint() {
    let mut errors = 0;
    let mut found_by_digest = 0;
    let mut older = 0;
    let mut unaffected = 0;
    for seed in 0..2 {
        let (_dir, data) = data_dir();
        let mut workload = Workload { rng: Rng::from_seed(seed), content: Content::new() };
        let mut checkpoints = vec![(Lsn(0), Content::new())];
        let mut store = SledStore::open_alone(&data).unwrap();
        for lsn in 1..=12 {
            let changes = workload.changes();
            store.checkpoint(Lsn(lsn), &changes).unwrap();
            workload.apply(&changes);
            checkpoints.push((Lsn(lsn), workload.content.clone()));
        }
        let dir = store.copy.path();
        drop(store);
        let good = power_loss::read(&dir);
        for trial in 0..32 {
            let rng = &mut workload.rng;
            let mut image = good.clone();
            let db = image.get_mut(Path::new("db")).unwrap();
            let at = usize::try_from(rng.below(db.len() as u64)).unwrap();
            // The file's length varies from run to run, and its last page may be partial.
            let page_from = |start: usize, len: usize| start..len.min(start + DISK_PAGE_BYTES);
            let len = db.len();
            match trial % 4 {
                0 => db[at] ^= 1 << rng.below(8),
                1 => db[page_from(at / DISK_PAGE_BYTES * DISK_PAGE_BYTES, len)].fill(0),
                2 => db.truncate(at),
                _ => db[page_from(at / (512 * 1024) * (512 * 1024), len)].fill(0),
            }
            match open_image(&image) {
                Err(error) => {
                    assert!(matches!(error, StoreError::Corrupt { .. } | StoreError::Envelope(_)), "{error}");
                    found_by_digest += u32::from(error.to_string().contains("do not match the digest"));
                    errors += 1;
                }
                Ok(actual) => {
                    assert!(
                        checkpoints.contains(&actual),
                        "seed {seed}, trial {trial}: contents do not match checkpoint {}",
                        actual.0
                    );
                    if actual.0 == Lsn(12) { unaffected += 1 } else { older += 1 }
                }
            }
        }
    }
    println!(
        "{errors} errors, {found_by_digest} of them by the digest alone, {older} older checkpoints, {unaffected} without effect"
    );
}

#[cfg(target_os = "linux")]
#[test]
fn checkpoint_is_rewritten_at_startup_after_a_failed_fsync() {
    for fsync_fails in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let open =
            || SledStore::open_in(dir.path().to_owned(), super::WorkingCopy::begin(dir.path()).unwrap()).unwrap();
        let mut store = open();
        store.checkpoint(Lsn(1), &[]).unwrap();
        if fsync_fails {
            // `fsync` fails on a pipe.
            store.db_file.file = Arc::new(std::os::fd::OwnedFd::from(std::io::pipe().unwrap().1).into());
        }
        assert_eq!(store.checkpoint(Lsn(2), &[]).is_err(), fsync_fails);
        let file = std::fs::File::open(store.copy.path().join("db")).unwrap();
        drop(store);
        file.lock().unwrap();
        file.set_modified(std::time::UNIX_EPOCH).unwrap();

        assert_eq!(open().lsn, Lsn(2));
        assert_eq!(file.metadata().unwrap().modified().unwrap() != std::time::UNIX_EPOCH, fsync_fails);
    }
}

/// Changes to pages and overflow entries, which leave some tree nodes too large or too small.
fn restructuring_changes(rng: &mut Rng) -> Vec<Change> {
    let change = |_| {
        let key = format!("{:03}", rng.below(400));
        match rng.below(5) {
            0 => Change::Delete { key: key.into() },
            1 => put(&key, vec![7; 20_000]),
            _ => put(&key, vec![7; 3_000]),
        }
    };
    (0..40).map(change).collect()
}

#[test]
fn checkpoint_leaves_no_restructuring_to_a_scan() {
    let (_dir, data) = data_dir();
    let mut store = SledStore::open_alone(&data).unwrap();
    let mut rng = Rng::from_seed(1);
    let writing_scans = (1..=60).filter(|&lsn| {
        store.checkpoint(Lsn(lsn), &restructuring_changes(&mut rng)).unwrap();
        let position = store.db.written_position();
        store.keys_with_prefix(&Bytes::from("1"), &Edits::new()).unwrap();
        load(&mut store).unwrap();
        assert_eq!(store.db.flush().unwrap(), 0, "the reads after checkpoint {lsn} leave no unwritten data");
        store.db.written_position() != position
    });
    // A merge can make a node mergeable that the batch does not visit.
    assert!(writing_scans.count() <= 2);
}

/// Also the control for the test above: if a batch is committed only once, scans do write.
#[cfg(target_os = "linux")]
#[test]
fn failed_fsync_after_a_read_poisons_the_store() {
    let (_dir, data) = data_dir();
    let mut store = SledStore::open_alone(&data).unwrap();
    let mut rng = Rng::from_seed(1);
    store.db.active_file = Some(File::open("/dev/null").unwrap().into());
    let error = (1..=200).find_map(|lsn| {
        let active_file = store.db.active_file.take();
        let batch = batch_of(&store.prepare_writes(Lsn(lsn), &restructuring_changes(&mut rng)).unwrap());
        store.commit(batch).unwrap();
        store.db.active_file = active_file;
        load(&mut store).err()
    });
    let error = error.expect("a scan writes").to_string();
    assert!(error.starts_with("cannot sync "), "{error}");
    assert!(store.checkpoint(Lsn(999), &[]).unwrap_err().to_string().contains(&error));
}

/// `fsync` fails on `/dev/null`, which shows whether it was called.
#[cfg(target_os = "linux")]
#[test]
fn read_is_fsynced_even_if_sled_has_flushed_its_writes() {
    let (_dir, data) = data_dir();
    let mut store = SledStore::open_alone(&data).unwrap();
    store.checkpoint(Lsn(1), &[]).unwrap();
    store.db.active_file = Some(File::open("/dev/null").unwrap().into());
    store.db.read(&store.dir, || store.db.get("key")).unwrap();
    store.db.read(&store.dir, || store.db.insert("key", "value").and_then(|_| store.db.flush())).unwrap_err();
}

#[test]
fn failed_read_during_a_batch_leaves_the_old_checkpoint() {
    // sled's cache and the order of the batch decide whether it reads a corrupt byte. About one batch in 20 does not.
    assert!((0..10).any(|_| fails_a_batch_and_recovers()));
}

/// Returns false if the batch succeeds although the file is corrupt.
fn fails_a_batch_and_recovers() -> bool {
    let (_dir, data) = data_dir();
    let mut store = SledStore::open_alone(&data).unwrap();
    // sled evicts nodes only if it has more than 256. Each value is incompressible, so that it takes its own page.
    let changes = |step, seed| -> Vec<Change> {
        let mut rng = Rng::from_seed(seed);
        let mut value = || (0..375).map(|_| rng.next_u64().to_le_bytes()).collect::<Vec<_>>().concat();
        (0..6_000).step_by(step).map(|index| put(&format!("{index:04}"), value())).collect()
    };
    store.checkpoint(Lsn(1), &changes(1, 1)).unwrap();
    let before = load(&mut store).unwrap();
    let batch = batch_of(&store.prepare_writes(Lsn(2), &changes(10, 2)).unwrap());

    let path = store.copy.path().join("db");
    let intact = fs::read(&path).unwrap();
    let overwrite = |bytes: &[u8]| {
        use std::io::Write;
        File::options().write(true).open(&path).unwrap().write_all(bytes).unwrap();
    };
    let mut corrupt = intact.clone();
    let positions = (1_000..intact.len() - 100).step_by(300_000);
    positions.clone().for_each(|position| corrupt[position] ^= 1);
    overwrite(&corrupt);
    if store.commit(batch).is_ok() {
        return false;
    }
    let dir = store.copy.path();
    store.poison(&StoreError::Poisoned { cause: String::new() });
    drop(store);

    let mut image = power_loss::read(&dir);
    let file = image.get_mut(Path::new("db")).unwrap();
    // Repair the bytes that the batch has not overwritten.
    for position in positions {
        if file.get(position..position + 100) == corrupt.get(position..position + 100) {
            file[position] = intact[position];
        }
    }
    assert!(open_image(&image).unwrap() == before);
    true
}

/// Pads sled's log until a flush ends at the end of the file's first segment. Returns false if the padding skips that end.
fn pad_to_segment_end(store: &SledStore) -> bool {
    while let Some(left_bytes @ 1..) = torn_tail::SEGMENT_BYTES.checked_sub(store.disk_bytes()) {
        if left_bytes > 1_000 {
            store.db.insert("padding", vec![7; usize::try_from(left_bytes / 8).unwrap()]).unwrap();
            store.db.remove("padding").unwrap();
        } else {
            store.db.apply_batch(sled::Batch::default()).unwrap();
        }
        store.db.flush().unwrap();
    }
    store.disk_bytes() == torn_tail::SEGMENT_BYTES
}

#[test]
fn batch_that_loses_its_first_segment_header_leaves_the_old_checkpoint() {
    // The length of the value shifts the log. sled's threads decide whether a later header names the lost one.
    let has_seen_the_case = (0..64).any(|value_bytes| {
        let (_dir, data) = data_dir();
        let mut store = SledStore::open_alone(&data).unwrap();
        store.checkpoint(Lsn(1), &[put("old", (0..value_bytes).collect::<Vec<u8>>())]).unwrap();
        let before = load(&mut store).unwrap();
        if !pad_to_segment_end(&store) {
            return false;
        }
        let batch = batch_of(&store.prepare_writes(Lsn(2), &[put("new", vec![7; 1_500_000])]).unwrap());
        store.db.apply_batch(batch).and_then(|()| store.db.flush()).unwrap();
        let mut image = power_loss::read(&store.copy.path());
        assert_eq!(open_image(&image).unwrap().0, Lsn(2));
        image.get_mut(Path::new("db")).unwrap()[512 * 1024..][..DISK_PAGE_BYTES].fill(0);
        assert_eq!(open_image(&image).unwrap(), before);

        let raw = data.store_dir().join("raw");
        power_loss::write(&raw, &image);
        fs::write(raw.join("snap.0000000000100000"), []).unwrap();
        torn_tail::remove(&raw, &File::open(raw.join("db")).unwrap()).expect("nothing before a snapshot is written");
        fs::remove_file(raw.join("snap.0000000000100000")).unwrap();
        // The control: sled alone loses everything.
        sled::open(&raw).unwrap().is_empty()
    });
    assert!(has_seen_the_case);
}
