//! `kafka-acls` and `streamkeeper acls`. Kafka's counterpart is `AclCommand`.

mod mistakes;
pub(super) mod spec;
mod text;
mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Read, Write};

use streamkeeper_base::types::access::{CLUSTER_NAME, WILDCARD};
use streamkeeper_base::types::printable::printable;
use streamkeeper_client::admin::{AclEntry, AclFilter, ResourcePattern};
use streamkeeper_platform::stdout;

use self::spec::{ADD, ALLOW_PRINCIPAL, CLUSTER, DENY_PRINCIPAL, FORCE, PRINCIPAL, REMOVE};
use self::usage::Action;
use super::ToolError;
use super::admin_command::prints_table;
use super::command::{self, Invocation};
use super::common_options::LIST;
use super::operands::{no_operands, take_action_word, unknown_action};
use super::options::Options;
use super::output::Output;
use super::rules::reject_if;
use super::style::Style;

type Session = command::Session<()>;

/// ACL entries by resource pattern.
type Acls = BTreeMap<ResourcePattern, BTreeSet<AclEntry>>;

/// The maximum length of a reply to the confirmation prompt.
const REPLY_BYTES_MAX: u64 = 4096;

fn run(mut invocation: Invocation<'_>) -> Result<Output, ToolError> {
    let report = |output: &mut Output, message: String| output.error("Error while executing ACL command: ", message);
    match usage::check(&invocation.options, &mut invocation.output) {
        Ok(action) => invocation.with_admin((), &report, async |session| execute(session, &action).await),
        Err(error) => invocation.fail(error, &report),
    }
}

/// Rejects positional arguments, except in `--cluster kafka-cluster` and `--cluster '*'`, which many scripts use
/// although the option takes no value.
fn only_cluster_name(options: &mut Options) -> Result<(), ToolError> {
    if options.has(CLUSTER) && (options.positional == [CLUSTER_NAME] || options.positional == [WILDCARD]) {
        return Ok(());
    }
    no_operands(options)
}

/// Interprets `list [PRINCIPAL…]`, `allow PRINCIPAL…`, `deny PRINCIPAL…`, `add` and `remove`. The default is `list`.
fn short_form(options: &mut Options) -> Result<(), ToolError> {
    if options.has_any(&[LIST, ADD, REMOVE]) {
        return only_cluster_name(options);
    }
    let word = take_action_word(options);
    let (action, principal_option) = match word.as_str() {
        "list" => (LIST, Some(PRINCIPAL)),
        "allow" => (ADD, Some(ALLOW_PRINCIPAL)),
        "deny" => (ADD, Some(DENY_PRINCIPAL)),
        "add" => (ADD, None),
        "remove" => (REMOVE, None),
        _ => return Err(unknown_action(&word, &[], spec::NATIVE.subcommands)),
    };
    options.add(action, []);
    let principals = std::mem::take(&mut options.positional);
    match principal_option {
        Some(_) if principals.is_empty() => {
            reject_if(word != "list", &format!("'{word}' must be followed by a principal"))
        }
        Some(option) => {
            options.add(option, principals);
            Ok(())
        }
        None => {
            let text = format!("'{word}' takes principals as --allow-principal or --deny-principal");
            reject_if(!principals.is_empty(), &text)
        }
    }
}

async fn execute(session: &mut Session, action: &Action) -> Result<(), ToolError> {
    match action {
        Action::List { resources, principals } => list(session, resources, principals).await,
        Action::Add(acls) => add(session, acls).await,
        Action::Remove(acls) => remove(session, acls).await,
    }
}

fn by_resource(acls: impl IntoIterator<Item = (ResourcePattern, AclEntry)>) -> Acls {
    let mut grouped = Acls::new();
    for (resource, entry) in acls {
        grouped.entry(resource).or_default().insert(entry);
    }
    grouped
}

async fn list(
    session: &mut Session,
    resources: &BTreeSet<ResourcePattern>,
    principals: &BTreeSet<String>,
) -> Result<(), ToolError> {
    let mut found = Vec::new();
    if resources.is_empty() {
        found.extend(session.admin.describe_acls(None).await?);
    }
    for resource in resources {
        found.extend(session.admin.describe_acls(Some(resource)).await?);
    }
    found.retain(|(_, entry)| principals.is_empty() || principals.contains(&entry.principal));

    if prints_table(session) {
        session.output.table(&text::table(&by_resource(found)));
        return Ok(());
    }
    for principal in principals {
        session.output.notice(format_args!("ACLs for principal `{principal}`"));
        let own = found.extract_if(.., |(_, entry)| entry.principal == *principal);
        session.output.data(&text::listing(&by_resource(own)));
    }
    // This prints something only if no principals were given. Otherwise the loop has emptied `found`.
    session.output.data(&text::listing(&by_resource(found)));
    Ok(())
}

