//! Tests for transactional offset commits. Expected responses were observed on Kafka 4.4.0.

use streamkeeper_base::types::{ErrorCode, ProducerId};
use streamkeeper_protocol::messages::TxnOffsetCommitRequest;
use streamkeeper_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use streamkeeper_protocol::{Request, Response, message, wire_uuid};

use crate::coordinator::Input;
use crate::coordinator::offsets::testing::{
    Fixture, commit_request, delete_request, fetch_request, round_trip, show_fetch,
};

impl Fixture {
    fn txn_request(
        &self,
        version: i16,
        group: &str,
        producer: i64,
        offsets: &[(&str, i32, i64)],
    ) -> TxnOffsetCommitRequest {
        let topics = offsets.iter().map(|(topic, partition, offset)| {
            let partition =
                message!(TxnOffsetCommitRequestPartition { partition_index: *partition, committed_offset: *offset });
            let (name, id) =
                if version >= 6 { ("", self.id_of(topic)) } else { (*topic, streamkeeper_base::types::TopicId::ZERO) };
            message!(TxnOffsetCommitRequestTopic {
                name: name.into(),
                topic_id: wire_uuid(id),
                partitions: vec![partition]
            })
        });
        message!(TxnOffsetCommitRequest {
            transactional_id: "t".into(),
            group_id: group.into(),
            producer_id: producer,
            topics: topics.collect(),
        })
    }

    /// Sends the request and returns each partition's error code.
    fn send(&mut self, version: i16, request: TxnOffsetCommitRequest, txn_error: Option<ErrorCode>) -> Vec<i16> {
        let Request::TxnOffsetCommit(request) = round_trip(version, &request.into()) else { unreachable!() };
        let response = self.call(version, *request, |context| Input::TxnOffsetCommit(context, txn_error));
        let Response::TxnOffsetCommit(body) = response else { unreachable!() };
        let partitions = body.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.map(|partition| partition.error_code).collect()
    }

    /// Commits offsets in the producer's open transaction.
    fn txn_commit(&mut self, group: &str, producer: i64, offsets: &[(&str, i32, i64)]) {
        let request = self.txn_request(5, group, producer, offsets);
        assert!(self.send(5, request, None).iter().all(|error| *error == 0));
    }

    /// Commits or aborts the producer's transaction.
    fn end_txn(&mut self, producer: i64, is_commit: bool) {
        let image = self.harness.env.image.clone();
        let records = self.coordinator().end_transaction(&image, ProducerId(producer), is_commit);
        self.harness.write_all(&records);
        self.harness.check();
    }

    /// Fetches partition 0 of topic `a` with `require_stable`.
    fn fetch_stable(&mut self, group: &str) -> String {
        let request = message!(streamkeeper_protocol::messages::OffsetFetchRequest {
            require_stable: true,
            groups: fetch_request(&[(group, Some(&[("a", 0)]))]).groups,
        });
        show_fetch(&self.fetch(9, request))
    }
}

const NO_OFFSET: &str = "a 0 = -1 @ -1 \"\"\n";
const UNSTABLE: &str = "a 0 = -1 @ -1 \"\" UNSTABLE_OFFSET_COMMIT\n";

#[test]
fn offsets_in_a_transaction_count_as_commits_once() {
    let mut fixture = Fixture::new(&[("a", 2)]);
    fixture.txn_commit("g", 7, &[("a", 0, 5), ("a", 1, 5)]);
    fixture.end_txn(7, true);
    assert_eq!(fixture.harness.soft.meters().offset_commits, 2);
}

#[test]
fn offsets_are_unstable_until_transaction_commits_or_aborts() {
    let mut fixture = Fixture::new(&[("a", 2)]);
    fixture.txn_commit("g", 7, &[("a", 0, 5)]);
    assert_eq!((fixture.fetch_stable("g"), fixture.fetch_all("g")), (UNSTABLE.to_owned(), String::new()));
    fixture.end_txn(7, true);
    assert_eq!(fixture.fetch_stable("g"), "a 0 = 5 @ -1 \"\"\n");
    fixture.txn_commit("g", 7, &[("a", 0, 9)]);
    assert_eq!(
        (fixture.fetch_stable("g"), fixture.fetch_all("g")),
        (UNSTABLE.to_owned(), "a 0 = 5 @ -1 \"\"\n".to_owned())
    );
    fixture.end_txn(7, false);
    assert_eq!(fixture.fetch_stable("g"), "a 0 = 5 @ -1 \"\"\n");
}

#[test]
fn latest_sent_offset_wins_regardless_of_transaction_end_order() {
    let mut fixture = Fixture::new(&[("a", 1)]);
    fixture.txn_commit("g", 7, &[("a", 0, 10)]);
    fixture.commit_ok("g", &[("a", 0, 99)]);
    assert_eq!(fixture.fetch_stable("g"), UNSTABLE);
    fixture.end_txn(7, true);
    assert_eq!(fixture.fetch_all("g"), "a 0 = 99 @ -1 \"\"\n");

    fixture.txn_commit("g", 7, &[("a", 0, 11)]);
    fixture.txn_commit("g", 8, &[("a", 0, 12)]);
    fixture.harness.restart();
    fixture.end_txn(7, true);
    assert_eq!(fixture.fetch_all("g"), "a 0 = 11 @ -1 \"\"\n");
    fixture.end_txn(8, true);
    assert_eq!(fixture.fetch_all("g"), "a 0 = 12 @ -1 \"\"\n", "offset 12 was sent after offset 11, so it wins");
    fixture.txn_commit("g", 7, &[("a", 0, 13)]);
    fixture.txn_commit("g", 8, &[("a", 0, 14)]);
    fixture.end_txn(8, true);
    fixture.end_txn(7, true);
    assert_eq!(fixture.fetch_all("g"), "a 0 = 14 @ -1 \"\"\n");
}

