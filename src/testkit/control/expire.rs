//! Lets a test expire a member's session or end an open transaction early.

use serde::Deserialize;
use streamkeeper_base::types::{ErrorCode, GroupId, MemberId, TransactionalId};
use streamkeeper_broker::Running;
use streamkeeper_console::call::Call;
use streamkeeper_console::explain::query_group;
use streamkeeper_console::parameters::{GROUP, Parameter};
use streamkeeper_http::ControlError;
use streamkeeper_http::body::NoFields;
use streamkeeper_http::requests::submit;
use streamkeeper_http::responses::{HttpResult, done};
use streamkeeper_node::{Expiry, Handle, Input, Unavailable};
use streamkeeper_protocol::messages::{DescribeTransactionsRequest, EndTxnRequest};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::transactions;

use super::enabled;
use crate::faults::Faults;

/// The first `EndTxn` version that bumps the producer epoch (KIP-890). Clients use it since Kafka 4.0.
const END_TXN_VERSION: i16 = 5;
/// Maximum number of members listed in the error for an unknown member.
const LISTED_MEMBERS_MAX: usize = 5;

pub(crate) const MEMBER: Parameter<String> = Parameter::new("member").description("The member id.");
pub(crate) const TRANSACTIONAL_ID: Parameter<String> = Parameter::new("id").description("The transactional id.");

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EndTxnBody {
    #[serde(default)]
    commit: bool,
}

pub(crate) async fn member(call: &Call<'_>) -> HttpResult {
    let NoFields {} = call.body.parse()?;
    let running = call.running()?;
    let group = call.get(&GROUP)?;
    let member = call.get(&MEMBER)?;
    fence(&running, &enabled(call.context)?.faults, &group, &member).await?;
    Ok(done())
}

pub(crate) async fn transaction(call: &Call<'_>) -> HttpResult {
    let EndTxnBody { commit } = call.body.parse()?;
    let running = call.running()?;
    let id = call.get(&TRANSACTIONAL_ID)?;
    end_transaction(&running, &id, commit).await?;
    Ok(done())
}

/// Fences a member as if its session had timed out.
pub async fn fence(running: &Running, faults: &Faults, group: &str, member: &str) -> Result<(), ControlError> {
    let handle = &running.handle;
    let session = Expiry::Session(GroupId::from(group), MemberId::from(member));
    let is_fenced = handle.expire_now(session).await?;
    if is_fenced {
        faults.observer.record_fence(group);
        return Ok(());
    }

    // Find out whether the group or only the member is missing.
    let Some(description) = query_group(handle, group).await? else {
        return Err(ControlError::NotFound(format!("group {group} does not exist")));
    };
    let members: Vec<&str> = description.members.iter().take(LISTED_MEMBERS_MAX).map(|member| &*member.id).collect();
    let member_list = if members.is_empty() { "none".to_owned() } else { members.join(", ") };
    let more = if description.members.len() > members.len() { ", …" } else { "" };
    Err(ControlError::NotFound(format!("group {group} has no member {member} (members: {member_list}{more})")))
}

/// Ends an open transaction. An abort behaves like a transaction timeout. A commit behaves as if the producer had sent
/// `EndTxn` and the response had been lost.
pub async fn end_transaction(running: &Running, id: &str, is_commit: bool) -> Result<(), ControlError> {
    let handle = &running.handle;
    let is_ended = if is_commit {
        commit(handle, id).await?
    } else {
        handle.expire_now(Expiry::Transaction(TransactionalId::from(id))).await?
    };
    if !is_ended {
        return Err(ControlError::NotFound(format!("transactional id {id} has no open transaction")));
    }
    Ok(())
}

/// Commits the open transaction of `id`. Returns whether a transaction was committed.
async fn commit(handle: &Handle, id: &str) -> Result<bool, Unavailable> {
    let describe = message!(DescribeTransactionsRequest { transactional_ids: vec![id.into()] });
    let input = |context| Input::Transactions(transactions::Input::DescribeTransactions(context));
    let Response::DescribeTransactions(response) = submit(handle, 0, describe, input).await? else {
        return Err(Unavailable::unexpected_reply("Response::DescribeTransactions"));
    };
    let txn_state = response.transaction_states.into_iter().next().unwrap_or_default();
    if &*txn_state.transaction_state != transactions::State::Ongoing.name() {
        return Ok(false);
    }
    let end = message!(EndTxnRequest {
        transactional_id: id.into(),
        producer_id: txn_state.producer_id,
        producer_epoch: txn_state.producer_epoch,
        committed: true,
    });
    let input = |context| Input::Transactions(transactions::Input::EndTxn(context));
    match submit(handle, END_TXN_VERSION, end, input).await? {
        // The producer may have ended the transaction in the meantime.
        Response::EndTxn(response) => Ok(response.error_code == ErrorCode::None.code()),
        _ => Err(Unavailable::unexpected_reply("Response::EndTxn")),
    }
}
