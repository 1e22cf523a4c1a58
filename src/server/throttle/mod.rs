//! Client quotas (KIP-13, KIP-124, KIP-219). A client over its quota gets its response immediately, with a throttle
//! time. Its connection starts no further request until that time has passed.
//!
//! Kafka's counterpart is `ClientQuotaManager`.

mod buckets;
mod connections;
mod responses;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep};

pub(super) use buckets::Buckets;
pub(super) use connections::{pace_accepts, throttle_ip};

use super::context::Context;
use crate::protocol::{ApiKey, Response};
use crate::runtime::BusyTime;
use crate::types::access::{EntityName, Quota, QuotaEntity};
use crate::types::{AccessImage, Lsn, Principal};
use buckets::Allowance;

/// One connection's quota state.
#[derive(Default)]
pub(super) struct Throttle {
    /// The access image LSN, principal and client id for which the allowances were looked up. `None` until any quota is
    /// configured.
    lookup_key: Option<(Lsn, Principal, Arc<str>)>,
    produce: Option<Allowance>,
    fetch: Option<Allowance>,
    request_time: Option<Allowance>,
    pub(super) busy: BusyTime,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Throttle {
    /// Called when a request starts. Produced bytes are charged now, so that requests pipelined after it are throttled
    /// too.
    pub(super) fn begin(&mut self, context: &Context, api: ApiKey, frame_bytes: usize) {
        self.refresh_allowances(context);
        if let Some(allowance) = self.produce.filter(|_| api == ApiKey::Produce) {
            self.pause_for(context, allowance, count_to_f64(frame_bytes));
        }
    }

    /// Called when a request completes. Sets the throttle time in its response, if it has one.
    pub(super) fn end(&mut self, context: &Context, response: Option<&mut Response>) {
        if let Some(allowance) = self.request_time {
            self.pause_for(context, allowance, self.busy.take().as_secs_f64() * 100.0);
        }
        let Some(response) = response else { return };
        if let Some(allowance) = self.fetch
            && let Some(bytes) = responses::fetched_bytes(response)
        {
            self.pause_for(context, allowance, count_to_f64(bytes));
        }
        if let Some(pause) = &self.pause {
            let remaining = pause.deadline().saturating_duration_since(Instant::now());
            responses::set_throttle_time(response, i32::try_from(remaining.as_millis()).unwrap_or(i32::MAX));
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
        let is_current = self.lookup_key.as_ref().map_or(access.quotas.is_empty(), |(lsn, principal, client_id)| {
            (*lsn, principal, client_id) == (access.lsn, &context.principal, &context.client_id)
        });
        if is_current {
            return;
        }
        self.lookup_key = Some((access.lsn, context.principal.clone(), Arc::clone(&context.client_id)));
        let was_timed = self.request_time.is_some();
        [self.produce, self.fetch, self.request_time] =
            [Quota::ProducerByteRate, Quota::ConsumerByteRate, Quota::RequestPercentage]
                .map(|quota| allowance(context, &access, quota));
        if was_timed != self.request_time.is_some() {
            self.busy = if was_timed { BusyTime::default() } else { BusyTime::enabled() };
        }
    }

    fn pause_for(&mut self, context: &Context, allowance: Allowance, used: f64) {
        let now = Instant::now();
        let wait = context.shared.buckets.charge(allowance, used, now);
        let paused_until = self.pause.as_ref().map_or(now, |pause| pause.deadline().max(now));
        let extension = (now + wait).saturating_duration_since(paused_until);
        if extension >= Duration::from_millis(1) {
            context.shared.metrics.requests.record_throttled(extension);
            self.pause = Some(Box::pin(tokio::time::sleep_until(now + wait)));
        }
    }
}

/// The maximum size of one fetch, so that the resulting throttle time does not exceed the quota window.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the value is positive, and the cast saturates"
)]
pub(super) fn fetch_bytes_max(context: &Context) -> usize {
    let allowance = allowance(context, &context.handle().access(), Quota::ConsumerByteRate);
    allowance.map_or(usize::MAX, |allowance| context.shared.buckets.burst(allowance) as usize)
}

/// The quota that applies to a client: the most specific one, in Kafka's order of precedence. A quota's entity
/// specifies a user, a client id or both. Clients with the same values for those fields share the quota.
fn allowance(context: &Context, access: &AccessImage, quota: Quota) -> Option<Allowance> {
    if access.quotas.is_empty() {
        return None;
    }
    let (user, client_id) = (context.principal.name(), &*context.client_id);
    let choices = |name: &str| [Some(EntityName::Named(name.into())), Some(EntityName::Default), None];
    let mut entities = choices(user)
        .into_iter()
        .flat_map(|user| choices(client_id).map(|client_id| QuotaEntity { user: user.clone(), client_id, ip: None }));
    entities.find_map(|entity| {
        let rate = *access.quotas.get(&entity)?.get(&quota)?;
        let shared_by = (quota.key(), entity.user.map(|_| user), entity.client_id.map(|_| client_id));
        Some(context.shared.buckets.allowance(shared_by, rate))
    })
}

fn count_to_f64(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}
