//! `streamkeeper demo`: takes a streams group through its states, and prints them beside the broker's metric.

mod application;
mod instance;
mod view;

use std::io;
use std::time::Duration;

use clap::Args;
use hyper::StatusCode;
use streamkeeper_base::config::ConfigError;
use streamkeeper_base::types::random_seed;
use streamkeeper_client::admin::{AdminError, GroupState};
use streamkeeper_client::records::{FlushError, ReadError};
use streamkeeper_client::simulated_member::changelog_topic;
use streamkeeper_tools as tools;
use streamkeeper_tools::stop_signals::Signals;
use tokio::runtime::Runtime;
use tokio::time::Instant;

use self::application::{Application, TASK_COUNT};
use self::view::{METRIC, View};
use super::http::{self, RequestFailed};
use super::print;
use super::values::{parse_duration, parse_timeout};

/// The time between two steps of the application.
const STEP_INTERVAL: Duration = Duration::from_millis(200);
/// How long the group may take to reach a state. It covers Kafka's longest session timeout twice.
const STATE_TIMEOUT: Duration = Duration::from_mins(3);
/// How long the metrics may be unavailable or disagree with the group's description.
const METRICS_TIMEOUT: Duration = Duration::from_secs(10);

/// Arguments of `demo`.
#[derive(Args, Debug)]
pub(super) struct DemoArguments {
    /// The running broker.
    #[arg(short, long, value_name = "HOST:PORT", default_value = "127.0.0.1:9092")]
    bootstrap_server: String,
    /// The HTTP address of the same broker.
    #[arg(long, value_name = "HOST:PORT|URL", default_value = "127.0.0.1:9464")]
    http: http::Endpoint,
    /// Read client properties from this file, for Kafka's protocol and for HTTP. The HTTP token can also be set in
    /// `STREAMKEEPER_HTTP_TOKEN`.
    #[arg(long, value_name = "FILE")]
    command_config: Option<String>,
    /// Timeout for each operation, such as 500ms or 2m. A number without a unit is in milliseconds [default: 30s].
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout)]
    timeout: Option<Duration>,
    /// How long the group stays in each of its main states. The default exceeds Prometheus's scrape interval in
    /// metrics/scrape.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "17s")]
    pause: Duration,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum DemoError {
    #[error(transparent)]
    Admin(#[from] AdminError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Request(#[from] RequestFailed),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the demo was interrupted")]
    Interrupted,
    #[error("{0}")]
    Failed(String),
}

impl From<FlushError> for DemoError {
    fn from(error: FlushError) -> Self {
        let (FlushError::Rejected { error, .. } | FlushError::Failed(error)) = error;
        Self::Admin(error)
    }
}

/// The names of the demo's group and topics. They are random, so that the demo touches nothing else.
#[derive(Clone)]
struct Names {
    group: String,
    source: String,
    changelog: String,
}

struct Demo<'a> {
    arguments: &'a DemoArguments,
    credentials: http::Credentials,
    names: Names,
    runtime: Runtime,
    signals: Signals,
    application: Application,
    started_at: Instant,
    /// The view that was printed last.
    view: View,
}

