//! Search and pagination for lists.

use serde::{Deserialize, Serialize};
use streamkeeper_http::responses::HttpError;

use crate::call::Call;
use crate::parameters::Parameter;

/// The maximum page size.
pub const ROWS_MAX: usize = 100_000;

pub(crate) const SEARCH: Parameter<String> = Parameter::new("q").default("");
pub(crate) const SKIP: Parameter<usize> = Parameter::new("skip").default("0");
pub(crate) const LIMIT: Parameter<usize> = Parameter::new("limit").default("50");

/// One page of a list.
#[derive(Debug, Serialize, Deserialize)]
pub struct Listing<T> {
    /// The number of rows in the whole list.
    pub total: usize,
    /// The number of rows before this page.
    pub(crate) skip: usize,
    pub rows: Vec<T>,
}

/// The requested search text and page.
pub(super) struct ListQuery {
    search: String,
    skip: usize,
    limit: usize,
}

impl ListQuery {
    /// Reads the parameters [`SEARCH`], [`SKIP`] and [`LIMIT`].
    pub(super) fn of(call: &Call<'_>) -> Result<Self, HttpError> {
        let limit = call.get(&LIMIT)?;
        if !(1..=ROWS_MAX).contains(&limit) {
            return Err(HttpError::bad_request(format!("invalid limit {limit}: must be between 1 and {ROWS_MAX}")));
        }
        let search = call.get(&SEARCH)?.trim().to_lowercase();
        let skip = call.get(&SKIP)?;
        Ok(Self { search, skip, limit })
    }

    /// The first page of another list, with the same page size and no search.
    pub(super) fn first_page(&self) -> Self {
        Self { search: String::new(), skip: 0, limit: self.limit }
    }

    /// Like [`Self::first_page`], but after `skip` rows.
    pub(super) fn page_at(&self, skip: usize) -> Self {
        Self { skip, ..self.first_page() }
    }

    /// Whether `name` contains the search text, ignoring case.
    pub(super) fn matches(&self, name: &str) -> bool {
        self.search.is_empty() || name.to_lowercase().contains(&self.search)
    }

    /// Returns the requested page of `items`, or the last page if `skip` is past the end.
    pub(super) fn paginate<T, R>(&self, items: Vec<T>, to_row: impl FnMut(T) -> R) -> Listing<R> {
        let total = items.len();
        let last_page_start = total.saturating_sub(1) / self.limit * self.limit;
        let skip = if self.skip < total { self.skip } else { last_page_start };
        Listing { total, skip, rows: items.into_iter().skip(skip).take(self.limit).map(to_row).collect() }
    }
}
