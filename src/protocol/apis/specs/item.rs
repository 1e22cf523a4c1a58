//! The items of a request, as an injected fault selects them.

use kafka_wire_core::Uuid;
use streamkeeper_base::types::TopicId;

use crate::topic_id;

/// A field of [`Item`] by which a fault can select.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum ItemKey {
    Topic,
    Partition,
    Group,
    TransactionalId,
}

/// The smallest part of a request that can fail on its own.
#[derive(Clone, Copy, Debug, Default)]
#[doc(hidden)]
pub struct Item<'a> {
    /// Empty if the request identifies the topic only by its id.
    pub topic: Option<&'a str>,
    /// Set for the APIs that have topic ids. Zero if the request identifies the topic only by its name.
    pub topic_id: Option<TopicId>,
    pub partition: Option<i32>,
    pub group_id: Option<&'a str>,
    pub transactional_id: Option<&'a str>,
}

/// Decides whether an item stays in its request.
pub(crate) type Keep<'a> = dyn FnMut(Item<'_>) -> bool + 'a;

impl<'a> Item<'a> {
    pub(super) fn of_topic(name: &'a str) -> Self {
        Self { topic: Some(name), ..Self::default() }
    }

    pub(super) fn of_topic_name_or_id(name: Option<&'a str>, id: Uuid) -> Self {
        Self { topic_id: Some(topic_id(id)), ..Self::of_topic(name.unwrap_or_default()) }
    }

    pub(super) fn of_group(group: &'a str) -> Self {
        Self { group_id: Some(group), ..Self::default() }
    }

    pub(super) fn of_transaction(id: Option<&'a str>) -> Self {
        Self { transactional_id: id, ..Self::default() }
    }
}
