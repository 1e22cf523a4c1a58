//! Tests of the compatibility rules.

use super::{DRAFT_4, Language, parse_with, schema};

/// The keywords of a schema, those of a wider one, and the start of the message when the first reads the second.
const WIDENINGS: &[(&str, &str, &str)] = &[
    ("'type':'integer'", "'type':'number'", "TYPE_NARROWED at #:"),
    (
        "'type':'string'",
        "'title':'Anything'",
        "TYPE_CHANGED at #: the reader expects a string, but the writer allows any",
    ),
    ("'type':'string'", "'type':['null','string']", "TYPE_CHANGED at #:"),
    (
        "'minimum':2",
        "'minimum':1.5",
        "MINIMUM_INCREASED at #/minimum: the reader's minimum is 2, but the writer has 1.5",
    ),
    ("'maximum':2", "'type':'number'", "MAXIMUM_ADDED"),
    ("'exclusiveMaximum':2", "'maximum':2", "EXCLUSIVE_MAXIMUM_ADDED"),
    ("'exclusiveMinimum':2", "'exclusiveMinimum':1", "EXCLUSIVE_MINIMUM_INCREASED"),
    ("'multipleOf':0.3", "'multipleOf':0.1", "MULTIPLE_OF_EXPANDED"),
    ("'maxLength':8", "'maxLength':9", "MAX_LENGTH_DECREASED"),
    ("'pattern':'^a'", "'type':'string'", "PATTERN_ADDED"),
    ("'enum':[1,2]", "'enum':[3,2.0,1]", "ENUM_ARRAY_NARROWED at #/enum: the reader does not allow 3"),
    ("'const':1", "'enum':[1,2]", "ENUM_ARRAY_NARROWED"),
    ("'type':'string','enum':['a']", "'type':'string','enum':['a','b']", "ENUM_ARRAY_NARROWED"),
    ("'type':'string','enum':['a']", "'type':'string'", "TYPE_CHANGED"),
    ("'minItems':1", "'type':'array'", "MIN_ITEMS_ADDED"),
    ("'uniqueItems':true", "'uniqueItems':false", "UNIQUE_ITEMS_ADDED"),
    ("'items':{'type':'integer'}", "'items':{'type':'number'}", "TYPE_NARROWED at #/items:"),
    ("'items':[true,{'type':'null'}]", "'items':[true]", "ITEM_ADDED_TO_OPEN_CONTENT_MODEL at #/items/1:"),
    ("'items':[true],'additionalItems':false", "'items':[true]", "ADDITIONAL_ITEMS_REMOVED"),
    (
        "'items':[true],'additionalItems':false",
        "'items':[true,true],'additionalItems':false",
        "ITEM_REMOVED_FROM_CLOSED",
    ),
    ("'maxProperties':1", "'maxProperties':2", "MAX_PROPERTIES_DECREASED"),
    (
        "'properties':{'a':{'type':'null'}}",
        "'type':'object'",
        "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL at #/properties/a:",
    ),
    (
        "'additionalProperties':false",
        "'additionalProperties':false,'properties':{'a':true}",
        "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL at #/properties/a:",
    ),
    (
        "'patternProperties':{'^a':{'type':'number'}},'properties':{'ab':{'type':'integer'}}",
        "'patternProperties':{'^a':{'type':'number'}}",
        "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    ),
    (
        "'additionalProperties':{'type':'integer'}",
        "'additionalProperties':{'type':'integer'},'properties':{'a':{'type':'number'}}",
        "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    ),
    ("'additionalProperties':false", "'type':'object'", "ADDITIONAL_PROPERTIES_REMOVED"),
    ("'additionalProperties':{'type':'null'}", "'additionalProperties':{}", "ADDITIONAL_PROPERTIES_NARROWED"),
    (
        "'properties':{'a':true},'required':['a']",
        "'properties':{'a':true}",
        "REQUIRED_ATTRIBUTE_ADDED at #/properties/a",
    ),
    ("'dependencies':{'a':['b','c']}", "'dependencies':{'a':['b']}", "DEPENDENCY_ARRAY_EXTENDED"),
    ("'dependencies':{'a':{'required':['b']}}", "'type':'object'", "DEPENDENCY_SCHEMA_ADDED"),
    ("'not':{'type':'number'}", "'not':{'type':'integer'}", "NOT_TYPE_EXTENDED"),
    ("'oneOf':[{'type':'null'}]", "'oneOf':[{'type':'string'},{'type':'null'}]", "SUM_TYPE_NARROWED"),
    ("'oneOf':[{'type':'null'},{'type':'string'}]", "'type':['null','string']", "COMBINED_TYPE_CHANGED"),
    ("'allOf':[{'required':['a']},{'required':['b']}]", "'allOf':[{'required':['b']}]", "REQUIRED_ATTRIBUTE_ADDED"),
    (
        "'oneOf':[{'type':'null'},{'$ref':'#/a'}],'a':{'properties':{'next':{'$ref':'#'},'n':{'type':'integer'}}}",
        "'oneOf':[{'properties':{'next':{'$ref':'#'},'n':{'type':'number'}}},{'type':'null'}]",
        "TYPE_NARROWED at #/properties/n:",
    ),
];

fn check(reader: &str, writer: &str) -> Vec<String> {
    schema(&format!("{{{reader}}}")).incompatibilities(&schema(&format!("{{{writer}}}")))
}

#[test]
fn a_wider_schema_reads_a_narrower_one_but_not_the_reverse() {
    for (narrow, wide, expected) in WIDENINGS {
        assert_eq!(check(wide, narrow), [""; 0], "{wide} reads {narrow}");
        let messages = check(narrow, wide);
        assert!(matches!(&*messages, [message] if message.starts_with(expected)), "{narrow}: {messages:?}");
    }
}

#[test]
fn some_changes_are_compatible_in_both_directions() {
    for (a, b) in [
        ("'type':'string','format':'date','description':'Day'", "'oneOf':[{'type':'string'}]"),
        ("'$ref':'#/$defs/a','$defs':{'a':{'type':'null'}}", "'type':['null']"),
        ("'properties':{'a':{'title':'Anything'}}", "'type':'object'"),
        ("'properties':{'a':{'default':1}},'required':['a']", "'properties':{'a':{}}"),
        (&format!("{DRAFT_4},'minimum':1,'exclusiveMinimum':true"), "'exclusiveMinimum':1.0"),
    ] {
        assert_eq!([check(a, b), check(b, a)].concat(), [""; 0], "{a}");
    }
}

#[test]
fn some_changes_are_incompatible_in_both_directions() {
    for (a, b, kind) in [
        ("'pattern':'a'", "'pattern':'b'", "PATTERN_CHANGED"),
        ("'multipleOf':2", "'multipleOf':3", "MULTIPLE_OF_CHANGED"),
        ("'const':1", "'const':2", "ENUM_ARRAY_CHANGED"),
        ("'items':[{'type':'null'}]", "'items':{'type':'null'}", "TYPE_CHANGED|ITEM_ADDED_TO_OPEN"),
        ("'patternProperties':{'a':{'type':'null'}}", "'patternProperties':{'a':{'type':'string'}}", "TYPE_CHANGED"),
        (
            "'additionalProperties':false,'properties':{'a':true},'required':['a']",
            "'additionalProperties':false",
            "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL|PROPERTY_REMOVED_FROM_CLOSED",
        ),
    ] {
        for messages in [check(a, b), check(b, a)] {
            assert!(kind.split('|').any(|kind| messages.concat().contains(kind)), "{a}: {messages:?}");
        }
    }
}

#[test]
fn a_change_in_a_dependency_is_reported_at_the_property_that_uses_it() {
    let order = "{'properties':{'to':{'anyOf':[{'$ref':'address.json'},{'type':'null'}]}}}";
    let version = |address| parse_with(order, &[("address.json", address)]).unwrap();
    let messages = version("{'properties':{'zip':{'type':'string'}}}").incompatibilities(&version("{'type':'object'}"));
    let expected = "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL at #/properties/to/properties/zip: only the reader declares \
                    this property, and the writer's open content model allows any value for it; set \
                    \"additionalProperties\": false from the first version on, or use another compatibility level";
    assert_eq!(messages, [expected]);
}

#[test]
fn a_change_in_one_event_type_is_reported_for_that_type() {
    let event = |name, more| format!("{{'properties':{{'kind':{{'const':'{name}'}}{more}}}}}");
    let version = |more| format!("'type':'object','oneOf':[{},{}]", event("opened", ""), event("closed", more));
    let messages = check(&version(",'at':{'type':'string'},'by':{'type':'string'}"), &version(""));
    let starts: Vec<_> = messages.iter().filter_map(|message| message.split(':').next()).collect();
    assert_eq!(starts, ["at", "by"].map(|name| format!("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL at #/properties/{name}")));
}

#[test]
fn a_verdict_that_rests_on_a_wrong_assumption_is_not_reused() {
    // `inner` looks compatible while `outer` is being compared, and another alternative hides that `outer` is not.
    let version = |number| {
        format!(
            "'properties':{{'a':{{'anyOf':[{{'$ref':'#/outer'}},{{'type':'object'}}]}},'b':{{'$ref':'#/inner'}}}},
            'outer':{{'properties':{{'inner':{{'$ref':'#/inner'}},'n':{{'type':'{number}'}}}}}},
            'inner':{{'items':{{'$ref':'#/outer'}}}}"
        )
    };
    let messages = check(&version("integer"), &version("number"));
    assert!(messages.concat().starts_with("TYPE_NARROWED at #/properties/b/items/properties/n:"), "{messages:?}");
}
