//! `AlterUserScramCredentials`. The state machine does not know the listeners' PLAIN users, so a deletion or a change
//! that would leave a user with another password is rejected here.

use std::collections::BTreeMap;

use streamkeeper_base::types::{ErrorCode, ScramMechanism};
use streamkeeper_cluster::access::{ITERATIONS, Input as Access};
use streamkeeper_node::work::Work;
use streamkeeper_node::{ClusterInput, Input, Slot};
use streamkeeper_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use streamkeeper_protocol::messages::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};
use streamkeeper_protocol::{Response, message};
use streamkeeper_security::scram_keys::salted_password;

use crate::context::Context;

pub(crate) fn submit(
    context: &Context,
    mut request: AlterUserScramCredentialsRequest,
    slot: Slot,
) -> Work<AlterUserScramCredentialsResponse> {
    let listeners = &context.shared.auth.secured_listeners;
    let plain_passwords = |user| listeners.iter().filter_map(move |listener| listener.plain_password(user));
    let mut rejected = BTreeMap::new();
    for deletion in &request.deletions {
        if let Some((_, setting)) = plain_passwords(&deletion.name).next() {
            rejected.insert(deletion.name.to_string(), setting);
        }
    }
    let access = context.handle().access();
    for upsertion in &request.upsertions {
        // A new credential replaces no password.
        let mechanism = ScramMechanism::from_code(upsertion.mechanism);
        let Some(mechanism) = mechanism.filter(|it| access.credential(&upsertion.name, *it).is_some()) else {
            continue;
        };
        // The state machine rejects a higher count.
        let iterations = upsertion.iterations.clamp(1, *ITERATIONS.end()).unsigned_abs();
        let is_new = |password: &str| {
            salted_password(mechanism, password, &upsertion.salt, iterations) == upsertion.salted_password
        };
        if let Some((_, setting)) = plain_passwords(&upsertion.name).find(|(password, _)| !is_new(password)) {
            rejected.insert(upsertion.name.to_string(), setting);
        }
    }
    // The changes to one user are atomic.
    request.deletions.retain(|deletion| !rejected.contains_key(deletion.name.as_str()));
    request.upsertions.retain(|upsertion| !rejected.contains_key(upsertion.name.as_str()));

    let pending = slot.submit(|to| {
        Input::Extension(ClusterInput::Access(Access::AlterUserScramCredentials(context.wrap(to, request))))
    });
    if rejected.is_empty() {
        return Work::Submitted(pending);
    }
    Work::relaying(async move {
        let mut response = pending.await?;
        if let Response::AlterUserScramCredentials(response) = &mut response {
            response.results.extend(rejected.iter().map(|(user, setting)| rejection(user, setting)));
        }
        Ok(response)
    })
}

fn rejection(user: &str, setting: &str) -> AlterUserScramCredentialsResult {
    let text = format!(
        "User '{user}' could still authenticate with PLAIN. First remove the user, or set the new password, in {setting} \
         or in the variable that sets it, such as KAFKA_CLIENT_USERS. Then repeat the command."
    );
    message!(AlterUserScramCredentialsResult {
        user: user.into(),
        error_code: ErrorCode::InvalidRequest.code(),
        error_message: Some(text.into()),
    })
}
