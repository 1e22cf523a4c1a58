//! Client quotas (KIP-13, KIP-124, KIP-219). A client over its quota gets its response immediately, with a throttle
//! time. Its connection starts no further request until that time has passed.
//!
//! Kafka's counterpart is `ClientQuotaManager`.

mod buckets;
mod connections;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll, ready};
use std::time::Duration;

use streamkeeper_base::types::access::{EntityName, Quota, QuotaEntity};
use streamkeeper_base::types::{AccessImage, Lsn, Principal};
use streamkeeper_node::BusyTime;
use streamkeeper_protocol::{ApiKey, Response};
use tokio::time::{Instant, Sleep};

pub(super) use buckets::Buckets;
pub(super) use connections::{pace_accepts, throttle_ip};

use super::context::Context;
use super::hindrances::Reason;
use buckets::Allowance;

/// One connection's quota state.
#[derive(Default)]
pub(super) struct Throttle {
    /// `None` until any quota is configured.
    lookup_key: Option<LookupKey>,
    produce: Option<Allowance>,
    fetch: Option<Allowance>,
    request_time: Option<Allowance>,
    pub(super) busy: BusyTime,
    pause: Option<Pin<Box<Sleep>>>,
}

/// The inputs with which a connection's allowances were looked up.
struct LookupKey {
    access_lsn: Lsn,
    principal: Principal,
    client_id: Arc<str>,
}

impl Throttle {
    /// Called when a request starts. Produced bytes are charged now, so that requests pipelined after it are throttled
    /// too.
    pub(super) fn begin(&mut self, context: &Context, api: ApiKey, frame_bytes: usize) {
        self.refresh_allowances(context);
        if api == ApiKey::Produce
            && let Some(allowance) = self.produce
        {
            self.pause_for(context, Quota::ProducerByteRate, allowance, count_to_f64(frame_bytes));
        }
    }

    /// Called when a request completes. If the connection is paused, sets the throttle time in the response.
    pub(super) fn end(&mut self, context: &Context, response: Option<&mut Response>) {
        if let Some(allowance) = self.request_time {
            let percent_of_a_second = self.busy.take().as_secs_f64() * 100.0;
            self.pause_for(context, Quota::RequestPercentage, allowance, percent_of_a_second);
        }
        let Some(response) = response else { return };
        if let Some(allowance) = self.fetch
            && let Some(bytes) = response.record_bytes()
        {
            self.pause_for(context, Quota::ConsumerByteRate, allowance, count_to_f64(bytes));
        }
        if let Some(pause) = &self.pause {
            let remaining = pause.deadline().saturating_duration_since(Instant::now());
            response.set_throttle_time(i32::try_from(remaining.as_millis()).unwrap_or(i32::MAX));
        }
    }

    /// Pauses the connection for another reason than a quota.
    pub(super) fn pause_until(&mut self, end: Instant) {
        let paused_until = self.pause.as_ref().map_or_else(Instant::now, |pause| pause.deadline());
        if end > paused_until {
            self.pause = Some(Box::pin(tokio::time::sleep_until(end)));
        }
    }

    pub(super) fn is_paused(&self) -> bool {
        self.pause.is_some()
    }

    /// Ready when the current pause ends. Always pending if there is no pause.
    pub(super) fn poll_resumed(&mut self, task: &mut TaskContext<'_>) -> Poll<()> {
        let Some(pause) = &mut self.pause else { return Poll::Pending };
        ready!(pause.as_mut().poll(task));
        self.pause = None;
        Poll::Ready(())
    }

    fn refresh_allowances(&mut self, context: &Context) {
        let access = context.handle().access();
        let is_current = match &self.lookup_key {
            Some(key) => {
                key.access_lsn == access.lsn && key.principal == context.principal && key.client_id == context.client_id
            }
            None => access.quotas.is_empty(),
        };
        if is_current {
            return;
        }

        self.lookup_key = Some(LookupKey {
            access_lsn: access.lsn,
            principal: context.principal.clone(),
            client_id: Arc::clone(&context.client_id),
        });
        let was_timed = self.request_time.is_some();
        self.produce = allowance(context, &access, Quota::ProducerByteRate);
        self.fetch = allowance(context, &access, Quota::ConsumerByteRate);
        self.request_time = allowance(context, &access, Quota::RequestPercentage);
        let is_timed = self.request_time.is_some();
        if is_timed != was_timed {
            self.busy = if is_timed { BusyTime::enabled() } else { BusyTime::default() };
        }
    }

