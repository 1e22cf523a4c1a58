//! `streamkeeper check-topology`: asks a group whether it would accept a new version of its application.
//!
//! The new version runs against a temporary broker that has the cluster's topics, without their records. Its first join
//! never reaches that broker, so it gets no task. The join goes to the cluster as a trial instead.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::process::{ExitCode, Stdio};
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use serde_json::json;
use streamkeeper_base::config::NewTopic;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_base::types::printable::{printable, printable_json};
use streamkeeper_client::admin::{Admin, CoordinatorRoute};
use streamkeeper_embed::Server;
use streamkeeper_platform::process::ProcessGroup;
use streamkeeper_protocol::apis::Header;
use streamkeeper_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use streamkeeper_protocol::{Numbering, Request, WireError, tags};
use streamkeeper_tools::stop_signals::until_signal;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::print;
use crate::values::{Output, parse_timeout};

const REJECTED_EXIT_CODE: u8 = 3;
const PLACEHOLDER: &str = "{bootstrap}";
const VARIABLES: [&str; 3] = ["STREAMKEEPER_BOOTSTRAP", "KAFKA_BOOTSTRAP_SERVERS", "SPRING_KAFKA_BOOTSTRAP_SERVERS"];
/// A TLS handshake reads as the length of a larger request.
const REQUEST_BYTES_MAX: u32 = 100 << 20;

/// Arguments of `check-topology`.
#[derive(Args, Debug)]
pub(super) struct CheckTopologyArguments {
    /// The group, which is the application.id.
    group: String,
    /// The broker that has the group.
    #[arg(short, long, value_name = "HOST:PORT", default_value = "127.0.0.1:9092")]
    bootstrap_server: String,
    /// Read client properties, such as those of TLS and SASL, from this file.
    #[arg(long, value_name = "FILE")]
    command_config: Option<String>,
    /// How long the application may take to start, such as 30s. A number without a unit is in milliseconds.
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout, default_value = "2m")]
    timeout: Duration,
    /// The output format.
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    output: Output,
    /// The command that starts the new version. It must connect without TLS or SASL to the address that replaces
    /// {bootstrap} here. That address is also in `STREAMKEEPER_BOOTSTRAP`, `KAFKA_BOOTSTRAP_SERVERS` and
    /// `SPRING_KAFKA_BOOTSTRAP_SERVERS`.
    #[arg(value_name = "COMMAND", required = true, last = true)]
    command: Vec<String>,
}

pub(super) fn run(arguments: &CheckTopologyArguments) -> Result<ExitCode, Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let (server, properties) = (Some(&*arguments.bootstrap_server), arguments.command_config.as_deref());
    let mut admin = runtime.block_on(streamkeeper_tools::connect(server, properties, None))?;
    runtime.block_on(Box::pin(check(&mut admin, arguments)))
}

async fn check(admin: &mut Admin, arguments: &CheckTopologyArguments) -> Result<ExitCode, Box<dyn Error>> {
    let group = arguments.group.as_str();
    let mut join = first_join(admin, arguments).await?;
    if *join.group_id != *group {
        return Err(format!("the application has the application.id '{}', not '{group}'", &*join.group_id).into());
    }
    // A broker that has no trials rejects a join without a rebalance timeout.
    (join.unknown_tagged_fields, join.rebalance_timeout_ms) = (tags::trial(), -1);
    let route = &mut CoordinatorRoute::to_group(group);
    let retriable = |response: &StreamsGroupHeartbeatResponse| {
        if response.error_code == ErrorCode::StreamsInvalidTopology.code() { 0 } else { response.error_code }
    };
    let response = admin.send_to_coordinator(route, (&join, i16::MAX), retriable).await.map_err(|error| {
        let is_unknown = error.code() == Some(ErrorCode::InvalidRequest);
        if is_unknown { "this cluster cannot check a topology".to_owned() } else { error.to_string() }
    })?;

    let is_accepted = response.error_code == 0;
    let verdict = if is_accepted { "accept" } else { "reject" };
    let details: Vec<&str> = response.status.iter().flatten().map(|status| &*status.status_detail).collect();
    let reason = response.error_message.as_deref();
    print(match arguments.output {
        Output::Json => {
            let report = json!({ "group": group, "accepted": is_accepted, "details": details, "reason": reason });
            printable_json(&report.to_string()) + "\n"
        }
        Output::Text => {
            let lines: Vec<String> = details.into_iter().chain(reason).map(printable).collect();
            format!("Group {} would {verdict} this version.\n  {}\n", printable(group), lines.join("\n  "))
        }
    })?;
    Ok(if is_accepted { ExitCode::SUCCESS } else { ExitCode::from(REJECTED_EXIT_CODE) })
}

