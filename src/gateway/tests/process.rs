//! A simulated gateway process that can be stopped, killed and frozen.

use std::collections::BTreeMap;
use std::future::{poll_fn, ready};
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use parking_lot::Mutex;
use streamkeeper_base::config::{Address, Config};
use streamkeeper_broker::ServerState;
use streamkeeper_security::Stream;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::cluster;
use super::world::{BOOTSTRAP_PORT, World};
use crate::host::{Host, Listener, Opening};
use crate::{Options, Role};

const SETTINGS: &[(&str, &str)] = &[
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("group.streams.assignment.interval.ms", "0"),
    ("group.streams.min.heartbeat.interval.ms", "500"),
    ("group.streams.heartbeat.interval.ms", "1000"),
    ("group.streams.min.session.timeout.ms", "6000"),
    ("group.streams.session.timeout.ms", "6000"),
    ("group.streams.topology.updates", "when-empty"),
];

pub(super) struct GatewayProcess {
    world: Arc<World>,
    pub(super) stop: CancellationToken,
    pub(super) kill: CancellationToken,
    /// `Some` while the process is frozen, with the wakers of the tasks to resume.
    frozen: Arc<Mutex<Option<Vec<Waker>>>>,
    state: watch::Receiver<ServerState>,
    /// The error that the gateway exited with, if any.
    pub(super) failure: Mutex<Option<String>>,
}

impl GatewayProcess {
    pub(super) fn start(world: &Arc<World>, host: &'static str) -> Arc<Self> {
        let (state, state_rx) = watch::channel(ServerState::Loading);
        let process = Arc::new(Self {
            world: Arc::clone(world),
            stop: CancellationToken::new(),
            kill: CancellationToken::new(),
            frozen: Arc::default(),
            state: state_rx,
            failure: Mutex::default(),
        });
        let mut config = Config::default();
        for (key, value) in SETTINGS {
            config.set(key, value).unwrap().unwrap();
        }
        let logger = Arc::clone(world);
        let options = Options {
            name: "sim".to_owned(),
            instance: host.bytes().map(u64::from).sum(),
            upstream: vec!["cluster:0".to_owned()],
            own_security: cluster::security(world),
            proxy_security: cluster::security(world),
            listen: Address { host: host.to_owned(), port: BOOTSTRAP_PORT },
            advertised_host: host.to_owned(),
            broker_ports: BTreeMap::new(),
            config,
            clock: world.clock.clone(),
            seed: world.random_below(u64::MAX),
            host: process.clone(),
            state,
            on_role_change: Box::new(move |role| {
                logger.log(format_args!("{host} is active: {}", !matches!(role, Role::Standby)));
            }),
        };
        let this = Arc::clone(&process);
        process.spawn(Box::pin(async move {
            let result = crate::run(options, this.stop.clone()).await;
            this.world.log(format_args!("{host} exited: {result:?}"));
            *this.failure.lock() = result.err().map(|error| error.to_string());
            this.kill.cancel();
        }));
        process
    }

    /// Whether the gateway considers itself active. It may have been fenced without knowing.
    pub(super) fn is_active(&self) -> bool {
        !self.kill.is_cancelled() && self.state.borrow().running().is_some()
    }

    pub(super) async fn wait_until_active(&self) {
        for _ in 0..6_000 {
            if self.is_active() {
                return;
            }
            sleep(Duration::from_millis(10)).await;
        }
        panic!("not active after a minute: {:?}", self.failure);
    }

    pub(super) fn freeze(&self) {
        self.frozen.lock().get_or_insert_default();
    }

    pub(super) fn thaw(&self) {
        let wakers = self.frozen.lock().take();
        for waker in wakers.unwrap_or_default() {
            waker.wake();
        }
    }
}

impl Host for GatewayProcess {
    fn listen(&self, address: Address, _backlog: u32) -> BoxFuture<'_, io::Result<Listener>> {
        let (sender, mut backlog) = mpsc::channel(128);
        self.world.ports.lock().insert(address.to_string(), sender);
        let incoming = stream::poll_fn(move |context| backlog.poll_recv(context));
        let connections = incoming.map(|pipe| {
            let stream: Box<dyn Stream> = Box::new(pipe);
            Ok((Ipv4Addr::LOCALHOST.into(), ready(Ok(stream)).boxed()))
        });
        ready(Ok((address.port, connections.boxed()))).boxed()
    }

    fn connect_to_peer(&self, address: String) -> Opening {
        let stream = self.world.open(&address).map(|stream| Box::new(stream) as Box<dyn Stream>);
        ready(stream.ok_or(io::ErrorKind::ConnectionRefused.into())).boxed()
    }

    fn spawn(&self, mut task: BoxFuture<'static, ()>) {
        let frozen = Arc::clone(&self.frozen);
        let kill = self.kill.clone();
        let world = Arc::clone(&self.world);
        let gated = poll_fn(move |context| {
            if kill.is_cancelled() {
                return Poll::Ready(());
            }
            if let Some(wakers) = &mut *frozen.lock() {
                wakers.push(context.waker().clone());
                return Poll::Pending;
            }
            task.poll_unpin(context)
        });
        let task = tokio::spawn(self.kill.clone().run_until_cancelled_owned(gated));
        tokio::spawn(async move {
            if let Err(panic) = task.await {
                world.checker.lock().violations.push(panic.to_string());
            }
        });
    }
}
