//! A test harness that drives the coordinator in place of the sequencer. It provides a manual clock, editable cluster
//! metadata and an in-memory store to restart from.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "only tests use this module")]

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{
    Authorizer, GroupId, Lsn, MetadataImage, Rng, TimestampMs, TopicId, TopicImage, TopicName,
};
use streamkeeper_protocol::Response;

use super::streams::TopicOffsets;
use super::{AssignmentTask, Computed, Coordinator, Effect, GroupKind, Input, Logs, Record, Soft, TimerKey};
use crate::{Connection, Decision, Env, ReplyTo, RequestContext, StateMachine};

/// A coordinator with its environment and store.
pub struct Harness {
    pub coordinator: Coordinator,
    pub soft: Soft,
    pub env: Env,
    /// Every record written so far, with its LSN.
    pub log: Vec<(Lsn, Record)>,
    /// The latest record for each key.
    store: BTreeMap<StoreKey, (Lsn, Record)>,
    /// Two coordinators loaded from the store, in forward and in reverse key order. Cached until the next write.
    loads: OnceCell<[Coordinator; 2]>,
    /// Effects that the test has not consumed yet.
    pub effects: Vec<Effect>,
    /// The client id to send with requests.
    pub client_id: String,
    /// The connection to send requests on.
    pub connection: Option<Connection>,
    /// The offsets that the next input sees.
    pub topic_offsets: TopicOffsets,
    request_count: u64,
    topics_created: u32,
}

/// The result of processing one input.
#[derive(Debug)]
pub struct InputResult {
    pub records: Vec<Record>,
    pub replies: Vec<(ReplyTo, Response)>,
    pub required_lsn: Lsn,
}

/// A record's key in the store. Keys sort by group, then by record type, so that parent records precede their children.
pub type StoreKey = (GroupId, u8, String, i32);

/// The default broker config with these settings applied.
pub fn config(settings: &[(&str, &str)]) -> Config {
    let mut config = Config::default();
    for (name, value) in settings {
        config.set(name, value).expect("a known setting").expect("a valid value");
    }
    config
}

impl Harness {
    /// Creates a coordinator with no groups and no topics. The clock starts at 1,000,000 seconds.
    pub fn new(config: Config) -> Self {
        Self {
            coordinator: Coordinator::default(),
            soft: Soft::default(),
            env: Env::new(Arc::new(config), Rng::from_seed(1), TimestampMs(1_000_000_000)),
            log: Vec::new(),
            store: BTreeMap::new(),
            loads: OnceCell::new(),
            effects: Vec::new(),
            client_id: "client".to_owned(),
            connection: None,
            topic_offsets: TopicOffsets::default(),
            request_count: 0,
            topics_created: 0,
        }
    }

    /// Decides an input and replays its records.
    pub fn input(&mut self, input: Input) -> InputResult {
        let (scope, offsets) = (Coordinator::scope(&input), std::mem::take(&mut self.topic_offsets));
        let decision = self.coordinator.decide(&mut self.soft, &mut self.env, Logs::Remote(&offsets), input);
        self.coordinator.accept(&mut self.soft, &self.env, &scope, &decision.records);
        let Decision { records, replies, effects, required_lsn } = decision;
        let consistent = self.coordinator.consistent_groups(&records);
        self.write_all(&records);
        self.coordinator.assert_still_consistent(&self.soft, consistent);
        self.effects.extend(effects);
        let replies = replies.into_iter().map(|(to, response)| (to, response.into_inner())).collect();
        InputResult { records, replies, required_lsn }
    }

    /// Replays records in order.
    pub fn write_all(&mut self, records: &[Record]) {
        for record in records {
            self.write(record);
        }
    }

    /// Replays a record at the next LSN and stores it.
    pub fn write(&mut self, record: &Record) {
        let lsn = self.log.last().map_or(Lsn(0), |(lsn, _)| *lsn).next();
        self.coordinator.replay(lsn, record);
        self.store(lsn, record);
        self.log.push((lsn, record.clone()));
        self.coordinator.check_counts();
    }

