//! An embedded group coordinator that is called directly, without a network.

use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::clock::Clock;
use streamkeeper_base::config::Config;
use streamkeeper_base::types::{Authorizer, ErrorCode, random_seed};
use streamkeeper_protocol::errors::error_response;
use streamkeeper_protocol::{Request, Response, messages};
use streamkeeper_runtime as runtime;
use streamkeeper_runtime::blocking::run_blocking;
use streamkeeper_runtime::metrics::Metrics;
use streamkeeper_runtime::{Durability, Options, Runtime};
use streamkeeper_state::coordinator::streams::assignor::TaskAssignor;
use streamkeeper_state::coordinator::{Assignors, Input};
use streamkeeper_state::{ReplyTo, RequestContext};

use super::{ServerFailed, StartError};

/// An error that prevented the coordinator from responding.
///
/// Kafka protocol errors are returned as error codes in the response instead.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CoordinatorError {
    /// The coordinator is shutting down, or a write has failed.
    #[error("the coordinator has stopped: {0}")]
    Ended(String),
    /// The request would add data to a nearly full disk, or there was no memory for its response. Retry later.
    #[error("{0}")]
    InsufficientSpace(String),
}

/// A group coordinator that stores its state in a data directory.
///
/// ```
/// use streamkeeper_coordinator::protocol::{message, messages::StreamsGroupDescribeRequest};
/// use streamkeeper_coordinator::{Config, Coordinator};
///
/// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
/// let dir = tempfile::tempdir().unwrap();
/// let coordinator = Coordinator::open(dir.path(), Config::default()).await.unwrap();
/// let request = message!(StreamsGroupDescribeRequest { group_ids: vec!["orders".into()] });
/// let response = coordinator.streams_group_describe(request).await.unwrap();
/// assert_eq!(response.groups[0].error_code, 69); // GROUP_ID_NOT_FOUND
/// coordinator.close().await.unwrap();
/// # });
/// ```
pub struct Coordinator {
    runtime: Runtime,
    metrics: Arc<Metrics>,
    client_id: Arc<str>,
    client_host: Arc<str>,
}

