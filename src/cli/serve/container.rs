//! `serve --env`: reads settings from environment variables, as Kafka's container images do.

use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, Stdio};

use streamkeeper_base::config::{Address, ConfigError, Setting};
use streamkeeper_base::types::CollectMap;

use super::images::{ImageSettings, Variables};

/// The `wurstmeister/kafka` variables that hold a shell command. Each is paired with the variable, if any, whose
/// default value is the command's output.
const COMMAND_VARIABLES: [(&str, Option<&str>); 4] = [
    ("HOSTNAME_COMMAND", Some("KAFKA_ADVERTISED_HOST_NAME")),
    ("PORT_COMMAND", None),
    ("BROKER_ID_COMMAND", Some("KAFKA_BROKER_ID")),
    ("RACK_COMMAND", Some("KAFKA_BROKER_RACK")),
];

/// Adds the settings from the environment and the container defaults to the configuration file's settings.
pub(super) fn add_settings(
    settings: &mut Vec<Setting>,
    overrides: &[(String, String)],
    listen: Option<&Address>,
) -> Result<(), ConfigError> {
    let text = |text: OsString| text.to_string_lossy().into_owned();
    let mut variables: Variables = std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect_map();
    run_commands(&mut variables)?;
    let image = ImageSettings { variables, settings, overrides, listen, root: Path::new("/") };
    let unused = image.apply()?;
    if !unused.is_empty() {
        tracing::info!("these environment variables have no effect: {}", unused.join(", "));
    }
    Ok(())
}

/// Runs each command whose output is needed as a default or for a placeholder such as `_{HOSTNAME_COMMAND}`.
fn run_commands(variables: &mut Variables) -> Result<(), ConfigError> {
    for (name, target_variable) in COMMAND_VARIABLES {
        let command = variables.remove(name).unwrap_or_default();
        if command.is_empty() {
            continue;
        }
        let placeholder = format!("_{{{name}}}");
        let is_unset = |variable: &str| variables.get(variable).is_none_or(String::is_empty);
        let is_superseded = name == "HOSTNAME_COMMAND" && !is_unset("KAFKA_ADVERTISED_LISTENERS");
        let variable_to_set = target_variable.filter(|variable| is_unset(variable) && !is_superseded);
        let has_placeholder = variables.values().any(|value| value.contains(&placeholder));
        if variable_to_set.is_none() && !has_placeholder {
            continue;
        }
        let output = run_shell_command(&command).map_err(|reason| {
            ConfigError::new("", format!("{reason}; remove the variable and set the value directly")).at(name)
        })?;
        for value in variables.values_mut() {
            *value = value.replace(&placeholder, &output);
        }
        if let Some(variable) = variable_to_set {
            variables.insert(variable.to_owned(), output);
        }
    }
    Ok(())
}

fn run_shell_command(command: &str) -> Result<String, String> {
    let output = Command::new("/bin/sh").args(["-c", command]).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("cannot run /bin/sh: {error}"))?;
    let stdout = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    if output.status.success() && !stdout.is_empty() {
        return Ok(stdout);
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(format!("the command failed or printed nothing ({})", stderr.lines().next().unwrap_or("no error message")))
}
