//! The bound on the memory for stored state: a client that leaks is stopped, and the others keep working.

use streamkeeper_base::memory::{StateKind, StateShare};
use streamkeeper_base::types::{ErrorCode, ProducerEpoch, ProducerId, TimestampMs, TopicPartition};
use streamkeeper_batch::{BatchBuilder, BatchHeader, BatchMeta, NewRecord};
use streamkeeper_cluster::partitions;
use streamkeeper_protocol::errors::error_names;
use streamkeeper_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use streamkeeper_protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::{CreatePartitionsRequest, CreateTopicsRequest, IncrementalAlterConfigsRequest};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::{ReplyTo, coordinator, metadata};

use super::limits::{Broker, TO};
use super::requests::*;
use crate::testing::context;
use crate::{ClusterInput, ClusterReply, Input, Reply};

const ABORT: partitions::TxnMarker = partitions::TxnMarker {
    producer_id: ProducerId(1),
    producer_epoch: ProducerEpoch(0),
    is_commit: false,
    coordinator_epoch: 0,
};

fn small_broker() -> Broker {
    let mut broker = Broker::new();
    broker.engine.env.limits.state_bytes = 2 << 20;
    broker.call(delete_topic(TO));
    broker.call(create_topic(TO, 20));
    broker
}

impl Broker {
    fn share(&self, kind: StateKind) -> StateShare {
        self.engine.state_shares().into_iter().find(|share| share.kind == kind).unwrap()
    }

    /// Whether the request succeeds. It may fail only for lack of memory, and must then change nothing.
    fn accepts(&mut self, input: Input) -> bool {
        let before = (self.engine.last_lsn(), self.engine.state_shares());
        let expected = match &input {
            Input::Metadata(_) | Input::Coordinator(coordinator::Input::OffsetCommit(_)) => ErrorCode::PolicyViolation,
            Input::Extension(ClusterInput::Partitions(_)) => ErrorCode::KafkaStorageError,
            _ => ErrorCode::CoordinatorLoadInProgress,
        };
        let errors = match self.call(input).unwrap().unwrap() {
            Reply::Response(response) => error_names(&response).collect(),
            Reply::Extension(ClusterReply::Partitions(partitions::Reply::Rejected { error, .. })) => vec![error.name()],
            _ => Vec::new(),
        };
        if !errors.is_empty() {
            assert_eq!(errors, [expected.name()]);
            assert_eq!((self.engine.last_lsn(), self.engine.state_shares()), before);
        }
        errors.is_empty()
    }

    /// Sends numbered requests until one is rejected. Returns the percentage of the share that is then in use.
    fn leak(&mut self, kind: StateKind, request: impl Fn(&Self, usize) -> Input) -> usize {
        let rejected = (0..5_000).find(|number| !self.accepts(request(self, *number)));
        assert!(rejected.is_some(), "the leak is not stopped");
        let share = self.share(kind);
        share.used_bytes * 100 / share.limit_bytes
    }

    /// A transaction is not verified, so it needs no transactional id.
    fn append(&self, topic: &str, producer_id: i64, sequence: i32, is_transactional: bool) -> Input {
        let builder = BatchBuilder::new().producer(ProducerId(producer_id), ProducerEpoch(0), sequence);
        let mut builder = if is_transactional { builder.transactional() } else { builder };
        builder.push(&NewRecord { timestamp: TimestampMs(1), ..NewRecord::default() }).unwrap();
        let batch = builder.build().unwrap().freeze();
        let meta = BatchMeta::from(&BatchHeader::parse(&batch).unwrap());
        let append = partitions::Append {
            to: TO,
            partition: self.first_of(topic),
            meta,
            batch,
            has_epoch_per_transaction: false,
        };
        Input::Extension(ClusterInput::Partitions(partitions::Input::Append(append)))
    }

    fn first_of(&self, topic: &str) -> TopicPartition {
        TopicPartition { topic_id: self.engine.image().topic(topic).unwrap().id, partition: 0 }
    }
}

fn create_named(name: &str) -> Input {
    let topic = message!(CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1 });
    Input::Metadata(metadata::Input::CreateTopics(context(
        TO,
        7,
        message!(CreateTopicsRequest { topics: vec![topic] }),
    )))
}

