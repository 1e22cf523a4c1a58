//! Tests the shape table and the decode budget against the real decoder.

use super::*;
use crate::apis::Header;
use crate::{ApiKey, Numbering, Request, consumer, mutations, samples};

/// Writes a message from its shape alone.
struct Writer<'a> {
    layout: Layout,
    bytes: Vec<u8>,
    /// The list length at each nesting depth. Deeper lists are empty.
    lengths: &'a [usize],
    /// Whether strings are non-empty and structs have both known and unknown tagged fields.
    is_filled: bool,
}

impl Writer<'_> {
    fn varint(&mut self, mut value: usize) {
        while value >= 0x80 {
            self.bytes.push(value.to_le_bytes()[0] | 0x80);
            value >>= 7;
        }
        self.bytes.push(value.to_le_bytes()[0]);
    }

    fn length(&mut self, len: usize, legacy_bytes: usize) {
        if self.layout.is_flexible {
            self.varint(len + 1);
        } else {
            self.bytes.extend(len.to_be_bytes().iter().skip(size_of::<usize>() - legacy_bytes));
        }
    }

    fn value(&mut self, shape: &Shape, depth: usize) {
        match *shape {
            // 1 is a valid boolean and differs from the default of every tagged field.
            Shape::Fixed { bytes } => self.bytes.resize(self.bytes.len() + bytes, 1),
            Shape::String | Shape::Bytes => {
                let text: &[u8] = if self.is_filled { b"abcde" } else { b"" };
                self.length(text.len(), if matches!(shape, Shape::String) { 2 } else { 4 });
                self.bytes.extend(text);
            }
            Shape::List { element, .. } => {
                let count = self.lengths.get(depth).copied().unwrap_or(0);
                self.length(count, 4);
                if count > 0 {
                    let start = self.bytes.len();
                    self.value(element, depth + 1);
                    let encoded_element = self.bytes.split_off(start);
                    assert!(!encoded_element.is_empty(), "{:?} has a zero-length element", self.layout);
                    self.bytes.extend_from_slice(&encoded_element.repeat(count));
                }
            }
            Shape::NullableStruct { fields } => {
                self.bytes.push(1);
                self.value(&Shape::Struct { fields }, depth);
            }
            Shape::Struct { fields } => {
                let fields: Vec<_> = fields.iter().filter(|field| field.is_in_version(self.layout.version)).collect();
                for field in fields.iter().filter(|field| field.tag.is_none()) {
                    self.value(&field.shape, depth);
                }
                if self.layout.is_flexible {
                    self.tagged_fields(&fields, depth);
                }
            }
        }
    }

    /// Unknown tags get an empty payload, so decoding fails if the decoder knows a tag that the table lacks.
    fn tagged_fields(&mut self, fields: &[&Field], depth: usize) {
        let count = if self.is_filled { 5 } else { 0 };
        self.varint(count);
        for tag in 0..count {
            let start = self.bytes.len();
            if let Some(field) = fields.iter().find(|field| field.tag == Some(tag)) {
                self.value(&field.shape, depth);
            }
            let payload = self.bytes.split_off(start);
            self.varint(tag);
            self.varint(payload.len());
            self.bytes.extend(payload);
        }
    }
}

fn body(api: ApiKey, version: i16, lengths: &[usize], is_filled: bool) -> Bytes {
    let layout = api.request_layout(version);
    let mut writer = Writer { layout, bytes: Vec::new(), lengths, is_filled };
    writer.value(layout.shape, 0);
    writer.bytes.into()
}

fn encode_body(request: &Request, version: i16) -> Bytes {
    Header::decode(&request.encode(version, 1, None).unwrap().slice(4..), Numbering::default()).unwrap().1
}

/// Returns the result of decoding and its peak heap usage.
fn decode(api: ApiKey, version: i16, body: &Bytes) -> (Result<Request, WireError>, usize) {
    let mut result = None;
    let peak = allocation_counter::measure(|| result = Some(Request::decode(api, version, body.clone()))).bytes_max;
    (result.unwrap(), usize::try_from(peak).unwrap())
}

fn latest_version(api: ApiKey) -> i16 {
    api.served().1
}

