//! Tests of parsing, printing and decoding, and the helpers of the other tests.

mod compatibility;
mod limits;
mod properties;
mod validation;

use super::decimal::Decimal;
use super::{Dependency, JsonSchema, Language, uri};

const DRAFT_4: &str = "'$schema':'http://json-schema.org/draft-04/schema#'";
const DRAFT_2020: &str = "'$schema':'https://json-schema.org/draft/2020-12/schema'";

/// The tests write JSON with single quotes.
fn json(text: &str) -> String {
    text.replace('\'', "\"")
}

fn parse_with(text: &str, dependencies: &[(&str, &str)]) -> Result<JsonSchema, String> {
    let texts: Vec<_> = dependencies.iter().map(|(name, text)| (*name, json(text))).collect();
    let dependencies: Vec<_> = texts.iter().map(|(name, text)| Dependency { name, text }).collect();
    JsonSchema::parse(&json(text), &dependencies).map_err(|error| error.0)
}

fn schema(text: &str) -> JsonSchema {
    parse_with(text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// The reason why the schema rejects the record, or nothing.
fn rejection(schema: &JsonSchema, record: &str) -> String {
    schema.encode(&json(record), None).err().map(|error| error.0).unwrap_or_default()
}

#[test]
fn text_keeps_the_order_of_keys_and_normalized_text_sorts_them() {
    let schema = schema("{ 'type': 'object',\n 'properties': {'b': {'default': 1.50}, 'a': {'enum': [2, 1]}} }");
    assert_eq!(schema.text(), json("{'type':'object','properties':{'b':{'default':1.50},'a':{'enum':[2,1]}}}"));
    let sorted = "{'properties':{'a':{'enum':[2,1]},'b':{'default':1.50}},'type':'object'}";
    assert_eq!(schema.normalized_text(), json(sorted));
}

#[test]
fn invalid_schemas_are_rejected_with_the_pointer_to_the_fault() {
    for (text, expected) in [
        ("{", "invalid JSON"),
        ("'string'", "#: a schema must be an object or a boolean"),
        ("{'properties':{'a/b':{'type':'int'}}}", "#/properties/a~1b/type: unknown type \"int\""),
        ("{'type':['string',null]}", "#/type/1: must be a type name"),
        ("{'type':[]}", "#/type: must be a type name"),
        ("{'type':'record','name':'Order','fields':[]}", "#/type: unknown type \"record\""),
        ("{'properties':[]}", "#/properties: must be an object"),
        ("{'properties':{'a':'string'}}", "#/properties/a: a schema must be"),
        ("{'required':'a'}", "#/required: must be an array of property names"),
        ("{'items':[{'minLength':-1}]}", "#/items/0/minLength: must be a non-negative integer"),
        ("{'maximum':'5'}", "#/maximum: must be a number"),
        ("{'minimum':0,'exclusiveMinimum':true}", "#/exclusiveMinimum: must be a number, or a boolean if"),
        ("{'multipleOf':0}", "#/multipleOf: must be a positive number"),
        ("{'oneOf':{}}", "#/oneOf: must be an array"),
        ("{'pattern':'(a'}", "#/pattern: invalid pattern \"(a\": unclosed group"),
        ("{'$ref':'#/definitions/a'}", "#/$ref: the target of \"#/definitions/a\" does not exist"),
        ("{'$ref':'#'}", "#: $ref leads to a cycle"),
        ("{'$ref':'#/a','a':{'$ref':'#/b'},'b':{'$ref':'#/a'}}", "#: $ref leads to a cycle"),
        ("{'not':{'$ref':'common.json#/a'}}", "#/not/$ref: cannot resolve \"common.json\", because schemas are never"),
    ] {
        let error = parse_with(text, &[]).unwrap_err();
        assert!(error.starts_with(expected), "{text}: {error}");
    }
    let error = parse_with("{'$ref':'a.json'}", &[("a.json", "{'type':1}")]).unwrap_err();
    assert!(error.starts_with("a.json#/type: must be"), "{error}");
}

#[test]
fn schemas_in_the_style_of_common_generators_are_accepted() {
    let java = "{'title':'Order','type':'object','additionalProperties':false,'javaType':'shop.Order','properties':{
        'next':{'oneOf':[{'type':'null','title':'Not included'},{'$ref':'#'}]},
        'page':{'$ref':'#/definitions/Page(Item)'}},'definitions':{'Page(Item)':{'type':'object'}}}";
    let connect = "{'type':'object','connect.version':2,'properties':{'page':{'type':'object','connect.index':0},
        'total':{'type':'number','connect.type':'bytes','connect.parameters':{'scale':'2'}}}}";
    let pydantic = "{'$defs':{'Page[Item]':{'type':'object'}},'properties':{
        'page':{'$ref':'#/$defs/Page%5BItem%5D','description':'A page'},
        'pair':{'type':'array','prefixItems':[{'type':'integer'}],'minItems':1}}}";
    let zod = r"{'properties':{'a':{'type':'object'},'page':{'$ref':'#/properties/a'},
        'mail':{'type':'string','format':'mail','pattern':'^(?!\\.)(?<!x)\\p{Alpha}++\\1$','required':true}}}";
    let inferred = "{'$id':'http://shop.example/root.json','definitions':{'a':{'type':'object'}},'properties':{
        'page':{'$id':'/properties/page','allOf':[{'$id':'#/x'},{'$ref':'#/definitions/a'}]},
        'schema':{'$ref':'http://json-schema.org/draft-07/schema#'}}}";
    for text in [java, connect, pydantic, zod, inferred] {
        let schema = schema(text);
        assert_eq!(rejection(&schema, "{'page':{}}"), "", "{text}");
        assert_eq!(rejection(&schema, "{'page':1}"), "/page: expected an object, but found a number", "{text}");
    }
}

