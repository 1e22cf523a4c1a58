//! Listener tests over real sockets on the loopback interface.

use streamkeeper_client::Client;
use streamkeeper_protocol::messages::ApiVersionsRequest;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

use super::*;
use crate::testing::{Fixture, Setup, endpoint, spawn_mock_runtime};

struct TestServer {
    address: std::net::SocketAddr,
    stop: CancellationToken,
    task: JoinHandle<()>,
    shared: Arc<Shared>,
}

async fn serve_with(setup: Setup) -> (TestServer, streamkeeper_node::mock::Inbox) {
    serve_fixture(Fixture::with(setup)).await
}

async fn serve_fixture(fixture: Fixture) -> (TestServer, streamkeeper_node::mock::Inbox) {
    let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let shared = fixture.shared;
    let stop = fixture.stop;
    let socket = ListenSocket::new(socket, 1);
    let listeners = Arc::new([KafkaListener { socket, endpoint: endpoint(), security: Arc::default() }]);
    let task = tokio::spawn(serve(listeners, Arc::clone(&shared), stop.clone()));
    (TestServer { address, stop, task, shared }, fixture.inbox)
}

impl TestServer {
    async fn client(&self) -> Client {
        let mut client = Client::connect(self.address).await.unwrap();
        client.set_timeout(Duration::from_secs(20));
        client
    }
}

fn setup(max_connections: i32, per_ip: i32) -> Setup {
    let mut setup = Setup::default();
    setup.config.max_connections = max_connections;
    setup.config.max_connections_per_ip = per_ip;
    setup
}

#[tokio::test]
async fn shutdown_closes_all_connections_and_the_port() {
    let (server, inbox) = serve_with(Setup::default()).await;
    let runtime = spawn_mock_runtime(inbox, |input| panic!("{input:?}"));
    let mut first = server.client().await;
    let mut second = server.client().await;
    for client in [&mut first, &mut second] {
        client.send(ApiVersionsRequest::default(), 0).await.unwrap();
    }
    server.stop.cancel();
    server.task.await.unwrap();
    assert!(first.read_frame().await.is_err());
    assert!(Client::connect(server.address).await.is_err(), "the port is free again");
    drop(server.shared);
    runtime.await.unwrap();
}

#[tokio::test]
async fn client_beyond_max_connections_waits_until_another_disconnects() {
    assert_second_client_waits(setup(1, 10)).await;
}

#[tokio::test]
async fn client_beyond_the_open_file_limit_waits_until_another_disconnects() {
    assert_second_client_waits(Setup { connections_max: 1, ..setup(10, 10) }).await;
}

async fn assert_second_client_waits(setup: Setup) {
    let (server, _inbox) = serve_with(setup).await;
    let mut first = server.client().await;
    first.send(ApiVersionsRequest::default(), 0).await.unwrap();
    let mut second = server.client().await;
    second.submit(ApiVersionsRequest::default(), 0).await.unwrap();
    second.set_timeout(Duration::from_millis(50));
    assert!(second.read_frame().await.is_err(), "the client is in the listen backlog");
    second.set_timeout(Duration::from_secs(20));
    drop(first);
    second.receive().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn time_at_the_limit_is_counted_and_raising_the_limit_ends_the_wait() {
    let mut fixture = Fixture::with(setup(1, 10));
    let shared = Arc::clone(&fixture.shared);
    let counts = &shared.spool.connections;
    let _open = counts.try_acquire(IpAddr::from([127, 0, 0, 1]), 10);
    let mut acceptor = Acceptor::default();
    let waited = tokio::time::timeout(Duration::from_millis(2_500), acceptor.wait_for_capacity(&shared));
    assert!(waited.await.is_err());
    let text = shared.metrics.text().unwrap();
    assert!(text.contains("\nstreamkeeper_connections_blocked_seconds_total 2"), "{text}");
    assert!(text.contains("\nstreamkeeper_connections_max 1\n"), "{text}");
    assert!(!acceptor.may_warn(), "a warning was just logged");

    let mut waiting = pin!(acceptor.wait_for_capacity(&shared));
    assert_eq!((&mut waiting).now_or_never(), None);
    fixture.broker_config("max.connections", "2");
    assert_eq!(waiting.await, 2);
}

#[tokio::test]
async fn connection_beyond_the_per_ip_limit_is_closed_immediately() {
    let (server, _inbox) = serve_with(setup(10, 1)).await;
    let mut first = server.client().await;
    first.send(ApiVersionsRequest::default(), 0).await.unwrap();
    let mut second = TcpStream::connect(server.address).await.unwrap();
    assert_eq!(second.read_u8().await.unwrap_err().kind(), std::io::ErrorKind::UnexpectedEof);
    first.send(ApiVersionsRequest::default(), 0).await.unwrap();
}

#[tokio::test]
async fn dynamic_limit_change_applies_to_the_next_connection() {
    let mut fixture = Fixture::with(setup(10, 10));
    fixture.broker_config("max.connections.per.ip", "1");
    let (server, _inbox) = serve_fixture(fixture).await;
    let mut first = server.client().await;
    first.send(ApiVersionsRequest::default(), 0).await.unwrap();
    let mut second = TcpStream::connect(server.address).await.unwrap();
    assert_eq!(second.read_u8().await.unwrap_err().kind(), std::io::ErrorKind::UnexpectedEof);
}

#[tokio::test]
async fn an_override_replaces_the_default_limit_of_its_host() {
    for (per_ip, static_overrides, dynamic_overrides) in
        [(0, "127.0.0.1:1", None), (10, "localhost:1", None), (0, "::2:1", Some("127.0.0.1:1"))]
    {
        let mut setup = setup(10, per_ip);
        setup.config.set(IP_OVERRIDES, static_overrides).unwrap().unwrap();
        let mut fixture = Fixture::with(setup);
        if let Some(overrides) = dynamic_overrides {
            fixture.broker_config(IP_OVERRIDES, overrides);
        }
        let (server, _inbox) = serve_fixture(fixture).await;
        let mut first = server.client().await;
        first.send(ApiVersionsRequest::default(), 0).await.unwrap();
        let mut second = TcpStream::connect(server.address).await.unwrap();
        assert_eq!(second.read_u8().await.unwrap_err().kind(), std::io::ErrorKind::UnexpectedEof);
    }
}

#[tokio::test(start_paused = true)]
async fn stuck_request_delays_shutdown_only_by_the_drain_timeout() {
    let (server, mut inbox) = serve_with(Setup::default()).await;
    let mut client = server.client().await;
    let heartbeat = streamkeeper_protocol::samples::request(streamkeeper_protocol::ApiKey::StreamsGroupHeartbeat, 1);
    client.submit(heartbeat, 1).await.unwrap();
    let parked = inbox.next().await;
    let started_at = tokio::time::Instant::now();
    server.stop.cancel();
    server.task.await.unwrap();
    assert_eq!(started_at.elapsed(), DRAIN_TIMEOUT);
    drop(parked);
    assert!(client.read_frame().await.is_err());
}
