//! The quotas of users, client IDs and IP addresses, and the SCRAM credentials that are listed with a user's quotas.

use std::collections::BTreeMap;

use streamkeeper_base::types::access::EntityName;
use streamkeeper_client::admin::ClientQuotaEntity;

use super::Session;
use super::entity::{Target, USERS};
use crate::ToolError;
use crate::admin_command::{fitted_table, prints_table};
use crate::table::{Cell, Table};

/// The entity types in the order that they are printed, with their names in Kafka's messages.
const LABELS: [(&str, &str); 3] = [("user", "user-principal"), ("client-id", "client-id"), ("ip", "ip")];

/// Prints the quotas of the matching entities, followed by the credentials of the matching users.
pub(super) async fn describe(session: &mut Session, entity: &Target) -> Result<(), ToolError> {
    let as_table = prints_table(session);
    let mut table = fitted_table(&["USER", "CLIENT-ID", "IP", "CONFIG", "VALUE"]);
    for (owner, quotas) in session.admin.describe_quotas(&entity.quota_parts()).await? {
        let number = |value: f64| if as_table { value.to_string() } else { java_double(value) };
        let values = quotas.into_iter().map(|(key, value)| (key, number(value))).collect();
        print(session, &mut table, "Quota", &owner, values);
    }

    let may_have_credentials =
        entity.entity_type == USERS && !entity.has_client() && entity.name != Some(EntityName::Default);
    if may_have_credentials {
        let name = entity.name.as_ref().and_then(EntityName::text);
        for (user, credentials) in session.admin.describe_credentials(name).await? {
            let owner = BTreeMap::from([("user".to_owned(), EntityName::Named(user.into()))]);
            let mut values = Vec::new();
            for (mechanism, count) in credentials {
                values.push((mechanism.name().to_owned(), format!("iterations={count}")));
            }
            print(session, &mut table, "SCRAM credential", &owner, values);
        }
    }
    if as_table {
        session.output.table(&table);
    }
    Ok(())
}

/// Prints the configs of one entity as a sentence. If the command prints a table, adds them to `table` instead.
fn print(
    session: &mut Session,
    table: &mut Table,
    kind: &str,
    owner: &ClientQuotaEntity,
    values: Vec<(String, String)>,
) {
    if !prints_table(session) {
        let values: Vec<String> = values.iter().map(|(key, value)| format!("{key}={value}")).collect();
        session.output.notice(format_args!("{kind} configs for {} are {}", label(owner), values.join(", ")));
        return;
    }

    for (key, value) in values {
        let mut cells: Vec<Cell> = Vec::new();
        for (entity_type, _) in LABELS {
            let name = owner.get(entity_type).map(|name| name.text().unwrap_or("<default>"));
            cells.push(name.into());
        }
        cells.extend([key.into(), value.into()]);
        table.row(cells);
    }
}

fn label(entity: &ClientQuotaEntity) -> String {
    let mut parts = Vec::new();
    for (entity_type, label) in LABELS {
        let Some(name) = entity.get(entity_type) else { continue };
        parts.push(match name.text() {
            Some(name) => format!("{label} '{name}'"),
            None => format!("the default {label}"),
        });
    }
    parts.join(", ")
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
    // Only a quota that exists can be deleted. Start with all deletions, and keep those that match no current quota.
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
