//! Tests for each batch validation rule. The expected errors are those that Kafka 4.4.0 returned for the same bytes,
//! apart from the deviations listed in the parent module's documentation.

use streamkeeper_base::types::{Offset, ProducerEpoch, ProducerId};

use super::*;
use crate::{Attributes, BatchBuilder, NewRecord, RecordIter, records};

const NOW: i64 = 1_700_000_000_000;

fn rules() -> Rules<'static> {
    Rules {
        topic: "words",
        partition: 3,
        max_message_bytes: 1_048_588,
        max_decompressed_message_bytes: 2_147_483_639,
        segment_bytes: 1 << 30,
        is_compacted: false,
        timestamp_type: TimestampType::CreateTime,
        before_max_ms: i64::MAX,
        after_max_ms: 3_600_000,
        compression_type: None,
        now: TimestampMs(NOW),
        produce_version: 13,
    }
}

fn record(delta: i32) -> NewRecord<'static> {
    NewRecord { timestamp: TimestampMs(NOW + i64::from(delta)), key: Some(b"k"), value: Some(b"v"), headers: &[] }
}

fn batch_of(count: i32) -> BatchBuilder {
    let mut builder = BatchBuilder::new();
    for delta in 0..count {
        builder.push(&record(delta)).unwrap();
    }
    builder
}

fn bytes(builder: &BatchBuilder) -> Vec<u8> {
    builder.build().unwrap().to_vec()
}

/// A batch of `count` records with modified header fields and a valid CRC.
fn with_header(count: i32, change: impl FnOnce(&mut BatchHeader)) -> Vec<u8> {
    let batch = bytes(&batch_of(count));
    let mut header = BatchHeader::parse(&batch).unwrap();
    change(&mut header);
    assemble(&header, &batch[BatchHeader::LEN..]).unwrap().to_vec()
}

/// A batch with a record count of 1 and an arbitrary payload.
fn with_payload(codec: i16, payload: &[u8]) -> Vec<u8> {
    let mut header = BatchHeader::parse(&bytes(&batch_of(1))).unwrap();
    header.attributes = Attributes(codec);
    assemble(&header, payload).unwrap().to_vec()
}

/// A record with the given body and a correct length prefix.
fn raw_record(body: &[u8]) -> Vec<u8> {
    let mut record = vec![u8::try_from(body.len() * 2).unwrap()];
    record.extend(body);
    record
}

/// The error code, and whether the response includes the log start offset.
fn rejection(batch: &[u8]) -> (ErrorCode, bool) {
    rejection_with(batch, &rules())
}

fn rejection_with(batch: &[u8], rules: &Rules<'_>) -> (ErrorCode, bool) {
    let invalid = validate(batch, rules).unwrap_err();
    (invalid.error, invalid.tells_log_start)
}

#[test]
fn valid_batch_is_unchanged() {
    let batch = bytes(&batch_of(3).producer(ProducerId(9), ProducerEpoch(2), 40));
    let validated = validate(&batch, &rules()).unwrap();
    assert_eq!(validated.batch, batch);
    let expected = BatchMeta {
        producer_id: ProducerId(9),
        producer_epoch: ProducerEpoch(2),
        base_sequence: 40,
        offset_count: 3,
        max_timestamp: TimestampMs(NOW + 2),
        is_transactional: false,
        is_control: false,
        log_append_time: TimestampMs(-1),
    };
    assert_eq!(validated.meta, expected);
}

#[test]
fn exactly_one_complete_batch_is_required() {
    let batch = bytes(&batch_of(1));
    for incomplete in [&[][..], &batch[..11], &batch[..16], &batch[..batch.len() - 1]] {
        assert_eq!(rejection(incomplete), (ErrorCode::InvalidRecord, false));
    }
    assert_eq!(rejection(&batch.repeat(2)), (ErrorCode::InvalidRecord, false));
}

#[test]
fn trailing_bytes_are_dropped_unless_their_length_field_is_invalid() {
    let batch = bytes(&batch_of(1));
    for tail in [&b"12345"[..], &[1; 20], &batch[..40]] {
        let sent = [&batch, tail].concat();
        assert_eq!(validate(&sent, &rules()).unwrap().batch, batch);
    }
    assert_eq!(rejection(&[&batch, &[0; 20][..]].concat()), (ErrorCode::CorruptMessage, false));
}

