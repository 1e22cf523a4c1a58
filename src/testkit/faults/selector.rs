//! Selects the items of a request that a fault affects, by topic, partition, group and transactional id.

use serde::Serialize;
use streamkeeper_base::types::MetadataImage;
use streamkeeper_base::types::printable::{EXCERPT_BYTES_MAX, abbreviated};
use streamkeeper_protocol::apis::{Item, ItemKey};
use streamkeeper_protocol::messages::MetadataRequest;
use streamkeeper_protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper_protocol::{ApiKey, Request, StrBytes, message};

use crate::faults::context::Context;

/// The keys by which a fault can select, with their names in error messages.
const KEYS: [(ItemKey, &str); 4] = [
    (ItemKey::Topic, "topic"),
    (ItemKey::Partition, "partition"),
    (ItemKey::Group, "group"),
    (ItemKey::TransactionalId, "transactional_id"),
];

/// The values that an item of a request must have. An empty selector matches every request as a whole.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Selector {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) topic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) partition: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) transactional_id: Option<String>,
}

/// A request that matches only in part, as two requests.
pub(super) struct Split {
    pub(super) selected: Request,
    /// The other items. For a Fetch, or a Metadata request for all topics, this is the whole request, because such a
    /// request can cover items without naming them.
    pub(super) rest: Request,
}

impl Selector {
    /// Returns the reason if the selector can match no request of this API.
    pub(super) fn check(&self, api: ApiKey) -> Result<(), String> {
        for (key, name) in KEYS {
            if self.selects_by(key) && !api.item_keys().contains(&key) {
                let supported = supported_keys(api);
                return Err(format!("a {} fault cannot select by {name} (supported: {supported})", api.name()));
            }
        }
        if api == ApiKey::FindCoordinator && self.group.is_some() && self.transactional_id.is_some() {
            return Err("a FindCoordinator fault can select by group or by transactional_id, but not both".to_owned());
        }
        match self.partition {
            Some(_) if self.topic.is_none() => Err("partition needs a topic".to_owned()),
            Some(partition @ ..0) => Err(format!("invalid partition {partition}: must be at least 0")),
            _ => Ok(()),
        }
    }

    /// Splits a request into the matching items and the rest. Returns `None` if the whole request matches. If no item
    /// matches, the error describes the request.
    pub(super) fn split(&self, context: &Context, request: &Request) -> Result<Option<Split>, String> {
        if *self == Self::default() {
            return Ok(None);
        }
        let image = context.handle.image();
        let listed = list_implied_items(context, &image, request);
        let has_implied_items = listed.is_some();

        let mut selected = listed.unwrap_or_else(|| request.clone());
        let mut has_match = false;
        let mut first_miss = None;
        selected.retain_items(context.version, &mut |item| {
            let item = with_topic_name(item, &image);
            let is_match = self.matches(item);
            if is_match {
                has_match = true;
            } else if first_miss.is_none() {
                first_miss = Some(describe(item));
            }
            is_match
        });
        if !has_match {
            return Err(match first_miss {
                Some(item) => format!("was for {item}"),
                None => "was empty".to_owned(),
            });
        }
        if first_miss.is_none() && !has_implied_items {
            return Ok(None);
        }

        let mut rest = request.clone();
        if let Request::Fetch(fetch) = &mut rest {
            // As in Kafka, an error ends the long poll.
            fetch.max_wait_ms = 0;
        } else if !has_implied_items {
            rest.retain_items(context.version, &mut |item| !self.matches(with_topic_name(item, &image)));
        }
        Ok(Some(Split { selected, rest }))
    }

    const fn selects_by(&self, key: ItemKey) -> bool {
        match key {
            ItemKey::Topic => self.topic.is_some(),
            ItemKey::Partition => self.partition.is_some(),
            ItemKey::Group => self.group.is_some(),
            ItemKey::TransactionalId => self.transactional_id.is_some(),
        }
    }

    fn matches(&self, item: Item<'_>) -> bool {
        self.topic.as_deref().is_none_or(|topic| item.topic == Some(topic))
            && self.partition.is_none_or(|partition| item.partition == Some(partition))
            && self.group.as_deref().is_none_or(|group| item.group_id == Some(group))
            && self.transactional_id.as_deref().is_none_or(|id| item.transactional_id == Some(id))
    }
}

/// The names of everything by which a fault of this API can select.
fn supported_keys(api: ApiKey) -> String {
    let supported = KEYS.into_iter().filter(|(key, _)| api.item_keys().contains(key));
    let mut names: Vec<&str> = supported.map(|(_, name)| name).collect();
    names.push("client_id");
    names.join(", ")
}

/// Looks up the name of an item's topic, if the request identifies the topic by its id.
pub(super) fn with_topic_name<'a>(mut item: Item<'a>, image: &'a MetadataImage) -> Item<'a> {
    if let Some(id) = item.topic_id
        && let Some(name) = image.topic_name(id)
    {
        item.topic = Some(name.as_str());
    }
    item
}

fn describe(item: Item<'_>) -> String {
    let mut parts = Vec::new();
    for (field, name) in [("transactional id", item.transactional_id), ("group", item.group_id), ("topic", item.topic)]
    {
        if let Some(name) = name {
            parts.push(format!("{field} {:?}", abbreviated(name, EXCERPT_BYTES_MAX)));
        }
    }
    if let Some(index) = item.partition {
        parts.push(format!("partition {index}"));
    }
    if parts.is_empty() { "no group or transactional id".to_owned() } else { parts.join(", ") }
}

/// Returns a request that names every item that `request` covers. A Fetch can cover unnamed partitions through its
/// session, and a Metadata request can cover all topics. Returns `None` for any other request.
fn list_implied_items(context: &Context, image: &MetadataImage, request: &Request) -> Option<Request> {
    if let Request::Fetch(request) = request {
        return Some(context.handlers.list_partitions(request).into());
    }
    if let Request::Metadata(request) = request
        && is_for_all_topics(request, context.version)
    {
        let names = image.topics.values().map(|topic| StrBytes::from(&*topic.name));
        let mut listed = request.clone();
        listed.topics = Some(names.map(|name| message!(MetadataRequestTopic { name: Some(name) })).collect());
        return Some(Request::Metadata(listed));
    }
    None
}

fn is_for_all_topics(request: &MetadataRequest, version: i16) -> bool {
    match &request.topics {
        None => true,
        Some(topics) => version == 0 && topics.is_empty(),
    }
}
