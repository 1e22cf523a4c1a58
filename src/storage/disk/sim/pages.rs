//! The contents of one simulated file: the durable bytes and the unsynced changes.

use streamkeeper_base::types::Rng;

const PAGE_BYTES: usize = 4096;
const SECTOR_BYTES: usize = 512;

#[derive(Clone, Default)]
pub(super) struct Pages {
    /// The contents that reads return.
    live: Vec<u8>,
    /// The contents as of the last sync.
    durable: Vec<u8>,
    /// The changes since the last sync, in order.
    unsynced: Vec<UnsyncedChange>,
}

#[derive(Clone)]
enum UnsyncedChange {
    /// The new contents of a page, which may be short at the end of the file. A failed sync sets `is_marked_clean`,
    /// which makes later syncs skip the page.
    Page { page: usize, bytes: Vec<u8>, is_marked_clean: bool },
    /// The new length of the file.
    Len(usize),
}

impl Pages {
    pub(super) fn live(&self) -> &[u8] {
        &self.live
    }

    pub(super) fn len(&self) -> u64 {
        self.live.len() as u64
    }

    pub(super) fn write(&mut self, bytes: &[u8], position: u64) {
        let Ok(start) = usize::try_from(position) else { return };
        if bytes.is_empty() {
            return;
        }

        let end = start + bytes.len();
        if end > self.live.len() {
            resize(&mut self.live, end);
            self.unsynced.push(UnsyncedChange::Len(end));
        }

        if let Some(target) = self.live.get_mut(start..end) {
            target.copy_from_slice(bytes);
        }
        for page in start / PAGE_BYTES..end.div_ceil(PAGE_BYTES) {
            let bytes = page_of(&self.live, page).to_vec();
            self.unsynced.push(UnsyncedChange::Page { page, bytes, is_marked_clean: false });
        }
    }

    pub(super) fn set_len(&mut self, len: u64) {
        let Ok(len) = usize::try_from(len) else { return };
        resize(&mut self.live, len);
        self.unsynced.push(UnsyncedChange::Len(len));
    }

    pub(super) fn sync(&mut self) {
        let mut remaining = Vec::new();
        for change in std::mem::take(&mut self.unsynced) {
            match change {
                UnsyncedChange::Len(len) => resize(&mut self.durable, len),
                UnsyncedChange::Page { is_marked_clean: true, .. } => remaining.push(change),
                UnsyncedChange::Page { page, bytes, .. } => {
                    // This write supersedes earlier writes of the page that a failed sync has skipped.
                    remaining.retain(|old| !matches!(old, UnsyncedChange::Page { page: other, .. } if *other == page));
                    put_page(&mut self.durable, page, &bytes);
                }
            }
        }
        resize(&mut self.durable, self.live.len());
        self.unsynced = remaining;
    }

    pub(super) fn fail_sync(&mut self) {
        for change in &mut self.unsynced {
            if let UnsyncedChange::Page { is_marked_clean, .. } = change {
                *is_marked_clean = true;
            }
        }
    }

    pub(super) fn corrupt(&mut self, change: impl FnOnce(&mut Vec<u8>)) {
        change(&mut self.live);
        self.durable.clone_from(&self.live);
        self.unsynced.clear();
    }

    pub(super) fn after_power_loss(&self, rng: &mut Rng, percent: u64) -> Self {
        let length_changes = self.unsynced.iter().filter(|change| matches!(change, UnsyncedChange::Len(_))).count();
        let kept_length_changes = (0..length_changes).take_while(|_| rng.chance(percent)).count();
        let mut bytes = self.durable.clone();
        let mut len = bytes.len();
        let mut seen_length_changes = 0;
        for change in &self.unsynced {
            match change {
                UnsyncedChange::Len(new_len) => {
                    seen_length_changes += 1;
                    if seen_length_changes <= kept_length_changes {
                        len = *new_len;
                        bytes.truncate(len);
                    }
                }
                UnsyncedChange::Page { page, bytes: written, .. } if rng.chance(percent) => {
                    if rng.chance(12) {
                        put_some_sectors(&mut bytes, *page, written, rng);
                    } else {
                        put_page(&mut bytes, *page, written);
                    }
                }
                UnsyncedChange::Page { .. } => {}
            }
        }
        resize(&mut bytes, len);
        Self { live: bytes.clone(), durable: bytes, unsynced: Vec::new() }
    }
}

/// Does the same as `Vec::resize(len, 0)`, but faster. In a debug build, `Vec::resize` writes one byte at a time.
fn resize(bytes: &mut Vec<u8>, len: usize) {
    bytes.truncate(len);
    bytes.extend_from_slice(&vec![0; len - bytes.len()]);
}

fn page_of(bytes: &[u8], page: usize) -> &[u8] {
    let start = page * PAGE_BYTES;
    bytes.get(start..bytes.len().min(start + PAGE_BYTES)).unwrap_or_default()
}

fn put_page(bytes: &mut Vec<u8>, page: usize, written: &[u8]) {
    put_at(bytes, page * PAGE_BYTES, written);
}

fn put_some_sectors(bytes: &mut Vec<u8>, page: usize, written: &[u8], rng: &mut Rng) {
    for (sector, content) in written.chunks(SECTOR_BYTES).enumerate() {
        if rng.chance(50) {
            put_at(bytes, page * PAGE_BYTES + sector * SECTOR_BYTES, content);
        }
    }
}

fn put_at(bytes: &mut Vec<u8>, start: usize, written: &[u8]) {
    let end = start + written.len();
    if bytes.len() < end {
        resize(bytes, end);
    }
    if let Some(target) = bytes.get_mut(start..end) {
        target.copy_from_slice(written);
    }
}
