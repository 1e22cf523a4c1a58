//! Tests that loading the stored offsets reproduces the live state, in any key order.

use proptest::prelude::*;
use streamkeeper_base::types::{Lsn, TimestampMs, TopicId};

use crate::StateMachine;
use crate::coordinator::offsets::OffsetIndex;
use crate::coordinator::offsets::testing::{
    DAY, Fixture, MINUTE, commit_by_id, commit_request, delete_request, fetch_request, show_fetch, topic_id_of,
};
use crate::coordinator::{Coordinator, OffsetCommitValue, Record};

fn value(offset: i64, topic_id: TopicId) -> OffsetCommitValue {
    OffsetCommitValue {
        offset,
        leader_epoch: -1,
        metadata: String::new(),
        commit_timestamp: TimestampMs(0),
        expire_timestamp: None,
        topic_id,
        sent: None,
    }
}

fn record(group: &str, topic: &str, partition: i32, value: Option<OffsetCommitValue>) -> Record {
    Record::OffsetCommit { group: group.into(), topic: topic.into(), partition, value }
}

#[test]
fn tombstone_for_unknown_key_is_ignored() {
    let mut coordinator = Coordinator::default();
    coordinator.replay(Lsn(1), &record("g", "in", 0, None));
    assert!(coordinator.groups.is_empty());
    coordinator.replay(Lsn(2), &record("g", "in", 0, Some(value(1, TopicId::ZERO))));
    coordinator.replay(Lsn(3), &record("g", "in", 1, None));
    coordinator.replay(Lsn(4), &record("g", "other", 0, None));
    coordinator.replay(Lsn(5), &Record::GroupDeleted { group: "h".into() });
    assert_eq!(coordinator.offset_count(), 1);
}

#[test]
fn any_stored_partition_index_loads() {
    let mut coordinator = Coordinator::default();
    for partition in [i32::MAX, 0, -1, i32::MIN] {
        coordinator.replay(Lsn(1), &record("g", "", partition, Some(value(i64::MIN, topic_id_of(u32::MAX)))));
    }
    assert_eq!(coordinator.offset_count(), 4);
}

#[test]
fn partition_has_one_offset_across_topic_ids() {
    let mut coordinator = Coordinator::default();
    for (lsn, id) in [(1, 1), (2, 2), (3, 1), (4, 3)] {
        coordinator.replay(Lsn(lsn), &record("g", "in", 0, Some(value(1, topic_id_of(id)))));
        assert_eq!(coordinator.offset_count(), 1);
    }
    coordinator.replay(Lsn(5), &record("g", "in", 0, None));
    assert!(coordinator.groups.is_empty());
    assert_eq!(coordinator.offset_index, OffsetIndex::default());
}

#[test]
fn group_lsn_is_highest_record_lsn_regardless_of_load_order() {
    let mut coordinator = Coordinator::default();
    coordinator.replay(Lsn(9), &record("g", "a", 0, Some(value(1, TopicId::ZERO))));
    coordinator.replay(Lsn(4), &record("g", "b", 0, Some(value(1, TopicId::ZERO))));
    assert_eq!(coordinator.lsn_of("g"), Lsn(9));
    coordinator.replay(Lsn(12), &record("g", "a", 0, None));
    assert_eq!(coordinator.lsn_of("g"), Lsn(12));
}

#[test]
fn deleting_group_removes_its_offsets_and_updates_count() {
    let mut fixture = Fixture::new(&[("in", 2)]);
    fixture.commit_ok("g", &[("in", 0, 1), ("in", 1, 1)]);
    fixture.commit_ok("h", &[("in", 0, 1)]);
    fixture.harness.write(&Record::GroupDeleted { group: "g".into() });
    assert!(!fixture.has_group("g"));
    assert_eq!(fixture.coordinator().offset_count(), 1);
    fixture.harness.check();
}

#[derive(Clone, Debug)]
enum Operation {
    Commit { group: u8, version: i16, offsets: Vec<(u8, i32, i64)>, retention_time_ms: i64, metadata: bool },
    Delete { group: u8, topic: u8, partition: i32 },
    DeleteGroup { group: u8 },
    RecreateTopic { topic: u8, is_swept: bool },
    AdvanceClock { ms: i64 },
}

