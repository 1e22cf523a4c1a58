//! The limits on the size of decisions and of soft state, with the longest names.

use std::collections::VecDeque;
use std::sync::Arc;

use streamkeeper_base::types::{ErrorCode, Lsn, Rng, TimestampMs};
use streamkeeper_cluster::share_partitions;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::IncrementalAlterConfigsRequest;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::streams_group_heartbeat_request::TaskOffset;
use streamkeeper_runtime::Extension;
use streamkeeper_runtime::engine::inputs::Outcome;
use streamkeeper_state::coordinator::harness::config;
use streamkeeper_state::coordinator::{self, Details};
use streamkeeper_state::{Env, Limits, ReplyTo, StoredSize, metadata, transactions};
use streamkeeper_storage::journal::Entry;

use super::requests::*;
use crate::engine::Engine;
use crate::testing::context;
use crate::{Cluster, ClusterInput, ClusterReply, Input, Reply, Unavailable, persist};

pub(super) const TO: ReplyTo = ReplyTo(1);
const LIMITS: Limits = Limits {
    decision_bytes: 1 << 20,
    soft_bytes: 256 << 10,
    state_bytes: usize::MAX,
    state_bytes_max: usize::MAX,
    inline_subscriptions: usize::MAX,
    topology_elements: usize::MAX,
};
const DAY_MS: i64 = 86_400_000;

/// A name of the maximum length.
fn long_name(number: usize) -> String {
    let number = number.to_string();
    "g".repeat(32_767 - number.len()) + &number
}

pub(super) fn member_metadata() -> coordinator::values::ConsumerGroupMemberMetadata {
    coordinator::values::ConsumerGroupMemberMetadata {
        instance_id: None,
        rack_id: None,
        client_id: "client".to_owned(),
        client_host: "/127.0.0.1".to_owned(),
        subscribed_topic_names: Arc::new([TOPIC.into()].into()),
        subscribed_topic_regex: None,
        rebalance_timeout_ms: 30_000,
        server_assignor: None,
        classic_member_metadata: None,
    }
}

pub(super) struct Broker {
    pub(super) engine: Engine,
    /// The size of the largest entry so far.
    entry_bytes_max: usize,
}

impl Broker {
    pub(super) fn new() -> Self {
        // `sticky` assigns the tasks of these large groups in the heartbeat, not on another thread.
        let settings = [("group.consumer.assignment.interval.ms", "0"), ("group.streams.assignor", "sticky")];
        let config = Arc::new(config(&settings));
        let mut engine =
            Engine::new(Env { limits: LIMITS, ..Env::new(config, Rng::from_seed(1), TimestampMs(DAY_MS)) });
        engine.finish_load(Lsn(0), &streamkeeper_runtime::engine::Identity { cluster_id: "test".into(), node_id: 1 });
        let mut broker = Self { engine, entry_bytes_max: 0 };
        broker.call(create_topic(TO, 1_000));
        broker
    }

    /// Processes an input and all that follow from it. Returns the input's reply, unless it is parked.
    pub(super) fn call(&mut self, input: Input) -> Option<Outcome<Cluster>> {
        let mut inputs = VecDeque::from([input]);
        let mut caller = Some(TO);
        let mut outcome = None;
        while let Some(input) = inputs.pop_front() {
            let mut step = self.engine.step(input, caller.take());
            outcome = outcome.or(step.replies.pop().map(|reply| reply.outcome));
            let items = step.entry.iter().flat_map(|entry| &entry.items);
            self.entry_bytes_max =
                self.entry_bytes_max.max(items.map(streamkeeper_runtime::persist::stored_bytes).sum());
            inputs.extend(step.next.into_iter().chain(step.later));
        }
        outcome
    }

    pub(super) fn error_of(&mut self, input: Input) -> i16 {
        let Some(Ok(Reply::Response(mut response))) = self.call(input) else { panic!("no response") };
        *response.top_level_error_mut().unwrap()
    }

    pub(super) fn advance_ms(&mut self, ms: i64) {
        self.engine.env.now = self.engine.env.now.plus_ms(ms);
        while let Some(input) = self.engine.pop_due() {
            self.call(input);
        }
    }

    /// Lets every sweep run to its end. Each takes one step per millisecond.
    pub(super) fn expire_everything(&mut self) {
        for _ in 0..2 {
            self.advance_ms(8 * DAY_MS);
            (0..20).for_each(|_| self.advance_ms(1));
        }
    }

    fn share_topic_count(&self) -> usize {
        self.engine.extension.share_partitions.hard.topics_and_groups(None).count()
    }

    /// A step of the broker's own work ends after the record that exceeds its allowance.
    fn assert_entries_were_small(&self) {
        assert!(self.entry_bytes_max < LIMITS.decision_bytes + (70 << 10), "{} bytes", self.entry_bytes_max);
    }
}

