//! One process of a supervised application, with its descendants and their output.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, PipeReader, Read};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use streamkeeper_platform::process::{ProcessGroup, exit_signal};
use streamkeeper_testkit::faults::applications::{Ending, LINE_BYTES_MAX, LINES_MAX, STOP_GRACE};
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

/// How long processes get if it is unclear whether they live. A zombie stays in its group, and a daemon keeps the pipe.
const LINGER: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A shell adds this to the number of the signal that has ended a process.
const SIGNAL_BASE: i32 = 128;

/// The latest lines that have not been reported.
#[derive(Clone, Default)]
pub(super) struct Output(Arc<Mutex<VecDeque<String>>>);

impl Output {
    pub(super) fn push(&self, line: String) {
        let mut lines = self.0.lock();
        if lines.len() == LINES_MAX {
            lines.pop_front();
        }
        lines.push_back(line);
    }

    pub(super) fn take(&self) -> Vec<String> {
        self.0.lock().drain(..).collect()
    }

    /// Splits longer lines.
    fn read_from(&self, pipe: PipeReader) {
        let mut reader = BufReader::new(pipe);
        let mut line = Vec::new();
        while let Ok(1..) = reader.by_ref().take(LINE_BYTES_MAX as u64).read_until(b'\n', &mut line) {
            self.push(String::from_utf8_lossy(&line).trim_end().to_owned());
            line.clear();
        }
    }
}

#[derive(Clone, Copy)]
enum Stage {
    Running,
    /// The first process has had SIGTERM. A launcher such as `npm` forwards it, and a second one can abort a shutdown.
    StoppingLeader(Instant),
    /// The processes have had SIGTERM, and get SIGKILL at this time.
    Stopping(Instant),
    /// Only processes that have redirected their output can be left.
    Lingering(Instant),
    Killed(Instant),
}

pub(super) struct Child {
    leader: tokio::process::Child,
    group: ProcessGroup,
    stage: Stage,
    output: Output,
    output_ended: CancellationToken,
}

impl Child {
    pub(super) fn spawn(mut command: Command, output: Output) -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        let output_ended = CancellationToken::new();
        let (lines, reading) = (output.clone(), output_ended.clone().drop_guard());
        std::thread::Builder::new().name("output".to_owned()).spawn(move || {
            lines.read_from(reader);
            drop(reading);
        })?;
        let (leader, group) =
            ProcessGroup::spawn(command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer))?;
        Ok(Self { leader, group, stage: Stage::Running, output, output_ended })
    }

    pub(super) fn end(&mut self, ending: Ending) {
        match (self.stage, ending) {
            (Stage::Running, Ending::Stop) => {
                self.group.terminate_child_or_kill();
                self.stage = Stage::StoppingLeader(Instant::now() + STOP_GRACE);
            }
            (Stage::Killed(_), _) | (_, Ending::Stop) => {}
            (_, Ending::Kill) => {
                self.group.kill();
                self.stage = Stage::Killed(Instant::now() + LINGER);
            }
        }
    }

    pub(super) async fn kill(mut self) {
        self.end(Ending::Kill);
        let _ = self.exit_code().await;
    }

    /// Waits until the processes have ended, and returns the exit code of the first. Cancel safe.
    pub(super) async fn exit_code(&mut self) -> io::Result<i32> {
        loop {
            match self.stage {
                Stage::Running => drop(self.leader.wait().await?),
                Stage::StoppingLeader(deadline) => {
                    if timeout_at(deadline, self.leader.wait()).await.is_ok() {
                        self.group.terminate_or_kill();
                    }
                    self.stage = Stage::Stopping(deadline);
                    continue;
                }
                // A wrapper script may exit long before the application has shut down.
                Stage::Stopping(deadline) => {
                    let exited = futures_util::future::join(self.leader.wait(), self.output_ended.cancelled());
                    if timeout_at(deadline, exited).await.is_ok() {
                        self.stage = Stage::Lingering(Instant::now() + LINGER);
                        continue;
                    }
                    self.output.push(format!("[streamkeeper: killing, {} s after SIGTERM]", STOP_GRACE.as_secs()));
                }
                Stage::Lingering(deadline) => {
                    while self.group.is_running() && Instant::now() < deadline {
                        sleep(POLL_INTERVAL).await;
                    }
                }
                Stage::Killed(deadline) => {
                    let _ = timeout_at(deadline, self.output_ended.cancelled()).await;
                    let status = self.leader.wait().await?;
                    return Ok(status.code().unwrap_or_else(|| SIGNAL_BASE + exit_signal(status).unwrap_or(0)));
                }
            }
            self.end(Ending::Kill);
        }
    }
}
