//! Fuzzes the schema languages: their parsers, printers, compatibility checks and record codecs.

use streamkeeper::schema::{Schema, SchemaType};

/// Separates the parts of an input.
pub const SEPARATOR: &str = "\n====\n";

/// The input is two schemas and a record, which is tried both as JSON and in serialized form. Returns whether the
/// first schema is valid in any language.
pub fn schemas_and_record(input: &[u8]) -> bool {
    let parts = super::server::split(input, SEPARATOR.as_bytes());
    let part = |index: usize| parts.get(index).copied().unwrap_or_default();
    let mut is_valid = false;
    for schema_type in SchemaType::ALL {
        let parse = |text: &[u8]| Schema::parse(schema_type, &String::from_utf8_lossy(text), &[]);
        let Ok(schema) = parse(part(0)) else { continue };
        is_valid = true;
        let _ = (schema.validate(), schema.formatted("serialized"), schema.formatted("resolved"));
        for text in [schema.text(), schema.normalized_text()] {
            let stored = parse(text.as_bytes()).unwrap_or_else(|error| panic!("{text} does not parse: {error}"));
            assert_eq!(parse(stored.text().as_bytes()).map(|again| again.text()), Ok(stored.text()));
        }
        if let Ok(other) = parse(part(1)) {
            let _ = (schema.incompatibilities(&other), other.incompatibilities(&schema));
        }
        let _ = schema.decode(part(2));
        if let Ok(mut payload) = schema.encode(&String::from_utf8_lossy(part(2)), None) {
            schema.decode(&payload).expect("an encoded record can be decoded");
            // The mutations of a JSON record also vary its serialized form.
            if let Some(index) = input.len().checked_rem(payload.len()) {
                payload[index] = input.iter().fold(0, |sum, byte| sum.wrapping_add(*byte));
                let _ = schema.decode(&payload);
            }
        }
    }
    is_valid
}