#[test]
fn request_whose_decision_is_too_large_changes_nothing_and_takes_little_memory() {
    let mut broker = Broker::new();
    let group = long_name(0);
    let resources = (0..40).map(|number| {
        let config =
            message!(AlterableConfig { name: "consumer.session.timeout.ms".into(), value: Some("50000".into()) });
        message!(AlterConfigsResource {
            resource_type: 32,
            resource_name: long_name(number).into(),
            configs: vec![config]
        })
    });
    let alter = message!(IncrementalAlterConfigsRequest { resources: resources.collect() });
    let requests = [
        (commit(TO, &group, 0..1_000), ErrorCode::InvalidCommitOffsetSize),
        (set_start_offsets(TO, &group, 0..1_000), ErrorCode::InvalidRequest),
        (Input::Metadata(metadata::Input::IncrementalAlterConfigs(context(TO, 1, alter))), ErrorCode::PolicyViolation),
    ];
    let before = (broker.engine.last_lsn(), *broker.engine.coordinator_meters());
    for (input, error) in requests {
        let allocated = allocation_counter::measure(|| {
            assert_eq!(broker.call(input).unwrap().unwrap_err(), Unavailable::TooLarge(error));
        });
        assert!(allocated.bytes_max < 4 << 20, "{error:?}: {} bytes", allocated.bytes_max);
        assert_eq!((broker.engine.last_lsn(), *broker.engine.coordinator_meters()), before);
        assert_eq!((broker.engine.coordinator().group_count(), broker.share_topic_count()), (0, 0));
    }

    broker.call(commit(TO, &group, 0..15));
    assert_eq!(broker.engine.coordinator().offset_count(), 15);
}

#[test]
fn heartbeat_whose_decision_is_too_large_leaves_no_member_and_no_timer() {
    for join in [join_consumers, join_shares, join_streams] {
        let mut broker = Broker::new();
        broker.engine.env.limits.decision_bytes = 50_000;
        let before = (broker.engine.last_lsn(), broker.engine.next_deadline());
        assert_eq!(broker.error_of(join(TO, &long_name(0), "m")), ErrorCode::UnknownServerError.code());
        assert_eq!((broker.engine.last_lsn(), broker.engine.next_deadline()), before);
    }
}

#[test]
fn group_with_a_long_id_stops_growing_while_it_can_still_rebalance() {
    for join in [join_consumers, join_shares, join_streams] {
        let mut broker = Broker::new();
        let group = long_name(0);
        let errors: Vec<i16> = (0..5).map(|number| broker.error_of(join(TO, &group, &format!("m{number}")))).collect();
        let full = ErrorCode::GroupMaxSizeReached.code();
        assert_eq!(errors, [0, 0, 0, full, full]);
        broker.advance_ms(10_000);
        assert_eq!(broker.error_of(join(TO, &group, "m0")), 0);
        broker.assert_entries_were_small();
    }
}

#[test]
fn expiry_of_long_ids_is_split() {
    let mut broker = Broker::new();
    for number in 0..100 {
        broker.call(init_producer(TO, &long_name(number)));
        broker.call(join_consumers(TO, &long_name(number), "m"));
    }
    assert_eq!(broker.engine.coordinator().group_count(), 100);
    broker.expire_everything();
    assert_eq!(broker.engine.coordinator().group_count(), 0);
    let fence = Input::Transactions(transactions::Input::FenceProducers { after: None });
    assert!(broker.engine.step(fence, None).entry.is_none(), "no transactional id is left");
    broker.assert_entries_were_small();
}

#[test]
fn fencing_is_split_even_if_one_id_exceeds_a_step() {
    let mut broker = Broker::new();
    let ids = ["a".repeat(2 << 20), "b".to_owned(), "c".repeat(2 << 20), "d".to_owned()];
    for id in &ids {
        broker.call(init_producer(TO, id));
    }
    let fence = || Input::Transactions(transactions::Input::FenceProducers { after: None });
    let entries = std::iter::from_fn(|| broker.engine.step(fence(), None).entry);
    assert_eq!(entries.map(|entry| entry.items.len()).collect::<Vec<_>>(), [1, 2, 1]);
}

#[test]
fn share_state_of_a_deleted_topic_is_removed_in_steps_that_a_restart_resumes() {
    let mut broker = Broker::new();
    for number in 0..100 {
        broker.call(set_start_offsets(TO, &long_name(number), 0..1));
    }
    assert!(Cluster::interrupted_work(&broker.engine).map(Input::Extension).is_none());

    let step = broker.engine.step(delete_topic(TO), Some(TO));
    assert!(matches!(step.later[..], [Input::Extension(ClusterInput::RemoveOrphanedShares { after: None })]));
    assert_eq!(broker.share_topic_count(), 84);
    // The topic is created again before the sweep, which must leave its state alone.
    broker.call(create_topic(TO, 1));
    broker.call(set_start_offsets(TO, &long_name(99), 0..1));
    broker.call(Cluster::interrupted_work(&broker.engine).map(Input::Extension).unwrap());
    assert_eq!(broker.share_topic_count(), 1);
    broker.assert_entries_were_small();
}

