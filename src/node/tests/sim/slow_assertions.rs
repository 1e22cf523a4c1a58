//! The simulations rely on the slow assertions of the crates below this one, also when `cargo seeds` optimizes them.

use streamkeeper_base::config::Config;
use streamkeeper_state::coordinator::Record;
use streamkeeper_state::coordinator::harness::Harness;
use streamkeeper_state::coordinator::values::ConsumerGroupMetadata;

use crate::tests::limits::member_metadata;

#[test]
#[should_panic(expected = "is not armed")]
fn slow_assertions_of_the_state_machines_are_on() {
    let mut harness = Harness::new(Config::default());
    let value = Some(ConsumerGroupMetadata { epoch: 1, metadata_hash: 0 });
    harness.write(&Record::ConsumerGroupMetadata { group: "g".into(), value });

    // This member has no session timer, because no heartbeat has added it.
    let value = Some(member_metadata());
    let records = [Record::ConsumerGroupMemberMetadata { group: "g".into(), member: "m".into(), value }];
    let consistent = harness.coordinator.consistent_groups(&records);
    harness.write_all(&records);
    harness.coordinator.assert_still_consistent(&harness.soft, consistent);
}

#[test]
#[should_panic(expected = "an edit keeps the keys of a page unique and in order")]
fn slow_assertions_of_the_storage_are_on() {
    streamkeeper_storage::store::merge_unordered_edits();
}
