//! The recovery check: state loaded from storage must equal the live state.

use std::fmt::Debug;

use streamkeeper_state::coordinator::harness;

use crate::engine::Engine;

/// Asserts that two engines have the same hard state. The LSNs stored inside that state are ignored, but the engines'
/// last LSNs must match.
pub(super) fn assert_same(live: &Engine, loaded: &Engine) {
    harness::assert_same(live.coordinator(), loaded.coordinator());
    assert_eq!(
        debug_without_lsns(&live.extension.partitions.hard),
        debug_without_lsns(&loaded.extension.partitions.hard)
    );
    assert_eq!(
        debug_without_lsns(&live.extension.share_partitions.hard),
        debug_without_lsns(&loaded.extension.share_partitions.hard)
    );
    assert_eq!(debug_without_lsns(&live.transactions.hard), debug_without_lsns(&loaded.transactions.hard));
    assert_eq!(debug_without_lsns(&live.image().topics), debug_without_lsns(&loaded.image().topics));
    assert_eq!(live.image().group_configs, loaded.image().group_configs);
    let used_bytes = |engine: &Engine| engine.state_shares().map(|share| share.used_bytes);
    assert_eq!(used_bytes(live), used_bytes(loaded));
    assert_eq!(live.last_lsn(), loaded.last_lsn());
}

fn debug_without_lsns(state: &impl Debug) -> String {
    let text = format!("{state:?}");
    let mut parts = text.split("Lsn(");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + part.trim_start_matches(|digit: char| digit.is_ascii_digit()))
}