#[test]
fn every_shape_matches_the_decoder_in_every_version() {
    for (api, version) in samples::all_versions() {
        // Structs defined with `schema!` drop unknown tagged fields.
        let keeps_tags = !api.is_unstable() && api != ApiKey::UnregisterController;
        for (lengths, is_filled) in [(&[][..], false), (&[1; 8], false), (&[5, 1, 2, 1, 1, 1], keeps_tags)] {
            let body = body(api, version, lengths, is_filled);
            let (request, peak) = decode(api, version, &body);
            let request = request.unwrap_or_else(|error| panic!("{api:?} {version}: {error}"));
            assert_eq!(encode_body(&request, version), body, "{api:?} {version}");

            let mut walk = Walk::new(api.request_layout(version), &body);
            walk.value(walk.layout.shape).unwrap();
            assert!(walk.rest.is_empty(), "{api:?} {version}");
            let bound = Request::footprint(api, version, &body).unwrap().heap_bytes;
            assert!(peak <= bound && bound <= 2 * peak + 128, "{api:?} {version}: {peak} bytes, bound {bound}");
            assert!(walk.peak_bytes() <= body.len() * (HEAP_BYTES_MAX / ALWAYS_WITHIN_BUDGET_BYTES / 4));
        }
    }
}

#[test]
fn mutated_request_stays_within_its_memory_estimate() {
    let mut decoded_count = 0;
    for (seed, (api, version)) in (0..).zip(samples::all_versions()) {
        let valid = encode_body(&samples::request(api, version), version);
        for body in mutations::of(&valid, seed).take(40).map(Bytes::from) {
            let (request, peak) = decode(api, version, &body);
            match Request::footprint(api, version, &body) {
                Ok(bound) => assert!(peak <= bound.heap_bytes, "{api:?} {version}: {body:?}"),
                Err(_) => assert!(request.is_err(), "{api:?} {version}: {body:?}"),
            }
            decoded_count += usize::from(request.is_ok());
        }
    }
    assert!(decoded_count > 1000);
}

#[test]
fn opaque_bytes_do_not_count_towards_the_heap() {
    let Request::JoinGroup(mut join) = samples::request(ApiKey::JoinGroup, 9) else { panic!() };
    let bound =
        |join| Request::footprint(ApiKey::JoinGroup, 9, &encode_body(&Request::JoinGroup(join), 9)).unwrap().heap_bytes;
    let small = bound(join.clone());
    join.protocols.first_mut().unwrap().metadata = vec![0; 100_000].into();
    assert_eq!(bound(join), small);
}

/// The footprint is linear in the element count, so this builds a request with 1,000 topics and scales its footprint
/// up.
#[test]
fn every_api_allows_100_000_single_partition_topics() {
    for (api, version) in samples::all_versions() {
        // Skip the streams requests that carry a topology or member metadata. They never get this large, because
        // `group.member.metadata.max.bytes` limits member metadata, and a topology description is limited to 1 MiB.
        if api.name().contains("StreamsGroup") && !api.name().ends_with("Describe") {
            continue;
        }
        let body = body(api, version, &[1000, 1, 1, 1], false);
        let Footprint { elements, heap_bytes } = Request::footprint(api, version, &body).unwrap();
        // A list of 1,000 elements has a capacity of 1,024, and one of 100,000 has 128 times that.
        assert!(elements * 100 <= ELEMENTS_MAX && heap_bytes * 128 <= HEAP_BYTES_MAX, "{api:?} {version}");
    }
}

#[test]
fn nested_lists_share_one_budget() {
    let api = ApiKey::DescribeProducers;
    assert_eq!(Request::footprint(api, 0, &body(api, 0, &[1000, 999], false)).unwrap().elements, ELEMENTS_MAX);
    let (request, peak) = decode(api, 0, &body(api, 0, &[1000, 1000], false));
    let expected =
        "DescribeProducers has more than 1000000 list elements and tagged fields; split it into smaller requests";
    assert_eq!(request.unwrap_err().to_string(), expected);
    assert!(peak < 100, "{peak} bytes");
}

