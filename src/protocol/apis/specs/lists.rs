//! The three patterns from which a [`Spec`](super::Spec) starts.
//!
//! They are macros because each API has the same lists under other field names, in its own structs. In their
//! arguments, `a => b` means that the response's list `b` has one entry for each item of the request's list `a`.

use streamkeeper_base::types::ErrorCode;

use super::item::{Item, Keep};
use crate::{Exchange, StrBytes};

/// The spec of a request that fails as a whole, with only a top-level error code.
///
/// The arguments are the list pairs of a successful response, if it has any. Duplicate items are kept.
macro_rules! whole_request {
    ($($list_pairs:tt)*) => {
        super::Spec {
            error_response: |request, _, error| {
                let mut response = super::lists::empty_response(request);
                response.error_code = error.code();
                response
            },
            entry_bytes: super::lists::entry_bytes!($($list_pairs)*),
            normalize: |_| Ok(()),
            injection: |_, _, _| None,
            selection: super::Selection::None,
        }
    };
}
pub(super) use whole_request;

/// The spec of a request with one list, whose items fail individually.
///
/// - `failed` builds an item's entry from the item and an error code.
/// - `duplicates` is applied to the list, and removes or keeps duplicate items.
/// - `select_by` is empty if faults cannot select items. Otherwise it has an `ItemKey`, followed by a function that
///   converts a list element to an [`Item`].
macro_rules! flat_list {
    (
        $items:ident => $entries:ident,
        failed: $failed:expr,
        duplicates: $duplicates:expr,
        select_by: $select_by:tt,
    ) => {
        super::Spec {
            error_response: |request, _, error| {
                let mut response = super::lists::empty_response(request);
                response.$entries = super::lists::fail_each(&request.$items, error, $failed);
                response
            },
            entry_bytes: super::lists::entry_bytes!($items => $entries),
            normalize: |request| {
                super::lists::apply(&mut request.$items, $duplicates);
                Ok(())
            },
            injection: |_, _, _| None,
            selection: super::lists::flat_selection!($items => $entries, $select_by),
        }
    };
}
pub(super) use flat_list;

/// The selection of a [`flat_list!`].
macro_rules! flat_selection {
    ($items:ident => $entries:ident, []) => {
        super::Selection::None
    };
    ($items:ident => $entries:ident, [$key:ident, $item:expr]) => {
        super::Selection::Items {
            keys: &[super::ItemKey::$key],
            retain: |request, _, keep| super::lists::retain(&mut request.$items, keep, $item),
            merge: |response, failed| response.$entries.extend(failed.$entries),
        }
    };
}
pub(super) use flat_selection;

/// The spec of a request with a list of topics, whose partitions fail individually.
///
/// - `topic` is the type of a topic's entry. It is followed by the fields that identify a topic in both messages.
/// - `failed` builds a partition's entry from the partition and an error code.
/// - `duplicates` is applied to the list of topics, and removes or keeps duplicate partitions.
/// - `select_by` is empty if faults cannot select items. Otherwise it starts with the partition index fields, as
///   `request_field => response_field`. To select by group id or transactional id as well, append the `ItemKey` and the
///   request's field.
macro_rules! partition_list {
    (
        $topics:ident.$partitions:ident => $topic_entries:ident.$partition_entries:ident,
        topic: $topic_entry:ty, name [$($name:ident)?], id [$($id:ident)?],
        failed: $failed:expr,
        duplicates: $duplicates:expr,
        select_by: $select_by:tt,
    ) => {
        super::Spec {
            error_response: |request, _, error| {
                let topics = request.$topics.iter().map(|topic| {
                    crate::message!($topic_entry {
                        $($name: topic.$name.clone(),)?
                        $($id: topic.$id,)?
                        $partition_entries: super::lists::fail_each(&topic.$partitions, error, $failed),
                    })
                });
                let mut response = super::lists::empty_response(request);
                response.$topic_entries = topics.collect();
                response
            },
            entry_bytes: super::lists::entry_bytes!(
                $topics => $topic_entries,
                $topics.$partitions => $topic_entries.$partition_entries
            ),
            normalize: |request| {
                super::lists::apply(&mut request.$topics, $duplicates);
                $(crate::normalize::check_topics!(request.$topics.iter(), $name, $partitions)?;)?
                Ok(())
            },
            injection: |_, _, _| None,
            selection: super::lists::partition_selection!(
                $topics.$partitions => $topic_entries.$partition_entries, [$($name)?], [$($id)?], $select_by
            ),
        }
    };
}
pub(super) use partition_list;

