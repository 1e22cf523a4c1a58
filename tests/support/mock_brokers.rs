//! Scripted mock brokers. They can support only old versions, be loading, stop being the coordinator, deny access or
//! close the connection.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use kafka_wire_core::{ApiVersion, Encoder, KafkaEncode};
use parking_lot::Mutex;
use streamkeeper::protocol::apis::Header;
use streamkeeper::protocol::messages::{
    ApiVersionsResponse, FindCoordinatorResponse, MetadataResponse, api_versions_response, find_coordinator_response,
    metadata_response,
};
use streamkeeper::protocol::{ApiKey, Exchange, Numbering, Request, Response, StrBytes, message};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Barrier;
use tokio::task::JoinSet;

/// Builds the response from the request, its version and the number of earlier requests for the same API. Returning
/// `None` closes the connection. It is not called for `ApiVersions`, `Metadata`, `FindCoordinator` or an API with a
/// fixed response.
type Script = Box<dyn Fn(&Request, i16, usize) -> Option<Response> + Send + Sync>;

/// The id of the first broker. The others are numbered consecutively.
const FIRST_BROKER_ID: i32 = 5;

/// Defines how the mock brokers behave.
pub struct MockSpec {
    max_versions: Vec<(i16, i16)>,
    script: Script,
    /// Canned responses by API key, as version and encoded body.
    fixed_responses: BTreeMap<i16, (i16, Bytes)>,
    /// Responses for this API are held back until every broker has received a request.
    barrier_api: Option<ApiKey>,
}

impl MockSpec {
    /// The brokers support the given APIs up to the given versions, as well as `ApiVersions` and `Metadata`.
    pub fn new(
        newest: &[(ApiKey, i16)],
        script: impl Fn(&Request, i16, usize) -> Option<Response> + Send + Sync + 'static,
    ) -> Self {
        let base_apis = [(ApiKey::ApiVersions, 3), (ApiKey::Metadata, 9)];
        let max_versions = base_apis.iter().chain(newest).map(|(api, newest)| (api.code(), *newest)).collect();
        Self { max_versions, script: Box::new(script), fixed_responses: BTreeMap::new(), barrier_api: None }
    }

    /// Always responds to requests of type `R` with `response`, in the newest version that the client supports.
    pub fn fixed<R: Exchange<Response: KafkaEncode>>(mut self, response: &R::Response) -> Self {
        let version = R::VERSIONS.1;
        let mut body = BytesMut::new();
        response.encode(&mut Encoder::new(&mut body), ApiVersion::new(version)).expect("the response encodes");
        self.max_versions.push((R::KEY, version));
        self.fixed_responses.insert(R::KEY, (version, body.freeze()));
        self
    }

    /// Holds back responses for `api` until every broker has received a request for it, so a client must send these
    /// requests concurrently.
    pub fn with_barrier(mut self, api: ApiKey) -> Self {
        self.barrier_api = Some(api);
        self
    }

    /// Starts one broker.
    pub async fn start(self) -> MockCluster {
        self.start_several(1).await
    }

    /// Starts a cluster of `count` brokers. From `FindCoordinator` v4 on, the first byte of a group id selects the
    /// group's coordinator.
    pub async fn start_several(self, count: usize) -> MockCluster {
        let mut listeners = Vec::new();
        for _ in 0..count {
            listeners.push(TcpListener::bind("127.0.0.1:0").await.expect("there is a free port"));
        }

        let port = |listener: &TcpListener| listener.local_addr().expect("a local address").port();
        let cluster = ClusterState {
            ports: listeners.iter().map(port).collect(),
            spec: self,
            requests: Mutex::default(),
            barrier: Barrier::new(count),
        };
        let cluster = Arc::new(cluster);

        let mut tasks = JoinSet::new();
        for listener in listeners {
            let cluster = Arc::clone(&cluster);
            tasks.spawn(async move {
                let mut connections = JoinSet::new();
                while let Ok((stream, _)) = listener.accept().await {
                    connections.spawn(Arc::clone(&cluster).serve(stream));
                }
            });
        }
        MockCluster { address: format!("127.0.0.1:{}", cluster.ports[0]), cluster, _tasks: tasks }
    }
}

/// A running mock cluster. The brokers stop when it is dropped.
pub struct MockCluster {
    /// The address of the first broker.
    pub address: String,
    cluster: Arc<ClusterState>,
    _tasks: JoinSet<()>,
}

