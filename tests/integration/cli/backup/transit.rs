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

/// What a proxy does to an exchange.
#[derive(Clone, Copy)]
enum Damage {
    /// Flips this bit in the response's body.
    FlipBit(usize),
    /// Reads file 2 instead of file 1.
    OtherFile,
    /// Drops the checksum header from this response and all later ones.
    DropChecksums,
}

/// Starts a proxy that damages exchange number `target`. Returns the proxy's address.
#[allow(clippy::disallowed_methods, reason = "the threads belong to the test")]
fn corrupting_proxy(broker: &str, target: usize, damage: Damage) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("an address").to_string();
    let (broker, requests) = (broker.to_owned(), Arc::new(AtomicUsize::new(0)));
    let relay = move |client: TcpStream| -> io::Result<()> {
        let server = TcpStream::connect(&broker)?;
        let (mut from_client, mut from_server) = (BufReader::new(&client), BufReader::new(&server));
        loop {
            let (mut request, _) = read_message(&mut from_client)?;
            let number = requests.fetch_add(1, Ordering::Relaxed);
            if number == target && matches!(damage, Damage::OtherFile) {
                request = request.replace("/files/1?", "/files/2?");
            }
            (&server).write_all(request.as_bytes())?;
            let (mut head, mut body) = read_message(&mut from_server)?;
            match damage {
                Damage::FlipBit(bit) if number == target => {
                    let position = bit / 8 % body.len();
                    body[position] ^= 1 << (bit % 8);
                }
                Damage::DropChecksums if number >= target => {
                    head =
                        head.split_inclusive('\n').filter(|line| !line.starts_with("streamkeeper-crc32c:")).collect();
                }
                _ => {}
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
        let damage =
            if seed == 2 { Damage::OtherFile } else { Damage::FlipBit(WorkloadRng::new(seed).len_below(1 << 16)) };
        let proxy = corrupting_proxy(broker.http(), target, damage);
        let backup = format!("STREAMKEEPER_HTTP_TOKEN={TOKEN} \"$0\" backup copy{seed} --http {proxy}");
        if target == 0 {
            host.assert_fails(&backup, "was changed in transit");
        } else {
            host.run(&format!("{backup}; diff -r clean/logs copy{seed}/logs; diff -r clean/states copy{seed}/states"));
        }
    }
}

#[test]
fn response_without_a_checksum_fails_the_backup() {
    let host = Host::new();
    let broker = host.launcher("data").set("http.backup.enable", "true").set("http.token", TOKEN).start();
    host.write(&broker, "orders", "one");
    // The responses are the listing and the KV store.
    for target in 0..2 {
        let proxy = corrupting_proxy(broker.http(), target, Damage::DropChecksums);
        let backup = format!("STREAMKEEPER_HTTP_TOKEN={TOKEN} \"$0\" backup copy{target} --http {proxy}");
        host.assert_fails(&backup, "has no Streamkeeper-Crc32c header");
    }
}
