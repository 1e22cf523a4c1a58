//! Converts a serialized message to Protobuf's JSON mapping.
//!
//! This reads the wire format directly. A `DynamicMessage` can take 200 times the memory of its encoding, and its JSON
//! output orders maps randomly, fails on an `Any` of an unknown type and follows nested `Any` values without limit.

use std::collections::BTreeMap;
use std::fmt::{Display, Write};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::prost_types::{Duration, Timestamp};
use prost_reflect::{Kind, MessageDescriptor};

use super::{Result, SchemaError, camel_case, fail};
use crate::DECODED_BYTES_MAX;
use crate::decoded::{DecodedRecord, PIECE_BYTES, pieces};
use crate::json_string::{HexCase, push_escaped, push_string};

/// Maximum nesting depth of messages, as in Protobuf's own libraries.
pub(super) const MESSAGE_DEPTH_MAX: usize = 100;
/// The seconds of the years 1 to 9999.
const TIMESTAMP_SECONDS: std::ops::RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;
const DURATION_SECONDS_MAX: u64 = 315_576_000_000;
const NANOS_PER_SECOND: u32 = 1_000_000_000;
/// The memory that [`Fields`] takes for each value, and in addition for each field number.
const VALUE_BYTES: usize = 32;
const NUMBER_BYTES: usize = 128;
/// The memory that ordering a map takes for each entry, in addition to its key.
const MAP_ENTRY_BYTES: usize = 160;

// The numbers of the fields in a map entry and in the well-known types.
const MAP_KEY: u32 = 1;
const MAP_VALUE: u32 = 2;
const ANY_TYPE_URL: u32 = 1;
const ANY_VALUE: u32 = 2;
const SECONDS: u32 = 1;
const NANOS: u32 = 2;
/// The only field of a wrapper, a `Struct`, a `ListValue` or a `FieldMask`.
const ONLY_FIELD: u32 = 1;
/// No field has this number.
const NO_FIELD: u32 = 0;

pub(super) fn to_json(message: &MessageDescriptor, payload: &[u8], bytes_max: usize) -> Result<DecodedRecord> {
    let mut decoder = Decoder { bytes_max, ..Decoder::default() };
    match decoder.message(message, &[Wire::Bytes(payload)]) {
        Ok(()) => {
            Ok(DecodedRecord { has_unknown_fields: decoder.has_unknown_fields, ..DecodedRecord::whole(decoder.json) })
        }
        Err(_) if decoder.is_full() => Ok(DecodedRecord::truncated(decoder.json, bytes_max)),
        Err(error) => fail(format!("{}: {error}", decoder.locate(message))),
    }
}

/// One value on the wire.
#[derive(Clone, Copy)]
enum Wire<'a> {
    Varint(u64),
    Fixed32(u32),
    Fixed64(u64),
    Bytes(&'a [u8]),
    /// The fields of a group, with its end marker.
    Group(&'a [u8]),
}

impl<'a> Wire<'a> {
    fn read(wire_type: WireType, number: u32, input: &mut &'a [u8]) -> Option<Self> {
        match wire_type {
            WireType::Varint => decode_varint(input).ok().map(Self::Varint),
            WireType::ThirtyTwoBit => {
                let bytes = input.split_off(..4)?;
                Some(Self::Fixed32(u32::from_le_bytes(bytes.try_into().ok()?)))
            }
            WireType::SixtyFourBit => {
                let bytes = input.split_off(..8)?;
                Some(Self::Fixed64(u64::from_le_bytes(bytes.try_into().ok()?)))
            }
            WireType::LengthDelimited => {
                let length = decode_varint(input).ok()?;
                let length = usize::try_from(length).ok()?;
                input.split_off(..length).map(Self::Bytes)
            }
            WireType::StartGroup => {
                let start = *input;
                skip_field(wire_type, number, input, DecodeContext::default()).ok()?;
                start.get(..start.len() - input.len()).map(Self::Group)
            }
            WireType::EndGroup => None,
        }
    }

    /// The value of a field that is absent.
    fn default(kind: &Kind) -> Self {
        match kind.wire_type() {
            WireType::Varint => Self::Varint(0),
            WireType::ThirtyTwoBit => Self::Fixed32(0),
            WireType::SixtyFourBit => Self::Fixed64(0),
            _ => Self::Bytes(&[]),
        }
    }
}

/// The values of a message by field number, in the order of the wire.
struct Fields<'a>(BTreeMap<u32, Vec<Wire<'a>>>);

