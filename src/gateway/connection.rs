//! Proxies one client connection over a dedicated broker connection. SASL passes through, so the upstream cluster
//! authenticates and authorizes each client under its own principal.
//!
//! The request loop queues a [`PendingResponse`] for each request, and the response loop sends the responses in the
//! same order. Handlers are never cancelled midway: when a connection breaks, a handler's broker calls fail and the
//! handler cleans up.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use streamkeeper_client::frames::{FrameStream, PREFIX_BYTES, invalid, send, starts_without_error};
use streamkeeper_protocol::apis::produce_acks;
use streamkeeper_protocol::messages::MetadataRequest;
use streamkeeper_protocol::{ApiKey, Request};
use streamkeeper_security::Stream;
use tokio::io::{AsyncWriteExt, ReadHalf, split};
use tokio::sync::{SemaphorePermit, mpsc, oneshot};
use tokio::time::timeout;

use super::active::ActiveGateway;
use super::broker_channel::{BrokerChannel, PendingResponse, Writer};
use super::handlers::{self, Session};
use super::rewrite;

/// The memory budget shared by all buffered requests larger than `SMALL_REQUEST_BYTES_MAX`.
pub(super) const MEMORY_BYTES: usize = 4 * REQUEST_BYTES_MAX;
/// Maximum size of a request that is buffered for a handler. Other requests are streamed to the upstream cluster, and
/// may be as large as `socket.request.max.bytes`.
const REQUEST_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum size of a request that is buffered without reserving memory from the budget.
const SMALL_REQUEST_BYTES_MAX: usize = 64 * 1024;
/// The size of the first three fields of a request header: API key, version and correlation id.
const HEAD_BYTES: usize = 8;
/// How many bytes of a `Produce` request to peek at to find `acks`, which follows the client id and the transactional
/// id. The first size covers typical ids, and the second the longest possible ones.
const ACKS_PEEK_BYTES: [usize; 2] = [256, 128 * 1024];
/// How many bytes of a `Fetch` request to peek at to find its client id.
const HEADER_PEEK_BYTES: usize = 4 * 1024;
/// Maximum number of in-flight requests per connection.
const IN_FLIGHT_MAX: usize = 64;
/// How long a buffered request may take to arrive.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a client may take to read one response.
const SEND_TIMEOUT: Duration = Duration::from_mins(10);
/// How long the TLS shutdown may take.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

type Reader = FrameStream<ReadHalf<Box<dyn Stream>>>;

/// Proxies until the client or the broker disconnects.
pub(super) async fn run(
    gateway: &Arc<ActiveGateway>,
    ip: IpAddr,
    client: Box<dyn Stream>,
    broker: Box<dyn Stream>,
) -> io::Result<()> {
    let (from_client, mut to_client) = split(client);
    let (from_broker, to_broker) = split(broker);
    let (pending, pending_rx) = mpsc::channel(IN_FLIGHT_MAX);
    let channel = BrokerChannel::new(to_broker, pending);
    let closed = channel.closed.clone();
    let mut session = Session::new(gateway, ip, channel);

    let inbound = async {
        let mut client = FrameStream::new(from_client);
        let result = request_loop(gateway, &mut client, &mut session).await;
        // A client also closes a connection that the gateway has closed first.
        let is_closed_by_client = client.is_closed && !closed.is_cancelled();
        closed.cancel();
        if is_closed_by_client {
            session.report_close().await;
        }
        drop(session);
        result
    };
    let outbound = async {
        let result = closed
            .run_until_cancelled(response_loop(gateway, FrameStream::new(from_broker), pending_rx, &mut to_client))
            .await;
        closed.cancel();
        // Close the client's side now, even if a handler is still running.
        let _ = timeout(CLOSE_TIMEOUT, to_client.shutdown()).await;
        result.unwrap_or(Ok(()))
    };

    let (request_result, response_result) = tokio::join!(biased; inbound, outbound);
    if request_result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::InvalidData) {
        gateway.metrics.requests.record_malformed();
    }
    response_result.and(request_result)
}

