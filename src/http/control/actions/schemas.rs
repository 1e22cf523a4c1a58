//! Serializes a key or value that a user entered as JSON, by a schema of the registry.

use serde::Deserialize;

use crate::http::HttpContext;
#[cfg(feature = "registry")]
use crate::http::registry::{Work, has_rules};
use crate::runtime::Handle;
use crate::schema::wire::{self, SchemaKey};
use crate::state::registry::{Deleted, VersionSelector};

const REGISTRY_IS_OFF: &str = "the schema registry is off; start the server with --schema-registry";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SchemaInput {
    id: Option<i32>,
    /// Selects the latest version of a subject instead of an id.
    subject: Option<String>,
    /// A Protobuf message other than the first.
    message: Option<String>,
    json: String,
}

impl SchemaInput {
    #[cfg(not(feature = "registry"))]
    #[expect(clippy::unused_self, reason = "the signature is that of a build with the registry")]
    pub(super) fn serialize(&self, _: &HttpContext, _: &Handle) -> Result<Vec<u8>, String> {
        Err(REGISTRY_IS_OFF.to_owned())
    }

    /// Returns the payload, framed with the schema's id.
    #[cfg(feature = "registry")]
    pub(super) fn serialize(&self, context: &HttpContext, handle: &Handle) -> Result<Vec<u8>, String> {
        if handle.config().schema_registry_listen.is_none() {
            return Err(REGISTRY_IS_OFF.to_owned());
        }

        let image = handle.registry();
        let id = match (self.id, &self.subject) {
            (Some(id), None) => id,
            (None, Some(subject)) => {
                let latest = image.version(subject, VersionSelector::Latest, Deleted::Excluded);
                let (_, version) = latest.map_err(|_| format!("subject {subject} does not exist"))?;
                version.id
            }
            _ => return Err("expected either a schema id or a subject".to_owned()),
        };
        if let Ok((_, stored)) = image.schema(SchemaKey::Id(id))
            && has_rules(&stored.contract)
        {
            return Err(format!("schema {id} has data contract rules, which the broker cannot apply"));
        }

        let parsed = context.schemas.get(&image, SchemaKey::Id(id), &Work::default());
        let payload = parsed.and_then(|parsed| parsed.schema.encode(&self.json, self.message.as_deref()));
        Ok(wire::frame(id, &payload.map_err(|error| error.to_string())?))
    }
}
