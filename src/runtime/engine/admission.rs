//! Admission control for clients' inputs. The broker's own appends, such as dead letters, are always written.
//!
//! While the disk is nearly full, records, commits and the other inputs that grow the data are rejected.
//! Inputs that free disk space are still accepted (deletions, `DeleteRecords`, retention). So are inputs whose size is
//! bounded by the existing state: heartbeats and ending a transaction. Changes to configs and permissions are accepted
//! because an operator needs them to recover. Members can join their groups until half of the minimum is used up, so
//! that a restarted consumer can still read.

use streamkeeper_base::types::Lsn;
use streamkeeper_protocol::any_of;
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_state::coordinator::Input as Groups;
use streamkeeper_state::{ReplyTo, metadata, transactions};

use super::{Engine, Extension, OutgoingReply, Step};
use crate::{Input, Unavailable};

impl<X: Extension> Engine<X> {
    /// Returns the input if it is admitted. Otherwise fails the caller's request and returns `None`.
    pub(crate) fn admit(&mut self, input: Input<X>, caller: Option<ReplyTo>, step: &mut Step<X>) -> Option<Input<X>> {
        let Some(low_space) = self.low_disk_space else { return Some(input) };
        if !(grows_data(&input) || low_space.is_half_used && is_join(&input)) {
            return Some(input);
        }

        if let Input::Metadata(metadata::Input::CreateInternalTopics { group, topics }) = input {
            // Report the failure to the group, which passes the reason on to its members and retries the creation
            // later.
            let errors = topics.into_iter().map(|topic| (topic.name, Some(low_space.to_string())));
            let outcome = errors.collect();
            step.next.push(Input::Coordinator(Groups::InternalTopicsCreated { group, outcome }));
        }
        if let Some(to) = caller {
            let outcome = Err(Unavailable::LowDiskSpace(low_space));
            step.replies.push(OutgoingReply { to, outcome, required_lsn: Lsn(0) });
        }
        None
    }
}

fn is_join<X: Extension>(input: &Input<X>) -> bool {
    let Input::Coordinator(input) = input else { return false };
    match input {
        Groups::JoinGroup(_) | Groups::StreamsGroupJoin(_) => true,
        Groups::ConsumerGroupHeartbeat(context) => context.request.member_epoch == JOIN_EPOCH,
        Groups::ShareGroupHeartbeat(context) => context.request.member_epoch == JOIN_EPOCH,
        Groups::StreamsGroupHeartbeat(context) => context.request.member_epoch == JOIN_EPOCH,
        Groups::DraftStreamsGroupHeartbeat(context) => context.request.member_epoch == JOIN_EPOCH,
        _ => false,
    }
}

fn grows_data<X: Extension>(input: &Input<X>) -> bool {
    match input {
        Input::TxnOffsetCommit(_) => true,
        Input::Requested(_, input) => grows_data(input),
        Input::Extension(input) => X::grows_data(input),
        Input::Explain { .. }
        | Input::GroupStats { .. }
        | Input::CatchUp { .. }
        | Input::ExpireNow { .. }
        | Input::Checkpoint(_)
        | Input::AtCheckpoint(_)
        | Input::Pause(_) => false,
        Input::Transactions(input) => match input {
            // With a transactional id, the request makes the broker store that id. Without one, the producer is about
            // to write records.
            // Each added partition gets a marker, which can create its directory and first segment.
            transactions::Input::InitProducerId(_) | transactions::Input::AddPartitionsToTxn(_) => true,
            transactions::Input::AddOffsetsToTxn(_)
            | transactions::Input::EndTxn(_)
            | transactions::Input::DescribeTransactions(_)
            | transactions::Input::ListTransactions(_)
            | transactions::Input::SkipProducerIds
            | transactions::Input::FenceProducers { .. }
            | transactions::Input::Abandoned { .. }
            | transactions::Input::Expired(_) => false,
        },
        Input::Metadata(input) => match input {
            metadata::Input::CreateTopics(_)
            | metadata::Input::CreatePartitions(_)
            | metadata::Input::CreateInternalTopics { .. }
            | metadata::Input::AutoCreateTopics { .. } => true,
            // Configs must remain writable, because lowering the retention frees space.
            metadata::Input::DeleteTopics(_)
            | metadata::Input::IncrementalAlterConfigs(_)
            | metadata::Input::AlterConfigs(_)
            | metadata::Input::BeginLeaderEpoch { .. } => false,
        },
        Input::Coordinator(input) => match input {
            Groups::OffsetCommit(_) | Groups::TxnOffsetCommit(..) | Groups::AlterShareGroupOffsets(_) => true,
            any_of! { Groups:
                ConsumerGroupHeartbeat JoinGroup SyncGroup Heartbeat LeaveGroup ShareGroupHeartbeat
                DeleteShareGroupOffsets StreamsGroupHeartbeat StreamsGroupJoin StreamsGroupTopologyDescriptionUpdate
                DraftStreamsGroupHeartbeat StreamsGroupInitialize OffsetFetch OffsetDelete Describe ListGroups
                DeleteGroups Expired InternalTopicsCreated AssignmentComputed ResetSessions RegexScan TopicsDeleted JoinAbandoned
                Connection
            } => false,
        },
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use streamkeeper_base::types::{Rng, TimestampMs};
    use streamkeeper_state::Env;

    use super::*;
    use crate::disk_space::LowDiskSpace;
    use crate::standalone::Standalone;

    #[test]
    fn streams_group_receives_the_reason_its_internal_topics_were_not_created() {
        let mut engine = Engine::<Standalone>::new(Env::new(Arc::default(), Rng::from_seed(1), TimestampMs(0)));
        engine.set_low_disk_space(Some(LowDiskSpace { usable_bytes: 0, floor_bytes: 1 << 20, is_half_used: false }));
        let topic = metadata::TopicSpec {
            name: "app-changelog".into(),
            partition_count: 1,
            replication_factor: -1,
            configs: Vec::new(),
        };
        let create = metadata::Input::CreateInternalTopics { group: "app".into(), topics: vec![topic] };
        let step = engine.step(Input::Metadata(create), None);
        assert!(step.entry.is_none());
        let [Input::Coordinator(Groups::InternalTopicsCreated { outcome, .. })] = &step.next[..] else {
            panic!("{step:?}")
        };
        let text = "the disk is nearly full: 0 MiB are free and 1 MiB must stay free (disk.free.min.bytes)";
        assert_eq!(*outcome, [("app-changelog".into(), Some(text.to_owned()))]);
    }
}
