//! `AlterUserScramCredentials`. The state machine does not know the listeners' PLAIN users, so a deletion that would
//! leave a user with access is rejected here.

use std::collections::BTreeMap;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use streamkeeper_protocol::messages::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};
use streamkeeper_protocol::{Response, message};
use streamkeeper_runtime::work::Work;
use streamkeeper_runtime::{Input, Slot};
use streamkeeper_state::access::Input as Access;

use crate::server::context::Context;

pub(in crate::server) fn submit(
    context: &Context,
    mut request: AlterUserScramCredentialsRequest,
    slot: Slot,
) -> Work<AlterUserScramCredentialsResponse> {
    let listeners = &context.shared.auth.secured_listeners;
    let mut rejected = BTreeMap::new();
    for deletion in &request.deletions {
        if let Some(setting) = listeners.iter().find_map(|listener| listener.plain_user_setting(&deletion.name)) {
            rejected.insert(deletion.name.to_string(), setting);
        }
    }
    // The changes to one user are atomic.
    request.deletions.retain(|deletion| !rejected.contains_key(deletion.name.as_str()));
    request.upsertions.retain(|upsertion| !rejected.contains_key(upsertion.name.as_str()));

    let pending = slot.submit(|to| Input::Access(Access::AlterUserScramCredentials(context.wrap(to, request))));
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
        "User '{user}' could still authenticate with PLAIN. First remove the user from {setting}, or from the variable \
         that sets it, such as KAFKA_CLIENT_USERS. Then repeat the deletion."
    );
    message!(AlterUserScramCredentialsResult {
        user: user.into(),
        error_code: ErrorCode::InvalidRequest.code(),
        error_message: Some(text.into()),
    })
}