#[test]
fn references_resolve_by_pointer_anchor_id_and_name() {
    let dependencies = [
        ("copy.json", "{'$id':'types/id.json','type':'null'}"),
        ("types/id.json", "{'type':'integer','definitions':{'n':{'$id':'#n','type':'integer'}}}"),
        ("types/key.json", "{'$ref':'id.json'}"),
        ("count", "{'$id':'urn:shop:count','$ref':'#/x','x':{'type':'integer'}}"),
        ("https://shop.example/v1/size.json", "{'type':'integer'}"),
    ];
    for text in [
        "{'$ref':'#/a~1b/0','a/b':[{'type':'integer'}]}",
        "{'$ref':'#n','$defs':{'enum':{'$anchor':'n','type':'integer'}}}",
        "{'$id':'http://a/b/c','allOf':[{'$ref':'../d'}],'definitions':{'d':{'$id':'/d','type':'integer'}}}",
        "{'$ref':'types/id.json'}",
        "{'$ref':'./types/id.json#/definitions/n'}",
        "{'$ref':'types/id.json#n'}",
        "{'$ref':'types/key.json'}",
        "{'$ref':'count#'}",
        "{'$ref':'urn:shop:count'}",
        "{'$id':'https://shop.example/v1/order.json','$ref':'size.json'}",
        "{'$id':'https://shop.example/order.json','$ref':'https://shop.example/types/key.json'}",
    ] {
        let schema = parse_with(text, &dependencies).unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!(rejection(&schema, "null"), "the record: expected an integer, but found null", "{text}");
    }
}

#[test]
fn relative_uris_resolve_against_absolute_and_relative_bases() {
    for (base, reference, expected) in [
        ("http://h", "a", "http://h/a"),
        ("http://h/a/b", "../../../c", "http://h/c"),
        ("http://h/a/b", "//g/c", "http://g/c"),
        ("http://h/a/b", "urn:x", "urn:x"),
        ("a/b.json", "./c.json", "a/c.json"),
        ("", "../../c.json", "../../c.json"),
    ] {
        assert_eq!(uri::resolve(base, reference), expected);
    }
}

#[test]
fn decimals_are_exact() {
    let ascending =
        ["-1e99999999999", "-10", "-9.5", "-0", "1e-30", "0.05", "9223372036854775807", "9223372036854775808"];
    assert!(ascending.map(Decimal::new).is_sorted_by(|a, b| a < b));
    for (text, printed) in [("-0.0", "0"), ("1.50E+2", "150"), ("-0.050", "-0.05"), ("10e29", "1e30")] {
        assert_eq!(Decimal::new(text).to_string(), printed);
    }
    for (number, divisor, expected) in
        [("19.99", "0.01", true), ("0", "10", true), ("1e900", "1024", true), ("1e900", "3", false), ("5", "10", false)]
    {
        assert_eq!(Decimal::new(number).is_multiple_of(&Decimal::new(divisor)), expected, "{number} / {divisor}");
    }
}

#[test]
fn decode_removes_whitespace_and_does_not_validate() {
    let schema = schema("{'type':'string'}");
    let payload = " {\"b\" : [1.0, \"x \\\" y\\\\\" ],\r\n\t\"é\": null } ";
    assert_eq!(schema.decode(payload.as_bytes()).unwrap(), "{\"b\":[1.0,\"x \\\" y\\\\\"],\"é\":null}");
    for payload in [&b""[..], b"{", b"1 2", b"\"\xff\""] {
        assert!(schema.decode(payload).unwrap_err().0.starts_with("invalid JSON"));
    }
}
