//! A minimal blocking HTTP client.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::Value;

/// Sends a GET request. Returns the status and the body.
pub fn get(address: &str, path: &str) -> std::io::Result<(u16, String)> {
    send(address, "GET", path, &[("Host", address)], "")
}

/// Sends a POST request with a JSON body. Returns the status and the parsed JSON response.
pub fn post(address: &str, path: &str, body: &Value) -> (u16, Value) {
    json(address, "POST", path, &body.to_string())
}

/// Sends a PUT request with a JSON body. Returns the status and the body.
pub fn put(address: &str, path: &str, json: &str) -> std::io::Result<(u16, String)> {
    send(address, "PUT", path, &[("Host", address), ("Content-Type", "application/json")], json)
}

/// Sends a request with any method. Returns the status and the parsed JSON response.
pub fn json(address: &str, method: &str, path: &str, body: &str) -> (u16, Value) {
    let (status, body) = send(address, method, path, &[("Host", address)], body).expect("a response");
    (status, serde_json::from_str(&body).unwrap_or_else(|error| panic!("{method} {path}: {body:?}: {error}")))
}

/// Sends a request with these headers. Returns status and body.
pub fn send(
    address: &str,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> std::io::Result<(u16, String)> {
    let mut stream = TcpStream::connect(address)?;
    // With HTTP/1.0 the response is not chunked, and the server closes the connection after it.
    let mut request = format!("{method} {path} HTTP/1.0\r\nContent-Length: {}\r\n", body.len());
    request.extend(headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")));
    request.extend(["\r\n", body]);
    // A single write, because a server that responds before the body has arrived resets the connection.
    stream.write_all(request.as_bytes())?;

    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or(0);
    Ok((status, body.to_owned()))
}

/// Repeats a GET request until the body contains `text`, and returns that body. Use it for data that the server samples
/// periodically.
pub async fn get_until(address: &str, path: &str, text: &str) -> String {
    let mut body = String::new();
    for _ in 0..600 {
        (_, body) = get(address, path).expect("a response");
        if body.contains(text) {
            return body;
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    panic!("timed out waiting for {path} to contain {text}: {body}");
}