#[test]
fn list_over_the_budget_is_rejected_without_allocating_in_every_api() {
    let mut rejected_count = 0;
    for &api in ApiKey::ALL {
        // The request is rejected as soon as the list's length is read, so zero bytes can stand in for its elements.
        let empty = body(api, latest_version(api), &[], false);
        let one_element = body(api, latest_version(api), &[1], false);
        let Some(at) = empty.iter().zip(&one_element).position(|(empty, one_element)| empty != one_element) else {
            continue;
        };
        let layout = api.request_layout(latest_version(api));
        let count_at = if layout.is_flexible { at } else { at - 3 };
        let mut writer = Writer { layout, bytes: empty.slice(..count_at).into(), lengths: &[], is_filled: false };
        writer.length(ELEMENTS_MAX + 1, 4);
        writer.bytes.extend_from_slice(&vec![0; ELEMENTS_MAX + 1]);
        let (request, peak) = decode(api, latest_version(api), &writer.bytes.into());
        assert!(matches!(request, Err(WireError::TooManyElements { .. })) && peak < 100, "{api:?}: {peak} bytes");
        rejected_count += 1;
    }
    assert!(rejected_count > 50);
}

#[test]
fn tagged_fields_nested_in_a_known_tagged_field_are_counted() {
    let body = body(ApiKey::Fetch, 18, &[], true);
    // Only unknown tagged fields count, and `body` writes five tagged fields per struct. The request itself has two
    // known and three unknown ones. One of the known fields is the struct `replica_state`, which has five unknown ones.
    assert_eq!(Request::footprint(ApiKey::Fetch, 18, &body).unwrap().elements, 3 + 5);
}

#[test]
fn short_nested_lists_reach_the_heap_limit_first() {
    let api = ApiKey::StreamsGroupInitialize;
    let (request, peak) = decode(api, 0, &body(api, 0, &[130_000, 1, 1], false));
    assert!(matches!(request, Err(WireError::TooLargeDecoded { .. })) && peak < 100, "{peak} bytes");
}

#[test]
fn name_length_limit_depends_on_the_nested_element_count() {
    let footprint = |name_bytes| {
        let layout = ApiKey::DescribeProducers.request_layout(0);
        let mut writer = Writer { layout, bytes: Vec::new(), lengths: &[], is_filled: false };
        for (len, bytes) in [(1, 0), (name_bytes, name_bytes), (100_000, 400_000 + 2)] {
            writer.length(len, 0);
            writer.bytes.extend_from_slice(&vec![0; bytes]);
        }
        measure(layout, &writer.bytes)
    };
    assert_eq!(footprint(32_767).unwrap().elements, 100_001);
    assert!(matches!(footprint(50_000), Err(WireError::NamesTooLong { message: "DescribeProducers" })));
}

#[test]
fn tagged_fields_of_a_header_are_skipped_without_allocating() {
    let mut frame = vec![0, 18, 0, 3, 0, 0, 0, 1, 0, 0, 100];
    frame.extend((0..100).flat_map(|tag| [tag, 1, 7]));
    frame.push(9);
    let frame = Bytes::from(frame);
    let read = || assert_eq!(Header::decode(&frame, Numbering::default()).unwrap().1, [9][..]);
    assert!(allocation_counter::measure(read).bytes_max < 100);
}

#[test]
fn subscriptions_and_assignments_have_the_same_budget() {
    let count = ELEMENTS_MAX + 1;
    let blob = [&[0, 0][..], &u32::try_from(count).unwrap().to_be_bytes(), &vec![0; 6 * count + 4]].concat();
    let blob = Bytes::from(blob);
    let allocated = allocation_counter::measure(|| {
        assert!(consumer::subscription(&blob).is_none() && consumer::subscribed_topics(&blob).is_none());
        assert!(consumer::assigned_partitions(&blob).is_none() && !consumer::has_user_data(&blob));
    });
    assert!(allocated.bytes_max < 100, "{allocated:?}");
}

#[test]
fn string_above_32767_bytes_is_malformed_in_a_flexible_version() {
    let decode = |len: usize| {
        let request = crate::message!(crate::messages::HeartbeatRequest { group_id: "g".repeat(len).into() });
        let frame = Request::from(request).encode(4, 0, None).unwrap();
        // The length prefix and the header take 15 bytes.
        Request::decode(ApiKey::Heartbeat, 4, frame.slice(15..))
    };
    assert!(decode(32_767).is_ok());
    assert!(matches!(decode(32_768), Err(WireError::Malformed(_))));
}
