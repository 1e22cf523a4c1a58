//! Converts keys, values and headers to text, in the format that the user chose or the one that fits the bytes.

use streamkeeper_batch::FieldKind;
use streamkeeper_batch::schema::wire::{self, KEY_HEADER, VALUE_HEADER};

use super::decoded::Decoded;
use super::limits::Limits;
use super::reader::{Content, RawField};
use super::schemas::{self, TopicSchemas};
use super::windowed::Layout;
use crate::serdes::SchemaDecoder;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Auto,
    Schema,
    /// Falls back to hex if the bytes are not printable.
    Text,
    Hex,
    Int32,
    Int64,
    Float,
    Double,
}

/// How the timestamps of Kafka Streams are split off a key or value.
#[derive(Clone, Copy)]
pub(super) enum LayoutRule {
    /// Uses the first of these layouts that fits, if any.
    Detect(&'static [Layout]),
    Chosen(Layout),
}

impl LayoutRule {
    pub(super) const PLAIN: Self = Self::Detect(&[]);
}

/// How to show a key or a value.
#[derive(Clone, Copy)]
pub(super) struct FieldFormat {
    format: Format,
    layout: LayoutRule,
}

impl FieldFormat {
    pub(super) fn new(format: Format, layout: LayoutRule) -> Self {
        match (format, layout) {
            // Hex shows the exact bytes, so nothing is split off unless the user chooses a layout.
            (Format::Hex, LayoutRule::Detect(_)) => Self { format, layout: LayoutRule::PLAIN },
            _ => Self { format, layout },
        }
    }
}

/// What a request needs to decode the records of a topic.
pub(super) struct Formats {
    pub(super) key: FieldFormat,
    pub(super) value: FieldFormat,
    /// `None` if the schema registry is off.
    pub(super) registry: Option<TopicSchemas>,
}

/// Decodes the fields of one request.
pub(super) struct Decoder<'a> {
    formats: &'a Formats,
    /// The memory for the readable form of one field.
    bytes_max: usize,
    /// `None` if the schema registry is off.
    schemas: Option<SchemaDecoder<'a>>,
}

/// What the record and its topic say about the schema of a key or value.
#[derive(Clone, Copy)]
struct SchemaHints<'a> {
    header: Option<&'a [u8]>,
    has_subject: bool,
}

impl<'a> Decoder<'a> {
    pub(super) fn new(formats: &'a Formats, limits: Limits) -> Self {
        let schemas = formats.registry.as_ref().map(|topic| SchemaDecoder::new(&topic.schemas));
        Self { formats, bytes_max: limits.decoded_bytes, schemas }
    }

    /// The work done so far, in the unit of [`Reader::work`](super::reader::Reader::work).
    pub(super) fn work(&self) -> usize {
        self.schemas.as_ref().map_or(0, SchemaDecoder::work)
    }

