//! Creates the configured SCRAM users at startup, before clients are served.

use std::collections::BTreeMap;
use std::fmt;

use super::StartError;
use crate::config::{Config, ConfigError};
use crate::protocol::messages::AlterUserScramCredentialsRequest;
use crate::protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use crate::protocol::{Response, message};
use crate::runtime::{Handle, Input, Unavailable};
use crate::security::scram::{ITERATIONS, random_text, salted_password};
use crate::security::{PLACEHOLDER_ERROR, is_placeholder};
use crate::state::{RequestContext, access};
use crate::types::{Authorizer, ScramMechanism};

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
