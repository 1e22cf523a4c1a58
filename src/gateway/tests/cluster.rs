//! The model cluster: our own server without streams groups, as two brokers of which one leads and coordinates everything.
//!
//! It holds requests back, loses them and their answers, and moves its work to the other broker. `tests/interop/gateway/questions.rs`
//! checks that the server answers like Kafka in what a gateway rests on.

use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{DuplexStream, duplex};
use tokio::time::sleep;

use super::world::{PARTITIONS, TOPIC, World};
use crate::client::admin::creatable;
use crate::client::{Client, Security};
use crate::config::{Config, NewTopic};
use crate::gateway::lock;
use crate::protocol::apis::Header;
use crate::protocol::errors::error_response;
use crate::protocol::messages::CreateTopicsRequest;
use crate::protocol::messages::metadata_response::MetadataResponseBroker;
use crate::protocol::{ApiKey, Numbering, Request, Response, message};
use crate::runtime::Clock;
use crate::runtime::tests::start_in_tasks;
use crate::server::testing::Handlers;
use crate::types::ErrorCode;

pub(super) struct Cluster {
    pub(super) handlers: Handlers,
    /// The broker that has the work, 0 or 1. Each is at `cluster:ID`.
    pub(super) home: AtomicI32,
    /// The next request of each of these APIs is held back for so long.
    pub(super) delays: Mutex<Vec<(ApiKey, Duration)>>,
    /// Whether the coordinators of groups load, and answer nothing else.
    pub(super) is_loading: AtomicBool,
    /// An API that it says it does not have.
    pub(super) lacks: Mutex<Option<ApiKey>>,
}

impl Cluster {
    pub(super) async fn start(clock: Clock, seed: u64) -> Self {
        let mut config = Config::default();
        config.set("group.coordinator.rebalance.protocols", "classic,consumer").unwrap().unwrap();
        let handlers = Handlers::new(start_in_tasks(config, clock, seed));
        let topic = NewTopic { partition_count: Some(PARTITIONS), ..NewTopic::new(TOPIC) };
        handlers.answer(message!(CreateTopicsRequest { topics: vec![creatable(&topic, 7)] }).into(), 7).await;
        Self {
            handlers,
            home: AtomicI32::new(0),
            delays: Mutex::default(),
            is_loading: AtomicBool::new(false),
            lacks: Mutex::default(),
        }
    }
}

/// The way to the brokers.
pub(super) fn security(world: &Arc<World>) -> Security {
    let world = Arc::clone(world);
    Security::simulated(Arc::new(move |address| {
        let (near, far) = duplex(1024 * 1024);
        tokio::spawn(serve(Arc::clone(&world), address.strip_prefix("cluster:").unwrap().parse().unwrap(), far));
        Ok(Box::new(near))
    }))
}

async fn serve(world: Arc<World>, broker: i32, stream: DuplexStream) -> Option<()> {
    let mut peer = Client::over(stream);
    peer.set_timeout(Duration::from_mins(10));
    loop {
        let (header, body) = Header::decode(&peer.read_frame().await.ok()?, Numbering::default()).unwrap();
        let (api, version) = (header.api.unwrap(), header.version);
        let request = Request::decode(api, version, body).unwrap();
        let is_commit = matches!(api, ApiKey::OffsetCommit | ApiKey::TxnOffsetCommit);
        let answer = if let Some(code) = refusal(&world, broker, api) {
            error_response(&request, version, code)
        } else if world.befalls(if is_commit { 15 } else { 300 }) {
            // It is done all the same, some time after the asker has been told otherwise, or nothing.
            let told = error_response(&request, version, ErrorCode::RequestTimedOut);
            let delay = Duration::from_millis(world.below(12_000));
            tokio::spawn(take(Arc::clone(&world), request, version, delay));
            (is_commit && world.befalls(2)).then_some(told)?
        } else {
            let wanted = lock(&world.cluster.delays).extract_if(.., |(of, _)| *of == api).next();
            let most_ms = if world.befalls(if is_commit { 10 } else { 300 }) { 12_000 } else { 8 };
            let delay = wanted.map_or(Duration::from_millis(world.below(most_ms)), |(_, delay)| delay);
            take(Arc::clone(&world), request, version, delay).await
        };
        if world.befalls(100) {
            return None;
        }
        peer.send_raw(&answer.encode(version, header.correlation_id).unwrap()).await.ok()?;
    }
}

fn refusal(world: &World, broker: i32, api: ApiKey) -> Option<ErrorCode> {
    let is_away = broker != world.cluster.home.load(Ordering::Relaxed);
    match api {
        ApiKey::ApiVersions
        | ApiKey::Metadata
        | ApiKey::FindCoordinator
        | ApiKey::CreateTopics
        | ApiKey::DescribeConfigs
        | ApiKey::IncrementalAlterConfigs
        | ApiKey::StreamsGroupDescribe => None,
        ApiKey::Heartbeat | ApiKey::JoinGroup | ApiKey::DescribeGroups
            if world.cluster.is_loading.load(Ordering::Relaxed) =>
        {
            Some(ErrorCode::CoordinatorLoadInProgress)
        }
        ApiKey::Produce | ApiKey::Fetch | ApiKey::ListOffsets => is_away.then_some(ErrorCode::NotLeaderOrFollower),
        ApiKey::InitProducerId | ApiKey::AddPartitionsToTxn if world.befalls(4) => {
            Some(ErrorCode::ConcurrentTransactions)
        }
        _ => is_away.then_some(ErrorCode::NotCoordinator),
    }
}

async fn take(world: Arc<World>, request: Request, version: i16, delay: Duration) -> Response {
    sleep(delay).await;
    let mut answer = world.cluster.handlers.answer(request.clone(), version).await;
    lock(&world.ledger).cluster_has_answered(&request, &answer);
    let home = world.cluster.home.load(Ordering::Relaxed);
    match &mut answer {
        Response::Metadata(answer) => {
            let broker = |id| message!(MetadataResponseBroker { node_id: id, host: "cluster".into(), port: id });
            // The journal gets a replica for each broker that is known at the start, and the model keeps one.
            answer.brokers = vec![broker(home)];
            answer.controller_id = home;
            answer
                .topics
                .iter_mut()
                .flat_map(|topic| &mut topic.partitions)
                .for_each(|partition| partition.leader_id = home);
        }
        Response::FindCoordinator(answer) => {
            if let Some(one) = answer.coordinators.first_mut() {
                (one.node_id, one.host, one.port) = (home, "cluster".into(), home);
            } else {
                (answer.node_id, answer.host, answer.port) = (home, "cluster".into(), home);
            }
        }
        Response::ApiVersions(answer) => {
            answer.api_keys.retain(|api| Some(api.api_key) != lock(&world.cluster.lacks).map(ApiKey::code));
        }
        _ => {}
    }
    answer
}
