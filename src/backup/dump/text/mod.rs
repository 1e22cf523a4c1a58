//! Converts a record to one line of JSON and back, so that stored state can be read, diffed and restored.
//!
//! The key's fields come first and have the same names in every record type. The value's fields have Kafka's names
//! where Kafka has the same record.

#[cfg(test)]
mod tests;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use streamkeeper_base::stored::Key;
use streamkeeper_base::stored::keys::KeyFields;
use streamkeeper_base::stored::versions::{Encoded, Versioned};
use streamkeeper_base::types::Lsn;
use streamkeeper_cluster::stored::Record;
use streamkeeper_node::persist::read;
use streamkeeper_runtime::persist::{PersistError, item, unexpected};
use streamkeeper_state::stored::{Form, Stored};
use streamkeeper_storage::journal::Item;

/// The JSON form of one record.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Line<V> {
    /// The name of the record type.
    record: String,
    #[serde(flatten)]
    key_fields: KeyFields,
    /// The LSN at which the record was written.
    lsn: Lsn,
    /// The version of the value's struct.
    version: u16,
    value: V,
}

/// Formats a stored record as a line, without the newline.
pub(crate) fn to_line(key_bytes: &[u8], value: &[u8]) -> Result<String, PersistError> {
    let (lsn, record) = read(key_bytes, Some(value))?;
    record.convert(Dumped(lsn)).ok_or_else(|| unexpected(key_bytes))
}

/// The line of a record that was written at this LSN. A deletion has no line.
struct Dumped(Lsn);

impl Form for Dumped {
    type Output = Option<String>;

    fn change<T: Versioned>(self, key: &Key, value: Option<&T>) -> Option<String> {
        let record = key.kind().name.to_owned();
        let line = Line { record, key_fields: key.to_fields(), lsn: self.0, version: T::VERSION, value: value? };
        serde_json::to_string(&line).ok()
    }

    fn prefix_deletion(self, _prefix: Bytes) -> Option<String> {
        None
    }
}

/// Parses a line into an encoded key and value.
///
/// # Errors
/// A message that describes the problem, for a user who has edited the dump.
pub(crate) fn from_line(line: &str) -> Result<(Bytes, Bytes), String> {
    let mut line: Line<Value> = serde_json::from_str(line).map_err(|error| error.to_string())?;
    let key = Key::from_fields(&line.record, std::mem::take(&mut line.key_fields));
    // The checkpoint belongs to the store, and is not part of a dump.
    let Some(key) = key.filter(|key| *key != Key::Checkpoint) else {
        return Err(format!("unknown record type or missing key fields: {}", line.record));
    };

    let lsn = line.lsn;
    let record = Record::read(key.clone(), Some(ParsedLine { key: &key, line }))?;
    match record.map(|record| item(lsn, &record)) {
        Some(Item::Put { key, value }) => Ok((key, value)),
        _ => Err("this record type cannot be restored".to_owned()),
    }
}

struct ParsedLine<'a> {
    key: &'a Key,
    line: Line<Value>,
}

impl Encoded for ParsedLine<'_> {
    type Error = String;

    fn version(&self) -> u16 {
        self.line.version
    }

    fn decode<T: DeserializeOwned>(self) -> Result<T, String> {
        let Self { key, line } = self;
        serde_json::from_value(line.value).map_err(|error| format!("{key}: {error}"))
    }

    fn unknown_version(self) -> String {
        format!("{} has unknown version {}", self.line.record, self.line.version)
    }
}
