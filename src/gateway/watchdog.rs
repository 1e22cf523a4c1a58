//! The watchdog: a child process that kills a hung gateway.
//!
//! The kernel accepts connections on behalf of a hung process, so clients keep connecting to a hung gateway long after
//! another one has taken over. Killing the process closes its ports. The watchdog is a separate process because a
//! thread would stop together with the gateway, for example on SIGSTOP.
//!
//! The gateway ([`supervise`]) writes one line of [`Instructions`] to the stdin of the watchdog ([`run`]), then one
//! empty line per heartbeat. The watchdog exits when that pipe closes.

use std::convert::Infallible;
use std::fs::File;
use std::io::{self, Read};
use std::process::Stdio;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use streamkeeper_client::{Admin, Security};
use streamkeeper_platform::process::{Parent, into_blocking, stdin_pipe};
use streamkeeper_platform::signals::{SignalKind, signal};
use streamkeeper_platform::system::{exit_with_parent, is_busy};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use super::lease::Lease;
use super::upstream::admin_options;

/// The number of heartbeat checks per watchdog timeout.
const CHECKS_PER_TIMEOUT: u32 = 10;
/// The factor by which the timeout is extended while the gateway is running, runnable or waiting for the disk.
const BUSY_FACTOR: u32 = 15;
/// How long logging and releasing the lease may delay the kill.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(1_500);
const RESTART_BACKOFF_MIN: Duration = Duration::from_secs(1);
const RESTART_BACKOFF_MAX: Duration = Duration::from_mins(1);
/// The exit status that a shell reports for SIGKILL.
const KILLED_STATUS: i32 = 137;

/// The watchdog's configuration. It is sent through the pipe because it contains credentials.
#[derive(Deserialize, Serialize)]
pub struct Instructions {
    pub gateway_pid: u32,
    pub timeout: Duration,
    /// `name`, `instance` and `upstream` have the same meaning as in [`super::Options`].
    pub name: String,
    pub instance: u64,
    pub upstream: Vec<String>,
    /// The contents of `--upstream-config`.
    pub upstream_settings: Vec<(String, String)>,
}

/// Runs `gateway` under a watchdog. `command` starts the watchdog process, and is run again whenever that process
/// exits.
///
/// Heartbeats are sent from the calling task, so they stop when `gateway` blocks even if other threads keep running.
pub async fn supervise<T>(mut command: Command, instructions: &Instructions, gateway: impl Future<Output = T>) -> T {
    let is_init = instructions.gateway_pid == 1;
    command.stdin(Stdio::piped()).stdout(if is_init { Stdio::piped() } else { Stdio::null() });
    let mut child = None;
    let heartbeat_loop = async {
        let mut backoff = RESTART_BACKOFF_MIN;
        loop {
            let Err(error) = match command.spawn() {
                Ok(started) => send_heartbeats(child.insert(started), instructions).await,
                Err(error) => Err(error),
            };
            reap(child.take()).await;
            tracing::warn!(%error, "the watchdog is not running; restarting it in {backoff:?}");
            sleep(backoff).await;
            backoff = RESTART_BACKOFF_MAX.min(2 * backoff);
        }
    };
    let outcome = tokio::select! {
        biased;
        never = heartbeat_loop => never,
        outcome = gateway => outcome,
    };
    reap(child).await;
    outcome
}

async fn reap(child: Option<Child>) {
    if let Some(mut child) = child {
        let _ = child.kill().await;
    }
}

async fn send_heartbeats(child: &mut Child, instructions: &Instructions) -> io::Result<Infallible> {
    if let Some(stdout) = child.stdout.take() {
        exit_on_request(into_blocking(stdout)?)?;
    }
    let mut stdin = child.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
    stdin.write_all(&serde_json::to_vec(instructions)?).await?;
    loop {
        stdin.write_all(b"\n").await?;
        sleep(instructions.timeout / CHECKS_PER_TIMEOUT).await;
    }
}

/// Starts a thread that exits the process when the watchdog writes to `requests`. Used when the gateway is PID 1 of a
/// container, because PID 1 cannot be killed from inside its container.
fn exit_on_request(mut requests: File) -> io::Result<()> {
    let wait = move || {
        if requests.read_exact(&mut [0]).is_ok() {
            std::process::exit(KILLED_STATUS);
        }
    };
    thread::Builder::new().name("watchdog".to_owned()).spawn(wait)?;
    Ok(())
}

/// The watchdog process. Returns when the gateway has exited or was killed.
pub fn run() -> io::Result<()> {
    // The watchdog normally exits when the pipe closes. A stopped watchdog cannot notice that, so also tie its life to
    // the gateway's.
    exit_with_parent();
    let gateway = Parent::find();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let hung = runtime.block_on(watch());
    runtime.shutdown_background();
    match hung? {
        Some(instructions) => kill(&gateway, instructions),
        None => Ok(()),
    }
}