/// Runs the demo, and removes its group and topics even if it fails or is interrupted.
pub(super) fn run(arguments: &DemoArguments) -> Result<(), DemoError> {
    let DemoArguments { bootstrap_server, command_config, timeout, .. } = arguments;
    let credentials = http::AuthArguments { command_config: command_config.as_ref().map(Into::into) }.read()?;
    match get(&arguments.http, &credentials, "/metrics") {
        Err(error) if !error.is_denied => {
            return Err(DemoError::Failed(format!("the demo needs a running `streamkeeper serve`: {error}")));
        }
        scraped => scraped?,
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let admin = runtime.block_on(tools::connect(Some(bootstrap_server), command_config.as_deref(), *timeout));
    let group = format!("demo-{:08x}", random_seed() >> 32);
    let names = Names { source: format!("{group}-words"), changelog: changelog_topic(&group), group };
    let mut demo = Demo {
        arguments,
        credentials,
        application: Application::new(names.clone(), admin.map_err(DemoError::Failed)?),
        names,
        signals: runtime.block_on(async { Signals::new() })?,
        runtime,
        started_at: Instant::now(),
        view: View::default(),
    };

    let played = demo.play();
    let Names { group, source, changelog } = demo.names.clone();
    // The terminal may be gone, and the removal must not depend on it.
    let _ = print(format_args!("\nRemoving the group {group} and its topics.\n"));
    if let Err(error) = demo.act(Application::remove) {
        return Err(DemoError::Failed(format!(
            "{}; to remove what is left, wait a minute for the members to expire, then run \
             `streamkeeper groups delete {group} -b {bootstrap_server}` and \
             `streamkeeper topics delete {source} {changelog} --if-exists -b {bootstrap_server}`",
            played.err().unwrap_or(error)
        )));
    }
    played
}

fn get(address: &http::Endpoint, credentials: &http::Credentials, path: &str) -> Result<String, RequestFailed> {
    let (status, body) = http::get(address, credentials, path, METRICS_TIMEOUT)?;
    if status != StatusCode::OK {
        return Err(RequestFailed::new(address, &format!("{path} has the status {status}")));
    }
    Ok(String::from_utf8_lossy(&body).into_owned())
}

impl Demo<'_> {
    fn play(&mut self) -> Result<(), DemoError> {
        let DemoArguments { ref http, pause, .. } = *self.arguments;
        let Names { group, source, .. } = self.names.clone();
        let scheme = if http.is_https() { "https" } else { "http" };
        print(format_args!(
            "A streams group (KIP-1071) counts words. Its members are simulated: they use the real protocol, without a JVM.\n\
             Watch it at {scheme}://{http}/#/group?id={group}\n\
             Each line has the group's state, its sample of {METRIC}, and the tasks.\n"
        ))?;
        self.act(Application::configure_group)?;

        print(format_args!("\n1. The member \"first\" joins, and waits for the missing topic {source}.\n"))?;
        self.application.start_instance("first", pause);
        self.act(Application::step)?;
        if get(http, &self.credentials, &format!("/groups/{group}/explain")).is_err() {
            return Err(DemoError::Failed(format!(
                "the server at {http} does not have the demo's group; give --http and --bootstrap-server of one broker"
            )));
        }
        self.until(|demo| demo.view.state == Some(GroupState::NotReady))?;
        self.hold(pause)?;

        print(
            "\n2. The topic is created, and records flow. The coordinator creates the changelog and assigns the tasks.\n",
        )?;
        self.act(Application::start_input)?;
        self.until(|demo| demo.view.is_stable_with(&[TASK_COUNT]))?;
        self.hold(pause)?;
        self.until(|demo| demo.application.needs_warmups())?;

        print(
            "\n3. \"second\" joins and warms up two tasks. \"first\" runs them meanwhile, and is then slow to revoke them.\n",
        )?;
        self.application.start_instance("second", pause);
        self.until(|demo| demo.view.is_stable_with(&[TASK_COUNT / 2; 2]))?;
        self.hold(pause / 4)?;

        print(
            "\n4. \"first\" is killed. The coordinator sees its connections close, and moves its tasks to \"second\".\n",
        )?;
        self.application.kill_instance("first");
        self.until(|demo| demo.view.is_stable_with(&[TASK_COUNT]))?;
        self.hold(pause / 4)?;

        print("\n5. \"second\" leaves. The group keeps its topology and its offsets.\n")?;
        self.act(Application::stop)?;
        self.until(|demo| demo.view.state == Some(GroupState::Empty))?;
        self.hold(pause)
    }

    /// Runs an action of the application until it ends or a signal arrives.
    fn act<T>(&mut self, action: impl AsyncFnOnce(&mut Application) -> Result<T, DemoError>) -> Result<T, DemoError> {
        self.runtime.block_on(async {
            tokio::select! {
                biased;
                _ = self.signals.received() => Err(DemoError::Interrupted),
                result = action(&mut self.application) => result,
            }
        })
    }

    fn hold(&mut self, duration: Duration) -> Result<(), DemoError> {
        let start = Instant::now();
        while start.elapsed() < duration {
            self.step()?;
        }
        Ok(())
    }

    fn until(&mut self, is_reached: fn(&Self) -> bool) -> Result<(), DemoError> {
        let start = Instant::now();
        while !is_reached(self) {
            if start.elapsed() > STATE_TIMEOUT {
                return Err(DemoError::Failed(format!("the group did not continue within {STATE_TIMEOUT:?}")));
            }
            self.step()?;
        }
        Ok(())
    }

    /// Steps the application, and prints the group if it has changed.
    fn step(&mut self) -> Result<(), DemoError> {
        let start = Instant::now();
        loop {
            let group = self.act(async |application| {
                tokio::time::sleep(STEP_INTERVAL).await;
                application.step().await
            })?;
            let view = group.as_ref().map(View::of).unwrap_or_default();
            if view == self.view {
                return Ok(());
            }
            // The state can change between the description and the scrape. Then the next step prints the new one.
            let error =
                match get(&self.arguments.http, &self.credentials, "/metrics").map(|metrics| view.line(&metrics)) {
                    Ok(Some(line)) => {
                        let seconds = self.started_at.elapsed().as_secs();
                        self.view = view;
                        return Ok(print(format_args!("   {}:{:02}  {line}\n", seconds / 60, seconds % 60))?);
                    }
                    Ok(None) => DemoError::Failed(format!("{METRIC} does not count the demo's group")),
                    Err(error) => error.into(),
                };
            if start.elapsed() > METRICS_TIMEOUT {
                return Err(error);
            }
        }
    }
}
