//! Creates the source's ACLs on the target, except those that would reach beyond the export.

use std::collections::BTreeSet;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_base::types::access::{PatternType, ResourceType};
use streamkeeper_base::types::printable::{pluralize, printable};
use streamkeeper_client::admin::{Admin, ResourcePattern};

use super::Exported;
use crate::BackupError;
use crate::catalog::Catalog;

/// `others` are the target's topics that are not part of the export.
pub(super) async fn copy(
    admin: &mut Admin,
    catalog: &Catalog,
    others: &BTreeSet<String>,
    has_all_topics: bool,
    report: &mut Exported,
) -> Result<(), BackupError> {
    let acls: Vec<_> = catalog.acls.iter().collect();
    let mut unselected = 0;
    for of_resource in acls.chunk_by(|(previous, _), (next, _)| previous == next) {
        let Some((resource, _)) = of_resource.first() else { continue };
        let is_selected = has_all_topics
            || applies(resource, ResourceType::Topic, catalog.topics.keys())
            || applies(resource, ResourceType::Group, catalog.groups.keys());
        let is_global = resource.name == "*" || resource.resource_type == ResourceType::Cluster as i8;
        if !is_selected {
            unselected += of_resource.len();
        } else if (is_global && !others.is_empty()) || applies(resource, ResourceType::Topic, others.iter()) {
            report.omissions.push(printable(&format!(
                "{} on {}, which would also affect the target's other users; use `streamkeeper acls`",
                pluralize(of_resource.len(), "ACL"),
                resource.name
            )));
        } else {
            let entries: Vec<_> = of_resource.iter().map(|(_, entry)| entry).collect();
            let created = admin.create_acls(resource, &entries).await?.into_iter().collect::<Result<(), _>>();
            if created.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::SecurityDisabled)) {
                report
                    .omissions
                    .push(format!("{}, because the target has no authorizer", pluralize(acls.len(), "ACL")));
                return Ok(());
            }
            created?;
            report.acls += entries.len();
        }
    }
    if unselected > 0 {
        report.omissions.push(format!("{} on neither the named topics nor their groups", pluralize(unselected, "ACL")));
    }
    Ok(())
}

/// Whether the pattern matches one of these resources.
fn applies<'a>(pattern: &ResourcePattern, kind: ResourceType, mut names: impl Iterator<Item = &'a String>) -> bool {
    let is_prefix = pattern.pattern_type == PatternType::Prefixed as i8;
    pattern.resource_type == kind as i8
        && names.any(|name| {
            if is_prefix { name.starts_with(&pattern.name) } else { pattern.name == "*" || pattern.name == *name }
        })
}
