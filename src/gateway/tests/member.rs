//! A model streams group member. Like a real client, it commits on a separate connection and with a timeout.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use streamkeeper_base::types::{CollectMap, ErrorCode};
use streamkeeper_client::Client;
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::streams_group_heartbeat_request::{Subtopology, TaskIds, TopicInfo, Topology};
use streamkeeper_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use streamkeeper_protocol::messages::{
    EndTxnRequest, FindCoordinatorRequest, InitProducerIdRequest, OffsetCommitRequest, StreamsGroupHeartbeatRequest,
    TxnOffsetCommitRequest,
};
use streamkeeper_protocol::{Exchange, message};
use tokio::io::DuplexStream;

use super::world::{BOOTSTRAP_PORT, GATEWAYS, GROUP, TOPIC, World};

/// A lazily opened connection to the group coordinator.
pub(super) struct CoordinatorConnection {
    world: Arc<World>,
    pub(super) client: Option<Client<DuplexStream>>,
    pub(super) timeout: Duration,
    /// The gateways to bootstrap from.
    pub(super) gateways: Vec<&'static str>,
}

impl CoordinatorConnection {
    pub(super) fn new(world: &Arc<World>, timeout_s: u64) -> Self {
        Self {
            world: Arc::clone(world),
            client: None,
            timeout: Duration::from_secs(timeout_s),
            gateways: GATEWAYS.into(),
        }
    }

    pub(super) async fn send<R: Exchange>(&mut self, request: &R, version: i16) -> Option<R::Response> {
        let mut client = match self.client.take() {
            Some(client) => client,
            None => self.find_coordinator().await?,
        };
        client.set_timeout(self.timeout);
        let response = client.call(request, version).await.ok()?;
        self.client = Some(client);
        Some(response)
    }

    async fn find_coordinator(&mut self) -> Option<Client<DuplexStream>> {
        self.gateways.rotate_left(1);
        let mut bootstrap = self.gateways.iter().find_map(|host| self.world.connect(host, BOOTSTRAP_PORT))?;
        bootstrap.set_timeout(Duration::from_secs(1));
        let coordinator = bootstrap.call(&message!(FindCoordinatorRequest { key: GROUP.into() }), 3).await.ok()?;
        self.world.connect(&coordinator.host, coordinator.port)
    }

    /// Converts `code` to an `ErrorCode`. On an error, drops the connection so that the coordinator is rediscovered.
    fn check_code(&mut self, code: i16) -> Option<ErrorCode> {
        if code != 0 {
            self.client = None;
        }
        ErrorCode::from_code(code)
    }
}

pub(super) struct Member {
    world: Arc<World>,
    id: String,
    pub(super) release: u64,
    pub(super) process_id: String,
    pub(super) epoch: i32,
    /// The owned partitions, each with its assignment epoch.
    pub(super) owned: BTreeMap<i32, i32>,
    pub(super) heartbeats: CoordinatorConnection,
    pub(super) commits: CoordinatorConnection,
}

impl Member {
    pub(super) fn new(world: &Arc<World>, id: &str) -> Self {
        let heartbeats = CoordinatorConnection::new(world, 5);
        let commits = CoordinatorConnection::new(world, 1);
        Self {
            world: Arc::clone(world),
            id: id.to_owned(),
            release: world.release.load(Ordering::Relaxed),
            process_id: id.to_owned(),
            epoch: 0,
            owned: BTreeMap::new(),
            heartbeats,
            commits,
        }
    }

    /// Each release adds a store.
    fn topology(&self) -> Topology {
        let changelog = |store| message!(TopicInfo { name: format!("counting-{store}-changelog").into() });
        let subtopology = message!(Subtopology {
            subtopology_id: "0".into(),
            source_topics: vec![TOPIC.into()],
            state_changelog_topics: (0..=self.release).map(changelog).collect(),
        });
        message!(Topology { subtopologies: vec![subtopology] })
    }

    /// Heartbeats and commits with random pauses, and finally leaves the group or crashes, perhaps in a transaction.
    /// A deployment ends it early.
    pub(super) async fn run(mut self) {
        let is_transactional = self.world.random_below(2) == 0;
        while !self.world.fault_one_in(15) && self.release == self.world.release.load(Ordering::Relaxed) {
            self.heartbeat().await;
            self.world.pause_up_to(if self.world.fault_one_in(20) { 15_000 } else { 2_000 }).await;
            if is_transactional && !self.owned.is_empty() && self.world.fault_one_in(10) {
                self.begin_transaction().await;
                self.epoch = 0;
                break;
            }
            if !self.owned.is_empty() {
                let code = if is_transactional { self.commit_in_transaction().await } else { self.commit().await };
                self.world.log(format_args!("{} commits {:?}: {code:?}", self.id, self.owned));
            }
        }
        if self.epoch > 0 && self.world.random_below(4) > 0 {
            self.epoch = -1;
            self.heartbeat().await;
        }
        self.world.checker.lock().owned.remove(&self.id);
    }