#[test]
fn removal_that_exceeds_the_journal_limit_takes_several_entries() {
    let mut broker = Broker::new();
    // Version 0.3.0 accepted such an id. Each of its zeros takes two bytes in a key.
    let group = "\0".repeat(12 << 20);
    let value = Some(member_metadata());
    let member =
        coordinator::Record::ConsumerGroupMemberMetadata { group: group.as_str().into(), member: "m".into(), value };
    broker.engine.load(Lsn(1), &persist::Record::Coordinator(member));
    let session = coordinator::TimerKey::Session(group.as_str().into(), "m".into());

    let step = broker.engine.step(Input::Coordinator(coordinator::Input::Expired(session)), None);
    let entries: Vec<Entry> = step.entry.into_iter().chain(step.excess).collect();
    assert_eq!(entries.iter().map(|entry| (entry.lsn.0, entry.items.len())).collect::<Vec<_>>(), [(2, 4), (3, 1)]);
    assert_eq!(broker.engine.last_lsn(), Lsn(3));
}

#[test]
fn measured_size_is_that_of_the_encoded_item() {
    let value = Some(member_metadata());
    let member = coordinator::Record::ConsumerGroupMemberMetadata { group: "a\0b".into(), member: "m".into(), value };
    let mut tasks = coordinator::streams::tasks::Tasks::default();
    tasks.active.insert_all(&"0".into(), 0..30);
    tasks.active.insert_all(&"größe".into(), [70_000]);
    tasks.warmup.insert_all(&"0".into(), 30..32);
    let value = Some(coordinator::values::StreamsGroupTargetAssignmentMember { tasks });
    let target =
        coordinator::Record::StreamsGroupTargetAssignmentMember { group: "g".into(), member: "m".into(), value };
    for record in [member, target, coordinator::Record::GroupDeleted { group: "a\0b".into() }] {
        assert_eq!(record.stored_bytes(), streamkeeper_runtime::persist::stored_bytes(&persist::item(Lsn(1), &record)));
    }
}

#[test]
fn share_sessions_with_long_ids_evict_each_other() {
    let mut broker = Broker::new();
    broker.call(use_share_session(TO, "healthy", "m", 0));
    for number in 0..50 {
        broker.call(use_share_session(TO, &long_name(number), "m", 0));
    }
    assert_eq!(broker.engine.extension.share_partitions.soft.session_count(), 4);
    let reply = broker.call(use_share_session(TO, "healthy", "m", 1));
    assert!(matches!(
        reply,
        Some(Ok(Reply::Extension(ClusterReply::SharePartitions(share_partitions::Reply::Begun(Ok(_))))))
    ));
}

#[test]
fn classic_members_that_are_not_stored_are_evicted() {
    // Pending members, and members with a parked join and 100 kB of metadata.
    for (version, group_count, join_count) in [(4, 1, 10_000), (3, 100, 100)] {
        let mut broker = Broker::new();
        let group = if group_count == 1 { long_name(0) } else { String::new() };
        let retained = allocation_counter::measure(|| {
            for number in 0..join_count {
                let metadata_bytes = if version == 3 { 100_000 } else { 0 };
                broker.call(join_classic(TO, version, &format!("{group}{}", number % group_count), metadata_bytes));
                broker.advance_ms(0);
            }
        });
        assert!(retained.bytes_current < 2 << 20, "version {version}: {} bytes", retained.bytes_current);
    }
}

#[test]
fn task_offsets_of_many_members_are_evicted() {
    let mut broker = Broker::new();
    let retained = allocation_counter::measure(|| {
        for number in 0..20 {
            let mut join = join_streams(TO, "g", &format!("m{number}"));
            let Input::Coordinator(coordinator::Input::StreamsGroupHeartbeat(context)) = &mut join else { panic!() };
            let offsets = (0..5_000).map(|index| message!(TaskOffset { subtopology_id: "0".into(), partition: index }));
            context.request.task_offsets = Some(offsets.collect());
            assert_eq!(broker.error_of(join), 0);
        }
    });
    assert!(retained.bytes_current < 2 << 20, "{} bytes", retained.bytes_current);
}

#[test]
fn histories_with_long_ids_evict_each_other() {
    let mut broker = Broker::new();
    broker.call(join_consumers(TO, "healthy", "m"));
    for number in 0..20 {
        broker.call(join_consumers(TO, &long_name(number), "m"));
    }
    let lengths = ["healthy".to_owned(), long_name(0), long_name(19)].map(|group| {
        let reply = broker.call(Input::Explain { to: TO, group: group.into() });
        let Some(Ok(Reply::Explanation(explanation))) = reply else { panic!("no explanation") };
        let group = explanation.expect("the group exists");
        assert!(matches!(group.details, Details::Consumer));
        group.history.decisions.len()
    });
    assert_eq!(lengths, [1, 0, 1]);
}
