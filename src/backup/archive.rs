//! A backup as a tar stream. Extracted, it is a backup directory with one backup.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::ops::Range;
use std::path::Path;

use streamkeeper_base::types::TimestampMs;
use streamkeeper_node::backup::listing::Listing;
use tar::{Archive, EntryType, Header};

use super::manifest::{FileKind, MARKER, MARKER_TEXT, Manifest, StoredFile, manifest_path};
use super::receiver::{Receiver, read_file};
use super::source::{Source, manifest_of};
use super::{BackupError, Progress, Summary, plan};

pub(super) const BLOCK_BYTES: usize = 512;
/// The position of the text `ustar` in a tar header.
const MAGIC_POSITION: Range<usize> = 257..262;
/// Maximum number of entries, which is more than a manifest can list.
const ENTRIES_MAX: usize = 1 << 22;

/// Writes a full backup to `out`.
///
/// `tar::Builder` is not used because it ends the archive when it is dropped, which would make a failed backup look
/// complete to `tar`.
pub fn write_archive(
    listing: &Listing,
    source: &mut dyn Source,
    out: &mut dyn Write,
    progress: &mut dyn Progress,
) -> Result<Summary, BackupError> {
    let mut archive = ArchiveWriter { out, time: listing.origin.time_ms };
    let transfers = plan::full(listing, 1, &|_| false)?;
    let copied_bytes = plan::missing_bytes(&transfers);
    progress.begin("copying", Some(copied_bytes));
    archive.write_entry(MARKER, MARKER_TEXT.as_bytes())?;
    let mut files = Vec::new();
    for transfer in transfers {
        archive.write_header(&transfer.stored.path, transfer.bytes)?;
        let transferred = transfer.run(source, progress, |bytes, _| archive.write(bytes))?;
        archive.write_padding(transferred.file.bytes)?;
        files.push(transferred);
    }

    let manifest = manifest_of(1, listing, files, progress)?;
    archive.write_entry(&manifest_path(1), &manifest.encode())?;
    archive.write(&[0; 2 * BLOCK_BYTES])?;
    archive.out.flush().map_err(write_error)?;
    Ok(Summary { corrupt_files: manifest.corrupt.len(), manifest, copied_bytes })
}

struct ArchiveWriter<'a> {
    out: &'a mut dyn Write,
    time: TimestampMs,
}

impl ArchiveWriter<'_> {
    fn write_entry(&mut self, path: &str, contents: &[u8]) -> Result<(), BackupError> {
        self.write_header(path, contents.len() as u64)?;
        self.write(contents)?;
        self.write_padding(contents.len() as u64)
    }

    fn write_header(&mut self, path: &str, bytes: u64) -> Result<(), BackupError> {
        let mut header = Header::new_ustar();
        header.set_path(path).map_err(write_error)?;
        header.set_size(bytes);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(u64::try_from(self.time.0 / 1000).unwrap_or(0));
        header.set_entry_type(EntryType::Regular);
        header.set_cksum();
        self.write(header.as_bytes())
    }

    fn write_padding(&mut self, entry_bytes: u64) -> Result<(), BackupError> {
        // The distance to the next block boundary.
        let padding = entry_bytes.wrapping_neg() % BLOCK_BYTES as u64;
        let mut zeros = io::repeat(0).take(padding);
        io::copy(&mut zeros, self.out).map_err(write_error)?;
        Ok(())
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), BackupError> {
        self.out.write_all(bytes).map_err(write_error)
    }
}

fn write_error(error: io::Error) -> BackupError {
    BackupError::io("write", Path::new("the archive"))(error)
}

/// Whether a file that starts with these bytes is an archive, possibly compressed.
pub(super) fn is_archive(start: &[u8]) -> bool {
    let starts_with_marker = start.strip_prefix(MARKER.as_bytes()).is_some_and(|rest| rest.starts_with(&[0]));
    let is_tar = start.get(MAGIC_POSITION) == Some(b"ustar");
    starts_with_marker || is_tar || decompressor(start).is_some()
}

