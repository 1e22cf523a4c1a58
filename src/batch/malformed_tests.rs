//! Tests with malformed input: decompression bombs and randomly corrupted batches.

use proptest::prelude::*;
use streamkeeper_base::types::{ErrorCode, TimestampMs};

use super::{assemble, *};

fn rules(max_message_bytes: i32) -> Rules<'static> {
    Rules {
        topic: "words",
        partition: 0,
        max_message_bytes,
        max_decompressed_message_bytes: i32::MAX,
        segment_bytes: i32::MAX,
        is_compacted: false,
        timestamp_type: TimestampType::CreateTime,
        before_max_ms: i64::MAX,
        after_max_ms: i64::MAX,
        compression_type: None,
        now: TimestampMs(0),
        produce_version: 13,
    }
}

/// A batch of records whose values are `len` zeros each.
fn zeros(codec: Compression, count: usize, len: usize) -> Vec<u8> {
    let value = vec![0; len];
    let mut builder = BatchBuilder::new().compression(codec);
    for _ in 0..count {
        builder.push(&NewRecord { value: Some(&value), ..NewRecord::default() }).unwrap();
    }
    builder.build().unwrap().to_vec()
}

#[test]
fn decompression_limit_scales_with_max_message_bytes_up_to_a_ceiling() {
    assert_eq!(decompressed_bytes_max(-1), 0);
    assert_eq!(decompressed_bytes_max(1000), 128_000);
    assert_eq!(decompressed_bytes_max(1_048_588), 128 * 1024 * 1024);
    assert_eq!(decompressed_bytes_max(512 * 1024 * 1024), 512 * 1024 * 1024);
}

#[test]
fn decompression_bomb_gets_message_too_large() {
    // 16 MiB of zeros compressed to under 64 KiB. The topic limits both records and batches to 8 MiB decompressed.
    for codec in [Compression::Gzip, Compression::Zstd] {
        let bomb = zeros(codec, 16, 1024 * 1024);
        assert!(bomb.len() < 65_536, "{} produced {} bytes", codec.name(), bomb.len());
        let rules = Rules { max_decompressed_message_bytes: 8 * 1024 * 1024, ..rules(65_536) };
        let invalid = validate(&bomb, &rules).unwrap_err();
        assert_eq!((invalid.error, invalid.tells_log_start), (ErrorCode::MessageTooLarge, false), "{}", codec.name());
        let header = BatchHeader::parse(&bomb).unwrap();
        assert_eq!(
            records(&header, &bomb, 1000),
            Err(BatchError::DecompressedTooLarge { max: 1000 }),
            "{}",
            codec.name()
        );
    }
}

#[test]
fn scanning_handles_large_records() {
    for codec in Compression::ALL {
        let batch = zeros(codec, 1, 3 * 1024 * 1024);
        let header = BatchHeader::parse(&batch).unwrap();
        let shapes: Vec<_> = RecordShapes::new(&header, &batch, usize::MAX, usize::MAX).unwrap().collect();
        let shape = RecordShape { offset_delta: 0, timestamp: TimestampMs(0), has_key: false };
        assert_eq!(shapes, [Ok(shape)], "{}", codec.name());
    }
}

type OwnedRecord = (i64, Option<Vec<u8>>, Option<Vec<u8>>, Vec<(Vec<u8>, Option<Vec<u8>>)>);

fn any_record() -> impl Strategy<Value = OwnedRecord> {
    let bytes = || prop::collection::vec(any::<u8>(), 0..40);
    let nullable = move || prop::option::of(bytes());
    let headers = prop::collection::vec((bytes(), nullable()), 0..3);
    (any::<i64>(), nullable(), nullable(), headers)
}

fn any_codec() -> impl Strategy<Value = Compression> {
    prop::sample::select(Compression::ALL.to_vec())
}

fn build(codec: Compression, inputs: &[OwnedRecord]) -> Vec<u8> {
    let mut builder = BatchBuilder::new().compression(codec);
    for (timestamp, key, value, headers) in inputs {
        let headers: Vec<_> = headers.iter().map(|(key, value)| (key.as_slice(), value.as_deref())).collect();
        let record = NewRecord {
            timestamp: TimestampMs(*timestamp),
            key: key.as_deref(),
            value: value.as_deref(),
            headers: &headers,
        };
        builder.push(&record).unwrap();
    }
    builder.build().unwrap().to_vec()
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(300))]

    #[test]
    fn records_round_trip(codec in any_codec(), inputs in prop::collection::vec(any_record(), 1..20)) {
        let batch = build(codec, &inputs);
        let header = BatchHeader::parse(&batch).unwrap();
        let bytes = records(&header, &batch, 1 << 20).unwrap();
        let decoded: Vec<OwnedRecord> = RecordIter::new(&header, &bytes)
            .map(|record| {
                let record = record.unwrap();
                let headers = record.headers.map(|(key, value)| (key.to_vec(), value.map(<[u8]>::to_vec)));
                let owned = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
                (record.timestamp.0, owned(record.key), owned(record.value), headers.collect())
            })
            .collect();
        prop_assert_eq!(decoded, inputs);
    }

    #[test]
    fn corrupted_batch_never_panics_or_exceeds_the_limit(
        codec in any_codec(),
        inputs in prop::collection::vec(any_record(), 1..8),
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        truncate_at in prop::option::of(any::<prop::sample::Index>()),
    ) {
        let mut batch = build(codec, &inputs);
        for (at, byte) in changes {
            let at = at.index(batch.len());
            batch[at] = byte;
        }
        if let Some(position) = truncate_at {
            batch.truncate(position.index(batch.len()));
        }
        let _ = validate(&batch, &rules(4096));
        // Repeat with a correct length and CRC, so that the corruption reaches the record parser.
        let Some(payload) = batch.get(BatchHeader::LEN..) else { return Ok(()) };
        let Ok(header) = BatchHeader::parse(&batch) else { return Ok(()) };
        let batch = assemble(&header, payload).unwrap();
        let header = BatchHeader::parse(&batch).unwrap();
        if let Ok(validated) = validate(&batch, &rules(4096)) {
            let header = BatchHeader::parse(&validated.batch).unwrap();
            let bytes = records(&header, &validated.batch, decompressed_bytes_max(4096)).unwrap();
            prop_assert!(RecordIter::new(&header, &bytes).all(|record| record.is_ok()));
        }
        if let Ok(bytes) = records(&header, &batch, 4096) {
            prop_assert!(bytes.len() <= 4096);
            for record in RecordIter::new(&header, &bytes).flatten() {
                prop_assert!(record.headers.count() <= bytes.len());
            }
        }
    }
}
