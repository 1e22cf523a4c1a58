//! Runs the user's test command once, and reads what its brokers have logged.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::Instant;

use crate::platform::Os;
use crate::platform::process::ProcessGroup;
use crate::server::chaos::exploration::{
    DIRECTORY_VARIABLE, LOG_PREFIX, Language, LogEntry, PLAN_FILE, RunPlan, TestEvent, TestOutcome,
};
use crate::server::chaos::plan::PlannedFault;

const OUTPUT_FILE: &str = "output";
/// How much of the end of the command's output is kept.
const OUTPUT_BYTES_MAX: u64 = 64 << 10;
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long a command may take to exit after SIGTERM.
const EXIT_WAIT: Duration = Duration::from_secs(5);

/// The reason why a suite cannot be explored.
#[derive(Debug, thiserror::Error)]
pub(in crate::cli) enum SuiteError {
    #[error("cannot run {program:?}: {error}; give the program and its arguments as separate words")]
    Start { program: String, error: io::Error },
    #[error("cannot use a temporary directory: {0}")]
    Files(#[from] io::Error),
    #[error("the command failed before any test used a broker; make it pass without faults first")]
    Failed,
    #[error(
        "the command started no broker that reported to this one; the tests must use a fixture or `serve \
         --test-control` of this version, must not come from a cache (give Gradle --rerun), and must pass {DIRECTORY_VARIABLE} on"
    )]
    NoBroker,
    #[error("no Kafka client sent a request during a test, so there is no place for a fault")]
    NoRequests,
}

/// The user's test command.
pub(super) struct Suite {
    command: Vec<OsString>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exit {
    Success,
    Failure,
    TimedOut,
}

/// One run of the command.
pub(super) struct SuiteRun {
    pub(super) exit: Exit,
    pub(super) duration: Duration,
    /// The end of its stdout and stderr.
    pub(super) output: String,
    pub(super) tests: BTreeMap<String, TestLog>,
}

/// What the brokers logged for one test in one run. A test may use several brokers.
#[derive(Clone, Debug, Default)]
pub(super) struct TestLog {
    pub(super) language: Option<Language>,
    pub(super) has_overlapped: bool,
    /// The faults that apply to the recorded requests.
    pub(super) applicable: Vec<PlannedFault>,
    pub(super) request_count: usize,
    /// The APIs with requests that were not recorded, each with the number that were.
    pub(super) truncated: BTreeMap<String, u64>,
    pub(super) injected: Vec<Injected>,
    pub(super) observed: String,
    /// `None` if the test did not end.
    pub(super) outcome: Option<TestOutcome>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Injected {
    pub(super) fault: PlannedFault,
    pub(super) description: String,
}

/// Ends a command's processes when dropped. SIGTERM lets their brokers delete their data.
struct Processes(ProcessGroup);

impl Drop for Processes {
    fn drop(&mut self) {
        self.0.terminate_or_kill();
    }
}

impl Suite {
    pub(super) fn new(command: Vec<OsString>) -> Self {
        Self { command }
    }

    /// Runs the command with the faults of a plan. It is ended if no test ends for as long as `limit`.
    pub(super) async fn run(&self, plan: &RunPlan, limit: Duration) -> Result<SuiteRun, SuiteError> {
        let temporary = tempfile::Builder::new().prefix("streamkeeper-chaos-").tempdir()?;
        let directory = std::path::absolute(temporary.path())?;
        fs::write(directory.join(PLAN_FILE), serde_json::to_vec(plan).map_err(io::Error::from)?)?;

        let began = Instant::now();
        let exit = self.execute(&directory, limit).await?;
        let duration = began.elapsed();
        Ok(SuiteRun { exit, duration, output: read_output(&directory)?, tests: read_logs(&directory)? })
    }

    async fn execute(&self, directory: &Path, limit: Duration) -> Result<Exit, SuiteError> {
        let (program, arguments) = self.command.split_first().expect("the command is a required argument");
        // The programs of Git for Windows cannot write to a file that is open only for appending.
        let appends = Os::CURRENT != Os::Windows;
        let output = File::options().create_new(true).write(true).append(appends).open(directory.join(OUTPUT_FILE))?;
        // Without this flag, `go test` prints a cached result instead of running the tests.
        let mut go_flags = std::env::var_os("GOFLAGS").unwrap_or_default();
        go_flags.push(" -count=1");

        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).kill_on_drop(true);
        command.env(DIRECTORY_VARIABLE, directory).env("GOFLAGS", go_flags);
        command.env_remove("STREAMKEEPER_CHAOS").env_remove("STREAMKEEPER_KEEP");
        let (mut child, group) = ProcessGroup::spawn(&mut command)
            .map_err(|error| SuiteError::Start { program: program.to_string_lossy().into_owned(), error })?;
        let processes = Processes(group);

        tokio::select! {
            status = child.wait() => return Ok(if status?.success() { Exit::Success } else { Exit::Failure }),
            stall = stalled(directory, limit) => stall?,
        }
        processes.0.terminate_or_kill();
        let _ = tokio::time::timeout(EXIT_WAIT, child.wait()).await;
        processes.0.kill();
        Ok(Exit::TimedOut)
    }
}

/// Completes when no test has ended for as long as `limit`.
async fn stalled(directory: &Path, limit: Duration) -> io::Result<()> {
    let mut last_progress = Instant::now();
    let mut last_count = 0;
    while last_progress.elapsed() < limit {
        tokio::time::sleep(STALL_CHECK_INTERVAL).await;
        let ended_count = read_logs(directory)?.values().filter(|log| log.outcome.is_some()).count();
        if ended_count > last_count {
            last_count = ended_count;
            last_progress = Instant::now();
        }
    }
    Ok(())
}

fn read_output(directory: &Path) -> io::Result<String> {
    let mut file = File::open(directory.join(OUTPUT_FILE))?;
    let start = file.metadata()?.len().saturating_sub(OUTPUT_BYTES_MAX);
    file.seek(SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    file.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn read_logs(directory: &Path) -> io::Result<BTreeMap<String, TestLog>> {
    let mut tests: BTreeMap<String, TestLog> = BTreeMap::new();
    for file in fs::read_dir(directory)? {
        let file = file?;
        if !file.file_name().to_string_lossy().starts_with(LOG_PREFIX) {
            continue;
        }
        for line in BufReader::new(File::open(file.path())?).split(b'\n') {
            // A broker that was killed may have left an incomplete last line.
            let Ok(LogEntry { test, event }) = serde_json::from_slice(&line?) else { continue };
            tests.entry(test).or_default().add(event);
        }
    }
    Ok(tests)
}

impl TestLog {
    fn add(&mut self, event: TestEvent) {
        match event {
            TestEvent::Began(language) => self.language = language,
            TestEvent::Overlapped => self.has_overlapped = true,
            TestEvent::Request(faults) => {
                self.request_count += usize::from(!faults.is_empty());
                self.applicable.extend(faults);
            }
            TestEvent::Truncated { api, limit } => {
                self.truncated.insert(api, limit);
            }
            TestEvent::Injected { fault, description } => {
                // Each broker of a test follows the same plan, and a plan has one fault for each request.
                if !self.injected.iter().any(|other| other.fault.is_at(fault.api, fault.request)) {
                    self.injected.push(Injected { fault, description });
                }
            }
            TestEvent::Observed(text) => self.observed.push_str(&text),
            TestEvent::Ended(_) if self.outcome == Some(TestOutcome::Failed) => {}
            TestEvent::Ended(outcome) => self.outcome = Some(outcome),
        }
    }
}
