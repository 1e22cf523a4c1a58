//! Validates the options of the ACL commands and expands them into ACLs. The error messages match Kafka's.

use std::collections::BTreeSet;

use streamkeeper_base::types::access::Operation::{
    self, All, Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe, DescribeConfigs,
    DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
};
use streamkeeper_base::types::access::{CLUSTER_NAME, PatternType, Permission, ResourceType, WILDCARD};
use streamkeeper_client::admin::{AclEntry, AclFilter, ResourcePattern};

use super::spec::{
    ADD, ALLOW_HOST, ALLOW_PRINCIPAL, CLUSTER, CONSUMER, DELEGATION_TOKEN, DENY_HOST, DENY_PRINCIPAL, IDEMPOTENT,
    OPERATION, PRINCIPAL, PRODUCER, RESOURCE_PATTERN_TYPE, RULES, TRANSACTIONAL_ID, USER_PRINCIPAL,
};
use super::text::{constant, pattern_type};
use super::{Acls, mistakes};
use crate::ToolError;
use crate::admin_command::require_address;
use crate::common_options::{GROUP, LIST, TOPIC};
use crate::options::Options;
use crate::output::Output;
use crate::rules::{self, reject_if};
use crate::spec::Name;
use crate::style::Style;

const RESOURCE_OPTIONS: [(Name, ResourceType); 5] = [
    (TOPIC, ResourceType::Topic),
    (GROUP, ResourceType::Group),
    (TRANSACTIONAL_ID, ResourceType::TransactionalId),
    (DELEGATION_TOKEN, ResourceType::DelegationToken),
    (USER_PRINCIPAL, ResourceType::User),
];
const PERMISSION_OPTIONS: [PermissionOptions; 2] = [
    PermissionOptions { permission: Permission::Allow, principal: ALLOW_PRINCIPAL, host: ALLOW_HOST },
    PermissionOptions { permission: Permission::Deny, principal: DENY_PRINCIPAL, host: DENY_HOST },
];
/// The maximum number of ACLs in one command, which is also a broker's limit for one request.
const ACLS_MAX: usize = 10_000;

/// The options that name the principals and hosts of a permission.
struct PermissionOptions {
    permission: Permission,
    principal: Name,
    host: Name,
}

/// A validated command.
pub(super) enum Action {
    /// An empty set matches everything.
    List {
        resources: BTreeSet<ResourcePattern>,
        principals: BTreeSet<String>,
    },
    Add(Acls),
    /// A resource without entries loses all its ACLs.
    Remove(Acls),
}

/// Validates the options, and warns about those that have no effect.
pub(super) fn check(options: &Options, output: &mut Output) -> Result<Action, ToolError> {
    require_address(options, "One of --bootstrap-server or --bootstrap-controller must be specified")?;
    rules::check(RULES, options)?;
    let pattern = parse_pattern_type(options)?;
    reject_if(
        options.has(ADD) && PatternType::from_code(pattern).is_none(),
        &format!("A '--resource-pattern-type' value of '{}' is not valid when adding acls.", pattern_type(pattern)),
    )?;
    let resources = resources(options, pattern);
    let action = if options.has(LIST) {
        Action::List { resources, principals: principals(options, PRINCIPAL)? }
    } else {
        reject_if(
            resources.is_empty(),
            "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or \
             --delegation-token <Delegation Token ID>",
        )?;
        let acls = expand(options, resources)?;
        let has_no_principal = acls.values().any(BTreeSet::is_empty);
        reject_if(
            has_no_principal && options.has(ADD),
            "You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.",
        )?;
        // Reject options that narrow a removal but come without a principal. Kafka's tool ignores them in that case,
        // and removes every ACL on the resource.
        let narrowing = [OPERATION, ALLOW_HOST, DENY_HOST, PRODUCER, CONSUMER];
        if let Some(option) = options.given(&narrowing).first()
            && has_no_principal
        {
            return Err(ToolError::Usage(format!(
                "--{option} needs --allow-principal or --deny-principal. To remove all ACLs on the resource, omit it."
            )));
        }
        if options.has(ADD) { Action::Add(acls) } else { Action::Remove(acls) }
    };

    for (option, reason) in ignored(options, pattern) {
        // Kafka's tool ignores these options, so existing scripts may pass them. Only native commands reject them.
        reject_if(options.style == Style::Native, &format!("--{option} cannot be used {reason}"))?;
        output.warning(format_args!("WARN --{option} has no effect {reason}"));
    }
    if let Action::Add(acls) = &action {
        for mistake in mistakes::find(acls) {
            reject_if(options.style == Style::Native, &mistake)?;
            output.warning(format_args!("WARN {mistake}"));
        }
    }
    Ok(action)
}

