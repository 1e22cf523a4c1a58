//! Tests for producer id allocation.

use streamkeeper_base::types::Authorizer;

use super::*;

fn idempotent_init_request() -> InitProducerIdRequest {
    message!(InitProducerIdRequest { transactional_id: None, transaction_timeout_ms: 60_000 })
}

impl Fixture {
    fn request_id(&mut self) -> Decision<TransactionCoordinator> {
        let context = RequestContext {
            to: ReplyTo(1),
            version: 5,
            client_id: Arc::from(""),
            client_host: Arc::from(""),
            authorizer: Authorizer::default(),
            connection: None,
            principal: None,
            may_reset_offsets: false,
            request: idempotent_init_request(),
        };
        self.decide(Input::InitProducerId(context))
    }

    fn next_id(&mut self) -> i64 {
        let (error_code, id, epoch) = self.init_with(idempotent_init_request());
        assert_eq!((error_code, epoch), (0, 0));
        id
    }
}

fn reserved(reserved_below: i64) -> Record {
    Record::ProducerIds { value: ProducerIdsValue { reserved_below: ProducerId(reserved_below) } }
}

#[test]
fn every_idempotent_producer_gets_a_unique_id() {
    let mut fixture = Fixture::new();
    let ids: Vec<i64> = (0..2500).map(|_| fixture.next_id()).collect();
    assert_eq!(ids, (0..2500).collect::<Vec<_>>());
}

#[test]
fn one_record_reserves_1000_ids_and_responses_depend_on_it() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.request_id().records, [reserved(1000)]);
    for _ in 1..1000 {
        let decision = fixture.request_id();
        assert_eq!((decision.records.len(), decision.required_lsn), (0, Lsn(21)));
    }
    assert_eq!(fixture.request_id().records, [reserved(2000)]);
}

#[test]
fn ids_are_not_reused_after_restart_or_panic() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.next_id(), 0);
    assert_eq!(fixture.next_id(), 1);
    fixture.restart();
    assert_eq!(fixture.next_id(), 1000);
    fixture.coordinator.reset(&mut fixture.soft, &mut fixture.env, ());
    assert_eq!(fixture.next_id(), 2000);
    assert_eq!(fixture.next_id(), 2001);
}

#[test]
fn producer_id_and_epoch_must_be_set_together() {
    let mut fixture = Fixture::new();
    let with_producer = |producer_id, producer_epoch| {
        message!(InitProducerIdRequest {
            transactional_id: None,
            producer_id: producer_id,
            producer_epoch: producer_epoch
        })
    };
    assert_eq!(fixture.init_with(with_producer(5, -1)), (ErrorCode::InvalidRequest.code(), -1, -1));
    assert_eq!(fixture.init_with(with_producer(-1, 3)), (ErrorCode::InvalidRequest.code(), -1, -1));
    assert_eq!(fixture.init_with(with_producer(5, 3)), (0, 0, 0), "the producer gets a new id, not the one it sent");
    assert_eq!(fixture.init_with(with_producer(-5, -7)), (0, 1, 0));
    assert_eq!(fixture.init_with(with_producer(-1, -1)), (0, 2, 0));
}

#[test]
fn timeout_is_ignored_without_transactional_id() {
    let mut fixture = Fixture::new();
    for timeout_ms in [0, -1, i32::MAX] {
        let request = message!(InitProducerIdRequest { transactional_id: None, transaction_timeout_ms: timeout_ms });
        assert_eq!(fixture.init_with(request).0, 0);
    }
}

#[test]
fn allocation_fails_before_ids_overflow() {
    let mut coordinator = TransactionCoordinator::default();
    coordinator.replay(Lsn(1), &reserved(i64::MAX - 5));
    let mut fixture = Fixture::with_coordinator(coordinator);
    assert_eq!(fixture.init_with(idempotent_init_request()), (-1, -1, -1));
    assert_eq!(fixture.init("t"), (-1, -1, -1));
}

#[test]
fn reserved_bound_never_decreases() {
    let mut coordinator = TransactionCoordinator::default();
    for reserved_below in [3000, 2000, i64::MIN] {
        coordinator.replay(Lsn(1), &reserved(reserved_below));
    }
    assert_eq!(Fixture::with_coordinator(coordinator).next_id(), 3000);
}
