//! `/api/subjects`, `/api/subject` and `/api/schema`: the contents of the schema registry, including what is
//! soft-deleted. `/api/topic-subjects`: the subjects with which new records of a topic are serialized.

use std::sync::Arc;

use bytes::Bytes;
use serde_json::{Value, json};
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_cluster::registry::{Deleted, RegistryImage};
use streamkeeper_http::responses::{HttpError, HttpResult, ok};
use streamkeeper_node::Handle;

use super::listing::ListQuery;
use super::to_json;
use crate::HttpContext;
use crate::call::Call;
use crate::parameters::{Parameter, TOPIC};
use crate::serdes::{Part, Schemas};

/// Maximum length of each of a schema's two lists: the versions that use it, and the versions that refer to it.
const USAGES_MAX: usize = 50;

pub(crate) const NAME: Parameter<String> = Parameter::new("name");
pub(crate) const SCHEMA_ID: Parameter<i32> = Parameter::new("id");

/// Schemas describe records, so the access rules for records apply.
fn registry(context: &HttpContext, handle: &Handle) -> Result<Arc<RegistryImage>, HttpError> {
    if handle.config().schema_registry_listen.is_none() {
        return Err(HttpError::not_found(
            "the schema registry is off; start the server with --schema-registry HOST:PORT",
        ));
    }
    context.check_records_access()?;
    Ok(handle.registry())
}

pub(crate) fn list(call: &Call<'_>) -> Result<Bytes, HttpError> {
    let list_query = ListQuery::of(call)?;
    let handle = &call.running()?.handle;
    let image = registry(call.context, handle)?;
    let matching = image.subjects("", Deleted::Included).filter(|name| list_query.matches(name)).collect();
    to_json(&json!({ "subjects": list_query.paginate(matching, |name| summary(&image, handle, name)) }))
}

pub(crate) fn view(call: &Call<'_>) -> Result<Bytes, HttpError> {
    let name = call.get(&NAME)?;
    let handle = &call.running()?.handle;
    let image = registry(call.context, handle)?;

    let summary =
        summary(&image, handle, &name).ok_or_else(|| HttpError::not_found(format!("subject {name} does not exist")))?;
    let topic = name.strip_suffix("-value").or_else(|| name.strip_suffix("-key"));
    let versions = image.versions(&name, Deleted::Included).rev();
    let versions =
        versions.map(|(version, value)| json!({ "version": version, "id": value.id, "is_deleted": value.deleted }));
    to_json(&json!({
        "summary": summary,
        "has_own_compatibility": image.own_config(&name).settings.compatibility.is_some(),
        "mode": image.mode(&name),
        "topic": topic.filter(|topic| handle.image().topic(topic).is_some()),
        "versions": versions.collect::<Vec<_>>(),
    }))
}

pub(crate) fn schema(call: &Call<'_>) -> HttpResult {
    let id = call.get(&SCHEMA_ID)?;
    let image = registry(call.context, &call.running()?.handle)?;

    let Ok((_, value)) = image.schema(SchemaKey::Id(id)) else {
        return Err(HttpError::not_found(format!("schema {id} does not exist")));
    };
    let usages = |id| image.usages(id, Deleted::Included);
    // A referrer is the id of a schema, which is then mapped to the versions that use it.
    let referrer_ids = usages(id).flat_map(|(subject, version)| image.referrers(subject, version, Deleted::Included));
    let referring_versions = referrer_ids.flat_map(usages);

    let row = |(subject, version)| json!({ "subject": subject, "version": version });
    Ok(ok(&json!({
        "id": id,
        "guid": image.guid(id).map(|guid| guid.to_string()),
        "type": value.schema_type,
        "text": value.text,
        "references": value.references,
        "used_by": usages(id).take(USAGES_MAX).map(row).collect::<Vec<_>>(),
        "referenced_by": referring_versions.take(USAGES_MAX).map(row).collect::<Vec<_>>(),
    })))
}

/// A subject is null if it does not exist, or if the schema registry is off.
pub(crate) fn of_topic(call: &Call<'_>) -> HttpResult {
    let topic = call.get(&TOPIC)?;
    call.context.check_records_access()?;
    let schemas = Schemas::of(call.context, &call.running()?.handle);
    let existing = |part: Part| {
        let subject = part.subject(&topic);
        if schemas.as_ref()?.has_subject(&subject) { Some(subject) } else { None }
    };
    Ok(ok(&json!({ "key": existing(Part::Key), "value": existing(Part::Value) })))
}

/// Describes a subject by its latest version. Returns `None` if the subject does not exist.
fn summary(image: &RegistryImage, handle: &Handle, name: &str) -> Option<Value> {
    let latest = |deleted| image.versions(name, deleted).next_back();
    let (version, value) = latest(Deleted::Excluded).or_else(|| latest(Deleted::Only))?;
    Some(json!({
        "name": name,
        "type": image.schema(SchemaKey::Id(value.id)).ok().map(|(_, schema)| schema.schema_type),
        "version": version,
        "id": value.id,
        "is_deleted": value.deleted,
        "compatibility": image.compatibility(name).unwrap_or(handle.config().schema_compatibility_level.value()),
    }))
}
