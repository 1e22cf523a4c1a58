//! Waits for watched logs to change, for the long polls of Fetch and `ShareFetch`.

use streamkeeper_log::Watcher;

/// Waits until `watcher` has a token to take.
pub(super) async fn any_change(watcher: &Watcher) {
    let mut tokens = watcher.subscribe();
    let changed = tokens.wait_for(|tokens| !tokens.is_empty()).await;
    changed.expect("the wait cannot fail, because the watcher keeps the channel open");
}