async fn request_loop(gateway: &ActiveGateway, client: &mut Reader, session: &mut Session<'_>) -> io::Result<()> {
    let closed = session.broker.closed.clone();
    let client_closed = session.broker.client_closed.clone();
    loop {
        let forwarding = forward_until_intercepted(gateway, client, session);
        let Some(intercepted) = closed.run_until_cancelled(forwarding).await else { return Ok(()) };
        let (frame, memory) = intercepted?;

        // Reports a disconnect to the handler. This future never completes, so `select!` never cancels the handler.
        let watch_client_eof = async {
            client.wait_for_eof().await;
            client_closed.cancel();
            std::future::pending().await
        };
        let response = tokio::select! {
            biased;
            never = watch_client_eof => never,
            handled = Box::pin(session.handle(frame.slice(PREFIX_BYTES..))) => handled.map_err(invalid)?,
        };

        let broker = &mut session.broker;
        let respond_or_forward = async {
            if let Some(local) = response {
                drop((frame, memory));
                return broker.respond(local).await;
            }
            broker.enqueue(PendingResponse::Forward).await?;
            send(&mut broker.writer, &frame).await
        };
        closed.run_until_cancelled(respond_or_forward).await.transpose()?;
    }
}

/// Forwards requests until one needs a handler, and returns that request's frame with its reserved memory.
async fn forward_until_intercepted<'a>(
    gateway: &'a ActiveGateway,
    client: &mut Reader,
    session: &mut Session<'_>,
) -> io::Result<(Bytes, Option<SemaphorePermit<'a>>)> {
    loop {
        let len = client.next_len().await?;
        let is_too_large = i32::try_from(len).is_ok_and(|len| len > gateway.options.config.socket_request_max_bytes);
        if len < HEAD_BYTES || is_too_large {
            return Err(invalid(format!(
                "invalid request size of {len} bytes; the client may speak TLS or another protocol"
            )));
        }
        gateway.metrics.requests.record_received(PREFIX_BYTES + len);

        let mut head = client.peek(HEAD_BYTES).await?;
        let api = ApiKey::from_code(head.get_i16());
        let version = head.get_i16();
        let correlation_id = head.get_i32();
        if api == Some(ApiKey::Fetch) && !session.used_for.has_fetched {
            session.read_client_id(client.peek(len.min(HEADER_PEEK_BYTES)).await?);
        }
        if let Some(api) = api {
            session.used_for.add(api, gateway.coordinator.0.now());
        }
        let broker = &mut session.broker;
        let pending = match api {
            Some(ApiKey::ApiVersions) if version > rewrite::max_version(ApiKey::ApiVersions) => {
                client.forward(len, &mut tokio::io::sink()).await?;
                let response = rewrite::unsupported_version(correlation_id).map_err(invalid)?;
                broker.respond(response).await?;
                continue;
            }
            Some(ApiKey::SaslHandshake) if version == 0 => {
                timeout(READ_TIMEOUT, forward_unframed_sasl(client, broker, len)).await??;
                continue;
            }
            Some(api) if version > rewrite::max_version(api) => {
                return Err(invalid(format!("the gateway does not support {} version {version}", api.name())));
            }
            // With `acks=0`, the broker sends no response.
            Some(ApiKey::Produce) if peek_acks(client, len).await? == 0 => None,
            Some(api) if handlers::has_handler(api) && version >= api.served().0 => {
                return timeout(READ_TIMEOUT, buffer_request(gateway, client, broker, len)).await?;
            }
            Some(api) if rewrite::applies(api, version) => Some(PendingResponse::Rewrite(api, version)),
            _ => Some(PendingResponse::Forward),
        };
        if let Some(entry) = pending {
            broker.enqueue(entry).await?;
        }
        client.forward(len, &mut broker.writer).await?;
    }
}