    /// Sends a request whose response may arrive later.
    pub fn send<R>(
        &mut self,
        version: i16,
        request: R,
        input: impl FnOnce(RequestContext<R>) -> Input,
    ) -> (ReplyTo, InputResult) {
        self.request_count += 1;
        let to = ReplyTo(self.request_count);
        let context = RequestContext {
            to,
            version,
            client_id: self.client_id.as_str().into(),
            client_host: "/127.0.0.1".into(),
            authorizer: Authorizer::default(),
            connection: self.connection,
            principal: None,
            may_reset_offsets: false,
            request,
        };
        (to, self.input(input(context)))
    }

    /// Sends a request and returns its response, which must be immediate.
    pub fn call<R>(
        &mut self,
        version: i16,
        request: R,
        input: impl FnOnce(RequestContext<R>) -> Input,
    ) -> (Response, InputResult) {
        let (to, mut result) = self.send(version, request, input);
        assert_eq!(result.replies.len(), 1, "one response per request");
        let (replied_to, response) = result.replies.remove(0);
        assert_eq!(replied_to, to);
        response.encode(version, 0).expect("the response can be encoded in the request's version");
        (response, result)
    }

    /// Advances the clock. Timers fire in order, each at its own deadline.
    pub fn advance_ms(&mut self, ms: i64) -> Vec<(TimerKey, InputResult)> {
        let end = self.env.now.plus_ms(ms);
        let mut results = Vec::new();
        while let Some(deadline) = Coordinator::next_deadline(&self.soft).filter(|deadline| *deadline <= end) {
            self.env.now = self.env.now.max(deadline);
            let Some(Input::Expired(key)) = Coordinator::pop_due(&mut self.soft, self.env.now) else { break };
            results.push((key.clone(), self.input(Input::Expired(key))));
        }
        self.env.now = end;
        results
    }

    /// Simulates a restart: drops all in-memory state and loads the store in key order.
    pub fn restart(&mut self) {
        self.coordinator = self.loaded();
        self.soft = self.coordinator.on_loaded(&mut self.env);
        self.effects.clear();
    }

    /// Loads a new coordinator from the store in key order.
    pub fn loaded(&self) -> Coordinator {
        load(self.store.values())
    }

    /// Loads a new coordinator from the store in reverse key order, so that child records precede their parents.
    pub fn loaded_backwards(&self) -> Coordinator {
        load(self.store.values().rev())
    }

    /// The latest record for each key, in key order.
    pub fn stored(&self) -> impl Iterator<Item = &Record> {
        self.store.values().map(|(_, record)| record)
    }

    fn store(&mut self, lsn: Lsn, record: &Record) {
        self.loads.take();
        if let Record::GroupDeleted { group } = record {
            self.store.retain(|key, _| key.0 != *group);
        } else if record.is_tombstone() {
            self.store.remove(&store_key(record));
        } else {
            self.store.insert(store_key(record), (lsn, record.clone()));
        }
    }

    /// Edits the metadata image.
    pub fn edit_image(&mut self, edit: impl FnOnce(&mut MetadataImage)) {
        edit(Arc::make_mut(&mut self.env.image));
    }

    /// Creates a topic with a new topic id, replacing any topic of the same name.
    pub fn create_topic(&mut self, name: &str, partition_count: i32) {
        self.topics_created += 1;
        let id = TopicId::from_bytes(u128::from(self.topics_created).to_be_bytes());
        let topic = TopicImage { id, name: TopicName::from(name), partition_count, configs: Arc::default() };
        self.edit_image(|image| {
            image.topics_version += 1;
            image.remove_topic(name);
            image.insert_topic(topic);
        });
    }

    /// Deletes a topic.
    pub fn delete_topic(&mut self, name: &str) {
        self.edit_image(|image| {
            image.topics_version += 1;
            image.remove_topic(name);
        });
    }

    /// Increases a topic's partition count to `partition_count`.
    pub fn grow_topic(&mut self, name: &str, partition_count: i32) {
        self.edit_image(|image| {
            image.topics_version += 1;
            if let Some(topic) = image.topic(name) {
                let grown = TopicImage { partition_count, ..TopicImage::clone(topic) };
                image.insert_topic(grown);
            }
        });
    }