async fn add(session: &mut Session, acls: &Acls) -> Result<(), ToolError> {
    for (resource, entries) in acls {
        if prints_table(session) {
            create(session, resource, &entries.iter().collect::<Vec<_>>()).await?;
            continue;
        }

        let described = session.admin.describe_acls(Some(resource)).await?;
        let existing = by_resource(described).remove(resource).unwrap_or_default();
        let pattern = text::pattern(resource);
        for entry in entries.intersection(&existing) {
            let entry = text::entry(entry);
            session.output.notice(format_args!("Acl (pattern={pattern}, entry={entry}) already exists."));
        }
        let new: Vec<&AclEntry> = entries.difference(&existing).collect();
        if !new.is_empty() {
            let lines = text::lines(new.iter().copied());
            session.output.data(&format!("Adding ACLs for resource `{pattern}`: \n {lines}\n"));
            create(session, resource, &new).await?;
        }
    }
    if prints_table(session) {
        session.output.table(&text::table(acls));
    }
    Ok(())
}

/// Creates ACLs on one resource, and returns the first error. The broker accepts or rejects each ACL separately.
async fn create(session: &mut Session, resource: &ResourcePattern, entries: &[&AclEntry]) -> Result<(), ToolError> {
    let results = session.admin.create_acls(resource, entries).await?;
    for (entry, _) in entries.iter().zip(&results).filter(|(_, result)| result.is_ok()) {
        session.output.record_change(format_args!("Added {} for `{}`.", text::entry(entry), text::pattern(resource)));
    }
    Ok(results.into_iter().collect::<Result<(), _>>()?)
}

/// Asks about every resource before it removes anything, so that an interrupted dialog changes nothing.
async fn remove(session: &mut Session, acls: &Acls) -> Result<(), ToolError> {
    let is_native = session.options.style == Style::Native;
    let mut filters = Vec::new();
    for (resource, entries) in acls {
        let is_confirmed = session.options.has(FORCE) || confirm(session, &text::removal_question(resource, entries))?;
        if !is_confirmed && is_native {
            return Err(ToolError::failed("The removal was not confirmed with 'y'; nothing was removed."));
        }
        if !is_confirmed {
            continue;
        }
        if entries.is_empty() {
            filters.push(AclFilter { resource: Some(resource), entry: None });
        }
        for entry in entries {
            filters.push(AclFilter { resource: Some(resource), entry: Some(entry) });
        }
    }
    if filters.is_empty() {
        return Ok(());
    }

    let removed = by_resource(session.admin.delete_acls(&filters).await?);
    let is_retried = session.admin.is_change_in_doubt();
    if is_retried {
        session
            .output
            .warning("WARN The request was retried. An earlier attempt may have removed ACLs that are not shown.");
    }
    if prints_table(session) {
        session.output.table(&text::table(&removed));
    }
    if is_native && !is_retried {
        for filter in filters {
            check_removed(session, filter, &removed).await?;
        }
    }
    Ok(())
}

/// Fails if `filter` removed nothing, because the access that it was to change is then still the same.
async fn check_removed(session: &mut Session, filter: AclFilter<'_>, removed: &Acls) -> Result<(), ToolError> {
    let Some(resource) = filter.resource else { return Ok(()) };
    let is_selected = |other: &ResourcePattern| {
        other.resource_type == resource.resource_type
            && (other.name == resource.name || resource.pattern_type == AclFilter::MATCH)
    };
    let mut entries = removed.iter().filter(|(other, _)| is_selected(other)).flat_map(|(_, entries)| entries);
    if entries.any(|entry| filter.entry.is_none_or(|wanted| wanted == entry)) {
        return Ok(());
    }

    let pattern = text::pattern(resource);
    let advice = "The principal, host, operation and pattern type must be equal to those in `streamkeeper acls list`.";
    if let Some(entry) = filter.entry {
        return Err(ToolError::failed(format!("No ACL matches {} for `{pattern}`. {advice}", text::entry(entry))));
    }
    // A resource that has no ACLs at all is already as requested.
    let any_pattern = ResourcePattern { pattern_type: AclFilter::MATCH, ..resource.clone() };
    let Some((other, _)) = session.admin.describe_acls(Some(&any_pattern)).await?.pop() else { return Ok(()) };
    Err(ToolError::failed(format!("`{pattern}` has no ACLs, but those of `{}` apply. {advice}", text::pattern(&other))))
}

/// Prints a question immediately, and returns whether the next line of stdin is `y`.
fn confirm(session: &Session, question: &str) -> Result<bool, ToolError> {
    let asked = if prints_table(session) {
        writeln!(io::stderr(), "{question}")
    } else {
        stdout::print(format_args!("{question}\n"))
    };
    let mut reply = String::new();
    let read = asked.and_then(|()| io::stdin().lock().take(REPLY_BYTES_MAX).read_line(&mut reply));
    let reason = match read {
        Ok(0) => "stdin is at its end".to_owned(),
        Ok(_) => return Ok(reply.trim().eq_ignore_ascii_case("y")),
        Err(error) => printable(&error.to_string()),
    };
    Err(ToolError::failed(format!(
        "Cannot read the confirmation: {reason}. Use --force to remove ACLs without a prompt."
    )))
}
