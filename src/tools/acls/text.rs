//! Formats ACLs as Kafka's tool does, or as a table. Names are escaped here, because they come from the cluster.

use std::collections::BTreeSet;
use std::fmt::Debug;

use streamkeeper_base::types::access::{Operation, PatternType, Permission, ResourceType};
use streamkeeper_base::types::printable::printable;
use streamkeeper_client::admin::{AclEntry, AclFilter, ResourcePattern};

use super::Acls;
use crate::admin_command::fitted_table;
use crate::table::{Cell, Table};

/// Spells an enum variant like Kafka's constant, such as `DESCRIBE_CONFIGS`.
pub(super) fn constant(variant: Option<impl Debug>) -> String {
    let Some(variant) = variant else { return "UNKNOWN".to_owned() };
    let mut name = String::new();
    for char in format!("{variant:?}").chars() {
        if char.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(char.to_ascii_uppercase());
    }
    name
}

/// The name of a pattern type, including those that only filters have.
pub(super) fn pattern_type(code: i8) -> String {
    match code {
        AclFilter::ANY => "ANY".to_owned(),
        AclFilter::MATCH => "MATCH".to_owned(),
        _ => constant(PatternType::from_code(code)),
    }
}

pub(super) fn pattern(resource: &ResourcePattern) -> String {
    format!(
        "ResourcePattern(resourceType={}, name={}, patternType={})",
        constant(ResourceType::from_code(resource.resource_type)),
        printable(&resource.name),
        pattern_type(resource.pattern_type)
    )
}

pub(super) fn entry(entry: &AclEntry) -> String {
    format!(
        "(principal={}, host={}, operation={}, permissionType={})",
        printable(&entry.principal),
        printable(&entry.host),
        constant(Operation::from_code(entry.operation)),
        constant(Permission::from_code(entry.permission))
    )
}

/// Formats each entry as an indented line.
pub(super) fn lines<'a>(entries: impl IntoIterator<Item = &'a AclEntry>) -> String {
    entries.into_iter().flat_map(|acl| ["\t".to_owned(), entry(acl), "\n".to_owned()]).collect()
}

/// The output of `kafka-acls --list`.
pub(super) fn listing(acls: &Acls) -> String {
    let block =
        |(resource, entries)| format!("Current ACLs for resource `{}`:\n{}\n", pattern(resource), lines(entries));
    acls.iter().map(block).collect()
}

/// The confirmation prompt for removing `entries`, or all ACLs on the resource if `entries` is empty.
pub(super) fn removal_question(resource: &ResourcePattern, entries: &BTreeSet<AclEntry>) -> String {
    let pattern = pattern(resource);
    if entries.is_empty() {
        return format!("Are you sure you want to delete all ACLs for resource filter `{pattern}`? (y/n)");
    }
    format!("Are you sure you want to remove ACLs: \n {} from resource filter `{pattern}`? (y/n)", lines(entries))
}

pub(super) fn table(acls: &Acls) -> Table {
    let mut table =
        fitted_table(&["RESOURCE-TYPE", "NAME", "PATTERN-TYPE", "PRINCIPAL", "HOST", "OPERATION", "PERMISSION"]);
    for (resource, entries) in acls {
        for entry in entries {
            let cells = [
                constant(ResourceType::from_code(resource.resource_type)),
                resource.name.clone(),
                pattern_type(resource.pattern_type),
                entry.principal.clone(),
                entry.host.clone(),
                constant(Operation::from_code(entry.operation)),
                constant(Permission::from_code(entry.permission)),
            ];
            table.row(cells.map(Cell::from));
        }
    }
    table
}
