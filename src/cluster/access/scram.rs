//! `AlterUserScramCredentials` and `DescribeUserScramCredentials` (KIP-554). The salted password is never stored.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::access::ScramCredentials;
use streamkeeper_base::types::{AccessImage, ErrorCode, ScramCredential, ScramMechanism};
use streamkeeper_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use streamkeeper_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use streamkeeper_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use streamkeeper_protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
};
use streamkeeper_protocol::{ErrorMessages, ResponseMeter, TooLarge, message};
use streamkeeper_security::scram_keys;
use streamkeeper_state::Env;

use super::{AccessControl, ItemError, Record, bounded_name, check_change_count, error_fields};

pub const ITERATIONS: RangeInclusive<i32> = 4096..=16_384;
/// Maximum length of a salt. Clients generate 16 to 64 bytes.
const SALT_BYTES_MAX: usize = 1024;

/// A mechanism code and the new credential. The credential is `None` for a deletion.
type Change<'a> = (i8, Option<&'a ScramCredentialUpsertion>);

impl AccessControl {
    /// Handles `AlterUserScramCredentials`. The changes to each user are applied atomically.
    pub(super) fn alter_credentials(
        &self,
        env: &Env,
        request: &AlterUserScramCredentialsRequest,
        records: &mut Vec<Record>,
    ) -> AlterUserScramCredentialsResponse {
        let mut users = BTreeMap::<&str, Vec<Change<'_>>>::new();
        for deletion in &request.deletions {
            users.entry(&deletion.name).or_default().push((deletion.mechanism, None));
        }
        for upsertion in &request.upsertions {
            users.entry(&upsertion.name).or_default().push((upsertion.mechanism, Some(upsertion)));
        }

        let mut added_count = 0;
        let mut texts = ErrorMessages::new();
        let mut results = Vec::with_capacity(users.len());
        for (&user, changes) in &users {
            let outcome =
                check_change_count(users.len()).and_then(|()| self.alter_user(env, user, changes, &mut added_count));
            let (code, text) = error_fields(outcome.as_ref().err(), &mut texts);
            results.push(message!(AlterUserScramCredentialsResult {
                user: user.into(),
                error_code: code,
                error_message: text,
            }));
            if let Ok(record) = outcome {
                records.push(record);
            }
        }
        message!(AlterUserScramCredentialsResponse { results: results })
    }

    /// Returns the record with a user's new credentials. A new user is added to `added_count`.
    fn alter_user(
        &self,
        env: &Env,
        user: &str,
        changes: &[Change<'_>],
        added_count: &mut usize,
    ) -> Result<Record, ItemError> {
        if user.is_empty() {
            return Err(unacceptable("Username must not be empty"));
        }
        let user = bounded_name("user name", user)?;
        let stored = self.image.users.get(&user);
        let next = apply_changes(stored.cloned().unwrap_or_default(), changes)?;
        if stored.is_none() {
            self.check_capacity(env, "users", self.image.users.len(), *added_count)?;
            *added_count += 1;
        }

        Ok(Record::ScramCredentials { user, value: Some(next) })
    }
}

fn apply_changes(mut credentials: ScramCredentials, changes: &[Change<'_>]) -> Result<ScramCredentials, ItemError> {
    let mechanism_codes: BTreeSet<i8> = changes.iter().map(|(code, _)| *code).collect();
    if mechanism_codes.len() < changes.len() {
        let text = "A user credential cannot be altered twice in the same request";
        return Err(ItemError(ErrorCode::DuplicateResource, text.to_owned()));
    }

    for (code, upsertion) in changes {
        let unknown = || ItemError(ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism".to_owned());
        let mechanism = ScramMechanism::from_code(*code).ok_or_else(unknown)?;
        if let Some(upsertion) = upsertion {
            credentials.insert(mechanism, credential(mechanism, upsertion)?);
            continue;
        }
        let removed = credentials.remove(&mechanism);
        if removed.is_none() {
            let text = "Attempt to delete a user credential that does not exist";
            return Err(ItemError(ErrorCode::ResourceNotFound, text.to_owned()));
        }
    }
    Ok(credentials)
}

/// Validates an upsertion and derives its stored key and server key (RFC 5802, section 3).
fn credential(mechanism: ScramMechanism, upsertion: &ScramCredentialUpsertion) -> Result<ScramCredential, ItemError> {
    if upsertion.iterations < *ITERATIONS.start() {
        return Err(unacceptable("Too few iterations"));
    }
    if upsertion.iterations > *ITERATIONS.end() {
        return Err(unacceptable("Too many iterations"));
    }
    if upsertion.salted_password.is_empty() || upsertion.salt.len() > SALT_BYTES_MAX {
        return Err(unacceptable(&format!(
            "The salted password must not be empty, and the salt must be at most {SALT_BYTES_MAX} bytes"
        )));
    }
    Ok(scram_keys::credential(
        mechanism,
        &upsertion.salted_password,
        upsertion.salt.to_vec(),
        upsertion.iterations.unsigned_abs(),
    ))
}

fn unacceptable(text: &str) -> ItemError {
    ItemError(ErrorCode::UnacceptableCredential, text.to_owned())
}

/// Returns the mechanisms and iteration counts of the requested users, or of all users if the request names none.
pub fn describe_credentials(
    image: &AccessImage,
    config: &Config,
    request: &DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let mut occurrences = BTreeMap::<&str, u32>::new();
    for user in request.users.iter().flatten() {
        *occurrences.entry(&user.name).or_default() += 1;
    }
    if occurrences.is_empty() {
        occurrences.extend(image.users.keys().map(|user| (&**user, 1)));
    }

    let mut texts = ErrorMessages::new();
    let results = occurrences.into_iter().map(|(user, count)| {
        let outcome = describe_user(image, user, count);
        let (code, text) = error_fields(outcome.as_ref().err(), &mut texts);
        message!(DescribeUserScramCredentialsResult {
            user: user.into(),
            error_code: code,
            error_message: text,
            credential_infos: outcome.unwrap_or_default(),
        })
    });
    let mut meter = ResponseMeter::new(config.listing_bytes_max());
    let Ok(results) = meter.collect(results) else {
        return message!(DescribeUserScramCredentialsResponse {
            error_code: TooLarge::CODE.code(),
            error_message: meter.message(),
        });
    };
    message!(DescribeUserScramCredentialsResponse { results: results })
}

/// Describes the credentials of a user that the request names `occurrences` times.
fn describe_user(image: &AccessImage, user: &str, occurrences: u32) -> Result<Vec<CredentialInfo>, ItemError> {
    if occurrences > 1 {
        let text = format!("Cannot describe SCRAM credentials for the same user twice in a single request: {user}");
        return Err(ItemError(ErrorCode::DuplicateResource, text));
    }
    let Some(credentials) = image.users.get(user) else {
        let text = format!("Attempt to describe a user credential that does not exist: {user}");
        return Err(ItemError(ErrorCode::ResourceNotFound, text));
    };

    let infos = credentials.iter().map(|(mechanism, credential)| {
        message!(CredentialInfo { mechanism: mechanism.code(), iterations: credential.iterations.cast_signed() })
    });
    Ok(infos.collect())
}
