//! The quotas of users, client IDs and IP addresses, and the SCRAM credentials that are listed with a user's quotas.

use std::collections::BTreeMap;

use super::Session;
use super::entity::{Target, USERS};
use crate::client::admin::ClientQuotaEntity;
use crate::tools::ToolError;
use crate::tools::admin_command::{fitted_table, prints_table};
use crate::tools::table::Cell;
use crate::types::access::EntityName;

/// The entity types in the order that they are printed, with their names in Kafka's messages.
const LABELS: [(&str, &str); 3] = [("user", "user-principal"), ("client-id", "client-id"), ("ip", "ip")];

/// Prints the quotas of the matching entities, followed by the credentials of the matching users.
pub(super) async fn describe(session: &mut Session, entity: &Target) -> Result<(), ToolError> {
    let as_table = prints_table(session);
    let mut table = fitted_table(&["USER", "CLIENT-ID", "IP", "CONFIG", "VALUE"]);
    let mut print = |session: &mut Session, kind: &str, owner: &ClientQuotaEntity, values: Vec<(String, String)>| {
        if as_table {
            for (key, value) in values {
                let name = |(entity_type, _): (&str, &str)| {
                    owner.get(entity_type).map(|name| name.text().unwrap_or("<default>"))
                };
                table.row(LABELS.map(name).map(Cell::from).into_iter().chain([key.into(), value.into()]));
            }
        } else {
            let values: Vec<String> = values.iter().map(|(key, value)| format!("{key}={value}")).collect();
            session.output.notice(format_args!("{kind} configs for {} are {}", label(owner), values.join(", ")));
        }
    };
    for (owner, quotas) in session.admin.describe_quotas(&entity.quota_parts()).await? {
        let number = |value: f64| if as_table { value.to_string() } else { java_double(value) };
        print(session, "Quota", &owner, quotas.into_iter().map(|(key, value)| (key, number(value))).collect());
    }
    if entity.entity_type == USERS && !entity.has_client() && entity.name != Some(EntityName::Default) {
        let name = entity.name.as_ref().and_then(EntityName::text);
        for (user, credentials) in session.admin.describe_credentials(name).await? {
            let owner = BTreeMap::from([("user".to_owned(), EntityName::Named(user.into()))]);
            let values = credentials
                .iter()
                .map(|(mechanism, count)| (mechanism.name().to_owned(), format!("iterations={count}")));
            print(session, "SCRAM credential", &owner, values.collect());
        }
    }
    if as_table {
        session.output.table(&table);
    }
    Ok(())
}

fn label(entity: &ClientQuotaEntity) -> String {
    let part = |(entity_type, label): &(&str, &str)| {
        let name = entity.get(*entity_type)?.text();
        Some(name.map_or_else(|| format!("the default {label}"), |name| format!("{label} '{name}'")))
    };
    LABELS.iter().filter_map(part).collect::<Vec<_>>().join(", ")
}

/// Formats a number like Java's `Double.toString`: `1024.0` or `2.097152E7`.
fn java_double(value: f64) -> String {
    if (1e-3..1e7).contains(&value.abs()) || !value.is_normal() {
        return format!("{value:?}");
    }
    let text = format!("{value:E}");
    if text.contains('.') { text } else { text.replace('E', ".0E") }
}

/// Applies the changes, or returns the reason why they were not sent.
pub(super) async fn alter(
    session: &mut Session,
    entity: &Target,
    changes: &[(String, Option<f64>)],
) -> Result<Option<String>, ToolError> {
    let parts = entity.quota_parts();
    let mut missing: Vec<&str> =
        changes.iter().filter(|(_, value)| value.is_none()).map(|(key, _)| key.as_str()).collect();
    if !missing.is_empty() {
        let current = session.admin.describe_quotas(&parts).await?;
        missing.retain(|key| !current.values().any(|quotas| quotas.contains_key(*key)));
    }
    if !missing.is_empty() {
        return Ok(Some(format!("Invalid config(s): {}", missing.join(","))));
    }
    session.admin.alter_quotas(&parts, changes).await?;
    Ok(None)
}
