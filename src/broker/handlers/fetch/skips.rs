//! Leaves skipped records out of a group's fetches, as compaction would. Kafka has no counterpart.
//!
//! A fetch names no group, and any reader can share the client id and the host of a member. So only one connection counts as
//! that of the partition's owner: the first with these that reads from the group's offset. One that reads from a later offset
//! counts if it has had no rival for [`RIVAL_WAIT`]. In doubt, a reader gets the record.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use streamkeeper_base::types::holds::{Holds, SkippedRecord};
use streamkeeper_base::types::{ErrorCode, GroupId, MemberId, Offset, TopicPartition};
use streamkeeper_batch::{BatchError, RecordShapes, retain, split};
use streamkeeper_node::Call;
use streamkeeper_platform::budget::Budget;
use tokio::time::Instant;

use super::partition::Partition;
use super::read::PartitionResult;
use crate::context::Context;
use crate::recent_fetches::Fetcher;

/// The time that a member has from its assignment to its first fetch.
const RIVAL_WAIT: Duration = Duration::from_secs(3);

/// The connection on which each member reads a partition with a skipped record.
#[derive(Debug, Default)]
pub(crate) struct SkippingReaders(Mutex<BTreeMap<(GroupId, TopicPartition, MemberId), Readers>>);

#[derive(Debug)]
struct Readers {
    owner: Option<Weak<Fetcher>>,
    /// The connections that may be the owner's. They wait until `decided_at`.
    rivals: Vec<Weak<Fetcher>>,
    decided_at: Instant,
}

impl Readers {
    fn is_current(&self, now: Instant) -> bool {
        self.owner.as_ref().map_or(now < self.decided_at + RIVAL_WAIT, |owner| owner.strong_count() > 0)
    }

    fn is_owner(&mut self, this: &Weak<Fetcher>, is_certain: bool) -> bool {
        self.rivals.retain(|rival| rival.strong_count() > 0 && !rival.ptr_eq(this));
        if is_certain || self.rivals.is_empty() && Instant::now() >= self.decided_at {
            self.owner.get_or_insert_with(|| this.clone());
        }
        self.rivals.push(this.clone());
        self.owner.as_ref().is_some_and(|owner| owner.ptr_eq(this))
    }
}

/// Removes the skipped records from `results`. Returns whether a partition must be read again, from a later offset.
pub(super) async fn apply(
    context: &Context,
    partitions: &mut Arc<[Partition]>,
    results: &mut [PartitionResult],
) -> bool {
    let image = context.handle().image();
    let mut must_read_again = false;
    for group_id in image.skipping_groups.iter() {
        let holds = Holds::of(&image, group_id, context.handle().wall());
        for (index, result) in results.iter_mut().enumerate() {
            let (Some(Partition { log: Ok(log), params, .. }), PartitionResult::Records(_, bytes, _, offset_count)) =
                (partitions.get(index), &mut *result)
            else {
                continue;
            };
            let (partition, from) = (log.partition(), params.fetch_offset);
            let is_ahead = |skip: &&SkippedRecord| skip.is_in(partition) && skip.offset >= from.0;
            let skipped: Vec<i64> = holds.skips().filter(is_ahead).map(|skip| skip.offset).collect();
            if skipped.is_empty() || bytes.is_empty() || !is_owner(context, group_id, partition, from).await {
                continue;
            }

            let (batches, memory) = (bytes.clone(), context.handle().memory().clone());
            match context.shared.read_pool.run(move || without(&batches, from, &skipped, &memory)).await {
                // Some clients go back to the start or spin if they get a batch without new records.
                Some(Ok(kept)) if kept.is_empty() && *offset_count > 0 => {
                    let advanced = Arc::make_mut(partitions).get_mut(index).expect("each result has its partition");
                    advanced.params.fetch_offset = Offset(from.0 + *offset_count);
                    (*bytes, must_read_again) = (kept, true);
                }
                Some(Ok(kept)) => *bytes = kept,
                // Clients retry after this error.
                Some(Err(_)) | None => *result = PartitionResult::Failed(ErrorCode::KafkaStorageError),
            }
        }
    }
    must_read_again
}

/// Whether this connection reads the partition for the group.
async fn is_owner(context: &Context, group_id: &GroupId, partition: TopicPartition, from: Offset) -> bool {
    let Ok(Some(group)) = context.handle().call(|to| Call::explain(to, group_id.clone())).await else { return false };
    let image = context.handle().image();
    let Some(topic) = image.topic_name(partition.topic_id) else { return false };
    let owner = group.members.iter().find(|member| member.owns(topic, partition.partition));
    let Some(owner) = owner.filter(|owner| owner.is_client(&context.client_id, &context.client_host)) else {
        return false;
    };
    let mut positions = group.stats.positions();
    let position = positions.find(|(topic, it)| topic.id == partition.topic_id && it.partition == partition.partition);

    let committed = position.and_then(|(_, it)| it.offset);
    let is_connected = !group.stats.findings.disconnected_members.first.iter().any(|id| **id == *owner.id);

    let (key, this) = ((group_id.clone(), partition, owner.id.clone()), Arc::downgrade(&context.fetcher));
    let decided_at = {
        let (mut all, now) = (context.shared.skipping_readers.0.lock(), Instant::now());
        all.retain(|(group_id, ..), readers| readers.is_current(now) && image.skipping_groups.contains(group_id));
        if let Some(owner) = all.get(&key).and_then(|readers| readers.owner.as_ref()) {
            return owner.ptr_eq(&this);
        }
        if !is_connected || Some(from.0) < committed {
            return false;
        }
        let new = Readers { owner: None, rivals: Vec::new(), decided_at: now + RIVAL_WAIT };
        let readers = all.entry(key.clone()).or_insert(new);
        if readers.is_owner(&this, Some(from.0) == committed) {
            return true;
        }
        readers.decided_at
    };
    tokio::time::sleep_until(decided_at).await;
    context.shared.skipping_readers.0.lock().get_mut(&key).is_some_and(|readers| readers.is_owner(&this, false))
}

/// The whole batches of a read, without the skipped records and without a batch that has no other record from `from` on.
fn without(batches: &[u8], from: Offset, skipped: &[i64], memory: &Budget) -> Result<Bytes, BatchError> {
    let mut kept = Vec::with_capacity(batches.len());
    for batch in split(batches) {
        let (header, batch) = match batch {
            // kafka-go reads the records of a partial batch.
            Err(BatchError::Truncated) => break,
            batch => batch?,
        };
        let has_skipped = skipped.iter().any(|offset| (header.base_offset.0..header.next_offset().0).contains(offset));
        if !has_skipped || header.attributes.is_control() {
            kept.extend_from_slice(batch);
            continue;
        }
        let mut is_kept = Vec::new();
        for record in RecordShapes::new(&header, batch, usize::MAX, usize::MAX)? {
            let offset = header.base_offset.0 + i64::from(record?.offset_delta);
            is_kept.push(offset >= from.0 && !skipped.contains(&offset));
        }
        if is_kept.contains(&true) {
            kept.extend(retain(&header, batch, &|index| is_kept.get(index as usize) == Some(&true), None, memory)?);
        }
    }
    Ok(kept.into())
}