    /// Sets a group config.
    pub fn set_group_config(&mut self, group: &str, key: &str, value: &str) {
        self.edit_image(|image| {
            let mut configs = image.group_configs.get(group).map(|it| (**it).clone()).unwrap_or_default();
            configs.insert(key.to_owned(), value.to_owned());
            image.set_group_configs(&GroupId::from(group), configs);
        });
    }

    /// Creates the internal topics that pending effects request, and reports the result to the coordinator.
    pub fn create_internal_topics(&mut self) {
        for effect in std::mem::take(&mut self.effects) {
            let Effect::CreateInternalTopics { group, topics } = effect else { continue };
            for topic in &topics {
                self.create_topic(&topic.name, topic.partition_count);
            }
            let outcome = topics.into_iter().map(|topic| (topic.name, None)).collect();
            self.input(Input::InternalTopicsCreated { group, outcome });
        }
    }

    /// Computes the assignments that pending effects request, and reports the results to the coordinator.
    pub fn compute_assignments(
        &mut self,
        compute: impl Fn(&AssignmentTask) -> Result<Computed, String>,
    ) -> Vec<InputResult> {
        let mut results = Vec::new();
        for effect in std::mem::take(&mut self.effects) {
            let Effect::ComputeAssignment(task) = effect else { continue };
            let outcome = compute(&task);
            results.push(self.input(Input::AssignmentComputed { group: task.group, epoch: task.epoch, outcome }));
        }
        results
    }

    /// Asserts that loading the store in either key order reproduces the in-memory hard state.
    pub fn check(&self) {
        for loaded in self.loads.get_or_init(|| [self.loaded(), self.loaded_backwards()]) {
            assert_same(&self.coordinator, loaded);
        }
    }
}

fn load<'a>(records: impl Iterator<Item = &'a (Lsn, Record)>) -> Coordinator {
    let mut coordinator = Coordinator::default();
    for (lsn, record) in records {
        coordinator.replay(*lsn, record);
    }
    coordinator
}

/// Asserts that two coordinators have the same hard state, ignoring LSNs.
pub fn assert_same(left: &Coordinator, right: &Coordinator) {
    assert_eq!(left.groups.keys().collect::<Vec<_>>(), right.groups.keys().collect::<Vec<_>>());
    for (group, other) in left.groups.values().zip(right.groups.values()) {
        match (&group.kind, &other.kind) {
            (GroupKind::Streams(group), GroupKind::Streams(other)) => assert_eq!(group, other),
            (GroupKind::Consumer(group), GroupKind::Consumer(other)) => assert_eq!(group, other),
            (GroupKind::Classic(group), GroupKind::Classic(other)) => assert_eq!(group, other),
            (GroupKind::Share(group), GroupKind::Share(other)) => assert_eq!(group, other),
            (GroupKind::Simple, GroupKind::Simple) => {}
            (group, other) => panic!("{group:?} became {other:?}"),
        }
        assert_eq!(group.offsets, other.offsets);
        assert_eq!(group.pending, other.pending);
    }
    assert_eq!(left.counts(), right.counts());
    assert_eq!(left.offset_index, right.offset_index);
    assert_eq!(left.open_transactions, right.open_transactions);
}

/// Computes a record's key. The real key encoding is in `storage::store`, which this module must not import.
fn store_key(record: &Record) -> StoreKey {
    macro_rules! key_suffix {
        ($($group_type:ident $name:ident = $type:literal, { $($part:ident: $part_type:ty)? }, $value:ident;)+) => {
            match record {
                Record::OffsetCommit { topic, partition, .. } => (254, topic.to_string(), *partition),
                Record::PendingOffset { topic, partition, producer_id, .. } => {
                    (255, format!("{topic} {producer_id}"), *partition)
                }
                $(Record::$name { $($part,)? .. } => ($type, String::new() $(+ $part)?, 0),)+
                Record::GroupDeleted { .. } => panic!("GroupDeleted has no key of its own"),
            }
        };
    }
    let (rank, suffix, partition) = crate::group_records!(key_suffix);
    (record.group().clone(), rank, suffix, partition)
}
