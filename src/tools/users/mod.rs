//! `streamkeeper users`, which manages SCRAM credentials.
//!
//! Errors do not quote positional arguments other than a valid user name, because one of them may be a password.

mod password;

use std::collections::BTreeMap;
use std::process::ExitCode;

use super::admin_command::{fitted_table, reject_if, runner};
use super::options::Options;
use super::specs::admin as specs;
use super::{ToolError, command};
use crate::client::admin::NewCredential;
use crate::types::{ErrorCode, ScramMechanism};

type Session = command::Session<()>;

const ACTIONS: [&str; 4] = ["list", "create", "alter", "delete"];
/// Options that are valid only with certain actions.
const ONLY_WITH: [(&str, &[&str]); 5] = [
    ("password-file", &["create", "alter"]),
    ("iterations", &["create", "alter"]),
    ("mechanism", &["create", "alter", "delete"]),
    ("if-not-exists", &["create"]),
    ("if-exists", &["delete"]),
];

/// The user and credentials that the options select.
struct Selection {
    user: String,
    mechanism: Option<ScramMechanism>,
    iterations: Option<i32>,
}

/// Runs the command with the given arguments.
pub(super) fn run(arguments: &[String]) -> ExitCode {
    let runner = runner("streamkeeper-users", &specs::USERS, action_and_user);
    runner.run(arguments, |options, output| {
        let selection = check(&options)?;
        let (mut output, result) = runner.with_admin((), options, output, async |session| {
            if session.options.has("list") {
                list(session).await
            } else if session.options.has("delete") {
                delete(session, &selection).await
            } else {
                set_password(session, &selection).await
            }
        })?;
        if let Err(error) = result {
            output.stderr_error(format_args!("Error: {error}"));
        }
        Ok(output)
    })
}

/// Interprets an action followed by a user name. The default action is `list`.
fn action_and_user(options: &mut Options) -> Result<(), ToolError> {
    let mut words = std::mem::take(&mut options.positional).into_iter();
    let word = words.next().unwrap_or_else(|| "list".to_owned());
    let Some(action) = ACTIONS.into_iter().find(|action| *action == word) else {
        return Err(ToolError::Usage("The action must be list, create, alter or delete".to_owned()));
    };
    options.add(action, []);
    if let Some(name) = words.next() {
        let hint = "The password is read from a prompt, stdin or --password-file.";
        reject_if(words.len() > 0 || options.has("user"), &format!("'{action}' takes one user name. {hint}"))?;
        reject_if(name.contains(':'), &format!("Use --user for a name that contains a colon. {hint}"))?;
        options.add("user", [name]);
    }
    Ok(())
}

fn check(options: &Options) -> Result<Selection, ToolError> {
    for (option, actions) in ONLY_WITH {
        let is_misplaced = options.has(option) && !actions.iter().any(|action| options.has(action));
        reject_if(is_misplaced, &format!("--{option} can be used only with {}", actions.join(" or ")))?;
    }
    let user = options.value("user").unwrap_or_default().to_owned();
    reject_if(user.is_empty() && (options.has("user") || !options.has("list")), "The user name is missing")?;
    let mechanism = options.value("mechanism").map(|name| {
        let invalid = || ToolError::Usage(format!("'{name}' is not SCRAM-SHA-256 or SCRAM-SHA-512"));
        ScramMechanism::from_name(&name.to_uppercase()).ok_or_else(invalid)
    });
    let (iterations, range) = (options.number("iterations")?, NewCredential::ITERATIONS);
    reject_if(
        iterations.is_some_and(|count| !range.contains(&count)),
        &format!("--iterations must be from {} to {}", range.start(), range.end()),
    )?;
    Ok(Selection { user, mechanism: mechanism.transpose()?, iterations })
}

fn not_found(user: &str) -> ToolError {
    ToolError::Failed(format!("User '{user}' does not exist."))
}

async fn list(session: &mut Session) -> Result<(), ToolError> {
    let name = session.options.value("user");
    let users = session.admin.describe_credentials(name).await?;
    if let Some(name) = name.filter(|_| users.is_empty()) {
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
    let (user, is_create) = (selection.user.as_str(), session.options.has("create"));
    let current: BTreeMap<_, _> =
        session.admin.describe_credentials(Some(user)).await?.remove(user).unwrap_or_default();
    match (is_create, current.is_empty()) {
        (true, false) if session.options.has("if-not-exists") => return Ok(()),
        (true, false) => {
            return Err(ToolError::Failed(format!(
                "User '{user}' already exists. Use 'users alter' to change the password."
            )));
        }
        (false, true) => return Err(not_found(user)),
        _ => {}
    }
    let password = password::read(session.options.value("password-file"), user)?;
    let mut changed = Vec::new();
    for mechanism in ScramMechanism::ALL {
        if selection.mechanism.map_or(is_create || current.contains_key(&mechanism), |only| only == mechanism) {
            let iterations = selection.iterations.or(current.get(&mechanism).copied());
            let iterations = iterations.unwrap_or(*NewCredential::ITERATIONS.start());
            let change = (mechanism, Some(NewCredential { password: password.clone(), iterations }));
            if let Err(error) = session.admin.alter_credentials(user, &[change]).await {
                if let Some(name) = changed.first() {
                    session.output.warning(format_args!("WARN The password was set only for {name}."));
                }
                return Err(error.into());
            }
            changed.push(mechanism.name());
        } else if current.contains_key(&mechanism) {
            session.output.warning(format_args!("WARN The previous password still works with {}.", mechanism.name()));
        }
    }
    let verb = if is_create { "Created" } else { "Changed the password of" };
    session.output.notice(format_args!("{verb} user {user} ({}).", changed.join(", ")));
    Ok(())
}

async fn delete(session: &mut Session, selection: &Selection) -> Result<(), ToolError> {
    let user = selection.user.as_str();
    let mut deleted = Vec::new();
    for mechanism in
        ScramMechanism::ALL.into_iter().filter(|known| selection.mechanism.is_none_or(|only| only == *known))
    {
        match session.admin.alter_credentials(user, &[(mechanism, None)]).await {
            Ok(()) => deleted.push(mechanism.name()),
            Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {}
            Err(error) => return Err(error.into()),
        }
    }
    if !deleted.is_empty() {
        session.output.notice(format_args!("Deleted the credentials of user {user} ({}).", deleted.join(", ")));
    } else if !session.options.has("if-exists") {
        let missing =
            |only: ScramMechanism| ToolError::Failed(format!("User '{user}' has no {} credential.", only.name()));
        return Err(selection.mechanism.map_or_else(|| not_found(user), missing));
    }
    Ok(())
}
