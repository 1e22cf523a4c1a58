//! HTTP requests, as little of HTTP as that takes.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::Value;

/// Status and body of an answer to GET.
pub fn get(address: &str, path: &str) -> std::io::Result<(u16, String)> {
    send(address, "GET", path, &[("Host", address)], "")
}

/// Status and body of an answer; both are JSON.
pub fn post(address: &str, path: &str, body: &Value) -> (u16, Value) {
    json(address, "POST", path, &body.to_string())
}

/// Sends JSON. Returns status and body of the answer.
pub fn put(address: &str, path: &str, json: &str) -> std::io::Result<(u16, String)> {
    send(address, "PUT", path, &[("Host", address), ("Content-Type", "application/json")], json)
}

/// As [`post`], with any method.
pub fn json(address: &str, method: &str, path: &str, body: &str) -> (u16, Value) {
    let (status, body) = send(address, method, path, &[("Host", address)], body).expect("it answers");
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
    // Version 1.0, so that the body comes whole and the connection closes behind it.
    let mut request = format!("{method} {path} HTTP/1.0\r\nContent-Length: {}\r\n", body.len());
    request.extend(headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")));
    write!(stream, "{request}\r\n{body}")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or(0);
    Ok((status, body.to_owned()))
}

/// Asks until the answer has `text`, as it will with one of the next samples. Returns that answer.
pub async fn get_with(address: &str, path: &str, text: &str) -> String {
    let mut body = String::new();
    for _ in 0..600 {
        (_, body) = get(address, path).expect("it answers");
        if body.contains(text) {
            return body;
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    panic!("{path} does not come to have {text}: {body}");
}
