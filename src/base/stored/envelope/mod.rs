//! The on-disk encoding of a value: a header (record type, version, LSN), the payload and a checksum.
//!
//! The checksum also covers the key, so a value stored under the wrong key is detected. The payload is a struct from
//! one of the `records.rs` files, in bincode's fixed-width encoding. No other file uses bincode. bincode cannot read a
//! struct that has gained fields, so each version of a value has its own struct ([`super::versions`]). The header's
//! codec byte allows another encoding to be added later.

#[cfg(test)]
mod tests;

use bincode::Options;
use bytes::{BufMut, Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::versions::{self, Encoded, Versioned};
use crate::stored::Key;
use crate::types::Lsn;

const MAGIC: u8 = 0xe5;
/// The codec id for bincode 1.3 with fixed-width little-endian integers and no trailing bytes.
const BINCODE: u8 = 1;
const HEADER_BYTES: usize = 18;
const CRC_BYTES: usize = 4;

/// A parsed value whose checksum has been verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Envelope<'a> {
    key: &'a [u8],
    /// The record type, from the table in [`super::keys`].
    pub record_type: u8,
    /// The version of the payload struct.
    pub version: u16,
    /// The LSN of the journal entry that wrote the value.
    pub lsn: Lsn,
    /// The serialized struct.
    pub payload: &'a [u8],
}

/// An error decoding a value. `key` is the human-readable form of its key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EnvelopeError {
    /// The bytes differ from those that were written.
    #[error("the stored value of {key} is corrupt: {reason}. Restore the data directory from a backup")]
    Corrupt { key: String, reason: &'static str },
    /// The value was written by a newer version of Streamkeeper.
    #[error(
        "the stored value of {key} has {field} {got}, which this version of Streamkeeper does not support; use \
         the version that wrote it, or a later one"
    )]
    Newer { key: String, field: &'static str, got: u16 },
    /// The record type does not match the key.
    #[error(
        "the stored value of {key} has record type {got} instead of {expected}. Restore the data directory from \
         a backup"
    )]
    WrongType { key: String, expected: u8, got: u8 },
}

fn codec() -> impl Options {
    bincode::DefaultOptions::new().with_fixint_encoding()
}

fn checksum(key: &[u8], envelope: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(key), envelope)
}

/// Encodes a value to be stored under `key`.
pub fn encode<T: Serialize>(key: &[u8], record_type: u8, version: u16, lsn: Lsn, value: &T) -> Bytes {
    let (_key, envelope) = encode_after_key(&mut BytesMut::from(key), record_type, version, lsn, value);
    envelope
}

/// Appends a value to `out`, which must contain only the encoded key. Returns the key and the value, which share
/// `out`'s allocation.
pub fn encode_after_key<T: Serialize>(
    out: &mut BytesMut,
    record_type: u8,
    version: u16,
    lsn: Lsn,
    value: &T,
) -> (Bytes, Bytes) {
    let key_len = out.len();
    let payload_bytes = payload_bytes(value);
    put_header(out, record_type, version, lsn, payload_bytes);
    let start = out.len();
    out.resize(start + payload_bytes, 0);
    let (_, payload) = out.split_at_mut(start);
    codec().serialize_into(payload, value).expect("the buffer has the measured size");
    let crc = crc32c::crc32c(out);
    out.extend_from_slice(&crc.to_be_bytes());
    (out.split_to(key_len).freeze(), out.split().freeze())
}

/// The length of a value once it is encoded.
pub fn encoded_bytes<T: Serialize>(value: &T) -> usize {
    HEADER_BYTES + payload_bytes(value) + CRC_BYTES
}

fn payload_bytes<T: Serialize>(value: &T) -> usize {
    let bytes = codec().serialized_size(value).expect("a record has a known length");
    usize::try_from(bytes).expect("a record fits in memory")
}

