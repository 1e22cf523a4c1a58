//! Broker connections, version negotiation and retry backoff.
//!
//! The admin client opens all its connections through `BrokerConnection`, which handles TLS and SASL.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::types::CollectMap;
use streamkeeper_security::{Stream, tls};
use tokio::time::Instant;

use super::erased::{AnyRequest, AnyResponse, Api, BuildRequest};
use super::error::{MayNeedSasl, NEEDS_TLS, Subject, check};
use super::{AdminError, AdminOptions};
use crate::{Client, ClientError, Security, check_correlation, with_timeout};

/// The timeout for establishing a connection (`socket.connection.setup.timeout.ms`).
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The range of size prefixes that result from misreading the start of a TLS alert record as a Kafka response.
const TLS_ALERT_AS_SIZE: std::ops::Range<i64> = 0x1503_0000..0x1504_0000;

/// A connection to one broker, with the API versions that the broker supports.
#[derive(Debug)]
pub(super) struct BrokerConnection {
    address: String,
    client: Client<Box<dyn Stream>>,
    security: Security,
    /// From this time on, the client must authenticate before its next request. `None` if the session never expires.
    authenticate_at: Option<Instant>,
    /// Whether a disconnect would suggest that the broker requires SASL. That is the case for a client without
    /// credentials, on its first request after `ApiVersions`.
    may_need_sasl: bool,
    /// The oldest and newest supported version, by API key.
    versions: BTreeMap<i16, (i16, i16)>,
}

impl BrokerConnection {
    /// Connects to a broker and fetches its supported API versions.
    pub(super) async fn open(
        address: &str,
        options: &AdminOptions,
        security: &Security,
        timeout: Duration,
    ) -> Result<Self, AdminError> {
        let failed = |error| connection_error(address, error);
        // Use at most half of the timeout, so that there is time to try another broker if this one does not respond.
        let setup_timeout = CONNECT_TIMEOUT.min(timeout / 2);
        let stream = with_timeout(setup_timeout, security.open(address)).await.map_err(failed)?;
        let mut client = Client::over(stream);
        client.set_client_id(Some(&options.client_id));
        client.set_numbering(options.numbering);
        client.set_timeout(timeout);
        let response = client.api_versions().await.map_err(failed)?;
        check(response.error_code, None, || Subject::Request("ApiVersions"))?;
        let versions = response.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version)));
        Ok(Self {
            address: address.to_owned(),
            client,
            security: security.clone(),
            authenticate_at: Some(Instant::now()),
            may_need_sasl: security.credentials.is_none(),
            versions: versions.collect_map(),
        })
    }

    /// Authenticates, and returns the bare connection.
    pub(super) async fn into_client(mut self, timeout: Duration) -> Result<Client<Box<dyn Stream>>, AdminError> {
        self.authenticate_if_due(timeout).await.map_err(|error| connection_error(&self.address, error))?;
        Ok(self.client)
    }

    /// The newest version that both sides support.
    pub(super) fn version(&self, api: Api) -> Result<i16, AdminError> {
        let (min, max) = api.versions;
        let broker_range = self.client.numbering.number(api.key).and_then(|key| self.versions.get(&key));
        if let Some(&(broker_min, broker_max)) = broker_range {
            let newest = broker_max.min(max);
            if newest >= broker_min.max(min) {
                return Ok(newest);
            }
        }
        Err(AdminError::UnsupportedVersion { api: api.name })
    }

    /// Builds a request in the newest version that both sides support, and sends it.
    pub(super) async fn send_newest(
        &mut self,
        api: Api,
        build: BuildRequest<'_>,
        timeout: Duration,
    ) -> Result<AnyResponse, AdminError> {
        let version = self.version(api)?;
        self.send(api, &build(version), version, timeout).await
    }

    /// Sends a request and waits for its response. The connection must be dropped after a connection error.
    pub(super) async fn send(
        &mut self,
        api: Api,
        request: &AnyRequest,
        version: i16,
        timeout: Duration,
    ) -> Result<AnyResponse, AdminError> {
        self.client.set_timeout(timeout);
        self.authenticate_if_due(timeout).await.map_err(|error| connection_error(&self.address, error))?;
        let response = match self.call(api, request, version).await {
            Err(ClientError::Io(error)) if self.may_need_sasl && error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(io::Error::new(error.kind(), MayNeedSasl).into())
            }
            result => result,
        };
        self.may_need_sasl = false;
        response.map_err(|error| connection_error(&self.address, error))
    }

    /// Like [`Client::call`], for a request of any type.
    async fn call(&mut self, api: Api, request: &AnyRequest, version: i16) -> Result<AnyResponse, ClientError> {
        let api_key = self.client.numbering.number(api.key).ok_or(ClientError::NotNumbered(api.name))?;
        let correlation_id = self.client.take_correlation_id();
        let frame = (request.encode)(api_key, version, correlation_id, self.client.id.as_deref())?;
        let (got, response) = (api.decode)(version, self.client.round_trip(&frame).await?)?;
        check_correlation(correlation_id, got)?;
        Ok(response)
    }

    async fn authenticate_if_due(&mut self, timeout: Duration) -> Result<(), ClientError> {
        let is_due = self.authenticate_at.is_some_and(|due| Instant::now() >= due);
        if is_due && let Some(credentials) = &self.security.credentials {
            let outcome = tokio::time::timeout(timeout, credentials.authenticate(&mut self.client)).await;
            let Ok(authenticated) = outcome else { return Err(ClientError::TimedOut(timeout)) };
            let lifetime = authenticated?;
            // Re-authenticate after three quarters of the session's lifetime.
            self.authenticate_at = lifetime.map(|lifetime| from_now(lifetime / 4 * 3));
        }
        Ok(())
    }
}

