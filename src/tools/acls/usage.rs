//! Validates the options of the ACL commands and expands them into ACLs. The error messages match Kafka's.

use std::collections::{BTreeMap, BTreeSet};

use super::text::{constant, pattern_type};
use crate::client::admin::{AclEntry, AclFilter, ResourcePattern};
use crate::tools::ToolError;
use crate::tools::admin_command::{reject_if, reject_together, require_address};
use crate::tools::options::Options;
use crate::tools::output::Output;
use crate::tools::topics::Style;
use crate::types::access::Operation::{
    All, Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe, DescribeConfigs, DescribeTokens,
    IdempotentWrite, Read, TwoPhaseCommit, Write,
};
use crate::types::access::{CLUSTER_NAME, Operation, PatternType, Permission, ResourceType, WILDCARD};

pub(super) const ACTIONS: [&str; 3] = ["list", "add", "remove"];

const RESOURCE_OPTIONS: [(&str, ResourceType); 5] = [
    ("topic", ResourceType::Topic),
    ("group", ResourceType::Group),
    ("transactional-id", ResourceType::TransactionalId),
    ("delegation-token", ResourceType::DelegationToken),
    ("user-principal", ResourceType::User),
];
/// The options that name the principals and hosts of each permission.
const PERMISSION_OPTIONS: [(Permission, &str, &str); 2] =
    [(Permission::Allow, "allow-principal", "allow-host"), (Permission::Deny, "deny-principal", "deny-host")];
/// The maximum number of ACLs in one command, which is also a broker's limit for one request.
const ACLS_MAX: usize = 10_000;

/// ACL entries by resource pattern.
pub(super) type Acls = BTreeMap<ResourcePattern, BTreeSet<AclEntry>>;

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
pub(super) fn check(style: Style, options: &Options, output: &mut Output) -> Result<Action, ToolError> {
    require_address(style, options, "One of --bootstrap-server or --bootstrap-controller must be specified")?;
    check_combination(options)?;
    let pattern = parse_pattern_type(style, options)?;
    reject_if(
        options.has("add") && PatternType::from_code(pattern).is_none(),
        &format!("A '--resource-pattern-type' value of '{}' is not valid when adding acls.", pattern_type(pattern)),
    )?;
    let resources = resources(options, pattern);
    let action = if options.has("list") {
        Action::List { resources, principals: principals(style, options, "principal")? }
    } else {
        reject_if(
            resources.is_empty(),
            "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or \
             --delegation-token <Delegation Token ID>",
        )?;
        let acls = expand(style, options, resources)?;
        let has_no_principal = acls.values().any(BTreeSet::is_empty);
        reject_if(
            has_no_principal && options.has("add"),
            "You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.",
        )?;
        // Kafka's tool ignores these options without a principal, and removes every ACL on the resource.
        let narrowing = ["operation", "allow-host", "deny-host", "producer", "consumer"];
        if let Some(option) = narrowing.iter().find(|option| has_no_principal && options.has(option)) {
            return Err(ToolError::Usage(format!(
                "--{option} needs --allow-principal or --deny-principal. To remove all ACLs on the resource, omit it."
            )));
        }
        if options.has("add") { Action::Add(acls) } else { Action::Remove(acls) }
    };
    for (option, reason) in ignored(options, pattern) {
        // Kafka's tool ignores these options too, but a native command has no existing scripts to keep working.
        reject_if(style == Style::Native, &format!("--{option} cannot be used {reason}"))?;
        output.warning(format_args!("WARN --{option} has no effect {reason}"));
    }
    Ok(action)
}

fn check_combination(options: &Options) -> Result<(), ToolError> {
    let has = |option: &str| options.has(option);
    reject_if(
        ACTIONS.into_iter().filter(|action| has(action)).count() != 1,
        "Command must include exactly one action: --list, --add, --remove. ",
    )?;
    let changes_only = ["producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"];
    reject_together(options, "list", &changes_only)?;
    for role in ["producer", "consumer"] {
        reject_together(options, role, &["operation", "deny-principal", "deny-host"])?;
    }
    reject_if(has("principal") && !has("list"), "The --principal option is only available if --list is set")?;
    reject_if(has("producer") && !has("topic"), "With --producer you must specify a --topic")?;
    reject_if(has("idempotent") && !has("producer"), "The --idempotent option is only available if --producer is set")?;
    let has_producer_resource = has("cluster") || has("transactional-id");
    reject_if(
        has("consumer") && (!has("topic") || !has("group") || has_producer_resource && !has("producer")),
        "With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option should \
         be specified.",
    )
}

