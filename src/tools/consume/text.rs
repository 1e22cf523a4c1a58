//! Formats records as text, like Kafka's `DefaultMessageFormatter`.

use std::fmt::Write as _;

use streamkeeper_batch::TimestampType;
use streamkeeper_client::records::FetchedRecord;

use crate::json_record::Decoded;
use crate::registry::{Part, Parts, language_of_class};

/// The record fields to print, with their separators and deserializers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "each flag is an independent option")]
pub(super) struct TextFormatter {
    pub(super) timestamp: bool,
    pub(super) partition: bool,
    pub(super) offset: bool,
    pub(super) epoch: bool,
    pub(super) headers: bool,
    pub(super) key: bool,
    pub(super) value: bool,
    /// Whether a decoded key or value is followed by its schema id.
    pub(super) schema_ids: bool,
    pub(super) schema_id_separator: String,
    pub(super) separator: String,
    pub(super) line_end: String,
    pub(super) headers_separator: String,
    pub(super) null: String,
    pub(super) key_type: Deserializer,
    pub(super) value_type: Deserializer,
    pub(super) header_type: Deserializer,
}

impl Default for TextFormatter {
    /// Prints only the value.
    fn default() -> Self {
        Self {
            timestamp: false,
            partition: false,
            offset: false,
            epoch: false,
            headers: false,
            key: false,
            value: true,
            schema_ids: false,
            schema_id_separator: "\t".to_owned(),
            separator: "\t".to_owned(),
            line_end: "\n".to_owned(),
            headers_separator: ",".to_owned(),
            null: "null".to_owned(),
            key_type: Deserializer::Text,
            value_type: Deserializer::Text,
            header_type: Deserializer::Text,
        }
    }
}

/// A built-in equivalent of one of Kafka's deserializers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deserializer {
    /// Prints the bytes unchanged.
    Text,
    /// Printable ASCII, and `\xNN` for every other byte.
    Bytes,
    Boolean,
    Short,
    Int,
    Long,
    Float,
    Double,
    /// JSON, decoded with a schema from the registry.
    Schema,
}

impl Deserializer {
    const ALL: [(&str, Self); 12] = [
        ("string", Self::Text),
        ("bytearray", Self::Text),
        ("bytebuffer", Self::Text),
        ("uuid", Self::Text),
        ("bytes", Self::Bytes),
        ("boolean", Self::Boolean),
        ("short", Self::Short),
        ("integer", Self::Int),
        ("long", Self::Long),
        ("float", Self::Float),
        ("double", Self::Double),
        ("schema", Self::Schema),
    ];

    /// Parses a short name such as `long`, or a class name such as
    /// `org.apache.kafka.common.serialization.LongDeserializer`.
    pub(super) fn parse(name: &str) -> Result<Self, String> {
        if language_of_class(name, "Kafka", "Deserializer").is_some() {
            return Ok(Self::Schema);
        }
        let short = name.trim().rsplit('.').next().unwrap_or_default();
        let short = short.strip_suffix("Deserializer").unwrap_or(short).to_lowercase();
        let entry = Self::ALL.iter().find(|(type_name, _)| *type_name == short);
        entry.map(|(_, deserializer)| *deserializer).ok_or_else(|| {
            let type_names: Vec<&str> = Self::ALL.iter().map(|(name, _)| *name).collect();
            format!("{name} is not a supported deserializer; valid types are: {}", type_names.join(", "))
        })
    }

    fn print(self, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        if self == Self::Text {
            out.extend_from_slice(bytes);
            return Ok(());
        }
        let Some(text) = self.decode(bytes) else {
            let name = Self::ALL.iter().find(|(_, deserializer)| *deserializer == self).map_or("", |(name, _)| name);
            return Err(format!("cannot decode {} bytes as {name}", bytes.len()));
        };
        out.extend_from_slice(text.as_bytes());
        Ok(())
    }

    /// Converts bytes to text. Returns `None` if this type cannot convert them, as when they have the wrong length.
    fn decode(self, bytes: &[u8]) -> Option<String> {
        Some(match self {
            // These types are handled earlier: `print` copies text unchanged, and `Decoder` applies schemas.
            Self::Text | Self::Schema => return None,
            Self::Bytes => escape(bytes),
            Self::Boolean => (u8::from_be_bytes(bytes.try_into().ok()?) != 0).to_string(),
            Self::Short => i16::from_be_bytes(bytes.try_into().ok()?).to_string(),
            Self::Int => i32::from_be_bytes(bytes.try_into().ok()?).to_string(),
            Self::Long => i64::from_be_bytes(bytes.try_into().ok()?).to_string(),
            Self::Float => format!("{:?}", f32::from_be_bytes(bytes.try_into().ok()?)),
            Self::Double => format!("{:?}", f64::from_be_bytes(bytes.try_into().ok()?)),
        })
    }
}

