//! Multi-puts: journal items that set many keys with a common prefix, such as a group's offsets of one topic.
//!
//! The prefix and the value header are stored once, and the frame's checksum covers the values. The complete keys and
//! envelopes are built only for a checkpoint or during recovery, and only for the latest value of each key.

/// The size of a value's key suffix and length.
const VALUE_HEADER_BYTES: usize = 8;

/// Values of one record type, whose keys differ only in their last four bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MultiPut {
    /// The keys without their last four bytes.
    pub prefix: Box<[u8]>,
    pub record_type: u8,
    /// The version of the payloads' struct.
    pub version: u16,
    /// The key suffix (4), length (4) and payload of each value.
    values: Vec<u8>,
}

impl MultiPut {
    /// Creates a multi-put without values, with capacity for `count` payloads of `payload_bytes` each.
    pub fn with_capacity(prefix: &[u8], record_type: u8, version: u16, count: usize, payload_bytes: usize) -> Self {
        let values = Vec::with_capacity(count * (VALUE_HEADER_BYTES + payload_bytes));
        Self { prefix: prefix.into(), record_type, version, values }
    }

    /// Returns `None` if `values` does not consist of complete values.
    pub(super) fn decode(prefix: &[u8], record_type: u8, version: u16, values: &[u8]) -> Option<Self> {
        let mut rest = values;
        while !rest.is_empty() {
            take_value(&mut rest)?;
        }
        Some(Self { prefix: prefix.into(), record_type, version, values: values.to_vec() })
    }

    /// Adds the value of the key that ends with `suffix`.
    pub fn push(&mut self, suffix: [u8; 4], payload: &[u8]) {
        let len = u32::try_from(payload.len()).expect("a value fits in one request");
        self.values.extend_from_slice(&suffix);
        self.values.extend_from_slice(&len.to_be_bytes());
        self.values.extend_from_slice(payload);
    }

    /// The key suffix and the payload of each value, in order.
    pub fn values(&self) -> impl Iterator<Item = ([u8; 4], &[u8])> {
        let mut rest = self.values.as_slice();
        std::iter::from_fn(move || take_value(&mut rest))
    }

    pub fn encoded_values(&self) -> &[u8] {
        &self.values
    }
}

fn take_value<'a>(bytes: &mut &'a [u8]) -> Option<([u8; 4], &'a [u8])> {
    let (suffix, rest) = bytes.split_first_chunk()?;
    let (len, rest) = rest.split_first_chunk()?;
    let (payload, rest) = rest.split_at_checked(u32::from_be_bytes(*len) as usize)?;
    *bytes = rest;
    Some((*suffix, payload))
}
