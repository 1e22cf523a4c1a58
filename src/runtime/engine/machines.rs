//! The list of state machines, and the operations that the engine applies to all of them.

use streamkeeper_base::types::{Lsn, TimestampMs};
use streamkeeper_state::{Env, StateMachine};

use super::{Engine, MachineState};
use crate::{Input, persist};

impl<C: StateMachine> MachineState<C> {
    fn rebuild_soft_state(&mut self, env: &mut Env) {
        self.soft = self.hard.on_loaded(env);
    }

    fn next_deadline(&self) -> Option<TimestampMs> {
        C::next_deadline(&self.soft)
    }

    fn pop_due(&mut self, now: TimestampMs) -> Option<C::Input> {
        C::pop_due(&mut self.soft, now)
    }
}

/// Each row names a state machine's field in [`Engine`], and its variant in both [`Input`] and [`persist::Record`].
macro_rules! state_machines {
    ($($field:ident: $variant:ident,)+) => {
        impl Engine {
            /// Replays one stored record. Keys may be loaded in any order.
            pub(crate) fn load(&mut self, lsn: Lsn, record: &persist::Record) {
                self.last_lsn = self.last_lsn.max(lsn);
                match record {
                    $(persist::Record::$variant(record) => self.$field.hard.replay(lsn, record),)+
                }
            }

            /// Rebuilds the soft state of every state machine from its hard state.
            pub(super) fn rebuild_soft_state(&mut self) {
                $(self.$field.rebuild_soft_state(&mut self.env);)+
            }

            /// When the next timer expires.
            pub(crate) fn next_deadline(&self) -> Option<TimestampMs> {
                [$(self.$field.next_deadline()),+].into_iter().flatten().min()
            }

            /// Removes one expired timer and returns its input.
            pub(crate) fn pop_due(&mut self) -> Option<Input> {
                $(if let Some(input) = self.$field.pop_due(self.env.now) {
                    return Some(Input::$variant(input));
                })+
                None
            }
        }
    };
}

// Soft state is rebuilt in this order, and the expired timers of an earlier row fire before those of a later one.
state_machines! {
    coordinator: Coordinator,
    partitions: Partitions,
    transactions: Transactions,
    share_partitions: SharePartitions,
    metadata: Metadata,
    access: Access,
    registry: Registry,
}
