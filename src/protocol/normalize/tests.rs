//! Tests for removing duplicate items from requests.

use super::*;
use crate::messages::describe_configs_request::DescribeConfigsResource;
use crate::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use crate::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use crate::messages::{DescribeConfigsRequest, DescribeGroupsRequest, OffsetCommitRequest, OffsetFetchRequest};
use crate::{Request, message, samples};

fn normalized(request: impl Into<Request>) -> Request {
    let mut request = request.into();
    request.normalize().unwrap();
    request
}

fn names(names: &[&str]) -> Vec<StrBytes> {
    names.iter().map(|name| (*name).into()).collect()
}

#[test]
fn request_without_duplicates_is_unchanged() {
    for (api, version) in samples::all_versions() {
        let request = samples::request(api, version);
        let bytes = |request: &Request| request.encode(version, 1, None).unwrap();
        assert_eq!(bytes(&normalized(request.clone())), bytes(&request), "{api:?} {version}");
    }
}

#[test]
fn first_occurrence_keeps_its_position() {
    let request = normalized(message!(DescribeGroupsRequest { groups: names(&["b", "a", "b", "c", "a"]) }));
    let Request::DescribeGroups(request) = request else { panic!() };
    assert_eq!(request.groups, names(&["b", "a", "c"]));
}

#[test]
fn offset_fetch_merges_topics_and_removes_only_equal_group_entries() {
    let topic = |name: &str, partitions: &[i32]| {
        message!(OffsetFetchRequestTopics { name: name.into(), partition_indexes: partitions.to_vec() })
    };
    let group = |topics| message!(OffsetFetchRequestGroup { group_id: "g".into(), topics: topics });
    let mut with_member = group(None);
    with_member.member_epoch = 7;
    let groups = vec![
        group(Some(vec![topic("t", &[1, 1, 0]), topic("u", &[]), topic("t", &[2, 0])])),
        group(None),
        group(Some(vec![topic("u", &[7])])),
        group(None),
        with_member.clone(),
        group(Some(vec![topic("u", &[7, 7])])),
    ];
    let Request::OffsetFetch(request) = normalized(message!(OffsetFetchRequest { groups: groups })) else { panic!() };
    let merged = group(Some(vec![topic("t", &[1, 0, 2]), topic("u", &[])]));
    assert_eq!(request.groups, [merged, group(None), group(Some(vec![topic("u", &[7])])), with_member]);
}

#[test]
fn config_resources_are_duplicates_only_if_their_keys_match() {
    let resource = |name: &str, keys: Option<&[&str]>| {
        message!(DescribeConfigsResource { resource_name: name.into(), configuration_keys: keys.map(names) })
    };
    let distinct = [resource("t", Some(&["a"])), resource("t", None), resource("t", Some(&["b"]))];
    let resources = [distinct.clone(), distinct.clone()].concat();
    let request = normalized(message!(DescribeConfigsRequest { resources: resources }));
    let Request::DescribeConfigs(request) = request else { panic!() };
    assert_eq!(request.resources, distinct);
}

#[test]
fn overlong_topic_name_is_rejected_only_with_many_partitions() {
    let commit = |name_bytes: usize, count: usize| {
        let partitions = vec![OffsetCommitRequestPartition::default(); count];
        let topic = message!(OffsetCommitRequestTopic { name: "t".repeat(name_bytes).into(), partitions: partitions });
        Request::from(message!(OffsetCommitRequest { topics: vec![topic] })).normalize()
    };
    assert_eq!(commit(249, 100_000), Ok(()));
    assert_eq!(commit(32_000, 100), Ok(()));
    assert_eq!(commit(32_000, 1000), Err(ErrorCode::InvalidTopicException));
}