/// The command that decompresses a file that starts with these bytes.
fn decompressor(start: &[u8]) -> Option<&'static str> {
    let signatures: [(&[u8], _); 4] =
        [(b"\x1f\x8b", "zcat"), (b"\x28\xb5\x2f\xfd", "zstdcat"), (b"\xfd7zXZ", "xzcat"), (b"BZh", "bzcat")];
    signatures.into_iter().find(|(signature, _)| start.starts_with(signature)).map(|(_, command)| command)
}

/// Passes each file of an archive to `receiver`. Returns the manifest and the paths of the segments that differ from
/// the manifest. `name` identifies the archive in messages.
pub(super) fn read_archive(
    mut input: impl Read,
    name: &str,
    receiver: &mut dyn Receiver,
    progress: &mut dyn Progress,
) -> Result<(Manifest, BTreeSet<String>), BackupError> {
    let rejected = |reason: &str| BackupError::Rejected(format!("{name} {reason}"));
    let unreadable = |error: io::Error| rejected(&format!("is incomplete or corrupt ({error}); use another backup"));
    let mut start = Vec::new();
    input.by_ref().take(BLOCK_BYTES as u64).read_to_end(&mut start).map_err(unreadable)?;
    if let Some(command) = decompressor(&start) {
        return Err(rejected(&format!(
            "is compressed; pipe it through {command}, and specify - instead of the file. A dump must be \
             decompressed to a file"
        )));
    }

    let foreign = || {
        rejected(
            "was not written by `streamkeeper backup -`; if it contains a backup directory, extract that into an \
             empty directory. A dump must be an uncompressed file, not a pipe",
        )
    };
    if !start.is_empty() && start.iter().all(|byte| *byte == 0) {
        return Err(rejected("is corrupt: it starts with zeros; use another backup"));
    }
    if !start.is_empty() && !start.starts_with(MARKER.as_bytes()) {
        return Err(foreign());
    }

    let mut archive = Archive::new(start.as_slice().chain(input));
    let mut found = BTreeMap::<String, StoredFile>::new();
    let mut manifest = None;
    // Without `raw`, the `tar` crate would read the extension headers of a foreign archive into memory.
    let entries = archive.entries().map_err(unreadable)?.raw(true);

    // The first entry is the marker.
    for entry in entries.skip(1).take(ENTRIES_MAX) {
        let mut entry = entry.map_err(unreadable)?;
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        // Our archives end with the manifest, and have each file once.
        if manifest.is_some() || found.contains_key(&path) {
            return Err(foreign());
        }
        match FileKind::of(&path) {
            None => return Err(foreign()),
            Some(FileKind::Manifest(_)) => {
                let decoded = Manifest::decode(&mut entry);
                manifest = Some(decoded.map_err(|reason| rejected(&format!("has a manifest that {reason}")))?);
            }
            Some(kind) => {
                let mut file = StoredFile::empty(path.clone());
                let sink = receiver.begin_file(kind)?;
                read_file(&mut entry, &mut file, sink, progress, &unreadable)?;
                found.insert(path, file);
            }
        }
    }

    // Read the rest, so that the process that writes to the pipe does not fail.
    let _ = io::copy(&mut archive.into_inner().take(1 << 20), &mut io::sink());
    let manifest =
        manifest.ok_or_else(|| rejected("is incomplete or corrupt: no manifest was found; use another backup"))?;
    let mut mismatches = BTreeSet::new();
    for file in &manifest.files {
        let actual = found.remove(&file.path);
        if !actual.is_some_and(|actual| actual.has_contents_of(file)) {
            mismatches.insert(file.path.clone());
        }
    }

    let corrupt_state = mismatches.get(&manifest.state().path);
    let unlisted_file = found.keys().next();
    match corrupt_state.or(unlisted_file) {
        Some(path) => Err(rejected(&format!("is corrupt: {path} does not match the manifest; use another backup"))),
        None => Ok((manifest, mismatches)),
    }
}
