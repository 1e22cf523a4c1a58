//! Fuzzes a running broker with sequences of requests. Checks that every request that decodes gets a response that
//! decodes, that nothing panics, and that the data directory loads after a crash.
//!
//! Inputs use placeholders for values that the broker assigns. Each input gets its own group id and transactional id.

use std::time::Duration;

use bytes::Bytes;
use streamkeeper::Server;
use streamkeeper::protocol::apis::Header;
use streamkeeper::protocol::errors::{part_errors, top_level_error};
use streamkeeper::protocol::{ApiKey, Numbering, Request, Response};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::server::{self, HANG_TIMEOUT, PARKED_TIMEOUT, SEPARATOR, exchange};

/// Placeholder for the id of the topic `orders`.
pub const TOPIC_ID: [u8; 16] = [7; 16];
/// Placeholder for the member id in the last `JoinGroup` response. It is as long as a real member id for client id `c`.
pub const MEMBER_ID: &str = "c-MEMBER-MEMBER-MEMBER-MEMBER-MEMBER-M";
/// Placeholder for the last member epoch or generation.
pub const EPOCH: i32 = i32::from_be_bytes(*b"EPCH");
/// Placeholder for the last producer id.
pub const PRODUCER_ID: i64 = i64::from_be_bytes(*b"PRODUCER");

/// Maximum number of inputs before the broker is restarted. Each input needs its own two-character id, and there are
/// only 256.
const INPUTS_PER_SERVER: u8 = 250;
/// A `Metadata` v10 request for the topic `orders`. It re-creates the topic if an earlier input deleted it.
const METADATA_REQUEST: &[u8] = b"\0\x03\0\x0a\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x07orders\0\x01\0\0\0";

/// A broker and the number of inputs it has processed.
pub struct Broker {
    server: Option<(Server, u8)>,
    runtime: Runtime,
}

impl Default for Broker {
    fn default() -> Self {
        Self { server: None, runtime: server::runtime() }
    }
}

impl Broker {
    /// Runs a sequence of request frames and returns whether all of them decode. A one-byte frame advances the clock by
    /// that many seconds.
    pub fn requests(&mut self, input: &[u8]) -> bool {
        self.run(input, PARKED_TIMEOUT).is_some()
    }

    /// Runs a sequence of request frames. Returns the nonzero error codes of all responses, or `None` if a frame does
    /// not decode. Requests that may block, such as `JoinGroup` and `SyncGroup`, are abandoned after `max_wait`.
    pub fn run(&mut self, input: &[u8], max_wait: Duration) -> Option<Vec<(ApiKey, i16)>> {
        let slot = &mut self.server;
        server::without_panic(&self.runtime, async {
            let (server, input_count) = match slot.take() {
                Some(running) => running,
                None => (start().await, 0),
            };
            let mut client = Client::new(&server, input_count, max_wait).await;
            let mut is_accepted = true;
            for frame in server::split(input, SEPARATOR) {
                match *frame {
                    _ if client.is_locked_out => break,
                    [seconds] => server.clock().advance(Duration::from_secs(seconds.into())),
                    _ => is_accepted &= client.send(frame).await.is_some(),
                }
            }
            let Client { errors, is_locked_out, has_acls, .. } = client;
            // Replace a broker whose quotas, settings or ACLs could affect later inputs, or that has run out of ids.
            if is_locked_out || has_acls || input_count == INPUTS_PER_SERVER {
                let server = server.crash_and_restart().await.expect("the data directory loads");
                server.stop().await.expect("no write has failed");
            } else {
                *slot = Some((server, input_count + 1));
            }
            is_accepted.then_some(errors)
        })
    }
}

async fn start() -> Server {
    let builder = server::builder(&[
        ("unstable.api.versions.enable", "true"),
        ("authorizer.class.name", "StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
        ("num.partitions", "2"),
        ("max.partitions", "1000"),
        ("group.initial.rebalance.delay.ms", "0"),
        ("group.streams.initial.rebalance.delay.ms", "0"),
    ]);
    builder.start().await.expect("the server starts")
}

struct Client<'a> {
    server: &'a Server,
    stream: TcpStream,
    max_wait: Duration,
    /// Placeholders and their values. A value has the same length as its placeholder.
    substitutions: Vec<(Vec<u8>, Vec<u8>)>,
    errors: Vec<(ApiKey, i16)>,
    /// Set once a request may have changed a quota or a broker setting, which could delay or reject later requests.
    is_locked_out: bool,
    has_acls: bool,
}

impl<'a> Client<'a> {
    async fn new(server: &'a Server, input_index: u8, max_wait: Duration) -> Self {
        let stream = server::connect(server.bootstrap()).await;
        let substitutions = Vec::new();
        let errors = Vec::new();
        let mut client =
            Self { server, stream, max_wait, substitutions, errors, is_locked_out: false, has_acls: false };
        let name = [b'A' + input_index / 16, b'A' + input_index % 16];
        client.set_placeholder(b"g1", &name);
        client.set_placeholder(b"t1", &name);
        client.send(METADATA_REQUEST).await.expect("a valid request");
        client
    }

