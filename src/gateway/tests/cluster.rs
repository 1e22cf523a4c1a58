//! A model of the upstream cluster: one Streamkeeper broker, presented as two brokers. One
//! of the two is the leader and coordinator for everything.
//!
//! The model injects faults: delayed requests, lost responses, and failover to the other broker.
//! `tests/interop/gateway/upstream_contract.rs` checks that Streamkeeper matches Kafka in the behaviour that the
//! gateway depends on.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::{Client, Security};
use streamkeeper_protocol::apis::Header;
use streamkeeper_protocol::errors::error_response;
use streamkeeper_protocol::messages::metadata_response::MetadataResponseBroker;
use streamkeeper_protocol::{ApiKey, Numbering, Request, Response, message};
use tokio::io::{DuplexStream, duplex};
use tokio::time::sleep;

use super::world::World;

/// Returns security settings whose connections lead to the simulated upstream cluster.
pub(super) fn security(world: &Arc<World>) -> Security {
    let world = Arc::clone(world);
    Security::simulated(Arc::new(move |address| {
        Ok(Box::new(connect(&world, address.strip_prefix("cluster:").unwrap().parse().unwrap())))
    }))
}

pub(super) fn connect(world: &Arc<World>, broker: i32) -> DuplexStream {
    let (near, far) = duplex(1024 * 1024);
    tokio::spawn(serve(Arc::clone(world), broker, far));
    near
}

async fn serve(world: Arc<World>, broker: i32, stream: DuplexStream) -> Option<()> {
    let mut peer = Client::over(stream);
    peer.set_timeout(Duration::from_mins(10));
    loop {
        let (header, body) = Header::decode(&peer.read_frame().await.ok()?, Numbering::default()).unwrap();
        let api = header.api.unwrap();
        let version = header.version;
        let request = Request::decode(api, version, body).unwrap();
        if header.client_id.as_deref().is_some_and(|id| id.starts_with("streamkeeper-gateway")) {
            world.checker.lock().on_own_request(&request);
        }
        let is_commit = matches!(api, ApiKey::OffsetCommit | ApiKey::TxnOffsetCommit);
        let response = if let Some(code) = injected_error(&world, broker, api) {
            error_response(&request, version, code)
        } else if world.fault_one_in(if is_commit { 15 } else { 300 }) {
            // The request still takes effect, some time after the client has seen a timeout error or a disconnect.
            let timed_out = error_response(&request, version, ErrorCode::RequestTimedOut);
            let delay = Duration::from_millis(world.random_below(12_000));
            tokio::spawn(handle(Arc::clone(&world), request, version, delay));
            let responds = is_commit && world.fault_one_in(2);
            if !responds {
                return None;
            }
            timed_out
        } else {
            let injected = world.cluster.delays.lock().extract_if(.., |(delayed_api, _)| *delayed_api == api).next();
            let max_delay_ms = if world.fault_one_in(if is_commit { 10 } else { 300 }) { 12_000 } else { 8 };
            let random_delay = Duration::from_millis(world.random_below(max_delay_ms));
            let delay = injected.map_or(random_delay, |(_, delay)| delay);
            handle(Arc::clone(&world), request, version, delay).await
        };
        if world.fault_one_in(100) {
            return None;
        }
        peer.send_raw(&response.encode(version, header.correlation_id).unwrap()).await.ok()?;
    }
}

fn injected_error(world: &World, broker: i32, api: ApiKey) -> Option<ErrorCode> {
    let is_not_leader = broker != world.cluster.leader.load(Ordering::Relaxed);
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
        ApiKey::Produce | ApiKey::Fetch | ApiKey::ListOffsets => {
            is_not_leader.then_some(ErrorCode::NotLeaderOrFollower)
        }
        ApiKey::InitProducerId | ApiKey::AddPartitionsToTxn if world.fault_one_in(4) => {
            Some(ErrorCode::ConcurrentTransactions)
        }
        _ => is_not_leader.then_some(ErrorCode::NotCoordinator),
    }
}

async fn handle(world: Arc<World>, request: Request, version: i16, delay: Duration) -> Response {
    sleep(delay).await;
    let mut response = world.cluster.handlers.handle(request.clone(), version).await;
    world.checker.lock().on_upstream_response(&request, &response);
    let leader = world.cluster.leader.load(Ordering::Relaxed);
    match &mut response {
        Response::Metadata(body) => {
            let broker = |id| message!(MetadataResponseBroker { node_id: id, host: "cluster".into(), port: id });
            // List only one broker. The gateway creates its journal topic with one replica per listed broker, and the
            // model supports only one replica.
            body.brokers = vec![broker(leader)];
            body.controller_id = leader;
            for partition in body.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                partition.leader_id = leader;
            }
        }
        Response::FindCoordinator(body) => {
            for coordinator in &mut body.coordinators {
                (coordinator.node_id, coordinator.host, coordinator.port) = (leader, "cluster".into(), leader);
            }
            if body.coordinators.is_empty() {
                (body.node_id, body.host, body.port) = (leader, "cluster".into(), leader);
            }
        }
        Response::ApiVersions(body) => {
            if let Some(unsupported) = *world.cluster.unsupported_api.lock() {
                body.api_keys.retain(|api| api.api_key != unsupported.code());
            }
        }
        _ => {}
    }
    response
}