impl<'a> Fields<'a> {
    /// Reads a message by merging its occurrences, `parts`. If several fields of a oneof are present, the last wins.
    /// `hold` is called with the memory that each stored value takes.
    fn read(
        descriptor: &MessageDescriptor,
        parts: &[Wire<'a>],
        mut hold: impl FnMut(usize) -> Result<()>,
    ) -> Result<Self> {
        let malformed = || SchemaError("the message is truncated or malformed".to_owned());
        let mut fields = BTreeMap::<_, Vec<_>>::new();
        let mut chosen = BTreeMap::new();
        for part in parts {
            let (Wire::Bytes(mut input) | Wire::Group(mut input)) = *part else { return mismatch(&"a message") };
            while !input.is_empty() {
                let (number, wire_type) = decode_key(&mut input).map_err(|_| malformed())?;
                if wire_type == WireType::EndGroup && matches!(part, Wire::Group(_)) {
                    break;
                }
                let value = Wire::read(wire_type, number, &mut input).ok_or_else(malformed)?;
                let field = descriptor.get_field(number);
                if let Some(oneof) = field.as_ref().and_then(|field| field.field_descriptor_proto().oneof_index) {
                    let replaced = chosen.insert(oneof, number);
                    if let Some(previous) = replaced
                        && previous != number
                    {
                        fields.remove(&previous);
                    }
                }
                let values = fields.entry(number).or_default();
                hold(if values.is_empty() { NUMBER_BYTES + VALUE_BYTES } else { VALUE_BYTES })?;
                values.push(value);
            }
        }
        Ok(Self(fields))
    }

    fn get(&self, number: u32) -> &[Wire<'a>] {
        self.0.get(&number).map_or(&[], Vec::as_slice)
    }

    fn bytes(&self, number: u32) -> &'a [u8] {
        if let Some(Wire::Bytes(bytes)) = self.get(number).last() { bytes } else { &[] }
    }

    fn integer(&self, number: u32) -> i64 {
        if let Some(Wire::Varint(value)) = self.get(number).last() { value.cast_signed() } else { 0 }
    }
}

#[derive(Default)]
struct Decoder {
    json: String,
    /// The memory of the [`Fields`] and maps around the current value. It is not reset after an error.
    held_bytes: usize,
    /// The limit on `json` and `held_bytes` together.
    bytes_max: usize,
    /// The numbers of the fields around the current value. After an error, they locate that error.
    path: Vec<u32>,
    depth: usize,
    /// Counted to limit the decoding time, because an absent field takes time but may produce no output.
    fields_visited: usize,
    has_unknown_fields: bool,
}

impl Decoder {
    /// The name of the field at `path`, as far as the schema tells.
    fn locate(&self, root: &MessageDescriptor) -> String {
        let mut name = root.full_name().to_owned();
        let mut kind = Kind::Message(root.clone());
        for &number in &self.path {
            let Some(field) = kind.as_message().and_then(|message| message.get_field(number)) else { break };
            name.extend([".", field.name()]);
            kind = field.kind();
        }
        name
    }

