//! Bad neighbors: clients that are slow, paused, vanished or killed. They check nothing. The crash test and the
//! `neighbors` benchmark run healthy clients next to them.
//!
//! Each neighbor is a task that sends requests which were encoded once, so hundreds need little CPU time.

use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use streamkeeper_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper_protocol::messages::{ApiVersionsRequest, FetchRequest};
use streamkeeper_protocol::{Request, message};
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::clients::produce_request;
use super::rng::{WorkloadRng, random_duration, random_sleep};

/// The interval between two pieces of a transfer.
const TICK: Duration = Duration::from_millis(100);
/// 200 kB/s and 40 kB/s. Both exceed the minimum rates that the broker documents.
const READ_BYTES_PER_TICK: usize = 20_000;
const WRITE_BYTES_PER_TICK: usize = 4_000;
const UPLOAD_BYTES: usize = 1_000_000;
const RECEIVE_BUFFER_BYTES: u32 = 32 * 1024;
/// A reader pipelines its fetches, so that even short responses fill its socket.
const FETCHES_IN_FLIGHT: usize = 3;
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// The correlation id of a probe. All other requests have 0.
const PROBE_ID: i32 = 1;
/// Longer than any test.
const FOREVER: Duration = Duration::from_hours(24);

/// What a neighbor does wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Neighbor {
    /// Fetches the backlog again and again.
    Reader(Pace),
    /// Uploads `Produce` requests of 1 MB.
    Writer(Pace),
    /// Opens a fetch session for the empty partitions, and is killed without closing it.
    KilledConsumer,
}

/// How a reader or a writer transfers its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Pace {
    /// Slowly and steadily.
    Slow,
    /// Slowly, with long pauses.
    Paused,
    /// Stops for good in its first transfer, and never closes the connection.
    Vanished,
    /// Slowly, until it closes the connection in the middle of a transfer.
    Killed,
}

impl Neighbor {
    /// One neighbor of each kind.
    pub const ALL: &[Self] = &[
        Self::Reader(Pace::Slow),
        Self::Writer(Pace::Slow),
        Self::Reader(Pace::Paused),
        Self::Writer(Pace::Paused),
        Self::Reader(Pace::Vanished),
        Self::Writer(Pace::Vanished),
        Self::Reader(Pace::Killed),
        Self::Writer(Pace::Killed),
        Self::KilledConsumer,
    ];
}

/// The topic that the neighbors use, and the time scale of their behavior.
#[derive(Clone, Copy, Debug)]
pub struct Neighborhood {
    /// The topic's name. The writers append to partition 0.
    pub topic: &'static str,
    /// The first partitions, which must have at least 1 MB of records each.
    pub backlog_partitions: i32,
    /// All partitions. Those after the backlog must be empty.
    pub partitions: i32,
    /// The longest pause, and the longest life of a neighbor that is killed.
    pub period: Duration,
}

/// What all neighbors together have done so far.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Traffic {
    /// The number of connections that were opened.
    pub connections: AtomicUsize,
    /// The bytes that the readers have read.
    pub read_bytes: AtomicUsize,
    /// The bytes that the writers have written.
    pub written_bytes: AtomicUsize,
}

/// Running neighbors. Each is replaced when it is killed or disconnected. They stop when this is dropped.
pub struct Neighbors {
    shared: Arc<Shared>,
    tasks: JoinSet<io::Result<()>>,
}

struct Shared {
    address: SocketAddr,
    period: Duration,
    backlog_fetch: Bytes,
    session_fetch: Bytes,
    upload: Bytes,
    probe: Bytes,
    traffic: Traffic,
}

impl Neighbors {
    /// Connects `count` neighbors, which take turns through `kinds`, and runs them on the current runtime.
    ///
    /// # Errors
    /// If a connection cannot be opened.
    pub async fn start(
        address: SocketAddr,
        neighborhood: Neighborhood,
        kinds: &[Neighbor],
        count: usize,
        rng: &mut WorkloadRng,
    ) -> io::Result<Self> {
        let Neighborhood { topic, backlog_partitions, partitions, period } = neighborhood;
        let shared = Arc::new(Shared {
            address,
            period,
            backlog_fetch: encode(fetch_request(topic, 0..backlog_partitions, -1), 12, 0),
            session_fetch: encode(fetch_request(topic, backlog_partitions..partitions, 0), 12, 0),
            upload: encode(produce_request(topic, 0, &vec![0; UPLOAD_BYTES]), 9, 0),
            probe: encode(ApiVersionsRequest::default(), 0, PROBE_ID),
            traffic: Traffic::default(),
        });
        let mut neighbors = Self { shared: Arc::clone(&shared), tasks: JoinSet::new() };
        for kind in kinds.iter().cycle().take(count) {
            let connection = Connection { stream: shared.connect().await?, shared: shared.clone(), rng: rng.split() };
            neighbors.tasks.spawn(connection.run(*kind));
        }
        Ok(neighbors)
    }

    /// The totals since the start.
    #[must_use]
    pub fn traffic(&self) -> &Traffic {
        &self.shared.traffic
    }
}

fn encode(request: impl Into<Request>, version: i16, correlation_id: i32) -> Bytes {
    request.into().encode(version, correlation_id, Some("neighbor")).expect("the request is valid in this version")
}

