//! Tracks a value that a single client writes. After a crash it must equal either the last acknowledged value or the
//! result of the in-doubt request.

use std::collections::BTreeMap;
use std::fmt::Debug;

use crate::torture::{Violation, ViolationKind};

/// A value that is changed by one request at a time.
#[derive(Debug, Default)]
pub(super) struct Acknowledged<T> {
    acked: T,
    in_doubt: Option<T>,
    /// The values that `acked` has replaced since the last mark, oldest first.
    since_mark: Vec<T>,
}

impl<T> Acknowledged<T> {
    /// The last acknowledged value.
    pub(super) fn acked(&self) -> &T {
        &self.acked
    }

    /// The value if the last request was applied.
    pub(super) fn if_applied(&self) -> &T {
        self.in_doubt.as_ref().unwrap_or(&self.acked)
    }

    /// Records that a request that sets the value to `new_value` is in flight.
    pub(super) fn begin_write(&mut self, new_value: T) {
        self.in_doubt = Some(new_value);
    }

    /// Records that the in-flight request was acknowledged.
    pub(super) fn acknowledge(&mut self) {
        if let Some(new_value) = self.in_doubt.take() {
            self.since_mark.push(std::mem::replace(&mut self.acked, new_value));
        }
    }

    /// Starts a new history for [`Acknowledged::verify_since_mark`].
    pub(super) fn mark(&mut self) {
        self.since_mark.clear();
    }

    /// Checks that `actual` is one of the values since the last mark.
    pub(super) fn verify_since_mark(
        &self,
        location: &str,
        actual: &T,
        is_same: impl Fn(&T, &T) -> bool,
    ) -> Result<(), Violation>
    where
        T: Debug,
    {
        let mut values = self.since_mark.iter().chain([&self.acked]).chain(&self.in_doubt);
        if values.any(|value| is_same(value, actual)) {
            return Ok(());
        }
        let oldest = self.since_mark.first().unwrap_or(&self.acked);
        Err(Violation::new(
            ViolationKind::Lost,
            location,
            format!("found {actual:?}; expected {oldest:?} or a later value"),
        ))
    }

    /// Checks that `actual` is one of the values since the last mark, and makes it the acknowledged value.
    pub(super) fn roll_back(
        &mut self,
        location: &str,
        actual: T,
        is_same: impl Fn(&T, &T) -> bool,
    ) -> Result<(), Violation>
    where
        T: Debug,
    {
        self.verify_since_mark(location, &actual, is_same)?;
        *self = Self { acked: actual, in_doubt: None, since_mark: Vec::new() };
        Ok(())
    }

    /// Checks the broker's value `actual`, and resolves the in-doubt request if it was applied. A request whose effect
    /// is not visible stays in doubt until the next request, because a failing broker may have written the value
    /// without exposing it yet.
    ///
    /// # Errors
    /// Returns `actual` if it is neither the acknowledged nor the in-doubt value.
    pub(super) fn verify(&mut self, actual: T, is_same: impl Fn(&T, &T) -> bool) -> Result<(), T> {
        let is_applied = self.in_doubt.as_ref().is_some_and(|new_value| is_same(new_value, &actual));
        if !is_applied && !is_same(&self.acked, &actual) {
            return Err(actual);
        }
        self.acked = actual;
        if is_applied {
            self.in_doubt = None;
        }
        Ok(())
    }
}

impl<K: Ord, V: PartialEq> Acknowledged<BTreeMap<K, V>> {
    /// The keys whose values match neither the acknowledged nor the in-doubt state.
    pub(super) fn mismatched_keys<'a>(&'a self, actual: &'a BTreeMap<K, V>) -> Vec<&'a K> {
        let acked = &self.acked;
        let if_applied = self.if_applied();
        let mut keys: Vec<&K> = actual.keys().chain(acked.keys()).chain(if_applied.keys()).collect();
        keys.sort_unstable();
        keys.dedup();
        keys.retain(|key| {
            let actual_value = actual.get(*key);
            actual_value != acked.get(*key) && actual_value != if_applied.get(*key)
        });
        keys
    }

    /// Builds the violation for a failed check. If every key has either its acknowledged or its in-doubt value, then
    /// `actual` mixes the two states, so the request was partially applied.
    pub(super) fn violation(&self, location: String, actual: &BTreeMap<K, V>, detail: String) -> Violation {
        let mismatched = self.mismatched_keys(actual).len();
        let kind = if mismatched == 0 { ViolationKind::PartialWrite } else { ViolationKind::Lost };
        Violation::new(kind, location, detail).of(mismatched.max(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Values = BTreeMap<char, u32>;

    fn with_request_in_doubt() -> Acknowledged<Values> {
        let mut values = Acknowledged::default();
        values.begin_write(Values::from([('a', 1), ('b', 1)]));
        values.acknowledge();
        values.begin_write(Values::from([('a', 2), ('b', 2)]));
        values
    }

    #[test]
    fn in_doubt_request_may_or_may_not_be_applied() {
        for actual in [Values::from([('a', 1), ('b', 1)]), Values::from([('a', 2), ('b', 2)])] {
            let mut values = with_request_in_doubt();
            assert_eq!(values.verify(actual.clone(), PartialEq::eq), Ok(()));
            assert_eq!(values.acked(), &actual);
        }
    }

    #[test]
    fn backup_must_have_a_value_since_the_mark() {
        let mut values = Acknowledged::default();
        for value in 1..=4 {
            if value == 3 {
                values.mark();
            }
            values.begin_write(value);
            values.acknowledge();
        }
        values.begin_write(5);
        let accepted = (0..9).filter(|actual| values.verify_since_mark("here", actual, PartialEq::eq).is_ok());
        assert_eq!(accepted.collect::<Vec<_>>(), [2, 3, 4, 5]);
    }

    #[test]
    fn partial_write_is_distinguished_from_a_loss() {
        let mut values = with_request_in_doubt();
        let half = Values::from([('a', 2), ('b', 1)]);
        assert_eq!(values.verify(half.clone(), PartialEq::eq), Err(half.clone()));
        assert_eq!(values.violation("here".to_owned(), &half, String::new()).kind, ViolationKind::PartialWrite);
        let lost = values.violation("here".to_owned(), &Values::from([('c', 7)]), String::new());
        assert_eq!((lost.kind, lost.changes), (ViolationKind::Lost, 3));
    }
}