/// Returns the given options that have no effect, each with the reason.
fn ignored(options: &Options, pattern: i8) -> Vec<(Name, &'static str)> {
    let has_resource = options.has(CLUSTER) || RESOURCE_OPTIONS.iter().any(|(option, _)| options.has(*option));
    let mut ignored = Vec::new();
    if options.has(LIST) {
        ignored.push((OPERATION, "with --list"));
    }
    if !has_resource {
        ignored.push((RESOURCE_PATTERN_TYPE, "without a resource"));
    }
    if !options.has(ALLOW_PRINCIPAL) {
        ignored.push((ALLOW_HOST, "without --allow-principal"));
    }
    if !options.has(DENY_PRINCIPAL) {
        ignored.push((DENY_HOST, "without --deny-principal"));
    }
    if pattern != PatternType::Literal.code() {
        ignored.push((CLUSTER, "unless the pattern type is literal"));
    }
    if options.has_any(&[PRODUCER, CONSUMER]) {
        for option in [CLUSTER, DELEGATION_TOKEN, USER_PRINCIPAL] {
            ignored.push((option, "with --producer or --consumer"));
        }
        if !options.has(CONSUMER) {
            ignored.push((GROUP, "with --producer alone"));
        }
    }

    ignored.retain(|(option, _)| options.has(*option));
    ignored
}

fn parse_pattern_type(options: &Options) -> Result<i8, ToolError> {
    let name = options.value(RESOURCE_PATTERN_TYPE).unwrap_or("literal");
    let codes = [PatternType::Literal.code(), PatternType::Prefixed.code(), AclFilter::ANY, AclFilter::MATCH];
    codes.into_iter().find(|code| pattern_type(*code).eq_ignore_ascii_case(name)).ok_or_else(|| {
        let hint = if options.style == Style::Native { "; use literal, prefixed, any or match" } else { "" };
        ToolError::failed(format!("Cannot parse argument '{name}' of option resource-pattern-type{hint}"))
    })
}

fn resources(options: &Options, pattern_type: i8) -> BTreeSet<ResourcePattern> {
    let mut resources = BTreeSet::new();
    for (option, resource_type) in RESOURCE_OPTIONS {
        for name in options.values(option) {
            // Kafka's tool trims every name except a transactional id.
            let name = if resource_type == ResourceType::TransactionalId { name.as_str() } else { name.trim() };
            resources.insert(ResourcePattern {
                resource_type: resource_type.code(),
                name: name.to_owned(),
                pattern_type,
            });
        }
    }
    let literal = PatternType::Literal.code();
    if options.has(IDEMPOTENT) || (options.has(CLUSTER) && pattern_type == literal) {
        let resource_type = ResourceType::Cluster.code();
        resources.insert(ResourcePattern { resource_type, name: CLUSTER_NAME.to_owned(), pattern_type: literal });
    }
    resources
}

fn principals(options: &Options, option: Name) -> Result<BTreeSet<String>, ToolError> {
    let parse = |text: &String| match text.trim() {
        principal if principal.contains(':') => Ok(principal.to_owned()),
        name if options.style == Style::Native && !name.is_empty() => Ok(format!("User:{name}")),
        name => {
            Err(ToolError::failed(format!("expected a string in format principalType:principalName but got {name}")))
        }
    };
    options.values(option).iter().map(parse).collect()
}