/// Returns the given options that have no effect, each with the reason.
fn ignored(options: &Options, pattern: i8) -> impl Iterator<Item = (&'static str, &'static str)> {
    let has = |option: &str| options.has(option);
    let (has_role, with_role) = (has("producer") || has("consumer"), "with --producer or --consumer");
    let has_resource = has("cluster") || RESOURCE_OPTIONS.iter().any(|(option, _)| has(option));
    let cases = [
        ("operation", has("list"), "with --list"),
        ("resource-pattern-type", !has_resource, "without a resource"),
        ("allow-host", !has("allow-principal"), "without --allow-principal"),
        ("deny-host", !has("deny-principal"), "without --deny-principal"),
        ("cluster", pattern != PatternType::Literal.code(), "unless the pattern type is literal"),
        ("cluster", has_role, with_role),
        ("delegation-token", has_role, with_role),
        ("user-principal", has_role, with_role),
        ("group", has_role && !has("consumer"), "with --producer alone"),
    ];
    let applicable = cases.into_iter().filter(move |(option, applies, _)| *applies && options.has(option));
    applicable.map(|(option, _, reason)| (option, reason))
}

fn parse_pattern_type(style: Style, options: &Options) -> Result<i8, ToolError> {
    let name = options.value("resource-pattern-type").unwrap_or("literal");
    let codes = [PatternType::Literal.code(), PatternType::Prefixed.code(), AclFilter::ANY, AclFilter::MATCH];
    codes.into_iter().find(|code| pattern_type(*code).eq_ignore_ascii_case(name)).ok_or_else(|| {
        let hint = if style == Style::Native { "; use literal, prefixed, any or match" } else { "" };
        ToolError::Failed(format!("Cannot parse argument '{name}' of option resource-pattern-type{hint}"))
    })
}

fn resources(options: &Options, pattern_type: i8) -> BTreeSet<ResourcePattern> {
    let mut resources = BTreeSet::new();
    for (option, resource_type) in RESOURCE_OPTIONS {
        resources.extend(options.values(option).iter().map(|name| {
            // Kafka's tool trims every name except a transactional id.
            let name = if resource_type == ResourceType::TransactionalId { name.as_str() } else { name.trim() };
            ResourcePattern { resource_type: resource_type.code(), name: name.to_owned(), pattern_type }
        }));
    }
    let literal = PatternType::Literal.code();
    if options.has("idempotent") || options.has("cluster") && pattern_type == literal {
        let resource_type = ResourceType::Cluster.code();
        resources.insert(ResourcePattern { resource_type, name: CLUSTER_NAME.to_owned(), pattern_type: literal });
    }
    resources
}

fn principals(style: Style, options: &Options, option: &str) -> Result<BTreeSet<String>, ToolError> {
    let parse = |text: &String| match text.trim() {
        principal if principal.contains(':') => Ok(principal.to_owned()),
        name if style == Style::Native && !name.is_empty() => Ok(format!("User:{name}")),
        name => {
            Err(ToolError::Failed(format!("expected a string in format principalType:principalName but got {name}")))
        }
    };
    options.values(option).iter().map(parse).collect()
}

/// Combines the resources with every operation, principal and host.
fn expand(style: Style, options: &Options, resources: BTreeSet<ResourcePattern>) -> Result<Acls, ToolError> {
    let (mut acls, mut count) = (Acls::new(), 0_usize);
    for resource in resources {
        let Some(resource_type) = ResourceType::from_code(resource.resource_type) else { continue };
        let operations = operations(style, options, resource_type)?;
        if operations.is_empty() {
            continue;
        }
        let entries = acls.entry(resource).or_default();
        for (permission, principal_option, host_option) in PERMISSION_OPTIONS {
            let hosts = options.values(host_option).iter().map(|host| host.trim());
            let hosts: BTreeSet<&str> = hosts.chain((!options.has(host_option)).then_some(WILDCARD)).collect();
            for principal in principals(style, options, principal_option)? {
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
fn operations(style: Style, options: &Options, resource_type: ResourceType) -> Result<BTreeSet<Operation>, ToolError> {
    if options.has("producer") || options.has("consumer") {
        let roles: [(&str, ResourceType, &[Operation]); 5] = [
            ("producer", ResourceType::Topic, &[Write, Describe, Create]),
            ("producer", ResourceType::TransactionalId, &[Write, Describe]),
            ("idempotent", ResourceType::Cluster, &[IdempotentWrite]),
            ("consumer", ResourceType::Topic, &[Read, Describe]),
            ("consumer", ResourceType::Group, &[Read]),
        ];
        let selected =
            roles.into_iter().filter(|(role, applies_to, _)| options.has(role) && *applies_to == resource_type);
        return Ok(selected.flat_map(|(_, _, operations)| operations).copied().collect());
    }
    if !options.has("operation") {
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
    let parse = |name: &str| {
        let name = name.trim().replace(|char: char| style == Style::Native && "_-".contains(char), "");
        supported.iter().copied().find(|known| format!("{known:?}").eq_ignore_ascii_case(&name)).ok_or_else(|| {
            let names: Vec<String> = supported.iter().map(|known| constant(Some(known))).collect();
            let resource_type = constant(Some(resource_type));
            ToolError::Usage(format!("ResourceType {resource_type} only supports operations [{}]", names.join(", ")))
        })
    };
    let lists = options.values("operation").iter();
    lists.flat_map(|list| list.split(move |char| char == ',' && style == Style::Native)).map(parse).collect()
}
