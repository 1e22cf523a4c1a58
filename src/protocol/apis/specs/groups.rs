//! The specs of the APIs that list, describe and delete groups of any type.

use super::lists::{flat_list, whole_request};
use super::{Item, Spec, Specified};
use crate::message;
use crate::messages::{
    ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsGenericRequest, DescribeGroupsRequest,
    DescribedStreamsGroup, DraftStreamsGroupDescribeRequest, ListGroupsRequest, ShareGroupDescribeRequest,
    StreamsGroupDescribeRequest, consumer_group_describe_response, delete_groups_response, describe_groups_generic,
    describe_groups_response, draft, share_group_describe_response,
};
use crate::normalize::dedup;
use crate::shape::shapes;

shapes! { list_groups_request:
    ListGroupsRequest { states_filter.since(4), types_filter.since(5) }
}

impl Specified for ListGroupsRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { describe_groups_request:
    DescribeGroupsRequest { groups, include_authorized_operations.since(3) }
}

impl Specified for DescribeGroupsRequest {
    const SPEC: Spec<Self> = flat_list! {
        groups => groups,
        failed: |id, code| message!(describe_groups_response::DescribedGroup {
            group_id: id.clone(),
            error_code: code,
        }),
        duplicates: dedup,
        select_by: [Group, |id| Item::of_group(id)],
    };
}

impl Specified for DescribeGroupsGenericRequest {
    const SPEC: Spec<Self> = flat_list! {
        group_ids => groups,
        failed: |id, code| message!(describe_groups_generic::DescribedGroup { group_id: id.clone(), error_code: code }),
        duplicates: dedup,
        select_by: [Group, |id| Item::of_group(id)],
    };
}

shapes! { consumer_group_describe_request:
    ConsumerGroupDescribeRequest { group_ids, include_authorized_operations }
}

impl Specified for ConsumerGroupDescribeRequest {
    const SPEC: Spec<Self> = flat_list! {
        group_ids => groups,
        failed: |id, code| message!(consumer_group_describe_response::DescribedGroup {
            group_id: id.clone(),
            error_code: code,
        }),
        duplicates: dedup,
        select_by: [Group, |id| Item::of_group(id)],
    };
}

shapes! { share_group_describe_request:
    ShareGroupDescribeRequest { group_ids, include_authorized_operations }
}

impl Specified for ShareGroupDescribeRequest {
    const SPEC: Spec<Self> = flat_list! {
        group_ids => groups,
        failed: |id, code| message!(share_group_describe_response::DescribedGroup {
            group_id: id.clone(),
            error_code: code,
        }),
        duplicates: dedup,
        select_by: [Group, |id| Item::of_group(id)],
    };
}

shapes! { streams_group_describe_request:
    StreamsGroupDescribeRequest { group_ids, include_authorized_operations, include_topology_description.since(1) }
}

impl Specified for StreamsGroupDescribeRequest {
    const SPEC: Spec<Self> = flat_list! {
        group_ids => groups,
        failed: |id, code| message!(DescribedStreamsGroup { group_id: id.clone(), error_code: code }),
        duplicates: dedup,
        select_by: [Group, |id| Item::of_group(id)],
    };
}

impl Specified for DraftStreamsGroupDescribeRequest {
    const SPEC: Spec<Self> = flat_list! {
        group_ids => groups,
        failed: |id, code| message!(draft::DescribedGroup { group_id: id.clone(), error_code: code }),
        duplicates: dedup,
        select_by: [Group, |id| Item::of_group(id)],
    };
}

shapes! { delete_groups_request:
    DeleteGroupsRequest { groups_names }
}

impl Specified for DeleteGroupsRequest {
    const SPEC: Spec<Self> = flat_list! {
        groups_names => results,
        failed: |id, code| message!(delete_groups_response::DeletableGroupResult {
            group_id: id.clone(),
            error_code: code,
        }),
        duplicates: dedup,
        select_by: [Group, |id| Item::of_group(id)],
    };
}