/// Appends a value's payload to `out`. [`wrap`] can complete it later.
pub fn encode_payload<T: Serialize>(out: &mut Vec<u8>, value: &T) {
    codec().serialize_into(out, value).expect("a record can be serialized");
}

/// Returns the value to be stored under `key`, given its payload.
pub fn wrap(key: &[u8], record_type: u8, version: u16, lsn: Lsn, payload: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(HEADER_BYTES + payload.len() + CRC_BYTES);
    put_header(&mut out, record_type, version, lsn, payload.len());
    out.extend_from_slice(payload);
    out.put_u32(checksum(key, &out));
    out
}

fn put_header(out: &mut impl BufMut, record_type: u8, version: u16, lsn: Lsn, payload_bytes: usize) {
    let [v0, v1] = version.to_be_bytes();
    out.put_slice(&[MAGIC, record_type, v0, v1, BINCODE, 0]);
    out.put_u64(lsn.0);
    out.put_u32(u32::try_from(payload_bytes).expect("a record fits in one request, so it is below 4 GiB"));
}

/// Parses and verifies the value stored under `key`.
pub fn decode<'a>(key: &'a [u8], bytes: &'a [u8]) -> Result<Envelope<'a>, EnvelopeError> {
    let expected_type = Key::decode(key).ok().map(|key| key.record_type());
    decode_as(expected_type, key, bytes)
}

/// Parses and verifies the value stored under `key`, without decoding the key. If `expected` is given, the value must
/// have that record type.
pub fn decode_as<'a>(expected: Option<u8>, key: &'a [u8], bytes: &'a [u8]) -> Result<Envelope<'a>, EnvelopeError> {
    let corrupt = |reason| EnvelopeError::Corrupt { key: Key::describe(key), reason };
    let newer = |field, got| EnvelopeError::Newer { key: Key::describe(key), field, got };
    let (checked, crc) = bytes.split_last_chunk::<CRC_BYTES>().ok_or_else(|| corrupt("it is too short"))?;
    if u32::from_be_bytes(*crc) != checksum(key, checked) {
        return Err(corrupt("checksum mismatch"));
    }

    let (header, payload) = checked.split_first_chunk::<HEADER_BYTES>().ok_or_else(|| corrupt("it is too short"))?;
    let [magic, record_type, v0, v1, codec, flags, lsn @ .., l0, l1, l2, l3] = *header;
    if magic != MAGIC {
        return Err(corrupt("invalid magic byte"));
    }
    if codec != BINCODE {
        return Err(newer("codec", u16::from(codec)));
    }
    if flags != 0 {
        return Err(newer("flags", u16::from(flags)));
    }
    if usize::try_from(u32::from_be_bytes([l0, l1, l2, l3])) != Ok(payload.len()) {
        return Err(corrupt("payload length mismatch"));
    }

    if let Some(expected) = expected
        && expected != record_type
    {
        return Err(EnvelopeError::WrongType { key: Key::describe(key), expected, got: record_type });
    }

    let version = u16::from_be_bytes([v0, v1]);
    let lsn = Lsn(u64::from_be_bytes(lsn));
    Ok(Envelope { key, record_type, version, lsn, payload })
}

impl Envelope<'_> {
    /// The value, converted to `T` if it was written in an earlier version.
    pub fn value<T: Versioned>(&self) -> Result<T, EnvelopeError> {
        versions::read(self)
    }
}

impl Encoded for &Envelope<'_> {
    type Error = EnvelopeError;

    fn version(&self) -> u16 {
        self.version
    }

    fn decode<T: DeserializeOwned>(self) -> Result<T, EnvelopeError> {
        let limit = self.payload.len() as u64;
        codec().with_limit(limit).deserialize(self.payload).map_err(|_| EnvelopeError::Corrupt {
            key: Key::describe(self.key),
            reason: "the payload does not match its version",
        })
    }

    fn unknown_version(self) -> EnvelopeError {
        EnvelopeError::Newer { key: Key::describe(self.key), field: "version", got: self.version }
    }
}
