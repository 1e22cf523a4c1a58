//! `streamkeeper supervise`: runs a test's application, and stops, kills and starts it as the broker orders.

mod child;

use std::ffi::{OsStr, OsString};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::OptionFuture;
use hyper::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use streamkeeper_embed::{Connection, FixtureError};
use streamkeeper_platform::process::leave_process_group;
use streamkeeper_platform::stdout::print;
use streamkeeper_testkit::faults::applications::Order;
use streamkeeper_tools::stop_signals::StopSignals;
use tokio::process::Command;
use tokio::sync::oneshot;

use child::{Child, Output};

const OUTPUT_INTERVAL: Duration = Duration::from_millis(50);
/// The lines in one request. They fit its size limit even if each byte is escaped.
const LINES_PER_REQUEST: usize = 10;
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The exit code with which a shell reports that it cannot run a program.
const CANNOT_RUN: i32 = 127;

pub struct Options {
    pub http: String,
    pub dir: Option<PathBuf>,
    pub restart_on_failure: bool,
    pub command: Vec<OsString>,
}

#[derive(Debug, thiserror::Error)]
pub enum SuperviseError {
    #[error("cannot run {0:?}: {1}; give the program and its arguments as separate words")]
    Start(String, io::Error),
    #[error("the application's working directory {} does not exist", .0.display())]
    Directory(PathBuf),
    #[error(transparent)]
    Broker(#[from] FixtureError),
    #[error(transparent)]
    System(#[from] io::Error),
}

#[derive(Deserialize)]
struct Registration {
    id: u64,
    bootstrap: String,
    /// The broker's address for other clients.
    replaces: String,
}

struct Supervisor<'a> {
    options: &'a Options,
    broker: Connection,
    registration: Registration,
    output: Output,
}

pub fn run(options: &Options) -> Result<(), SuperviseError> {
    if let Some(dir) = options.dir.as_ref().filter(|dir| !dir.is_dir()) {
        return Err(SuperviseError::Directory(dir.clone()));
    }
    // If the test's whole process group is killed, this process must survive to end the application.
    if !io::IsTerminal::is_terminal(&io::stdin()) {
        leave_process_group();
    }
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(supervise(options))
}

async fn supervise(options: &Options) -> Result<(), SuperviseError> {
    let mut signals = StopSignals::new()?;
    let dismissed = stdin_readable()?;
    let token = std::env::var("STREAMKEEPER_HTTP_TOKEN").ok().filter(|token| !token.is_empty());
    let broker = Connection { address: options.http.clone(), token };
    let program = options.command.first().and_then(|program| Path::new(program).file_name()).unwrap_or_default();
    let body = json!({
        "name": program.to_string_lossy(),
        "supervisor_pid": std::process::id(),
        "restart_on_failure": options.restart_on_failure,
    });
    let registration = broker.parsed(Method::POST, "/test/v1/applications", &body).await?;
    let supervisor = Supervisor { options, broker, registration, output: Output::default() };

    let mut child = None;
    let result = tokio::select! {
        result = supervisor.obey(&mut child) => result,
        () = signals.received() => Ok(()),
        _ = dismissed => Ok(()),
    };
    if let Some(child) = child {
        child.kill().await;
    }
    // The broker may be gone.
    let _ = tokio::time::timeout(CLOSE_TIMEOUT, supervisor.close()).await;
    result
}

impl Supervisor<'_> {
    /// Ends only with an error.
    async fn obey(&self, child: &mut Option<Child>) -> Result<(), SuperviseError> {
        *child = Some(self.spawn()?);
        let Registration { id, bootstrap, .. } = &self.registration;
        print(format!("{}\n", json!({ "id": id, "bootstrap": bootstrap })))?;

        let mut executed = Order { process: 1, ending: None };
        let mut next_order = self.next_order(executed).boxed_local();
        loop {
            tokio::select! {
                order = &mut next_order => {
                    let order = order?;
                    if order.process != executed.process {
                        *child = self.spawn().inspect_err(|error| self.output.push(error.to_string())).ok();
                        if child.is_none() {
                            self.report_exit(CANNOT_RUN).await?;
                        }
                    }
                    if let Some((child, ending)) = child.as_mut().zip(order.ending).filter(|_| order != executed) {
                        child.end(ending);
                    }
                    executed = order;
                    next_order = self.next_order(executed).boxed_local();
                }
                Some(code) = OptionFuture::from(child.as_mut().map(Child::exit_code)) => {
                    *child = None;
                    self.report_exit(code?).await?;
                }
                () = tokio::time::sleep(OUTPUT_INTERVAL) => self.report_output().await?,
            }
        }
    }

    fn spawn(&self) -> Result<Child, SuperviseError> {
        let (program, arguments) = self.options.command.split_first().expect("the command is a required argument");
        let mut command = Command::new(program);
        command.args(arguments.iter().map(|argument| self.readdress(argument)));
        command.envs(std::env::vars_os().map(|(name, value)| (name, self.readdress(&value))));
        command.env("STREAMKEEPER_BOOTSTRAP", &self.registration.bootstrap);
        if let Some(dir) = &self.options.dir {
            command.current_dir(dir);
        }
        Child::spawn(command, self.output.clone())
            .map_err(|error| SuperviseError::Start(program.to_string_lossy().into_owned(), error))
    }

    fn readdress(&self, word: &OsStr) -> OsString {
        let Registration { bootstrap, replaces, .. } = &self.registration;
        word.to_str().map_or_else(|| word.to_owned(), |text| replace_address(text, replaces, bootstrap).into())
    }

    async fn next_order(&self, executed: Order) -> Result<Order, FixtureError> {
        self.broker.parsed(Method::POST, &self.path("/orders"), &json!(executed)).await
    }

    async fn report_output(&self) -> Result<(), FixtureError> {
        for lines in self.output.take().chunks(LINES_PER_REQUEST) {
            self.broker.request(Method::POST, &self.path("/events"), &json!({ "output": lines })).await?;
        }
        Ok(())
    }

    async fn report_exit(&self, code: i32) -> Result<(), FixtureError> {
        self.report_output().await?;
        self.broker.request(Method::POST, &self.path("/events"), &json!({ "exit_code": code })).await.map(drop)
    }

    async fn close(&self) -> Result<(), FixtureError> {
        self.report_output().await?;
        self.broker.request(Method::DELETE, &self.path(""), &Value::Null).await.map(drop)
    }

    fn path(&self, suffix: &str) -> String {
        format!("/test/v1/applications/{}{suffix}", self.registration.id)
    }
}

fn replace_address(text: &str, old: &str, new: &str) -> String {
    let mut parts = text.split(old);
    let mut replaced = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let is_other_port = part.starts_with(|next: char| next.is_ascii_digit());
        replaced.extend([if is_other_port { old } else { new }, part]);
    }
    replaced
}

/// Completes at the first byte or at the end. A fixture writes a byte, because a forked process may keep the pipe open.
fn stdin_readable() -> io::Result<oneshot::Receiver<()>> {
    let (sender, receiver) = oneshot::channel();
    std::thread::Builder::new().name("stdin".to_owned()).spawn(move || {
        let _ = io::stdin().read_exact(&mut [0]);
        drop(sender);
    })?;
    Ok(receiver)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_whole_address_is_replaced() {
        assert_eq!(replace_address("-b=h:40,h:401,kafka://h:40", "h:40", "h:7"), "-b=h:7,h:401,kafka://h:7");
    }
}
