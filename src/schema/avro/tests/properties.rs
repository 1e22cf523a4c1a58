//! Property tests on random schemas and records.

use proptest::prelude::*;

use super::*;
use crate::avro::model::{Body, Type};
use crate::avro::primitive::Primitive;

/// Unnamed types. The first word is the type's name in a union.
const LEAVES: &[(&str, &str)] = &[
    ("null", ""),
    ("boolean", ""),
    ("int", ""),
    ("long", ",'z':1e-7,'a':{'y':'\\n','x':[]}"),
    ("float", ""),
    ("double", ""),
    ("bytes", ""),
    ("string", ""),
    ("int", ",'logicalType':'date'"),
    ("int", ",'logicalType':'time-millis'"),
    ("long", ",'logicalType':'timestamp-millis'"),
    ("long", ",'logicalType':'local-timestamp-nanos'"),
    ("bytes", ",'logicalType':'decimal','precision':6,'scale':3"),
];
/// Field names, symbols and strings, chosen to be confused with the JSON of other types.
const WORDS: &[&str] = &["a", "int", "map", "string", "T1", "null", "NaN", "é"];
const FLOAT_BITS: &[u64] = &[0, 0x7ff8_0000_7fc0_0000, 0x7ff8 << 48, 0xfff0_0000_0000_0000, 0x7f80_0000, u64::MAX];

/// Builds a schema and a record from a list of choices. When the choices run out, it picks the simplest options.
struct Generator {
    choices: std::vec::IntoIter<u8>,
    names: Vec<String>,
    payload: Vec<u8>,
}

impl Generator {
    fn below(&mut self, count: usize) -> usize {
        usize::from(self.choices.next().unwrap_or(0)) % count
    }

    fn bits(&mut self) -> u64 {
        u64::from_le_bytes(std::array::from_fn(|_| self.choices.next().unwrap_or(0)))
    }

    /// Returns the type's name in a union, and its JSON.
    fn branch(&mut self, depth: usize) -> (String, String) {
        let kind = self.below(if depth == 0 { 6 } else { 11 });
        let body = match kind {
            0..=3 => {
                let (name, attributes) = LEAVES[self.below(LEAVES.len())];
                return (name.to_owned(), format!("{{'type':'{name}'{attributes}}}"));
            }
            4 => "'enum','symbols':['a','NaN','null']".to_owned(),
            5 => {
                let logical = ["none", "uuid", "decimal"][self.below(3)];
                format!("'fixed','size':{},'logicalType':'{logical}','precision':38", [0, 2, 16][self.below(3)])
            }
            6 => return ("array".to_owned(), format!("{{'type':'array','items':{}}}", self.any_type(depth - 1))),
            7 => return ("map".to_owned(), format!("{{'type':'map','values':{}}}", self.any_type(depth - 1))),
            _ => {
                let first = self.below(5);
                let count = self.below(4);
                let field = |name| format!("{{'name':'{name}','type':{}}}", self.any_type(depth - 1));
                format!(
                    "'record','fields':[{}]",
                    WORDS[first..first + count].iter().map(field).collect::<Vec<_>>().join(",")
                )
            }
        };
        let name = format!("{}.T{}", ["n", "n.m"][self.below(2)], self.names.len());
        self.names.push(name.clone());
        (name.clone(), format!("{{'name':'{name}','aliases':['Y','X'],'type':{body}}}"))
    }

    fn any_type(&mut self, depth: usize) -> String {
        match self.below(6) {
            0..=2 => self.branch(depth).1,
            3 if !self.names.is_empty() => {
                let index = self.below(self.names.len());
                format!("'{}'", self.names[index])
            }
            _ => {
                let mut branches: Vec<(String, String)> = Vec::new();
                for _ in 0..=self.below(4) {
                    let known = self.names.len();
                    let branch = self.branch(depth);
                    if branches.iter().any(|(name, _)| *name == branch.0) {
                        self.names.truncate(known);
                    } else {
                        branches.push(branch);
                    }
                }
                format!("[{}]", branches.into_iter().map(|(_, text)| text).collect::<Vec<_>>().join(","))
            }
        }
    }

    fn varint(&mut self, mut zigzag: u64) {
        while zigzag >= 0x80 {
            self.payload.push(zigzag.to_le_bytes()[0] | 0x80);
            zigzag >>= 7;
        }
        self.payload.push(zigzag.to_le_bytes()[0]);
    }

    /// Picks a count or index, and writes it.
    fn count_below(&mut self, limit: usize) -> usize {
        let count = self.below(limit);
        self.varint(2 * count as u64);
        count
    }

    fn raw_bytes(&mut self, length: usize) {
        for _ in 0..length {
            let byte = [0, 0xff, self.bits().to_le_bytes()[0]][self.below(3)];
            self.payload.push(byte);
        }
    }

