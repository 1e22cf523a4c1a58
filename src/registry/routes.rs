//! Maps a registry request to its handler. `src/schema/README.md` lists the routes.

use hyper::Method;
use serde_json::json;
use streamkeeper_batch::schema::SchemaType;
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_cluster::registry::{RegistryError, Subject};

use super::errors::{INVALID_SUBJECT, method_not_allowed, not_found, unsupported_feature};
use super::reads::{self, Form};
use super::request::{Call, NO_CONTEXTS, parse_scope, parse_subject, parse_version};
use super::{Handled, Registry, config, import, ok, writes};

pub(super) async fn dispatch(registry: &Registry<'_>, mut call: Call) -> Handled {
    if call.method == Method::GET {
        call.release_body();
    }
    let method = call.method.clone();
    let segments = call.segments.clone();
    let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
    let path = match segments.as_slice() {
        ["contexts", "." | ":.:", rest @ ..] => rest,
        ["contexts", _, ..] => {
            return Err(RegistryError::new(INVALID_SUBJECT, format!("Invalid context: {NO_CONTEXTS}")));
        }
        path => path,
    };
    route(registry, call, method.as_str(), path).await
}

/// The table of all routes. A new path also needs a pattern in [`rejection`], which reports a wrong method.
#[rustfmt::skip]
async fn route(registry: &Registry<'_>, call: Call, method: &str, path: &[&str]) -> Handled {
    let subject = |name| resolve_alias(registry, name);
    // The subject of a config or a mode. Without one, the setting is the global one.
    let scope = || parse_scope(path.get(1).unwrap_or(&""));

    match (method, path) {
        ("GET", ["schemas"]) => reads::schemas(registry, &call).await,
        ("GET", ["schemas", "types"]) => ok(&SchemaType::ALL),
        ("GET", ["schemas", "ids", id]) => reads::schema(registry, &call, parse_id(id)?, Form::Json).await,
        ("GET", ["schemas", "ids", id, "schema"]) => reads::schema(registry, &call, parse_id(id)?, Form::Text).await,
        ("GET", ["schemas", "ids", id, "versions"]) => reads::versions_of_schema(&registry.image(), &call, parse_id(id)?),
        ("GET", ["schemas", "ids", id, "subjects"]) => reads::subjects_of_schema(&registry.image(), &call, parse_id(id)?),
        ("GET", ["schemas", "guids", guid]) => reads::schema(registry, &call, parse_guid(guid)?, Form::Json).await,
        ("GET", ["schemas", "guids", guid, "ids"]) => reads::ids_of_schema(&registry.image(), parse_guid(guid)?),

        ("GET", ["subjects"]) => reads::subjects(registry, &call).await,
        ("POST", ["subjects", name]) => writes::look_up(registry, call, subject(name)?).await,
        ("DELETE", ["subjects", name]) => writes::delete_subject(registry, &call, subject(name)?).await,
        ("GET", ["subjects", name, "metadata"]) => reads::latest_with_metadata(registry, &call, subject(name)?).await,
        ("GET", ["subjects", name, "versions"]) => reads::versions(&registry.image(), &call, &subject(name)?),
        ("POST", ["subjects", name, "versions"]) => writes::register(registry, call, subject(name)?).await,
        ("GET", ["subjects", name, "versions", version]) =>
            reads::version(registry, &call, &subject(name)?, parse_version(version)?, Form::Json).await,
        ("DELETE", ["subjects", name, "versions", version]) =>
            writes::delete_version(registry, &call, subject(name)?, parse_version(version)?).await,
        ("GET", ["subjects", name, "versions", version, "schema"]) =>
            reads::version(registry, &call, &subject(name)?, parse_version(version)?, Form::Text).await,
        ("GET", ["subjects", name, "versions", version, "referencedby"]) =>
            reads::referrers(&registry.image(), &call, &subject(name)?, parse_version(version)?),

        ("POST", ["compatibility", "subjects", name, "versions"]) =>
            writes::test_compatibility(registry, &call, None, subject(name)?).await,
        ("POST", ["compatibility", "subjects", name, "versions", version]) =>
            writes::test_compatibility(registry, &call, Some(parse_version(version)?), subject(name)?).await,

        ("GET", ["config"] | ["config", _]) => config::get_config(registry, &call, scope()?).await,
        ("PUT", ["config"] | ["config", _]) => config::set_config(registry, call, scope()?).await,
        ("DELETE", ["config"] | ["config", _]) => config::delete_config(registry, scope()?).await,
        ("GET", ["mode"] | ["mode", _]) => config::get_mode(registry, &call, &scope()?),
        ("PUT", ["mode"] | ["mode", _]) => config::set_mode(registry, &call, scope()?).await,
        ("DELETE", ["mode"] | ["mode", _]) => config::delete_mode(registry, scope()?).await,

        ("GET", ["import", "max-id"]) => import::get_max_id(registry),
        ("PUT", ["import", "max-id"]) => import::set_max_id(registry, &call).await,

        ("GET", ["contexts"]) => ok(&["."]),
        // Recent serializers ask for a topic's associations first, and then fall back to the subject name strategy.
        ("GET", ["associations", ..]) => ok(&json!([])),
        ("GET", ["v1", "metadata", "id"]) => cluster_id(registry),
        (_, []) => ok(&json!({})),
        _ => Err(rejection(registry, method, path)),
    }
}

/// The error for a request that matches no route. An invalid subject is reported first.
fn rejection(registry: &Registry<'_>, method: &str, path: &[&str]) -> RegistryError {
    let subject_error = match path {
        ["subjects", name, ..] => resolve_alias(registry, name).err(),
        ["config" | "mode", name] => parse_scope(name).err(),
        _ => None,
    };
    if let Some(error) = subject_error {
        return error;
    }

    match path {
        ["subjects", _, "versions", _, "tags"] | ["associations" | "dek-registry" | "exporters", ..] => {
            unsupported_feature()
        }
        ["schemas", ..] if method != "GET" => method_not_allowed(),
        ["subjects" | "config" | "mode" | "contexts"]
        | ["subjects" | "config" | "mode", _]
        | ["subjects", _, "versions" | "metadata"]
        | ["subjects", _, "versions", _]
        | ["subjects", _, "versions", _, "schema" | "referencedby"]
        | ["compatibility", "subjects", _, "versions"]
        | ["compatibility", "subjects", _, "versions", _]
        | ["import", "max-id"] => method_not_allowed(),
        _ => not_found(),
    }
}

/// Checks `name`, and returns the subject that it stands for.
pub(super) fn resolve_alias(registry: &Registry<'_>, name: &str) -> Result<Subject, RegistryError> {
    parse_subject(name)?;
    Ok(registry.image().resolve_alias(name).into())
}

fn parse_id(text: &str) -> Result<SchemaKey, RegistryError> {
    text.parse().map(SchemaKey::Id).map_err(|_| not_found())
}

fn parse_guid(text: &str) -> Result<SchemaKey, RegistryError> {
    text.parse().map(SchemaKey::Guid).map_err(|_| RegistryError::schema_not_found(text))
}

/// `GET /v1/metadata/id`
fn cluster_id(registry: &Registry<'_>) -> Handled {
    let cluster_id = registry.handle.image().cluster_id.clone();
    let clusters = json!({"kafka-cluster": cluster_id.as_str(), "schema-registry-cluster": "schema-registry"});
    ok(&json!({"scope": {"path": [], "clusters": clusters}}))
}