/// The selection of a [`partition_list!`].
macro_rules! partition_selection {
    ($topics:ident.$partitions:ident => $topic_entries:ident.$partition_entries:ident, $name:tt, $id:tt, []) => {
        super::Selection::None
    };
    (
        $topics:ident.$partitions:ident => $topic_entries:ident.$partition_entries:ident, [$name:ident], [$($id:ident)?],
        [$index:ident => $entry_index:ident $(, $key:ident $field:ident)*]
    ) => {
        super::Selection::Items {
            keys: &[super::ItemKey::Topic, super::ItemKey::Partition $(, super::ItemKey::$key)*],
            retain: |request, _, keep| {
                let request_item = super::Item {
                    $($field: super::lists::Name::name(&request.$field),)*
                    ..super::Item::default()
                };
                request.$topics.retain_mut(|topic| {
                    let topic_item = super::Item {
                        topic: Some(&topic.$name),
                        $(topic_id: Some(crate::topic_id(topic.$id)),)?
                        ..request_item
                    };
                    topic.$partitions.retain(|partition| {
                        keep(super::Item { partition: Some(partition.$index), ..topic_item })
                    });
                    !topic.$partitions.is_empty()
                });
            },
            // Some clients index a response by topic, so each topic must appear only once.
            merge: |response, failed| {
                for mut topic in failed.$topic_entries {
                    let mut same_topic = None;
                    for other in &mut response.$topic_entries {
                        if other.$name == topic.$name $(&& other.$id == topic.$id)? {
                            let failed_partitions = &topic.$partition_entries;
                            other.$partition_entries.retain(|old| {
                                failed_partitions.iter().all(|new| new.$entry_index != old.$entry_index)
                            });
                            same_topic = Some(other);
                        }
                    }
                    match same_topic {
                        Some(other) => other.$partition_entries.append(&mut topic.$partition_entries),
                        None => response.$topic_entries.push(topic),
                    }
                }
            },
        }
    };
}
pub(super) use partition_selection;

/// The `entry_bytes` function of a spec with the given list pairs.
macro_rules! entry_bytes {
    () => {
        |_| 0
    };
    ($($($items:ident).+ => $($entries:ident).+),+ $(,)?) => {
        |request| {
            let response = super::lists::empty_response(request);
            let mut bytes = 0usize;
            $(
                let item_count = super::lists::nested_items!(request $(.$items)+).count();
                let entry_bytes = super::lists::item_bytes(&super::lists::nested_items!(response $(.$entries)+));
                bytes = bytes.saturating_add(item_count.saturating_mul(entry_bytes));
            )+
            bytes
        }
    };
}
pub(super) use entry_bytes;

/// Iterates over the items at a path of nested lists.
macro_rules! nested_items {
    ($message:ident $(.$list:ident)+) => {
        std::iter::once(&$message)$(.flat_map(|parent| super::lists::List::items(&parent.$list)))+
    };
}
pub(super) use nested_items;

/// A list field, nullable or not.
pub(super) trait List<T> {
    fn items(&self) -> &[T];
}

impl<T> List<T> for Vec<T> {
    fn items(&self) -> &[T] {
        self
    }
}

impl<T> List<T> for Option<Vec<T>> {
    fn items(&self) -> &[T] {
        self.as_deref().unwrap_or_default()
    }
}

/// A string field, nullable or not.
pub(super) trait Name {
    fn name(&self) -> Option<&str>;
}

impl Name for StrBytes {
    fn name(&self) -> Option<&str> {
        Some(self)
    }
}

impl Name for Option<StrBytes> {
    fn name(&self) -> Option<&str> {
        self.as_deref()
    }
}

pub(super) fn empty_response<R: Exchange<Response: Default>>(_: &R) -> R::Response {
    R::Response::default()
}

/// The size of one item. The iterator only supplies the item type.
pub(super) const fn item_bytes<'a, T: 'a>(_: &impl Iterator<Item = &'a T>) -> usize {
    size_of::<T>()
}

/// Builds an entry for each item, from the item and the error's code.
pub(super) fn fail_each<T, E>(items: &[T], error: ErrorCode, failed: impl Fn(&T, i16) -> E) -> Vec<E> {
    items.iter().map(|item| failed(item, error.code())).collect()
}

/// Calls `change`. Passing a closure through this function lets the compiler infer its argument's type.
pub(super) fn apply<T>(items: &mut Vec<T>, change: impl FnOnce(&mut Vec<T>)) {
    change(items);
}

pub(super) fn retain<T>(items: &mut Vec<T>, keep: &mut Keep<'_>, to_item: impl Fn(&T) -> Item<'_>) {
    items.retain(|item| keep(to_item(item)));
}
