//! A Protobuf file is found again after a client has compiled or reprinted it.

use serde_json::{Value, json};

use super::{Registry, proto};

const SIZE: &str = "message Size { int32 grams = 1; }";
const MAP: &str = "map<string, Size> sizes = 1;";

impl Registry {
    /// A request body with the descriptor of a registered schema.
    pub(super) fn descriptor(&self, id: i64) -> Value {
        self.get(&format!("/schemas/ids/{id}?format=serialized"))
    }
}

#[test]
fn lookup_ignores_where_a_map_stands_but_registration_does_not() {
    let registry = Registry::start();
    let nested_first = proto(&format!("message Item {{ {SIZE} {MAP} }}"));
    let map_first = proto(&format!("message Item {{ {MAP} {SIZE} }}"));
    assert_eq!(registry.register("s", &nested_first), (1, 1));
    assert_eq!(registry.ok("POST /subjects/s", &map_first)["id"], 1);
    // The index of `Size`, by which records name it, differs between the two files.
    assert_eq!(registry.register("s", &map_first), (2, 2));
    for (body, id) in [(&nested_first, 1), (&map_first, 2), (&registry.descriptor(1), 1), (&registry.descriptor(2), 2)]
    {
        assert_eq!(registry.ok("POST /subjects/s", body)["id"], id);
        assert_eq!(registry.register("s", body).0, id);
    }
}

#[test]
fn lookup_finds_strings_that_wire_printed_without_escapes() {
    let registry = Registry::start();
    for (id, namespace) in (1..).zip([r"Shop\Orders", r"Shop\new"]) {
        let file = |namespace: &str| proto(&format!("option php_namespace = \"{namespace}\"; message M {{}}"));
        registry.register("s", &file(&namespace.replace('\\', r"\\")));
        assert_eq!(registry.ok("POST /subjects/s", &file(namespace))["id"], id);
    }
    let message = registry.fails("POST /subjects/s", &proto(r#"option php_namespace = "A\Q";"#), 42201);
    assert!(message.contains("invalid string escape"), "{message}");
}

#[test]
fn lookup_finds_defaults_that_wire_printed_without_quotes_or_escapes() {
    let registry = Registry::start();
    let file = |[first, second, third]: [&str; 3]| {
        let text = format!(
            r#"syntax = "proto2";
            message M {{
              reserved "x", "y";
              optional bytes a = 1 [
                deprecated = true,
                default = {first},
                json_name = "first"
              ];
              optional bytes b = 2 [default = {second}];
              optional string c = 3 [default = {third}];
            }}"#
        );
        json!({"schemaType": "PROTOBUF", "schema": text})
    };
    registry.register("s", &file([r#""a, b""#, r#""""#, r#""say \"hi\"""#]));
    assert_eq!(registry.ok("POST /subjects/s", &file(["a, b", "", r#""say "hi"""#]))["id"], 1);
    registry.fails("POST /subjects/s", &file(["a, c", "", r#""say "hi"""#]), 42201);
}

#[test]
fn defined_options_and_the_order_of_messages_always_count() {
    let registry = Registry::start();
    registry.register("s", &proto("message A { int32 a = 1; } message B {}"));
    for other in
        ["message A { int32 a = 1 [deprecated = true]; } message B {}", "message B {} message A { int32 a = 1; }"]
    {
        registry.fails("POST /subjects/s?normalize=true", &proto(other), 40403);
    }
}

#[test]
fn import_that_only_defines_options_needs_no_reference() {
    let registry = Registry::start();
    let file = |field_type| {
        proto(&format!(
            "import \"checks.proto\"; message User {{ {field_type} mail = 1 [(checks.field).required = true]; }}"
        ))
    };
    let registered = registry.ok("POST /subjects/s/versions", &file("string"));
    assert!(registered["schema"].as_str().unwrap().contains("(checks.field).required = true"), "{registered}");
    assert_eq!(registry.register("s", &registry.descriptor(1)), (1, 1));
    let message = registry.fails("POST /subjects/t/versions", &file("checks.Mail"), 42201);
    assert!(message.ends_with("add a reference for the import that defines it: \"checks.proto\""), "{message}");
    assert_eq!(registry.get("/subjects"), json!(["s"]));
}