    /// Decodes the key or the value. Returns `None` if it is null.
    pub(super) fn key_or_value<'c>(&mut self, content: &'c Content, kind: FieldKind) -> Option<Decoded<'c>> {
        let raw = content.field(kind)?;
        let FieldFormat { format, layout } = if kind == FieldKind::Key { self.formats.key } else { self.formats.value };
        let hints = self.schema_hints(content, kind);
        if raw.is_truncated() {
            return Some(self.decode(raw, format, hints));
        }

        let candidates = match layout {
            LayoutRule::Detect(candidates) => candidates,
            LayoutRule::Chosen(layout) => {
                let Some((inner, window)) = layout.split(raw.bytes) else {
                    return Some(Decoded::failed(raw, "too short for the chosen layout"));
                };
                return Some(Decoded { window: Some(window), ..self.decode(RawField::whole(inner), format, hints) });
            }
        };
        // Try to split a key before decoding it whole, because a schema may silently ignore the trailing window bytes.
        if kind == FieldKind::Key {
            let windowed = self.detect_layout(raw, candidates, format, hints);
            return Some(windowed.unwrap_or_else(|| self.decode(raw, format, hints)));
        }
        // The framing of a value can look like a timestamp, so a value is split only if it is not readable as a whole.
        let whole = self.decode(raw, format, hints);
        if whole.text.is_some() {
            return Some(whole);
        }
        Some(self.detect_layout(raw, candidates, format, hints).unwrap_or(whole))
    }

    fn schema_hints<'c>(&self, content: &'c Content, kind: FieldKind) -> SchemaHints<'c> {
        let is_key = kind == FieldKind::Key;
        let header_name = if is_key { KEY_HEADER } else { VALUE_HEADER };
        let last_header = content.headers().filter(|(name, _)| name.bytes == header_name.as_bytes()).last();
        let has_subject = match &self.formats.registry {
            Some(topic) if is_key => topic.has_key_subject,
            Some(topic) => topic.has_value_subject,
            None => false,
        };
        let header_value = last_header.and_then(|(_, value)| value);
        SchemaHints { header: header_value.map(|value| value.bytes), has_subject }
    }

    /// Decodes the field in the first layout whose window is plausible and whose remaining bytes are readable.
    fn detect_layout<'c>(
        &mut self,
        raw: RawField<'c>,
        candidates: &[Layout],
        format: Format,
        hints: SchemaHints<'_>,
    ) -> Option<Decoded<'c>> {
        for layout in candidates {
            let Some((inner, window)) = layout.split(raw.bytes) else { continue };
            if inner.is_empty() || !window.is_plausible() {
                continue;
            }
            let decoded = self.decode(RawField::whole(inner), format, hints);
            if decoded.text.is_some() {
                return Some(Decoded { window: Some(window), ..decoded });
            }
        }
        None
    }

    fn decode<'c>(&mut self, raw: RawField<'c>, format: Format, hints: SchemaHints<'_>) -> Decoded<'c> {
        match format {
            Format::Auto => self.detect_format(raw, hints),
            Format::Schema => {
                let by_schema = self.decode_by_schema(raw, hints);
                by_schema.unwrap_or_else(|| Decoded::failed(raw, "it has no schema id"))
            }
            Format::Text => Decoded::text_or_binary(raw),
            Format::Hex => {
                let start = raw.bytes.get(..self.bytes_max / 2).unwrap_or(raw.bytes);
                let is_truncated = start.len() < raw.bytes.len();
                Decoded { is_truncated, ..Decoded::readable(raw, "hex", hex::encode(start)) }
            }
            Format::Int32 => Decoded::number(raw, "int32", i32::from_be_bytes),
            Format::Int64 => Decoded::number(raw, "int64", i64::from_be_bytes),
            Format::Float => Decoded::number(raw, "float", f32::from_be_bytes),
            Format::Double => Decoded::number(raw, "double", f64::from_be_bytes),
        }
    }

    /// Returns `None` if the field has no schema id.
    fn decode_by_schema<'c>(&mut self, raw: RawField<'c>, hints: SchemaHints<'_>) -> Option<Decoded<'c>> {
        schemas::decode(self.schemas.as_mut(), raw, hints.header, self.bytes_max)
    }

    fn detect_format<'c>(&mut self, raw: RawField<'c>, hints: SchemaHints<'_>) -> Decoded<'c> {
        // A 64-bit integer can look like a framed payload. Assume an integer unless the field has a subject.
        let may_be_long = wire::may_be_long(raw.len, hints.header);
        if may_be_long && !hints.has_subject {
            return Decoded::text_or_number(raw);
        }
        let Some(by_schema) = self.decode_by_schema(raw, hints) else { return Decoded::text_or_number(raw) };
        if by_schema.text.is_some() || hints.header.is_some() {
            return by_schema;
        }

        // The bytes may resemble a framing by chance, so try them as plain data. If that also fails, show the schema's
        // error.
        let plain = Decoded::text_or_number(raw);
        if plain.text.is_some() { plain } else { by_schema }
    }
}
