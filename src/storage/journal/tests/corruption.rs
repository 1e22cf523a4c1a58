//! Tests that corruption of durable entries after the checkpoint is never mistaken for a torn tail.

use super::*;

struct LocatedFrame {
    path: String,
    position: usize,
    header: Header,
}

/// The frames on the disk, in order.
fn frames(disk: &SimDisk) -> Vec<LocatedFrame> {
    let mut located = Vec::new();
    for (path, bytes) in disk.contents() {
        let Some(sequence) = path.strip_suffix(".journal").and_then(|path| path.rsplit('/').next()) else { continue };
        let sequence = sequence.parse().unwrap();
        let mut position = 0;
        while position < bytes.len() {
            let mut step = 4096;
            if let frame::HeaderProbe::Header(header) = Header::probe(&bytes[position..], sequence) {
                located.push(LocatedFrame { path: path.clone(), position, header });
                step = header.frame_bytes();
            }
            position += step;
        }
    }
    located
}

/// Writes a random journal. Returns the disk, the file size, the checkpoint and the entries written.
fn random_journal(rng: &mut Rng) -> (SimDisk, u64, u64, Vec<Entry>) {
    let disk = new_disk();
    let file_bytes = 4096 * (4 + rng.below(24));
    let (mut journal, _, _) = open(&options(&disk, file_bytes), 0).unwrap();
    journal.frame_bytes_max = 4096 * (1 + usize::try_from(rng.below(6)).unwrap());
    let mut written = Vec::new();
    let mut checkpoint = 0;
    for _ in 0..6 + rng.below(20) {
        let first = written.len() as u64 + 1;
        let entries: Vec<_> = (first..=first + rng.below(4)).map(|lsn| random_entry(rng, Lsn(lsn))).collect();
        journal.write(&entries).unwrap();
        written.extend(entries);
        if rng.below(4) > 0 {
            journal.sync().unwrap();
        }
        if rng.below(8) == 0 {
            checkpoint += rng.below(journal.synced_lsn().0 - checkpoint + 1);
            journal.recycle(Lsn(checkpoint)).unwrap();
        }
    }
    (disk, file_bytes, checkpoint, written)
}

/// Corrupts a frame in one of several ways.
fn corrupt_frame(disk: &SimDisk, victim: &LocatedFrame, rng: &mut Rng) {
    let start = victim.position;
    let payload_bytes = usize::try_from(victim.header.payload_bytes).unwrap();
    disk.corrupt(Path::new(&victim.path), |bytes| match rng.below(4) {
        0 => bytes[start + usize::try_from(rng.below(56)).unwrap()] ^= 1 << rng.below(8),
        1 => {
            // Any byte up to the end of the payload checksum, allowing for the tags of the continuation blocks.
            let end = 56 + payload_bytes + 4 + 4 * (victim.header.frame_bytes() / 4096 - 1);
            bytes[start + usize::try_from(rng.below(end as u64)).unwrap()] ^= 1 << rng.below(8);
        }
        2 => {
            let page = start + 4096 * usize::try_from(rng.below(victim.header.frame_bytes() as u64 / 4096)).unwrap();
            // This always changes the frame: even a last page with only padding has a tag.
            bytes[page..page + 4096].fill(0);
        }
        _ => bytes[start..start + 4096].fill(0xff),
    })
    .unwrap();
}

/// Follows the error message's instructions for an operator who has no backup.
fn discard_from(disk: &SimDisk, file: &Path, offset: u64) {
    disk.corrupt(file, |bytes| bytes.truncate(usize::try_from(offset).unwrap())).unwrap();
    for path in disk.contents().into_keys() {
        let is_later =
            path.ends_with(".journal") && (Path::new(&path) > file || (offset == 0 && Path::new(&path) == file));
        if is_later || path.ends_with("/synced") {
            disk.remove_file(Path::new(&path)).unwrap();
        }
    }
}