    fn message(&mut self, descriptor: &MessageDescriptor, parts: &[Wire<'_>]) -> Result<()> {
        let held_before = self.held_bytes;
        let fields = self.enter(descriptor, parts)?;
        let is_written = self.well_known(descriptor, &fields)?;
        if !is_written {
            self.json.push('{');
            self.members(descriptor, &fields)?;
            self.json.push('}');
        }
        self.check_size()?;
        self.depth -= 1;
        self.held_bytes = held_before;
        Ok(())
    }

    fn enter<'a>(&mut self, descriptor: &MessageDescriptor, parts: &[Wire<'a>]) -> Result<Fields<'a>> {
        self.depth += 1;
        self.fields_visited += descriptor.fields().len() + descriptor.extensions().len();
        if self.depth > MESSAGE_DEPTH_MAX {
            return fail(format!("messages are nested more than {MESSAGE_DEPTH_MAX} levels deep"));
        }
        self.check_size()?;
        Fields::read(descriptor, parts, |bytes| self.hold(bytes))
    }

    fn hold(&mut self, bytes: usize) -> Result<()> {
        self.held_bytes += bytes;
        self.check_size()
    }

    fn is_full(&self) -> bool {
        self.json.len() + self.held_bytes > self.bytes_max
    }

    fn check_size(&self) -> Result<()> {
        if self.is_full() {
            return fail("the record is too large");
        }
        if self.fields_visited > DECODED_BYTES_MAX {
            return fail(format!("the record decodes to more than {DECODED_BYTES_MAX} fields"));
        }
        Ok(())
    }

    /// Writes a string, with a replacement character for each invalid UTF-8 sequence.
    fn string(&mut self, bytes: &[u8]) -> Result<()> {
        self.json.push('"');
        for chunk in bytes.utf8_chunks() {
            let replacement = if chunk.invalid().is_empty() { "" } else { "\u{fffd}" };
            for piece in pieces(chunk.valid()).chain(pieces(replacement)) {
                push_escaped(&mut self.json, piece, HexCase::Lower);
                self.check_size()?;
            }
        }
        self.json.push('"');
        self.check_size()
    }

    fn base64(&mut self, bytes: &[u8]) -> Result<()> {
        self.json.push('"');
        // Only a multiple of three bytes is encoded without padding.
        for piece in bytes.chunks(3 * PIECE_BYTES) {
            BASE64_STANDARD.encode_string(piece, &mut self.json);
            self.check_size()?;
        }
        self.json.push('"');
        self.check_size()
    }

    fn separate(&mut self) {
        if !self.json.ends_with(['{', '[']) {
            self.json.push(',');
        }
    }

    fn key(&mut self, key: &str) {
        self.separate();
        push_string(&mut self.json, key, HexCase::Lower);
        self.json.push(':');
    }

    /// Writes the fields that are present, and those that cannot be absent, such as numbers in proto3.
    fn members(&mut self, descriptor: &MessageDescriptor, fields: &Fields<'_>) -> Result<()> {
        let is_unknown =
            |number: &u32| descriptor.get_field(*number).is_none() && descriptor.get_extension(*number).is_none();
        self.has_unknown_fields = self.has_unknown_fields || fields.0.keys().any(is_unknown);
        for field in descriptor.fields() {
            let values = fields.get(field.number());
            if !values.is_empty() || !field.supports_presence() {
                self.key(field.json_name());
                self.field(descriptor, field.number(), fields)?;
            }
        }
        for extension in descriptor.extensions().filter(|extension| fields.0.contains_key(&extension.number())) {
            self.key(extension.json_name());
            let is_repeated = extension.is_list() || extension.is_map();
            self.value(&extension.kind(), is_repeated, fields.get(extension.number()))?;
        }
        Ok(())
    }

    fn field(&mut self, descriptor: &MessageDescriptor, number: u32, fields: &Fields<'_>) -> Result<()> {
        let Some(field) = descriptor.get_field(number) else {
            return fail(format!("{} lacks its standard field {number}", descriptor.full_name()));
        };
        self.path.push(number);
        self.value(&field.kind(), field.is_list() || field.is_map(), fields.get(number))?;
        self.path.pop();
        Ok(())
    }

    fn value(&mut self, kind: &Kind, is_repeated: bool, values: &[Wire<'_>]) -> Result<()> {
        match kind {
            Kind::Message(entry) if is_repeated && entry.is_map_entry() => self.map(entry, values),
            _ if is_repeated => self.list(kind, values),
            Kind::Message(message) => self.message(message, values),
            _ => self.scalar(kind, values.last().copied().unwrap_or(Wire::default(kind))),
        }
    }

    fn list(&mut self, kind: &Kind, values: &[Wire<'_>]) -> Result<()> {
        self.json.push('[');
        for &value in values {
            match (kind, value) {
                (Kind::Message(message), _) => {
                    self.separate();
                    self.message(message, &[value])?;
                }
                (_, Wire::Bytes(mut packed)) if kind.wire_type() != WireType::LengthDelimited => {
                    while !packed.is_empty() {
                        let Some(item) = Wire::read(kind.wire_type(), NO_FIELD, &mut packed) else {
                            return mismatch(&"a packed list");
                        };
                        self.separate();
                        self.scalar(kind, item)?;
                    }
                }
                _ => {
                    self.separate();
                    self.scalar(kind, value)?;
                }
            }
        }
        self.json.push(']');
        Ok(())
    }

    /// Writes a map in the order of the wire. Of entries with the same key, the last counts.
    fn map(&mut self, entry: &MessageDescriptor, values: &[Wire<'_>]) -> Result<()> {
        let held_before = self.held_bytes;
        let mut last = BTreeMap::new();
        for (position, &value) in values.iter().enumerate() {
            let start = self.json.len();
            let written = self.entry_field(entry, MAP_KEY, value);
            // `entry_field` appended the key to `json`, but entries are written only in the second loop. Take the key
            // out again, even after an error.
            let key = self.json.split_off(start);
            self.hold(key.len())?;
            written?;
            self.hold(MAP_ENTRY_BYTES)?;
            last.insert(key, (position, value));
        }

        let mut entries: Vec<_> = last.into_iter().collect();
        entries.sort_by_key(|&(_, (position, _))| position);
        self.json.push('{');
        for (key, (_, value)) in entries {
            self.separate();
            let quote = if key.starts_with('"') { "" } else { "\"" };
            self.json.extend([quote, &key, quote, ":"]);
            self.entry_field(entry, MAP_VALUE, value)?;
        }
        self.json.push('}');
        self.held_bytes = held_before;
        Ok(())
    }

    /// Writes the key or the value of a map entry.
    fn entry_field(&mut self, entry: &MessageDescriptor, number: u32, value: Wire<'_>) -> Result<()> {
        let held_before = self.held_bytes;
        let fields = Fields::read(entry, &[value], |bytes| self.hold(bytes))?;
        self.field(entry, number, &fields)?;
        self.held_bytes = held_before;
        Ok(())
    }

    fn scalar(&mut self, kind: &Kind, value: Wire<'_>) -> Result<()> {
        #[expect(clippy::cast_possible_truncation, reason = "Protobuf reads a 32-bit number from the low bits")]
        let low = |value: u64| value as u32;
        let unzigzag = |value: u64| (value >> 1).cast_signed() ^ -(value & 1).cast_signed();
        let json = &mut self.json;
        let written = match (kind, value) {
            (Kind::Bool, Wire::Varint(value)) => write!(json, "{}", value != 0),
            (Kind::Int32, Wire::Varint(value)) => write!(json, "{}", low(value).cast_signed()),
            (Kind::Uint32, Wire::Varint(value)) => write!(json, "{}", low(value)),
            (Kind::Sint32, Wire::Varint(value)) => write!(json, "{}", unzigzag(low(value).into())),
            (Kind::Sint64, Wire::Varint(value)) => write!(json, "\"{}\"", unzigzag(value)),
            (Kind::Int64, Wire::Varint(value)) | (Kind::Sfixed64, Wire::Fixed64(value)) => {
                write!(json, "\"{}\"", value.cast_signed())
            }
            (Kind::Uint64, Wire::Varint(value)) | (Kind::Fixed64, Wire::Fixed64(value)) => write!(json, "\"{value}\""),
            (Kind::Fixed32, Wire::Fixed32(value)) => write!(json, "{value}"),
            (Kind::Sfixed32, Wire::Fixed32(value)) => write!(json, "{}", value.cast_signed()),
            (Kind::Float, Wire::Fixed32(bits)) => json.write_str(float(&format!("{:?}", f32::from_bits(bits)))),
            (Kind::Double, Wire::Fixed64(bits)) => json.write_str(float(&format!("{:?}", f64::from_bits(bits)))),
            (Kind::String, Wire::Bytes(bytes)) => return self.string(bytes),
            (Kind::Bytes, Wire::Bytes(bytes)) => return self.base64(bytes),
            (Kind::Enum(enumeration), Wire::Varint(value)) => match enumeration.get_value(low(value).cast_signed()) {
                _ if enumeration.full_name() == "google.protobuf.NullValue" => json.write_str("null"),
                Some(value) => write!(json, "\"{}\"", value.name()),
                None => write!(json, "{}", low(value).cast_signed()),
            },
            _ => return mismatch(&format_args!("{kind:?}")),
        };
        written.expect("writing to a string cannot fail");
        self.check_size()
    }

    /// Writes a message that has a special JSON form. Returns false for other messages, and for values that the
    /// special form cannot express, such as a timestamp after the year 9999.
    fn well_known(&mut self, descriptor: &MessageDescriptor, fields: &Fields<'_>) -> Result<bool> {
        match special_form(descriptor) {
            None => return Ok(false),
            Some("Any") => return self.any(descriptor, fields),
            Some("Value") => match fields.0.keys().find(|&&number| descriptor.get_field(number).is_some()) {
                Some(&number) => self.field(descriptor, number, fields)?,
                None => self.json.push_str("null"),
            },
            Some(name @ ("Timestamp" | "Duration" | "FieldMask")) => {
                let Some(text) = string_form(name, fields) else { return Ok(false) };
                self.string(text.as_bytes())?;
            }
            Some(_) => self.field(descriptor, ONLY_FIELD, fields)?,
        }
        Ok(true)
    }

    /// Writes an `Any` with the fields of its content, or with base64 if the schema does not define the type.
    fn any(&mut self, any: &MessageDescriptor, fields: &Fields<'_>) -> Result<bool> {
        if fields.0.is_empty() {
            self.json.push_str("{}");
            return Ok(true);
        }
        let url = fields.bytes(ANY_TYPE_URL);
        let name = url.rsplit(|byte| *byte == b'/').next().and_then(|name| str::from_utf8(name).ok());
        let content = Wire::Bytes(fields.bytes(ANY_VALUE));

        self.json.push('{');
        self.key("@type");
        self.string(url)?;
        // The following field numbers belong to the content's message, so stop `locate` here.
        self.path.push(NO_FIELD);
        match name.and_then(|name| any.parent_pool().get_message_by_name(name)) {
            Some(descriptor) if special_form(&descriptor).is_some() => {
                self.key("value");
                self.message(&descriptor, &[content])?;
            }
            Some(descriptor) => {
                let fields = self.enter(&descriptor, &[content])?;
                self.members(&descriptor, &fields)?;
                self.depth -= 1;
            }
            None => {
                self.key("value");
                self.scalar(&Kind::Bytes, content)?;
            }
        }
        self.path.pop();
        self.json.push('}');
        Ok(true)
    }
}

/// The name of a well-known type that has its own JSON form.
pub(super) fn special_form(message: &MessageDescriptor) -> Option<&str> {
    const NAMES: &str = "Any BoolValue BytesValue DoubleValue Duration FieldMask FloatValue Int32Value Int64Value \
        ListValue StringValue Struct Timestamp UInt32Value UInt64Value Value";
    message.full_name().strip_prefix("google.protobuf.").filter(|&name| NAMES.split(' ').any(|known| known == name))
}

fn string_form(name: &str, fields: &Fields<'_>) -> Option<String> {
    if name == "FieldMask" {
        let paths = fields.get(ONLY_FIELD).iter().map(|path| match path {
            Wire::Bytes(path) => str::from_utf8(path).ok().map(camel_case),
            _ => None,
        });
        return Some(paths.collect::<Option<Vec<_>>>()?.join(","));
    }

    let seconds = fields.integer(SECONDS);
    let nanos = i32::try_from(fields.integer(NANOS)).ok()?;
    if nanos.unsigned_abs() >= NANOS_PER_SECOND {
        return None;
    }
    if name == "Timestamp" {
        let is_valid = TIMESTAMP_SECONDS.contains(&seconds) && nanos >= 0;
        return is_valid.then(|| Timestamp { seconds, nanos }.to_string());
    }
    let signs_agree = seconds.signum() * i64::from(nanos) >= 0;
    let is_valid = seconds.unsigned_abs() <= DURATION_SECONDS_MAX && signs_agree;
    is_valid.then(|| Duration { seconds, nanos }.to_string())
}

fn float(debug: &str) -> &str {
    match debug {
        "NaN" => "\"NaN\"",
        "inf" => "\"Infinity\"",
        "-inf" => "\"-Infinity\"",
        number => number,
    }
}

fn mismatch<T>(expected: &dyn Display) -> Result<T> {
    fail(format!("the value is not encoded as {expected}"))
}
