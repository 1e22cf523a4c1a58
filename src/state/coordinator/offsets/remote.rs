//! A gateway's copy of the committed offsets, which are in another cluster. Lag and the diagnoses read it.
//!
//! Only an operator's offsets are journaled, so that the next gateway can restore their [fence](super::fence).

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::holds::Holds;
use streamkeeper_base::types::{ErrorCode, GroupId, Lsn, TimestampMs, TopicName};
use streamkeeper_protocol::StrBytes;

use crate::Env;
use crate::coordinator::{Coordinator, OffsetCommitValue, Record, Soft};

/// A topic, a partition and an offset.
pub type NamedOffset = (StrBytes, i32, i64);

/// The committed offsets that were read from the other cluster.
#[derive(Debug)]
pub struct SampledOffsets {
    /// The coordinator's LSN before they were read. A later reset may be missing from them.
    pub lsn: Lsn,
    /// The wall-clock time of the previous sample. A changed offset was committed after it.
    pub changed_since: TimestampMs,
    pub groups: BTreeMap<GroupId, BTreeMap<(TopicName, i32), i64>>,
}

/// A commit that the gateway is about to forward.
#[derive(Debug)]
pub struct ForwardedOffsets {
    pub group: StrBytes,
    pub member: StrBytes,
    pub offsets: Vec<NamedOffset>,
}

impl Coordinator {
    /// Returns the records that bring the copy up to date: first those to journal, then the others.
    pub fn copy_offsets(&self, env: &Env, sampled: SampledOffsets) -> [Vec<Record>; 2] {
        let (mut journaled, mut others) = (Vec::new(), Vec::new());
        for (id, mut offsets) in sampled.groups {
            let Some(group) = self.groups.get(&id).filter(|group| group.kind.as_streams().is_some()) else { continue };
            let record =
                |(topic, partition), value| Record::OffsetCommit { group: id.clone(), topic, partition, value };
            for (topic, copies) in group.offsets.iter() {
                let is_current = env.image.topic(&topic.name).is_some_and(|image| topic.refers_to(image.id));
                for copy in copies {
                    let key = (topic.name.clone(), copy.partition);
                    if copy.received_lsn > sampled.lsn || (is_current && offsets.get(&key) == Some(&copy.offset)) {
                        offsets.remove(&key);
                    } else if copy.is_reset() {
                        journaled.push(record(key, None));
                    } else if !offsets.contains_key(&key) {
                        others.push(record(key, None));
                    }
                }
            }
            for (key, offset) in offsets {
                let Some(topic) = env.image.topic(&key.0) else { continue };
                let value = OffsetCommitValue {
                    offset,
                    leader_epoch: -1,
                    metadata: String::new(),
                    commit_timestamp: sampled.changed_since,
                    expire_timestamp: None,
                    topic_id: topic.id,
                    sent: None,
                };
                others.push(record(key, Some(value)));
            }
        }
        [journaled, others]
    }

    /// Checks that an operator may set these offsets of a running group.
    pub(in crate::coordinator) fn validate_remote_reset(
        &self,
        soft: &Soft,
        env: &Env,
        ForwardedOffsets { group, offsets, .. }: &ForwardedOffsets,
    ) -> Result<(), ErrorCode> {
        // The gateway knows only the topics of topologies, but the cluster would store the offsets of any topic.
        let holds = Holds::on_assignment(&env.image, group, env.wall());
        let is_paused = offsets.iter().all(|(topic, partition, _)| holds.pauses(topic, *partition));
        let known = offsets.iter().filter_map(|(topic, partition, _)| Some((&**env.image.topic(topic)?, *partition)));
        let members = self.members_of(group, env).filter(|_| is_paused);
        let checked = members.and_then(|members| members.check_reset(soft, env, &known.collect::<Vec<_>>()));
        checked.unwrap_or(Err(ErrorCode::UnknownMemberId))
    }

    /// Returns the offsets of a commit that would undo a reset.
    pub(in crate::coordinator) fn late_offsets(
        &self,
        soft: &mut Soft,
        env: &Env,
        ForwardedOffsets { group, member, offsets }: &ForwardedOffsets,
    ) -> BTreeSet<NamedOffset> {
        let Some(members) = self.members_of(group, env) else { return BTreeSet::new() };
        let with_id =
            |(topic, partition, offset): &NamedOffset| Some((env.image.topic(topic)?.id, *partition, *offset));
        let fenced = members.fenced(soft, member, offsets.iter().filter_map(with_id));
        let is_late = |it: &&NamedOffset| with_id(it).is_some_and(|(id, partition, _)| fenced.contains(&id, partition));
        offsets.iter().filter(is_late).cloned().collect()
    }
}
