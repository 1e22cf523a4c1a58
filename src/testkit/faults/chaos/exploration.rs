//! The files through which `streamkeeper chaos` directs the brokers of one run of a test suite.
//!
//! The command writes a [`RunPlan`] into a directory, which it names in an environment variable. Each broker with test
//! control inherits the variable, reads the plan, and appends [`LogEntry`] lines to its own file in that directory. An
//! entry is written when it happens, because a test suite may kill its brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};
use streamkeeper_protocol::ApiKey;
use streamkeeper_protocol::apis::Traffic;

use super::pattern::NamePattern;
use super::plan::PlannedFault;
use super::subject::Position;

/// The environment variable with the directory.
pub const DIRECTORY_VARIABLE: &str = "STREAMKEEPER_CHAOS_DIR";
pub const PLAN_FILE: &str = "plan.json";
/// The start of the name of each broker's log.
pub const LOG_PREFIX: &str = "broker-";
/// The name of the test that gets a broker's requests outside its announced tests.
pub const WHOLE_COMMAND: &str = "";

/// The faults for one run of the test suite.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct RunPlan {
    /// Log the faults that apply to each request.
    pub is_recording: bool,
    /// Count all requests towards [`WHOLE_COMMAND`], even if tests are announced.
    pub is_one_test: bool,
    /// The fault by the name of the test. The other tests get none.
    pub trials: BTreeMap<String, PlannedFault>,
    /// The ids of the clients whose requests are not counted, and get no faults.
    #[serde(default)]
    pub spared: Vec<NamePattern>,
}

/// The language of a test's fixture.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Language {
    Python,
    Java,
    Node,
    Go,
    Rust,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum TestOutcome {
    Passed,
    Failed,
    Skipped,
}

/// A fixture's account of why a test failed.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct TestError {
    pub message: Option<String>,
    /// The place in the test that failed, in words that are the same in every run.
    pub check: Option<String>,
}

/// What happened to records in a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct Consequence {
    pub kind: ConsequenceKind,
    pub topic: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum ConsequenceKind {
    StoredTwice,
    DeliveredTwice,
    /// Sent, but missing from the topic.
    Lost,
    /// Stored, but neither acknowledged nor sent again.
    Unacknowledged,
    /// Committed without being fetched.
    Skipped,
}

/// The broker's account of a test.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Observation {
    /// The faults and their consequences.
    pub text: String,
    /// Empty if the broker could not check all records.
    pub consequences: BTreeSet<Consequence>,
    /// By the name of the topic.
    pub tallies: BTreeMap<String, Tally>,
}

/// The state in which a test has left a topic.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Tally {
    /// The number of different records that were stored during the test.
    pub distinct_count: usize,
    /// The groups that read the topic, by their id.
    pub groups: BTreeMap<String, GroupTally>,
    /// Whether a Kafka client has written to the topic. Otherwise only the fixture has.
    pub has_producer: bool,
    pub originals: BTreeSet<Original>,
}

/// What a reader has done with an *original*: a record with the key and value of one that another topic has lost. The
/// reader had received it when the first send failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Original {
    Uncommitted,
    CommittedBeforeFailure,
    CommittedAfterFailure,
}

/// What a group has done with the records that it received from a topic.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub struct GroupTally {
    /// The number of their offsets that it has committed.
    pub committed_count: i64,
    pub has_uncommitted: bool,
}

/// A fixture's account of how a test ended.
#[derive(Debug)]
pub(crate) struct TestResult {
    pub(crate) outcome: TestOutcome,
    pub(crate) error: TestError,
    pub(crate) skipped_subtests: u32,
}

/// One line of a broker's log.
#[derive(Debug, Deserialize, Serialize)]
pub struct LogEntry {
    pub test: String,
    pub event: TestEvent,
}

#[derive(Debug, Deserialize, Serialize)]
pub enum TestEvent {
    Began(Option<Language>),
    /// The test began while another was running on the same broker.
    Overlapped,
    /// A request arrived to which these faults apply.
    Request(Vec<PlannedFault>),
    /// A request has returned records or created a topic, so that these further faults apply.
    Triggered(Vec<PlannedFault>),
    /// These faults are left out for a client that may be `KafkaJS`.
    Exempt {
        client_id: String,
        faults: Vec<PlannedFault>,
    },
    /// The client with this id may not recover from refused connections, so the test gets none from now on.
    Impatient(String),
    /// The client with this id may belong to an application, but has connected to the broker's main address.
    Bypassed(String),
    /// All data was deleted.
    Reset,
    /// The test has started an application.
    ApplicationStarted,
    /// An application has sent its first request that can get a fault.
    ApplicationActive,
    /// The API with this name had more requests than the limit of those that are recorded.
    Truncated {
        api: String,
        limit: u64,
    },
    /// The test's own fault has hit a request, which therefore is not counted and gets no other fault.
    Preempted {
        is_processed: bool,
    },
    /// A request arrived from a client that this pattern spares.
    Spared(NamePattern),
    Injected {
        fault: PlannedFault,
        description: String,
        position: Option<Position>,
    },
    Observed(Observation),
    /// The number of subtests that have skipped their checks.
    SkippedSubtests(u32),
    Error(TestError),
    Ended(TestOutcome),
}

/// Whether the number of an API's requests depends on how long a test waits, and not on what it does.
pub fn is_sent_while_idle(api: ApiKey) -> bool {
    matches!(api, ApiKey::Heartbeat | ApiKey::Metadata) || api.traffic().is_some_and(Traffic::is_periodic)
}

/// The number of an API's requests that are recorded for one test.
pub(super) fn recorded_max(api: ApiKey) -> u64 {
    if is_sent_while_idle(api) { 5 } else { 200 }
}

/// A broker's side of the directory.
#[derive(Debug)]
pub(super) struct Exploration {
    pub(super) plan: RunPlan,
    log: File,
}

impl Exploration {
    pub(super) fn join(directory: &Path) -> io::Result<Self> {
        let plan = serde_json::from_slice(&std::fs::read(directory.join(PLAN_FILE))?)?;
        let (log, _path) = tempfile::Builder::new().prefix(LOG_PREFIX).tempfile_in(directory)?.keep()?;
        Ok(Self { plan, log })
    }

    pub(super) fn log(&mut self, test: &str, event: TestEvent) {
        let entry = LogEntry { test: test.to_owned(), event };
        let line = serde_json::to_string(&entry).expect("an entry has only strings and numbers") + "\n";
        if let Err(error) = self.log.write_all(line.as_bytes()) {
            tracing::error!("cannot write to the directory in {DIRECTORY_VARIABLE}: {error}");
        }
    }
}
