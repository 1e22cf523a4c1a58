//! Forwards the connections of a test's clients, with one loopback listener for each broker of the cluster. Each
//! application has its own listeners, because nothing else tells its clients from those of the test.
//!
//! Like a broker, it handles one request of a connection at a time. It adds the cluster's TLS and SASL.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use streamkeeper_broker::listen::listen;
use streamkeeper_client::admin::Node;
use streamkeeper_client::broker_addresses::{BrokerAddress, broker_addresses};
use streamkeeper_client::frames::{FrameStream, PREFIX_BYTES, send, starts_without_error};
use streamkeeper_client::http::AnyError;
use streamkeeper_protocol::apis::Header;
use streamkeeper_protocol::errors::{error_response, set_error_message};
use streamkeeper_protocol::{ApiKey, Numbering, Request, Response, topic_id};
use streamkeeper_security::Stream;
use tokio::net::{TcpListener, TcpStream};

use super::requests::{Names, code_of};
use super::senders::Sender;
use super::{ExternalError, ExternalKafka, warn};
use crate::faults::Membership;

const HOST: &str = "127.0.0.1";
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

static NEXT_CONNECTION_ID: AtomicU64 = AtomicU64::new(0);

struct Connection<'a> {
    kafka: &'a Arc<ExternalKafka>,
    id: u64,
    sender: &'a Sender,
    broker: FrameStream<Box<dyn Stream>>,
}

/// Returns the bootstrap address for the clients of an application, or for those of the test.
pub(super) async fn bootstrap(kafka: &Arc<ExternalKafka>, application: Option<u64>) -> Result<String, ExternalError> {
    let port = port_for(kafka, application, kafka.first_broker.clone()).await;
    let port = port.map_err(|error| ExternalError::Failed(format!("cannot listen on {HOST}: {error}")))?;
    Ok(format!("{HOST}:{port}"))
}

/// Returns the port that leads to a broker, and opens it on first use. The future is boxed because it is recursive.
fn port_for(kafka: &Arc<ExternalKafka>, application: Option<u64>, broker: String) -> BoxFuture<'_, io::Result<u16>> {
    async move {
        let mut ports = kafka.ports.lock().await;
        if let Some(port) = ports.get(&(application, broker.clone())) {
            return Ok(*port);
        }
        let listener = listen(HOST, 0).await?;
        let port = listener.local_addr()?.port();
        ports.insert((application, broker.clone()), port);
        let accepting = accept(Arc::clone(kafka), listener, application, broker);
        tokio::spawn(kafka.listeners_end(application).run_until_cancelled_owned(accepting));
        Ok(port)
    }
    .boxed()
}

async fn accept(kafka: Arc<ExternalKafka>, listener: TcpListener, application: Option<u64>, broker: String) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                tokio::spawn(serve(Arc::clone(&kafka), kafka.sender(application), stream, broker.clone()));
            }
            Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
        }
    }
}

async fn serve(kafka: Arc<ExternalKafka>, sender: Sender, stream: TcpStream, broker: String) {
    let id = NEXT_CONNECTION_ID.fetch_add(1, Ordering::Relaxed);
    // A client that reconnects during a reset waits here for its end.
    let closing = {
        let _turn = kafka.turn.lock().await;
        kafka.state.lock().connections.clone()
    };
    tokio::select! {
        biased;
        () = closing.cancelled() => {}
        Err(error) = forward_all(&kafka, id, &sender, stream, &broker) => {
            if error.downcast_ref().is_none_or(|error: &io::Error| error.kind() == io::ErrorKind::InvalidData) {
                warn(&format!("closed a client's connection to {broker}: {error}"));
            }
        }
    }
    kafka.state.lock().fetches.remove(&id);
    kafka.stop.run_until_cancelled(kafka.connection_closed(&sender)).await;
}