fn alter_config(resource_type: i8, resource: &str, name: &str) -> Input {
    let configs = vec![message!(AlterableConfig { name: name.into(), value: Some("50000".into()) })];
    let resource = message!(AlterConfigsResource {
        resource_type: resource_type,
        resource_name: resource.into(),
        configs: configs
    });
    let request = message!(IncrementalAlterConfigsRequest { resources: vec![resource] });
    Input::Metadata(metadata::Input::IncrementalAlterConfigs(context(TO, 1, request)))
}

#[test]
fn leaked_groups_leave_room_for_the_existing_ones() {
    let commit_one = |to: ReplyTo, group: &str, _: &str| commit(to, group, 0..1);
    for create in [commit_one, join_consumers, join_shares, join_streams] {
        let mut broker = small_broker();
        assert!(broker.accepts(commit(TO, "tool", 0..1)) && broker.accepts(join_consumers(TO, "app", "a")));
        let percent = broker.leak(StateKind::Groups, |_, number| create(TO, &format!("leak-{number}"), "m"));
        assert!((83..=87).contains(&percent), "{percent}");
        assert!(!broker.accepts(join_classic(TO, 4, "new", 0)));
        assert!(broker.accepts(commit(TO, "tool", 0..20)) && broker.accepts(join_consumers(TO, "app", "b")));

        broker.expire_everything();
        // Share groups do not expire.
        (0..5).for_each(|number| drop(broker.call(delete_group(TO, &format!("leak-{number}")))));
        assert!(broker.accepts(commit(TO, "new", 0..1)));
    }
}

#[test]
fn leaked_members_leave_room_for_other_groups_and_their_own_group_can_shrink() {
    for join in [join_consumers, join_shares, join_streams] {
        let mut broker = small_broker();
        broker.engine.env.limits.state_bytes = 1 << 20;
        let member = |number| format!("member-{number}");
        let percent = broker.leak(StateKind::Groups, |_, number| join(TO, "leak", &member(number)));
        assert!((73..=76).contains(&percent), "{percent}");
        assert!(broker.accepts(join(TO, "other", "m")));
        assert!(broker.accepts(join(TO, "leak", &member(0))), "a member that adds nothing may rejoin");

        broker.advance_ms(60_000);
        // The share group keeps its share partitions.
        assert!(broker.share(StateKind::Groups).used_bytes < 85_000);
        assert!(broker.accepts(join(TO, "leak", "new")));
    }
}

#[test]
fn long_group_id_counts_for_each_offset() {
    for (group, offset_kib) in [("g".repeat(200), 0), ("g".repeat(1_024), 12), ("\0".repeat(128), 9)] {
        let mut broker = small_broker();
        assert!(broker.accepts(commit(TO, &group, 0..1)));
        let before = broker.share(StateKind::Groups).used_bytes;
        for _ in 0..2 {
            assert!(broker.accepts(commit(TO, &group, 0..6)));
            assert_eq!((broker.share(StateKind::Groups).used_bytes - before) / 5 / 1024, offset_kib);
        }
        broker.call(delete_group(TO, &group));
        assert_eq!(broker.share(StateKind::Groups).used_bytes, 0);
    }
}

#[test]
fn long_group_id_counts_for_each_key_of_a_member_and_for_each_share_partition() {
    let added_keys = |join: fn(ReplyTo, &str, &str) -> Input| {
        let [short, long] = [200, 233].map(|id_bytes| {
            let mut broker = small_broker();
            assert!(broker.accepts(join(TO, &"g".repeat(id_bytes), "m")));
            broker.share(StateKind::Groups).used_bytes
        });
        (long - short) / 9_000
    };
    assert!(added_keys(join_consumers) >= 3 && added_keys(join_shares) >= 3 + 20);
}

#[test]
fn classic_member_whose_metadata_does_not_fit_is_rejected() {
    let mut broker = small_broker();
    assert_eq!(broker.error_of(join_classic(TO, 3, "g", 100_000)), ErrorCode::GroupMaxSizeReached.code());
    assert!(broker.call(join_classic(TO, 3, "g", 10_000)).is_none(), "the join is parked");
}