    fn word(&mut self, index: usize) {
        self.varint(2 * WORDS[index].len() as u64);
        self.payload.extend(WORDS[index].bytes());
    }

    fn primitive(&mut self, primitive: Primitive) {
        let bits = self.bits();
        let special = FLOAT_BITS.get(self.below(2 * FLOAT_BITS.len()));
        let shift = self.below(32);
        match primitive {
            Primitive::Null => {}
            Primitive::Boolean => self.payload.push(shift.is_multiple_of(2).into()),
            Primitive::Int => self.varint(bits >> (32 + shift)),
            Primitive::Long => self.varint(bits >> shift),
            Primitive::Float => self.payload.extend(&special.unwrap_or(&bits).to_le_bytes()[..4]),
            Primitive::Double => self.payload.extend(special.unwrap_or(&bits).to_le_bytes()),
            Primitive::Bytes => {
                let length = self.count_below(4);
                self.raw_bytes(length);
            }
            Primitive::String => self.word(shift % WORDS.len()),
        }
    }

    fn value(&mut self, schema: &AvroSchema, of: &Type) {
        match of {
            Type::Primitive(primitive, ..) => self.primitive(*primitive),
            Type::Array(items, _) | Type::Map(items, _) => {
                let first = self.below(6);
                let count = self.count_below(3);
                for index in first..first + count {
                    if matches!(of, Type::Map(..)) {
                        self.word(index);
                    }
                    self.value(schema, items);
                }
                if count > 0 {
                    self.payload.push(0);
                }
            }
            Type::Union(branches) => {
                let index = self.count_below(branches.len());
                self.value(schema, &branches[index]);
            }
            Type::Named(id) => match &schema.definition(*id).body {
                Body::Record { fields, .. } => fields.iter().for_each(|field| self.value(schema, &field.of)),
                Body::Enum { symbols, .. } => _ = self.count_below(symbols.len()),
                Body::Fixed { size, .. } => self.raw_bytes(*size),
            },
        }
    }
}

/// The text of a schema, and a record in the binary encoding.
fn schema_and_record() -> impl Strategy<Value = (String, Vec<u8>)> {
    prop::collection::vec(any::<u8>(), 0..600).prop_map(|choices| {
        let mut generator = Generator { choices: choices.into_iter(), names: Vec::new(), payload: Vec::new() };
        let text = json(&with_field(&generator.any_type(3)));
        let parsed = schema(&text);
        generator.value(&parsed, &parsed.root);
        (text, generator.payload)
    })
}

/// A position and the byte to put there.
type Mutation = (prop::sample::Index, u8);

fn mutated(mut bytes: Vec<u8>, (position, byte): Mutation) -> Vec<u8> {
    let position = position.index(bytes.len() + 1);
    bytes.splice(position..bytes.len().min(position + usize::from(byte % 3)), [byte]);
    bytes
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(400))]

    #[test]
    fn printing_is_stable_and_keeps_the_meaning((text, payload) in schema_and_record()) {
        let original = schema(&text);
        prop_assert_eq!(original.validate(), Ok(()));
        prop_assert_eq!(schema(&original.text()).normalized_text(), original.normalized_text());
        for printed in [original.text(), original.normalized_text()] {
            let reparsed = schema(&printed);
            prop_assert_eq!(reparsed.text(), printed);
            prop_assert_eq!(reparsed.incompatibilities(&original), [""; 0]);
            prop_assert_eq!(reparsed.decode(&payload), original.decode(&payload));
        }
    }

    #[test]
    fn decoding_and_encoding_reproduces_the_record((text, payload) in schema_and_record()) {
        let parsed = schema(&text);
        let decoded = parsed.decode(&payload).unwrap();
        prop_assert_eq!(parsed.encode(&decoded, None), Ok(payload), "{}", decoded);
    }

    #[test]
    fn mutated_input_fails_or_stays_consistent((text, payload) in schema_and_record(), mutation in any::<Mutation>()) {
        let original = schema(&text);
        let mutated_text = |text: &str| String::from_utf8_lossy(&mutated(text.into(), mutation)).into_owned();
        if let Ok(other) = AvroSchema::parse(&mutated_text(&text), &[]) {
            prop_assert_eq!(AvroSchema::parse(&other.text(), &[]).map(|parsed| parsed.text()), Ok(other.text()));
            let _ = (other.validate(), other.incompatibilities(&original));
        }
        if let Ok(encoded) = original.encode(&mutated_text(&original.decode(&payload).unwrap()), None) {
            prop_assert!(original.decode(&encoded).is_ok());
        }
        if let Ok(decoded) = original.decode(&mutated(payload, mutation)) {
            prop_assert!(crate::Value::parse(&decoded).is_ok());
        }
    }
}
