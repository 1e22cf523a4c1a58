//! An embedded broker with its Kafka and HTTP listeners, and the builder that starts it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::config::{Address, Config, ConfigError, Listener, NewTopic, parse_address};
use streamkeeper_base::types::{TimestampMs, random_seed};
use streamkeeper_broker::ListenSocket;
use streamkeeper_broker::limits::has_allowlist;
use streamkeeper_broker::listen::{BACKLOG_MAX, listen_with_backlog};
use streamkeeper_broker::{
    ConnectionRegistry, Endpoint, KafkaListener, ListenerSecurity, ServerState, check_client_auth_applies,
};
use streamkeeper_console::HttpContext;
use streamkeeper_console::ui::WebUi;
use streamkeeper_coordinator::{ServerFailed, StartError};
use streamkeeper_http::HttpAuth;
use streamkeeper_http::access::{AccessRule, Deployment};
use streamkeeper_node::{Loaded, Status};
use streamkeeper_platform::clock::Clock;
#[cfg(feature = "registry")]
use streamkeeper_registry::RegistryApi;
use streamkeeper_state::coordinator::Assignors;
use streamkeeper_state::coordinator::streams::assignor::TaskAssignor;
use streamkeeper_testkit::control::{Control, ControlRoutes};
use streamkeeper_testkit::external::{ExternalOptions, ExternalRun};
use streamkeeper_testkit::faults::Faults;
use streamkeeper_testkit::faults::chaos::Chaos;
use tokio::net::TcpListener;
use tokio::sync::{RwLock, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::host::{Host, HostOptions};
use super::initial::Initial;
use super::location::DataLocation;
use super::users::Users;
use super::{commands, crashes};

/// The initial time of a manual clock: 2020-01-01 UTC.
const MANUAL_CLOCK_START: TimestampMs = TimestampMs(1_577_836_800_000);

/// Configures and starts a [`Server`].
///
/// Create one with `Server::builder`.
#[derive(Clone, Debug)]
pub struct ServerBuilder {
    data_dir: Option<PathBuf>,
    listen: ListenerSpec,
    extra_listeners: Vec<ListenerSpec>,
    http: Option<String>,
    schema_registry: Option<String>,
    config: Config,
    topics: BTreeMap<String, NewTopic>,
    users: Users,
    assignors: Assignors,
    clock: Option<Clock>,
    seed: Option<u64>,
    has_test_control: bool,
    chaos: Option<Chaos>,
    external: Option<ExternalOptions>,
}

/// The bind address and advertised address of a Kafka listener.
#[derive(Clone, Debug)]
struct ListenerSpec {
    /// The listener name, which selects the TLS and SASL settings. An unnamed listener is plaintext.
    name: Option<String>,
    address: String,
    advertised: Option<String>,
}

/// The listener of the web UI or of the schema registry.
struct HttpListener {
    socket: TcpListener,
    address: SocketAddr,
    auth: HttpAuth,
}

impl HttpListener {
    /// Binds `address`, if there is one. `name` identifies the listener in errors.
    async fn bind(address: Option<&str>, config: &Config, name: &str) -> Result<Option<Self>, StartError> {
        let Some(address) = address else { return Ok(None) };
        let socket = listen(address, BACKLOG_MAX).await?;
        let auth = HttpAuth::new(config).map_err(|source| StartError::Security { of: name.to_owned(), source })?;
        Ok(Some(Self { address: local_address(&socket), socket, auth }))
    }

    /// Serves the schema registry on this listener until `stop` is cancelled. Adds the listener's task to `tasks`.
    #[cfg(feature = "registry")]
    fn serve_registry(
        self,
        config: &Config,
        deployment: &Deployment,
        state: &watch::Receiver<ServerState>,
        replacement: &Arc<RwLock<()>>,
        stop: &CancellationToken,
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> Arc<RegistryApi> {
        let exposed = "the schema registry, for reading and writing";
        let access = AccessRule::new(config, self.auth, self.address, deployment, exposed);
        let api = Arc::new(RegistryApi::new(state.clone(), Arc::clone(replacement), access, stop.clone()));
        tasks.push(Arc::clone(&api).spawn(self.socket));
        api
    }
}

impl ServerBuilder {
    /// Stores all data in `dir`, which is created if it does not exist.
    #[must_use]
    pub fn data_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.data_dir = Some(dir.into());
        self
    }

    /// Stores all data in a temporary directory, without fsync. This is the default.
    ///
    /// The directory is deleted when the server is stopped or dropped.
    #[must_use]
    pub fn ephemeral(mut self) -> Self {
        self.data_dir = None;
        self
    }

    /// Sets the `HOST:PORT` address of the Kafka listener.
    ///
    /// Port 0 picks a free port. The default is `127.0.0.1:0`.
    #[must_use]
    pub fn listen(mut self, address: impl Into<String>) -> Self {
        self.listen.address = address.into();
        self
    }

    /// Sets the `HOST:PORT` address that is advertised to clients.
    ///
    /// The default is the listen address, or 127.0.0.1 when listening on a wildcard address such as `0.0.0.0`. Set this
    /// if clients connect from other hosts.
    #[must_use]
    pub fn advertised_listener(mut self, address: impl Into<String>) -> Self {
        self.listen.advertised = Some(address.into());
        self
    }

    /// Replaces all Kafka listeners with named listeners.
    ///
    /// Each listener uses the TLS and SASL settings that are configured for its name (see `docs/security.md`). A
    /// server whose `listeners` setting has TLS or SASL does not start without this call.
    ///
    /// ```
    /// use streamkeeper::{Config, Server};
    ///
    /// let mut config = Config::default();
    /// config.set("listeners", "SASL_PLAINTEXT://127.0.0.1:0").transpose()?;
    /// config.set("sasl.enabled.mechanisms", "SCRAM-SHA-512").transpose()?;
    /// let builder = Server::builder().listeners(config.client_listeners()?).config(config).user("ann", "secret");
    /// # Ok::<(), streamkeeper::config::ConfigError>(())
    /// ```
    #[must_use]
    pub fn listeners(mut self, listeners: impl IntoIterator<Item = Listener>) -> Self {
        let mut listeners = listeners.into_iter().map(|listener| ListenerSpec {
            name: Some(listener.name),
            address: listener.address.to_string(),
            advertised: listener.advertised.map(|address| address.to_string()),
        });
        if let Some(first) = listeners.next() {
            self.listen = first;
            self.extra_listeners = listeners.collect();
        }
        self
    }

    /// Creates a user with SCRAM-SHA-256 and SCRAM-SHA-512 credentials at startup.
    ///
    /// A client's later change or deletion of the user stays, until a startup has another password here.
    #[must_use]
    pub fn user(mut self, name: impl Into<String>, password: impl Into<String>) -> Self {
        self.users.0.insert(name.into(), password.into());
        self
    }

    /// Enables the HTTP listener on a `HOST:PORT` address. It is disabled by default.
    ///
    /// It serves the web UI, `/metrics`, `/healthz`, `/readyz` and the other routes that `/openapi.json` describes.
    #[must_use]
    pub fn http(mut self, address: impl Into<String>) -> Self {
        self.http = Some(address.into());
        self
    }

    /// Enables the Confluent-compatible schema registry on a `HOST:PORT` address (see `docs/schema-registry.md`).
    ///
    /// The default is the setting `schema.registry.listen`. Without either, the registry is disabled.
    #[must_use]
    pub fn schema_registry(mut self, address: impl Into<String>) -> Self {
        self.schema_registry = Some(address.into());
        self
    }

    /// Sets the broker configuration.
    #[must_use]
    pub fn config(mut self, config: Config) -> Self {
        self.config = config;
        self
    }

    /// Creates a topic at startup, and again after a restart or reset if it is missing.
    ///
    /// An existing topic gets the configs that differ from those of the previous startup. A changed partition count that
    /// is not the topic's is an error.
    ///
    /// ```
    /// use streamkeeper::{NewTopic, Server};
    ///
    /// let builder = Server::builder().topic(NewTopic::new("orders").partitions(6).config("cleanup.policy", "compact"));
    /// ```
    #[must_use]
    pub fn topic(mut self, topic: NewTopic) -> Self {
        self.topics.insert(topic.name.clone(), topic);
        self
    }

    /// Registers a custom task assignor for use in `group.streams.assignors`. See [`streamkeeper_state::coordinator::streams::assignor`].
    #[must_use]
    pub fn assignor(mut self, assignor: impl TaskAssignor + 'static) -> Self {
        self.assignors.add(Arc::new(assignor));
        self
    }

    /// Uses a manual clock, which moves only when it is advanced through [`Server::clock`].
    ///
    /// This lets a test of a 45-second timeout run in milliseconds.
    #[must_use]
    pub fn manual_clock(mut self) -> Self {
        self.clock = Some(Clock::manual(MANUAL_CLOCK_START));
        self
    }

    /// Sets the seed for the server's random numbers, such as topic ids. The default is a random seed.
    #[must_use]
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Enables the test control API on the [`ServerBuilder::http`] listener.
    ///
    /// The API lets HTTP clients advance the clock, and reset or crash the server (see `docs/test-control.md`). The
    /// listener must be bound to a loopback address, unless it requires a token or a client certificate.
    #[must_use]
    pub fn test_control(mut self) -> Self {
        self.has_test_control = true;
        self
    }

    /// Injects faults continuously, from the start and again after each reset (see `docs/faults.md`).
    #[must_use]
    pub fn chaos(mut self, chaos: Chaos) -> Self {
        self.chaos = Some(chaos);
        self
    }

    /// Runs a fixture's tests against the Kafka at `bootstrap`. If `unsupported` names an option that they need, they
    /// are all skipped.
    #[doc(hidden)]
    #[must_use]
    pub fn external_kafka(mut self, bootstrap: String, unsupported: Option<String>) -> Self {
        self.external = Some(ExternalOptions { bootstrap, unsupported });
        self
    }

    /// Enables test control, on a free loopback port unless an HTTP address is set.
    pub(super) fn for_fixture(mut self) -> Self {
        self.http.get_or_insert_with(|| "127.0.0.1:0".to_owned());
        self.test_control()
    }

    /// The value of `http.token`, if it is set.
    pub(super) fn http_token(&self) -> Option<String> {
        self.config.explicit_text("http.token").map(str::to_owned)
    }

    /// Starts the server.
    ///
    /// When this returns, the server has recovered all acknowledged data and is serving requests.
    ///
    /// # Errors
    /// Returns a [`StartError`] if an address is in use, or if the data directory is in use, corrupt, not writable or
    /// in a newer format. The directory is left unchanged.
    pub async fn start(self) -> Result<Server, StartError> {
        let mut builder = self;
        let dir = DataLocation::new(builder.data_dir.as_deref())?;
        builder.apply_config()?;
        builder.assignors.claim_names(&mut builder.config);
        builder.assignors.check(&builder.config).map_err(StartError::Assignor)?;
        let (listeners, mut addresses) = builder.bind_listeners().await?;
        let external = Box::pin(builder.start_external(&mut addresses)).await?;
        let mut http = HttpListener::bind(builder.http.as_deref(), &builder.config, "HTTP listener").await?;
        let registry_listener = builder.bind_schema_registry().await?;
        let http_address = http.as_ref().map(|http| http.address);
        let schema_registry =
            registry_listener.as_ref().map(|listener| (listener.address, listener.auth.url(listener.address)));
        let requires_auth = http.as_ref().is_some_and(|http| http.auth.requires_auth());

        let faults = builder.faults();
        let connections = Arc::<ConnectionRegistry>::default();
        let replacement = Arc::default();
        let (mut control, mut command_receiver) = (None, None);
        if builder.is_under_test_control() {
            let (sender, receiver) = commands::channel(http_address, requires_auth)?;
            command_receiver = Some(receiver);
            control = Some(Control {
                bootstrap: addresses.first().cloned().unwrap_or_default(),
                commands: sender,
                faults: Arc::clone(&faults),
                connections: Arc::clone(&connections),
                replacement: Arc::clone(&replacement),
                external: external.as_ref().map(|run| Arc::clone(&run.kafka)),
            });
        }
        let backup_access = http.as_mut().and_then(|http| http.auth.grant_local_access(http.address));

        let (state_tx, state_rx) = watch::channel(ServerState::Loading);
        let deployment = builder.deployment(&listeners, &addresses, state_rx.clone());
        let stop = CancellationToken::new();
        let mut http_tasks = Vec::new();
        #[cfg(feature = "registry")]
        let registry = registry_listener.map(|listener| {
            listener.serve_registry(&builder.config, &deployment, &state_rx, &replacement, &stop, &mut http_tasks)
        });
        if let Some(HttpListener { socket, address, auth }) = http {
            let access = AccessRule::new(&builder.config, auth, address, &deployment, "metrics and groups");
            let is_bootstrap_secured = listeners.first().is_some_and(|listener| !listener.security.is_plaintext());
            let web_ui = WebUi::new(Arc::clone(&connections), is_bootstrap_secured);
            let routes = Box::new(ControlRoutes(control));
            let context = HttpContext::new(state_rx, Some(routes), stop.clone(), web_ui, access);
            #[cfg(feature = "registry")]
            let context = context.with_registry(registry);
            http_tasks.push(context.spawn(socket));
        }

        builder.report_options(http_address, schema_registry.as_ref().map(|(address, _)| *address));
        let options = HostOptions {
            config: builder.config,
            initial: Initial::new(builder.topics, builder.users),
            assignors: builder.assignors,
            clock: builder.clock.unwrap_or_else(Clock::system),
            seed: builder.seed.unwrap_or_else(random_seed),
            faults: Arc::clone(&faults),
            chaos: builder.chaos,
            registry: connections,
            replacement,
            backup_access,
        };
        let host = Arc::new(Box::pin(Host::start(options, dir, listeners.into(), state_tx, stop.clone())).await?);
        tokio::spawn(crashes::run(Arc::downgrade(&host), faults, stop));
        if let Some(receiver) = command_receiver {
            tokio::spawn(commands::run(Arc::downgrade(&host), receiver));
        }
        Ok(Server { host, addresses, http_address, schema_registry, http_tasks, external })
    }

    /// Connects to the external Kafka, if there is one. Its proxy then replaces the advertised `addresses`.
    async fn start_external(&self, addresses: &mut Vec<String>) -> Result<Option<ExternalRun>, StartError> {
        let Some(options) = &self.external else { return Ok(None) };
        let topics = self.topics.values().cloned().collect();
        let run = ExternalRun::start(options.clone(), topics, self.config.num_partitions).await.map_err(|error| {
            StartError::External { bootstrap: options.bootstrap.clone(), reason: error.to_string() }
        })?;
        *addresses = vec![run.bootstrap.clone()];
        Ok(Some(run))
    }

    /// Describes the broker to the access rule of its HTTP listeners. `advertised` has the addresses of `listeners`.
    fn deployment(
        &self,
        listeners: &[KafkaListener],
        advertised: &[String],
        state: watch::Receiver<ServerState>,
    ) -> Deployment {
        let addresses = advertised.iter().chain(&self.http).chain(&self.config.schema_registry_listen);
        let restricts_anonymous = self.config.restricts_anonymous();
        let securities: Vec<_> = listeners.iter().map(|listener| Arc::clone(&listener.security)).collect();
        let has_static_allowlist = self.config.max_connections_per_ip == 0;
        let restricts_hosts =
            move || state.borrow().running().map_or(has_static_allowlist, |it| has_allowlist(&it.handle));
        // One listener is enough. A plaintext listener beside it is often unreachable for those who can reach HTTP.
        let is_secured =
            move || restricts_anonymous || restricts_hosts() || securities.iter().any(|it| it.requires_credentials());
        Deployment {
            addresses: addresses.cloned().collect(),
            is_kafka_secured: Arc::new(is_secured),
            has_test_control: self.is_under_test_control(),
        }
    }

    /// Checks the settings, and adds the topics and users that they declare to those of the builder.
    fn apply_config(&mut self) -> Result<(), ConfigError> {
        self.config.fit_defaults_to_bounds();
        self.config.check_supported()?;
        if self.listen.name.is_none() && self.config.has_secured_listener() {
            let text = "listeners: to serve TLS or SASL, pass Config::client_listeners to ServerBuilder::listeners";
            return Err(ConfigError::new("listeners", text));
        }
        // The builder's topic wins, and then the last one with the same name.
        for topic in self.config.new_topics()?.into_iter().rev() {
            self.topics.entry(topic.name.clone()).or_insert(topic);
        }
        self.users.add_configured(&self.config)
    }

    /// Reports the options that replace a setting to `DescribeConfigs`.
    fn report_options(&mut self, http: Option<SocketAddr>, schema_registry: Option<SocketAddr>) {
        self.config.report_in_use("http.listen", http.map(|address| address.to_string()).unwrap_or_default());
        if let Some(address) = schema_registry {
            self.config.report_in_use("schema.registry.listen", address.to_string());
        }
        if !self.topics.is_empty() {
            let topics: Vec<String> = self.topics.values().map(NewTopic::to_text).collect();
            self.config.report_in_use("create.topics", topics.join(";"));
        }
        if self.has_test_control {
            self.config.report_in_use("test.control.enable", true.to_string());
        }
    }

    fn is_under_test_control(&self) -> bool {
        self.has_test_control || self.config.test_control_enable
    }

    /// Only a broker with test control observes requests, and takes faults from `streamkeeper chaos`.
    fn faults(&self) -> Arc<Faults> {
        let faults = Arc::<Faults>::default();
        if self.is_under_test_control() {
            faults.observer.enable();
            faults.chaos.join_exploration();
        }
        faults
    }

    /// Binds the schema registry's listener, if the registry is enabled. Also stores the effective address in the
    /// configuration, where `None` means that the registry is disabled.
    async fn bind_schema_registry(&mut self) -> Result<Option<HttpListener>, StartError> {
        let address = self.schema_registry.take().or(self.config.schema_registry_listen.take());
        self.config.schema_registry_listen = address.filter(|address| !address.is_empty());
        let Some(address) = &self.config.schema_registry_listen else { return Ok(None) };
        if !cfg!(feature = "registry") {
            let reason =
                "the schema registry is not in this build; enable the Cargo feature `registry` of streamkeeper";
            let source = std::io::Error::new(std::io::ErrorKind::Unsupported, reason);
            return Err(StartError::Listen { address: address.clone(), source });
        }

        self.config.fit_registry_to_memory();
        let address = self.config.schema_registry_listen.as_deref();
        HttpListener::bind(address, &self.config, "schema registry").await
    }

    /// Binds the Kafka listeners and returns them with their advertised addresses. Also writes the bound ports back to
    /// the builder.
    async fn bind_listeners(&mut self) -> Result<(Vec<KafkaListener>, Vec<String>), StartError> {
        let mut listeners = Vec::<KafkaListener>::new();
        let mut addresses = Vec::new();
        let mut bound_texts = Vec::new();
        let mut advertised_texts = Vec::new();
        let specs = std::iter::once(&mut self.listen).chain(&mut self.extra_listeners);
        for ListenerSpec { name, address, advertised: configured } in specs {
            let scheme = name.clone().unwrap_or_else(|| "PLAINTEXT".to_owned());
            let label = format!("listener {scheme}://{address}");
            let loaded = match name {
                Some(name) => ListenerSecurity::new(&self.config, name),
                None => Ok(ListenerSecurity::default()),
            };
            let security = loaded.map_err(|source| StartError::Security { of: label.clone(), source })?;
            let backlog = self.config.socket_listen_backlog_size.unsigned_abs();
            let socket = listen_for_clients(address, backlog).await?;
            let bound = local_address(&socket);
            let advertised_address = advertised(configured.as_deref(), address, bound)?;
            if !is_loopback(bound)
                && let Some(warning) = security.warning()
            {
                tracing::warn!("{label} is reachable from other hosts and {warning} (docs/security.md)");
            }
            addresses.push(advertised_address.to_string());
            listeners.push(KafkaListener {
                socket: ListenSocket::new(socket, backlog),
                security: Arc::new(security),
                endpoint: Arc::new(Endpoint {
                    host: advertised_address.host.as_str().into(),
                    port: advertised_address.port,
                }),
            });
            *address = bound.to_string();
            bound_texts.push(format!("{scheme}://{bound}"));
            advertised_texts.push(format!("{scheme}://{advertised_address}"));
        }
        self.config.report_in_use("listeners", bound_texts.join(","));
        self.config.report_in_use("advertised.listeners", advertised_texts.join(","));
        let (rejected, ignored) = self.config.misplaced_listener_settings();
        rejected.into_iter().next().map_or(Ok(()), Err)?;
        for setting in ignored {
            tracing::warn!("ignoring {setting}");
        }
        let specs = std::iter::once(&self.listen).chain(&self.extra_listeners);
        let names: Vec<&str> = specs.filter_map(|spec| spec.name.as_deref()).collect();
        check_client_auth_applies(&self.config, &names)?;
        if !self.users.0.is_empty() && !listeners.iter().any(|listener| listener.security.has_scram()) {
            tracing::warn!(
                "users are configured, but no listener uses SCRAM: set listeners=SASL_SSL://HOST:PORT and \
                 sasl.enabled.mechanisms=SCRAM-SHA-512 (docs/security.md)"
            );
        }
        Ok((listeners, addresses))
    }
}

/// A Kafka-compatible broker that runs in this process.
///
/// ```
/// use std::time::Duration;
/// use streamkeeper::Server;
///
/// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
/// let server = Server::builder().ephemeral().manual_clock().start().await.unwrap();
/// let bootstrap = server.bootstrap().to_owned(); // such as 127.0.0.1:49321, for the application under test
///
/// server.clock().advance(Duration::from_secs(45)); // idle members time out and are fenced
/// let server = server.crash_and_restart().await.unwrap(); // every acknowledged write survives
/// server.reset().await.unwrap(); // deletes all data for the next test
/// assert_eq!(server.bootstrap(), bootstrap);
/// server.stop().await.unwrap();
/// # });
/// ```
///
/// Dropping a server without calling [`Server::stop`] behaves like a crash, which loses no acknowledged data. The
/// shutdown finishes in the background, so the data directory may stay locked briefly after the drop.
pub struct Server {
    pub(super) host: Arc<Host>,
    /// The advertised address of each Kafka listener.
    addresses: Vec<String>,
    http_address: Option<SocketAddr>,
    /// The address and URL of the schema registry.
    schema_registry: Option<(SocketAddr, String)>,
    http_tasks: Vec<JoinHandle<()>>,
    pub(super) external: Option<ExternalRun>,
}

impl Server {
    /// Returns a builder for a server.
    ///
    /// By default, the server uses the default configuration, listens on a free port of 127.0.0.1 and stores its data
    /// in a temporary directory.
    #[must_use]
    pub fn builder() -> ServerBuilder {
        ServerBuilder {
            data_dir: None,
            listen: ListenerSpec { name: None, address: "127.0.0.1:0".to_owned(), advertised: None },
            extra_listeners: Vec::new(),
            http: None,
            schema_registry: None,
            config: Config::default(),
            topics: BTreeMap::new(),
            users: Users::default(),
            assignors: Assignors::default(),
            clock: None,
            seed: None,
            has_test_control: false,
            chaos: None,
            external: None,
        }
    }

    /// Returns the address for clients to use as `bootstrap.servers`.
    #[must_use]
    pub fn bootstrap(&self) -> &str {
        self.addresses.first().map_or("", String::as_str)
    }

    /// Returns the advertised addresses of all Kafka listeners.
    ///
    /// The first is [`Server::bootstrap`].
    #[must_use]
    pub fn bootstraps(&self) -> &[String] {
        &self.addresses
    }

    /// Returns the address of the HTTP listener, if it is enabled.
    #[must_use]
    pub fn http_address(&self) -> Option<SocketAddr> {
        self.http_address
    }

    /// Returns the address of the schema registry's listener, if it is enabled.
    #[must_use]
    pub fn schema_registry_address(&self) -> Option<SocketAddr> {
        self.schema_registry.as_ref().map(|(address, _)| *address)
    }

    /// Returns the value of `schema.registry.url` for serializers on this host, if the schema registry is enabled.
    #[must_use]
    pub fn schema_registry_url(&self) -> Option<&str> {
        self.schema_registry.as_ref().map(|(_, url)| url.as_str())
    }

    /// Returns the path of the data directory. The path of a temporary directory may change after [`Server::reset`].
    #[must_use]
    pub fn data_dir(&self) -> PathBuf {
        self.host.running().map(|running| running.data_dir).unwrap_or_default()
    }

    /// Returns the server's clock, which tests can advance.
    #[must_use]
    pub fn clock(&self) -> &Clock {
        self.host.clock()
    }

    /// Returns statistics about the state that was loaded at startup.
    #[must_use]
    pub fn loaded(&self) -> Loaded {
        self.host.running().map(|running| running.loaded).unwrap_or_default()
    }

    /// Returns how long the server took to start.
    #[must_use]
    pub fn ready_after(&self) -> Duration {
        self.host.running().map(|running| running.ready_after).unwrap_or_default()
    }

    /// Waits until the server stops working because a write has failed. Never completes on a healthy server.
    pub async fn failed(&self) -> ServerFailed {
        let mut state = self.host.state();
        loop {
            let current = state.borrow_and_update().clone();
            if let Some(failure) = current.failure() {
                return ServerFailed(failure);
            }
            let runtime_failure = async {
                let Some(mut status) = current.running().map(|running| running.handle.status()) else { return };
                let _ = status.wait_for(|status| matches!(status, Status::Failed(_))).await;
            };
            tokio::select! {
                () = runtime_failure, if current.running().is_some() => {}
                _ = state.changed() => {}
            }
        }
    }

    /// Stops the server gracefully.
    ///
    /// Closes the listeners, waits a limited time for in-flight requests and writes a final checkpoint.
    ///
    /// # Errors
    /// Returns [`ServerFailed`] if a write has failed.
    pub async fn stop(self) -> Result<(), ServerFailed> {
        self.host.end_observation();
        self.host.close();
        if let Some(run) = &self.external {
            Box::pin(run.stop()).await;
        }
        for task in self.http_tasks {
            // If the task panicked, the panic has already been reported.
            let _ = task.await;
        }
        self.host.stop().await
    }
}

/// Binds a Kafka listener. As in Kafka, an empty host also accepts IPv6 connections if the system supports them.
async fn listen_for_clients(address: &str, backlog: u32) -> Result<TcpListener, StartError> {
    let Address { host, port } = parse(address)?;
    if host.is_empty() {
        match listen_with_backlog("::", port, backlog).await {
            Ok(listener) => return Ok(listener),
            Err(source) if source.kind() == std::io::ErrorKind::AddrInUse => {
                return Err(StartError::Listen { address: address.to_owned(), source });
            }
            // The system has no IPv6.
            Err(_) => {}
        }
    }
    listen(address, backlog).await
}

async fn listen(address: &str, backlog: u32) -> Result<TcpListener, StartError> {
    let Address { host, port } = parse(address)?;
    let host = if host.is_empty() { "0.0.0.0" } else { &host };
    let listener = listen_with_backlog(host, port, backlog).await;
    listener.map_err(|source| StartError::Listen { address: address.to_owned(), source })
}

fn parse(address: &str) -> Result<Address, StartError> {
    parse_address(address).ok_or_else(|| StartError::Address(address.to_owned()))
}

fn is_loopback(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

fn local_address(listener: &TcpListener) -> SocketAddr {
    // `local_addr` cannot fail for a bound listener, so the fallback is never used.
    listener.local_addr().unwrap_or_else(|_| SocketAddr::from(([127, 0, 0, 1], 0)))
}

/// The address to advertise. If none is configured, this is the listen address, with a wildcard host replaced by
/// loopback because clients cannot connect to a wildcard.
fn advertised(configured: Option<&str>, listen: &str, bound: SocketAddr) -> Result<Address, StartError> {
    let mut address = parse(configured.unwrap_or(listen))?;
    if configured.is_none() && bound.ip().is_unspecified() {
        "127.0.0.1".clone_into(&mut address.host);
    }
    if address.port == 0 {
        address.port = bound.port();
    }
    Ok(address)
}