#[test]
fn corruption_fails_recovery_and_leaves_the_files_unchanged() {
    let mut detected = 0;
    let mut harmless = 0;
    for seed in seeds(700) {
        let guard = SeedGuard(seed);
        let mut rng = Rng::from_seed(seed);
        let (disk, file_bytes, checkpoint, written) = random_journal(&mut rng);
        let disk = if rng.below(2) == 0 { disk.process_kill() } else { disk.power_loss(rng.next_u64(), 50) };
        let frames = frames(&disk);
        let is_durable = |index: usize, victim: &LocatedFrame| {
            let others = frames.iter().enumerate().filter(|(other, _)| *other != index);
            others.map(|(_, other)| other.header.synced_through).max() >= Some(victim.header.last)
        };
        let durable: Vec<_> = frames.iter().enumerate().filter(|(index, frame)| is_durable(*index, frame)).collect();
        if durable.is_empty() {
            continue;
        }
        let (_, victim) = durable[usize::try_from(rng.below(durable.len() as u64)).unwrap()];
        corrupt_frame(&disk, victim, &mut rng);
        let before = disk.contents();
        let opened = open(&options(&disk, file_bytes), checkpoint);
        if victim.header.last > Lsn(checkpoint) {
            let error = opened.err().expect("corruption must not be treated as a torn tail");
            assert_eq!(disk.contents(), before, "nothing may be changed");
            let JournalError::Corrupt { file, offset, lsn, .. } = error else { panic!("{error}") };
            discard_from(&disk, &file, offset);
            let kept = match open(&options(&disk, file_bytes), checkpoint) {
                Ok((_, _, entries)) => entries,
                Err(JournalError::Missing { .. }) if offset == 0 => Vec::new(),
                Err(error) => panic!("after following the error's instructions: {error}"),
            };
            let from = usize::try_from(checkpoint).unwrap();
            let to = usize::try_from(lsn.0 - 1).unwrap();
            assert_eq!(kept, written[from..to], "all entries before the corruption are kept");
            detected += 1;
        } else {
            let (_, recovered, entries) = opened.expect("corruption below the checkpoint is harmless");
            let from = usize::try_from(checkpoint).unwrap();
            let to = usize::try_from(recovered.last.0).unwrap();
            assert_eq!(entries, written[from..to]);
            harmless += 1;
        }
        drop(guard);
    }
    println!("corruption detected {detected} times, ignored {harmless} times below the checkpoint");
    assert!(std::env::var("SEED").is_ok() || (detected > 300 && harmless > 60), "{detected} {harmless}");
}

#[test]
fn missing_file_is_corruption() {
    let mut detected = 0;
    for seed in seeds(300) {
        let guard = SeedGuard(seed);
        let mut rng = Rng::from_seed(seed);
        let (disk, file_bytes, checkpoint, _) = random_journal(&mut rng);
        let disk = disk.process_kill();
        let frames = frames(&disk);
        // Pick a file, other than the last, that has frames after the checkpoint.
        let last_path = frames.last().map(|frame| frame.path.clone());
        let victims = frames.iter().filter(|frame| frame.header.last > Lsn(checkpoint));
        let victims: Vec<_> = victims.filter(|frame| Some(&frame.path) != last_path.as_ref()).collect();
        if victims.is_empty() {
            continue;
        }
        let victim = victims[usize::try_from(rng.below(victims.len() as u64)).unwrap()];
        disk.remove_file(Path::new(&victim.path)).unwrap();
        let before = disk.contents();
        let error = open(&options(&disk, file_bytes), checkpoint).err().expect("a missing file is corruption");
        // A missing first file is indistinguishable from a KV store that reverted to an older checkpoint.
        let is_stale_store = matches!(error, JournalError::StaleStore { .. });
        assert!(is_stale_store || matches!(error, JournalError::Corrupt { .. }), "{error}");
        assert_eq!(disk.contents(), before);
        detected += 1;
        drop(guard);
    }
    assert!(std::env::var("SEED").is_ok() || detected > 80, "{detected}");
}

/// Checksums normally catch corruption before decoding, but the decoder must not rely on them.
#[test]
fn mutated_payload_is_rejected_or_decoded_completely() {
    use crate::journal::frame::{Builder, Entries, HEADER_BYTES, Header, entry_bytes};
    let key = Bytes::from_static(b"key");
    let lsn = Lsn(1);
    let items = vec![
        Item::Put { key: key.clone(), value: key.clone() },
        multi_put(&key, &[&key, b""]),
        Item::Delete { key: key.clone() },
        Item::DeletePrefix { prefix: key.clone() },
        Item::Append { partition: TopicPartition::default(), base_offset: 7, batch: key },
    ];
    let entry = Entry { lsn, items };
    let header =
        Header { generation: 1, commit_number: 1, first: lsn, last: lsn, synced_through: Lsn(0), payload_bytes: 0 };
    let mut frame = Builder::new(header, 0);
    frame.add(&entry);
    let frame = frame.finish();
    let mut decoded = 0;
    for payload in streamkeeper_protocol::mutations::of(&frame[HEADER_BYTES..][..entry_bytes(&entry)], 1).take(20_000) {
        let Ok(entries) = Entries::new(&header, &payload).collect::<Result<Vec<_>, _>>() else { continue };
        assert_eq!(entries.iter().map(entry_bytes).sum::<usize>(), payload.len(), "{payload:?}");
        decoded += 1;
    }
    assert!((1..20_000).contains(&decoded));
}
