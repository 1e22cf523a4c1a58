//! The producer of an exactly-once streams member. Its transactions hold one offset, and stay open for a while. They
//! are always aborted, so the oracle for the group's offsets rejects that offset if it ever becomes visible.

use streamkeeper_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use streamkeeper_protocol::messages::{EndTxnRequest, InitProducerIdRequest, TxnOffsetCommitRequest};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::transactions;

use super::actor::{SimContext, SimRequest, context};
use super::commits::CommitContext;
use crate::Input;

/// The default of Kafka Streams.
const TIMEOUT_MS: i32 = 10_000;

/// The producer's next request. Its transactional id is the member id.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum MemberTxn {
    #[default]
    InitProducerId,
    TxnOffsetCommit(i64, i16),
    Abort(i64, i16),
}

impl MemberTxn {
    /// Returns the next request, if one is due. Without its response, the producer starts over.
    pub(super) fn next_request(self, member: &CommitContext, ctx: &mut SimContext) -> Option<SimRequest> {
        let id = &*member.member_id;
        match self {
            Self::Abort(producer_id, epoch) if ctx.faults_stopped || ctx.is_one_in(3) => {
                let request = message!(EndTxnRequest {
                    transactional_id: id.into(),
                    producer_id: producer_id,
                    producer_epoch: epoch,
                    committed: false,
                });
                let input = move |to| transactions::Input::EndTxn(context(to, 5, request.clone()));
                Some(SimRequest::new(move |to| Input::Transactions(input(to))))
            }
            Self::InitProducerId if !ctx.faults_stopped => {
                let request = message!(InitProducerIdRequest {
                    transactional_id: Some(id.into()),
                    transaction_timeout_ms: TIMEOUT_MS,
                });
                let input = move |to| transactions::Input::InitProducerId(context(to, 5, request.clone()));
                Some(SimRequest::new(move |to| Input::Transactions(input(to))))
            }
            Self::TxnOffsetCommit(producer_id, epoch) if !ctx.faults_stopped => {
                let owned = member.partitions.first()?;
                let name = &*ctx.image.topic_by_id(owned.topic_id)?.name;
                let partition =
                    message!(TxnOffsetCommitRequestPartition { partition_index: owned.partition, committed_offset: 0 });
                let request = message!(TxnOffsetCommitRequest {
                    transactional_id: id.into(),
                    group_id: (&*member.group).into(),
                    producer_id: producer_id,
                    producer_epoch: epoch,
                    generation_id_or_member_epoch: member.epoch,
                    member_id: id.into(),
                    topics: vec![message!(TxnOffsetCommitRequestTopic {
                        name: name.into(),
                        partitions: vec![partition]
                    })],
                });
                Some(SimRequest::new(move |to| Input::TxnOffsetCommit(context(to, 5, request.clone()))))
            }
            _ => None,
        }
    }

    /// The step after this one. `None` stands for a lost response.
    pub(super) fn after(self, response: Option<Response>) -> Self {
        match (self, response) {
            (Self::InitProducerId, Some(Response::InitProducerId(response))) => {
                assert_eq!(response.error_code, 0);
                Self::TxnOffsetCommit(response.producer_id, response.producer_epoch)
            }
            (Self::TxnOffsetCommit(producer_id, epoch), Some(_)) => Self::Abort(producer_id, epoch),
            (Self::Abort(..), Some(Response::EndTxn(response))) if response.error_code == 0 => {
                Self::TxnOffsetCommit(response.producer_id, response.producer_epoch)
            }
            _ => Self::InitProducerId,
        }
    }
}
