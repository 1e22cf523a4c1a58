//! Scenario and property tests of share partitions. The expected ranges and delivery counts are those that Kafka 4.4.0
//! returns.

use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{CollectMap, MetadataImage, Rng, ShareMeters, TopicImage};

use super::AcknowledgeType::{Accept, Reject, Release, Renew};
use super::*;

const P0: TopicPartition = TopicPartition { topic_id: TopicId::from_bytes([1; 16]), partition: 0 };
const CALLER: ReplyTo = ReplyTo(1);
const WAITER: ReplyTo = ReplyTo(2);

/// A fixture with one share group and one partition.
struct Queue {
    hard: SharePartitions,
    soft: Soft,
    env: Env,
    log: Vec<FetchedBatch>,
    epochs: BTreeMap<char, i32>,
    is_strict: bool,
    /// The number of replies sent to `WAITER`.
    woken: usize,
    /// The `required_lsn` of the last decision.
    required_lsn: Lsn,
}

fn session_id(member: char) -> SessionId {
    SessionId { group: "g".into(), member: member.to_ascii_lowercase().to_string().into() }
}

impl Queue {
    fn new(batch_count: i64, batch_size: i64, configs: &[(&str, &str)]) -> Self {
        let topic = TopicImage { id: P0.topic_id, name: "t".into(), partition_count: 1, configs: Arc::default() };
        let configs = configs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect_map();
        let mut image = MetadataImage::default();
        image.insert_topic(topic);
        image.group_configs.insert("g".into(), Arc::new(configs));
        let mut config = Config::default();
        config.group_share_max_share_sessions = 3;
        let env = Env { image: image.into(), ..Env::new(config.into(), Rng::from_seed(1), TimestampMs(0)) };
        let log = (0..batch_count)
            .map(|index| FetchedBatch { offsets: index * batch_size..(index + 1) * batch_size, is_skipped: false });
        let (hard, soft, epochs) = Default::default();
        let mut queue =
            Self { hard, soft, env, log: log.collect(), epochs, is_strict: false, woken: 0, required_lsn: Lsn(0) };
        queue.reset(Record::start(&"g".into(), P0, 0));
        queue
    }

    fn reset(&mut self, record: Record) {
        self.soft.drop_locks_of(&record);
        self.apply(Decision { records: vec![record], ..Decision::empty() });
    }

    fn apply(&mut self, decision: Decision<SharePartitions>) -> Option<Reply> {
        for record in &decision.records {
            self.hard.replay(self.hard.lsn.next(), record);
        }
        self.required_lsn = decision.required_lsn;
        self.woken += decision.replies.iter().filter(|(to, _)| *to == WAITER).count();
        decision.replies.into_iter().find(|(to, _)| *to == CALLER).map(|(_, reply)| reply)
    }

    fn input(&mut self, input: Input) -> Option<Reply> {
        let decision = self.hard.decide(&mut self.soft, &mut self.env, (), input);
        let reply = self.apply(decision);
        self.advance_ms(0);
        reply
    }

    fn advance_ms(&mut self, ms: i64) {
        self.env.now = self.env.now.plus_ms(ms);
        if let Some(due) = SharePartitions::pop_due(&mut self.soft, self.env.now) {
            self.input(due);
        }
    }

    fn begin(&mut self, member: char, epoch: i32, acks: &[Acknowledgement]) -> Result<(), ErrorCode> {
        let request = ShareRequest {
            authorizer: streamkeeper_base::types::Authorizer::default(),
            session: session_id(member),
            epoch,
            // The members with digits for names share a connection. `A` is `a` on another connection.
            connection: ConnectionId(if member.is_ascii_digit() { 0 } else { member.into() }),
            is_fetch: true,
            added: vec![P0],
            forgotten: Vec::new(),
            acknowledgements: acks.first().map(|_| (P0, Ok(acks.to_vec()))).into_iter().collect_map(),
        };
        let Some(Reply::Begun(update)) = self.input(Input::Begin { to: CALLER, request }) else { panic!() };
        let acknowledged = update?.acknowledged;
        self.epochs.insert(member, epoch + 1);
        acknowledged.into_iter().try_for_each(|(_, outcome)| outcome.map_err(|error| error.code))
    }

    fn acknowledge(&mut self, member: char, acks: &[Acknowledgement]) -> Result<(), ErrorCode> {
        self.begin(member, self.epochs.get(&member).copied().unwrap_or(0), acks)
    }

    fn readable(&self) -> Range<i64> {
        self.log[0].offsets.start..self.log.last().unwrap().offsets.end
    }

