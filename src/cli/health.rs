//! `streamkeeper health`: a readiness check for containers and scripts.

use std::error::Error;
use std::time::Duration;

use clap::Args;
use hyper::StatusCode;
use streamkeeper_base::config::{Address, parse_address};
use streamkeeper_embed::container_listeners;

use super::{environment, http, print};

/// Timeout of the HTTP request. It is short because supervisors retry.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Arguments of `health`.
#[derive(Args, Debug)]
pub(super) struct HealthArguments {
    /// The HTTP address of the broker or gateway.
    #[arg(long, value_name = "HOST:PORT|URL", default_value = "127.0.0.1:9464")]
    http: http::Endpoint,
    #[command(flatten)]
    access: http::AuthArguments,
    /// Use the same HTTP address as `serve --env`: the port of `KAFKA_HTTP_LISTEN`, or 9464 if that is not set.
    #[arg(long, conflicts_with_all = ["http", "command_config"])]
    env: bool,
}

/// Requests `/readyz` once and prints the response if the broker or gateway is ready.
pub(super) fn run(arguments: HealthArguments) -> Result<(), Box<dyn Error>> {
    let credentials =
        if arguments.env { http::Credentials::for_probe(environment())? } else { arguments.access.read()? };
    let address = if arguments.env { address_from_environment()?.into() } else { arguments.http };
    let (status, body) = http::get(&address, &credentials, "/readyz", TIMEOUT)?;
    let message = String::from_utf8_lossy(&body).trim().to_owned();
    if status != StatusCode::OK {
        return Err(format!("the server at {address} is not ready: {message}").into());
    }
    Ok(print(message + "\n")?)
}

fn address_from_environment() -> Result<Address, Box<dyn Error>> {
    let mut settings = environment();
    settings.extend(container_listeners(&settings));
    let listen = settings.iter().find(|setting| setting.key == "http.listen").map_or("", |setting| &setting.value);
    let mut address = parse_address(listen)
        .ok_or_else(|| format!("KAFKA_HTTP_LISTEN is '{listen}', so there is no HTTP address to check"))?;
    if address.is_everywhere() {
        "127.0.0.1".clone_into(&mut address.host);
    }
    Ok(address)
}
