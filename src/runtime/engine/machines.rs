//! The operations that the engine applies to all state machines.

use streamkeeper_base::types::{Lsn, TimestampMs};
use streamkeeper_state::{Env, StateMachine};

use super::{Engine, Extension, MachineState};
use crate::Input;

impl<C: StateMachine> MachineState<C> {
    pub fn rebuild_soft_state(&mut self, env: &mut Env) {
        self.soft = self.hard.on_loaded(env);
    }

    pub fn next_deadline(&self) -> Option<TimestampMs> {
        C::next_deadline(&self.soft)
    }

    pub fn pop_due(&mut self, now: TimestampMs) -> Option<C::Input> {
        C::pop_due(&mut self.soft, now)
    }
}

impl<X: Extension> Engine<X> {
    /// Replays one stored record. Keys may be loaded in any order.
    pub fn load(&mut self, lsn: Lsn, record: &X::Record) {
        self.last_lsn = self.last_lsn.max(lsn);
        X::replay(self, lsn, record);
    }

    /// Rebuilds the soft state of every state machine from its hard state.
    pub(super) fn rebuild_soft_state(&mut self) {
        self.coordinator.rebuild_soft_state(&mut self.env);
        self.transactions.rebuild_soft_state(&mut self.env);
        self.metadata.rebuild_soft_state(&mut self.env);
        self.extension.rebuild_soft_state(&mut self.env);
    }

    /// When the next timer expires.
    pub fn next_deadline(&self) -> Option<TimestampMs> {
        let deadlines = [
            self.coordinator.next_deadline(),
            self.transactions.next_deadline(),
            self.metadata.next_deadline(),
            self.extension.next_deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Removes one expired timer and returns its input.
    pub fn pop_due(&mut self) -> Option<Input<X>> {
        let now = self.env.now;
        (self.coordinator.pop_due(now).map(Input::Coordinator))
            .or_else(|| self.transactions.pop_due(now).map(Input::Transactions))
            .or_else(|| self.metadata.pop_due(now).map(Input::Metadata))
            .or_else(|| self.extension.pop_due(now).map(Input::Extension))
    }
}