#[test]
fn only_format_v2_is_accepted() {
    for (magic, error) in [
        (0, ErrorCode::InvalidRecord),
        (1, ErrorCode::InvalidRecord),
        (3, ErrorCode::CorruptMessage),
        (255, ErrorCode::CorruptMessage),
    ] {
        let mut batch = bytes(&batch_of(1));
        batch[16] = magic;
        assert_eq!(rejection(&batch), (error, false), "magic {magic}");
    }
    // A complete message in an older format may be shorter than a v2 batch header.
    for magic in [0, 1] {
        let mut message = [0; 36];
        message[11] = 24;
        message[16] = magic;
        assert_eq!(rejection(&message), (ErrorCode::InvalidRecord, false), "magic {magic}");
    }
}

#[test]
fn invalid_lengths_are_rejected() {
    for length in [i32::MIN, -1, 0, 13, 14, 20, 48] {
        let mut batch = bytes(&batch_of(1));
        batch[8..12].copy_from_slice(&length.to_be_bytes());
        assert_eq!(rejection(&batch), (ErrorCode::CorruptMessage, false), "length {length}");
        batch.truncate(12 + usize::try_from(length).unwrap_or(0));
        assert_eq!(rejection(&batch), (ErrorCode::CorruptMessage, false), "length {length}, truncated to match");
    }
    let mut batch = bytes(&batch_of(1));
    batch[8..12].copy_from_slice(&i32::MAX.to_be_bytes());
    assert_eq!(rejection(&batch), (ErrorCode::InvalidRecord, false));
}

#[test]
fn nonzero_base_offset_is_rejected() {
    for base_offset in [3, -1, i64::MIN, i64::MAX] {
        let batch = with_header(1, |header| header.base_offset = Offset(base_offset));
        assert_eq!(rejection(&batch), (ErrorCode::InvalidRecord, true));
    }
}

#[test]
fn size_is_checked_before_the_crc() {
    let mut batch = bytes(&batch_of(1));
    batch[17] ^= 1;
    assert_eq!(rejection(&batch), (ErrorCode::CorruptMessage, false));
    let small = Rules { max_message_bytes: 60, ..rules() };
    assert_eq!(rejection_with(&batch, &small), (ErrorCode::MessageTooLarge, false));
}

#[test]
fn max_message_bytes_counts_the_compressed_batch_with_its_header() {
    let batch = bytes(&batch_of(4));
    let size = i32::try_from(batch.len()).unwrap();
    assert!(validate(&batch, &Rules { max_message_bytes: size, ..rules() }).is_ok());
    let smaller = Rules { max_message_bytes: size - 1, ..rules() };
    assert_eq!(rejection_with(&batch, &smaller), (ErrorCode::MessageTooLarge, false));

    let text = b"many words ".repeat(1000);
    let mut builder = BatchBuilder::new().compression(Compression::Zstd);
    builder.push(&NewRecord { value: Some(&text), ..record(0) }).unwrap();
    assert!(validate(&bytes(&builder), &Rules { max_message_bytes: 200, ..rules() }).is_ok());
}

#[test]
fn batch_must_fit_in_a_segment() {
    let batch = bytes(&batch_of(4));
    let size = i32::try_from(batch.len()).unwrap();
    assert!(validate(&batch, &Rules { segment_bytes: size, ..rules() }).is_ok());
    let small = Rules { segment_bytes: size - 1, ..rules() };
    assert_eq!(rejection_with(&batch, &small), (ErrorCode::RecordListTooLarge, false));
}

#[test]
fn record_count_must_match_offset_range_and_records() {
    for (record_count, last_offset_delta) in
        [(0, -1), (-1, -2), (0, 0), (1, 1), (2, 0), (1, -1), (i32::MAX, i32::MAX), (i32::MIN, i32::MAX)]
    {
        let batch = with_header(1, |header| {
            header.record_count = record_count;
            header.last_offset_delta = last_offset_delta;
        });
        assert_eq!(rejection(&batch), (ErrorCode::InvalidRecord, true), "{record_count} {last_offset_delta}");
    }
    for codec in Compression::ALL {
        let builder = batch_of(2).compression(codec);
        let batch = bytes(&builder);
        for count in [1, 3, i32::MAX] {
            let header = BatchHeader {
                record_count: count,
                last_offset_delta: count - 1,
                ..BatchHeader::parse(&batch).unwrap()
            };
            let miscounted = assemble(&header, &batch[BatchHeader::LEN..]).unwrap();
            assert_eq!(rejection(&miscounted), (ErrorCode::InvalidRecord, true), "{} {count}", codec.name());
        }
    }
}

