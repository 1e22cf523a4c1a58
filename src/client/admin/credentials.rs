//! Describes and alters SCRAM credentials (KIP-554). Passwords are salted and hashed here, and are never sent.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use streamkeeper_base::types::{ErrorCode, ScramMechanism};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use streamkeeper_protocol::messages::describe_user_scram_credentials_request::UserName;
use streamkeeper_protocol::messages::{AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest};
use streamkeeper_security::scram;
use streamkeeper_security::scram_keys;

use super::error::{Subject, check};
use super::{Admin, AdminError};

/// A password and the iteration count to hash it with. It does not implement `Debug`, so that it cannot be printed.
#[doc(hidden)]
pub struct NewCredential {
    pub password: String,
    pub iterations: i32,
}

impl NewCredential {
    /// The iteration counts that brokers accept. The lowest is the default.
    pub const ITERATIONS: RangeInclusive<i32> = 4096..=16_384;

    fn to_upsertion(&self, user: &str, mechanism: ScramMechanism) -> Result<ScramCredentialUpsertion, AdminError> {
        // These two checks cannot be left to the broker. It sees only the hash, so it cannot detect an empty password.
        // And hashing with a huge iteration count would take hours before the request is even sent.
        let is_too_slow = self.iterations > *Self::ITERATIONS.end();
        if self.password.is_empty() || is_too_slow {
            let message = if is_too_slow { "Too many iterations" } else { "Password must not be empty" };
            return Err(AdminError::Refused {
                subject: alter_subject(),
                code: ErrorCode::UnacceptableCredential,
                message: Some(message.to_owned()),
            });
        }
        let salt = scram::random_text().into_bytes();
        let iterations = u32::try_from(self.iterations).unwrap_or_default();
        Ok(message!(ScramCredentialUpsertion {
            name: user.into(),
            mechanism: mechanism.code(),
            iterations: self.iterations,
            salted_password: scram_keys::salted_password(mechanism, &self.password, &salt, iterations).into(),
            salt: salt.into(),
        }))
    }
}

fn alter_subject() -> Subject {
    Subject::Request("AlterUserScramCredentials")
}

impl Admin {
    /// Returns the iteration count of each credential, by user and mechanism. If `user` is `None`, describes all users.
    /// A user without credentials is omitted.
    #[doc(hidden)]
    pub async fn describe_credentials(
        &mut self,
        user: Option<&str>,
    ) -> Result<BTreeMap<String, BTreeMap<ScramMechanism, i32>>, AdminError> {
        let filter = user.map(|name| vec![message!(UserName { name: name.into() })]);
        let response = self.send_to_any(&message!(DescribeUserScramCredentialsRequest { users: filter })).await?;
        let subject = || Subject::Request("DescribeUserScramCredentials");
        check(response.error_code, response.error_message.as_deref(), subject)?;
        let mut users = BTreeMap::new();
        for result in &response.results {
            if result.error_code == ErrorCode::ResourceNotFound.code() {
                continue;
            }
            check(result.error_code, result.error_message.as_deref(), subject)?;
            let mut iterations = BTreeMap::new();
            for info in &result.credential_infos {
                if let Some(mechanism) = ScramMechanism::from_code(info.mechanism) {
                    iterations.insert(mechanism, info.iterations);
                }
            }
            users.insert(result.user.to_string(), iterations);
        }
        Ok(users)
    }

    /// Sets or, for `None`, deletes credentials of one user. Kafka accepts only one change per user and request.
    #[doc(hidden)]
    pub async fn alter_credentials(
        &mut self,
        user: &str,
        changes: &[(ScramMechanism, Option<NewCredential>)],
    ) -> Result<(), AdminError> {
        let mut request = AlterUserScramCredentialsRequest::default();
        for (mechanism, credential) in changes {
            if let Some(credential) = credential {
                request.upsertions.push(credential.to_upsertion(user, *mechanism)?);
            } else {
                let deletion = message!(ScramCredentialDeletion { name: user.into(), mechanism: mechanism.code() });
                request.deletions.push(deletion);
            }
        }
        let response = self.send_to_node(self.cluster.controller(), &request).await?;
        let result = response.results.first().ok_or_else(|| AdminError::NotAnswered(alter_subject()))?;
        check(result.error_code, result.error_message.as_deref(), alter_subject)
    }
}
