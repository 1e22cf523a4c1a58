//! The conversion of records between the binary encoding and JSON.

use super::*;

/// Checks both directions.
#[track_caller]
fn assert_converts(of: &str, payload: &[u8], text: &str) {
    assert_eq!(schema(of).decode(payload), Ok(json(text)));
    assert_eq!(schema(of).encode(&json(text), None).as_deref(), Ok(payload));
}

fn encode(of: &str, text: &str) -> Result<Vec<u8>, SchemaError> {
    schema(of).encode(&json(text), None)
}

/// Checks how `input` is printed after it has been encoded.
#[track_caller]
fn assert_reads(of: &str, input: &str, expected: &str) {
    let payload = encode(of, input).unwrap();
    assert_converts(of, &payload, expected);
}

fn logical(of: &str, name: &str) -> String {
    format!("{{'type':'{of}','logicalType':'{name}'}}")
}

#[test]
fn converts_each_type() {
    assert_converts("'null'", b"", "null");
    assert_converts("'boolean'", b"\x01", "true");
    assert_converts("'int'", b"\x81\x01", "-65");
    assert_converts("'long'", b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", "-9223372036854775808");
    assert_converts("'float'", &0.1_f32.to_le_bytes(), "0.1");
    assert_converts("'double'", &(-0.0_f64).to_le_bytes(), "-0.0");
    assert_converts("'string'", "\x06é\n".as_bytes(), r"'é\n'");
    assert_converts(&with_field("'bytes'"), b"\x06a\x00\xff", r"{'f':'a\u0000\u00FF'}");
    assert_converts("{'type':'fixed','name':'F','size':2}", b"ab", "'ab'");
    assert_converts("{'type':'enum','name':'E','symbols':['A','B']}", b"\x02", "'B'");
    assert_converts("{'type':'array','items':'int'}", b"\x04\x02\x04\x00", "[1,2]");
    assert_converts("{'type':'map','values':'int'}", b"\x04\x02b\x02\x02a\x04\x00", "{'b':1,'a':2}");
}

#[test]
fn top_level_bytes_have_no_length() {
    assert_converts("'bytes'", b"abc", "'abc'");
}

#[test]
fn decodes_several_blocks_and_blocks_with_sizes() {
    assert_eq!(schema("{'type':'array','items':'int'}").decode(b"\x03\x04\x02\x04\x02\x06\x00").unwrap(), "[1,2,3]");
}

#[test]
fn non_finite_numbers_keep_their_bits() {
    assert_converts("'double'", &0x7ff8_0000_0000_0000_u64.to_le_bytes(), "'NaN'");
    assert_converts("'double'", &0x7ff8_0000_0000_0001_u64.to_le_bytes(), "'NaN(0x7ff8000000000001)'");
    assert_converts("'float'", &f32::NEG_INFINITY.to_le_bytes(), "'-Infinity'");
    assert_reads("['string','double']", "'NaN'", "'NaN'");
    assert_reads("['string','double']", "{'double':'NaN'}", "{'double':'NaN'}");
}

#[test]
fn union_values_are_wrapped_only_if_ambiguous() {
    assert_reads("['null','string']", "{'string':'x'}", "'x'");
    assert_reads("['null','int','long']", "null", "null");
    assert_reads("['null','int','long']", "1", "{'int':1}");
    assert_reads("['null','int','long']", "4294967296", "{'long':4294967296}");
    assert_reads("['float','double']", "0.1", "{'double':0.1}");
    assert_reads("['bytes','string']", "'x'", "{'string':'x'}");
    let records =
        format!("[{},{}]", record("n.A", "{'name':'a','type':'int'}"), record("n.B", "{'name':'b','type':'int'}"));
    assert_reads(&records, "{'b':1}", "{'n.B':{'b':1}}");
    assert_reads(&records, "{'A':{'a':1}}", "{'n.A':{'a':1}}");
}

#[test]
fn objects_that_look_like_wrappers_are_wrapped() {
    let map = "['string',{'type':'map','values':'string'}]";
    assert_reads(map, "{'a':'x'}", "{'a':'x'}");
    assert_reads(map, "{'string':'x'}", "'x'");
    assert_reads(map, "{'map':{'string':'x'}}", "{'map':{'string':'x'}}");
    assert_reads(map, "{'map':'x'}", "{'map':{'map':'x'}}");
    let union = format!("['int',{}]", record("R", "{'name':'int','type':'int'}"));
    assert_converts(&union, b"\x02\x02", "{'R':{'int':1}}");
}

#[test]
fn missing_fields_take_their_defaults() {
    assert_reads(&with_field("['null','int'],'default':null"), "{}", "{'f':null}");
    assert_reads(&with_field("['float','double'],'default':1"), "{}", "{'f':{'float':1.0}}");
    let inner = record("S", "{'name':'a','type':'int','default':1},{'name':'b','type':'int'}");
    assert_reads(&with_field(&format!("{inner},'default':{{'b':2,'c':3}}")), "{}", "{'f':{'a':1,'b':2}}");
}

#[test]
fn decimals_are_exact_numbers() {
    let price = with_field("{'type':'bytes','logicalType':'decimal','precision':5,'scale':2}");
    assert_converts(&price, b"\x04\x04\xd2", "{'f':12.34}");
    assert_converts(&price, b"\x02\x80", "{'f':-1.28}");
    assert_converts(&price, b"\x04\x00\x80", "{'f':1.28}");
    assert_converts(&price, b"\x02\x00", "{'f':0.00}");
    assert_converts(&price, b"\x04\x00\x01", r"{'f':'\u0000\u0001'}");
    assert_reads(&price, "{'f':1.5e2}", "{'f':150.00}");
    assert_reads(&price, r"{'f':'\u0004Ò'}", "{'f':12.34}");
    for number in ["0.001", "1000", "1e99999999999999999999"] {
        assert_fails(encode(&price, &format!("{{'f':{number}}}")), "at most 5 digits, 2 of them after the point");
    }
    for quoted in ["12.34", "100", "-5"] {
        assert_fails(encode(&price, &format!("{{'f':'{quoted}'}}")), "without quotes");
    }
    let fixed = |size| format!("{{'type':'fixed','name':'F','size':{size},'logicalType':'decimal','precision':76}}");
    assert_converts(&fixed(3), b"\xff\xff\xfe", "-2");
    assert_fails(encode(&fixed(1), "128"), "expected a decimal");
    assert_reads(&fixed(32), &"9".repeat(76), &"9".repeat(76));
}

#[test]
fn decimals_are_marked_among_the_numbers() {
    let price = "{'type':'bytes','logicalType':'decimal','precision':5,'scale':2}";
    let item = record("R", &format!("{{'name':'price','type':{price}}},{{'name':'weight','type':'double'}}"));
    let items = format!("{{'type':'array','items':{item}}}");
    let text = "[{'price':1,'weight':'NaN'},{'price':2,'weight':2},{'price':3,'weight':3}]";
    let payload = encode(&items, text).unwrap();
    assert_eq!(schema(&items).decode_whole(&payload).unwrap().decimal_mask, "1101");
}

#[test]
fn dates_and_times_are_iso_8601() {
    assert_reads(&logical("int", "date"), "19782", "'2024-02-29'");
    assert_reads(&logical("int", "date"), "2147483647", "2147483647");
    assert_reads(&logical("int", "time-millis"), "'12:30'", "'12:30:00.000'");
    assert_reads(&logical("long", "time-micros"), "-1", "-1");
    assert_reads(&logical("long", "local-timestamp-micros"), "-1", "'1969-12-31T23:59:59.999999'");
    assert_reads(&logical("long", "timestamp-nanos"), "-9223372036854775808", "'1677-09-21T00:12:43.145224192Z'");
    let timestamp = logical("long", "timestamp-millis");
    assert_reads(&timestamp, "1700000000123", "'2023-11-14T22:13:20.123Z'");
    assert_reads(&timestamp, "'2024-01-01 00:30:00.5+01:00'", "'2023-12-31T23:30:00.500Z'");
    assert_reads(&timestamp, "'2024-01-01T00:30:00-01:30'", "'2024-01-01T02:00:00.000Z'");
    for text in ["'2024-01-01T00:00:00'", "'2023-02-29T00:00:00Z'", "'2024-01-01T00:00:00.0001Z'", "'01/02/2024'"] {
        assert_fails(encode(&timestamp, text), "a timestamp like \"2025-01-31T12:30:00.000Z\"");
    }
}

#[test]
fn fixed_uuids_are_text() {
    let uuid = "{'type':'fixed','name':'Id','size':16,'logicalType':'uuid'}";
    assert_reads(uuid, "'0123456789abcdef'", "'30313233-3435-3637-3839-616263646566'");
}

#[test]
fn encoding_errors_name_the_field() {
    let line = record("Line", "{'name':'count','type':'int'}");
    let order = with_field(&format!("['null',{{'type':'array','items':{line}}}]"));
    for (text, expected) in [
        ("{}", "field 'f': the field is missing and has no default"),
        ("{'f':1}", "field 'f': expected a value of one of the types 'null', 'array', found 1"),
        ("{'f':[{'count':1.0},{'count':'2'}]}", "field 'f[1].count': expected an int, found the string '2'"),
        ("{'f':{'array':[{'count':1.5}]}}", "field 'f[0].count': expected an int, found 1.5"),
        ("{'f':[{'count':2147483648}]}", "field 'f[0].count': expected an int, found 2147483648"),
        ("{'f':[{'cuont':1}]}", "field 'f[0].cuont': no such field; the fields are 'count'"),
    ] {
        assert_eq!(encode(&order, text), Err(SchemaError(expected.to_owned())));
    }
    assert_fails(encode("'float'", "1e39"), "expected a float");
    assert_fails(encode("{'type':'fixed','name':'F','size':2}", "'a€'"), "2 characters from U+0000 to U+00FF");
    assert_fails(encode("{'type':'enum','name':'E','symbols':['A']}", "'a'"), "one of the symbols 'A'");
}

#[test]
fn rejects_data_of_another_schema() {
    for (of, payload, expected) in [
        ("'int'", &b"\x02\x02"[..], "the record ends after 1 of 2 bytes"),
        ("'int'", b"\x80\x80\x80\x80\x10", "too large for an int"),
        ("'long'", &[0xff; 11], "more than 64 bits"),
        ("'boolean'", b"\x02", "invalid boolean"),
        ("'string'", b"\x02\xff", "not valid UTF-8"),
        ("'string'", b"\x01", "invalid length -1"),
        ("['null']", b"\x02", "invalid index 1"),
        ("{'type':'map','values':'double'}", b"\x02\x02k\x00", "field 'f[\"k\"]': unexpected end of the data"),
    ] {
        assert_fails(schema(&with_field(of)).decode(payload), expected);
    }
}
