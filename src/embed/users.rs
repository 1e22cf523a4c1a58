//! Creates the initial SCRAM users, and sets the password of those whose option has changed.

use std::collections::BTreeMap;
use std::fmt;

use streamkeeper_base::config::{Config, ConfigError};
use streamkeeper_base::types::{AccessImage, ScramCredential, ScramMechanism};
use streamkeeper_broker::KafkaListener;
use streamkeeper_cluster::access;
use streamkeeper_coordinator::StartError;
use streamkeeper_http::requests::submit;
use streamkeeper_node::{ClusterInput, Handle, Input, Unavailable};
use streamkeeper_protocol::messages::AlterUserScramCredentialsRequest;
use streamkeeper_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use streamkeeper_protocol::{Response, message};
use streamkeeper_security::scram::{ITERATIONS, random_text};
use streamkeeper_security::scram_keys::{credential, salted_password};
use streamkeeper_security::{PLACEHOLDER_ERROR, is_placeholder};

/// The SCRAM-SHA-256 credential of each user's option.
pub(super) type PasswordHashes = BTreeMap<String, ScramCredential>;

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

    /// Returns the users that have never existed or whose password differs from the `earlier` one, and the hashes to
    /// remember. If the earlier options are not known, the options must agree with the stored users.
    pub(super) fn changed(
        &self,
        access: &AccessImage,
        listeners: &[KafkaListener],
        earlier: Option<&PasswordHashes>,
    ) -> Result<(Self, PasswordHashes), StartError> {
        let (mut changed, mut hashes) = (Self::default(), PasswordHashes::new());
        for (name, password) in &self.0 {
            let earlier_hash = earlier.and_then(|earlier| earlier.get(name));
            let salt = earlier_hash.map_or_else(|| random_text().into_bytes(), |hash| hash.salt.clone());
            let hash = hash(ScramMechanism::Sha256, password, salt, ITERATIONS.into());
            let is_changed = earlier.is_some() && earlier_hash != Some(&hash);
            hashes.insert(name.clone(), hash);

            let stored = access.users.get(name.as_str());
            let is_deleted = access.deleted_users.contains_key(name.as_str());
            let differs = || stored.into_iter().flatten().any(|stored| !is_for(password, stored));
            if is_changed || (stored.is_none() && !is_deleted) {
                check_password(password).map_err(|reason| StartError::User { name: name.clone(), reason })?;
                if differs() {
                    check_plain_password(listeners, name, password)?;
                }
                changed.0.insert(name.clone(), password.clone());
            } else if earlier.is_none() && (is_deleted || differs()) {
                let difference = if is_deleted { "it was deleted" } else { "it has another password" };
                let reason = format!(
                    "{difference}, and the data directory does not record whether the option is newer; to keep it so, \
                     remove the option; to apply the option, start once without it, and then add it again"
                );
                return Err(cannot_change(name, &reason));
            } else if is_deleted {
                tracing::warn!(user = ?name, "user was deleted and is not created again; remove it from the initial users");
            }
        }
        Ok((changed, hashes))
    }

    pub(super) async fn set_passwords(&self, handle: &Handle) -> Result<(), StartError> {
        for (name, password) in &self.0 {
            set_password(handle, name, password)
                .await
                .map_err(|reason| StartError::User { name: name.clone(), reason })?;
        }
        Ok(())
    }
}

fn cannot_change(user: &str, reason: &str) -> StartError {
    ConfigError::new("create.users", format!("cannot change user {user:?}: {reason}")).into()
}

/// As for a client's request, a password can be replaced only with the user's PLAIN password, if it has one.
fn check_plain_password(listeners: &[KafkaListener], name: &str, password: &str) -> Result<(), StartError> {
    let mut plain_passwords = listeners.iter().filter_map(|listener| listener.security.plain_password(name));
    let Some((_, setting)) = plain_passwords.find(|(plain, _)| plain != password) else { return Ok(()) };
    let reason =
        format!("it could still authenticate with PLAIN; remove the user, or set the new password, in {setting}");
    Err(cannot_change(name, &reason))
}

fn hash(mechanism: ScramMechanism, password: &str, salt: Vec<u8>, iterations: u32) -> ScramCredential {
    credential(mechanism, &salted_password(mechanism, password, &salt, iterations), salt, iterations)
}

fn is_for(password: &str, (mechanism, stored): (&ScramMechanism, &ScramCredential)) -> bool {
    hash(*mechanism, password, stored.salt.clone(), stored.iterations) == *stored
}

fn check_password(password: &str) -> Result<(), String> {
    if password.is_empty() {
        return Err("the password is empty".to_owned());
    }
    if is_placeholder(password) {
        return Err(format!("the password {PLACEHOLDER_ERROR}"));
    }
    Ok(())
}

async fn set_password(handle: &Handle, name: &str, password: &str) -> Result<(), String> {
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
    let request = message!(AlterUserScramCredentialsRequest { upsertions: ScramMechanism::ALL.map(upsertion).into() });
    let input = |context| Input::Extension(ClusterInput::Access(access::Input::AlterUserScramCredentials(context)));
    let reply = submit(handle, 0, request, input).await;
    let Response::AlterUserScramCredentials(response) = reply.map_err(|error| error.to_string())? else {
        return Err(Unavailable::unexpected_reply("Response::AlterUserScramCredentials").to_string());
    };
    if let Some(failed) = response.results.iter().find(|result| result.error_code != 0) {
        return Err(failed.error_message.as_deref().unwrap_or_default().to_owned());
    }
    Ok(())
}