    pub(super) async fn heartbeat(&mut self) -> Option<ErrorCode> {
        let tasks = message!(TaskIds { subtopology_id: "0".into(), partitions: self.owned.keys().copied().collect() });
        let request = message!(StreamsGroupHeartbeatRequest {
            group_id: GROUP.into(),
            member_id: self.id.as_str().into(),
            member_epoch: self.epoch,
            process_id: Some(self.process_id.as_str().into()),
            rebalance_timeout_ms: 10_000,
            topology: (self.epoch == 0).then(|| self.topology()),
            active_tasks: Some(if self.owned.is_empty() { Vec::new() } else { vec![tasks] }),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
        });
        // The member reports no task offsets. This version tells a new gateway so, which then waits for no warm-up.
        let response = self.heartbeats.send(&request, 0).await?;
        let code = self.heartbeats.check_code(response.error_code)?;
        let mut checker = self.world.checker.lock();
        let may_meet_other_release = self.epoch == 0 && self.world.release.load(Ordering::Relaxed) > 0;
        match code {
            ErrorCode::None => {
                let first_epoch = if self.epoch > 0 { self.epoch } else { response.member_epoch };
                self.epoch = response.member_epoch;
                checker.on_membership(self.release, first_epoch.max(1)..=self.epoch);
            }
            // Members of the other release are still live.
            ErrorCode::InvalidRequest if may_meet_other_release => {}
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch => {
                self.epoch = 0;
                self.owned.clear();
            }
            ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable | ErrorCode::CoordinatorLoadInProgress => {}
            _ => checker.violations.push(format!("{} received {code:?}, which is fatal to an application", self.id)),
        }
        if code == ErrorCode::None
            && let Some(tasks) = response.active_tasks
        {
            let partitions = tasks.into_iter().flat_map(|task| task.partitions);
            self.owned = partitions
                .map(|partition| (partition, *self.owned.get(&partition).unwrap_or(&self.epoch)))
                .collect_map();
            for (partition, assignment_epoch) in &self.owned {
                checker.on_assignment(&self.id, *partition, *assignment_epoch);
            }
        }
        self.world.log(format_args!("{} received {code:?}: epoch {}, {:?}", self.id, self.epoch, self.owned));
        checker.owned.insert(self.id.clone(), self.owned.keys().copied().collect());
        Some(code)
    }

    pub(super) async fn commit(&mut self) -> Option<ErrorCode> {
        let partitions = self.owned.iter().map(|(index, assignment_epoch)| {
            let metadata = Some(format!("{} {assignment_epoch}", self.id).into());
            message!(OffsetCommitRequestPartition { partition_index: *index, committed_metadata: metadata })
        });
        let request = message!(OffsetCommitRequest {
            group_id: GROUP.into(),
            member_id: self.id.as_str().into(),
            generation_id_or_member_epoch: self.epoch,
            topics: vec![message!(OffsetCommitRequestTopic { name: TOPIC.into(), partitions: partitions.collect() })],
        });
        let response = self.commits.send(&request, 9).await?;
        self.commits.check_code(response.topics[0].partitions[0].error_code)
    }

    async fn commit_in_transaction(&mut self) -> Option<ErrorCode> {
        let (end, code) = self.begin_transaction().await?;
        self.commits.send(&end, 5).await?;
        self.commits.check_code(code)
    }

    /// Commits offsets in a transaction. Returns the request that ends it, and the commit's error code.
    pub(super) async fn begin_transaction(&mut self) -> Option<(EndTxnRequest, i16)> {
        let id = self.id.as_str();
        let init =
            message!(InitProducerIdRequest { transactional_id: Some(id.into()), transaction_timeout_ms: 10_000 });
        let producer = self.commits.send(&init, 4).await?;
        if self.commits.check_code(producer.error_code) != Some(ErrorCode::None) {
            return None;
        }
        let partitions = self.owned.iter().map(|(index, assignment_epoch)| {
            let metadata = Some(format!("{id} {assignment_epoch}").into());
            message!(TxnOffsetCommitRequestPartition { partition_index: *index, committed_metadata: metadata })
        });
        let request = message!(TxnOffsetCommitRequest {
            transactional_id: id.into(),
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            group_id: GROUP.into(),
            member_id: id.into(),
            generation_id_or_member_epoch: self.epoch,
            topics: vec![message!(TxnOffsetCommitRequestTopic {
                name: TOPIC.into(),
                partitions: partitions.collect()
            })],
        });
        let code = self.commits.send(&request, 5).await?.topics[0].partitions[0].error_code;
        let end = message!(EndTxnRequest {
            transactional_id: id.into(),
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            committed: code == 0,
        });
        Some((end, code))
    }
}
