//! Finds ACLs that brokers store although they match no request. Such an ACL would silently deny nobody.

use std::collections::BTreeSet;

use streamkeeper_base::types::access::{IpRange, PatternType, ResourceType, WILDCARD};
use streamkeeper_base::types::topic_names;
use streamkeeper_client::admin::ResourcePattern;

use super::Acls;

/// Describes each part of `acls` that matches nothing, and how to correct it.
pub(super) fn find(acls: &Acls) -> BTreeSet<String> {
    let mut mistakes = BTreeSet::new();
    for (resource, entries) in acls {
        mistakes.extend(in_resource(resource));
        for entry in entries {
            mistakes.extend(in_principal(&entry.principal));
            mistakes.extend(in_host(&entry.host));
        }
    }
    mistakes
}

fn in_resource(resource: &ResourcePattern) -> Option<String> {
    let name = &resource.name;
    let is_literal = resource.pattern_type == PatternType::Literal.code();
    if is_literal && name == WILDCARD {
        return None;
    }
    if name.ends_with(WILDCARD) {
        return Some(format!(
            "The '*' in '{name}' is no wildcard. For a prefix, omit it and use --resource-pattern-type prefixed."
        ));
    }
    if !is_literal || resource.resource_type != ResourceType::Topic.code() {
        return None;
    }
    topic_names::validation_error(name).map(|reason| format!("The name '{name}' matches no topic: {reason}"))
}

fn in_principal(principal: &str) -> Option<String> {
    let advice = match principal.strip_prefix("User:") {
        None => "Its type must be 'User', as in User:alice.",
        Some(name) if name.is_empty() || name.starts_with(' ') => "The name must directly follow 'User:'.",
        // The subject of a certificate may contain any character.
        Some(name) if name == WILDCARD || name.contains('=') => return None,
        Some(name) if name.contains([',', '*']) => "Give each user separately, or '*' for all.",
        Some(_) => return None,
    };
    Some(format!("The principal '{principal}' matches no client. {advice}"))
}

fn in_host(host: &str) -> Option<String> {
    let can_match = host == WILDCARD || IpRange::parse(host).is_some();
    (!can_match).then(|| format!("The host '{host}' matches no client. Use an IP address or '*'."))
}
