//! Tests of `kafka-broker-api-versions` and `kafka-cluster`, which health checks use to probe a broker.

use std::net::TcpListener;

use streamkeeper::client::Client;
use streamkeeper::protocol::ApiKey;
use tokio::io::AsyncWriteExt;

use super::{Broker, call};

#[tokio::test]
async fn exit_code_shows_whether_the_broker_responds() {
    let broker = Broker::start().await;
    let printed = broker.call("kafka-broker-api-versions.sh");
    let lines: Vec<&str> = printed.lines().collect();
    let [first, produce, .., last, end, code] = lines[..] else { panic!("{printed}") };
    assert_eq!(first, "out| SERVER (id: 1 rack: null isFenced: false) -> (");
    assert!(produce.starts_with("out| \tProduce(0): 0 to ") && produce.ends_with("],"), "{produce}");
    assert!(last.ends_with(']'), "{last}");
    assert_eq!([end, code], ["out| )", "exit code 0"]);

    let unresponsive = TcpListener::bind("127.0.0.1:0").expect("there is a free port");
    let address = unresponsive.local_addr().expect("the listener is bound");
    for tool in ["kafka-broker-api-versions", "kafka-cluster api-versions", "kafka-cluster list-endpoints"] {
        let printed = call(&format!("{tool} --timeout 200 --bootstrap-server {address}"));
        assert!(printed.starts_with("err| ") && printed.ends_with("exit code 1"), "{tool}: {printed}");
    }
}

#[tokio::test]
async fn kafka_cluster_lists_api_versions_and_endpoints() {
    let broker = Broker::start().await;
    let endpoints = format!(
        "out| ID         HOST      PORT       RACK       STATE      ENDPOINT_TYPE\n\
         out| 1          127.0.0.1 {:<10} null       unfenced   broker\nexit code 0",
        broker.server.port()
    );
    let unsupported = "err| The supported actions are cluster-id, list-endpoints and api-versions.\nexit code 1";
    broker.check(&[
        ("kafka-cluster api-versions", &broker.call("kafka-broker-api-versions")),
        ("kafka-cluster list-endpoints", &endpoints),
        ("kafka-cluster list-endpoints --include-fenced-brokers", &endpoints),
        ("kafka-cluster unregister --id 1", unsupported),
        ("kafka-cluster", unsupported),
    ]);
}

#[tokio::test]
async fn client_falls_back_to_version_0() {
    let (stream, mut old_broker) = tokio::io::duplex(1024);
    let unsupported_version = [0, 0, 0, 10, 0, 0, 0, 1, 0, 35, 0, 0, 0, 0];
    let metadata_0_to_7 = [0, 0, 0, 16, 0, 0, 0, 2, 0, 0, 0, 0, 0, 1, 0, 3, 0, 0, 0, 7];
    old_broker.write_all(&[&unsupported_version[..], &metadata_0_to_7].concat()).await.expect("the pipe is open");
    assert_eq!(Client::over(stream).newest_version(ApiKey::Metadata).await.expect("there is a common version"), 7);
}
