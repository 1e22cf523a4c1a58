//! A bounded cache of parsed schemas, which the registry's checks, the web UI and the fixtures share.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use streamkeeper_batch::schema::SchemaError;
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_cluster::registry::{RegistryImage, SchemaValue};
use streamkeeper_schema::{Schema, memory};

use super::limits::{Work, cache_bytes_max, check_parsed_size};

#[derive(Default)]
pub struct ParsedSchemas(Mutex<Cache>);

#[derive(Default)]
struct Cache {
    by_id: BTreeMap<i32, Entry>,
    bytes: usize,
}

struct Entry {
    /// An entry is valid only for the stored value that it was parsed from, because an import can reassign an id.
    source: Arc<SchemaValue>,
    parsed: Parsed,
}

/// A schema, and the estimate of its memory.
#[derive(Clone)]
pub struct Parsed {
    pub schema: Arc<Schema>,
    pub(super) bytes: usize,
}

impl ParsedSchemas {
    /// Returns a registered schema in parsed form. A cache miss blocks, and adds the parsing to `work`.
    pub fn get(&self, image: &RegistryImage, key: SchemaKey, work: &Work) -> Result<Parsed, SchemaError> {
        let (id, value) = image.schema(key).map_err(|_| SchemaError(format!("schema {key} is not registered")))?;
        if let Some(entry) = self.0.lock().by_id.get(&id)
            && Arc::ptr_eq(&entry.source, value)
        {
            return Ok(entry.parsed.clone());
        }

        let dependencies = image.dependencies(&value.references)?;
        let bytes = memory::of_schema(value.schema_type, &value.text, &dependencies);
        check_parsed_size(bytes).map_err(|error| SchemaError(format!("schema {key} is too large: {error}")))?;
        work.add_parsing(bytes);

        // Make space first, so that the new schema is not parsed beside a full cache.
        self.make_space(bytes);
        let schema = Schema::parse(value.schema_type, &value.text, &dependencies)?;
        let parsed = Parsed { schema: Arc::new(schema), bytes };

        let mut cache = self.0.lock();
        cache.bytes += bytes;
        let entry = Entry { source: Arc::clone(value), parsed: parsed.clone() };
        if let Some(replaced) = cache.by_id.insert(id, entry) {
            cache.bytes -= replaced.parsed.bytes;
        }
        Ok(parsed)
    }

    fn make_space(&self, bytes: usize) {
        let mut cache = self.0.lock();
        if cache.bytes + bytes > cache_bytes_max() {
            *cache = Cache::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_batch::schema::SchemaType;

    use super::*;

    #[test]
    fn a_replaced_entry_is_no_longer_counted() {
        let cache = ParsedSchemas::default();
        for text in [r#""string""#, r#""int""#] {
            let value = SchemaValue { schema_type: SchemaType::Avro, text: text.to_owned(), ..SchemaValue::default() };
            let image = RegistryImage::with_schema(1, value);
            let parsed = cache.get(&image, SchemaKey::Id(1), &Work::default()).unwrap();
            assert_eq!(cache.0.lock().bytes, parsed.bytes);
        }
    }
}
