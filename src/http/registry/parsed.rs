//! A bounded cache of parsed schemas, which the registry's checks and the web UI's record browser share.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::schema::wire::SchemaKey;
use crate::schema::{Schema, SchemaError};
use crate::state::registry::{RegistryImage, SchemaValue};

/// The cache is cleared when the texts of its schemas and their dependencies exceed this size.
const SOURCE_BYTES_MAX: usize = 4 << 20;
/// A lower bound on the size of an entry. A short Protobuf schema can import much larger built-in files.
const ENTRY_BYTES_MIN: usize = 8 << 10;

#[derive(Default)]
pub(crate) struct ParsedSchemas(Mutex<Cache>);

#[derive(Default)]
struct Cache {
    /// An entry is valid only for the stored value that it was parsed from, because an import can reassign an id.
    by_id: BTreeMap<i32, (Arc<SchemaValue>, Arc<Schema>)>,
    bytes: usize,
}

impl ParsedSchemas {
    /// Returns a registered schema in parsed form. Blocks while it is parsed.
    pub(crate) fn get(&self, image: &RegistryImage, key: SchemaKey) -> Result<Arc<Schema>, SchemaError> {
        let (id, value) = image.schema(key).map_err(|_| SchemaError(format!("schema {key} is not registered")))?;
        if let Some((_, schema)) = self.cache().by_id.get(&id).filter(|(source, _)| Arc::ptr_eq(source, value)) {
            return Ok(Arc::clone(schema));
        }
        let dependencies = image.dependencies(&value.references)?;
        let schema = Arc::new(Schema::parse(value.schema_type, &value.text, &dependencies)?);
        let bytes = value.text.len() + dependencies.iter().map(|dependency| dependency.text.len()).sum::<usize>();
        let mut cache = self.cache();
        if cache.bytes + bytes > SOURCE_BYTES_MAX {
            *cache = Cache::default();
        }
        cache.bytes += bytes.max(ENTRY_BYTES_MIN);
        cache.by_id.insert(id, (Arc::clone(value), Arc::clone(&schema)));
        Ok(schema)
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