/// Runs the application until it sends its topology.
async fn first_join(
    admin: &mut Admin,
    arguments: &CheckTopologyArguments,
) -> Result<StreamsGroupHeartbeatRequest, Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    // A server tells only the address that it advertises, so its port is chosen here.
    let behind = TcpListener::bind("127.0.0.1:0").await?.local_addr()?;
    let mut builder = Server::builder().ephemeral().listen(behind.to_string()).advertised_listener(&address);
    // A global table needs its topic before the join.
    for topic in admin.list_topics().await?.into_values().filter(|topic| !topic.is_internal) {
        builder = builder.topic(NewTopic::new(topic.name));
    }
    let broker = builder.start().await?;

    let mut words = arguments.command.iter().map(|word| word.replace(PLACEHOLDER, &address));
    let program = words.next().expect("the command is required");
    let mut command = tokio::process::Command::new(&program);
    command.args(words).envs(VARIABLES.map(|name| (name, &address))).stdin(Stdio::null()).stdout(io::stderr());
    let (mut child, processes) =
        ProcessGroup::spawn(&mut command).map_err(|error| format!("cannot run {program}: {error}"))?;

    let mut relays = JoinSet::new();
    let deadline = tokio::time::Instant::now() + arguments.timeout;
    let join = until_signal(async {
        loop {
            tokio::select! {
                Ok((client, _)) = listener.accept() => drop(relays.spawn(relay(client, behind))),
                Some(Ok(Ok(join))) = relays.join_next() => return join,
                Ok(status) = child.wait() => return Err(format!("the application has ended before its join ({status})")),
                () = tokio::time::sleep_until(deadline) => return Err(format!(
                    "the application has not joined in time; set its bootstrap.servers to {PLACEHOLDER} or to ${}",
                    VARIABLES[0]
                )),
            }
        }
    })
    .await;
    processes.kill();
    broker.stop().await?;
    Ok(join?)
}

/// Passes a connection's requests to the broker, up to a join. The outer error ends only this connection.
async fn relay(mut client: TcpStream, broker: SocketAddr) -> io::Result<Result<StreamsGroupHeartbeatRequest, String>> {
    let mut broker = TcpStream::connect(broker).await?;
    let ((mut requests, mut to_client), (mut responses, mut to_broker)) = (client.split(), broker.split());
    let forward = async {
        loop {
            let length = requests.read_u32().await?;
            let mut frame = vec![0; if length <= REQUEST_BYTES_MAX { length as usize } else { 0 }];
            requests.read_exact(&mut frame).await?;
            let frame = Bytes::from(frame);
            let problem = match decode(&frame) {
                Ok(Some(Request::StreamsGroupHeartbeat(join))) => return Ok(Ok(*join)),
                // The application may have plain consumers too.
                Ok(Some(Request::JoinGroup(join))) if join.protocols.iter().any(|it| &*it.name == "stream") => {
                    "it needs group.protocol=streams"
                }
                Ok(Some(Request::SaslHandshake(_))) | Err(_) => "it must connect with security.protocol=PLAINTEXT here",
                Ok(_) => {
                    to_broker.write_all(&[&length.to_be_bytes(), &frame[..]].concat()).await?;
                    continue;
                }
            };
            return Ok(Err(format!("cannot check the application: {problem}")));
        }
    };
    tokio::select! {
        join = forward => join,
        copied = tokio::io::copy(&mut responses, &mut to_client) => copied.and(Err(io::ErrorKind::UnexpectedEof.into())),
    }
}

/// Returns `None` for a request that the broker does not know in this version, such as a client's first `ApiVersions`.
fn decode(frame: &Bytes) -> Result<Option<Request>, WireError> {
    let (header, body) = Header::decode(frame, Numbering::default())?;
    Ok(header.api.and_then(|api| Request::decode(api, header.version, body).ok()))
}
