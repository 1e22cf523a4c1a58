//! The item lists of each API, and the behavior that follows from them.
//!
//! Most requests list items, such as topics, partitions or groups, and their responses have one entry per item. Each
//! request type describes this once, in a [`Spec`]. Error responses, request limits and fault injection are generic
//! over the specs. Each spec follows its request's wire [shape](crate::shape).
//!
//! A spec starts from one of three patterns in [`lists`], and overrides the fields in which its API is irregular:
//!
//! | Pattern | For a request that |
//! |---|---|
//! | `whole_request!` | succeeds or fails as a whole, with a top-level error code |
//! | `flat_list!` | lists items, such as group ids, that fail individually |
//! | `partition_list!` | lists topics with partitions that fail individually |

mod cluster;
mod configs;
mod groups;
mod injection;
mod item;
mod lists;
mod members;
mod offsets;
mod records;
mod security;
mod share_partitions;
mod topics;
mod transactions;

pub use injection::Injection;
pub(crate) use item::Keep;
pub use item::{Item, ItemKey};

use streamkeeper_base::types::ErrorCode;

use crate::Exchange;

/// A request type with a [`Spec`]. Every API in the table has one.
#[diagnostic::on_unimplemented(note = "add the API's spec to its family's file in src/protocol/apis/specs/")]
pub(crate) trait Specified: Exchange + Sized {
    const SPEC: Spec<Self>;
}

/// The behavior of the request type `R` that depends on its item lists. An `i16` argument is the API version.
pub(crate) struct Spec<R: Exchange> {
    /// Builds the response that rejects the whole request. Kafka's counterpart is `AbstractRequest.getErrorResponse`.
    pub(super) error_response: fn(&R, i16, ErrorCode) -> R::Response,
    /// The minimum memory of the response: the size of one entry per item, excluding its strings and lists.
    pub(super) entry_bytes: fn(&R) -> usize,
    /// Removes duplicate items and limits overlong topic names (see [`crate::normalize`]).
    pub(super) normalize: fn(&mut R) -> Result<(), ErrorCode>,
    /// Places an injected error, if Kafka reports it at another level than `error_response` does.
    pub(super) injection: fn(&R, i16, ErrorCode) -> Option<Injection>,
    pub(super) selection: Selection<R>,
}

impl<R: Exchange> Spec<R> {
    pub(crate) fn error_response(&self, request: &R, version: i16, error: ErrorCode) -> R::Response {
        (self.error_response)(request, version, error)
    }
}

/// How an injected fault selects a request, or some of its items.
pub(super) enum Selection<R: Exchange> {
    /// A fault cannot select by the request's content.
    None,
    /// The request is a single item. The function returns its group id.
    Group(fn(&R) -> &str),
    /// The request is a single item with values for `keys`.
    Whole { keys: &'static [ItemKey], item: fn(&R) -> Item<'_> },
    /// The request can be split into the selected items and the rest.
    Items {
        keys: &'static [ItemKey],
        /// Removes the items that the callback rejects.
        retain: fn(&mut R, i16, &mut Keep<'_>),
        /// Adds the entries of the second response to the first. The second response is that of the failed items.
        merge: fn(&mut R::Response, R::Response),
    },
}

impl<R: Exchange> Selection<R> {
    pub(super) const fn keys(&self) -> &'static [ItemKey] {
        match self {
            Self::None => &[],
            Self::Group(_) => &[ItemKey::Group],
            Self::Whole { keys, .. } | Self::Items { keys, .. } => keys,
        }
    }

    /// Calls `keep` for each item, and removes the rejected ones. A request that is a single item stays unchanged.
    pub(super) fn retain(&self, request: &mut R, version: i16, keep: &mut Keep<'_>) {
        let only_item = match self {
            Self::Items { retain, .. } => return retain(request, version, keep),
            Self::None => Item::default(),
            Self::Group(group) => Item::of_group(group(request)),
            Self::Whole { item, .. } => item(request),
        };
        keep(only_item);
    }

    pub(super) fn merge(&self, response: &mut R::Response, failed: R::Response) {
        match self {
            Self::Items { merge, .. } => merge(response, failed),
            // These requests are never split.
            Self::None | Self::Group(_) | Self::Whole { .. } => {}
        }
    }
}

#[cfg(test)]
mod tests;
