//! Appends committed offsets and classic groups to `__consumer_offsets` while the topic has readers.
//!
//! Each read renews a *subscription*, which is soft state. During a subscription, each coordinator change is appended
//! to the topic in the same journal entry. A change is skipped if there is no subscription or if it is too large. The
//! skipped changes form a *gap*. `maintenance/offsets_topic.rs` closes the gap before the next read is served.
//!
//! Every record states what is true at its own LSN, so changes and catch-up pages can be interleaved in any order.

mod format;
pub(crate) mod page;

use streamkeeper_base::types::topic_names::OFFSETS_TOPIC;
use streamkeeper_base::types::{Lsn, TimestampMs, TopicId, TopicPartition};
use streamkeeper_batch::{BatchBuilder, BatchHeader, BatchMeta, NewRecord};
use streamkeeper_cluster::partitions;
use streamkeeper_state::{ReplyTo, StateMachine, coordinator};
use streamkeeper_storage::journal::Item;

use self::page::{Cursor, Page, SeenKeys};
use super::appends::replay_partitions;
use super::{Engine, Step};
use crate::{ClusterReply, Reply};

/// How long a subscription lasts after a read.
const SUBSCRIPTION_MS: i64 = 5 * 60 * 1000;

/// A step of bringing the topic up to date.
#[derive(Debug)]
pub enum Input {
    /// Starts or renews the subscription. Replies with [`Output::Gap`].
    Subscribe,
    /// Appends a tombstone to `partition` for each deleted key in `keys`. Replies with [`Output::Appended`].
    AppendTombstones { partition: i32, keys: SeenKeys },
    /// Appends one page of the groups that last changed at or after `since`. Replies with [`Output::Appended`].
    AppendState { since: Lsn, cursor: Option<Cursor> },
}

/// The reply to an [`Input`].
#[derive(Debug)]
pub enum Output {
    /// The gap that has opened since the last such reply, if any. Closing it is now up to the caller.
    Gap(Option<Gap>),
    /// Where the next page of the state begins, if there is one.
    Appended(Option<Cursor>),
}

/// The changes that the topic may lack.
#[derive(Clone, Copy, Debug)]
pub struct Gap {
    /// The LSN of the first skipped change.
    pub(crate) since: Lsn,
    pub(crate) has_deletions: bool,
}

impl Gap {
    /// The gap that covers both this one and `other`.
    pub(crate) fn merge(self, other: Option<Self>) -> Self {
        let other = other.unwrap_or(self);
        Self { since: self.since.min(other.since), has_deletions: self.has_deletions || other.has_deletions }
    }
}

/// Exists once the topic has been read since startup.
#[derive(Debug)]
pub(crate) struct Subscription {
    /// The topic's id and partition count when the subscription began. If either has changed at the next read, a
    /// new subscription begins.
    topic: (TopicId, i32),
    expires: TimestampMs,
    gap: Option<Gap>,
}

pub(super) fn step_offsets_topic(engine: &mut Engine, to: ReplyTo, input: Input, step: &mut Step) {
    let mut page = offsets_topic_page(engine);
    let mut next = None;
    match (input, &mut page) {
        (Input::Subscribe, _) => return subscribe(engine, to, step),
        (Input::AppendTombstones { partition, keys }, Some(page)) => {
            page.add_missed_tombstones(&engine.coordinator.hard, partition, keys);
        }
        (Input::AppendState { since, cursor }, Some(page)) => {
            next = page.add_state(&engine.coordinator.hard, since, cursor.as_ref());
        }
        // The topic has been deleted.
        (_, None) => {}
    }

    let mut items = Vec::new();
    if let Some(page) = page {
        append_page(engine, page, &mut items);
    }
    engine.finish(
        items,
        engine.last_lsn,
        vec![(to, Output::Appended(next))],
        |reply| Reply::Extension(ClusterReply::OffsetsTopic(reply)),
        step,
    );
}