macro_rules! requests {
    ($(
        $(#[$doc:meta])*
        $method:ident: $name:ident($request:ident) -> $response:ident, version $version:literal, $input:path;
    )+) => {
        impl Coordinator {$(
            $(#[$doc])*
            ///
            /// The response is returned once all state that it depends on is durable.
            ///
            /// # Errors
            /// Returns a [`CoordinatorError`] if there is no response. Protocol errors are returned as error codes in
            /// the response.
            pub async fn $method(&self, request: messages::$request) -> Result<messages::$response, CoordinatorError> {
                let mut request = Request::from(request);
                let validation = request.normalize();
                let response = match (validation, request) {
                    (Ok(()), Request::$name(request)) => self.call_coordinator($version, *request, $input).await?,
                    (Ok(()), request) => error_response(&request, $version, ErrorCode::UnknownServerError),
                    (Err(error), request) => error_response(&request, $version, error),
                };
                match response {
                    Response::$name(response) => Ok(*response),
                    other => Err(CoordinatorError::Ended(format!("unexpected response type: {:?}", other.api()))),
                }
            }
        )+}
    };
}

requests! {
    /// Handles a heartbeat with which a member joins, stays in or leaves a consumer group (KIP-848).
    consumer_group_heartbeat: ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatResponse,
        version 1, Input::ConsumerGroupHeartbeat;
    /// Describes consumer groups (KIP-848).
    consumer_group_describe: ConsumerGroupDescribe(ConsumerGroupDescribeRequest) -> ConsumerGroupDescribeResponse,
        version 1, Input::describe;
    /// Handles a heartbeat with which a member joins, stays in or leaves a streams group (KIP-1071).
    streams_group_heartbeat: StreamsGroupHeartbeat(StreamsGroupHeartbeatRequest) -> StreamsGroupHeartbeatResponse,
        version 1, Input::StreamsGroupHeartbeat;
    /// Describes streams groups (KIP-1071).
    streams_group_describe: StreamsGroupDescribe(StreamsGroupDescribeRequest) -> StreamsGroupDescribeResponse,
        version 1, Input::describe;
    /// Commits offsets.
    offset_commit: OffsetCommit(OffsetCommitRequest) -> OffsetCommitResponse,
        version 9, Input::OffsetCommit;
    /// Fetches committed offsets.
    offset_fetch: OffsetFetch(OffsetFetchRequest) -> OffsetFetchResponse,
        version 9, Input::OffsetFetch;
    /// Deletes committed offsets.
    offset_delete: OffsetDelete(OffsetDeleteRequest) -> OffsetDeleteResponse,
        version 0, Input::OffsetDelete;
    /// Lists groups of all types.
    list_groups: ListGroups(ListGroupsRequest) -> ListGroupsResponse,
        version 5, Input::ListGroups;
    /// Deletes groups.
    delete_groups: DeleteGroups(DeleteGroupsRequest) -> DeleteGroupsResponse,
        version 3, Input::DeleteGroups;
}

impl Coordinator {
    /// Opens a coordinator on a data directory, and creates the directory if it does not exist.
    ///
    /// # Errors
    /// Returns a [`StartError`] if the directory is in use, corrupt, not writable or in a newer format. The directory
    /// is left unchanged.
    pub async fn open(dir: impl AsRef<Path>, config: Config) -> Result<Self, StartError> {
        Self::open_with(dir, config, []).await
    }

    /// Like [`Coordinator::open`], but also registers custom task assignors for use in `group.streams.assignors`.
    ///
    /// # Errors
    /// Fails in the same cases as [`Coordinator::open`], and if the configuration refers to an unknown assignor.
    pub async fn open_with(
        dir: impl AsRef<Path>,
        mut config: Config,
        assignors: impl IntoIterator<Item = Arc<dyn TaskAssignor>>,
    ) -> Result<Self, StartError> {
        let assignors = assignors.into_iter().collect::<Assignors>();
        config.fit_defaults_to_bounds();
        assignors.claim_names(&mut config);
        assignors.check(&config).map_err(StartError::Assignor)?;
        let metrics = Arc::new(Metrics::new().map_err(|error| StartError::Internal(error.to_string()))?);
        let options = Options {
            data_dir: dir.as_ref().to_owned(),
            durability: Durability::configured(&config),
            config: Arc::new(config),
            clock: Clock::system(),
            seed: random_seed(),
            metrics: Arc::clone(&metrics),
            assignors,
            predecessor: None,
        };
        let loaded = run_blocking(move || Runtime::load(&options)).await;
        let loaded = loaded.map_err(|error| StartError::Internal(error.to_string()))??;
        Ok(Self {
            runtime: loaded.start(),
            metrics,
            client_id: Arc::from("embedded"),
            client_host: Arc::from("/127.0.0.1"),
        })
    }

    /// Creates topics. The coordinator can only assign partitions and tasks of topics that exist.
    ///
    /// # Errors
    /// Returns a [`CoordinatorError`] if there is no response. Protocol errors are returned as error codes in the
    /// response.
    pub async fn create_topics(
        &self,
        request: messages::CreateTopicsRequest,
    ) -> Result<messages::CreateTopicsResponse, CoordinatorError> {
        let to_input = |context| runtime::Input::Metadata(streamkeeper_state::metadata::Input::CreateTopics(context));
        match self.call(7, request, to_input).await? {
            Response::CreateTopics(response) => Ok(*response),
            other => Err(CoordinatorError::Ended(format!("unexpected response type: {:?}", other.api()))),
        }
    }

    /// Returns the metrics in Prometheus's text format, such as the number of streams groups in each state.
    #[expect(clippy::missing_panics_doc, reason = "only invalid metric definitions can fail")]
    pub fn metrics(&self) -> String {
        self.metrics.text().expect("the metrics are valid")
    }

    /// Writes a final checkpoint and shuts down the coordinator.
    ///
    /// # Errors
    /// Returns [`ServerFailed`] if a write has failed.
    pub async fn close(self) -> Result<(), ServerFailed> {
        self.runtime.stop().await.map_err(|failure| ServerFailed(failure.to_string()))
    }

    async fn call_coordinator<R>(
        &self,
        version: i16,
        request: R,
        to_input: impl FnOnce(RequestContext<R>) -> Input,
    ) -> Result<Response, CoordinatorError> {
        self.call(version, request, |context| runtime::Input::Coordinator(to_input(context))).await
    }

    async fn call<R>(
        &self,
        version: i16,
        request: R,
        to_input: impl FnOnce(RequestContext<R>) -> runtime::Input,
    ) -> Result<Response, CoordinatorError> {
        let to_error = |error: runtime::Unavailable| match error {
            runtime::Unavailable::LowDiskSpace(_) | runtime::Unavailable::NoMemory => {
                CoordinatorError::InsufficientSpace(error.to_string())
            }
            _ => CoordinatorError::Ended(error.to_string()),
        };
        let slot = self.runtime.handle().reserve().await.map_err(to_error)?;
        let context = |to: ReplyTo| RequestContext {
            to,
            version,
            client_id: Arc::clone(&self.client_id),
            client_host: Arc::clone(&self.client_host),
            authorizer: Authorizer::default(),
            connection: None,
            principal: None,
            may_reset_offsets: false,
            request,
        };
        slot.submit(|to| to_input(context(to))).await.map_err(to_error)
    }
}
