//! Import mode. A registration keeps the text, the contract and the GUID of the source, and inherits nothing.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::json;
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_cluster::registry::{Change, Registration, RegistryError, SchemaValue};
use streamkeeper_schema::Spelling;
use uuid::Uuid;

use super::candidate::{Candidate, Checked};
use super::errors::invalid_field;
use super::request::Call;
use super::{Handled, Registry, Version, ok};

/// `GET /import/max-id`
pub(super) fn get_max_id(registry: &Registry<'_>) -> Handled {
    ok(&json!({"maxId": registry.image().last_id}))
}

/// `PUT /import/max-id`
pub(super) async fn set_max_id(registry: &Registry<'_>, call: &Call) -> Handled {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Body {
        max_id: i32,
    }
    let Body { max_id } = call.body()?;
    registry.change(Change::ReserveIds { max_id }).await?;
    get_max_id(registry)
}

pub(super) fn check(candidate: &Candidate<'_>, id: i32) -> Result<Checked, RegistryError> {
    let Candidate { subject, deleted, .. } = *candidate;
    let image = candidate.image();
    let schema = value_to_store(candidate, id)?;
    let requested = candidate.version.filter(|version| *version > 0);

    let guid_matches = schema.imported_guid.is_none() || schema.parsed_imported_guid() == image.guid(id);
    if image.has_value(id, &schema) && guid_matches {
        let accepts = |(number, value): Version| {
            value.deleted == deleted && requested.is_none_or(|requested| requested == number)
        };
        if let Some(version) = candidate.select(image.versions_with(subject, id), &accepts).pop() {
            return Ok(Checked::Existing(version));
        }
    }

    Ok(Checked::New(Registration {
        subject: Arc::clone(subject),
        schema: Arc::new(schema),
        id: Some(id),
        version: requested,
        deleted,
        checked_at: image.lsn,
    }))
}

fn value_to_store(candidate: &Candidate<'_>, id: i32) -> Result<SchemaValue, RegistryError> {
    let image = candidate.image();
    let sent = &candidate.sent;
    let mut imported_guid = None;
    if let Some(text) = &sent.imported_guid {
        let guid = Uuid::parse_str(text).map_err(|error| invalid_field("guid", error))?;
        imported_guid = Some(guid.to_string());
    }
    let schema = match candidate.schema() {
        Ok(schema) => schema,
        // Store the schema although it cannot be parsed. The source registry may have been more lenient, and clients
        // parse the schema themselves.
        Err(error) if streamkeeper_schema::is_well_formed(sent.schema_type, &sent.text) => {
            if !image.has_value(id, sent) {
                tracing::warn!(id, "an imported schema cannot be used for compatibility checks or decoding: {error}");
            }
            return Ok(SchemaValue { imported_guid, ..sent.clone() });
        }
        Err(error) => return Err(error),
    };

    // If the id already has the same schema in another spelling, keep the stored text. An import by an earlier release
    // can leave such a spelling.
    if let Ok((_, stored)) = image.schema(SchemaKey::Id(id))
        && image.is_in_use(id)
        && stored.contract == sent.contract
        && (stored.has_content_of(sent) || candidate.is_equivalent(sent, Spelling::Stored, &schema.text(), id))
    {
        return Ok(SchemaValue { imported_guid, ..(**stored).clone() });
    }

    // A compiled schema is stored as text, because clients expect text unless they ask for a descriptor.
    let value = if candidate.is_normalized || schema.is_compiled() {
        candidate.printed(sent.contract.clone(), candidate.is_normalized)?
    } else {
        sent.clone()
    };
    Ok(SchemaValue { imported_guid, ..value })
}
