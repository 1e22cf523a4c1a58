//! A machine that follows another one without its data: a test has reset the server, or gone back.
//!
//! Its clients may go on all the same. Nothing that they know is given out again, and they are told what has them begin anew
//! rather than end.

use super::Input;
use super::engine::Engine;
use super::loader::Recovered;
use crate::journal::JournalError;
use crate::protocol::Response;
use crate::types::{ErrorCode, Lsn, ProducerId};
use crate::{catalog, heads};

/// What clients may know from the earlier machine.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Known {
    /// The last leader epoch.
    pub(crate) leader_epoch: i32,
    /// No producer had this id or a higher one.
    pub(crate) producer_ids_below: ProducerId,
}

impl Engine {
    /// Gives out no id that is known from before.
    pub(super) fn follow(&mut self, known: Known) {
        self.is_follower = true;
        self.txn.soft.pass_over(known.producer_ids_below);
    }
}

/// A member of a group that is not there any more gives up if it is told so, and joins if it is told that it is none.
pub(super) fn soften(answer: &mut Response) {
    let error = match answer {
        Response::ConsumerGroupHeartbeat(answer) => &mut answer.error_code,
        Response::ShareGroupHeartbeat(answer) => &mut answer.error_code,
        Response::StreamsGroupHeartbeat(answer) => &mut answer.error_code,
        _ => return,
    };
    if *error == ErrorCode::GroupIdNotFound.code() {
        *error = ErrorCode::UnknownMemberId.code();
    }
}

impl Recovered {
    /// Makes durable, before anybody is served, that this is not what clients have seen last.
    pub(super) fn begin(&mut self, known: Option<Known>) -> Result<(), JournalError> {
        if known.is_some() {
            // They have numbered their batches further than is known here, and would be refused for ever.
            while self.step(Input::Heads(heads::Input::ForgetProducers))? {}
        }
        self.begin_leader_epoch(known.unwrap_or_default().leader_epoch)?;
        self.journal.sync()
    }

    /// Lets the partitions have a new leader epoch, above all that are known. Whoever reads asks then whether its place in the
    /// log is still there. Nothing can have been lost where nothing ever was.
    fn begin_leader_epoch(&mut self, known: i32) -> Result<(), JournalError> {
        if self.engine.last_lsn() > Lsn(0) || known > 0 {
            self.step(Input::Catalog(catalog::Input::BeginLeaderEpoch { known }))?;
        }
        Ok(())
    }

    /// Tells whether that has changed anything.
    fn step(&mut self, input: Input) -> Result<bool, JournalError> {
        let Some(entry) = self.engine.step(input, None).entry else { return Ok(false) };
        self.dirty.note(&entry);
        self.journal.write(&[entry])?;
        Ok(true)
    }
}
