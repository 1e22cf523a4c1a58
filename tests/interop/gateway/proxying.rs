//! Requests that the gateway only forwards to the upstream cluster.

use streamkeeper::protocol::messages::{
    ApiVersionsRequest, DescribeClusterRequest, FindCoordinatorRequest, ListGroupsRequest, MetadataRequest,
};
use streamkeeper::protocol::{ApiKey, Response, message};

use super::eventually;
use crate::support::gateway::{active, command, coordinator};
use crate::support::kafka::{call, connect, create_topic, produce, produce_request};

pub async fn requests_keep_their_order_and_addresses_are_rewritten(upstream: &str) {
    let gateway = active(&mut command("passing", upstream, 0));
    let address = coordinator(gateway.bootstrap(), "any").await;
    assert!(address != upstream && address != gateway.bootstrap());
    let mut client = connect(&address).await;
    let find = message!(FindCoordinatorRequest { coordinator_keys: vec!["any".into()] });
    let ports = [
        call!(client, Metadata 1, MetadataRequest::default()).brokers[0].port,
        call!(client, Metadata 12, MetadataRequest::default()).brokers[0].port,
        call!(client, DescribeCluster 0, DescribeClusterRequest::default()).brokers[0].port,
        call!(client, FindCoordinator 4, find).coordinators[0].port,
    ];
    assert_eq!(ports.map(|port| format!("127.0.0.1:{port}")), [address.as_str(); 4]);
    let api_keys = call!(client, ApiVersions 0, ApiVersionsRequest::default()).api_keys;
    let max_version = |key| api_keys.iter().find(|api| api.api_key == key).map(|api| api.max_version);
    assert_eq!([1, 8, 88, 89].map(max_version), [15, 9, 1, 1].map(Some));

    create_topic(&mut client, "passing", 1).await;
    eventually("the topic has a leader", async || {
        let is_written = produce(&mut client, "passing", 0, 1).await == (0, 0);
        is_written.then_some(())
    })
    .await;
    client.set_client_id(Some(&"long ".repeat(1_000)));
    for version in [3, 9, 11] {
        let mut no_acks = produce_request("passing", 0, 10);
        no_acks.acks = 0;
        client.send_without_response(no_acks, version).await.expect("the request is sent");
        client.submit(produce_request("passing", 0, 50_000), version).await.expect("the request is sent");
        client.submit(ListGroupsRequest::default(), 5).await.expect("the request is sent");
    }
    for offset in [11, 50_021, 100_031] {
        let Ok(Response::Produce(produced)) = client.receive().await else { panic!("no Produce response") };
        assert_eq!(produced.responses[0].partition_responses[0].base_offset, offset);
        assert_eq!(
            client.receive().await.expect("the gateway's own response arrives in order").api(),
            ApiKey::ListGroups
        );
    }

    client.send_raw(b"\0\0\0\x0a\0\x12\0\x63\0\0\0\x07\xff\xff").await.expect("the request is sent");
    assert_eq!(client.read_frame().await.expect("ApiVersions v99 gets a response")[..6], *b"\0\0\0\x07\0\x23");
    for malformed in [
        &b"GET / HTTP/1.1\r\n\r\n"[..],
        b"\xff\xff\xff\xff",
        b"\0\0\0\0",
        b"\0\0\0\x08\0\x58\0\0\0\0\0\0",
        b"\x01\0\0\0\0\x58\0\0\0\0\0\0",
    ] {
        let mut bad_client = connect(gateway.bootstrap()).await;
        bad_client.send_raw(malformed).await.expect("the bytes are sent");
        assert!(
            matches!(bad_client.read_frame().await, Err(streamkeeper::client::ClientError::Io(_))),
            "{malformed:?}"
        );
    }
    assert_eq!(produce(&mut client, "passing", 0, 1).await, (0, 150_031));
}