    fn find_available(&mut self, member: char, to: ReplyTo) -> Option<Reply> {
        self.acknowledge(member, &[]).unwrap();
        let logs = vec![(P0, self.readable())];
        self.input(Input::FindAvailable {
            to,
            session: session_id(member),
            logs,
            max_records: 500,
            may_wait: to == WAITER,
        })
    }

    fn acquire(&mut self, member: char, max_records: i64) -> Vec<AcquiredRecords> {
        self.acknowledge(member, &[]).unwrap();
        let limits = AcquireLimits { max_records, batch_size: 10, is_strict: self.is_strict };
        let input =
            Input::Acquire { to: CALLER, session: session_id(member), batches: vec![(P0, self.log.clone())], limits };
        let Some(Reply::Acquired(Some(acquired))) = self.input(input) else { panic!() };
        acquired.concat()
    }

    fn fetch(&mut self, member: char, max_records: i64) -> String {
        let acquired = self.acquire(member, max_records).into_iter();
        acquired.map(|range| format!("{:?} x{}", range.offsets, range.delivery_count)).collect::<Vec<_>>().join(", ")
    }

    fn restart(&mut self) {
        (self.soft, self.epochs) = Default::default();
    }

    fn progress(&self) -> streamkeeper_base::types::ShareProgress {
        self.hard.progress(&self.soft, &self.env, "g", |_| self.readable()).remove(0)
    }
}

#[test]
fn batches_are_acquired_whole_unless_the_limit_is_strict() {
    let mut queue = Queue::new(8, 5, &[]);
    assert_eq!(queue.fetch('a', 3), "0..5 x1");
    assert_eq!(queue.fetch('b', 12), "5..15 x1, 15..20 x1");
    queue.is_strict = true;
    assert_eq!(queue.fetch('a', 3), "20..23 x1");
    assert_eq!(queue.fetch('a', 4), "23..25 x1, 25..27 x1");
}

#[test]
fn acknowledgements_of_a_partition_are_atomic() {
    let mut queue = Queue::new(3, 5, &[]);
    queue.fetch('a', 5);
    queue.fetch('b', 5);
    assert_eq!(queue.acknowledge('a', &[(0..2, Accept), (4..6, Accept)]), Err(ErrorCode::InvalidRecordState));
    assert_eq!(queue.acknowledge('a', &[(0..2, Accept), (1..3, Release)]), Err(ErrorCode::InvalidRecordState));
    assert_eq!(queue.acknowledge('b', &[(8..12, Accept)]), Err(ErrorCode::InvalidRequest));
    assert_eq!((queue.progress().lag, queue.progress().in_flight), (15, 10));
    assert_eq!(queue.acknowledge('a', &[(0..2, Accept), (3..4, Reject)]), Ok(()));
    assert_eq!(queue.acknowledge('a', &[(0..2, Release)]), Ok(()), "offsets below the start offset are ignored");
    assert_eq!(queue.required_lsn, queue.hard.lsn, "the reply waits until the start offset is durable");
    assert_eq!(queue.acknowledge('a', &[(3..4, Accept)]), Err(ErrorCode::InvalidRecordState));
    assert_eq!((queue.progress().start_offset, queue.progress().lag), (Some(2), 12));
}

#[test]
fn redeliveries_are_throttled_and_a_poison_record_is_archived_alone() {
    let mut queue = Queue::new(1, 8, &[]);
    for delivery in 1..=3 {
        assert_eq!(queue.fetch('a', 100), format!("0..8 x{delivery}"));
        queue.advance_ms(30_000);
    }
    assert_eq!([queue.fetch('a', 100), queue.fetch('a', 100)], ["0..4 x4", "4..8 x4"]);
    queue.advance_ms(30_000);
    assert_eq!(queue.fetch('a', 100), "0..1 x5");
    queue.advance_ms(30_000);
    assert_eq!((queue.fetch('a', 100).as_str(), queue.soft.meters().archived), ("1..2 x5", 1));
}

#[test]
fn renew_restarts_the_lock_timeout_unless_the_group_disables_it() {
    let mut queue = Queue::new(1, 5, &[]);
    queue.fetch('a', 5);
    queue.advance_ms(29_999);
    queue.acknowledge('a', &[(2..3, Renew)]).unwrap();
    queue.advance_ms(29_999);
    assert_eq!(queue.fetch('b', 5), "0..2 x2, 3..5 x2");
    queue.advance_ms(1);
    assert_eq!(queue.fetch('b', 5), "2..3 x2");

    let mut queue = Queue::new(1, 5, &[("share.renew.acknowledge.enable", "false")]);
    queue.fetch('a', 5);
    assert_eq!(queue.acknowledge('a', &[(2..3, Renew)]), Err(ErrorCode::InvalidRecordState));
}

