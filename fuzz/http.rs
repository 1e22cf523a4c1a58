//! Fuzzes the HTTP server, with the web UI, test control and the schema registry enabled. Checks that no request gets
//! status 500 or bypasses token authentication.

use base64::prelude::{BASE64_STANDARD, Engine};
use streamkeeper::{NewTopic, Server};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::server::{self, HANG_TIMEOUT, PARKED_TIMEOUT, contains};

/// The `http.token` of the server that handles inputs with an `Authorization` header.
pub const TOKEN: &str = "0123456789abcdefgh";

/// Inputs whose headers contain this text go to the schema registry.
pub const REGISTRY_CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// Injected faults and snapshots accumulate, so a server is replaced after this many inputs.
const INPUTS_PER_SERVER: usize = 2000;

/// Two servers, without and with a token, and the number of inputs each has processed.
pub struct Http {
    servers: [Option<(Server, usize)>; 2],
    runtime: Runtime,
}

impl Default for Http {
    fn default() -> Self {
        Self { servers: [None, None], runtime: server::runtime() }
    }
}

impl Http {
    /// Sends one request: headers, an empty line and a body. `Content-Length` is added automatically. Returns `false`
    /// if the status is 400 or above, or if the connection is closed without a response.
    pub fn request(&mut self, input: &[u8]) -> bool {
        let has_token = contains(input, "uthorization");
        let slot = &mut self.servers[usize::from(has_token)];
        let status = server::without_panic(&self.runtime, async {
            let (server, input_count) = match slot.take().filter(|(_, count)| *count < INPUTS_PER_SERVER) {
                Some(running) => running,
                None => (start(has_token).await, 0),
            };
            let lower = input.to_ascii_lowercase();
            let can_park =
                ["/wait", "down_ms", "\\u", "transfer-encoding", "content-length"].map(|word| contains(&lower, word));
            let max_wait = if can_park.contains(&true) { PARKED_TIMEOUT } else { HANG_TIMEOUT };
            let status = timeout(max_wait, send(&server, input)).await;
            assert!(status.is_ok() || max_wait != HANG_TIMEOUT, "no response");
            // Discard the server after a timeout: the pending request may hold a wait slot or keep the server stopped.
            *slot = status.is_ok().then_some((server, input_count + 1));
            status.ok()
        });
        let Some(status) = status else { return true };
        assert_ne!(status, Some(500));
        if has_token && status.is_some_and(|status| (200..400).contains(&status)) {
            let exemptions = [TOKEN, &BASE64_STANDARD.encode(TOKEN), "/healthz", "/readyz"];
            assert!(exemptions.iter().any(|exemption| contains(input, exemption)), "served without the token");
        }
        status.is_some_and(|status| status < 400)
    }
}

async fn start(has_token: bool) -> Server {
    let settings: &[_] = if has_token { &[("http.token", TOKEN)] } else { &[] };
    let builder = server::builder(settings).http("127.0.0.1:0").schema_registry("127.0.0.1:0").test_control();
    builder.topic(NewTopic::new("orders").partitions(2)).start().await.expect("the server starts")
}

/// Returns the status of the first response, or `None` if the server closes the connection without one.
async fn send(server: &Server, input: &[u8]) -> Option<u16> {
    let head = server::split(input, b"\r\n\r\n")[0];
    let body = input.get(head.len() + 4..).unwrap_or_default();
    let is_for_registry = contains(head, REGISTRY_CONTENT_TYPE);
    let address = if is_for_registry { server.schema_registry_address() } else { server.http_address() };
    let mut stream = server::connect(address?).await;
    let length = format!("\r\nContent-Length: {}\r\n\r\n", body.len());
    stream.write_all(&[head, length.as_bytes(), body].concat()).await.ok()?;
    let mut line = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut line).await.ok()?;
    str::from_utf8(&line["HTTP/1.1 ".len()..]).ok()?.parse().ok()
}
