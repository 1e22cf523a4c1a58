//! Backups over a network that corrupts a request or a response.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use streamkeeper::torture::WorkloadRng;

use super::{Host, TOKEN};

/// Reads an HTTP message, and returns its head and body.
fn read_message(input: &mut impl BufRead) -> io::Result<(String, Vec<u8>)> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if input.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    input.read_exact(&mut body)?;
    Ok((head, body))
}

/// Starts a proxy that flips one bit in the body of response number `target`. Without a `bit`, that request reads file 2
/// instead of file 1. Returns the proxy's address.
#[allow(clippy::disallowed_methods, reason = "the threads belong to the test")]
fn corrupting_proxy(broker: &str, target: usize, bit: Option<usize>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("an address").to_string();
    let (broker, requests) = (broker.to_owned(), Arc::new(AtomicUsize::new(0)));
    let relay = move |client: TcpStream| -> io::Result<()> {
        let server = TcpStream::connect(&broker)?;
        let (mut from_client, mut from_server) = (BufReader::new(&client), BufReader::new(&server));
        loop {
            let (mut request, _) = read_message(&mut from_client)?;
            let is_target = requests.fetch_add(1, Ordering::Relaxed) == target;
            if is_target && bit.is_none() {
                request = request.replace("/files/1?", "/files/2?");
            }
            (&server).write_all(request.as_bytes())?;
            let (head, mut body) = read_message(&mut from_server)?;
            if is_target && let Some(bit) = bit {
                let position = bit / 8 % body.len();
                body[position] ^= 1 << (bit % 8);
            }
            (&client).write_all(&[head.as_bytes(), &body].concat())?;
        }
    };
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let relay = relay.clone();
            thread::spawn(move || relay(client));
        }
    });
    address
}

#[test]
fn corrupt_exchange_is_repeated_or_fails_the_backup() {
    let host = Host::new();
    let broker = host.launcher("data").set("http.backup.enable", "true").set("http.token", TOKEN).start();
    host.write(&broker, "orders", "one");
    host.write(&broker, "refunds", "two");
    host.run("sk backup clean");
    for seed in 0..12 {
        // The responses are the listing, the KV store and the first segment.
        let target = usize::try_from(seed % 3).expect("a small number");
        let bit = (seed != 2).then(|| WorkloadRng::new(seed).len_below(1 << 16));
        let proxy = corrupting_proxy(broker.http(), target, bit);
        let backup = format!("STREAMKEEPER_HTTP_TOKEN={TOKEN} \"$0\" backup copy{seed} --http {proxy}");
        if target == 0 {
            host.assert_fails(&backup, "was changed in transit");
        } else {
            host.run(&format!("{backup}; diff -r clean/logs copy{seed}/logs; diff -r clean/states copy{seed}/states"));
        }
    }
}
