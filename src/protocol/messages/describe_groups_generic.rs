//! `DescribeGroupsGeneric` (KIP-1359): returns the type and state of groups of any type. Kafka has not assigned it an
//! API key yet.
//!
//! The schema follows the KIP, except for the header. The KIP specifies request header version 3, but neither the KIP
//! nor any Kafka release defines that version, so the usual flexible header is used.

use kafka_wire_core::StrBytes;

use super::schema::{messages, schema};

schema! {
    /// Requests the type and state of groups.
    pub struct DescribeGroupsGenericRequest {
        /// The ids of the groups to describe.
        group_ids: Vec<StrBytes>,
        /// Whether to include the operations that the caller is authorized to perform.
        include_authorized_operations: bool,
    }

    /// The type and state of the requested groups.
    pub struct DescribeGroupsGenericResponse {
        /// How long the request was throttled, in milliseconds.
        throttle_time_ms: i32,
        /// The groups, in request order.
        groups: Vec<DescribedGroup>,
    }

    /// The description of one group.
    pub struct DescribedGroup {
        /// The error code, or 0 if there was no error.
        error_code: i16,
        /// The error message, if any.
        error_message: Option<StrBytes>,
        /// The group id.
        group_id: StrBytes,
        /// The group state, as in `ListGroups`, or "" on error.
        group_state: StrBytes,
        /// The group type, as in `ListGroups`, or "" on error.
        group_type: StrBytes,
        /// A bit field of the caller's authorized operations, or `i32::MIN` if not requested.
        authorized_operations: i32 = i32::MIN,
    }
}

messages! {
    DescribeGroupsGenericRequest,
    DescribeGroupsGenericResponse,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ApiKey, Request, Response};

    #[test]
    fn request_matches_golden_bytes() {
        let request = DescribeGroupsGenericRequest { group_ids: vec!["g".into()], include_authorized_operations: true };
        let frame = Request::from(request).encode(0, 7, Some("c")).unwrap();
        // length; key 20091, version 0, correlation id, client id, no tags; one group, true, no tags
        let header = b"\x00\x00\x00\x11\x4e\x7b\x00\x00\x00\x00\x00\x07\x00\x01c\x00";
        assert_eq!(&frame[..], [&header[..], b"\x02\x02g\x01\x00"].concat());
    }

    #[test]
    fn response_matches_golden_bytes() {
        let group = DescribedGroup {
            error_code: 0,
            error_message: None,
            group_id: "g".into(),
            group_state: "Empty".into(),
            group_type: "classic".into(),
            authorized_operations: 3400,
        };
        let unknown = DescribedGroup {
            error_code: 69,
            error_message: Some("no".into()),
            group_id: "h".into(),
            ..Default::default()
        };
        let response = DescribeGroupsGenericResponse { throttle_time_ms: 1, groups: vec![group, unknown] };
        let frame = Response::from(response.clone()).encode(0, 7).unwrap();
        let expected = [
            &b"\x00\x00\x00\x07\x00"[..],
            b"\x00\x00\x00\x01\x03",
            b"\x00\x00\x00\x02g\x06Empty\x08classic\x00\x00\x0d\x48\x00",
            b"\x00\x45\x03no\x02h\x01\x01\x80\x00\x00\x00\x00",
            b"\x00",
        ];
        assert_eq!(&frame[4..], expected.concat());
        match Response::decode(ApiKey::DescribeGroupsGeneric, 0, frame.slice(4..)).unwrap() {
            (7, Response::DescribeGroupsGeneric(decoded)) => assert_eq!(*decoded, response),
            other => panic!("{other:?}"),
        }
    }
}
