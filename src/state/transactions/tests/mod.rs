//! Tests for transactions from the producer's side. Expected responses were observed on Kafka 4.4.0.

mod id_allocation;
mod protocol_v1;
mod protocol_v2;

use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{
    Authorizer, ErrorCode, MetadataImage, ProducerEpoch, Rng, TopicId, TopicImage, TopicName,
};
use streamkeeper_protocol::{Response, message};

use super::*;

const WORDS: TopicId = TopicId::from_bytes([1; 16]);

fn words(partition: i32) -> TopicPartition {
    TopicPartition { topic_id: WORDS, partition }
}

/// A transaction coordinator driven as the runtime drives it, with a three-partition topic `words`.
struct Fixture {
    coordinator: TransactionCoordinator,
    soft: Soft,
    env: Env,
    lsn: Lsn,
    /// Completed transactions, oldest first.
    completed: Vec<CompletedTxn>,
}

impl Fixture {
    fn new() -> Self {
        Self::with_coordinator(TransactionCoordinator::default())
    }

    fn with_coordinator(coordinator: TransactionCoordinator) -> Self {
        let mut image = MetadataImage::default();
        let name = TopicName::from("words");
        image.insert_topic(TopicImage { id: WORDS, name, partition_count: 3, configs: Arc::default() });
        let mut env = Env {
            image: Arc::new(image),
            ..Env::new(Arc::new(Config::default()), Rng::from_seed(1), TimestampMs(1_000_000))
        };
        let soft = coordinator.on_loaded(&mut env);
        Self { coordinator, soft, env, lsn: Lsn(20), completed: Vec::new() }
    }

    fn decide(&mut self, input: Input) -> Decision<TransactionCoordinator> {
        let decision = self.coordinator.decide(&mut self.soft, &mut self.env, (), input);
        self.replay(&decision.records);
        assert!(decision.effects.len() <= 1, "a decision ends at most one transaction");
        self.completed.extend(decision.effects.iter().cloned());
        decision
    }

    fn replay(&mut self, records: &[Record]) {
        self.coordinator.arm_started(&mut self.soft, &self.env, records);
        if !records.is_empty() {
            self.lsn = self.lsn.next();
        }
        for record in records {
            self.coordinator.replay(self.lsn, record);
        }
    }

    /// Sends a request and asserts that the response can be encoded in the same version.
    fn call<R>(&mut self, version: i16, request: R, input: impl FnOnce(RequestContext<R>) -> Input) -> Response {
        let context = RequestContext {
            to: ReplyTo(1),
            version,
            client_id: Arc::from(""),
            client_host: Arc::from("/127.0.0.1"),
            authorizer: Authorizer::default(),
            connection: None,
            principal: None,
            may_reset_offsets: false,
            request,
        };
        let mut decision = self.decide(input(context));
        let Some((ReplyTo(1), response)) = decision.replies.pop() else { panic!("{decision:?}") };
        let response = response.into_inner();
        response.encode(version, 1).unwrap();
        response
    }

    /// Simulates a restart by rebuilding the soft state from the hard state.
    fn restart(&mut self) {
        self.soft = self.coordinator.on_loaded(&mut self.env);
    }

    /// Advances the clock and fires the timers that are due.
    fn advance_ms(&mut self, ms: i64) {
        let end = self.env.now.plus_ms(ms);
        while let Some(deadline) = TransactionCoordinator::next_deadline(&self.soft).filter(|deadline| *deadline <= end)
        {
            self.env.now = self.env.now.max(deadline);
            let Some(input) = TransactionCoordinator::pop_due(&mut self.soft, self.env.now) else { break };
            self.decide(input);
        }
        self.env.now = end;
    }

    /// Sends `InitProducerId` and returns the error code, producer id and epoch.
    fn init_with(&mut self, request: InitProducerIdRequest) -> (i16, i64, i16) {
        let Response::InitProducerId(response) = self.call(5, request, Input::InitProducerId) else { unreachable!() };
        (response.error_code, response.producer_id, response.producer_epoch)
    }

    /// Initializes a new producer for this transactional id, without a previous producer id or epoch.
    fn init(&mut self, id: &str) -> (i16, i64, i16) {
        self.init_with(message!(InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: 60_000,
        }))
    }

    /// Requests an epoch bump for an existing producer.
    fn bump_epoch(&mut self, id: &str, (producer_id, producer_epoch): (i64, i16)) -> (i16, i64, i16) {
        self.init_with(message!(InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: 60_000,
            producer_id: producer_id,
            producer_epoch: producer_epoch,
        }))
    }

    /// Verifies a transactional write to `partition`, and replays the records that add the partition.
    fn write_with(
        &mut self,
        id: &str,
        producer: (i64, i16),
        partition: TopicPartition,
        if_not_added: IfNotAdded,
    ) -> ErrorCode {
        let write = TxnWrite {
            transactional_id: TransactionalId::from(id),
            producer_id: ProducerId(producer.0),
            producer_epoch: ProducerEpoch(producer.1),
            if_not_added,
        };
        match self.coordinator.verify_write(&self.env, &write, partition) {
            Ok(records) => {
                self.replay(&records);
                ErrorCode::None
            }
            Err(error) => error,
        }
    }

    fn write(&mut self, id: &str, producer: (i64, i16), partition: i32) -> ErrorCode {
        self.write_with(id, producer, words(partition), IfNotAdded::Add)
    }

    /// Sends `EndTxn` and returns the error code, producer id and epoch.
    fn end(&mut self, version: i16, id: &str, producer: (i64, i16), committed: bool) -> (i16, i64, i16) {
        let request = message!(EndTxnRequest {
            transactional_id: id.into(),
            producer_id: producer.0,
            producer_epoch: producer.1,
            committed: committed,
        });
        let Response::EndTxn(response) = self.call(version, request, Input::EndTxn) else { unreachable!() };
        (response.error_code, response.producer_id, response.producer_epoch)
    }

    fn state(&self, id: &str) -> State {
        self.coordinator.transactions[id].state
    }
}
