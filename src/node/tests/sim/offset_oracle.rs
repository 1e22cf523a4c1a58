//! The oracle for one committed offset, which clients overwrite with increasing values.

/// The range of values that a fetch may return.
#[derive(Clone, Copy, Debug)]
pub(super) struct OffsetOracle {
    /// The lower bound: the highest value that was acknowledged or read. An acknowledged deletion raises it above every
    /// value sent so far.
    min: i64,
    /// The upper bound: the last value sent.
    max: i64,
    /// Whether a fetch may return no offset.
    may_be_absent: bool,
}

impl Default for OffsetOracle {
    fn default() -> Self {
        Self { min: 1, max: 0, may_be_absent: true }
    }
}

impl OffsetOracle {
    /// The value for the next commit.
    pub(super) fn next_number(&self) -> i64 {
        self.max + 1
    }

    pub(super) fn on_commit_sent(&mut self, number: i64) {
        self.max = number;
    }

    pub(super) fn on_commit_ack(&mut self, number: i64) {
        self.min = self.min.max(number);
        self.may_be_absent = false;
    }

    pub(super) fn on_delete_sent(&mut self) {
        self.may_be_absent = true;
    }

    pub(super) fn on_delete_ack(&mut self) {
        self.min = self.max + 1;
        self.may_be_absent = true;
    }

    /// Checks a fetched offset, where -1 means none.
    pub(super) fn check_fetched(&mut self, fetched: i64) {
        self.check_fetched_since(fetched, *self);
    }

    /// Checks an offset returned by a fetch that was sent when the oracle's state was `at_send`.
    pub(super) fn check_fetched_since(&mut self, fetched: i64, at_send: Self) {
        if fetched < 0 {
            assert!(at_send.may_be_absent, "the offset was lost: {at_send:?}");
        } else {
            assert!((at_send.min..=self.max).contains(&fetched), "offset {fetched}: {at_send:?}, now {self:?}");
            self.on_commit_ack(fetched);
        }
    }
}
