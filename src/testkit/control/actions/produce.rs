//! Serializes a record that a user entered, and appends it.

use std::str::FromStr;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Deserialize;
use serde_json::json;
use streamkeeper_base::types::float::overflows;
use streamkeeper_batch::schema::wire::{KEY_HEADER, VALUE_HEADER};
use streamkeeper_console::call::Call;
use streamkeeper_console::serdes::{REGISTRY_IS_OFF, SchemaInput, Schemas};
use streamkeeper_http::body::RECORDS_BYTES_MAX;
use streamkeeper_http::responses::{HttpResult, ok};
use streamkeeper_node::Unavailable;

use crate::control::fixtures::produce::{append_records, check_name, rejection};
use crate::control::fixtures::{Record, find_topic};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ProduceBody {
    topic: String,
    partition: Option<i32>,
    key: Option<FieldInput>,
    value: Option<FieldInput>,
    #[serde(default)]
    headers: Vec<(String, Option<FieldInput>)>,
}

/// A key or value. Numbers are strings, because JavaScript would round 64-bit integers.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "lowercase")]
enum FieldInput {
    Text(String),
    Hex(String),
    Base64(String),
    Int32(String),
    Int64(String),
    Float(String),
    Double(String),
    Schema(SchemaInput),
}

/// Returns the partition and the offset of the new record. A missing topic is an error, because it is mostly a typo.
pub(crate) async fn one(call: &Call<'_>) -> HttpResult {
    let handle = &call.running()?.handle;
    let body: ProduceBody = call.body.parse()?;
    check_name(&body.topic)?;
    let topic = find_topic(handle, &body.topic)?;
    let schemas = Schemas::of(call.context, handle);
    let record = body.to_record(schemas.as_ref()).map_err(|reason| rejection(&body.topic, &reason))?;
    let mut appended = append_records(handle, &topic, &call.body, &[record]).await?;
    let (partition, offset) = appended.pop().ok_or(Unavailable::Panicked)?;
    Ok(ok(&json!({ "partition": partition, "offset": offset.0 })))
}

impl ProduceBody {
    fn to_record(&self, schemas: Option<&Schemas>) -> Result<Record, String> {
        let mut record_bytes = 0;
        let mut serialize = |name: &str, input: Option<&FieldInput>| {
            let bytes = input.map(|input| input.serialize(schemas)).transpose();
            let bytes = bytes.map_err(|reason| format!("invalid {name}: {reason}"))?;
            record_bytes += bytes.as_ref().map_or(0, Vec::len);
            if record_bytes > RECORDS_BYTES_MAX {
                return Err(format!("the encoded record exceeds {RECORDS_BYTES_MAX} bytes"));
            }
            Ok(bytes)
        };
        let key = serialize("key", self.key.as_ref())?;
        let value = serialize("value", self.value.as_ref())?;

        let mut headers = Vec::new();
        for (name, input) in &self.headers {
            if !self.is_replaced_by_framing(name) {
                headers.push((name.clone(), serialize(&format!("header {name}"), input.as_ref())?));
            }
        }
        Ok(Record { key, value, headers, partition: self.partition, ..Record::default() })
    }

    /// Whether `header` holds the schema id of a field that is serialized with a schema. Such a header, copied from
    /// another record, must be dropped, because it would override the schema id in the field's new framing.
    fn is_replaced_by_framing(&self, header: &str) -> bool {
        let field = match header {
            KEY_HEADER => &self.key,
            VALUE_HEADER => &self.value,
            _ => return false,
        };
        matches!(field, Some(FieldInput::Schema(_)))
    }
}

impl FieldInput {
    fn serialize(&self, schemas: Option<&Schemas>) -> Result<Vec<u8>, String> {
        match self {
            Self::Text(text) => Ok(text.clone().into_bytes()),
            Self::Hex(text) => from_hex(text).ok_or_else(|| "expected pairs of hex digits".to_owned()),
            Self::Base64(text) => BASE64_STANDARD.decode(text).map_err(|error| format!("expected base64: {error}")),
            Self::Int32(text) => number(text, "a 32-bit integer", i32::to_be_bytes),
            Self::Int64(text) => number(text, "a 64-bit integer", i64::to_be_bytes),
            Self::Float(text) => floating_point(text, "a 32-bit float", f32::to_be_bytes),
            Self::Double(text) => floating_point(text, "a 64-bit float", f64::to_be_bytes),
            Self::Schema(input) => schemas.ok_or(REGISTRY_IS_OFF)?.serialize(input, None),
        }
    }
}

fn number<const N: usize, T: FromStr>(text: &str, expected: &str, write: fn(T) -> [u8; N]) -> Result<Vec<u8>, String> {
    text.trim().parse().map(|number| write(number).to_vec()).map_err(|_| format!("expected {expected}"))
}

fn floating_point<const N: usize, T: FromStr + Into<f64>>(
    text: &str,
    expected: &str,
    write: fn(T) -> [u8; N],
) -> Result<Vec<u8>, String> {
    if overflows::<T>(text.trim()) {
        return Err(format!("the number is too large for {expected}"));
    }
    number(text, expected, write)
}

/// Whitespace is ignored.
fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digits: String = text.split_whitespace().collect();
    hex::decode(digits).ok()
}
