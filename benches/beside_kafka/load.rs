//! The load generator. It shares the CPUs with the broker, so it sends pre-encoded frames from blocking threads and
//! reuses its buffers. Its cost is almost all system calls, and hardly depends on the build profile.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use streamkeeper::protocol::Request;

use crate::report::Metric;
use crate::rounds::Sample;
use crate::servers::Server;
use crate::{disk, workloads};

pub const CONNECTIONS: usize = 8;
pub const REQUEST_RATE: Metric = Metric::rate("Requests/s");
pub const THROUGHPUT: Metric = Metric::rate("MB/s");
pub const P999: Metric = Metric::cost("p99.9, ms");
pub const MAX_LATENCY: Metric = Metric::cost("Maximum latency, ms");
pub const CPU: Metric = Metric::cost("CPU per request, µs");
/// Only one response in this many is decoded and checked, to leave the CPUs to the broker.
const CHECK_INTERVAL: usize = 97;
const TIMEOUT: Duration = Duration::from_mins(2);

/// A request and its encoding.
pub struct Frame {
    request: Request,
    version: i16,
    bytes: Bytes,
}

impl Frame {
    pub fn new(request: impl Into<Request>, version: i16) -> Self {
        let request = request.into();
        Self { bytes: workloads::frame(&request, version), request, version }
    }

    /// Asserts that the response to this request has no errors.
    pub fn check(&self, response: &[u8]) {
        workloads::check_response(&self.request, self.version, Bytes::copy_from_slice(response));
    }
}

pub struct Connection {
    stream: BufReader<TcpStream>,
    response: Vec<u8>,
}

impl Connection {
    pub fn open(address: &str) -> Self {
        let stream = TcpStream::connect(address).expect("the broker listens");
        stream.set_nodelay(true).expect("TCP_NODELAY can be set");
        stream.set_read_timeout(Some(TIMEOUT)).expect("the timeout can be set");
        stream.set_write_timeout(Some(TIMEOUT)).expect("the timeout can be set");
        Self { stream: BufReader::new(stream), response: Vec::new() }
    }

    pub fn send(&mut self, frame: &Frame) {
        self.stream.get_mut().write_all(&frame.bytes).expect("the request is sent");
    }

    /// Returns the next response, without its size prefix.
    pub fn receive(&mut self) -> &[u8] {
        let mut prefix = [0; 4];
        self.stream.read_exact(&mut prefix).expect("a response");
        let size = u32::from_be_bytes(prefix) as usize;
        if self.response.len() < size {
            self.response = vec![0; size];
        }
        self.stream.read_exact(&mut self.response[..size]).expect("a complete response");
        &self.response[..size]
    }

    /// Sends `frames` with at most `in_flight` outstanding. Returns the latencies in ms, and the bytes received.
    pub fn exchange<'a>(&mut self, frames: impl Iterator<Item = &'a Frame>, in_flight: usize) -> (Vec<f64>, usize) {
        let mut frames = frames.fuse();
        let mut outstanding = VecDeque::with_capacity(in_flight);
        let mut latencies = Vec::with_capacity(1 << 16);
        let mut received = 0;
        loop {
            while outstanding.len() < in_flight
                && let Some(frame) = frames.next()
            {
                outstanding.push_back((frame, Instant::now()));
                self.send(frame);
            }

            let Some((frame, sent)) = outstanding.pop_front() else { return (latencies, received) };
            let response = self.receive();
            latencies.push(milliseconds_since(sent));
            received += response.len();
            if latencies.len() % CHECK_INTERVAL == 1 {
                frame.check(response);
            }
        }
    }
}

/// The outcome of [`run`].
pub struct Totals {
    pub requests: usize,
    pub received_bytes: usize,
    seconds: f64,
    cpu_seconds: f64,
    latencies: Latencies,
}

impl Totals {
    /// The measurements, given the bytes of record values that each request writes or reads.
    pub fn sample(&self, payload_bytes: usize) -> Sample {
        let rate = self.requests as f64 / self.seconds;
        vec![
            (REQUEST_RATE, rate),
            (THROUGHPUT, rate * payload_bytes as f64 / 1e6),
            (P999, self.latencies.per_mille(999)),
            (MAX_LATENCY, self.latencies.per_mille(1000)),
            (CPU, self.cpu_seconds * 1e6 / self.requests as f64),
        ]
    }
}

/// Divides `frames` into a consecutive share for each connection, which sends its share in a loop for `duration`.
pub fn run(server: &Server, frames: &[Frame], in_flight: usize, duration: Duration) -> Totals {
    run_on(CONNECTIONS, server, frames, in_flight, Some(duration))
}

/// Like [`run`], with this many connections. Without a duration, each frame is sent once.
pub fn run_on(count: usize, server: &Server, frames: &[Frame], in_flight: usize, duration: Option<Duration>) -> Totals {
    disk::sync();
    let connections: Vec<_> = (0..count).map(|_| Connection::open(&server.address)).collect();

    let cpu_before = server.cpu_seconds();
    let started = Instant::now();
    let (latencies, received): (Vec<_>, Vec<_>) = thread::scope(|scope| {
        let mut threads = Vec::new();
        let shares = frames.chunks(frames.len() / count);
        for (mut connection, share) in connections.into_iter().zip(shares) {
            let is_due = move |sent| duration.map_or(sent < share.len(), |duration| started.elapsed() < duration);
            let frames = share.iter().cycle().zip(0..).map_while(move |(frame, sent)| is_due(sent).then_some(frame));
            threads.push(scope.spawn(move || connection.exchange(frames, in_flight)));
        }
        threads.into_iter().map(|thread| thread.join().expect("every request succeeds")).unzip()
    });
    let seconds = started.elapsed().as_secs_f64();
    let cpu_seconds = server.cpu_seconds() - cpu_before;

    let latencies = Latencies::new(latencies.concat());
    Totals { requests: latencies.0.len(), received_bytes: received.iter().sum(), seconds, cpu_seconds, latencies }
}

/// Latencies in ms, sorted.
pub struct Latencies(Vec<f64>);

impl Latencies {
    pub fn new(mut values: Vec<f64>) -> Self {
        values.sort_unstable_by(f64::total_cmp);
        Self(values)
    }

    pub fn per_mille(&self, rank: usize) -> f64 {
        self.0[(self.0.len() * rank).div_ceil(1000) - 1]
    }
}

pub fn milliseconds_since(instant: Instant) -> f64 {
    instant.elapsed().as_secs_f64() * 1e3
}

pub fn sleep_until(instant: Instant) {
    thread::sleep(instant.saturating_duration_since(Instant::now()));
}

/// Returns data that a virtual disk cannot compress.
pub fn random_bytes(count: usize) -> Vec<u8> {
    let mut bytes = vec![0; count];
    File::open("/dev/urandom").and_then(|mut file| file.read_exact(&mut bytes)).expect("/dev/urandom is readable");
    bytes
}
