//! The life of one data directory: its server starts, everybody compares, everybody works, the server is crashed, and so on.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::crew::{Crew, Shift};
use super::dice::Dice;
use super::fault::{Fault, FaultKind};
use super::host::{Host, Program, Running, words};
use super::machine::{Library, Machine};
use super::report::Report;
use super::{Failure, Mode, Plan, TortureError};

/// How long another server may say that it is not ready, after it has taken the first connection.
const PATIENCE: Duration = Duration::from_secs(10);
/// What our own server keeps free if it is to: more than it writes until it looks again.
pub(super) const FLOOR: (&str, u64) = ("3000000", 3_000_000);
/// A server that has failed to write ends within this time; one that lives longer can do without.
pub(super) const FAILS_WITHIN: Duration = Duration::from_millis(500);
/// How long a killed or broken server may take to be gone.
const GONE_WITHIN: Duration = Duration::from_secs(10);

/// A data directory, its server and its clients.
pub(super) struct Life {
    pub(super) host: Host,
    pub(super) crew: Crew,
    pub(super) dice: Dice,
    mode: Mode,
    /// How long the last start took: what is done to the next one happens within it.
    pub(super) ready_after: Duration,
    /// Whether the server has to notice that there is little room before there is none.
    pub(super) has_floor: bool,
    /// The data directory as the last crash left it.
    before: PathBuf,
}

/// What the server is doing when it is crashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Working,
    /// Everybody has been answered.
    Idle,
    /// After a SIGTERM.
    Stopping,
    /// Starting again, after a crash at work.
    Starting,
    /// Working, when a sync fails.
    Failing,
}

impl Ending {
    fn any(dice: &mut Dice, has_machine: bool) -> Self {
        match dice.below(8) {
            0 => Self::Idle,
            1 => Self::Stopping,
            2 => Self::Starting,
            3 | 4 if has_machine => Self::Failing,
            _ => Self::Working,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Working => "working",
            Self::Idle => "idle",
            Self::Stopping => "stopping",
            Self::Starting => "starting",
            Self::Failing => "failing",
        }
    }
}

impl Life {
    /// A new data directory in a folder of its own.
    pub(super) fn begin(
        plan: &Plan,
        roles: &[super::Role],
        dir: &Path,
        seed: u64,
        library: Option<&Library>,
    ) -> Result<Self, TortureError> {
        let data = dir.join("data");
        std::fs::create_dir_all(&data).map_err(TortureError::io("create", &data))?;
        let machine = library.map(|library| Machine::new(library, &dir.join("machine"), &data)).transpose()?;
        let mut dice = Dice::new(seed);
        Ok(Self {
            crew: Crew::of(roles, &mut dice),
            dice,
            mode: plan.mode,
            ready_after: Duration::ZERO,
            has_floor: false,
            before: dir.join("before"),
            host: Host { program: Program::new(plan.server.as_deref())?, data, log: dir.join("server.log"), machine },
        })
    }

    /// Plays some rounds. Each begins with a running server and ends with the next one.
    pub(super) async fn play(
        &mut self,
        rounds: u64,
        report: &mut Report,
        progress: &impl Fn(&Report),
    ) -> Result<(), Failure> {
        let mut last = None;
        for _ in 0..rounds {
            report.rounds += 1;
            let server = match last.take() {
                Some(server) => server,
                None => self.start(report).await?,
            };
            last = Some(self.round(server, report).await?);
            progress(report);
        }
        if let Some(server) = last {
            server.kill().await;
        }
        Ok(())
    }

    /// Everybody works, the server is crashed, starts again, and everybody compares.
    async fn round(&mut self, server: Running, report: &mut Report) -> Result<Running, Failure> {
        match self.mode {
            Mode::Kill | Mode::Power => {
                let ending = Ending::any(&mut self.dice, self.host.machine.is_some());
                let starts = if ending == Ending::Starting { 1 + self.dice.below(2) } else { 0 };
                self.crash(server, ending, starts, report).await?;
            }
            Mode::Open => {
                let starts = 2 + self.dice.below(4);
                self.crash(server, Ending::Starting, starts, report).await?;
            }
            Mode::DiskFull => self.fill_disk(server, report).await?,
        }
        self.start(report).await
    }

    /// Adds what the clients have done.
    pub(super) fn tell(&self, report: &mut Report) {
        report.note_answers(self.crew.answered(), self.crew.refused());
    }