    fn pause_for(&mut self, context: &Context, quota: Quota, allowance: Allowance, used: f64) {
        let now = Instant::now();
        let wait = context.shared.buckets.charge(allowance, used, now);
        let paused_until = self.pause.as_ref().map_or(now, |pause| pause.deadline().max(now));
        let extension = (now + wait).saturating_duration_since(paused_until);
        if extension >= Duration::from_millis(1) {
            context.shared.metrics.requests.record_throttled(extension);
            context.record_hindrance(Reason::Throttled(quota), wait);
            self.pause = Some(Box::pin(tokio::time::sleep_until(now + wait)));
        }
    }
}

impl Context {
    /// The size limit of a fetch whose client accepts `requested_bytes`. Under a quota, it is low enough that the
    /// resulting throttle time does not exceed the quota window.
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the value is positive, and the cast saturates"
    )]
    pub(super) fn fetch_bytes_max(&self, requested_bytes: i32) -> usize {
        let bytes = usize::try_from(requested_bytes.min(self.handle().config().fetch_max_bytes)).unwrap_or(0);
        let allowance = allowance(self, &self.handle().access(), Quota::ConsumerByteRate);
        let burst_bytes = allowance.map_or(usize::MAX, |allowance| self.shared.buckets.burst(allowance) as usize);
        bytes.min(burst_bytes).min(self.window_bytes)
    }
}

/// The quota that applies to a client: the most specific one, in Kafka's order of precedence. A quota's entity
/// specifies a user, a client id or both. Clients with the same values for those fields share the quota.
fn allowance(context: &Context, access: &AccessImage, quota: Quota) -> Option<Allowance> {
    if access.quotas.is_empty() {
        return None;
    }
    let user = context.principal.name();
    let client_id = &*context.client_id;
    for user_name in entity_names(user) {
        for client_name in entity_names(client_id) {
            let entity = QuotaEntity { user: user_name.clone(), client_id: client_name, ip: None };
            let Some(quotas) = access.quotas.get(&entity) else { continue };
            let Some(&rate) = quotas.get(&quota) else { continue };
            let shared_by_user = entity.user.is_some().then_some(user);
            let shared_by_client = entity.client_id.is_some().then_some(client_id);
            let mut allowance = context.shared.buckets.allowance((quota.key(), shared_by_user, shared_by_client), rate);
            if quota == Quota::RequestPercentage {
                // As in Kafka. This quota applies to every request, including the one that would remove it.
                let seconds = context.handle().config().quota_window_size_seconds;
                allowance.throttle_max = Duration::from_secs(seconds.unsigned_abs().into());
            }
            return Some(allowance);
        }
    }
    None
}

/// The values of a quota entity's field that apply to `name`, most specific first.
fn entity_names(name: &str) -> [Option<EntityName>; 3] {
    [Some(EntityName::Named(name.into())), Some(EntityName::Default), None]
}

fn count_to_f64(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::ErrorCode;
    use streamkeeper_protocol::apis::Payload;
    use streamkeeper_protocol::errors::error_response;
    use streamkeeper_protocol::samples;

    #[test]
    fn every_api_that_returns_records_counts_towards_the_fetch_quota() {
        for (api, version) in samples::all_versions() {
            let response = error_response(&samples::request(api, version), version, ErrorCode::InvalidRequest);
            assert_eq!(response.record_bytes().is_some(), api.payload() == Payload::Records, "{api:?}");
        }
    }

    #[test]
    fn throttled_response_encodes_in_every_version() {
        for (api, version) in samples::all_versions() {
            let mut response = error_response(&samples::request(api, version), version, ErrorCode::InvalidRequest);
            response.set_throttle_time(7);
            assert!(response.encode(version, 1).is_ok(), "{api:?} {version}");
        }
    }
}