#[test]
fn offset_deltas_must_count_up_from_zero() {
    // Kafka accepts these batches, which makes consumers skip or repeat records.
    for deltas in [[0, 5], [1, 2], [0, 2]] {
        let mut builder = BatchBuilder::new();
        for delta in deltas {
            builder.push_at(delta, &record(delta)).unwrap();
        }
        let batch = bytes(&builder.last_offset_delta(1));
        let mut header = BatchHeader::parse(&batch).unwrap();
        header.last_offset_delta = 1;
        let batch = assemble(&header, &batch[BatchHeader::LEN..]).unwrap();
        assert_eq!(rejection(&batch), (ErrorCode::InvalidRecord, true), "{deltas:?}");
    }
}

#[test]
fn control_batches_from_clients_are_rejected() {
    assert_eq!(rejection(&bytes(&batch_of(1).control())), (ErrorCode::InvalidRecord, true));
}

#[test]
fn idempotent_producer_needs_a_sequence_number() {
    let batch = bytes(&batch_of(1).producer(ProducerId(5), ProducerEpoch(0), -1));
    assert_eq!(rejection(&batch), (ErrorCode::InvalidRecord, true));
    let no_producer = bytes(&batch_of(1).producer(ProducerId(-2), ProducerEpoch(-1), -1));
    assert!(validate(&no_producer, &rules()).is_ok());
}

#[test]
fn compacted_topic_rejects_and_lists_records_without_keys() {
    let compacted = Rules { is_compacted: true, ..rules() };
    for codec in Compression::ALL {
        let mut builder = BatchBuilder::new().compression(codec);
        for (delta, key) in (0..).zip([Some(&b"a"[..]), None, Some(b""), None]) {
            builder.push(&NewRecord { key, ..record(delta) }).unwrap();
        }
        let batch = bytes(&builder);
        assert!(validate(&batch, &rules()).is_ok());
        let invalid = validate(&batch, &compacted).unwrap_err();
        assert_eq!((invalid.error, invalid.tells_log_start), (ErrorCode::InvalidRecord, true));
        let indexes: Vec<i32> = invalid.record_errors.iter().map(|error| error.batch_index).collect();
        assert_eq!(indexes, [1, 3]);
        assert!(invalid.record_errors[0].message.contains("words-3"));
        assert!(invalid.message.is_some());
    }
}

#[test]
fn number_of_record_errors_is_limited() {
    let mut builder = BatchBuilder::new().compression(Compression::Zstd);
    for _ in 0..3000 {
        builder.push(&NewRecord { key: None, ..record(0) }).unwrap();
    }
    let invalid = validate(&bytes(&builder), &Rules { is_compacted: true, ..rules() }).unwrap_err();
    assert_eq!(invalid.record_errors.len(), RECORD_ERRORS_MAX);
    assert!(invalid.message.unwrap().starts_with("3000 records"));
}

#[test]
fn timestamps_are_bounded_in_both_directions() {
    let at = |timestamp: i64| {
        let mut builder = BatchBuilder::new();
        builder.push(&NewRecord { timestamp: TimestampMs(timestamp), ..record(0) }).unwrap();
        bytes(&builder)
    };
    let bounded = Rules { before_max_ms: 1000, after_max_ms: 500, ..rules() };
    for valid in [NOW - 1000, NOW, NOW + 500, -1] {
        assert!(validate(&at(valid), &bounded).is_ok(), "{valid}");
    }
    for timestamp in [NOW - 1001, NOW + 501, 0, -2, i64::MAX, i64::MIN] {
        let invalid = validate(&at(timestamp), &bounded).unwrap_err();
        assert_eq!((invalid.error, invalid.record_errors.len()), (ErrorCode::InvalidTimestamp, 1), "{timestamp}");
        assert!(invalid.record_errors[0].message.contains(&timestamp.to_string()));
        assert_eq!(invalid.message.as_deref(), Some("One or more records have been rejected due to invalid timestamp"));
    }
    // Kafka's defaults: up to an hour ahead, and no limit on the past. As in Kafka, `i64::MIN` wraps into the future.
    assert!(validate(&at(NOW + 3_600_000), &rules()).is_ok());
    assert!(validate(&at(-5), &rules()).is_ok());
    for timestamp in [NOW + 3_600_001, i64::MIN] {
        assert_eq!(rejection(&at(timestamp)), (ErrorCode::InvalidTimestamp, true));
    }
}

