//! Tests of the conversion of records to and from JSON.

use serde_json::json;

use super::*;

fn schema() -> ProtobufSchema {
    let imports = ["any", "duration", "field_mask", "struct", "timestamp", "wrappers"];
    let imports = imports.map(|name| format!("import 'google/protobuf/{name}.proto';")).concat();
    parse(&proto3(&format!(
        "package p; {imports}
         message Scalars {{
           int32 a = 1; sint32 b = 2; uint32 c = 3; fixed32 d = 4; sfixed32 e = 5; int64 f = 6; sint64 g = 7;
           uint64 h = 8; fixed64 i = 9; sfixed64 j = 10; double k = 11; bool l = 12; string m = 13; bytes n = 14;
           repeated sint32 o = 15; map<int32, string> p = 16;
         }}
         message Order {{
           map<string, Item> by_name = 1;
           message Item {{ float unit_price = 1; }}
           repeated Item items = 2; Item first = 3; optional State state = 4;
           oneof payer {{ string user = 5; int32 guest = 6; }}
           enum State {{ NEW = 0; }}
         }}
         message Known {{
           google.protobuf.Any any = 1; google.protobuf.Timestamp at = 2; google.protobuf.Duration took = 3;
           google.protobuf.Struct extra = 4; google.protobuf.Int64Value count = 5; google.protobuf.FieldMask mask = 6;
           message Item {{}}
         }}"
    )))
}