#[test]
fn unacknowledged_record_blocks_the_window_and_accepting_it_wakes_parked_fetches() {
    let mut queue = Queue::new(4, 60, &[("share.partition.max.record.locks", "100")]);
    assert_eq!(queue.fetch('a', 500), "0..60 x1, 60..120 x1");
    queue.find_available('b', WAITER);
    queue.acknowledge('a', &[(1..120, Accept)]).unwrap();
    assert_eq!((queue.fetch('a', 500).as_str(), queue.woken), ("", 0));
    assert_eq!(queue.progress().held_back_by, Some(("a".into(), TimestampMs(30_000))));
    queue.acknowledge('a', &[(0..1, Accept)]).unwrap();
    queue.is_strict = true;
    assert_eq!((queue.fetch('b', 500).as_str(), queue.woken), ("120..220 x1", 1));
    assert_eq!(Queue::new(1, 1_000_000, &[]).fetch('a', 500), "0..22000 x1", "a huge batch is only partly acquired");
}

#[test]
fn sessions_validate_epochs_and_release_records_on_close() {
    let mut queue = Queue::new(2, 5, &[]);
    assert_eq!(queue.begin('a', 1, &[]), Err(ErrorCode::ShareSessionNotFound));
    assert_eq!(queue.begin('a', 0, &[(0..1, Accept)]), Err(ErrorCode::InvalidRequest));
    queue.fetch('a', 5);
    queue.fetch('b', 5);
    queue.find_available('c', WAITER);
    assert_eq!(queue.begin('a', 7, &[]), Err(ErrorCode::InvalidShareSessionEpoch));
    assert_eq!(queue.begin('d', 0, &[]), Err(ErrorCode::ShareSessionLimitReached));
    assert_eq!((queue.begin('a', 0, &[]), queue.woken), (Ok(()), 0), "replacing a session keeps its records acquired");
    queue.begin('a', CLOSE_EPOCH, &[(0..1, Accept)]).unwrap();
    assert_eq!((queue.fetch('c', 100).as_str(), queue.woken), ("1..5 x2", 1));
    queue.input(Input::Disconnected(ConnectionId('b'.into())));
    assert_eq!(queue.fetch('c', 100), "5..10 x2");
    assert_eq!(queue.required_lsn, queue.hard.lsn, "a delivery count is durable before it is returned");
}

#[test]
fn session_outlives_its_members_earlier_connection() {
    let mut queue = Queue::new(1, 5, &[]);
    queue.begin('a', 0, &[]).unwrap();
    assert_eq!(queue.fetch('A', 5), "0..5 x1");
    queue.input(Input::Disconnected(ConnectionId('a'.into())));
    assert_eq!(queue.acknowledge('A', &[(0..5, Accept)]), Ok(()));
    assert_eq!(queue.acknowledge('A', &[(3..6, Accept)]), Err(ErrorCode::InvalidRecordState), "nothing is in flight");
}

#[test]
fn member_can_acknowledge_on_a_second_connection() {
    let mut queue = Queue::new(1, 5, &[]);
    assert_eq!(queue.fetch('a', 5), "0..5 x1");
    assert_eq!(queue.begin('A', 1, &[(0..5, Accept)]), Ok(()));
}

#[test]
fn late_initialization_keeps_the_progress() {
    let mut queue = Queue::new(2, 5, &[]);
    queue.fetch('a', 5);
    queue.acknowledge('a', &[(0..5, Accept)]).unwrap();
    queue.input(Input::InitStartOffsets { to: CALLER, group: "g".into(), starts: vec![(P0, 0)] });
    assert_eq!(queue.fetch('a', 5), "5..10 x1");
}

#[test]
fn connection_with_many_sessions_makes_way_at_the_count_limit() {
    let mut queue = Queue::new(1, 5, &[]);
    assert_eq!(queue.fetch('1', 5), "0..5 x1");
    let opened = ['2', '3', '4', 'a', '4', 'b', 'c'].map(|member| queue.begin(member, 0, &[]).is_ok());
    assert_eq!(opened, [true, true, false, true, false, true, false]);
    assert!(queue.soft.sessions.keys().eq(&['3', 'a', 'b'].map(session_id)));
    assert_eq!(queue.fetch('a', 5), "0..5 x2");
}

