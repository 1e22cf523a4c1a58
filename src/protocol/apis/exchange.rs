//! Associates each request type with its response type, for use by clients.
//!
//! The table in [`super`] generates an implementation for every API.

use bytes::Bytes;
use kafka_wire::ResponseHeader;
use kafka_wire_core::{ApiVersion, KafkaDecode, KafkaEncode};

use super::frame::{decoder, request_frame};
use super::{ApiKey, WireError};

/// A request type with its corresponding response type.
pub trait Exchange: KafkaEncode {
    /// The response type.
    type Response: KafkaDecode;
    /// Kafka's name for the API.
    const NAME: &'static str;
    /// The API key.
    const KEY: i16;
    /// The minimum and maximum supported version.
    const VERSIONS: (i16, i16);

    /// Whether this version is flexible, which means that its headers have tagged fields.
    fn has_tags(version: i16) -> bool;

    /// Encodes a complete request frame, including the length prefix, for a server that uses `api_key` as the key of
    /// this API.
    ///
    /// # Errors
    /// [`WireError::Unrepresentable`] if a field cannot be encoded in this version.
    fn encode_as(
        &self,
        api_key: i16,
        version: i16,
        correlation_id: i32,
        client_id: Option<&str>,
    ) -> Result<Bytes, WireError> {
        request_frame(api_key, version, Self::has_tags(version), correlation_id, client_id, &|encoder| {
            self.encode(encoder, ApiVersion::new(version))
        })
    }

    /// Decodes a response's correlation id and body.
    ///
    /// # Errors
    /// [`WireError::Malformed`] if the bytes are not a valid response for this API and version.
    fn decode_response(version: i16, frame: Bytes) -> Result<(i32, Self::Response), WireError> {
        let mut decoder = decoder(frame)?;
        // The header of an `ApiVersions` response never has tagged fields.
        let has_tags = Self::KEY != ApiKey::ApiVersions.code() && Self::has_tags(version);
        let header = ResponseHeader::decode(&mut decoder, ApiVersion::new(i16::from(has_tags)))?;
        let body = Self::Response::decode(&mut decoder, ApiVersion::new(version))?;
        Ok((header.correlation_id, body))
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;

    use super::*;
    use crate::apis::frame::append_frame;
    use crate::message;
    use crate::messages::consumer_group_describe_response::{DescribedGroup, Member};
    use crate::messages::{ApiVersionsRequest, ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse};

    #[test]
    fn request_encodes_to_kafka_wire_format() {
        let request = message!(ConsumerGroupDescribeRequest { group_ids: vec!["g".into()] });
        let frame = request.encode_as(69, 1, 7, None).unwrap();
        // length; key 69, version 1, correlation id, no client id, no tags; one group, false, no tags
        assert_eq!(&frame[..], b"\x00\x00\x00\x10\x00\x45\x00\x01\x00\x00\x00\x07\xff\xff\x00\x02\x02g\x00\x00");
    }

    #[test]
    fn response_decodes_to_the_associated_type() {
        let member = message!(Member { member_id: "m".into(), member_epoch: 3, member_type: 1 });
        let group = message!(DescribedGroup { group_id: "g".into(), members: vec![member] });
        let response = message!(ConsumerGroupDescribeResponse { groups: vec![group] });
        let mut frame = BytesMut::new();
        let header = message!(ResponseHeader { correlation_id: 7 });
        let version = ApiVersion::new(1);
        append_frame(&header, version, &mut frame, &|encoder| response.encode(encoder, version)).unwrap();
        let frame = frame.freeze().slice(4..);
        assert_eq!(ConsumerGroupDescribeRequest::decode_response(1, frame.clone()).unwrap(), (7, response));
        assert!(ConsumerGroupDescribeRequest::decode_response(1, frame.slice(..20)).is_err());
    }

    #[test]
    fn typed_and_enum_requests_encode_identically() {
        let request = ApiVersionsRequest::default();
        let expected = crate::Request::from(request.clone()).encode(3, 1, Some("c")).unwrap();
        assert_eq!(request.encode_as(18, 3, 1, Some("c")).unwrap(), expected);
    }
}
