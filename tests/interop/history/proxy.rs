//! The proxy between the workers and any broker. It loses responses and records heartbeats.
//!
//! The proxy has one listener for each broker, and substitutes its own addresses in `Metadata` and `FindCoordinator`
//! responses. To lose a response, it stops reading requests, discards the responses that are outstanding, and closes
//! the connection. It never delays a request past the client's retry: without KIP-890, a late `EndTxn` ends the next
//! transaction even in Kafka.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use streamkeeper::protocol::apis::Header;
use streamkeeper::protocol::{ApiKey, Numbering, Request, Response, StrBytes};
use streamkeeper::torture::WorkloadRng;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::event::{Event, Heartbeat};
use super::recorder::Recorder;

const FRAME_BYTES_MAX: u32 = 100 << 20;
const IN_FLIGHT_MAX: usize = 64;

#[derive(Clone)]
pub struct Proxy {
    recorder: Recorder,
    /// The prefix of the run's group ids, which the history omits.
    group_prefix: String,
    state: Arc<Mutex<State>>,
}

struct State {
    /// The proxy's port for each broker address.
    ports: BTreeMap<String, u16>,
    loss_percent: u64,
    rng: WorkloadRng,
}

/// A request that has been forwarded. The workers send no request without a response.
struct InFlight {
    api: Option<ApiKey>,
    version: i16,
    heartbeat: Option<Heartbeat>,
    recorder: Recorder,
}

/// Records a heartbeat however its exchange ends, because it may take effect even without a response.
impl Drop for InFlight {
    fn drop(&mut self) {
        if let Some(heartbeat) = self.heartbeat.take() {
            self.recorder.record(&Event::Heartbeat(heartbeat));
        }
    }
}

impl Proxy {
    pub fn new(recorder: Recorder, group_prefix: String, rng: WorkloadRng) -> Self {
        let state = State { ports: BTreeMap::new(), loss_percent: 0, rng };
        Self { recorder, group_prefix, state: Arc::new(Mutex::new(state)) }
    }

    pub fn set_loss_percent(&self, percent: u64) {
        self.state.lock().loss_percent = percent;
    }

    /// Returns the loopback port that forwards to `broker`, and opens it on first use.
    pub fn port_for(&self, broker: &str) -> u16 {
        *self.state.lock().ports.entry(broker.to_owned()).or_insert_with(|| {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
            listener.set_nonblocking(true).expect("the socket is valid");
            let port = listener.local_addr().expect("the socket is bound").port();
            let listener = TcpListener::from_std(listener).expect("the socket is valid");
            let proxy = self.clone();
            let broker = broker.to_owned();
            tokio::spawn(async move {
                loop {
                    if let Ok((client, _)) = listener.accept().await {
                        tokio::spawn(proxy.clone().serve(client, broker.clone()));
                    }
                }
            });
            port
        })
    }

    async fn serve(self, client: TcpStream, address: String) -> io::Result<()> {
        let broker = TcpStream::connect(&address).await?;
        client.set_nodelay(true)?;
        broker.set_nodelay(true)?;
        let (from_client, to_client) = client.into_split();
        let (from_broker, mut to_broker) = broker.into_split();
        let (sender, in_flight) = mpsc::channel(IN_FLIGHT_MAX);
        let closing = CancellationToken::new();
        let responses = self.forward_responses(from_broker, to_client, in_flight, &closing);
        tokio::pin!(responses);
        tokio::select! {
            result = &mut responses => result,
            _ = self.forward_requests(from_client, &mut to_broker, sender, &closing) => responses.await,
        }
    }

    async fn forward_requests(
        &self,
        mut client: OwnedReadHalf,
        broker: &mut OwnedWriteHalf,
        in_flight: mpsc::Sender<InFlight>,
        closing: &CancellationToken,
    ) -> io::Result<()> {
        while let Some(frame) = closing.run_until_cancelled(read_frame(&mut client)).await {
            let frame = frame?;
            let (header, body) = Header::decode(&frame.slice(4..), Numbering::default()).map_err(io::Error::other)?;
            let heartbeat = self.decode_heartbeat(&header, body);
            let request =
                InFlight { api: header.api, version: header.version, heartbeat, recorder: self.recorder.clone() };
            in_flight.send(request).await.map_err(|_| io::ErrorKind::BrokenPipe)?;
            broker.write_all(&frame).await?;
        }
        Ok(())
    }

    async fn forward_responses(
        &self,
        mut broker: OwnedReadHalf,
        mut client: OwnedWriteHalf,
        mut in_flight: mpsc::Receiver<InFlight>,
        closing: &CancellationToken,
    ) -> io::Result<()> {
        while let Some(request) = in_flight.recv().await {
            let api = request.api;
            let frame = read_frame(&mut broker).await?;
            let frame = self.inspect_response(request, frame).inspect_err(|error| {
                self.recorder.record(&Event::Stalled { reason: format!("invalid response to {api:?}: {error}") });
            })?;
            if closing.is_cancelled() || self.should_lose(api) || client.write_all(&frame).await.is_err() {
                closing.cancel();
            }
        }
        Ok(())
    }