    /// Settings for our own server, other ones each time. Little fits into a file, so that much happens in a short time.
    pub(super) fn settings(&mut self) -> Vec<(&'static str, &'static str)> {
        let checkpoint_interval_ms = ["1", "20", "30000"].get(self.dice.len_below(3)).copied().unwrap_or("1");
        // What is relaxed survives the process, but not the machine.
        let is_relaxed = self.host.machine.is_none() && self.dice.one_in(4);
        self.has_floor = self.mode == Mode::DiskFull && self.dice.one_in(2);
        vec![
            ("checkpoint.interval.ms", checkpoint_interval_ms),
            ("durability", if is_relaxed { "relaxed" } else { "synced" }),
            ("dump.interval.ms", if self.dice.one_in(2) { "1" } else { "0" }),
            ("journal.max.bytes", "1048576"),
            ("log.segment.bytes", "1048576"),
            ("log.segment.delete.delay.ms", "0"),
            ("log.retention.check.interval.ms", "20"),
            ("log.cleaner.backoff.ms", "5"),
            ("group.streams.session.timeout.ms", "60000"),
            ("disk.free.min.bytes", if self.has_floor { FLOOR.0 } else { "0" }),
        ]
    }

    /// Starts the server and has everybody compare.
    async fn start(&mut self, report: &mut Report) -> Result<Running, Failure> {
        let settings = self.settings();
        let running = self.host.start(&settings).await?;
        self.ready_after = running.ready_after;
        report.note_start(running.ready_after);
        let patience = if self.host.program.is_own() { Duration::ZERO } else { PATIENCE };
        self.crew.check(&running.address, patience).await?;
        Ok(running)
    }

    /// Crashes a server at work, and so many further starts.
    async fn crash(
        &mut self,
        running: Running,
        ending: Ending,
        starts: u64,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let shift = if self.host.program.is_own() { Shift::new() } else { Shift::patient() };
        let address = running.address.clone();
        let ended = end(running, ending, &shift, &mut self.dice, self.host.machine.as_ref());
        let (worked, ended) = tokio::join!(self.crew.work(&address, &shift), ended);
        worked?;
        ended?;
        self.after_crash(ending == Ending::Failing)?;
        report.note_ending(ending.name());
        for _ in 0..starts {
            let settings = self.settings();
            let starting = self.host.launch(&settings)?;
            moment(&mut self.dice, self.ready_after.mul_f64(1.2)).await;
            starting.kill().await;
            self.after_crash(false)?;
        }
        Ok(())
    }

    /// What the machine does when the server has been killed. With a bad disk the next server mostly starts without a loss
    /// of power, and has to write again what looks written.
    pub(super) fn after_crash(&mut self, is_disk_bad: bool) -> Result<(), Failure> {
        if let Some(panic) = self.host.panic().filter(|_| self.host.program.is_own() && self.mode != Mode::DiskFull) {
            return Err(Fault::new(FaultKind::End, "a thread of the server", panic).into());
        }
        if let Some(machine) = &self.host.machine {
            machine.mend_disk()?;
            if self.mode == Mode::Power && !is_disk_bad || self.dice.one_in(3) {
                machine.lose_power(&mut self.dice)?;
            }
        }
        if self.host.program.is_own() {
            copy(&self.host.data, &self.before).map_err(TortureError::io("copy", &self.host.data))?;
        }
        Ok(())
    }
}

/// Ends a server at work.
async fn end(
    mut server: Running,
    ending: Ending,
    shift: &Shift,
    dice: &mut Dice,
    machine: Option<&Machine>,
) -> Result<(), Failure> {
    if !shift.answered(40 + dice.below(120)).await {
        // Nobody works any more: either all have found a fault, or the server has gone.
        return match server.ended_within(GONE_WITHIN).await {
            Some(status) => Err(Fault::new(FaultKind::End, "at work", words(status)).into()),
            None => Ok(()),
        };
    }
    match ending {
        Ending::Working | Ending::Starting => moment(dice, Duration::from_millis(5)).await,
        Ending::Idle => {
            shift.stop();
            shift.over().await;
        }
        Ending::Stopping => {
            shift.allow_refusals();
            server.ask_to_stop();
            moment(dice, server.ready_after).await;
        }
        Ending::Failing => {
            shift.allow_refusals();
            machine.map_or(Ok(()), Machine::fail_next_sync)?;
            // It ends if it needs what could not be synced, and may go on if not.
            server.ended_within(FAILS_WITHIN).await;
        }
    }
    server.kill().await;
    Ok(())
}

/// Any moment of the next while: the point is that it is not chosen.
pub(super) async fn moment(dice: &mut Dice, within: Duration) {
    let within_us = u64::try_from(within.as_micros()).unwrap_or(u64::MAX).max(1);
    tokio::time::sleep(Duration::from_micros(dice.below(within_us))).await;
}

/// Copies a folder to where another copy may be.
fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    if to.exists() {
        std::fs::remove_dir_all(to)?;
    }
    std::fs::create_dir(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &to)?;
        } else {
            std::fs::copy(entry.path(), to)?;
        }
    }
    Ok(())
}
