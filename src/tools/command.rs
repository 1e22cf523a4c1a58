//! What all commands have in common: options are read, a server is found, and what was said is printed.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use super::menu::Menu;
use super::options::Options;
use super::output::{self, Format, Output};
use super::{Tool, ToolError};
use crate::client::Security;
use crate::client::admin::{Admin, AdminError, AdminOptions};
use crate::config::{JAAS_FILE, Setting, jaas_file, parse_properties, properties_text};
use crate::runtime::Clock;

/// Kafka's default for `--timeout`.
const TIMEOUT_MS: u64 = 30_000;
/// The release whose tools these stand in for.
const KAFKA_VERSION: &str = "4.4.0";

/// A command that speaks with a broker. `T` is what it knows of itself.
pub(super) struct Session<T = Tool> {
    pub(super) tool: T,
    pub(super) options: Options,
    pub(super) admin: Admin,
    pub(super) output: Output,
    pub(super) clock: Clock,
}

/// How a command is called.
#[derive(Clone, Copy)]
pub(super) struct Frame {
    /// What it calls itself when it speaks with a broker.
    pub(super) name: &'static str,
    /// The options that there are.
    pub(super) menu: &'static Menu,
    /// The server to ask if the command line names none.
    pub(super) bootstrap: Option<&'static str>,
    /// The option that says how long to try each step.
    pub(super) patience: &'static str,
    /// What words mean that belong to no option.
    pub(super) words: fn(&mut Options) -> Result<(), ToolError>,
}

/// Refuses all words that belong to no option: `--delete --group a b` would delete half of what was meant.
pub(super) fn no_words(options: &mut Options) -> Result<(), ToolError> {
    match options.words.first() {
        Some(word) => Err(ToolError::Usage(format!("'{word}' belongs to no option"))),
        None => Ok(()),
    }
}

/// Takes them for topics.
#[allow(clippy::unnecessary_wraps, reason = "others of its kind refuse some")]
pub(super) fn topics(options: &mut Options) -> Result<(), ToolError> {
    let topics = std::mem::take(&mut options.words);
    if !topics.is_empty() {
        options.add("topic", topics);
    }
    Ok(())
}

impl Frame {
    /// Reads the options, has them acted upon, and prints. `act` gives an error for a wrong usage.
    pub(super) fn run(
        self,
        arguments: &[String],
        act: impl FnOnce(Options, Output) -> Result<Output, ToolError>,
    ) -> ExitCode {
        match Options::read(self.menu, arguments).and_then(|options| self.begin(options, act)) {
            Ok(output) => output.finish(),
            Err(error) => {
                let mut output = Output::new(Format::Text);
                match error {
                    ToolError::Usage(told) => output.refusal(format_args!("{told}\n--help shows what there is.")),
                    ToolError::Failed(told) => output.refusal(format_args!("Error: {told}")),
                }
                output.finish()
            }
        }
    }

    fn begin(
        self,
        mut options: Options,
        act: impl FnOnce(Options, Output) -> Result<Output, ToolError>,
    ) -> Result<Output, ToolError> {
        let mut output = Output::new(format(&options)?);
        if options.has("help") {
            output.data(&self.menu.to_string());
            return Ok(output);
        }
        if options.has("version") {
            output.data(&format!("{KAFKA_VERSION} (streamkeeper {})\n", env!("CARGO_PKG_VERSION")));
            return Ok(output);
        }
        (self.words)(&mut options)?;
        act(options, output)
    }

