//! `kafka-cluster`: the read-only actions, which health checks call. Kafka's counterpart is `ClusterTool`.

use super::command::{Invocation, Session, to_stderr};
use super::common_options::{ADDRESS, BOOTSTRAP_CONTROLLER, HELP, TIMEOUT};
use super::options::Options;
use super::output::Output;
use super::spec::{CommandSpec, options, script};
use super::style::Style;
use super::{ToolError, api_versions};

pub(super) const KAFKA: CommandSpec = CommandSpec {
    about: "Print the cluster ID (cluster-id), the brokers (list-endpoints) or their API versions (api-versions).",
    sections: &[("Options", &[ADDRESS, OPTIONS])],
    examples: &[("Print the cluster ID", "cluster-id"), ("Check that every broker responds", "api-versions")],
    parser: Some(parse),
    read_operands: |_| Ok(()),
    ..script("kafka-cluster", run)
};

options! {
    OPTIONS {
        /// Timeout, including retries (default: 30000).
        TIMEOUT: Millis;
        /// With list-endpoints, also list fenced brokers.
        INCLUDE_FENCED_BROKERS = "include-fenced-brokers": Flag;
        /// Print help.
        HELP: Flag;
        BOOTSTRAP_CONTROLLER: Unsupported("controllers are not supported; use --bootstrap-server");
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    ClusterId,
    ListEndpoints,
    ApiVersions,
}

fn run(invocation: Invocation<'_>) -> Result<Output, ToolError> {
    let action = check_action(&invocation.options)?;
    invocation.with_admin((), &to_stderr(""), async |session| match action {
        Action::ClusterId => print_id(session).await,
        Action::ListEndpoints => print_endpoints(session).await,
        Action::ApiVersions => api_versions::show(session).await,
    })
}

fn parse(arguments: &[String]) -> Result<Options, ToolError> {
    let mut arguments: Vec<String> = arguments.iter().map(String::as_str).map(long_form).collect();
    // These actions of Kafka's tool are not supported. Drop their options, so that the error is about the action and
    // not about an unknown option.
    if let Some("unregister" | "unregister-controller") = arguments.first().map(String::as_str) {
        arguments.truncate(1);
    }
    KAFKA.parse(Style::Kafka, &arguments)
}

/// Expands the short options of Kafka's tool and its older name for `--command-config`.
fn long_form(argument: &str) -> String {
    match argument {
        "-b" => "--bootstrap-server".to_owned(),
        "-C" => "--bootstrap-controller".to_owned(),
        "-c" | "--config" => "--command-config".to_owned(),
        _ => match argument.strip_prefix("--config=") {
            Some(file) => format!("--command-config={file}"),
            None => argument.to_owned(),
        },
    }
}

fn check_action(options: &Options) -> Result<Action, ToolError> {
    let words: Vec<&str> = options.positional.iter().map(String::as_str).collect();
    let action = match words[..] {
        ["cluster-id"] => Action::ClusterId,
        ["list-endpoints"] => Action::ListEndpoints,
        ["api-versions"] => Action::ApiVersions,
        _ => {
            let text = "The supported actions are cluster-id, list-endpoints and api-versions.";
            return Err(ToolError::Usage(text.to_owned()));
        }
    };
    if options.has(INCLUDE_FENCED_BROKERS) && action != Action::ListEndpoints {
        return Err(ToolError::Usage("--include-fenced-brokers applies only to list-endpoints.".to_owned()));
    }
    Ok(action)
}

async fn print_id(session: &mut Session<()>) -> Result<(), ToolError> {
    let id = session.admin.cluster_id().await?;
    let id = id.ok_or_else(|| ToolError::failed("The cluster has no id.".to_owned()))?;
    session.output.data(&format!("Cluster ID: {}\n", id.escape_debug()));
    Ok(())
}

async fn print_endpoints(session: &mut Session<()>) -> Result<(), ToolError> {
    /// The width of the rack column if no broker has a rack.
    const RACK_WIDTH: usize = 10;

    let mut brokers = session.admin.describe_brokers(session.options.has(INCLUDE_FENCED_BROKERS)).await?;
    brokers.sort_by_key(|broker| broker.broker_id);
    let host_width = brokers.iter().map(|broker| broker.host.len()).max().unwrap_or_default();
    let racks = brokers.iter().filter_map(|broker| broker.rack.as_deref());
    let rack_width = racks.map(str::len).max().unwrap_or(RACK_WIDTH);
    let mut print_row = |[id, host, port, rack, state, kind]: [&str; 6]| {
        let row = format!("{id:10} {host:host_width$} {port:10} {rack:rack_width$} {state:10} {kind:15}");
        session.output.notice(row);
    };
    print_row(["ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE"]);
    for broker in &brokers {
        let rack = broker.rack.as_deref().unwrap_or("null");
        let state = if broker.is_fenced { "fenced" } else { "unfenced" };
        print_row([&broker.broker_id.to_string(), &broker.host, &broker.port.to_string(), rack, state, "broker"]);
    }
    Ok(())
}
