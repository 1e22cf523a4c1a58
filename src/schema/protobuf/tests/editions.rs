//! Tests of descriptors that use editions.

use prost_reflect::prost::encoding::{bytes, uint64};

use super::*;

/// A length-delimited field with these contents.
fn nested(number: u32, parts: &[Vec<u8>]) -> Vec<u8> {
    let mut encoded = Vec::new();
    bytes::encode(number, &parts.concat(), &mut encoded);
    encoded
}

fn text(number: u32, text: &str) -> Vec<u8> {
    nested(number, &[text.into()])
}

fn varint(number: u32, value: u64) -> Vec<u8> {
    let mut encoded = Vec::new();
    uint64::encode(number, &value, &mut encoded);
    encoded
}

const OPTIONAL: u64 = 1;
const REPEATED: u64 = 3;
const INT32: u64 = 5;
const MESSAGE: u64 = 11;
/// Fields of `FeatureSet`, with a value.
const IMPLICIT: (u32, u64) = (1, 2);
const REQUIRED: (u32, u64) = (1, 3);
const EXPANDED: (u32, u64) = (3, 2);
const DELIMITED: (u32, u64) = (5, 2);

fn field(name: &str, number: u64, [label, field_type]: [u64; 2], feature: Option<(u32, u64)>) -> Vec<u8> {
    let mut parts = vec![text(1, name), varint(3, number), varint(4, label), varint(5, field_type)];
    if field_type == MESSAGE {
        parts.push(text(6, ".M.Part"));
    }
    parts.extend(feature.map(|(number, value)| nested(8, &[nested(21, &[varint(number, value)])])));
    nested(2, &parts)
}

/// A file of edition 2023 with the message `M`, which has these fields and the nested message `Part`.
fn lowered(file_feature: Option<(u32, u64)>, fields: &[Vec<u8>]) -> Result<ProtobufSchema> {
    let message = nested(4, &[text(1, "M"), fields.concat(), nested(3, &[text(1, "Part")])]);
    let options = file_feature.map(|(number, value)| nested(8, &[nested(50, &[varint(number, value)])]));
    let file = [message, options.unwrap_or_default(), text(12, "editions"), varint(14, 1000)];
    parse_with(&BASE64_STANDARD.encode(file.concat()), &[])
}

fn assert_lowered(file_feature: Option<(u32, u64)>, fields: &[Vec<u8>], expected: &str) {
    assert_eq!(lowered(file_feature, fields).unwrap().text(), parse(expected).text());
}

#[test]
fn file_becomes_proto3_with_the_same_presence_and_packing() {
    let fields = [
        field("a", 1, [OPTIONAL, INT32], None),
        field("b", 2, [OPTIONAL, INT32], Some(IMPLICIT)),
        field("c", 3, [REPEATED, INT32], None),
        field("d", 4, [REPEATED, INT32], Some(EXPANDED)),
        field("e", 5, [OPTIONAL, MESSAGE], None),
    ];
    let rest = "int32 b = 2; repeated int32 c = 3; repeated int32 d = 4 [packed = false]; Part e = 5; message Part {}";
    assert_lowered(None, &fields, &proto3(&format!("message M {{ optional int32 a = 1; {rest} }}")));
    assert_lowered(Some(IMPLICIT), &fields, &proto3(&format!("message M {{ int32 a = 1; {rest} }}")));
}

#[test]
fn required_fields_and_groups_need_proto2() {
    let numbers = field("c", 3, [REPEATED, INT32], None);
    let packed = "repeated int32 c = 3 [packed = true];";
    let fields = [field("a", 1, [OPTIONAL, INT32], Some(REQUIRED)), numbers.clone()];
    assert_lowered(None, &fields, &format!("message M {{ required int32 a = 1; {packed} message Part {{}} }}"));
    let fields = [field("part", 1, [OPTIONAL, MESSAGE], Some(DELIMITED)), numbers];
    assert_lowered(None, &fields, &format!("message M {{ optional group Part = 1 {{}} {packed} }}"));

    let error = lowered(Some(DELIMITED), &[field("other", 1, [OPTIONAL, MESSAGE], None)]).unwrap_err();
    assert!(error.0.starts_with("the field M.other has message_encoding = DELIMITED"), "{error}");
}
