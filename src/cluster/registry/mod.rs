//! The state machine of the schema registry: schemas by id, the versions of each subject, and configs and modes.
//!
//! It treats a schema as opaque text. Callers parse schemas and check compatibility outside the sequencer, against a
//! durable [`RegistryImage`], and a registration is rejected as stale if the registry has changed since that image.

mod changes;
mod error;
mod image;
mod records;
#[cfg(test)]
mod tests;

use std::sync::Arc;

pub use changes::Registration;
pub use error::{INVALID_SCHEMA, RegistryError, SCHEMA_NOT_FOUND};
pub use image::{Deleted, Lineage, RegistryImage};
pub use records::{
    CompatibilityPolicy, Contract, Mode, Record, Reference, SchemaIdsValue, SchemaValue, SchemaValueV1, Settings,
    SubjectConfigValue, SubjectConfigValueV1, SubjectVersionValue, content_guid, parse_name,
};
pub use streamkeeper_base::config::CompatibilityLevel;

use streamkeeper_base::types::{Lsn, TimestampMs};
pub use streamkeeper_batch::schema::VersionSelector;

use streamkeeper_state::{Decision, Env, ReplyTo, StateMachine};

/// The number of ids that are skipped after changes were lost.
const IDS_SKIPPED: i32 = 100_000;
/// The clock interval after which `restore_offset` grows by one id.
const RESTORED_ID_STEP_MS: i64 = 10;

/// The name of a subject. In configs and modes, the empty name stands for the global setting.
pub type Subject = Arc<str>;

/// The prefixes that qualify a subject with the default context and with any context.
const DEFAULT_CONTEXT_PREFIXES: [&str; 2] = [":.:", ":*:"];

/// Returns the name under which a subject is stored.
pub fn without_default_context(subject: &str) -> &str {
    DEFAULT_CONTEXT_PREFIXES.iter().find_map(|prefix| subject.strip_prefix(prefix)).unwrap_or(subject)
}

/// The hard state.
#[derive(Debug, Default)]
pub struct SchemaRegistry {
    image: Arc<RegistryImage>,
}

#[derive(Debug)]
pub enum Input {
    /// A client's change.
    Change { to: ReplyTo, change: Change },
    /// Keeps the ids in this earlier image valid after a test has reset the broker or restored a snapshot.
    Inherit(Arc<RegistryImage>),
    /// Records that the broker serves a registry, even if it has no schemas yet. A new registry begins at
    /// `first_id`, or else at a random id, because serializers may have cached the ids of an earlier data directory.
    Enable { first_id: Option<i32> },
    /// Skips the ids that lost changes may have assigned, if the registry was ever enabled.
    SkipIds,
    /// Skips the same ids as `SkipIds`, and also the ids that an earlier restore of the same data may have assigned.
    SkipIdsAfterRestore,
}

#[derive(Clone, Debug)]
pub enum Change {
    Register(Registration),
    DeleteVersion {
        subject: Subject,
        version: VersionSelector,
        is_permanent: bool,
    },
    DeleteSubject {
        subject: Subject,
        is_permanent: bool,
    },
    /// Sets the values that are present.
    SetConfig {
        subject: Subject,
        settings: Box<Settings>,
    },
    DeleteConfig {
        subject: Subject,
    },
    /// `force` permits import mode although there are schemas.
    SetMode {
        subject: Subject,
        mode: Mode,
        force: bool,
    },
    DeleteMode {
        subject: Subject,
    },
    /// Keeps the ids up to `max_id` from being assigned, because the source of an import has used them.
    ReserveIds {
        max_id: i32,
    },
}

/// The result of a [`Change`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Registered {
        id: i32,
        version: i32,
    },
    /// The registry has changed since the registration was checked, so the caller must check it again.
    Stale,
    Deleted {
        versions: Vec<i32>,
    },
    Reserved,
    /// The settings that applied to the subject before the change.
    Configured {
        compatibility: Option<CompatibilityLevel>,
        mode: Mode,
    },
}

pub type Reply = Result<Outcome, RegistryError>;

impl StateMachine for SchemaRegistry {
    type Input = Input;
    type View<'a> = ();
    type Record = Record;
    type Reply = Reply;
    type Effect = std::convert::Infallible;
    type Soft = ();
    type Scope = ();

    fn decide(&self, (): &mut (), env: &mut Env, (): (), input: Input) -> Decision<Self> {
        let bytes_max = usize::try_from(env.config.schema_registry_max_bytes).unwrap_or(usize::MAX);
        match input {
            Input::Change { to, change } => match self.image.decide(change, bytes_max) {
                Ok((outcome, records)) => Decision { records, ..Decision::reply(to, Ok(outcome), self.image.lsn) },
                Err(error) => Decision::reply(to, Err(error), self.image.lsn),
            },
            Input::Inherit(predecessor) => {
                Decision { records: self.image.inherit(&predecessor, bytes_max), ..Decision::empty() }
            }
            Input::Enable { first_id } if self.image.is_unused() => {
                let mut random = || IDS_SKIPPED + i32::try_from(env.rng.below(1 << 30)).expect("30 bits fit an i32");
                self.skip_ids(first_id.map_or_else(&mut random, |id| id - 1))
            }
            Input::SkipIds if !self.image.is_unused() => self.skip_ids(IDS_SKIPPED),
            Input::SkipIdsAfterRestore if !self.image.is_unused() => {
                self.skip_ids(IDS_SKIPPED + restore_offset(self.image.last_id, env.now))
            }
            Input::Enable { .. } | Input::SkipIds | Input::SkipIdsAfterRestore => Decision::empty(),
        }
    }

    fn replay(&mut self, lsn: Lsn, record: &Record) {
        Arc::make_mut(&mut self.image).replay(lsn, record);
    }

    fn on_loaded(&self, _: &mut Env) {}

    fn scope(_: &Input) {}

    fn reset(&self, (): &mut (), _: &mut Env, (): ()) -> Vec<ReplyTo> {
        Vec::new()
    }
}

impl SchemaRegistry {
    /// The latest image, including every replayed record.
    pub fn image(&self) -> &Arc<RegistryImage> {
        &self.image
    }

    fn skip_ids(&self, count: i32) -> Decision<Self> {
        let value = SchemaIdsValue { last_id: self.image.last_id.saturating_add(count) };
        Decision { records: vec![Record::SchemaIds { value }], ..Decision::empty() }
    }
}

/// The number of ids that a restore skips in addition to `IDS_SKIPPED`.
///
/// Two restores of one backup start from the same state, so only the clock can give them different ids. The offset
/// grows with the clock, faster than ids are assigned, and wraps around after a period of about a week.
///
/// The period shrinks with the square of the number of remaining ids, so the ids last for over 1,000 successive
/// restores.
fn restore_offset(last_id: i32, now: TimestampMs) -> i32 {
    let remaining = i64::from(i32::MAX - last_id.max(0));
    let period = ((remaining * remaining) >> 36).max(1);
    let offset = (now.0 / RESTORED_ID_STEP_MS).rem_euclid(period);
    i32::try_from(offset).expect("the period is at most 2^26, so the offset fits in an i32")
}