fn any_operation() -> impl Strategy<Value = Operation> {
    let offsets = prop::collection::vec((0..3u8, 0..5i32, -1..100i64), 1..6);
    let retention_time_ms = prop_oneof![Just(-1), 0..30 * DAY];
    prop_oneof![
        8 => (0..4u8, 2..=10i16, offsets, retention_time_ms, any::<bool>()).prop_map(
            |(group, version, offsets, retention_time_ms, metadata)| {
                Operation::Commit { group, version, offsets, retention_time_ms, metadata }
            }
        ),
        2 => (0..4u8, 0..3u8, 0..5i32).prop_map(|(group, topic, partition)| Operation::Delete { group, topic, partition }),
        1 => (0..4u8).prop_map(|group| Operation::DeleteGroup { group }),
        1 => (0..3u8, any::<bool>()).prop_map(|(topic, is_swept)| Operation::RecreateTopic { topic, is_swept }),
        2 => (MINUTE..3 * DAY).prop_map(|ms| Operation::AdvanceClock { ms }),
    ]
}

const TOPICS: [&str; 3] = ["a", "b", "c"];

fn apply(fixture: &mut Fixture, operation: Operation) {
    match operation {
        Operation::Commit { group, version, offsets, retention_time_ms, metadata } => {
            let offsets: Vec<_> = offsets
                .iter()
                .map(|(topic, partition, offset)| (TOPICS[usize::from(*topic)], *partition, *offset))
                .collect();
            let mut request = commit_request(&format!("g{group}"), &offsets);
            if version <= 4 {
                request.retention_time_ms = retention_time_ms;
            }
            for partition in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                partition.committed_metadata = metadata.then(|| "m".into());
            }
            if version == 10 {
                request = commit_by_id(fixture, request);
            }
            fixture.commit(version, request);
        }
        Operation::Delete { group, topic, partition } => {
            fixture.delete(delete_request(&format!("g{group}"), &[(TOPICS[usize::from(topic)], partition)]));
        }
        Operation::DeleteGroup { group } => {
            fixture.harness.write(&Record::GroupDeleted { group: format!("g{group}").into() });
        }
        Operation::RecreateTopic { topic, is_swept } => {
            let name = TOPICS[usize::from(topic)];
            let old = fixture.id_of(name);
            fixture.recreate_topic(name, 4);
            if is_swept {
                fixture.sweep_topics(vec![(old, name.into())]);
            }
        }
        Operation::AdvanceClock { ms } => {
            fixture.advance(ms);
        }
    }
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(100))]

    /// After any sequence of operations, a reload yields the same offsets and all derived counts are correct.
    #[test]
    fn reload_matches_live_state(operations in prop::collection::vec(any_operation(), 1..40)) {
        let mut fixture = Fixture::new(&TOPICS.map(|topic| (topic, 4)));
        for operation in operations {
            apply(&mut fixture, operation);
        }
        fixture.harness.check();
        prop_assert_eq!(fixture.coordinator().offset_count(), fixture.stored_count());
        let lens = fixture.coordinator().groups.values().map(|group| group.offsets.len());
        prop_assert_eq!(lens.sum::<usize>(), fixture.stored_count());
        for group in 0..4 {
            let group = format!("g{group}");
            let all_offsets = fixture.fetch_all(&group);
            let listed: Vec<_> = TOPICS.iter().flat_map(|topic| (0..4).map(move |partition| (*topic, partition))).collect();
            let response = fixture.fetch(9, fetch_request(&[(&group, Some(&listed))]));
            let listed = show_fetch(&response);
            let present: String = listed.split_inclusive('\n').filter(|line| all_offsets.contains(line)).collect();
            prop_assert_eq!(present, all_offsets, "fetching all offsets must agree with fetching each partition");
        }
        // The index drops a topic name once no group has offsets for it.
        for id in fixture.coordinator().groups.keys().cloned().collect::<Vec<_>>() {
            fixture.harness.write(&Record::GroupDeleted { group: id });
        }
        prop_assert_eq!(&fixture.coordinator().offset_index, &OffsetIndex::default());
    }
}
