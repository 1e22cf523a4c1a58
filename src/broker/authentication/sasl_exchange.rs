//! The initial SASL exchange on a new connection.
//!
//! Frames are limited in number and size and are read one at a time. Nothing after the last frame is read from the
//! socket.

use std::future::poll_fn;

use bytes::Bytes;
use streamkeeper_base::types::Principal;
use streamkeeper_node::metrics::{RequestMetrics, RequestTimer};
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_platform::budget::Purpose;
use streamkeeper_protocol::apis::Header;
use streamkeeper_protocol::errors::error_names;
use streamkeeper_protocol::messages::SaslAuthenticateRequest;
use streamkeeper_protocol::{ApiKey, Request, Response, WireError, message};
use streamkeeper_security::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep_until};

use super::SaslSession;
use crate::close_reason::CloseReason;
use crate::context::Context;
use crate::frames::FrameError;
use crate::handlers::api_versions;
use crate::offload;

/// The maximum number of frames before authentication. The longest valid exchange takes five: `ApiVersions` twice,
/// `SaslHandshake` and two SCRAM messages.
const FRAMES_MAX: usize = 16;
/// A frame up to this size needs no memory reservation. Only large tokens exceed it.
const UNRESERVED_FRAME_BYTES: usize = 16 * 1024;
const FAILED: CloseReason = CloseReason::Rejected("authentication failed");

pub(super) async fn authenticate(
    stream: &mut impl Stream,
    session: &mut SaslSession,
    context: &mut Context,
) -> Result<Principal, CloseReason> {
    let bytes_max = session.mechanisms.get().message_bytes_max;
    // After a version 0 handshake, the client sends raw SASL tokens instead of `SaslAuthenticate` requests.
    let mut is_raw = false;
    for _ in 0..FRAMES_MAX {
        let frame = read_frame(stream, bytes_max, context).await?;
        offload::prepare(session.cost_of_next(frame.len())).await;
        let encoded = if is_raw {
            handle_raw_token(frame, session, context).await?
        } else {
            let StartedRequest { work, correlation_id, timer } = start_request(frame, session, context)?;
            let response = await_response(work).await?;
            context.shared.metrics.requests.record_response(&timer, error_names(&response));
            is_raw = response.api() == ApiKey::SaslHandshake && context.version == 0;
            response.encode(context.version, correlation_id)?
        };
        stream.write_all(&encoded).await?;
        stream.flush().await?;
        if session.has_failed() {
            break;
        }
        if let Some(principal) = session.principal() {
            return Ok(principal.clone());
        }
    }
    Err(FAILED)
}

/// A large frame may keep memory that other clients wait for this long. Its own wait counts too, or the times of paused
/// clients would add up.
const STALL_TIME: std::time::Duration = std::time::Duration::from_secs(5);
const READ_TIME_MIN: std::time::Duration = std::time::Duration::from_millis(250);

async fn read_frame(stream: &mut impl Stream, max: usize, context: &Context) -> Result<Bytes, CloseReason> {
    let prefix = stream.read_i32().await?;
    let len = usize::try_from(prefix).map_err(|_| FrameError::TooShort(prefix))?;
    FrameError::check(len, max)?;
    let pool = context.handle().memory().pool(Purpose::Authentication);
    let asked_at = Instant::now();
    let reservation = if len > UNRESERVED_FRAME_BYTES { Some(pool.reserve(len).await) } else { None };
    let mut frame = vec![0; len];
    let stalled = async {
        sleep_until((asked_at + STALL_TIME).max(Instant::now() + READ_TIME_MIN)).await;
        pool.contended().await;
    };
    tokio::select! {
        biased;
        read = stream.read_exact(&mut frame) => read?,
        () = stalled, if reservation.is_some() => {
            return Err(CloseReason::Unauthenticated("it was too slow while holding memory that other clients need".into()));
        }
    };
    Ok(frame.into())
}

struct StartedRequest {
    work: Work,
    correlation_id: i32,
    timer: RequestTimer,
}

#[allow(clippy::needless_pass_by_value, reason = "the frame must be freed before the response is delayed")]
fn start_request(
    frame: Bytes,
    session: &mut SaslSession,
    context: &mut Context,
) -> Result<StartedRequest, CloseReason> {
    let (header, body) = Header::decode(&frame, context.shared.numbering())?;
    let api = header.api.ok_or(WireError::UnknownApi(header.api_key))?;
    context.set_client_id(header.client_id.as_ref());
    context.version = header.version;
    context.used_for.add(api, context.handle().now());
    let timer = RequestMetrics::start(api.name(), api as usize);
    let correlation_id = header.correlation_id;
    if session.intercepts(api) {
        let work = session.start(context, api, body)?;
        return Ok(StartedRequest { work, correlation_id, timer });
    }

    // Before authentication, `ApiVersions` is the only API that the session does not intercept.
    FrameError::check(body.len(), UNRESERVED_FRAME_BYTES)?;
    let work = match Request::decode(api, header.version, body) {
        Ok(Request::ApiVersions(request)) => {
            context.set_software(&request);
            api_versions::handle(context, &request).erase()
        }
        Ok(_) | Err(WireError::UnsupportedVersion { .. }) => {
            context.version = 0;
            api_versions::unsupported()
        }
        Err(error) => return Err(error.into()),
    };
    Ok(StartedRequest { work, correlation_id, timer })
}

async fn handle_raw_token(message: Bytes, session: &mut SaslSession, context: &Context) -> Result<Bytes, CloseReason> {
    let request = message!(SaslAuthenticateRequest { auth_bytes: message });
    let work = session.handle(context, Some(request.into()));
    match await_response(work).await? {
        Response::SaslAuthenticate(response) if !session.has_failed() => {
            let len = u32::try_from(response.auth_bytes.len()).map_err(|_| FAILED)?;
            Ok([&len.to_be_bytes(), &*response.auth_bytes].concat().into())
        }
        _ => Err(FAILED),
    }
}

async fn await_response(mut work: Work) -> Result<Response, CloseReason> {
    match poll_fn(|context| work.poll_outcome(context)).await {
        Outcome::Response(response) => Ok(response),
        _ => Err(FAILED),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::testing::Fixture;

    #[tokio::test(start_paused = true)]
    async fn a_paused_frame_loses_its_memory_after_its_turn_only_if_another_waits() {
        for (waits_from, closed_at) in [(1, 5), (20, 20)] {
            let fixture = Fixture::new();
            let (context, pool) = (fixture.context(0), fixture.pool(Purpose::Authentication));
            let len = pool.capacity().max(UNRESERVED_FRAME_BYTES + 1);
            let (mut client, mut server) = tokio::io::duplex(1024);
            client.write_i32(len.try_into().unwrap()).await.unwrap();
            let start = Instant::now();
            let paused = async {
                let read = tokio::time::timeout(Duration::from_secs(30), read_frame(&mut server, len, &context)).await;
                assert!(matches!(read, Ok(Err(CloseReason::Unauthenticated(_)))));
                assert_eq!(start.elapsed().as_secs(), closed_at);
            };
            let waiting = async {
                sleep_until(start + Duration::from_secs(waits_from)).await;
                drop(pool.reserve(len).await);
            };
            tokio::join!(paused, waiting);
        }
    }
}