/// Ends only with an error.
async fn forward_all(
    kafka: &Arc<ExternalKafka>,
    id: u64,
    sender: &Sender,
    stream: TcpStream,
    broker: &str,
) -> Result<(), AnyError> {
    stream.set_nodelay(true)?;
    let mut client = FrameStream::new(stream);
    let broker = kafka.template.open_connection(broker).await?.into_frames();
    let mut connection = Connection { kafka, id, sender, broker };
    loop {
        let request = client.read_frame().await?;
        if let Some(response) = connection.forward(request).await? {
            send(&mut client.stream, &response).await?;
        }
    }
}

impl Connection<'_> {
    /// Returns the response, if the request has one.
    async fn forward(&mut self, mut frame: Bytes) -> Result<Option<Bytes>, AnyError> {
        let kafka = self.kafka;
        let (Header { api, version, correlation_id, client_id, .. }, body) =
            Header::decode(&frame.slice(PREFIX_BYTES..), Numbering::default())?;
        let Some(api) = api.filter(|api| *api != ApiKey::ApiVersions || version <= api.served().1) else {
            return Ok(Some(self.round_trip(&frame).await?));
        };
        let mut request = Request::decode(api, version, body)?;
        let has_response = !matches!(&request, Request::Produce(produce) if produce.acks == 0);

        let names = Names::of(&mut request, version);
        let needs_turn = matches!(api, ApiKey::CreateTopics | ApiKey::DeleteTopics);
        let rejected_topics = match kafka.admit(&request, &names).await {
            Ok(rejected_topics) => rejected_topics,
            Err(error) => {
                let mut response = error_response(&request, version, code_of(&error));
                set_error_message(&mut response, &error.to_string());
                return Ok(has_response.then(|| response.encode(version, correlation_id)).transpose()?);
            }
        };
        if matches!(api, ApiKey::Fetch | ApiKey::ShareFetch) {
            kafka.note_fetch(self.id, client_id.as_deref().unwrap_or_default(), &names);
        }
        let mut membership = Membership::of(&request);
        if let Some(membership) = &membership {
            kafka.note_member(membership, self.sender);
        }
        let is_renamed = kafka.add_id_suffix(&mut request, self.sender);
        if is_renamed {
            frame = request.encode(version, correlation_id, client_id.as_deref())?;
        }
        if !has_response {
            send(&mut self.broker.stream, &frame).await?;
            return Ok(None);
        }

        let mut turn = if needs_turn { Some(kafka.turn.lock().await) } else { None };
        let response_frame = self.round_trip(&frame).await?;
        let response_body = response_frame.slice(PREFIX_BYTES..);
        // The rejection of a version has the layout of version 0.
        if api == ApiKey::ApiVersions && !starts_without_error(&response_body) {
            return Ok(Some(response_frame));
        }
        let (_, mut response) = Response::decode(api, version, response_body)?;
        kafka.review(&request, &mut response, &names, &rejected_topics);
        kafka.remove_id_suffix(&mut response);
        if let Some(membership) = &mut membership {
            membership.update(&response);
            kafka.note_member(membership, self.sender);
            // A join can complete after its process has exited.
            if self.sender.has_ended() {
                kafka.release().await;
            }
        }
        if let (Response::CreateTopics(created), Some(admin)) = (&response, &mut turn) {
            for topic in created.topics.iter().filter(|topic| topic.error_code == 0 && kafka.owns_topic(&topic.name)) {
                admin.await_topic(&topic.name, topic_id(topic.topic_id)).await?;
            }
        }
        for BrokerAddress { id, host, port } in broker_addresses(&mut response) {
            let broker = Node { id, host: host.to_string(), port: *port, rack: None };
            *port = port_for(kafka, self.sender.application, broker.address()).await?.into();
            *host = HOST.into();
        }
        Ok(Some(response.encode(version, correlation_id)?))
    }

    async fn round_trip(&mut self, frame: &[u8]) -> io::Result<Bytes> {
        send(&mut self.broker.stream, frame).await?;
        self.broker.read_frame().await
    }
}
