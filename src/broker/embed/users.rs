//! Creates the configured SCRAM users at startup, before clients are served.

use std::collections::BTreeMap;
use std::fmt;

use streamkeeper_base::config::{Config, ConfigError};
use streamkeeper_base::types::access::scram_keys::salted_password;
use streamkeeper_base::types::{Authorizer, ScramMechanism};
use streamkeeper_coordinator::StartError;
use streamkeeper_protocol::messages::AlterUserScramCredentialsRequest;
use streamkeeper_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use streamkeeper_protocol::{Response, message};
use streamkeeper_runtime::{Handle, Input, Unavailable};
use streamkeeper_security::scram::{ITERATIONS, random_text};
use streamkeeper_security::{PLACEHOLDER_ERROR, is_placeholder};
use streamkeeper_state::{RequestContext, access};

const MECHANISMS: [ScramMechanism; 2] = [ScramMechanism::Sha256, ScramMechanism::Sha512];

/// Passwords by user name.
#[derive(Clone, Default)]
pub(super) struct Users(pub(super) BTreeMap<String, String>);

impl fmt::Debug for Users {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.keys().fmt(out)
    }
}

impl Users {
    /// Adds the users in `create.users`, except for those that have a password here.
    pub(super) fn add_configured(&mut self, config: &Config) -> Result<(), ConfigError> {
        let mut users: BTreeMap<_, _> = config.new_users()?.into_iter().collect();
        users.append(&mut self.0);
        self.0 = users;
        Ok(())
    }

    /// Creates the users that have never existed. An existing user keeps its password, and a deleted one stays deleted.
    pub(super) async fn create_missing(&self, handle: &Handle) -> Result<(), StartError> {
        let access = handle.access();
        for (name, password) in &self.0 {
            if access.deleted_users.contains_key(name.as_str()) {
                tracing::warn!(user = ?name, "user was deleted and is not created again; remove it from the initial users");
            } else if access.users.contains_key(name.as_str()) {
                tracing::info!(user = ?name, "user already exists, keeping the stored password");
            } else {
                let to_error = |reason| StartError::User { name: name.clone(), reason };
                create(handle, name, password).await.map_err(to_error)?;
            }
        }
        Ok(())
    }
}

async fn create(handle: &Handle, name: &str, password: &str) -> Result<(), String> {
    if password.is_empty() {
        return Err("the password is empty".to_owned());
    }
    if is_placeholder(password) {
        return Err(format!("the password {PLACEHOLDER_ERROR}"));
    }
    let upsertion = |mechanism: ScramMechanism| {
        let salt = random_text();
        message!(ScramCredentialUpsertion {
            name: name.into(),
            mechanism: mechanism.code(),
            iterations: ITERATIONS.into(),
            salted_password: salted_password(mechanism, password, salt.as_bytes(), ITERATIONS.into()).into(),
            salt: salt.into(),
        })
    };
    let request = message!(AlterUserScramCredentialsRequest { upsertions: MECHANISMS.map(upsertion).into() });
    let context = |to| RequestContext {
        to,
        version: 0,
        client_id: "".into(),
        client_host: "".into(),
        authorizer: Authorizer::default(),
        connection: None,
        principal: None,
        may_reset_offsets: false,
        request,
    };
    let slot = handle.reserve().await.map_err(|error| error.to_string())?;
    let reply = slot.submit(|to| Input::Access(access::Input::AlterUserScramCredentials(context(to)))).await;
    let Response::AlterUserScramCredentials(response) = reply.map_err(|error| error.to_string())? else {
        return Err(Unavailable::unexpected_reply("Response::AlterUserScramCredentials").to_string());
    };
    if let Some(failed) = response.results.iter().find(|result| result.error_code != 0) {
        return Err(failed.error_message.as_deref().unwrap_or_default().to_owned());
    }
    Ok(())
}