/// Forwards `SaslHandshake` version 0 and the SASL messages after it, which have no request header. The number of
/// messages depends on the mechanism. The broker closes the connection if authentication fails.
async fn forward_unframed_sasl(client: &mut Reader, broker: &mut BrokerChannel, len: usize) -> io::Result<()> {
    if len > SMALL_REQUEST_BYTES_MAX {
        return Err(invalid(format!("a SaslHandshake request of {len} bytes is too large")));
    }
    let request = client.read_frame().await?;
    // The mechanism is the last field.
    let message_count = match &*request {
        request if request.ends_with(b"PLAIN") || request.ends_with(b"OAUTHBEARER") => 1,
        request if request.ends_with(b"SCRAM-SHA-256") || request.ends_with(b"SCRAM-SHA-512") => 2,
        _ => return Err(invalid("the gateway supports SaslHandshake version 0 only with PLAIN, SCRAM or OAUTHBEARER")),
    };
    let (sender, response) = oneshot::channel();
    broker.enqueue(PendingResponse::Copy(sender)).await?;
    send(&mut broker.writer, &request).await?;
    let is_accepted = response.await.is_ok_and(|response| starts_without_error(&response));
    if !is_accepted {
        return Ok(());
    }

    for _ in 0..message_count {
        let len = client.next_len().await?;
        broker.enqueue(PendingResponse::Forward).await?;
        client.forward(len, &mut broker.writer).await?;
    }
    Ok(())
}

async fn peek_acks(client: &mut Reader, len: usize) -> io::Result<i16> {
    for peek_len in ACKS_PEEK_BYTES {
        let start = Bytes::copy_from_slice(client.peek(len.min(peek_len)).await?);
        if let Some(acks) = produce_acks(&start) {
            return Ok(acks);
        }
    }
    Err(invalid("a Produce request without acks"))
}

async fn buffer_request<'a>(
    gateway: &'a ActiveGateway,
    client: &mut Reader,
    broker: &mut BrokerChannel,
    len: usize,
) -> io::Result<(Bytes, Option<SemaphorePermit<'a>>)> {
    if len > REQUEST_BYTES_MAX {
        return Err(invalid(format!(
            "a group or config request of {len} bytes exceeds the limit of {REQUEST_BYTES_MAX}"
        )));
    }
    if len <= SMALL_REQUEST_BYTES_MAX {
        return Ok((client.read_frame().await?, None));
    }
    // Only authenticated clients may reserve memory. The broker responds to this probe only if the connection has been
    // authenticated.
    let probe = Request::from(MetadataRequest::default()).encode(4, 0, None).map_err(invalid)?;
    broker.exchange(&probe).await.ok_or(io::ErrorKind::BrokenPipe)?;
    let permits = u32::try_from(len).expect("the length is at most `REQUEST_BYTES_MAX`");
    let memory = gateway.memory.acquire_many(permits).await.expect("the semaphore is never closed");
    let frame = client.read_frame().await?;
    Ok((frame, Some(memory)))
}

async fn response_loop(
    gateway: &Arc<ActiveGateway>,
    mut broker: Reader,
    mut pending_rx: mpsc::Receiver<PendingResponse>,
    client: &mut Writer,
) -> io::Result<()> {
    loop {
        let pending = tokio::select! {
            biased;
            entry = pending_rx.recv() => entry.ok_or(io::ErrorKind::BrokenPipe)?,
            // Detects when the broker closes an idle connection.
            len = broker.next_len() => {
                len?;
                pending_rx.try_recv().map_err(|_| invalid("the broker sent a response without a request"))?
            }
        };
        let (frame, sent) = match pending {
            PendingResponse::Forward => {
                let len = broker.next_len().await?;
                timeout(SEND_TIMEOUT, broker.forward(len, client)).await??;
                gateway.metrics.requests.record_sent(PREFIX_BYTES + len);
                continue;
            }
            PendingResponse::Internal(caller) => {
                let frame = broker.read_frame().await?;
                let _ = caller.send(frame.slice(PREFIX_BYTES..));
                continue;
            }
            PendingResponse::Copy(observer) => {
                let frame = broker.read_frame().await?;
                let _ = observer.send(frame.slice(PREFIX_BYTES..));
                (frame, None)
            }
            PendingResponse::Rewrite(api, version) => {
                let frame = broker.read_frame().await?;
                (rewrite::rewrite_response(gateway, api, version, frame).await?, None)
            }
            PendingResponse::Local(frame, sent) => (frame, Some(sent)),
        };
        timeout(SEND_TIMEOUT, send(client, &frame)).await??;
        gateway.metrics.requests.record_sent(frame.len());
        if let Some(sent) = sent {
            let _ = sent.send(());
        }
    }
}