#[test]
fn invalid_timestamp_takes_precedence_over_missing_keys() {
    let mut builder = BatchBuilder::new();
    builder.push(&NewRecord { key: None, ..record(0) }).unwrap();
    builder.push(&record(1)).unwrap();
    builder.push(&NewRecord { timestamp: TimestampMs(NOW + 9_999_999), ..record(2) }).unwrap();
    let invalid = validate(&bytes(&builder), &Rules { is_compacted: true, ..rules() }).unwrap_err();
    assert_eq!(invalid.error, ErrorCode::InvalidTimestamp);
    let indexes: Vec<i32> = invalid.record_errors.iter().map(|error| error.batch_index).collect();
    assert_eq!(indexes, [0, 2]);
}

#[test]
fn append_time_flag_from_clients_is_rejected() {
    let batch = bytes(&batch_of(2).log_append_time(TimestampMs(NOW)));
    for timestamp_type in [TimestampType::CreateTime, TimestampType::LogAppendTime] {
        let invalid = validate(&batch, &Rules { timestamp_type, ..rules() }).unwrap_err();
        assert_eq!((invalid.error, invalid.record_errors.len()), (ErrorCode::InvalidTimestamp, 2));
    }
}

#[test]
fn append_time_topic_overrides_record_timestamps() {
    let rules = Rules { timestamp_type: TimestampType::LogAppendTime, now: TimestampMs(NOW + 77), ..rules() };
    for codec in Compression::ALL {
        let mut builder = BatchBuilder::new().compression(codec);
        builder.push(&NewRecord { timestamp: TimestampMs(i64::MAX), ..record(0) }).unwrap();
        let validated = validate(&bytes(&builder), &rules).unwrap();
        let header = BatchHeader::parse(&validated.batch).unwrap();
        assert_eq!(header.attributes.timestamp_type(), TimestampType::LogAppendTime);
        assert_eq!(header.max_timestamp, TimestampMs(NOW + 77));
        assert_eq!(header.check_crc(&validated.batch), Ok(()));
        assert_eq!(validated.meta.log_append_time, TimestampMs(NOW + 77));
    }
}

#[test]
fn wrong_max_timestamp_is_corrected() {
    for max_timestamp in [-1, 7, NOW + 99] {
        let batch = with_header(3, |header| header.max_timestamp = TimestampMs(max_timestamp));
        let validated = validate(&batch, &rules()).unwrap();
        let header = BatchHeader::parse(&validated.batch).unwrap();
        assert_eq!(header.max_timestamp, TimestampMs(NOW + 2));
        assert_eq!(validated.meta.max_timestamp, TimestampMs(NOW + 2));
        assert_eq!(header.check_crc(&validated.batch), Ok(()));
    }
}

#[test]
fn old_produce_versions_reject_zstd() {
    let batch = bytes(&batch_of(1).compression(Compression::Zstd));
    let old = Rules { produce_version: 6, ..rules() };
    assert_eq!(rejection_with(&batch, &old), (ErrorCode::UnsupportedCompressionType, false));
    assert!(validate(&batch, &Rules { produce_version: 7, ..rules() }).is_ok());
    assert!(validate(&bytes(&batch_of(1).compression(Compression::Lz4)), &old).is_ok());
}

#[test]
fn unknown_codecs_and_invalid_streams_are_rejected() {
    for codec in 5..8 {
        assert_eq!(rejection(&with_payload(codec, b"x")), (ErrorCode::UnsupportedCompressionType, true));
    }
    for codec in 1..5 {
        for payload in [&b""[..], b"garbage12345", &[0xff; 64]] {
            assert_eq!(rejection(&with_payload(codec, payload)), (ErrorCode::InvalidRecord, true), "codec {codec}");
        }
    }
    for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        let batch = bytes(&batch_of(50).compression(codec));
        let header = BatchHeader::parse(&batch).unwrap();
        let payload = &batch[BatchHeader::LEN..];
        for len in 0..payload.len() {
            let truncated = assemble(&header, &payload[..len]).unwrap();
            assert_eq!(rejection(&truncated).0, ErrorCode::InvalidRecord, "{} truncated to {len}", codec.name());
        }
    }
}