#[test]
fn connection_with_many_sessions_makes_way_at_the_memory_limit() {
    let mut queue = Queue::new(1, 5, &[]);
    queue.begin('a', 0, &[]).unwrap();
    queue.env.limits.soft_bytes = 2 * queue.soft.session_sizes.bytes();
    for member in '1'..='5' {
        queue.begin(member, 0, &[]).unwrap();
    }
    assert!(queue.soft.sessions.keys().eq(&['5', 'a'].map(session_id)));
}

#[test]
fn records_deleted_by_retention_and_skipped_batches_are_marked_done() {
    let mut queue = Queue::new(4, 5, &[]);
    queue.fetch('a', 5);
    queue.log.remove(0);
    queue.log[1].is_skipped = true;
    assert_eq!(queue.find_available('b', CALLER), Some(Reply::Changed));
    assert_eq!(queue.fetch('b', 100), "5..10 x1, 15..20 x1");
    assert_eq!(queue.acknowledge('a', &[(0..5, Release)]), Ok(()));
    queue.acknowledge('b', &[(5..10, Accept)]).unwrap();
    assert_eq!((queue.progress().start_offset, queue.soft.meters().in_flight), (Some(15), 5));
    queue.reset(Record::TopicRemoved { group: "g".into(), topic: P0.topic_id });
    assert_eq!((queue.hard.groups.len(), queue.soft.meters().in_flight, queue.soft.timers.len()), (0, 0, 0));
    assert_eq!((queue.hard.run_count, queue.soft.lock_count), (0, 0));
}

#[test]
fn group_with_many_partitions_does_not_delay_the_dead_letters_of_another() {
    let keys = [("a", 0), ("a", 1), ("a", 2), ("b", 7)];
    let pending = keys.map(|(group, partition)| (group.into(), TopicPartition { partition, ..P0 })).into();
    let mut cursor = dead_letters::Cursor::default();
    let order: Vec<i32> = (0..8).map(|_| cursor.advance(&pending).unwrap().1.partition).collect();
    assert_eq!(order, [0, 7, 1, 7, 2, 7, 0, 7]);
}

#[test]
fn dead_letters_survive_a_restart_and_complete_exactly_once() {
    let mut queue =
        Queue::new(1, 2, &[("errors.deadletterqueue.topic.name", "dlq.t"), ("share.delivery.count.limit", "2")]);
    queue.input(Input::NextDeadLetters { to: WAITER });
    queue.fetch('a', 5);
    queue.acknowledge('a', &[(0..1, Reject), (1..2, Release)]).unwrap();
    assert_eq!((queue.fetch('a', 5).as_str(), queue.woken), ("1..2 x2", 1));
    queue.advance_ms(30_000);
    queue.restart();
    assert_eq!((queue.fetch('a', 5).as_str(), queue.progress().dead_letters), ("", 2));
    let Some(Reply::DeadLetters(letters)) = queue.input(Input::NextDeadLetters { to: CALLER }) else { panic!() };
    assert_eq!(letters.records, [(0, RecordState::Rejected(1)), (1, RecordState::Exhausted(2))]);
    let decision = queue.hard.complete_dead_letters(&mut queue.soft, &letters, true).unwrap();
    queue.apply(decision);
    assert!(queue.hard.complete_dead_letters(&mut queue.soft, &letters, true).is_none());
    assert_eq!((queue.progress().start_offset, queue.input(Input::NextDeadLetters { to: CALLER })), (Some(2), None));
}

#[test]
fn without_room_a_partition_gets_a_few_records_that_can_be_acknowledged_in_any_order() {
    let mut queue = Queue::new(10, 10, &[]);
    assert_eq!(queue.fetch('a', 20), "0..10 x1, 10..20 x1");
    // Other groups take all the room.
    queue.hard.run_count = usize::MAX / 4;
    assert_eq!((queue.find_available('b', WAITER), queue.fetch('b', 500).as_str()), (None, ""));
    for kind in [Accept, Release, Renew] {
        assert_eq!(queue.acknowledge('a', &[(5..6, kind)]), Err(ErrorCode::PolicyViolation));
    }
    assert_eq!(*queue.soft.meters(), ShareMeters { in_flight: 20, delivered: 20, ..ShareMeters::default() });
    assert_eq!(queue.acknowledge('a', &[(0..20, Accept)]), Ok(()));

    assert_eq!((queue.fetch('b', 500).as_str(), queue.woken), ("20..24 x1", 1));
    assert_eq!(
        queue.acknowledge('b', &[(20..21, Renew), (21..22, Accept), (22..23, Release), (23..24, Accept)]),
        Ok(())
    );
    assert_eq!(queue.fetch('b', 500), "22..23 x2, 24..26 x1");
}