    fn set_placeholder(&mut self, placeholder: &[u8], value: &[u8]) {
        if placeholder.len() == value.len() {
            self.substitutions.retain(|(other, _)| other != placeholder);
            self.substitutions.push((placeholder.to_vec(), value.to_vec()));
        }
    }

    /// Sends a frame and checks the response. Returns `None` if the frame does not decode.
    async fn send(&mut self, frame: &[u8]) -> Option<()> {
        let mut frame = frame.to_vec();
        for (placeholder, value) in &self.substitutions {
            frame = server::replace(&frame, placeholder, value);
        }
        let mut frame = Bytes::from(frame);

        let (Header { api, version, correlation_id, .. }, body) = Header::decode(&frame, Numbering::default()).ok()?;
        let api = api?;
        let mut request = Request::decode(api, version, body).ok()?;
        if adjust(&mut request) {
            frame = request.encode(version, correlation_id, Some("c")).ok()?.slice(4..);
        }
        self.is_locked_out |= may_lock_out(&request);
        self.has_acls |= api == ApiKey::CreateAcls;

        // A Produce with `acks=0` gets no response, and one with null records closes the connection.
        let (may_wait, may_close) = match &request {
            Request::Produce(produce) => {
                let mut partitions = produce.topic_data.iter().flat_map(|topic| &topic.partition_data);
                (produce.acks == 0, produce.acks == 0 || partitions.any(|partition| partition.records.is_none()))
            }
            _ => (matches!(api, ApiKey::JoinGroup | ApiKey::SyncGroup), false),
        };
        let limit = if may_wait { self.max_wait } else { HANG_TIMEOUT };
        match timeout(limit, exchange(&mut self.stream, &frame)).await {
            Ok(Some(response)) => {
                let (id, response) = Response::decode(api, version, response.into()).expect("the response decodes");
                assert_eq!(id, correlation_id);
                self.record_response(&response);
                return Some(());
            }
            Ok(None) => assert!(may_close, "the connection was closed after version {version} of {request:?}"),
            Err(_) => assert!(may_wait, "no response to version {version} of {request:?}"),
        }
        self.stream = server::connect(self.server.bootstrap()).await;
        Some(())
    }

    fn record_response(&mut self, response: &Response) {
        let codes = part_errors(response).into_iter().chain([top_level_error(response)]);
        self.errors.extend(codes.filter(|code| *code != 0).map(|code| (response.api(), code)));
        let epoch = match response {
            Response::Metadata(metadata) => {
                let orders = metadata.topics.iter().find(|topic| topic.name.as_deref() == Some("orders"));
                if let Some(topic) = orders {
                    self.set_placeholder(&TOPIC_ID, &topic.topic_id.to_bytes());
                }
                return;
            }
            Response::InitProducerId(init) => {
                return self.set_placeholder(&PRODUCER_ID.to_be_bytes(), &init.producer_id.to_be_bytes());
            }
            Response::JoinGroup(join) => {
                self.set_placeholder(MEMBER_ID.as_bytes(), join.member_id.as_bytes());
                join.generation_id
            }
            Response::ConsumerGroupHeartbeat(heartbeat) => heartbeat.member_epoch,
            Response::ShareGroupHeartbeat(heartbeat) => heartbeat.member_epoch,
            Response::StreamsGroupHeartbeat(heartbeat) => heartbeat.member_epoch,
            Response::DraftStreamsGroupHeartbeat(heartbeat) => heartbeat.member_epoch,
            _ => return,
        };
        if epoch > 0 {
            self.set_placeholder(&EPOCH.to_be_bytes(), &epoch.to_be_bytes());
        }
    }
}

/// Sets the wait time of fetches to zero and corrects the length and CRC of produced batches. Returns whether the
/// request may have changed.
fn adjust(request: &mut Request) -> bool {
    match request {
        Request::Fetch(fetch) => fetch.max_wait_ms = fetch.max_wait_ms.min(0),
        Request::ShareFetch(fetch) => fetch.max_wait_ms = fetch.max_wait_ms.min(0),
        Request::Produce(produce) => {
            for partition in produce.topic_data.iter_mut().flat_map(|topic| &mut topic.partition_data) {
                partition.records = partition.records.take().map(|batch| super::repaired_batch(&batch).into());
            }
        }
        _ => return false,
    }
    true
}

fn may_lock_out(request: &Request) -> bool {
    const BROKER: i8 = 4;
    match request {
        Request::AlterConfigs(alter) => alter.resources.iter().any(|resource| resource.resource_type == BROKER),
        Request::IncrementalAlterConfigs(alter) => {
            alter.resources.iter().any(|resource| resource.resource_type == BROKER)
        }
        _ => request.api() == ApiKey::AlterClientQuotas,
    }
}