#[test]
fn malformed_records_are_rejected() {
    // Attributes, timestamp delta, offset delta, key, value, headers.
    for (name, body) in [
        ("nothing", &[][..]),
        ("headers missing", &[0, 0, 0, 1, 1]),
        ("negative header count", &[0, 0, 0, 1, 1, 1]),
        ("2^31-1 headers", &[0, 0, 0, 1, 1, 0xfe, 0xff, 0xff, 0xff, 0x0f]),
        ("one header too few", &[0, 0, 0, 1, 1, 2]),
        ("a header without key", &[0, 0, 0, 1, 1, 2, 1, 0]),
        ("a key of 99999 bytes", &[0, 0, 0, 0xbe, 0x9a, 0x0c, 1, 0]),
        (
            "a varint of eleven bytes",
            &[0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0, 1, 1, 0],
        ),
        ("bytes at the end", &[0, 0, 0, 1, 1, 0, b'z']),
    ] {
        let record = raw_record(body);
        for codec in Compression::ALL {
            let payload = codec.compress(&mut &*record, usize::MAX).unwrap();
            let batch = with_payload(codec.id(), &payload);
            assert_eq!(rejection(&batch), (ErrorCode::InvalidRecord, true), "{name}, {}", codec.name());
        }
    }
    for (name, payload) in [("negative size", &[5][..]), ("size beyond the end", &[0xb0, 0x2e, 0, 0, 0, 1, 1, 0])] {
        assert_eq!(rejection(&with_payload(0, payload)), (ErrorCode::InvalidRecord, true), "{name}");
    }
}

#[test]
fn unusual_but_harmless_records_are_accepted_as_in_kafka() {
    for (name, body) in [
        ("attribute bits", &[0xff, 0, 0, 1, 1, 0][..]),
        ("key length -7 is null", &[0, 0, 0, 13, 1, 0]),
        ("a needlessly long varint", &[0, 0, 0x80, 0x80, 0x80, 0x80, 0, 1, 1, 0]),
    ] {
        assert!(validate(&with_payload(0, &raw_record(body)), &rules()).is_ok(), "{name}");
    }
    for bits in [0x40, 0x80, 0x100] {
        let batch = with_header(1, |header| header.attributes = Attributes(bits));
        assert_eq!(validate(&batch, &rules()).unwrap().batch, batch);
    }
}

#[test]
fn record_size_limit_applies_only_to_compressed_batches() {
    let mut builder = BatchBuilder::new();
    builder.push(&NewRecord { value: Some(&[7; 500]), ..record(0) }).unwrap();
    let limited = Rules { max_decompressed_message_bytes: 400, ..rules() };
    assert!(validate(&bytes(&builder), &limited).is_ok());
    let compressed = bytes(&builder.compression(Compression::Gzip));
    assert!(validate(&compressed, &rules()).is_ok());
    assert_eq!(rejection_with(&compressed, &limited), (ErrorCode::InvalidRecord, true));
}

#[test]
fn highly_compressible_records_are_accepted_up_to_the_record_limit() {
    let zeros = vec![0; 130 << 20];
    for codec in [Compression::Zstd, Compression::Lz4] {
        let mut builder = BatchBuilder::new().compression(codec);
        builder.push(&NewRecord { value: Some(&zeros), ..record(0) }).unwrap();
        let batch = bytes(&builder);
        assert!(batch.len() < 1_000_000, "{}", batch.len());
        assert!(validate(&batch, &rules()).is_ok(), "{}", codec.name());
        let limited = Rules { max_decompressed_message_bytes: 129 << 20, ..rules() };
        assert_eq!(rejection_with(&batch, &limited), (ErrorCode::InvalidRecord, true));
    }
}

#[test]
fn small_batch_has_at_most_two_million_records_and_headers() {
    let headers = vec![(&b""[..], None); 999_999];
    let mut builder = BatchBuilder::new().compression(Compression::Zstd);
    for delta in 0..2 {
        builder.push(&NewRecord { headers: &headers, ..record(delta) }).unwrap();
    }
    assert!(validate(&bytes(&builder), &rules()).is_ok());
    builder.push(&record(2)).unwrap();
    assert_eq!(validate(&bytes(&builder), &rules()).unwrap_err().error, ErrorCode::MessageTooLarge);
}