    /// Finds the server and has it asked. Returns what there is to print, and what went wrong on the way.
    ///
    /// # Errors
    /// [`ToolError::Usage`] only.
    pub(super) fn ask<T>(
        self,
        tool: T,
        options: Options,
        output: Output,
        act: impl AsyncFnOnce(&mut Session<T>) -> Result<(), ToolError>,
    ) -> Result<(Output, Result<(), String>), ToolError> {
        let Some(bootstrap) = options.value("bootstrap-server").or(self.bootstrap).map(str::to_owned) else {
            return Err(ToolError::Usage("Missing required argument \"[bootstrap-server]\"".to_owned()));
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let (output, done) = match (self.admin_options(&options), runtime) {
            (Ok((admin_options, security)), Ok(runtime)) => runtime.block_on(async {
                let timeout = admin_options.timeout;
                let tell = |error: &AdminError| output::at_once(format_args!("{error}; trying again for {timeout:?}"));
                match Admin::connect_telling(&[bootstrap], admin_options, security, tell).await {
                    Ok(admin) => {
                        let mut session = Session { tool, options, admin, output, clock: Clock::system() };
                        let done = act(&mut session).await;
                        (session.output, done)
                    }
                    Err(error) => (output, Err(error.into())),
                }
            }),
            (Err(error), _) => (output, Err(error)),
            (_, Err(error)) => (output, Err(ToolError::Failed(error.to_string()))),
        };
        match done {
            Ok(()) => Ok((output, Ok(()))),
            Err(ToolError::Failed(told)) => Ok((output, Err(told))),
            Err(usage) => Err(usage),
        }
    }
}

fn format(options: &Options) -> Result<Format, ToolError> {
    if options.has("export") || options.has("export-offsets") {
        return Ok(Format::Csv);
    }
    match options.value("output") {
        None | Some("text") => Ok(Format::Text),
        Some("json") => Ok(Format::Json),
        Some(other) => Err(ToolError::Usage(format!("Invalid output format '{other}'. Valid formats are: text, json"))),
    }
}

/// Settings of the client: those of files, then those of the command line.
pub(super) fn client_settings(options: &Options) -> Result<Vec<Setting>, ToolError> {
    let mut settings = Vec::new();
    for path in ["producer.config", "consumer.config", "command-config"].iter().filter_map(|name| options.value(name)) {
        settings.extend(read_file(path)?);
    }
    for option in ["producer-property", "consumer-property", "command-property"] {
        settings.extend(given(options, option)?);
    }
    Ok(settings)
}

/// Properties by name: those of a file, then those of options; the last one counts.
pub(super) fn properties(
    options: &Options,
    file: &str,
    names: &[&'static str],
) -> Result<BTreeMap<String, String>, ToolError> {
    let mut settings = options.value(file).map_or_else(|| Ok(Vec::new()), read_file)?;
    for name in names {
        settings.extend(given(options, name)?);
    }
    Ok(settings.into_iter().map(|setting| (setting.key, setting.value)).collect())
}

fn read_file(path: &str) -> Result<Vec<Setting>, ToolError> {
    let bytes = std::fs::read(path).map_err(|error| ToolError::Failed(format!("cannot read {path}: {error}")))?;
    parse_properties(path, &properties_text(&bytes)).map_err(|error| ToolError::Failed(error.to_string()))
}

/// The values of an option as settings.
fn given(options: &Options, option: &str) -> Result<Vec<Setting>, ToolError> {
    let setting = |text: &String| {
        let (key, value) = text
            .split_once('=')
            .ok_or_else(|| ToolError::Usage(format!("Invalid command line properties: '{text}' is not name=value")))?;
        Ok(Setting { key: key.trim().to_owned(), value: value.to_owned(), place: format!("--{option}") })
    };
    options.values(option).iter().map(setting).collect()
}

impl Frame {
    /// What the options and the settings of the client say.
    fn admin_options(self, options: &Options) -> Result<(AdminOptions, Security), ToolError> {
        let timeout = Duration::from_millis(options.number(self.patience)?.unwrap_or(TIMEOUT_MS));
        let mut admin = AdminOptions { client_id: self.name.to_owned(), timeout, ..AdminOptions::default() };
        let settings = client_settings(options)?;
        for setting in &settings {
            let told =
                |why: &str| ToolError::Failed(format!("{}: {} = {}: {why}", setting.place, setting.key, setting.value));
            let millis = || {
                let read = setting.value.trim().parse().map(Duration::from_millis);
                read.map_err(|_| told("it is not a number of milliseconds"))
            };
            match setting.key.as_str() {
                "client.id" => admin.client_id.clone_from(&setting.value),
                "request.timeout.ms" => admin.request_timeout = millis()?,
                "retry.backoff.ms" => admin.retry_backoff = millis()?,
                "retry.backoff.max.ms" => admin.retry_backoff_max = millis()?,
                "default.api.timeout.ms" if !options.has(self.patience) => admin.timeout = millis()?,
                // Others are for TLS and SASL, or for clients that do more.
                _ => {}
            }
        }
        Ok((admin, security(&settings)?))
    }
}

fn security(settings: &[Setting]) -> Result<Security, ToolError> {
    let file = std::env::var("KAFKA_OPTS").ok().and_then(|options| jaas_file(&options));
    let given = settings.iter().map(|setting| (setting.key.as_str(), &setting.value));
    Security::from_settings(file.iter().map(|file| (JAAS_FILE, file)).chain(given)).map_err(|mut error| {
        error.place = settings.iter().rfind(|setting| setting.key == error.key).map(|setting| setting.place.clone());
        ToolError::Failed(error.to_string())
    })
}