#[test]
fn state_above_a_lowered_limit_can_be_updated_and_deleted() {
    let mut broker = small_broker();
    let writes = |broker: &Broker, sequence| {
        [
            commit(TO, "g", 0..10),
            init_producer(TO, "t"),
            broker.append(TOPIC, 1, sequence, false),
            join_consumers(TO, "app", "a"),
        ]
    };
    assert!(writes(&broker, 0).into_iter().all(|input| broker.accepts(input)));
    broker.engine.env.limits.state_bytes = 0;
    assert!(writes(&broker, 1).into_iter().all(|input| broker.accepts(input)));
    for input in [commit(TO, "g", 0..11), broker.append(TOPIC, 2, 0, false), join_consumers(TO, "app", "b")] {
        assert!(!broker.accepts(input));
    }

    assert!(broker.accepts(delete_group(TO, "g")) && broker.accepts(delete_topic(TO)));
    broker.expire_everything();
    assert_eq!(broker.engine.state_shares().map(|share| share.used_bytes), [0; 5]);
}

#[test]
fn leaked_producers_stop_only_new_producers_of_their_topic() {
    let mut broker = small_broker();
    assert!(broker.accepts(create_named("other")));
    let producer_id = |number| i64::try_from(number).unwrap();
    let percent =
        broker.leak(StateKind::Partitions, |broker, number| broker.append(TOPIC, producer_id(number), 0, false));
    assert_eq!(percent, 74);
    assert!(broker.accepts(broker.append(TOPIC, 0, 1, false)) && broker.accepts(broker.append(TOPIC, 1, 1, true)));
    assert!(broker.accepts(broker.append("other", 9_000, 0, false)));

    broker.expire_everything();
    assert!(broker.accepts(broker.append(TOPIC, 9_000, 0, false)));
}

#[test]
fn aborted_transactions_stop_only_transactions_of_their_topic() {
    let mut broker = small_broker();
    assert!(broker.accepts(create_named("other")));
    let partition = broker.first_of(TOPIC);
    let rejected = (0..5_000).find(|sequence| {
        !(broker.accepts(broker.append(TOPIC, 1, *sequence, true))
            && broker.accepts(Input::Extension(ClusterInput::Partitions(partitions::Input::WriteMarker {
                to: TO,
                partition,
                marker: ABORT,
            }))))
    });
    assert_eq!(rejected, Some(2_140));
    assert!(broker.accepts(broker.append("other", 1, 0, true)));
}

#[test]
fn leaked_transactional_ids_stop_only_new_ids() {
    let mut broker = small_broker();
    assert_eq!(broker.leak(StateKind::Transactions, |_, number| init_producer(TO, &format!("id-{number}"))), 85);
    assert!(broker.accepts(init_producer(TO, "id-0")));
}

#[test]
fn leaked_topics_and_group_configs_leave_room_to_configure_a_topic() {
    let group_config = |name: &str| alter_config(32, name, "consumer.session.timeout.ms");
    for create in [create_named, group_config] {
        let mut broker = small_broker();
        let percent = broker.leak(StateKind::Topics, |_, number| create(&format!("leak-{number}")));
        assert!((84..=85).contains(&percent), "{percent}");
        assert!(broker.accepts(alter_config(2, TOPIC, "retention.ms")));
    }
}

#[test]
fn partitions_that_do_not_fit_are_not_created() {
    let mut broker = small_broker();
    let raise_to = |count| {
        let topic = message!(CreatePartitionsTopic { name: TOPIC.into(), count: count, assignments: None });
        let request = message!(CreatePartitionsRequest { topics: vec![topic] });
        Input::Metadata(metadata::Input::CreatePartitions(context(TO, 3, request)))
    };
    assert_eq!([900, 700].map(|count| broker.accepts(raise_to(count))), [false, true]);
    assert!(broker.accepts(delete_topic(TO)) && !broker.accepts(create_topic(TO, 1_000)));
}

#[test]
fn large_assignment_that_does_not_fit_is_not_stored() {
    for join in [join_consumers, join_streams] {
        let mut broker = Broker::new();
        assert!(broker.accepts(delete_topic(TO)) && broker.accepts(create_topic(TO, 10_000)));
        broker.engine.env.limits.state_bytes = 1 << 20;
        broker.call(join(TO, "g", "m"));
        broker.advance_ms(10_000);
        assert!(!broker.accepts(join(TO, "g", "m")));
        assert!(broker.share(StateKind::Groups).used_bytes < 20_000);
    }
}