#[test]
fn json_survives_a_round_trip() {
    let schema = schema();
    let cases = [
        ("Order", r#"{"byName":{"a":{"unitPrice":0.1}},"items":[{"unitPrice":"-Infinity"}],"state":"NEW","guest":0}"#),
        ("Order", r#"{"byName":{},"items":[],"state":7}"#),
        ("Known", r#"{"at":"2026-01-02T03:04:05.600Z","took":"-1.500s","count":"0","mask":"a.bC,d"}"#),
        ("Known", r#"{"extra":{"a":[null,true,1.5,"x",{}]}}"#),
        ("Known", r#"{"extra":{"a":9007199254740991.0}}"#),
        ("Known", r#"{"any":{"@type":"type.googleapis.com/p.Order.Item","unitPrice":2.0}}"#),
        ("Known", r#"{"any":{"@type":"type.googleapis.com/google.protobuf.Duration","value":"1s"}}"#),
        ("Known", r#"{"any":{},"at":"2026-01-02T03:04:05.600Z"}"#),
        ("Known", r#"{"any":{"@type":"x/p.Known","any":{"@type":"x/other.Unknown","value":"CAE="}}}"#),
        ("Known", r#"{"at":{"seconds":"999999999999","nanos":0}}"#),
    ];
    for (message, json) in cases {
        assert_eq!(schema.decode(&schema.encode(json, Some(message)).unwrap()).unwrap(), json);
    }
    let schema = parse(PROTO2);
    let json = r#"{"ID":"1","counts":[-1],"guest":{"mail":"m"},"[shop.notes]":["n"]}"#;
    assert_eq!(schema.decode(&schema.encode(json, None).unwrap()).unwrap(), json);
}

#[test]
fn empty_any_is_read_in_every_kind_of_field_and_hides_no_error() {
    let any = "google.protobuf.Any";
    let fields = format!("repeated {any} a = 1; map<bool, {any}> b = 2; oneof c {{ {any} d = 3; int32 e = 4; }}");
    let schema = parse(&proto3(&format!("import 'google/protobuf/any.proto'; message M {{ {fields} }}")));
    let json = r#"{"a":[{},{}],"b":{"true":{}},"d":{}}"#;
    assert_eq!(schema.decode(&schema.encode(json, None).unwrap()).unwrap(), json);
    for (json, expected) in [(r#"{"d":{},"e":1}"#, "several values"), (r#"{"d":{},"typo":1}"#, "typo")] {
        let error = schema.encode(json, None).unwrap_err();
        assert!(error.0.contains(expected), "{error}");
    }
}

#[test]
fn number_that_is_too_large_for_its_field_is_an_error_with_or_without_quotes() {
    let imports = "import 'google/protobuf/any.proto'; import 'google/protobuf/wrappers.proto';";
    let fields = "float f = 1; double d = 2; string s = 3; repeated M list = 4; map<string, float> map = 5; \
        google.protobuf.FloatValue wrapped = 6; google.protobuf.Any any = 7;";
    let schema = parse(&proto3(&format!("{imports} message M {{ {fields} }}")));
    for json in [
        r#"{"f":1e99}"#,
        r#"{"f":"-1e99"}"#,
        r#"{"d":"1e999"}"#,
        r#"{"list":[{},{"f":"1e99"}]}"#,
        r#"{"map":{"k":"1e99"}}"#,
        r#"{"wrapped":"1e99"}"#,
        r#"{"any":{"@type":"x/M","f":"1e99"}}"#,
    ] {
        let error = schema.encode(json, None).unwrap_err();
        assert!(error.0.contains("out of range"), "{json}: {error}");
    }
    schema.encode(r#"{"f":"Infinity","d":"1e99","s":"1e999","map":{"1e99":"3e38"}}"#, None).unwrap();
}

#[test]
fn fields_can_have_similar_names() {
    let cases = [
        (proto3("message M { bool a_b = 1; bool ab = 2; }"), r#"{"aB":false,"ab":true}"#),
        ("message M { optional bool a_b = 1; optional bool aB = 2; }".to_owned(), r#"{"aB":false,"aB#2":true}"#),
    ];
    for (text, json) in cases {
        let schema = parse(&text);
        assert_eq!(schema.decode(&schema.encode(json, None).unwrap()).unwrap(), json);
        assert_eq!(parse(&serialized(&schema)).text(), schema.text());
    }
    assert!(error(&proto3("message M { bool a = 1; bool a = 2; }")).contains("\"a\""));
}

#[test]
fn indexes_select_the_message() {
    let schema = schema();
    assert_eq!(schema.encode("{}", None).unwrap(), [0]);
    assert_eq!(schema.encode("{}", Some("p.Order")).unwrap(), [2, 2]);
    assert_eq!(schema.encode("{}", Some("Order.Item")).unwrap(), [4, 2, 2]);
    assert_eq!(schema.decode(&[2, 0]), schema.decode(&[0]));
    for with_and_without_map_entry in [[4, 2, 2], [4, 2, 0]] {
        assert_eq!(schema.decode(&with_and_without_map_entry).unwrap(), r#"{"unitPrice":0.0}"#);
    }
}

#[test]
fn unusual_records_are_readable() {
    let schema = schema();
    let cases: [(&[u8], &str); 6] = [
        (b"\x02\x04\x78\x01\x7b\x08\x01\x7c", "{}"),
        (b"\x02\x04\x0a\x08\x0a\x03x/y\x12\x01\xff", r#"{"any":{"@type":"x/y","value":"/w=="}}"#),
        (b"\x02\x04\x12\x07\x08\x80\x80\x80\x80\x80\x20", r#"{"at":{"seconds":"1099511627776","nanos":0}}"#),
        (b"\x02\x04\x12\x02\x08\x01\x12\x02\x10\x01", r#"{"at":"1970-01-01T00:00:01.000000001Z"}"#),
        (b"\x02\x02\x30\x01\x2a\x01\xff", "{\"byName\":{},\"items\":[],\"user\":\"\u{fffd}\"}"),
        (b"\x02\x02\x0a\x00\x0a\x00", r#"{"byName":{"":{"unitPrice":0.0}},"items":[]}"#),
    ];
    for (record, json) in cases {
        assert_eq!(schema.decode(record).unwrap(), json);
    }
}

#[test]
fn errors_name_the_field() {
    let schema = schema();
    let encode = |json, message| schema.encode(json, Some(message)).unwrap_err().0;
    let decode = |record: &[u8]| schema.decode(record).unwrap_err().0;
    let errors = [
        encode("{\"items\": [{},\n {\"unitPrice\": true}]}", "Order"),
        encode(r#"{"byName":{"k":{"price":1}}}"#, "Order"),
        encode(r#"{"first":[]}"#, "Order"),
        encode(r#"{"user":"u","guest":1}"#, "Order"),
        encode(r#"{"a":1.5,"b":1}"#, "Scalars"),
        encode("{} x", "Order"),
        encode("{}", "Item"),
        encode("{}", "Missing"),
        parse(PROTO2).encode("{}", None).unwrap_err().0,
        decode(b""),
        decode(b"\x02\x08"),
        decode(b"\x02\x02\x1a\x02\x08\x01"),
        decode(b"\x02\x02\x1a\x05"),
    ];
    expect![[r"
        p.Order.items[1].unitPrice: invalid type: boolean `true`, expected a 32-bit floating point value at line 2 column 19
        p.Order.byName.k.price: unrecognized field name 'price' at line 1 column 23
        p.Order.first: invalid type: sequence, expected a map at line 1 column 9
        p.Order.guest: multiple fields provided for oneof 'payer' at line 1 column 22
        p.Scalars.a: expected integer value at line 1 column 8
        invalid JSON: trailing characters at line 1 column 4
        the message name Item is ambiguous; use one of: p.Order.Item, p.Known.Item
        the schema has no message Missing; its messages are: p.Scalars, p.Order, p.Order.Item, p.Known, p.Known.Item
        shop.Order.id: the required field is missing
        the record does not start with valid message indexes
        the record has message index 4, but the schema has no such message
        p.Order.first.unit_price: the value is not encoded as float
        p.Order: the message is truncated or malformed"]].assert_eq(&errors.join("\n"));
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(64))]

    #[test]
    fn scalars_survive_a_round_trip(
        (small, large, flag, text, bytes) in any::<(i32, i64, bool, String, Vec<u8>)>(),
        list in any::<Vec<i32>>(),
        edits in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..4),
    ) {
        let schema = schema();
        let unsigned = large.cast_unsigned().to_string();
        let record = json!({
            "a": small, "b": small, "c": small.cast_unsigned(), "d": small.cast_unsigned(), "e": small,
            "f": large.to_string(), "g": large.to_string(), "h": unsigned, "i": unsigned, "j": large.to_string(),
            "k": f64::from(small) / 4.0, "l": flag, "m": text, "n": BASE64_STANDARD.encode(bytes), "o": list,
            "p": {small.to_string(): text},
        });
        let encoded = schema.encode(&record.to_string(), None).unwrap();
        prop_assert_eq!(serde_json::from_str::<serde_json::Value>(&schema.decode(&encoded).unwrap()).unwrap(), record);
        if let Ok(json) = schema.decode(&mutate(encoded, &edits)) {
            serde_json::from_str::<serde_json::Value>(&json).unwrap();
        }
    }
}
