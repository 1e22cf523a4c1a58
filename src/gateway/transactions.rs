//! Aborts the open transaction of a dead member, which would hold up its successor until the transaction times out.
//!
//! The only safe way is to fence the producer. After an `EndTxn`, a producer that is alive after all could commit the rest of
//! its transaction. Kafka's expected epoch is no guard, so the fence is sent once, and not if the instance has restarted.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::StreamExt;
use futures_util::stream::poll_fn;
use streamkeeper_base::types::{ErrorCode, TransactionalId};
use streamkeeper_client::AdminError;
use tokio::sync::mpsc::Receiver;

use super::active::ActiveGateway;
use super::pool;

pub(super) async fn abort_abandoned(gateway: Arc<ActiveGateway>, mut ids: Receiver<TransactionalId>) {
    let has_warned = AtomicBool::new(false);
    let abort_and_log = |id: TransactionalId| {
        let (gateway, has_warned) = (&gateway, &has_warned);
        async move {
            let Err(error) = abort(gateway, &id).await else { return };
            let is_denied = error.code() == Some(ErrorCode::TransactionalIdAuthorizationFailed);
            if is_denied && !has_warned.swap(true, Ordering::Relaxed) {
                tracing::warn!(transactional_id = %id, "a dead member's transaction stays open until it times out; to have it aborted, allow the user of --upstream-config to WRITE the applications' transactional ids");
            } else if !is_denied && error.code() != Some(ErrorCode::TransactionalIdNotFound) {
                tracing::warn!(transactional_id = %id, %error, "cannot abort a dead member's transaction; it will time out");
            }
        }
    };
    poll_fn(move |context| ids.poll_recv(context)).for_each_concurrent(pool::CALLS_MAX, abort_and_log).await;
}

async fn abort(gateway: &ActiveGateway, id: &TransactionalId) -> Result<(), AdminError> {
    // The member's removal must be durable, and this gateway still the active one.
    if gateway.coordinator.confirm_ownership().await.is_err() {
        return Ok(());
    }
    let mut admin = gateway.pool.get().await.admin.fork_without_retries();
    let transaction = admin.describe_transaction(id).await?;
    if !transaction.is_ongoing() || !gateway.coordinator.is_abandoned(id).await {
        return Ok(());
    }
    match admin.fence_producer(&transaction).await {
        // Kafka responds with this error once it has begun to abort.
        Err(error) if error.code() != Some(ErrorCode::ConcurrentTransactions) => return Err(error),
        _ => tracing::info!(transactional_id = %id, "aborted a dead member's transaction"),
    }
    Ok(())
}