/// A fetch from offset 0 with the default limits of Kafka's consumer. Session epoch 0 opens a session, and -1 does not.
fn fetch_request(topic: &str, partitions: Range<i32>, session_epoch: i32) -> FetchRequest {
    let partitions =
        partitions.map(|index| message!(FetchPartition { partition: index, partition_max_bytes: 1 << 20 }));
    message!(FetchRequest {
        max_wait_ms: 500,
        min_bytes: 1,
        max_bytes: 50 << 20,
        session_epoch: session_epoch,
        topics: vec![message!(FetchTopic { topic: topic.into(), partitions: partitions.collect() })],
    })
}

impl Shared {
    /// Connects as if over a network. The buffers of plain loopback take megabytes, and would hide a slow reader.
    async fn connect(&self) -> io::Result<TcpStream> {
        let socket = if self.address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
        super::use_ethernet_segments(&socket)?;
        let stream = socket.connect(self.address).await?;
        self.traffic.connections.fetch_add(1, Ordering::Relaxed);
        Ok(stream)
    }
}

/// One neighbor. Its transfers end only with an error, which means that the broker has closed the connection.
struct Connection {
    stream: TcpStream,
    shared: Arc<Shared>,
    rng: WorkloadRng,
}

impl Connection {
    /// Runs until the broker refuses a connection. The broker is then gone, and another program may get its port.
    async fn run(mut self, kind: Neighbor) -> io::Result<()> {
        loop {
            let lifetime = match kind {
                Neighbor::Reader(Pace::Killed) | Neighbor::Writer(Pace::Killed) | Neighbor::KilledConsumer => {
                    random_duration(&mut self.rng, self.shared.period)
                }
                Neighbor::Reader(_) | Neighbor::Writer(_) => FOREVER,
            };
            let is_disconnected = timeout(lifetime, self.misbehave(kind)).await.is_ok();
            if is_disconnected {
                random_sleep(&mut self.rng, TICK).await;
            }
            self.stream = self.shared.connect().await?;
        }
    }

    async fn misbehave(&mut self, kind: Neighbor) -> io::Result<()> {
        match kind {
            Neighbor::Reader(pace) => self.read_backlog(pace).await,
            Neighbor::Writer(pace) => self.upload(pace).await,
            Neighbor::KilledConsumer => {
                self.stream.write_all(&self.shared.session_fetch).await?;
                loop {
                    self.skip_response().await?;
                }
            }
        }
    }

    async fn read_backlog(&mut self, pace: Pace) -> io::Result<()> {
        self.stream.write_all(&self.shared.backlog_fetch.repeat(FETCHES_IN_FLIGHT)).await?;
        let mut buffer = vec![0; READ_BYTES_PER_TICK];
        // Neighbors that start together must not all wake up together.
        random_sleep(&mut self.rng, TICK).await;
        loop {
            let mut remaining = self.stream.read_u32().await?.saturating_sub(4) as usize;
            let is_probe = self.stream.read_i32().await? == PROBE_ID;
            while remaining > 0 {
                if !is_probe {
                    self.pause_reading(pace).await?;
                }
                buffer.resize(remaining.min(READ_BYTES_PER_TICK), 0);
                remaining -= self.stream.read_exact(&mut buffer).await?;
                self.shared.traffic.read_bytes.fetch_add(buffer.len(), Ordering::Relaxed);
            }
            if !is_probe {
                self.stream.write_all(&self.shared.backlog_fetch).await?;
            }
        }
    }

    /// A broker's FIN waits behind the unread data, so a long pause sends probes, which a closed socket resets.
    async fn pause_reading(&mut self, pace: Pace) -> io::Result<()> {
        let end = Instant::now() + self.next_pause(pace);
        while Instant::now() + PROBE_INTERVAL < end {
            let _ = timeout(PROBE_INTERVAL, self.stream.ready(Interest::ERROR)).await;
            self.stream.write_all(&self.shared.probe).await?;
        }
        sleep_until(end).await;
        Ok(())
    }

    async fn upload(&mut self, pace: Pace) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        // The first upload begins with a burst, so that the writers are at all stages of a request from the start.
        let mut burst_bytes = WRITE_BYTES_PER_TICK + self.rng.len_below(UPLOAD_BYTES - WRITE_BYTES_PER_TICK);
        loop {
            let (burst, rest) = shared.upload.split_at(std::mem::take(&mut burst_bytes));
            self.write(burst).await?;
            random_sleep(&mut self.rng, TICK).await;
            for piece in rest.chunks(WRITE_BYTES_PER_TICK) {
                // No response is due, so the read ends only if the broker closes the connection.
                if timeout(self.next_pause(pace), self.stream.read_u8()).await.is_ok() {
                    return Err(io::ErrorKind::ConnectionAborted.into());
                }
                self.write(piece).await?;
            }
            self.skip_response().await?;
        }
    }

    async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await?;
        self.shared.traffic.written_bytes.fetch_add(bytes.len(), Ordering::Relaxed);
        Ok(())
    }

    async fn skip_response(&mut self) -> io::Result<()> {
        let len = self.stream.read_u32().await?;
        tokio::io::copy(&mut (&mut self.stream).take(len.into()), &mut tokio::io::sink()).await?;
        Ok(())
    }

    /// The time until the next piece of a transfer.
    fn next_pause(&mut self, pace: Pace) -> Duration {
        match pace {
            Pace::Vanished => FOREVER,
            Pace::Paused if self.rng.one_in(5) => TICK + random_duration(&mut self.rng, self.shared.period),
            Pace::Slow | Pace::Paused | Pace::Killed => TICK,
        }
    }
}
