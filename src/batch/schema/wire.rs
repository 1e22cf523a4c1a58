//! The framing that Confluent's serializers put around a record: which schema wrote it, and where its payload starts.

use std::borrow::Cow;
use std::fmt;

use uuid::Uuid;

use super::SchemaType;

/// The headers that name the schema of a record's key and value, if the serializer is configured to use headers.
pub const KEY_HEADER: &str = "__key_schema_id";
pub const VALUE_HEADER: &str = "__value_schema_id";

const ID_MAGIC: u8 = 0;
const GUID_MAGIC: u8 = 1;

/// Identifies the schema of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaKey {
    Id(i32),
    Guid(Uuid),
}

impl fmt::Display for SchemaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Guid(guid) => guid.fmt(f),
        }
    }
}

/// Splits a key or value into its schema and the payload for `Schema::decode`. `header` is the value of the record's
/// last `KEY_HEADER` or `VALUE_HEADER`. Returns `None` if the data is not framed.
pub fn split<'a>(data: &'a [u8], header: Option<&[u8]>) -> Option<(SchemaKey, Cow<'a, [u8]>)> {
    match header.and_then(split_prefix) {
        Some((key, [])) => Some((key, Cow::Borrowed(data))),
        // The rest of the header is the Protobuf message indexes.
        Some((key, indexes)) => Some((key, Cow::Owned([indexes, data].concat()))),
        None => split_prefix(data).map(|(key, payload)| (key, Cow::Borrowed(payload))),
    }
}

/// Whether `len` bytes that look framed could instead be a big-endian long. A long usually starts with a zero byte, so
/// it reads as `ID_MAGIC`, a schema id and three bytes of payload. `header` is the same as for [`split`].
pub fn may_be_long(len: usize, header: Option<&[u8]>) -> bool {
    len == size_of::<i64>() && header.is_none()
}

fn split_prefix(data: &[u8]) -> Option<(SchemaKey, &[u8])> {
    match data.split_first()? {
        (&ID_MAGIC, rest) => {
            let (id, payload) = rest.split_first_chunk()?;
            Some((SchemaKey::Id(i32::from_be_bytes(*id)), payload))
        }
        (&GUID_MAGIC, rest) => {
            let (guid, payload) = rest.split_first_chunk()?;
            Some((SchemaKey::Guid(Uuid::from_bytes(*guid)), payload))
        }
        _ => None,
    }
}

/// Prefixes the result of `Schema::encode` with the schema's id.
pub fn frame(id: i32, payload: &[u8]) -> Vec<u8> {
    [&[ID_MAGIC][..], &id.to_be_bytes(), payload].concat()
}

/// Splits the result of `Schema::encode` into the value of a `KEY_HEADER` or `VALUE_HEADER` and the record's data.
pub fn header(guid: Uuid, schema_type: SchemaType, payload: &[u8]) -> (Vec<u8>, &[u8]) {
    let indexes_len = if schema_type == SchemaType::Protobuf { message_indexes_len(payload) } else { 0 };
    let (indexes, data) = payload.split_at(indexes_len);
    ([&[GUID_MAGIC][..], guid.as_bytes(), indexes].concat(), data)
}

/// The length of a Protobuf payload's message indexes: a count and that many indexes, all zigzag varints.
fn message_indexes_len(payload: &[u8]) -> usize {
    let mut varints = payload.split_inclusive(|byte| byte & 0x80 == 0);
    let count = varints.next().unwrap_or_default();
    let zigzag = count.iter().rev().fold(0, |value: usize, byte| value << 7 | usize::from(byte & 0x7f));
    count.len() + varints.take(zigzag / 2).map(<[u8]>::len).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schema_is_named_by_the_prefix_or_by_a_header() {
        let framed = frame(258, b"abc");
        assert_eq!(framed, b"\0\0\0\x01\x02abc");
        assert_eq!(split(&framed, None), Some((SchemaKey::Id(258), b"abc"[..].into())));

        let header = [&[GUID_MAGIC][..], &[7; 16], &[2, 4]].concat();
        let guid = SchemaKey::Guid(Uuid::from_bytes([7; 16]));
        assert_eq!(split(b"abc", Some(&header)), Some((guid, b"\x02\x04abc"[..].into())));
    }

    #[test]
    fn header_has_the_protobuf_message_indexes() {
        let payload = b"\x04\x02\x80\x01abc";
        for (schema_type, expected) in [(SchemaType::Protobuf, &b"abc"[..]), (SchemaType::Avro, payload)] {
            let (header, data) = header(Uuid::nil(), schema_type, payload);
            assert_eq!(data, expected);
            assert_eq!(split(data, Some(&header)), Some((SchemaKey::Guid(Uuid::nil()), payload[..].into())));
        }
    }

    #[test]
    fn other_data_is_not_framed() {
        for data in [&b""[..], b"\0\0\0\x01", b"\x01short", b"{\"id\":1}"] {
            assert_eq!(split(data, None), None);
        }
    }
}