#[test]
fn last_offset_sent_in_a_transaction_wins() {
    let mut fixture = Fixture::new(&[("a", 1)]);
    fixture.txn_commit("g", 7, &[("a", 0, 5)]);
    fixture.commit_ok("g", &[("a", 0, 6)]);
    fixture.txn_commit("g", 7, &[("a", 0, 4)]);
    fixture.end_txn(7, true);
    assert_eq!(fixture.fetch_all("g"), "a 0 = 4 @ -1 \"\"\n");
}

#[test]
fn transaction_commit_does_not_restore_deleted_offsets() {
    let mut fixture = Fixture::new(&[("a", 1), ("b", 1)]);
    fixture.txn_commit("g", 7, &[("a", 0, 5), ("b", 0, 6)]);
    fixture.delete(delete_request("g", &[("a", 0)]));
    assert_eq!(fixture.fetch_stable("g"), NO_OFFSET);
    fixture.recreate_topic("b", 1);
    fixture.end_txn(7, true);
    assert_eq!(fixture.fetch_all("g"), "");
    assert!(!fixture.has_group("g"));
}

#[test]
fn group_with_only_pending_offsets_exists_and_can_be_deleted() {
    let mut fixture = Fixture::new(&[("a", 1)]);
    fixture.txn_commit("g", 7, &[("a", 0, 5)]);
    assert!(fixture.has_group("g"));
    fixture.harness.write_all(&[crate::coordinator::Record::GroupDeleted { group: "g".into() }]);
    fixture.end_txn(7, true);
    assert!(!fixture.has_group("g"));
    fixture.txn_commit("h", 7, &[("a", 0, 5)]);
    fixture.end_txn(7, false);
    assert!(!fixture.has_group("h"), "the abort must remove the group");
}

#[test]
fn pending_offset_prevents_expiration_of_committed_offset() {
    let mut fixture = Fixture::new(&[("a", 1)]);
    fixture.commit_ok("g", &[("a", 0, 5)]);
    fixture.txn_commit("g", 7, &[("a", 0, 6)]);
    fixture.advance(30 * crate::coordinator::offsets::testing::DAY);
    assert_eq!(fixture.fetch_all("g"), "a 0 = 5 @ -1 \"\"\n");
}

#[test]
fn invalid_transactional_commits_are_rejected() {
    let mut fixture = Fixture::new(&[("a", 1)]);
    let commit = |f: &mut Fixture, version, group: &str, epoch, txn_error| {
        let mut request = f.txn_request(version, group, 7, &[("a", 0, 5), ("a", 3, 5)]);
        request.generation_id_or_member_epoch = epoch;
        f.send(version, request, txn_error)
    };
    assert_eq!(
        commit(&mut fixture, 5, "", -1, None),
        [ErrorCode::InvalidGroupId.code(), ErrorCode::UnknownTopicOrPartition.code()]
    );
    assert_eq!(
        commit(&mut fixture, 5, "g", -1, Some(ErrorCode::InvalidTxnState)),
        [ErrorCode::InvalidTxnState.code(), ErrorCode::UnknownTopicOrPartition.code()]
    );
    assert_eq!(
        commit(&mut fixture, 5, "g", 3, None),
        [ErrorCode::IllegalGeneration.code(), ErrorCode::UnknownTopicOrPartition.code()]
    );
    assert_eq!(
        commit(&mut fixture, 6, "g", 3, None),
        [ErrorCode::GroupIdNotFound.code(), ErrorCode::UnknownTopicOrPartition.code()]
    );
    assert!(!fixture.has_group("g"));
    fixture.commit(9, commit_request("g", &[("a", 0, 1)]));
    assert_eq!(
        commit(&mut fixture, 6, "g", 3, None),
        [ErrorCode::UnknownMemberId.code(), ErrorCode::UnknownTopicOrPartition.code()]
    );
    assert_eq!(commit(&mut fixture, 6, "g", -1, None), [0, ErrorCode::UnknownTopicOrPartition.code()]);
}

#[test]
fn pending_offsets_of_a_transaction_must_fit_one_journal_entry() {
    let mut fixture = Fixture::new(&[("a", 100_000)]);
    let offsets: Vec<_> = (0..50_000).map(|partition| ("a", partition, 1)).collect();
    // A resent offset replaces the pending one, so it does not accumulate.
    for (group, error) in
        [("g1", 0), ("g1", 0), ("g1", 0), ("g2", 0), ("g3", ErrorCode::InvalidCommitOffsetSize.code())]
    {
        let request = fixture.txn_request(5, group, 7, &offsets);
        let errors = fixture.send(5, request, None);
        assert!(errors.iter().all(|code| *code == error), "{group}: {:?}", errors.first());
    }
    fixture.end_txn(7, false);
    fixture.txn_commit("g3", 7, &offsets);
}