/// Wraps a connection error. A TLS failure becomes [`ClientError::Tls`], so that it is not retried.
fn connection_error(address: &str, error: ClientError) -> AdminError {
    let tls_failure = match &error {
        ClientError::Io(error) => tls::describe_failure(error),
        ClientError::Length(length) if TLS_ALERT_AS_SIZE.contains(length) => Some(NEEDS_TLS.to_owned()),
        _ => None,
    };
    let error = match tls_failure {
        Some(reason) => ClientError::Tls(reason),
        None => error,
    };
    AdminError::Connection { address: address.to_owned(), error: Arc::new(error) }
}

/// The maximum timeout. It is effectively infinite, but does not overflow an `Instant`.
const TIMEOUT_MAX: Duration = Duration::from_hours(24 * 365);

fn from_now(duration: Duration) -> Instant {
    Instant::now() + duration.min(TIMEOUT_MAX)
}

/// The retry state of one call: exponential backoff up to a deadline.
#[derive(Debug)]
pub(super) struct Retries {
    deadline: Instant,
    timeout: Duration,
    backoff: Duration,
    backoff_max: Duration,
    /// When the current attempt started.
    attempt_started: Instant,
    previous_error: Option<AdminError>,
}

impl Retries {
    pub(super) fn new(options: &AdminOptions) -> Self {
        Self {
            deadline: from_now(options.timeout),
            timeout: options.timeout,
            backoff: options.retry_backoff,
            backoff_max: options.retry_backoff_max,
            attempt_started: Instant::now(),
            previous_error: None,
        }
    }

    pub(super) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Sleeps until the next attempt.
    ///
    /// # Errors
    /// Returns [`AdminError::TimedOut`] if the next attempt would start after the deadline.
    pub(super) async fn wait(&mut self, last_error: Option<AdminError>) -> Result<(), AdminError> {
        // An attempt that timed out in less than one backoff was cut short by the call's deadline. The error of the
        // previous attempt is then more informative.
        let was_cut_short = last_error.as_ref().is_some_and(AdminError::is_request_timeout)
            && self.attempt_started.elapsed() < self.backoff;
        let cause = if was_cut_short { self.previous_error.take().or(last_error) } else { last_error };
        let next_attempt = from_now(self.backoff);
        if next_attempt >= self.deadline {
            let reported = cause.unwrap_or(AdminError::NotAnswered(Subject::Request("the last request")));
            return Err(AdminError::TimedOut { after: self.timeout, last: Box::new(reported) });
        }
        tokio::time::sleep_until(next_attempt).await;
        self.backoff = self.backoff.saturating_mul(2).min(self.backoff_max);
        self.attempt_started = next_attempt;
        self.previous_error = cause;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::ErrorCode;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn timeout_near_deadline_reports_the_previous_error() {
        let ms = Duration::from_millis;
        let options = AdminOptions { timeout: ms(1000), retry_backoff: ms(100), ..AdminOptions::default() };
        let busy = check(ErrorCode::CoordinatorLoadInProgress.code(), None, || Subject::Group("g".to_owned()));
        let busy = busy.expect_err("the code is an error");
        for (first_ms, expected) in [
            (890, "gave up after 1s: group 'g': COORDINATOR_LOAD_IN_PROGRESS"),
            (100, "gave up after 1s: broker b:1: no response within 800ms"),
        ] {
            let mut retries = Retries::new(&options);
            tokio::time::advance(ms(first_ms)).await;
            retries.wait(Some(busy.clone())).await.expect("there is time left");
            let remaining = retries.deadline() - Instant::now();
            tokio::time::advance(remaining).await;
            let timed_out =
                AdminError::Connection { address: "b:1".into(), error: Arc::new(ClientError::TimedOut(remaining)) };
            assert_eq!(retries.wait(Some(timed_out)).await.expect_err("the deadline has passed").to_string(), expected);
        }
    }
}
