//! The KV store of an imported directory. An engine without I/O builds it from Kafka requests, which it validates as
//! a broker does.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{ClusterId, GroupId, Lsn, Offset, Rng, TopicId, TopicName, TopicPartition};
use streamkeeper_cluster::partitions::{LogEndOffsetValue, LogStartOffsetValue, Record};
use streamkeeper_log::SegmentSettings;
use streamkeeper_node::segment_settings::segment_settings;
use streamkeeper_node::{Cluster, Engine, Input, Reply, Unavailable, persist};
use streamkeeper_platform::clock::Clock;
use streamkeeper_protocol::Response;
use streamkeeper_protocol::messages::streams_group_heartbeat_request::Topology;
use streamkeeper_runtime::checkpoint::dirty::DirtyState;
use streamkeeper_runtime::engine::Identity;
use streamkeeper_state::coordinator::Coordinator;
use streamkeeper_state::{Env, ReplyTo, RequestContext};
use streamkeeper_storage::journal::Entry;
use streamkeeper_storage::store::{Change, DataDir, StoreBuilder, StoreError};
use tracing::subscriber::{NoSubscriber, with_default};

const CALLER: ReplyTo = ReplyTo(0);

pub struct NewState {
    engine: Engine,
    changes: DirtyState,
}

impl NewState {
    /// The topics that are created later get the ids in `topic_ids`.
    pub fn new(config: Config, cluster_id: ClusterId, topic_ids: BTreeMap<TopicName, TopicId>) -> Self {
        let clock = Clock::system();
        let identity = Identity { cluster_id, node_id: config.node_id };
        let mut engine = Engine::new(Env::new(Arc::new(config), Rng::from_seed(0), clock.now()));
        engine.read_clock(&clock);
        engine.finish_load(Lsn(0), &identity);
        engine.metadata.hard.reuse_ids(topic_ids);
        Self { engine, changes: DirtyState::default() }
    }

    /// Processes a request as the runtime input that `input` builds.
    pub fn request<R>(
        &mut self,
        version: i16,
        request: R,
        input: fn(RequestContext<R>) -> Input,
    ) -> Result<Response, Unavailable> {
        let mut inputs = VecDeque::from([input(RequestContext::internal(CALLER, version, request))]);
        let mut outcome = None;
        while let Some(input) = inputs.pop_front() {
            // The log is for the changes of a running broker.
            let step = with_default(NoSubscriber::new(), || self.engine.step(input, Some(CALLER)));
            for entry in step.entry.iter().chain(&step.excess) {
                self.changes.track::<Cluster>(entry);
            }
            inputs.extend(step.next.into_iter().chain(step.later));
            outcome = outcome.or(step.replies.into_iter().next().map(|reply| reply.outcome));
        }
        match outcome.transpose()? {
            Some(Reply::Response(response)) => Ok(response),
            _ => Err(Unavailable::unexpected_reply("Reply::Response")),
        }
    }

    pub fn import_topology(&mut self, group_id: &GroupId, topology: &Topology, is_reset: bool) {
        let (mut items, mut step) = Default::default();
        let records = Coordinator::import_topology(&self.engine.env, group_id, topology, is_reset);
        self.engine.add_group_records(&records, &mut items);
        self.engine.finish(items, Lsn(0), Vec::new(), Reply::Done, &mut step);
        step.entry.iter().chain(&step.excess).for_each(|entry| self.changes.track::<Cluster>(entry));
    }

    pub(super) fn segment_settings(&self, topic: TopicId) -> SegmentSettings {
        segment_settings(self.engine.image(), &self.engine.env.config, topic)
    }

    pub(super) fn last_lsn(&self) -> Lsn {
        self.engine.last_lsn()
    }

    /// Writes the store with its checkpoint at `lsn`. `logs` has the start and end offsets of the partitions.
    pub(super) fn write(
        mut self,
        dir: &DataDir,
        lsn: Lsn,
        logs: impl Iterator<Item = (TopicPartition, Offset, Offset)>,
    ) -> Result<(), StoreError> {
        let records = logs.flat_map(|(partition, log_start, next_offset)| {
            [
                Record::LogStartOffset { partition, value: Some(LogStartOffsetValue { log_start }) },
                Record::LogEndOffset { partition, value: Some(LogEndOffsetValue { next_offset }) },
            ]
        });
        let items = records.map(|record| persist::partition_item(lsn, record)).collect();
        self.changes.track::<Cluster>(&Entry { lsn, items });

        let mut store = StoreBuilder::begin(dir)?;
        for change in self.changes.into_changes() {
            if let Change::Put { key, value } = change {
                store.put(key, value)?;
            }
        }
        store.finish(lsn).map(drop)
    }
}