/// Combines the resources with every operation, principal and host.
fn expand(options: &Options, resources: BTreeSet<ResourcePattern>) -> Result<Acls, ToolError> {
    let mut acls = Acls::new();
    let mut count = 0_usize;
    for resource in resources {
        let Some(resource_type) = ResourceType::from_code(resource.resource_type) else { continue };
        let operations = operations(options, resource_type)?;
        if operations.is_empty() {
            continue;
        }
        let entries = acls.entry(resource).or_default();
        for PermissionOptions { permission, principal: principal_option, host: host_option } in PERMISSION_OPTIONS {
            let mut hosts: BTreeSet<&str> = options.values(host_option).iter().map(|host| host.trim()).collect();
            if hosts.is_empty() {
                hosts.insert(WILDCARD);
            }
            for principal in principals(options, principal_option)? {
                count += hosts.len() * operations.len();
                reject_if(
                    count > ACLS_MAX,
                    &format!("The options describe more than {ACLS_MAX} ACLs; split the command"),
                )?;
                for host in &hosts {
                    entries.extend(operations.iter().map(|operation| AclEntry {
                        principal: principal.clone(),
                        host: (*host).to_owned(),
                        operation: operation.code(),
                        permission: permission.code(),
                    }));
                }
            }
        }
    }
    Ok(acls)
}

/// Returns the operations that `--producer`, `--consumer` or `--operation` select for a type of resource.
fn operations(options: &Options, resource_type: ResourceType) -> Result<BTreeSet<Operation>, ToolError> {
    if options.has_any(&[PRODUCER, CONSUMER]) {
        return Ok(role_operations(options, resource_type));
    }
    if !options.has(OPERATION) {
        return Ok(BTreeSet::from([All]));
    }
    let supported: &[Operation] = match resource_type {
        ResourceType::Topic => &[All, Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
        ResourceType::Group => &[All, Read, Delete, Describe, DescribeConfigs, AlterConfigs],
        ResourceType::Cluster => {
            &[All, Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite]
        }
        ResourceType::TransactionalId => &[All, Write, Describe, TwoPhaseCommit],
        ResourceType::DelegationToken => &[All, Describe],
        ResourceType::User => &[All, CreateTokens, DescribeTokens],
    };

    let mut operations = BTreeSet::new();
    for value in options.values(OPERATION) {
        // Native commands also accept a list, and names such as `describe-configs`.
        let names: Vec<String> = match options.style {
            Style::Kafka => vec![value.trim().to_owned()],
            Style::Native => value.split(',').map(|name| name.trim().replace(['_', '-'], "")).collect(),
        };
        for name in names {
            let found = supported.iter().find(|known| format!("{known:?}").eq_ignore_ascii_case(&name));
            let Some(operation) = found else { return Err(unsupported_operation(resource_type, supported)) };
            operations.insert(*operation);
        }
    }
    Ok(operations)
}

fn role_operations(options: &Options, resource_type: ResourceType) -> BTreeSet<Operation> {
    let mut operations = BTreeSet::new();
    match resource_type {
        ResourceType::Topic => {
            if options.has(PRODUCER) {
                operations.extend([Write, Describe, Create]);
            }
            if options.has(CONSUMER) {
                operations.extend([Read, Describe]);
            }
        }
        ResourceType::TransactionalId if options.has(PRODUCER) => operations.extend([Write, Describe]),
        ResourceType::Cluster if options.has(IDEMPOTENT) => operations.extend([IdempotentWrite]),
        ResourceType::Group if options.has(CONSUMER) => operations.extend([Read]),
        _ => {}
    }
    operations
}

fn unsupported_operation(resource_type: ResourceType, supported: &[Operation]) -> ToolError {
    let names: Vec<String> = supported.iter().map(|known| constant(Some(known))).collect();
    let resource_type = constant(Some(resource_type));
    ToolError::Usage(format!("ResourceType {resource_type} only supports operations [{}]", names.join(", ")))
}
