//! The JSON of a record that was decoded with a limit on memory.

/// A decoder escapes a long string in pieces of this size, and checks its limit after each.
pub(super) const PIECE_BYTES: usize = 4096;

/// A record as compact JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecodedRecord {
    pub json: String,
    /// Whether decoding stopped at the limit. Then `json` is only the start, possibly empty, and the rest of the record
    /// has not been checked.
    pub is_truncated: bool,
    /// Whether a Protobuf record has fields that the schema lacks. `json` omits them.
    pub has_unknown_fields: bool,
    /// One character for each number in `json`, up to the last Avro decimal: `1` for a decimal, and otherwise `0`.
    pub decimal_mask: String,
}

impl DecodedRecord {
    pub(super) fn whole(json: String) -> Self {
        Self { json, is_truncated: false, has_unknown_fields: false, decimal_mask: String::new() }
    }

    /// Keeps at most `bytes_max` of the start of a record's JSON.
    pub(super) fn truncated(mut json: String, bytes_max: usize) -> Self {
        json.truncate(json.floor_char_boundary(bytes_max));
        Self { is_truncated: true, ..Self::whole(json) }
    }
}

/// Splits `text` into pieces of at most [`PIECE_BYTES`].
pub(super) fn pieces(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        if text.is_empty() {
            return None;
        }
        let (piece, rest) = text.split_at(text.floor_char_boundary(PIECE_BYTES));
        text = rest;
        Some(piece)
    })
}

#[cfg(test)]
mod tests {
    use streamkeeper_batch::schema::SchemaType;

    use crate::Schema;

    const LIMIT: usize = 64 * 1024;
    const COUNT: usize = 100_000;
    /// `COUNT` as an Avro long, and as a Protobuf varint.
    const AVRO_COUNT: &[u8] = b"\xc0\x9a\x0c";
    const PROTOBUF_COUNT: &[u8] = b"\xa0\x8d\x06";

    /// Checks that a record that is far too large for the limit decodes to a prefix of its JSON, in little memory.
    fn check(schema_type: SchemaType, text: &str, parts: &[&[u8]]) {
        let schema = Schema::parse(schema_type, text, &[]).unwrap();
        let payload = parts.concat();
        let whole = schema.decode(&payload).unwrap();
        let mut decoded = None;
        let allocated = allocation_counter::measure(|| decoded = schema.decode_within(&payload, LIMIT).ok());
        let decoded = decoded.unwrap();
        assert!(decoded.is_truncated && decoded.json.len() <= LIMIT && whole.starts_with(&decoded.json), "{text}");
        // A buffer that grows holds its old and its new allocation for a moment.
        assert!(allocated.bytes_max < 4 * LIMIT as u64, "{text}: {} bytes", allocated.bytes_max);
    }

    #[test]
    fn avro_is_decoded_within_the_limit() {
        let control = vec![1; COUNT];
        check(SchemaType::Avro, r#"{"type":"array","items":"null"}"#, &[AVRO_COUNT, &[0]]);
        check(SchemaType::Avro, r#""string""#, &[AVRO_COUNT, &control]);
        check(SchemaType::Avro, r#""bytes""#, &[&control]);
        check(SchemaType::Avro, r#"{"type":"map","values":"null"}"#, &[&[2], AVRO_COUNT, &control, &[0]]);
    }

    #[test]
    fn protobuf_is_decoded_within_the_limit() {
        let text = "syntax = 'proto3'; message M { string s = 1; bytes b = 2; repeated bool flags = 3; \
                    map<string, bool> m = 4; }";
        let control = vec![1; COUNT];
        let unknown_fields = (2048..100_000_u32).flat_map(|number| {
            let [low, middle, high, _] =
                [0, 7, 14, 21].map(|shift| u8::try_from(((number << 3) >> shift) & 0x7f).unwrap());
            [low | 0x80, middle | 0x80, high, 0]
        });
        let short_entries = (0..1500_u32).flat_map(|key| format!("\x22\x06\x0a\x04{key:04}").into_bytes());
        for body in [
            [b"\x0a", PROTOBUF_COUNT, &control].concat(),
            [b"\x12", PROTOBUF_COUNT, &control].concat(),
            [b"\x1a", PROTOBUF_COUNT, &control].concat(),
            b"\x18\x01".repeat(COUNT),
            [b"\x22\xa4\x8d\x06\x0a", PROTOBUF_COUNT, &control].concat(),
            short_entries.collect(),
            unknown_fields.collect(),
        ] {
            check(SchemaType::Protobuf, text, &[&[0], &body]);
        }
    }

    #[test]
    fn json_is_decoded_within_the_limit() {
        check(SchemaType::Json, "{}", &[b"[", &b"\"\xc3\xa9\", ".repeat(COUNT), b"1]"]);
    }
}