impl MockCluster {
    /// The version of each request received for an API, in order.
    pub fn versions(&self, key: i16) -> Vec<i16> {
        let requests = self.cluster.requests.lock();
        requests.iter().filter(|(api_key, _)| *api_key == key).map(|(_, version)| *version).collect()
    }
}

struct ClusterState {
    ports: Vec<u16>,
    spec: MockSpec,
    /// The API key and version of every request received.
    requests: Mutex<Vec<(i16, i16)>>,
    barrier: Barrier,
}

impl ClusterState {
    async fn serve(self: Arc<Self>, mut stream: TcpStream) {
        while let Ok(len) = stream.read_u32().await {
            let mut frame = vec![0; len as usize];
            stream.read_exact(&mut frame).await.expect("the frame is complete");
            let (header, body) =
                Header::decode(&Bytes::from(frame), Numbering::default()).expect("the frame has a header");
            let earlier_count = self.record_request(&header);

            if header.api.is_some() && header.api == self.spec.barrier_api {
                self.barrier.wait().await;
            }
            let Some(response) = self.respond(&header, body, earlier_count) else { return };
            if stream.write_all(&response).await.is_err() {
                return;
            }
        }
    }

    /// Records a request, and returns the number of earlier requests for the same API.
    fn record_request(&self, header: &Header) -> usize {
        let mut requests = self.requests.lock();
        let earlier_count = requests.iter().filter(|(api_key, _)| *api_key == header.api_key).count();
        requests.push((header.api_key, header.version));
        earlier_count
    }

    fn respond(&self, header: &Header, body: Bytes, earlier_count: usize) -> Option<Bytes> {
        if let Some((version, body)) = self.spec.fixed_responses.get(&header.api_key) {
            assert_eq!(header.version, *version, "the newest version is used");
            // The response header: correlation id and no tagged fields.
            let head = [&header.correlation_id.to_be_bytes()[..], &[0]].concat();
            let len = u32::try_from(head.len() + body.len()).expect("the frame is short");
            return Some([&len.to_be_bytes()[..], &head, body].concat().into());
        }

        let api = header.api.expect("the API was advertised");
        let request = Request::decode(api, header.version, body).expect("the request decodes");
        let response = match &request {
            Request::ApiVersions(_) => self.api_versions(),
            Request::Metadata(_) => self.metadata(),
            Request::FindCoordinator(request) => self.coordinators(&request.coordinator_keys, header.version),
            request => (self.spec.script)(request, header.version, earlier_count)?,
        };
        Some(response.encode(header.version, header.correlation_id).expect("the response encodes"))
    }

    fn api_versions(&self) -> Response {
        use api_versions_response::ApiVersion;
        let api = |(key, newest): &(i16, i16)| message!(ApiVersion { api_key: *key, max_version: *newest });
        message!(ApiVersionsResponse { api_keys: self.spec.max_versions.iter().map(api).collect() }).into()
    }

    /// Reports one topic, `t`, with two partitions that the first broker leads.
    fn metadata(&self) -> Response {
        use metadata_response::{MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic};
        let broker = |(port, id): (&u16, i32)| {
            message!(MetadataResponseBroker { node_id: id, host: "127.0.0.1".into(), port: (*port).into() })
        };
        let partition =
            |index| message!(MetadataResponsePartition { partition_index: index, leader_id: FIRST_BROKER_ID });
        let topic =
            message!(MetadataResponseTopic { name: Some("t".into()), partitions: vec![partition(0), partition(1)] });
        let brokers = self.ports.iter().zip(FIRST_BROKER_ID..).map(broker).collect();
        message!(MetadataResponse { brokers: brokers, controller_id: FIRST_BROKER_ID, topics: vec![topic] }).into()
    }

    fn coordinators(&self, keys: &[StrBytes], version: i16) -> Response {
        use find_coordinator_response::Coordinator;
        let host = || "127.0.0.1".into();
        if version < 4 {
            let port = self.ports[0].into();
            return message!(FindCoordinatorResponse { node_id: FIRST_BROKER_ID, host: host(), port: port }).into();
        }

        let coordinator = |key: &StrBytes| {
            let index = key.bytes().next().map_or(0, usize::from) % self.ports.len();
            let node_id = FIRST_BROKER_ID + i32::try_from(index).expect("few brokers");
            let port = self.ports[index].into();
            message!(Coordinator { key: key.clone(), node_id: node_id, host: host(), port: port })
        };
        message!(FindCoordinatorResponse { coordinators: keys.iter().map(coordinator).collect() }).into()
    }
}
