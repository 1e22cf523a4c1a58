//! A model non-transactional producer, with or without idempotence.

use std::collections::BTreeMap;

use streamkeeper_base::types::{ErrorCode, ProducerEpoch, ProducerId, TopicPartition};
use streamkeeper_batch::BatchBuilder;
use streamkeeper_cluster::partitions;
use streamkeeper_protocol::messages::InitProducerIdRequest;
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::transactions;

use super::actor::{Actor, NEVER, RETRY_MS, SimContext, SimRequest, appended, batch, context, response};
use super::oracle::RecordTag;
use crate::{ClusterInput, Input, Reply};

pub(super) struct Producer {
    name: u64,
    is_idempotent: bool,
    id: Option<i64>,
    sequences: BTreeMap<TopicPartition, i32>,
    last_number: u64,
    /// The batch that has not been acknowledged yet.
    in_flight: Option<(TopicPartition, Vec<RecordTag>)>,
    next_at: i64,
    pause_ms: i64,
    successes_after_faults: u32,
}

impl Producer {
    pub(super) fn new(name: u64, ctx: &mut SimContext) -> Self {
        Self {
            name,
            is_idempotent: !ctx.is_one_in(4),
            id: None,
            sequences: BTreeMap::new(),
            last_number: 0,
            in_flight: None,
            next_at: ctx.now,
            pause_ms: ctx.random_between(0, 400),
            successes_after_faults: 0,
        }
    }

    fn next_tags(&mut self, count: u64) -> Vec<RecordTag> {
        let first = self.last_number + 1;
        self.last_number += count;
        (first..=self.last_number).map(|number| RecordTag { producer: self.name, transaction: 0, number }).collect()
    }
}

impl Actor for Producer {
    fn next_at(&self) -> i64 {
        self.next_at
    }

    fn act(&mut self, ctx: &mut SimContext) -> Option<SimRequest> {
        self.next_at = NEVER;
        if self.is_idempotent && self.id.is_none() {
            return Some(SimRequest::new(|to| {
                let request = message!(InitProducerIdRequest { transactional_id: None, transaction_timeout_ms: 1_000 });
                Input::Transactions(transactions::Input::InitProducerId(context(to, 5, request)))
            }));
        }
        // Retries of a non-idempotent producer are not deduplicated, so each attempt uses new tags.
        if !self.is_idempotent
            && let Some((_, tags)) = &self.in_flight
        {
            let new_tags = self.next_tags(tags.len() as u64);
            self.in_flight = self.in_flight.take().map(|(partition, _)| (partition, new_tags));
        }
        if self.in_flight.is_some() {
            ctx.coverage.hit("a batch is retried");
        } else {
            let topic = if ctx.is_one_in(3) { "scratch" } else { "events" };
            let Some(partition) = ctx.partition(topic) else {
                self.next_at = ctx.now + RETRY_MS;
                return None;
            };
            let count = 1 + ctx.rng.below(3);
            self.in_flight = Some((partition, self.next_tags(count)));
        }
        let (partition, tags) = self.in_flight.clone()?;
        let mut builder = BatchBuilder::new();
        if let Some(producer_id) = self.id {
            let sequence = self.sequences.get(&partition).copied().unwrap_or(0);
            builder = builder.producer(ProducerId(producer_id), ProducerEpoch(0), sequence);
        }
        let (meta, batch) = batch(ctx.now, builder, &tags);
        let sim_request = SimRequest::new(move |to| {
            let batch = batch.clone();
            Input::Extension(ClusterInput::Partitions(partitions::Input::Append(partitions::Append {
                to,
                partition,
                meta,
                batch: batch.freeze(),
                has_epoch_per_transaction: false,
            })))
        });
        Some(if self.is_idempotent { sim_request.idempotent() } else { sim_request })
    }

    fn on_reply(&mut self, reply: Option<Reply>, ctx: &mut SimContext) {
        self.next_at = ctx.now + RETRY_MS;
        let Some(reply) = reply else { return };
        let Some((partition, tags)) = self.in_flight.clone() else {
            let Response::InitProducerId(init) = response(reply) else { unreachable!() };
            assert_eq!(init.error_code, 0);
            self.id = Some(init.producer_id);
            return;
        };
        match appended(reply) {
            Ok(offset) => {
                ctx.oracle.on_produce_ack(partition, offset, &tags);
                *self.sequences.entry(partition).or_default() += i32::try_from(tags.len()).unwrap();
                self.successes_after_faults += u32::from(ctx.faults_stopped);
            }
            Err(error) => {
                // The only legitimate error is that the topic was deleted (and possibly re-created with a new id).
                assert_eq!(error, ErrorCode::UnknownTopicOrPartition, "{tags:?} in {partition:?}");
            }
        }
        self.in_flight = None;
        self.next_at = if self.is_finished() { NEVER } else { ctx.now + self.pause_ms };
    }

    fn is_finished(&self) -> bool {
        self.successes_after_faults >= 2
    }
}
