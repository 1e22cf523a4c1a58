//! `streamkeeper users`, which manages SCRAM credentials.
//!
//! A positional argument may be a password that was typed by mistake. So errors quote only a valid user name.

mod password;
pub(super) mod spec;

use std::collections::BTreeMap;

use streamkeeper_base::types::{ErrorCode, ScramMechanism};
use streamkeeper_client::admin::NewCredential;

use self::spec::{IF_EXISTS, IF_NOT_EXISTS, ITERATIONS, MECHANISM, PASSWORD_FILE, USER};
use super::ToolError;
use super::admin_command::fitted_table;
use super::command::{self, Invocation, to_stderr};
use super::common_options::{ALTER, CREATE, DELETE, LIST};
use super::error::usage_error;
use super::operands::take_action;
use super::options::Options;
use super::output::Output;
use super::rules::reject_if;

type Session = command::Session<()>;

/// The user and credentials that the options select.
struct Selection {
    user: String,
    mechanism: Option<ScramMechanism>,
    iterations: Option<i32>,
}

fn run(invocation: Invocation<'_>) -> Result<Output, ToolError> {
    let selection = check(&invocation.options)?;
    invocation.with_admin((), &to_stderr("Error: "), async |session| {
        if session.options.has(LIST) {
            list(session).await
        } else if session.options.has(DELETE) {
            delete(session, &selection).await
        } else {
            set_password(session, &selection).await
        }
    })
}

/// Interprets an action followed by a user name.
fn action_and_user(options: &mut Options) -> Result<(), ToolError> {
    let action = take_action(options, &[LIST, CREATE, ALTER, DELETE], &[])
        .map_err(|_| usage_error("The action must be list, create, alter or delete"))?;
    let mut words = std::mem::take(&mut options.positional).into_iter();
    if let Some(name) = words.next() {
        let hint = "The password is read from a prompt, stdin or --password-file.";
        reject_if(words.len() > 0 || options.has(USER), &format!("'{action}' takes one user name. {hint}"))?;
        reject_if(name.contains(':'), &format!("Use --user for a name that contains a colon. {hint}"))?;
        options.add(USER, [name]);
    }
    Ok(())
}

fn check(options: &Options) -> Result<Selection, ToolError> {
    let user = options.value(USER).unwrap_or_default().to_owned();
    let needs_user = options.has(USER) || !options.has(LIST);
    reject_if(needs_user && user.is_empty(), "The user name is missing")?;

    let iterations = options.number(ITERATIONS)?;
    let range = NewCredential::ITERATIONS;
    reject_if(
        iterations.is_some_and(|count| !range.contains(&count)),
        &format!("--iterations must be from {} to {}", range.start(), range.end()),
    )?;

    let mechanism = options.value(MECHANISM).map(parse_mechanism).transpose()?;
    Ok(Selection { user, mechanism, iterations })
}

fn parse_mechanism(name: &str) -> Result<ScramMechanism, ToolError> {
    let invalid = || ToolError::Usage(format!("'{name}' is not SCRAM-SHA-256 or SCRAM-SHA-512"));
    ScramMechanism::from_name(&name.to_uppercase()).ok_or_else(invalid)
}

fn not_found(user: &str) -> ToolError {
    ToolError::failed(format!("User '{user}' has no SCRAM credentials."))
}

async fn list(session: &mut Session) -> Result<(), ToolError> {
    let name = session.options.value(USER);
    let users = session.admin.describe_credentials(name).await?;
    if let Some(name) = name
        && users.is_empty()
    {
        return Err(not_found(name));
    }
    let mut table = fitted_table(&["USER", "MECHANISM", "ITERATIONS"]);
    for (user, credentials) in users {
        for (mechanism, iterations) in credentials {
            table.row([user.as_str().into(), mechanism.name().into(), iterations.into()]);
        }
    }
    session.output.table(&table);
    Ok(())
}

/// Runs `create` or `alter`.
async fn set_password(session: &mut Session, selection: &Selection) -> Result<(), ToolError> {
    let user = selection.user.as_str();
    let is_create = session.options.has(CREATE);
    let mut by_user = session.admin.describe_credentials(Some(user)).await?;
    let current: BTreeMap<_, _> = by_user.remove(user).unwrap_or_default();
    let exists = !current.is_empty();
    if is_create && exists {
        if session.options.has(IF_NOT_EXISTS) {
            return Ok(());
        }
        let message = format!("User '{user}' already exists. Use 'users alter' to change the password.");
        return Err(ToolError::failed(message));
    }
    if !is_create && !exists {
        return Err(not_found(user));
    }
    let password = password::read(session.options.value(PASSWORD_FILE), user)?;
    let mut changed = Vec::new();
    for mechanism in ScramMechanism::ALL {
        let is_selected = selection.mechanism.map_or(is_create, |only| only == mechanism);
        // Every credential gets the password, so that the previous one ends.
        if is_selected || current.contains_key(&mechanism) {
            let chosen = selection.iterations.filter(|_| is_selected || selection.mechanism.is_none());
            let iterations = chosen.or(current.get(&mechanism).copied()).unwrap_or(*NewCredential::ITERATIONS.start());
            let change = (mechanism, Some(NewCredential { password: password.clone(), iterations }));
            let altered = session.admin.alter_credentials(user, &[change]).await;
            if let Err(error) = altered {
                if let Some(name) = changed.first() {
                    session.output.warning(format_args!("WARN The password was set only for {name}."));
                }
                return Err(error.into());
            }
            changed.push(mechanism.name());
        }
    }

    let verb = if is_create { "Created" } else { "Changed the password of" };
    session.output.notice(format_args!("{verb} user {user} ({}).", changed.join(", ")));
    Ok(())
}

async fn delete(session: &mut Session, selection: &Selection) -> Result<(), ToolError> {
    let user = selection.user.as_str();
    // Send no request after the last deletion, which closes the connection of a user who deletes itself.
    let current = session.admin.describe_credentials(Some(user)).await?.remove(user).unwrap_or_default();
    let mut deleted = Vec::new();
    for mechanism in current.into_keys() {
        if selection.mechanism.is_some_and(|only| only != mechanism) {
            continue;
        }
        match session.admin.alter_credentials(user, &[(mechanism, None)]).await {
            Ok(()) => deleted.push(mechanism.name()),
            Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {}
            Err(error) => return Err(error.into()),
        }
    }
    if !deleted.is_empty() {
        session.output.notice(format_args!("Deleted the credentials of user {user} ({}).", deleted.join(", ")));
    } else if !session.options.has(IF_EXISTS) {
        return Err(match selection.mechanism {
            Some(only) => ToolError::failed(format!("User '{user}' has no {} credential.", only.name())),
            None => not_found(user),
        });
    }
    Ok(())
}