/// Reads the instructions and then the heartbeats. Returns the instructions if the gateway hangs, and `None` if it
/// exits.
async fn watch() -> io::Result<Option<Instructions>> {
    // Ignore these signals, which terminals and service managers send to the whole process group. The watchdog must
    // keep running, because the gateway can also hang while it shuts down.
    let _ignored = [signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?, signal(SignalKind::hangup())?];

    let mut lines = BufReader::new(stdin_pipe()?).lines();
    let Some(first) = lines.next_line().await? else { return Ok(None) };
    let instructions: Instructions = serde_json::from_str(&first)?;
    let is_hung = detect_hang(&mut lines, instructions.timeout, || is_busy(instructions.gateway_pid)).await;
    Ok(is_hung.then_some(instructions))
}

/// Returns `true` when heartbeats have stopped, and `false` when the pipe closes or fails.
///
/// It counts missed checks instead of measuring time. A pause of both processes (a suspended VM, `docker pause`) is
/// then one missed check, however long it lasts.
async fn detect_hang(
    heartbeats: &mut Lines<impl AsyncBufRead + Unpin>,
    limit: Duration,
    mut is_busy: impl FnMut() -> bool,
) -> bool {
    let mut missed = 0;
    let mut missed_idle = 0;
    while missed_idle < CHECKS_PER_TIMEOUT && missed < BUSY_FACTOR * CHECKS_PER_TIMEOUT {
        match timeout(limit / CHECKS_PER_TIMEOUT, heartbeats.next_line()).await {
            Ok(Ok(Some(_))) => {
                missed = 0;
                missed_idle = 0;
            }
            Ok(Ok(None) | Err(_)) => return false,
            Err(_) => {
                missed += 1;
                if !is_busy() {
                    missed_idle += 1;
                }
            }
        }
    }
    true
}

/// Releases the lease and kills the gateway. The lease is released first, because the watchdog does not outlive the
/// gateway.
fn kill(gateway: &Parent, instructions: Instructions) -> io::Result<()> {
    let pid = instructions.gateway_pid;
    let (finished, wait) = mpsc::sync_channel::<()>(0);
    // Log and release on another thread, because either can block: a log on a hung disk may be why the gateway hangs.
    let _ = thread::Builder::new().spawn(move || {
        let timeout = instructions.timeout;
        tracing::error!(pid, ?timeout, "the gateway is hung and its watchdog is killing it; see --watchdog-timeout-ms");
        if let Err(error) = release_lease(&instructions) {
            tracing::warn!(%error, "cannot release the lease; the next gateway takes over when it expires");
        }
        streamkeeper_platform::line_queue::STDERR.flush();
        drop(finished);
    });
    let _ = wait.recv_timeout(RELEASE_TIMEOUT);
    // Compare the ids: if the gateway exited before `Parent::find` ran, `gateway` is another process.
    if gateway.id() != pid || gateway.has_exited() {
        return Ok(());
    }
    if pid == 1 {
        // Ask the gateway to exit by itself. See `exit_on_request`.
        io::Write::write_all(&mut io::stdout(), b"\n")?;
    }
    gateway.kill()
}

fn release_lease(instructions: &Instructions) -> Result<(), Box<dyn std::error::Error>> {
    let security = Security::from_settings(instructions.upstream_settings.iter().map(|(key, value)| (key, value)))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let admin = Admin::connect_with(&instructions.upstream, admin_options("watchdog"), security).await?;
        Ok(Lease::new(admin, &instructions.name, instructions.instance).release().await?)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(4);

    /// Whether the watchdog kills a gateway that pauses its heartbeats for each of these durations and then exits.
    async fn is_killed(pauses: &[Duration], is_busy: bool) -> bool {
        let (mut gateway, watchdog) = tokio::io::duplex(64);
        let beating = async move {
            for pause in pauses {
                sleep(*pause).await;
                gateway.write_all(b"\n").await.unwrap();
            }
        };
        let mut lines = BufReader::new(watchdog).lines();
        tokio::join!(detect_hang(&mut lines, LIMIT, || is_busy), beating).0
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_gateway_is_killed_after_the_timeout_and_a_busy_one_much_later() {
        let margin = Duration::from_millis(100);
        for (limit, is_busy) in [(LIMIT, false), (Duration::from_mins(1), true)] {
            assert!(!is_killed(&[limit.saturating_sub(margin); 5], is_busy).await);
            assert!(is_killed(&[limit + margin], is_busy).await);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_of_both_processes_is_one_missed_check() {
        let (mut gateway, watchdog) = tokio::io::duplex(64);
        let pausing = async move {
            tokio::time::advance(Duration::from_hours(1)).await;
            sleep(LIMIT / 2).await;
            gateway.write_all(b"\n").await.unwrap();
        };
        let mut lines = BufReader::new(watchdog).lines();
        assert!(!tokio::join!(biased; detect_hang(&mut lines, LIMIT, || false), pausing).0);
    }
}