#[test]
fn effort_pays_for_headers_and_for_rejected_batches() {
    let (headers, value) = (vec![(&b""[..], None); 2_500], vec![0; 160_000]);
    let rules = Rules { is_compacted: true, ..rules() };
    for (record, error) in [
        (NewRecord { headers: &headers, ..record(0) }, None),
        (NewRecord { key: None, value: Some(&value), ..record(0) }, Some(ErrorCode::InvalidRecord)),
    ] {
        let mut builder = BatchBuilder::new().compression(Compression::Gzip);
        builder.push(&record).unwrap();
        let (batch, mut effort) = (bytes(&builder), Effort::blocking_up_to(1_000_000));
        let first = check_and_convert(&batch, &rules, None, &mut effort);
        assert_eq!((first.err().map(|invalid| invalid.error), effort.is_exhausted()), (error, false));
        assert!(check_and_convert(&batch, &rules, None, &mut effort).is_err());
        assert!(effort.is_exhausted());
    }
}

#[test]
fn effort_pays_for_compressed_bytes_that_have_no_output() {
    let batch = bytes(&batch_of(1).compression(Compression::Gzip));
    let header = BatchHeader::parse(&batch).unwrap();
    let empty_member = Compression::Gzip.compress(&mut &b""[..], usize::MAX).unwrap();
    for (member_count, is_exhausted) in [(0, false), (2_000, true)] {
        let payload = [&empty_member.repeat(member_count), header.payload(&batch).unwrap()].concat();
        let (padded, mut effort) = (assemble(&header, &payload).unwrap(), Effort::blocking_up_to(1_000_000));
        assert!(validate(&padded, &rules()).is_ok());
        assert_eq!(check_and_convert(&padded, &rules(), None, &mut effort).is_err(), is_exhausted);
        assert_eq!(effort.is_exhausted(), is_exhausted);
    }
}

#[test]
fn batch_is_recompressed_with_the_topic_codec() {
    for source in Compression::ALL {
        for target in Compression::ALL {
            let mut builder = batch_of(40).compression(source).producer(ProducerId(1), ProducerEpoch(2), 3);
            builder.push(&NewRecord { headers: &[(b"h", None)], ..record(40) }).unwrap();
            let sent = bytes(&builder);
            let rules = Rules { compression_type: Some(target), ..rules() };
            let validated = validate(&sent, &rules).unwrap();
            let before = BatchHeader::parse(&sent).unwrap();
            let after = BatchHeader::parse(&validated.batch).unwrap();
            assert_eq!(after.attributes.compression(), Ok(target));
            assert_eq!(after.check_crc(&validated.batch), Ok(()));
            assert_eq!(after.total_len(), validated.batch.len());
            assert_eq!(validated.meta, BatchMeta::from(&before));
            let old = records(&before, &sent, 1 << 20).unwrap();
            let new = records(&after, &validated.batch, 1 << 20).unwrap();
            let read = |header, bytes| RecordIter::new(header, bytes).collect::<Result<Vec<_>, _>>().unwrap();
            assert_eq!(read(&before, &old), read(&after, &new));
            if source == target {
                assert_eq!(validated.batch, sent);
            }
        }
    }
}

#[test]
fn batch_over_the_limit_after_recompression_is_rejected() {
    let text = b"many words ".repeat(1000);
    let mut builder = BatchBuilder::new().compression(Compression::Zstd);
    builder.push(&NewRecord { value: Some(&text), ..record(0) }).unwrap();
    let batch = bytes(&builder);
    let rules = Rules { compression_type: Some(Compression::None), max_message_bytes: 5000, ..rules() };
    assert_eq!(rejection_with(&batch, &rules), (ErrorCode::MessageTooLarge, false));
    let uncompressed_len = validate(&batch, &Rules { max_message_bytes: 1_000_000, ..rules }).unwrap().batch.len();
    let size = i32::try_from(uncompressed_len).unwrap();
    assert!(validate(&batch, &Rules { max_message_bytes: size, ..rules }).is_ok());
    let rules = Rules { max_message_bytes: size - 1, ..rules };
    assert_eq!(
        rejection_with(&batch, &rules),
        (ErrorCode::MessageTooLarge, false),
        "the header counts towards the limit"
    );
}