#[test]
fn streams_groups_that_are_admitted_in_one_burst_all_get_their_tasks() {
    let mut broker = Broker::new();
    assert!(broker.accepts(delete_topic(TO)) && broker.accepts(create_topic(TO, 1_000)));
    broker.engine.env.limits.state_bytes = 8 << 20;
    let groups = (0..200).map(|number| format!("app-{number}"));
    // An admitted join is held until the initial delay ends.
    let is_admitted = |group: &String| {
        broker.call(join_streams(TO, group, "m"));
        broker.engine.coordinator().streams_group(group).is_some()
    };
    let admitted: Vec<_> = groups.filter(is_admitted).collect();
    assert!((12..=17).contains(&admitted.len()), "{}", admitted.len());

    broker.advance_ms(10_000);
    assert!(admitted.iter().all(|group| broker.accepts(join_streams(TO, group, "m"))));
    assert!(broker.share(StateKind::Groups).used_bytes > admitted.len() * 160_000);
    assert!(!broker.accepts(join_streams(TO, "late", "m")));
}

#[test]
fn unused_partitions_of_a_transaction_get_markers_only_while_they_are_few_and_fit() {
    for (state_bytes, marker_count) in [(usize::MAX, 1_000), (2 << 20, 168)] {
        let mut broker = Broker::new();
        assert!(broker.accepts(delete_topic(TO)) && broker.accepts(create_topic(TO, 1_500)));
        broker.engine.env.limits.state_bytes = state_bytes;
        assert!(broker.accepts(broker.append(TOPIC, 1, 0, true)));
        // The only partition with records comes last.
        let written = broker.first_of(TOPIC);
        let added = (0..1_500).rev().map(|partition| TopicPartition { partition, ..written });
        let records = broker.engine.extension.partitions.hard.end_transaction_in_all(&broker.engine.env, added, &ABORT);
        let marked = records.iter().filter_map(|record| match record {
            partitions::Record::Append { partition, .. } => Some(*partition),
            _ => None,
        });
        let marked: Vec<_> = marked.collect();
        assert_eq!((marked.len(), marked.last()), (marker_count + 1, Some(&written)));
    }
}

#[test]
fn only_member_of_a_classic_group_stays_if_its_larger_metadata_is_rejected() {
    let mut broker = small_broker();
    let Some(Ok(Reply::Response(Response::JoinGroup(joined)))) = broker.call(join_classic(TO, 4, "g", 10)) else {
        panic!("no member id")
    };
    let rejoin = |metadata_bytes| {
        let Input::Coordinator(coordinator::Input::JoinGroup(mut join)) = join_classic(TO, 4, "g", metadata_bytes)
        else {
            unreachable!()
        };
        join.request.member_id = joined.member_id.clone();
        Input::Coordinator(coordinator::Input::JoinGroup(join))
    };
    broker.call(rejoin(10));
    broker.advance_ms(3_000);
    assert_eq!(broker.error_of(rejoin(100_000)), ErrorCode::GroupMaxSizeReached.code());
    assert_eq!(broker.error_of(rejoin(10)), 0);
}

#[test]
fn topics_that_match_regexes_later_leave_room_for_other_groups() {
    let join = |number: usize| {
        let mut input = join_consumers(TO, "leak", &format!("member-{number}"));
        let Input::Coordinator(coordinator::Input::ConsumerGroupHeartbeat(context)) = &mut input else { panic!() };
        context.request.subscribed_topic_regex = Some(format!("0.*|reply-{number}").into());
        input
    };
    let mut broker = small_broker();
    assert!((0..40).all(|number| broker.accepts(join(number))));
    assert!((0..20).all(|number| broker.accepts(create_named(&format!("{number:0200}")))));
    let percent = broker.leak(StateKind::Groups, |_, number| join(number));
    assert!((70..=76).contains(&percent), "{percent}");
    assert!(broker.accepts(join_consumers(TO, "other", "m")));
}