fn subscribe(engine: &mut Engine, to: ReplyTo, step: &mut Step) {
    let expires = engine.env.now.plus_ms(SUBSCRIPTION_MS);
    let topic = engine.env.image.topic(OFFSETS_TOPIC).map(|topic| (topic.id, topic.partition_count));
    let gap = match engine.extension.offsets_subscription.take() {
        Some(previous) if Some(previous.topic) == topic => previous.gap,
        // Nothing is known about the topic's contents at first.
        _ => Some(Gap { since: Lsn(0), has_deletions: true }),
    };
    engine.extension.offsets_subscription = topic.map(|topic| Subscription { topic, expires, gap: None });

    let mut required_lsn = Lsn(0);
    if gap.is_some() {
        let decision = engine.metadata.hard.limit_offsets_topic_segments(&engine.env);
        engine.apply_metadata(decision, None, step);
        // The caller is about to read the log, and must see everything that has been appended.
        required_lsn = engine.last_lsn;
    }
    engine.finish(
        Vec::new(),
        required_lsn,
        vec![(to, Output::Gap(gap))],
        |reply| Reply::Extension(ClusterReply::OffsetsTopic(reply)),
        step,
    );
}

/// Replays `records` at the next LSN. During a subscription, also appends them to the topic and adds those appends
/// to `items`.
pub(super) fn replay_and_publish(engine: &mut Engine, records: &[coordinator::Record], items: &mut Vec<Item>) {
    let lsn = engine.last_lsn.next();
    let is_subscribed =
        engine.extension.offsets_subscription.as_ref().is_some_and(|current| engine.env.now < current.expires);
    let mut page = if is_subscribed { offsets_topic_page(engine) } else { None };

    // A record is added to the page before it is replayed. If a record does not fit, the whole page is dropped.
    let mut rest = records;
    while let Some(current) = &mut page
        && let Some(record) = rest.split_off_first()
    {
        let fits = current.add_change(&engine.coordinator.hard, record);
        if !fits {
            page = None;
        }
        engine.coordinator.hard.replay(lsn, record);
    }
    engine.coordinator.hard.replay_all(lsn, rest);

    if let Some(page) = page {
        append_page(engine, page, items);
    } else if let Some(subscription) = &mut engine.extension.offsets_subscription
        && !records.is_empty()
    {
        let gap = Gap { since: lsn, has_deletions: records.iter().any(Page::is_deletion) };
        subscription.gap = Some(gap.merge(subscription.gap));
    }
}

fn offsets_topic_page(engine: &Engine) -> Option<Page> {
    let subscription = engine.extension.offsets_subscription.as_ref()?;
    let (_, partition_count) = subscription.topic;
    Some(Page::new(partition_count))
}

fn append_page(engine: &mut Engine, page: Page, items: &mut Vec<Item>) {
    let Some(Subscription { topic: (topic_id, _), .. }) = engine.extension.offsets_subscription else { return };
    for (partition, records) in page.into_batches() {
        let mut builder = BatchBuilder::new();
        for (key, value) in &records {
            let record =
                NewRecord { timestamp: engine.env.wall(), key: Some(key), value: value.as_deref(), headers: &[] };
            builder.push(&record).expect("a record that fits in a journal entry fits in a batch");
        }
        let batch = builder.build().expect("a page fits in a batch");
        let header = BatchHeader::parse(&batch).expect("a new batch has a valid header");
        // The reply can be dropped, because the append is rejected only if the topic has been deleted.
        let append = partitions::Input::Append(partitions::Append {
            to: ReplyTo(0),
            partition: TopicPartition { topic_id, partition },
            meta: BatchMeta::from(&header),
            batch: batch.freeze(),
            has_epoch_per_transaction: false,
        });
        let decision =
            engine.extension.partitions.hard.decide(&mut engine.extension.partitions.soft, &mut engine.env, (), append);
        replay_partitions(engine, decision.records, items);
    }
}