fn escape(bytes: &[u8]) -> String {
    let mut text = String::new();
    for byte in bytes {
        if (b' '..=b'~').contains(byte) {
            text.push(char::from(*byte));
        } else {
            // Writing to a string cannot fail.
            let _ = write!(text, "\\x{byte:02X}");
        }
    }
    text
}

fn timestamp_field(fetched: &FetchedRecord<'_>) -> String {
    let ms = fetched.record.timestamp.0;
    match fetched.timestamp_type {
        _ if ms < 0 => "NO_TIMESTAMP".to_owned(),
        TimestampType::CreateTime => format!("CreateTime:{ms}"),
        TimestampType::LogAppendTime => format!("LogAppendTime:{ms}"),
    }
}

impl TextFormatter {
    /// Formats a record, including its line terminator.
    pub(super) fn print(
        &self,
        fetched: &FetchedRecord<'_>,
        decoded: &Parts<Option<Decoded>>,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let mut is_first = true;
        let mut separate = |out: &mut Vec<u8>| {
            if !is_first {
                out.extend_from_slice(self.separator.as_bytes());
            }
            is_first = false;
        };

        for field in self.metadata_fields(fetched) {
            separate(out);
            out.extend_from_slice(field.as_bytes());
        }
        if self.headers {
            separate(out);
            self.print_headers(fetched, out)?;
        }
        if self.key {
            separate(out);
            self.print_part(fetched, Part::Key, decoded.key.as_ref(), out)?;
        }
        if self.value {
            separate(out);
            self.print_part(fetched, Part::Value, decoded.value.as_ref(), out)?;
        }
        out.extend_from_slice(self.line_end.as_bytes());
        Ok(())
    }

    /// The enabled fields that precede the headers.
    fn metadata_fields(&self, fetched: &FetchedRecord<'_>) -> Vec<String> {
        let mut fields = Vec::new();
        if self.timestamp {
            fields.push(timestamp_field(fetched));
        }
        if self.partition {
            fields.push(format!("Partition:{}", fetched.partition.partition));
        }
        if self.offset {
            fields.push(format!("Offset:{}", fetched.offset));
        }
        if self.epoch {
            fields.push(match fetched.leader_epoch {
                Some(epoch) => format!("Epoch:{epoch}"),
                None => "Epoch:NOT_PRESENT".to_owned(),
            });
        }
        fields
    }

    fn print_part(
        &self,
        fetched: &FetchedRecord<'_>,
        part: Part,
        decoded: Option<&Decoded>,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        if let Some(Decoded { json, key: schema_id, .. }) = decoded {
            out.extend_from_slice(json.as_bytes());
            self.print_schema_id(schema_id, out);
            return Ok(());
        }

        let (kind, bytes) = match part {
            Part::Key => (self.key_type, fetched.record.key),
            Part::Value => (self.value_type, fetched.record.value),
        };
        if let Err(error) = self.print_bytes(kind, bytes, out) {
            return Err(format!("{part} of {}, offset {}: {error}", fetched.partition, fetched.offset));
        }
        if bytes.is_none() && kind == Deserializer::Schema {
            self.print_schema_id(&self.null, out);
        }
        Ok(())
    }

    fn print_schema_id(&self, id: &impl ToString, out: &mut Vec<u8>) {
        if self.schema_ids {
            out.extend_from_slice(self.schema_id_separator.as_bytes());
            out.extend_from_slice(id.to_string().as_bytes());
        }
    }

    fn print_headers(&self, fetched: &FetchedRecord<'_>, out: &mut Vec<u8>) -> Result<(), String> {
        if fetched.record.headers.is_empty() {
            out.extend_from_slice(b"NO_HEADERS");
        }
        for (index, (name, value)) in fetched.record.headers.clone().enumerate() {
            if index > 0 {
                out.extend_from_slice(self.headers_separator.as_bytes());
            }
            out.extend_from_slice(name);
            out.push(b':');
            self.print_bytes(self.header_type, value, out)?;
        }
        Ok(())
    }

    fn print_bytes(&self, kind: Deserializer, bytes: Option<&[u8]>, out: &mut Vec<u8>) -> Result<(), String> {
        let Some(bytes) = bytes else {
            out.extend_from_slice(self.null.as_bytes());
            return Ok(());
        };
        kind.print(bytes, out)
    }
}
