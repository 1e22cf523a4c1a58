//! Tests for validating, reading and rewriting batches within the memory budget.

use bytes::BytesMut;
use streamkeeper_base::types::{ErrorCode, Offset, TimestampMs};
use streamkeeper_platform::budget::{Budget, Purpose};

use super::{assemble, *};
use crate::compression::Codec;

const MIB: usize = 1024 * 1024;

const RULES: Rules<'static> = Rules {
    topic: "orders",
    partition: 0,
    max_message_bytes: 1_048_588,
    max_decompressed_message_bytes: i32::MAX,
    segment_bytes: i32::MAX,
    is_compacted: false,
    timestamp_type: TimestampType::CreateTime,
    before_max_ms: i64::MAX,
    after_max_ms: i64::MAX,
    compression_type: None,
    now: TimestampMs(0),
    produce_version: 12,
};

/// A budget that allows 1 MiB per operation.
fn small_budget() -> Budget {
    Budget::new(None, None, Some(6 * MIB))
}

fn batch_of(builder: BatchBuilder, records: &[(i32, NewRecord<'_>)]) -> BytesMut {
    let mut builder = builder;
    for (delta, record) in records {
        builder.push_at(*delta, record).unwrap();
    }
    builder.build().unwrap()
}

fn large_and_small_records(codec: Compression) -> BytesMut {
    let zeros = vec![0; 3 * MIB];
    let large = NewRecord { key: Some(b"large"), value: Some(&zeros), ..NewRecord::default() };
    batch_of(BatchBuilder::new().compression(codec), &[(0, large), (1, NewRecord::default())])
}

#[test]
fn record_larger_than_memory_limit_is_streamed() {
    for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4] {
        let batch = large_and_small_records(codec);
        let budget = small_budget();
        let header = BatchHeader::parse(&batch).unwrap();
        let allocated = allocation_counter::measure(|| {
            validate_within(&batch, &RULES, &budget).unwrap();
            let rewritten = retain(&header, &batch, &|index| index == 0, None, &budget).unwrap();
            let header = BatchHeader::parse(&rewritten).unwrap();
            let mut stream = RecordStream::new(&header, &rewritten, &budget).unwrap();
            assert!(budget.pool(Purpose::Decompression).usage().used > 0);
            let mut len = 0;
            while stream.next(|chunk| len += chunk.bytes.len()).unwrap().is_some() {}
            assert_eq!(len, 5 + 3 * MIB);
        });
        assert!(allocated.bytes_max < MIB as u64, "{codec:?}: {allocated:?}");
        assert_eq!(budget.pool(Purpose::Decompression).usage().used, 0);
    }
}

#[test]
fn batch_whose_decoder_exceeds_memory_limit_is_rejected_with_a_message() {
    let plain = large_and_small_records(Compression::None);
    let header = BatchHeader::parse(&plain).unwrap();
    let records = header.payload(&plain).unwrap();
    let frame = lz4_flex::frame::FrameInfo::new().block_size(lz4_flex::frame::BlockSize::Max4MB);
    let mut lz4 = lz4_flex::frame::FrameEncoder::with_frame_info(frame, Vec::new());
    std::io::Write::write_all(&mut lz4, records).unwrap();
    for (codec, payload) in [
        (Compression::Snappy, snap::raw::Encoder::new().compress_vec(records).unwrap()),
        (Compression::Lz4, lz4.finish().unwrap()),
        (Compression::Zstd, zstd::bulk::compress(records, 3).unwrap()),
    ] {
        let header = BatchHeader { attributes: header.attributes.with_compression(codec), ..header };
        let batch = assemble(&header, &payload).unwrap();
        let invalid = validate_within(&batch, &RULES, &small_budget()).unwrap_err();
        assert_eq!(invalid.error, ErrorCode::MessageTooLarge, "{codec:?}");
        assert!(invalid.message.unwrap().contains("bytes of memory"), "{codec:?}");
        validate_within(&batch, &RULES, &Budget::new(Some(MIB), None, None)).unwrap();
    }
}

#[test]
fn allocation_failure_is_reported_as_out_of_memory() {
    let error = Compression::Gzip.error(&std::io::ErrorKind::OutOfMemory.into(), 0);
    assert_eq!(error, BatchError::OutOfMemory);
}

#[test]
fn rewritten_batch_equals_one_built_from_the_retained_records() {
    let long = vec![7; 20_000];
    let record = |timestamp, key, value| NewRecord {
        timestamp: TimestampMs(timestamp),
        key,
        value,
        headers: &[(b"h", Some(b"1")), (b"", None)],
    };
    let all_records = [
        (0, record(900, Some(b"a"), Some(&long))),
        (1, record(5, None, Some(b""))),
        (4, record(70_000, Some(b""), None)),
    ];
    let builders = Compression::ALL.map(|codec| BatchBuilder::new().at(Offset(9), 0).compression(codec));
    for builder in builders.into_iter().chain([BatchBuilder::new().log_append_time(TimestampMs(77))]) {
        let batch = batch_of(builder, &all_records);
        let header = BatchHeader::parse(&batch).unwrap();
        let content = records(&header, &batch, MIB).unwrap();
        for (mask, horizon) in [(0b011, None), (0b110, None), (0b101, Some(TimestampMs(1 << 40)))] {
            let keep = |index: u32| mask & (1 << index) != 0;
            let mut expected = BatchBuilder::in_place_of(&header).unwrap();
            if let Some(horizon) = horizon {
                expected = expected.delete_horizon(horizon);
            }
            let retained_records =
                (0..).zip(RecordIter::new(&header, &content).zip(all_records)).filter(|(index, _)| keep(*index));
            let expected_records = retained_records
                .map(|(_, (read, (delta, new)))| (delta, NewRecord { timestamp: read.unwrap().timestamp, ..new }));
            let expected = batch_of(expected, &expected_records.collect::<Vec<_>>());
            let rewritten = retain(&header, &batch, &keep, horizon, &Budget::default()).unwrap();
            let decoded = |batch: &[u8]| {
                let header = BatchHeader::parse(batch).unwrap();
                header.check_crc(batch).unwrap();
                (BatchHeader { crc: 0, batch_length: 0, ..header }, records(&header, batch, MIB).unwrap().into_owned())
            };
            assert_eq!(decoded(&rewritten), decoded(&expected));
        }
    }
}
