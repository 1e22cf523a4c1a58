//! Tests of frame encoding and of decoding invalid frames.

use super::*;
use crate::journal::frame::{Entries, HeaderProbe, MalformedPayload};

fn header(first: u64) -> Header {
    Header {
        generation: 7,
        commit_number: 9,
        first: Lsn(first),
        last: Lsn(first),
        synced_through: Lsn(first - 1),
        payload_bytes: 0,
    }
}

fn frame_of(entries: &[Entry]) -> Vec<u8> {
    let mut builder = Builder::new(header(entries[0].lsn.0), 0);
    for entry in entries {
        builder.add(entry);
    }
    builder.finish()
}

fn read(frame: &[u8]) -> Option<Vec<Entry>> {
    let HeaderProbe::Header(header) = Header::probe(frame, 7) else { return None };
    let payload = frame::payload(&header, frame.to_vec())?;
    Entries::new(&header, &payload).collect::<Result<_, _>>().ok()
}

fn hex(bytes: &[u8]) -> String {
    let line = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(" ") + "\n";
    bytes.chunks(16).map(line).collect()
}

/// Pins the encoding of every item kind, because all later versions must be able to read today's files.
#[test]
fn golden_bytes_of_a_frame() {
    let partition = TopicPartition { topic_id: TopicId::from_bytes([0xaa; 16]), partition: 2 };
    let entries = [
        Entry {
            lsn: Lsn(0x0102),
            items: vec![
                Item::Put { key: Bytes::from_static(b"key"), value: Bytes::from_static(b"value") },
                Item::Delete { key: Bytes::from_static(b"gone") },
            ],
        },
        Entry {
            lsn: Lsn(0x0103),
            items: vec![
                Item::DeletePrefix { prefix: Bytes::from_static(b"group") },
                Item::Append { partition, base_offset: 5, batch: Bytes::from_static(b"batch") },
            ],
        },
    ];
    let frame = frame_of(&entries);
    assert_eq!(frame.len(), 4096);
    let end = frame.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    expect_test::expect![[r"
        53 4b 4a 31 00 01 00 00 00 00 00 00 00 00 00 07
        00 00 00 00 00 00 00 09 00 00 00 00 00 00 01 02
        00 00 00 00 00 00 01 03 00 00 00 00 00 00 01 01
        00 00 00 52 7e 9d af 12 00 00 00 02 01 00 00 00
        03 6b 65 79 00 00 00 05 76 61 6c 75 65 02 00 00
        00 04 67 6f 6e 65 00 00 00 02 03 00 00 00 05 67
        72 6f 75 70 04 aa aa aa aa aa aa aa aa aa aa aa
        aa aa aa aa aa 00 00 00 02 00 00 00 00 00 00 00
        05 00 00 00 05 62 61 74 63 68 8c dc a4 5c
    "]]
    .assert_eq(&hex(&frame[..end]));
    assert_eq!(read(&frame), Some(entries.to_vec()));
    assert_eq!(entries.iter().map(frame::entry_bytes).sum::<usize>(), 0x52, "`entry_bytes` matches the encoded size");
}

#[test]
fn golden_bytes_of_references() {
    for (is_synced, kind) in [(true, 5), (false, 6)] {
        let entries = [reference_entry(9, is_synced)];
        let partition = [0, 0, 0, 2];
        let segment = [0, 0, 0, 0, 0, 0, 0, 3];
        let position = [0, 0, 0, 9];
        let expected = [&[0, 0, 0, 1, kind][..], &[0xaa; 16], &partition, &segment, &position, &[0xbb; 61]].concat();
        let frame = frame_of(&entries);
        assert_eq!(frame[56..][..frame::entry_bytes(&entries[0])], expected);
        assert_eq!(read(&frame), Some(entries.to_vec()));
    }
}

#[test]
fn golden_bytes_of_a_multi_put() {
    let entries = [Entry { lsn: Lsn(9), items: vec![multi_put(b"key", &[b"ab", b""])] }];
    let header = [0, 0, 0, 1, 7, 0, 0, 0, 3, b'k', b'e', b'y', 1, 0, 2, 0, 0, 0, 18];
    let values = [0x80, 0, 0, 0, 0, 0, 0, 2, b'a', b'b', 0x80, 0, 0, 1, 0, 0, 0, 0];
    let frame = frame_of(&entries);
    assert_eq!(frame[56..][..frame::entry_bytes(&entries[0])], [&header[..], &values].concat());
    assert_eq!(read(&frame), Some(entries.to_vec()));
}

#[test]
fn frames_of_any_size_round_trip() {
    for value_bytes in (0..40).chain(3_960..4_060).chain(8_050..8_150).chain([100_000, 20 << 20]) {
        let entries = [entry(5, value_bytes), entry(6, 0)];
        let payload_bytes = entries.iter().map(frame::entry_bytes).sum();
        let frame = frame_of(&entries);
        assert_eq!(frame.len(), frame::frame_bytes(payload_bytes), "{value_bytes}");
        assert_eq!(read(&frame).as_deref(), Some(&entries[..]), "{value_bytes}");
    }
}

#[test]
fn any_flipped_bit_is_detected() {
    let frame = frame_of(&[entry(5, 4_100)]);
    let used = 56 + frame::entry_bytes(&entry(5, 4_100)) + 4 + 4;
    for bit in 0..used * 8 {
        let mut bad = frame.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        assert_eq!(read(&bad), None, "bit {bit}");
    }
}

#[test]
fn frame_of_another_generation_is_invalid() {
    let frame = frame_of(&[entry(5, 10)]);
    assert_eq!(Header::probe(&frame, 8), HeaderProbe::Absent);
    assert!(matches!(Header::probe(&frame, 7), HeaderProbe::Header(_)));
    for len in 0..56 {
        assert_eq!(Header::probe(&frame[..len], 7), HeaderProbe::Absent);
    }
}

/// The header checksum is valid in each case, but inconsistent values must never be used as an allocation size.
#[test]
fn header_with_inconsistent_fields_is_rejected() {
    let valid = Header { payload_bytes: 4, ..header(5) };
    assert_eq!(Header::probe(&valid.encode(), 7), HeaderProbe::Header(valid));
    let too_large = u32::try_from(frame::MAX_ENTRY_BYTES + 1).unwrap();
    for (case, header) in [
        ("payload exceeds the maximum entry size", Header { payload_bytes: too_large, ..valid }),
        ("more entries than the payload can hold", Header { last: Lsn(6), ..valid }),
        ("last LSN before first LSN", Header { last: Lsn(4), ..valid }),
        ("last LSN has no successor", Header { first: Lsn(u64::MAX), last: Lsn(u64::MAX), ..valid }),
        ("synced before it was written", Header { synced_through: Lsn(5), ..valid }),
    ] {
        assert_eq!(Header::probe(&header.encode(), 7), HeaderProbe::Absent, "{case}");
    }
}

/// Recovery does not depend on the group commit number. It is stored only to help with manual inspection of a file.
#[test]
fn frame_header_has_its_group_commit_number() {
    let disk = new_disk();
    for entries in [&[entry(1, 10), entry(2, 10)][..], &[entry(3, 10)]] {
        let (mut journal, _, _) = open(&options(&disk, 1 << 20), 0).unwrap();
        journal.frame_bytes_max = 1;
        journal.write_and_sync(entries).unwrap();
    }
    let file = &disk.contents()[&format!("{DIR}/00000000000000000001.journal")];
    let commit_numbers = file.chunks(4096).map(|block| match Header::probe(block, 1) {
        HeaderProbe::Header(header) => header.commit_number,
        other => panic!("{other:?}"),
    });
    assert_eq!(commit_numbers.collect::<Vec<_>>(), [1, 1, 2]);
}

/// A client could produce a copy of a journal file as record data. Those bytes must not be mistaken for headers at any
/// alignment.
#[test]
fn frame_inside_a_payload_is_never_mistaken_for_a_header() {
    let inner = frame_of(&[entry(900, 10)]);
    for shift in 0..4096 {
        let mut value = vec![0; shift];
        value.extend(&inner);
        let put = Item::Put { key: Bytes::new(), value: value.into() };
        let frame = frame_of(&[Entry { lsn: Lsn(5), items: vec![put] }]);
        for boundary in (4096..frame.len()).step_by(4096) {
            assert_eq!(Header::probe(&frame[boundary..], 7), HeaderProbe::Absent, "shift {shift}");
        }
    }
}

/// Decodes a raw payload as if its checksum were valid. Only a buggy or newer writer could produce such a frame.
fn decode_payload(payload: &[u8], entry_count: u64) -> Vec<Result<Entry, MalformedPayload>> {
    let header = Header { last: Lsn(4 + entry_count), ..header(5) };
    Entries::new(&header, payload).collect()
}

#[test]
fn invalid_counts_and_lengths_are_rejected_without_large_allocations() {
    assert_eq!(decode_payload(&[0, 0, 0, 0], 1), [Ok(Entry { lsn: Lsn(5), items: vec![] })]);
    assert_eq!(decode_payload(&[0, 0, 0, 0], 2), [Ok(Entry { lsn: Lsn(5), items: vec![] }), Err(MalformedPayload)]);
    assert_eq!(decode_payload(&[0, 0, 0, 0, 0], 1).last(), Some(&Err(MalformedPayload)), "bytes left over");
    assert_eq!(decode_payload(&[0xff, 0xff, 0xff, 0xff], 1), [Err(MalformedPayload)]);
    assert_eq!(decode_payload(&[0, 0, 0, 1, 2, 0xff, 0xff, 0xff, 0xff], 1), [Err(MalformedPayload)]);
    assert_eq!(decode_payload(&[0, 0, 0, 1, 5, 0, 0, 0, 0], 1), [Err(MalformedPayload)], "a truncated reference");
    assert_eq!(decode_payload(&[0, 0, 0, 2, 2, 0, 0, 0, 0], 1), [Err(MalformedPayload)]);
}

#[test]
fn frame_of_a_newer_format_is_not_mistaken_for_a_torn_tail() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, 1 << 20), 0).unwrap();
    journal.write_and_sync(&[entry(1, 10)]).unwrap();
    drop(journal);
    let path = Path::new(DIR).join("00000000000000000001.journal");
    disk.corrupt(&path, |bytes| {
        bytes[5] = 2;
        let crc = crc32c::crc32c_append(crc32c::crc32c(&1u64.to_be_bytes()), &bytes[..52]);
        bytes[52..56].copy_from_slice(&crc.to_be_bytes());
    })
    .unwrap();
    let error = open(&options(&disk, 1 << 20), 0).err().unwrap();
    assert!(matches!(error, JournalError::NewerFormat { version: 2, supported: 1, .. }), "{error}");
}