#[test]
fn one_group_leaves_half_of_the_room_to_the_others() {
    let mut queue = Queue::new(1, 2_000, &[]);
    // The limit is 400 runs.
    queue.env.limits.soft_bytes = 200 * 64;
    assert_eq!(queue.fetch('a', 500), "0..100 x1");
    let runs = (1..=200).map(|end_offset| Run { end_offset, state: RecordState::Available(1) }).collect();
    let value = SharePartitionValue { start_offset: 0, runs };
    queue.reset(Record::SharePartition { group: "g".into(), partition: P0, value });
    let records_max = |group: &str| {
        let room = room::Room::of(&group.into(), &queue.hard, &queue.soft, &queue.env);
        room.records_max(&locks::Locks::empty())
    };
    assert_eq!([records_max("g"), records_max("other")], [4, 50]);
}

/// The state of one record in a reference model that does not use ranges.
#[derive(Clone, Copy, Debug, Default)]
struct ModelRecord {
    holder: Option<(char, TimestampMs)>,
    failures: i16,
    is_done: bool,
}

impl ModelRecord {
    fn end_delivery(&mut self, is_done: bool) {
        *self = Self { holder: None, failures: self.failures + 1, is_done: is_done || self.failures == 4 };
    }
}

#[test]
fn range_based_state_matches_a_per_record_model() {
    for seed in 0..100 {
        let mut rng = Rng::from_seed(seed);
        let mut random_below = |bound| i64::try_from(rng.below(bound)).unwrap();
        let mut queue = Queue::new(12, 5, &[]);
        let mut model: BTreeMap<i64, ModelRecord> =
            (0..60).map(|offset| (offset, ModelRecord::default())).collect_map();
        for _ in 0..200 {
            let member = if random_below(2) == 0 { 'a' } else { 'b' };
            let expires_at = queue.env.now.plus_ms(30_000);
            match random_below(20) {
                0 => {
                    queue.restart();
                    for record in model.values_mut() {
                        record.holder = None;
                    }
                }
                1..=4 => {
                    queue.advance_ms(random_below(20_000));
                    let is_expired = |record: &&mut ModelRecord| {
                        record.holder.is_some_and(|(_, deadline)| deadline <= queue.env.now)
                    };
                    model.values_mut().filter(is_expired).for_each(|record| record.end_delivery(false));
                }
                5..=11 => {
                    queue.is_strict = random_below(2) == 0;
                    let mut available =
                        model.iter_mut().filter(|(_, record)| !record.is_done && record.holder.is_none()).peekable();
                    let acquired = queue.acquire(member, 1 + random_below(8));
                    assert_eq!(acquired.is_empty(), available.peek().is_none(), "seed {seed}");
                    for acquired_record in
                        acquired.iter().flat_map(|range| range.offsets.clone().map(|at| (at, range.delivery_count)))
                    {
                        let (oldest, record) = available.next().unwrap();
                        assert_eq!(acquired_record, (*oldest, record.failures + 1), "seed {seed}");
                        record.holder = Some((member, expires_at));
                    }
                }
                _ => {
                    let mut acks = Vec::new();
                    for (offset, record) in &mut model {
                        if record.holder.is_none_or(|(holder, _)| holder != member) {
                            continue;
                        }
                        // Most records stay unacknowledged.
                        let kinds = [Accept, Reject, Release, Release, Renew];
                        let Some(&kind) = kinds.get(usize::try_from(random_below(16)).unwrap()) else { continue };
                        if kind == Renew {
                            record.holder = Some((member, expires_at));
                        } else {
                            record.end_delivery(kind != Release);
                        }
                        acks.push((*offset..offset + 1, kind));
                    }
                    queue.acknowledge(member, &acks).unwrap();
                }
            }

            let lag: i64 = model.values().map(|record| i64::from(!record.is_done)).sum();
            let in_flight: i64 = model.values().map(|record| i64::from(record.holder.is_some())).sum();
            assert_eq!(queue.hard.run_count, queue.hard.stored("g", P0).unwrap().value.runs.len(), "seed {seed}");
            assert_eq!(queue.soft.lock_count, queue.soft.locks("g", P0).all().len(), "seed {seed}");
            assert_eq!(queue.progress().lag, lag, "seed {seed}");
            assert_eq!(queue.soft.meters().in_flight, in_flight, "seed {seed}");
        }
    }
}