    fn should_lose(&self, api: Option<ApiKey>) -> bool {
        let mut state = self.state.lock();
        let percent = state.loss_percent;
        let is_lost = state.rng.percent(percent);
        if is_lost {
            let target = api.map_or("unknown", ApiKey::name).to_owned();
            self.recorder.record(&Event::Fault { name: "lost-response".to_owned(), target });
        }
        is_lost
    }

    /// Each group has one topic or one subtopology, so a partition number identifies a partition or a task.
    fn decode_heartbeat(&self, header: &Header, body: Bytes) -> Option<Heartbeat> {
        let api = header.api.filter(|api| is_heartbeat(*api))?;
        let (group, member, epoch, owned) = match Request::decode(api, header.version, body).ok()? {
            Request::ConsumerGroupHeartbeat(request) => {
                let owned = request.topic_partitions.map(|topics| union(topics, |topic| topic.partitions));
                (request.group_id, request.member_id, request.member_epoch, owned)
            }
            Request::StreamsGroupHeartbeat(request) => {
                let owned = request.active_tasks.map(|tasks| union(tasks, |tasks| tasks.partitions));
                (request.group_id, request.member_id, request.member_epoch, owned)
            }
            _ => return None,
        };
        let group = group.strip_prefix(self.group_prefix.as_str())?.to_owned();
        let member = member.to_string();
        let sent_after = self.recorder.time();
        Some(Heartbeat { group, member, sent_after, epoch, owned, is_accepted: false, assigned: None })
    }

    /// Records a heartbeat's outcome or rewrites addresses. Returns the frame for the client.
    fn inspect_response(&self, mut request: InFlight, frame: Bytes) -> io::Result<Bytes> {
        let is_relevant =
            |api: &ApiKey| is_heartbeat(*api) || matches!(api, ApiKey::Metadata | ApiKey::FindCoordinator);
        let Some(api) = request.api.filter(is_relevant) else { return Ok(frame) };
        let (id, mut response) = Response::decode(api, request.version, frame.slice(4..)).map_err(io::Error::other)?;
        match (&mut response, &mut request.heartbeat) {
            (Response::ConsumerGroupHeartbeat(response), Some(heartbeat)) => {
                let topics = response.assignment.take().map(|assignment| assignment.topic_partitions);
                heartbeat.assigned = topics.map(|topics| union(topics, |topic| topic.partitions));
                heartbeat.is_accepted = response.error_code == 0;
                // In version 0, the coordinator chooses the member id.
                if heartbeat.member.is_empty() {
                    heartbeat.member = response.member_id.as_ref().map(ToString::to_string).unwrap_or_default();
                }
                return Ok(frame);
            }
            (Response::StreamsGroupHeartbeat(response), Some(heartbeat)) => {
                heartbeat.assigned = response.active_tasks.take().map(|tasks| union(tasks, |tasks| tasks.partitions));
                heartbeat.is_accepted = response.error_code == 0;
                return Ok(frame);
            }
            (Response::Metadata(response), _) => {
                for broker in &mut response.brokers {
                    self.redirect(&mut broker.host, &mut broker.port);
                }
            }
            (Response::FindCoordinator(response), _) => {
                self.redirect(&mut response.host, &mut response.port);
                for coordinator in &mut response.coordinators {
                    self.redirect(&mut coordinator.host, &mut coordinator.port);
                }
            }
            _ => return Ok(frame),
        }
        response.encode(request.version, id).map_err(io::Error::other)
    }

    fn redirect(&self, host: &mut StrBytes, port: &mut i32) {
        if *port > 0 {
            *port = self.port_for(&format!("{host}:{port}")).into();
            *host = "127.0.0.1".into();
        }
    }
}

fn is_heartbeat(api: ApiKey) -> bool {
    matches!(api, ApiKey::ConsumerGroupHeartbeat | ApiKey::StreamsGroupHeartbeat)
}

fn union<T>(items: Vec<T>, partitions: impl Fn(T) -> Vec<i32>) -> BTreeSet<i32> {
    items.into_iter().flat_map(partitions).collect()
}

/// Reads a frame, including its length prefix.
async fn read_frame(stream: &mut OwnedReadHalf) -> io::Result<Bytes> {
    let len = stream.read_u32().await?;
    if len > FRAME_BYTES_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut frame = vec![0; 4 + len as usize];
    frame[..4].copy_from_slice(&len.to_be_bytes());
    stream.read_exact(&mut frame[4..]).await?;
    Ok(frame.into())
}
