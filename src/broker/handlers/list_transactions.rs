//! `ListTransactions`: matches a regex on a blocking thread if it is too slow for the sequencer.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_node::work::Work;
use streamkeeper_node::{Input, Pending, Slot};
use streamkeeper_protocol::Response;
use streamkeeper_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse};
use streamkeeper_protocol::re2::{self, Subject};
use streamkeeper_state::transactions::Input as Transactions;

use crate::context::Context;
use crate::offload;

pub(crate) fn submit(
    context: &Context,
    mut request: ListTransactionsRequest,
    slot: Slot,
) -> Work<ListTransactionsResponse> {
    let Some(pattern) = request.transactional_id_pattern.clone() else {
        return Work::Submitted(list(context, request, slot));
    };
    let pending = list(context, request.clone(), slot);
    request.transactional_id_pattern = None;
    let context = context.clone();
    Work::relaying(async move {
        let response = pending.await?;
        let too_slow = ErrorCode::CoordinatorLoadInProgress.code();
        if !matches!(&response, Response::ListTransactions(listing) if listing.error_code == too_slow) {
            return Ok(response);
        }
        // A listing keeps memory that other clients need, so a second slow one gets the error and is retried.
        let Ok(_only_one) = context.shared.slow_listing.try_lock() else { return Ok(response) };
        let slot = context.handle().reserve().await?;
        let mut all = list(&context, request, slot).await?;
        if let Response::ListTransactions(listing) = &mut all {
            let matching = offload::off_worker(retain_matches(listing, &pattern));
            if context.stop.run_until_cancelled(matching).await.is_none() {
                return Ok(response);
            }
        }
        Ok(all)
    })
}

fn list(context: &Context, request: ListTransactionsRequest, slot: Slot) -> Pending<Response> {
    slot.submit(|to| Input::Transactions(Transactions::ListTransactions(context.wrap(to, request))))
}

async fn retain_matches(listing: &mut ListTransactionsResponse, pattern: &str) {
    /// The work after which other tasks get the thread.
    const STEP_WORK_BYTES: usize = 256 * 1024;
    let mut regex = re2::compile(pattern, Subject::AnyText).expect("the coordinator has compiled the regex");
    let mut step_end = STEP_WORK_BYTES;
    for state in std::mem::take(&mut listing.transaction_states) {
        if regex.is_match(&state.transactional_id) {
            listing.transaction_states.push(state);
        }
        if regex.work_bytes() > step_end {
            step_end = regex.work_bytes() + STEP_WORK_BYTES;
            offload::pause().await;
        }
    }
}
