//! Tests of the validation of records.

use super::{DRAFT_4, DRAFT_2020, Language, json, rejection, schema};

/// The keywords of a schema, a valid record, an invalid one, and the error.
const CASES: &[(&str, &str, &str, &str)] = &[
    ("'type':'integer'", "2.0", "2.5", "the record: expected an integer, but found 2.5"),
    ("'type':['string','null']", "null", "1", "the record: expected a string or null, but found a number"),
    ("'maximum':9007199254740992", "'a'", "9007199254740993", "but maximum is 9007199254740992"),
    ("'exclusiveMinimum':0", "1e-400", "0", "is 0, but exclusiveMinimum is 0"),
    ("'multipleOf':0.01", "19.99", "19.999", "19.999 is not a multiple of 0.01"),
    ("'maxLength':1", "'é'", "'ab'", "has 2 characters, but maxLength is 1"),
    (r"'pattern':'^\\d[\\w-.]\\<$'", "'1-<'", "'٣-<'", "does not match the pattern"),
    ("'enum':[{'a':1,'b':2},'x']", "{'b':2.0,'a':1}", "'y'", "\"y\" is not one of the allowed values: \"x\", {"),
    ("'const':null", "null", "0", "0 is not one of the allowed values: null"),
    ("'items':{'required':['id']}", "[{'id':1}]", "[{'id':1},{}]", "/1: the required property \"id\" is missing"),
    ("'prefixItems':[true],'items':false", "[1]", "[1,2]", "/1: the schema allows no value here"),
    ("'uniqueItems':true", "[1,'1']", "[1,1.0]", "item 1 is a duplicate"),
    ("'contains':{'const':1},'maxContains':1", "[1,2]", "[1,1]", "but maxContains is 1"),
    ("'minProperties':1", "{'a':1}", "{}", "has 0 properties, but minProperties is 1"),
    ("'patternProperties':{'^x':true},'additionalProperties':false", "{'x':1}", "{'y':1}", "/y: the schema does not"),
    ("'propertyNames':{'maxLength':1}", "{'a':1}", "{'ab':1}", "/ab: the name violates propertyNames: has 2"),
    ("'dependentRequired':{'a':['b']}", "{'b':1}", "{'a':1}", "\"b\" is missing, but \"a\" requires it"),
    ("'dependentSchemas':{'a':{'maxProperties':1}}", "{'a':1}", "{'a':1,'b':1}", "maxProperties is 1"),
    ("'oneOf':[{'type':'integer'},{'minimum':2}]", "1", "2", "matches 2 alternatives of oneOf"),
    ("'oneOf':[{'type':'null'},{'items':{'$ref':'#'},'type':'array'}]", "[[]]", "[[1]]", "/0/0: expected an array or"),
    ("'anyOf':[{'required':['a']},{'required':['b']}]", "{'b':1}", "{}", "\"a\" is missing (and no other alternative"),
    ("'not':{'type':'null'}", "1", "null", "matches the schema that \"not\" forbids"),
    ("'if':{'minimum':5},'then':{'multipleOf':5},'else':{'const':1}", "10", "6", "6 is not a multiple of 5"),
    ("'anyOf':[{'properties':{'a':{'const':1}}},true],'unevaluatedProperties':false", "{'a':1}", "{'a':2}", "/a: "),
    ("'allOf':[{'prefixItems':[true]}],'unevaluatedItems':false", "[1]", "[1,2]", "/1: "),
];

#[test]
fn a_violation_is_reported_with_its_path_and_rule() {
    for (keywords, valid, invalid, expected) in CASES {
        let schema = schema(&format!("{{{DRAFT_2020},{keywords}}}"));
        assert_eq!(schema.encode(&json(valid), None), Ok(json(valid).into_bytes()), "{keywords}");
        let error = rejection(&schema, invalid);
        assert!(error.contains(expected), "{keywords}: {error}");
    }
}

#[test]
fn the_draft_decides_what_keywords_mean() {
    let siblings = "'$ref':'#/a','a':{},'maximum':1";
    assert_eq!(rejection(&schema(&format!("{{{siblings}}}")), "2"), "");
    assert!(rejection(&schema(&format!("{{{DRAFT_2020},{siblings}}}")), "2").contains("maximum is 1"));
    let exclusive = schema(&format!("{{{DRAFT_4},'maximum':1,'exclusiveMaximum':true,'const':5}}"));
    assert_eq!(rejection(&exclusive, "0"), "");
    assert!(rejection(&exclusive, "1").contains("exclusiveMaximum is 1"));
    assert!(rejection(&schema("{'items':[true],'additionalItems':false}"), "[1,2]").starts_with("/1: "));
}

#[test]
fn constraints_that_are_not_checked_never_cause_a_rejection() {
    for (text, record) in [
        ("{'pattern':'(?=b)'}", "'a'"),
        ("{'not':{'pattern':'(?=b)'}}", "'a'"),
        ("{'if':{'pattern':'(?=b)'},'then':false}", "'a'"),
        ("{'patternProperties':{'(?=a)':{'type':'integer'}},'additionalProperties':false}", "{'a':1}"),
        ("{'oneOf':[{'type':'string','format':'date'},{'type':'string','format':'time'}]}", "'2020-01-01'"),
        ("{'type':'string','oneOf':[{'format':'ipv4'},{'format':'ipv6'}]}", "'::1'"),
    ] {
        assert_eq!(rejection(&schema(text), record), "", "{text}");
    }
}
