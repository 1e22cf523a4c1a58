//! Tests for decoding corrupt and unsupported values. The golden tests for each record's encoding are in
//! `backup/dump/golden`.

use super::*;
use crate::types::{TopicId, TopicPartition};

crate::versions! { i64; }

const TOPIC: TopicId = TopicId::from_bytes([0xaa; 16]);

fn sample() -> (Bytes, Bytes) {
    let key = Key::LogEndOffset(TopicPartition { topic_id: TOPIC, partition: 3 });
    let value = encode(&key.encode(), key.record_type(), 1, Lsn(5), &6i64);
    (key.encode(), value)
}

#[test]
fn any_bit_flip_or_truncation_is_detected() {
    let (key, value) = sample();
    for bit in 0..value.len() * 8 {
        let mut bad = value.to_vec();
        bad[bit / 8] ^= 1 << (bit % 8);
        let error = decode(&key, &bad).unwrap_err();
        assert!(matches!(error, EnvelopeError::Corrupt { .. }), "{error}");
    }
    for len in 0..value.len() {
        assert!(matches!(decode(&key, &value[..len]), Err(EnvelopeError::Corrupt { .. })));
    }
}

#[test]
fn value_under_the_wrong_key_is_detected() {
    let (_, value) = sample();
    let other = Key::LogEndOffset(TopicPartition { topic_id: TOPIC, partition: 4 });
    let error = decode(&other.encode(), &value).unwrap_err();
    let text = "the stored value of HeadEnd(qqqqqqqqqqqqqqqqqqqqqg-4) is corrupt: checksum mismatch. Restore the data \
     directory from a backup";
    assert_eq!(error.to_string(), text);
}

#[test]
fn value_of_the_wrong_record_type_is_rejected() {
    let key = Key::ProducerIds.encode();
    let value = encode(&key, 17, 1, Lsn(1), &());
    assert!(matches!(decode(&key, &value), Err(EnvelopeError::WrongType { expected: 133, got: 17, .. })));
}

/// Changes one byte and recomputes the checksum, to simulate a value written by another version.
fn forge(key: &[u8], value: &[u8], at: usize, byte: u8) -> Vec<u8> {
    let mut forged = value[..value.len() - CRC_BYTES].to_vec();
    forged[at] = byte;
    let crc = checksum(key, &forged);
    forged.extend(crc.to_be_bytes());
    forged
}

#[test]
fn value_from_a_newer_version_is_rejected_with_advice() {
    let (key, value) = sample();
    for (at, field) in [(4, "codec"), (5, "flags")] {
        let forged = forge(&key, &value, at, 9);
        let EnvelopeError::Newer { field: actual, got: 9, .. } = decode(&key, &forged).unwrap_err() else { panic!() };
        assert_eq!(actual, field);
    }
    let forged = forge(&key, &value, 3, 2);
    let error = decode(&key, &forged).unwrap().value::<i64>().unwrap_err();
    let text = "the stored value of HeadEnd(qqqqqqqqqqqqqqqqqqqqqg-3) has version 2, which this version of Streamkeeper \
     does not support; use the version that wrote it, or a later one";
    assert_eq!(error.to_string(), text);
}

#[test]
fn payload_that_does_not_match_the_struct_is_an_error() {
    let (key, value) = sample();
    let envelope = decode(&key, &value).unwrap();
    let longer = envelope.decode::<(i64, u8)>().unwrap_err();
    let shorter = envelope.decode::<i32>().unwrap_err();
    for error in [longer, shorter] {
        assert!(matches!(error, EnvelopeError::Corrupt { .. }), "{error}");
    }
    // A bogus length prefix does not cause a large allocation.
    let huge = encode(&key, 135, 1, Lsn(1), &u64::MAX);
    let error = decode(&key, &huge).unwrap().decode::<Vec<u64>>().unwrap_err();
    assert!(matches!(error, EnvelopeError::Corrupt { .. }), "{error}");
}
