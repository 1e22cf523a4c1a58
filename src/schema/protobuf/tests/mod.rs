//! Tests of parsing, printing and compatibility, and the helpers that the tests of records share.

mod editions;
mod limits;
mod records;

use expect_test::expect;
use proptest::prelude::*;
use prost_reflect::DescriptorPool;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::DescriptorProto;

use super::*;

/// Uses most of proto2, in an untidy layout.
const PROTO2: &str = r#"
    package shop; /* a comment with /* inside */
    import public "google/type/money.proto"; import "google/protobuf/descriptor.proto";
    option java_package = 'com.shop'; // another comment
    enum State { option allow_alias = true; NEW = 1; FRESH = 1 [deprecated = true]; LOST = -1; reserved 5 to max; }
    message Order {
      option (shop.rule) = { tags: ["a", "é\n"], limit: -1.5, next { limit: inf } };
      oneof payer { string user = 7; group Guest = 8 { optional string mail = 1; } }
      required int64 id = 1 [json_name = "ID", default = -3];
      optional bytes salt = 2 [default = "\001a\xff"];
      optional double max = 3 [default = 1e30];
      optional State state = 4 [default = LOST];
      repeated sint32 counts = 5 [packed = true];
      optional google.type.Money price = 6;
      extensions 100 to max;
      reserved 10, 12 to 14; reserved "old";
      message Empty {}
    }
    message Rule { repeated string tags = 1; optional float limit = 2; optional Rule next = 3; }
    extend google.protobuf.MessageOptions { optional Rule rule = 5000; }
    extend Order { repeated string notes = 100; }
    service Orders { rpc Watch(Order) returns (stream Order.Empty) { option deprecated = true; } }
"#;

fn parse_with(text: &str, dependencies: &[(&str, &str)]) -> Result<ProtobufSchema> {
    let dependencies: Vec<_> = dependencies.iter().map(|&(name, text)| Dependency { name, text }).collect();
    ProtobufSchema::parse(text, &dependencies)
}

fn parse(text: &str) -> ProtobufSchema {
    parse_with(text, &[]).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn proto3(body: &str) -> String {
    format!("syntax = 'proto3'; {body}")
}

fn error(text: &str) -> String {
    parse_with(text, &[]).unwrap_err().0
}

fn serialized(schema: &ProtobufSchema) -> String {
    schema.formatted("serialized").unwrap()
}

fn descriptor(schema: &ProtobufSchema) -> FileDescriptorProto {
    FileDescriptorProto::decode(BASE64_STANDARD.decode(serialized(schema)).unwrap().as_slice()).unwrap()
}

/// Checks that each form of a schema parses, and gives the same form again.
fn assert_stable(schema: &ProtobufSchema) {
    assert_eq!(parse(&schema.text()).text(), schema.text());
    assert_eq!(parse(&schema.normalized_text()).normalized_text(), schema.normalized_text());
    assert_eq!(schema.incompatibilities(schema), [""; 0]);
}

#[test]
fn text_has_the_standard_layout() {
    let schema = parse(PROTO2);
    expect![[r#"
        syntax = "proto2";
        package shop;

        import "google/protobuf/descriptor.proto";
        import public "google/type/money.proto";

        option java_package = "com.shop";

        message Order {
          reserved 10, 12 to 14;
          reserved "old";

          option (shop.rule) = {
            tags: [
              "a",
              "é\n"
            ],
            limit: -1.5,
            next: {
              limit: inf
            }
          };

          required int64 id = 1 [
            default = -3,
            json_name = "ID"
          ];
          optional bytes salt = 2 [default = "\001a\377"];
          optional double max = 3 [default = 1e30];
          optional State state = 4 [default = LOST];
          repeated sint32 counts = 5 [packed = true];
          optional google.type.Money price = 6;

          oneof payer {
            string user = 7;
            group Guest = 8 {
              optional string mail = 1;
            }
          }

          extensions 100 to max;

          message Empty {}
        }
        message Rule {
          repeated string tags = 1;
          optional float limit = 2;
          optional Rule next = 3;
        }
        enum State {
          reserved 5 to max;
          option allow_alias = true;
          NEW = 1;
          FRESH = 1 [deprecated = true];
          LOST = -1;
        }

        extend google.protobuf.MessageOptions {
          optional Rule rule = 5000;
        }
        extend Order {
          repeated string notes = 100;
        }

        service Orders {
          rpc Watch (Order) returns (stream Order.Empty) {
            option deprecated = true;
          }
        }
    "#]]
    .assert_eq(&schema.text());
    assert_stable(&schema);
    assert_eq!(parse(&serialized(&schema)).text(), schema.text());
}

#[test]
fn generated_text_equals_written_text() {
    let written = proto3(
        "package a.b; import 'google/protobuf/timestamp.proto';
         message M { N n = 1; google.protobuf.Timestamp at = 2; message N {} map<string, N> by_key = 3; }",
    );
    let generated = proto3(
        "package a.b; import 'google/protobuf/timestamp.proto';
         message M {
           .a.b.M.N n = 1 [json_name = 'n']; .google.protobuf.Timestamp at = 2; repeated .a.b.M.ByKeyEntry by_key = 3;
           message N {}
           message ByKeyEntry { option map_entry = true; string key = 1; .a.b.M.N value = 2; }
         }",
    );
    assert_eq!(parse(&generated).text(), parse(&written).text());
}

#[test]
fn shortened_names_are_not_shadowed() {
    let text = parse(&proto3(
        "package p; message T {} message group {} message M { message T {} message p {} .p.T t = 1; .p.group g = 2; }
         service S { rpc T(.p.T) returns (.p.M.T); }",
    ))
    .text();
    for line in [" .p.T t = 1;", " .p.group g = 2;", "rpc T (p.T) returns (M.T);"] {
        assert!(text.contains(line), "{text}");
    }
}

#[test]
fn written_map_entry_stays_if_it_decides_the_index_of_a_message() {
    let schema = parse(&proto3(
        "message M { repeated AEntry a = 1; message AEntry { option map_entry = true; bool key = 1; bool value = 2; }
         message N {} }",
    ));
    assert!(schema.text().contains("message AEntry"));
    assert!(schema.normalized_text().contains("map<bool, bool> a"));
}

#[test]
fn normalization_ignores_order_and_spelling() {
    let one = parse(&proto3(
        "package p; import 'google/type/date.proto'; import 'confluent/meta.proto';
         option java_package = 'j'; option go_package = 'g'; enum E { Z = 0; B = 2; A = -1; }
         message M { reserved 9, 8; E e = 2; bool b = 1 [(confluent.field_meta).doc = 'd',
           (confluent.field_meta).params = {key: 'y' value: '2'}, (confluent.field_meta).params = {key: 'x'}]; }",
    ));
    let other = parse(&proto3(
        "package p; import 'confluent/meta.proto'; import 'google/type/date.proto';
         option go_package = 'g'; option java_package = 'j'; enum E { Z = 0; A = -1; B = 2; }
         message M { reserved 8; reserved 9; bool b = 1 [(.confluent.field_meta) =
           {params: [{key: 'x'}, {key: 'y', value: '2'}]; doc: 'd'}]; p.E e = 2; }",
    ));
    assert_ne!(one.text(), other.text());
    assert_eq!(one.normalized_text(), other.normalized_text());
    assert_stable(&one);
    let normalized = |body| parse(&proto3(body)).normalized_text();
    assert_ne!(normalized("message A {} message B {}"), normalized("message B {} message A {}"));
}

#[test]
fn serialized_form_has_custom_options_and_qualified_names() {
    let mut pool = DescriptorPool::global();
    let money = builtin::file("google/type/money.proto").unwrap().unwrap();
    pool.add_file_descriptor_proto(FileDescriptorProto { name: Some("google/type/money.proto".into()), ..money })
        .unwrap();
    let schema = parse(PROTO2);
    pool.decode_file_descriptor_proto(BASE64_STANDARD.decode(serialized(&schema)).unwrap().as_slice()).unwrap();
    let options = pool.get_message_by_name("shop.Order").unwrap().options();
    let rule = options.get_extension(&pool.get_extension_by_name("shop.rule").unwrap());
    assert_eq!(rule.as_message().unwrap().get_field_by_name("limit").unwrap().as_f32(), Some(-1.5));
    let file = descriptor(&schema);
    let state = file.message_type[0].field.iter().find(|field| field.name() == "state").unwrap();
    assert_eq!((state.type_name(), state.json_name()), (".shop.State", "state"));
    assert_eq!(schema.formatted("resolved"), None);
}

#[test]
fn undefined_option_stays_in_the_text_only() {
    let schema = parse(&proto3("message M { option (unknown) = true; }"));
    assert!(schema.text().contains("option (unknown) = true;"));
    assert!(schema.normalized_text().contains("option (unknown) = true;"));
    assert_eq!(parse(&serialized(&schema)).text(), parse(&proto3("message M {}")).text());
}

#[test]
fn odd_options_never_print_as_invalid_text() {
    let texts = [
        "message M { option map_entry = false; option map_entry = true; }",
        "message M { option map_entry = 1; }",
        "enum E { option allow_alias = true; option allow_alias = false; A = 1; B = 1; }",
        "message M { optional int32 a = 1 [default = 1, default = 'x']; }",
    ];
    for text in texts {
        assert!(error(text).starts_with("line 1, "), "{text}");
    }
    assert_stable(&parse("option uninterpreted_option = { identifier_value: '}' };"));
}

#[test]
fn all_built_in_imports_load_and_a_reference_replaces_one() {
    for (path, _) in builtin::FILES {
        parse(&format!("import '{path}.proto';"));
    }
    let text = proto3("import 'google/type/date.proto'; message M { Mine date = 1; }");
    parse_with(&text, &[("google/type/date.proto", "message Mine {}")]).unwrap();
}

#[test]
fn only_public_imports_are_passed_on() {
    let base = serialized(&parse("message Base {}"));
    let files = [("a", base.as_str()), ("b", "import public 'a';"), ("c", "import public 'b';"), ("d", "import 'c';")];
    parse_with("import 'c'; message M { optional Base base = 1; }", &files).unwrap();
    let error = parse_with("import 'd'; message M { optional Base base = 1; }", &files).unwrap_err();
    assert!(error.0.contains("\"Base\" is not defined"), "{error}");
}

#[test]
fn errors_say_what_and_where() {
    let texts = [
        " ",
        "invalid",
        "edition = '2023';",
        "message M {\n  optional int32 a = ;\n}",
        "message M {\n  optional N a = 1;\n}",
        "message M {",
        "message M {} /*/",
        "import 'missing.proto';\nmessage M { optional Missing a = 1; }",
        "import 'google/type/date.proto'; import 'google/type/date.proto';",
        "message M { message N { reserved 1 to 5, 5; } }",
        "enum E { reserved 'A'; A = 1; }",
        "message M { option map_entry = true; }",
        "option (a) = { b: };",
    ];
    expect![[r#"
        the schema is empty
        the schema is neither .proto text nor a base64 FileDescriptorProto: Invalid last symbol 100, offset 6.
        line 1, column 1: editions are supported only in a base64 FileDescriptorProto; send that, or use syntax "proto2" or "proto3"
        line 2, column 22: expected an integer, but found ';'
        line 2, column 12: name "N" is not defined
        line 1, column 12: expected a message field, oneof, reserved range, enum, message, option or '}', but reached end of file
        line 1, column 14: the comment is not closed
        line 2, column 22: name "Missing" is not defined; add a reference for the import that defines it: "missing.proto"
        line 1, column 34: "google/type/date.proto" is imported twice
        line 1, column 13: the range 5 to 5 of M.N is empty or overlaps another
        line 1, column 1: E uses the reserved name A
        line 1, column 1: the map entry M needs exactly a scalar key = 1 and a value = 2
        the value of option (a) is malformed or nested more than 32 levels deep
    "#]].assert_eq(&texts.map(|text| error(text) + "\n").concat());
    let cycle = parse_with("import 'a';", &[("a", "import 'b';"), ("b", "import 'a';")]).unwrap_err();
    assert_eq!(cycle.0, "line 1, column 1: \"a\" imports itself, directly or indirectly");
}

#[test]
fn name_in_a_descriptor_cannot_add_declarations() {
    let message = DescriptorProto { name: Some("A {} message B".into()), ..DescriptorProto::default() };
    let file = FileDescriptorProto { message_type: vec![message], ..FileDescriptorProto::default() };
    assert!(error(&BASE64_STANDARD.encode(file.encode_to_vec())).ends_with("is not a name"));
}

#[test]
fn changes_have_their_standard_kinds() {
    let cases = [
        ("int32 a = 1;", "E b = 1; bytes c = 2;", ""),
        ("string a = 1; sint32 b = 2; bool c = 3;", "repeated bytes a = 1; sint64 b = 2;", ""),
        ("int32 a = 1;", "repeated int32 a = 1;", ""),
        ("repeated int32 a = 1;", "int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED"),
        ("repeated E a = 1;", "oneof o { E a = 1; }", "FIELD_NUMERIC_LABEL_CHANGED"),
        ("optional int32 a = 1;", "repeated int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED"),
        ("int32 a = 1;", "sint32 a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("float a = 1;", "fixed32 a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("bytes a = 1;", "A a = 1;", "FIELD_KIND_CHANGED"),
        ("repeated A a = 1;", "map<int32, A> a = 1;", "FIELD_KIND_CHANGED"),
        ("A a = 1;", "M a = 1;", "FIELD_NAMED_TYPE_CHANGED"),
        ("map<int32, A> a = 1;", "map<int64, A> renamed = 1;", ""),
        ("map<int32, A> a = 1;", "map<int32, M> a = 1;", "FIELD_NAMED_TYPE_CHANGED"),
        ("message N {}", "", "MESSAGE_REMOVED"),
        ("oneof o { A a = 1; A b = 2; }", "oneof o { A a = 1; }", "ONEOF_FIELD_REMOVED"),
        ("oneof o { A a = 1; A b = 2; }", "A a = 1; A b = 2;", ""),
        ("oneof o { A a = 1; A b = 2; }", "oneof renamed { A a = 1; A b = 2; }", ""),
        ("A a = 1;", "oneof o { A a = 1; A b = 2; }", ""),
        ("A a = 1; optional A b = 2;", "oneof o { A a = 1; A b = 2; }", "MULTIPLE_FIELDS_MOVED_TO_ONEOF"),
        ("oneof o { A a = 1; } A b = 2;", "oneof o { A a = 1; A b = 2; }", "FIELD_MOVED_TO_EXISTING_ONEOF"),
    ];
    let schema = |fields| parse(&proto3(&format!("message M {{ {fields} }} message A {{}} enum E {{ Z = 0; }}")));
    for (writer, reader, expected) in cases {
        let reasons = schema(reader).incompatibilities(&schema(writer));
        let kinds: Vec<_> = reasons.iter().map(|reason| reason.split(':').next().unwrap()).collect();
        assert_eq!(kinds.join(" "), expected, "{writer} to {reader}");
    }
}

#[test]
fn incompatibilities_name_the_field_also_in_an_import() {
    let schema = |package: &str, required: u32, scalar: &str| {
        let text =
            format!("package {package}; import 'i'; message M {{ optional I i = 1; required M m = {required}; }}");
        parse_with(&text, &[("i", &format!("message I {{ optional {scalar} x = 1; optional I next = 2; }}"))]).unwrap()
    };
    let reasons = schema("new", 3, "string").incompatibilities(&schema("old", 2, "int32"));
    expect![[r#"
        PACKAGE_CHANGED: the package is "new" in the reader and "old" in the writer
        REQUIRED_FIELD_REMOVED: the reader lacks the required field old.M.m = 2
        REQUIRED_FIELD_ADDED: the writer lacks the required field new.M.m = 3
        FIELD_SCALAR_KIND_CHANGED: the field I.x = 1 is string in the reader and int32 in the writer"#]]
    .assert_eq(&reasons.join("\n"));
}

/// The declarations of a proto2 message, in random order and with field numbers in random order.
fn body() -> impl Strategy<Value = String> {
    let leaf = Just(String::new()).boxed();
    leaf.prop_recursive(3, 30, 6, |inner| {
        prop::collection::vec((0..7, 1..50_usize, inner), 0..6).prop_map(|declarations| {
            let declarations = declarations.into_iter().enumerate().map(|(index, (kind, rank, body))| {
                let n = rank * 10 + index;
                match kind {
                    0 => format!("optional Root f{n} = {n} [deprecated = true];"),
                    1 => format!("map<string, Root> f{n} = {n};"),
                    2 => format!("repeated group G{n} = {n} {{ {body} }}"),
                    3 => format!("oneof o{n} {{ bytes f{n} = {n} [default = '\\{rank:o}']; }}"),
                    4 => format!("enum E{n} {{ V{n} = {n}; }} reserved {n};"),
                    _ => format!("message M{n} {{ {body} }}"),
                }
            });
            declarations.collect()
        })
    })
}

/// The indexes of all messages that are declared with `message` and are not inside a group.
fn message_indexes(schema: &ProtobufSchema) -> Vec<(String, Vec<u8>)> {
    let messages = schema.linked.parent_pool().all_messages();
    let messages = messages.filter(|message| !message.is_map_entry() && !message.full_name().contains(".G"));
    let mut all: Vec<_> = messages.map(|message| (message.full_name().to_owned(), indexes::write(&message))).collect();
    all.sort();
    all
}

/// Overwrites some bytes.
fn mutate(mut bytes: Vec<u8>, edits: &[(prop::sample::Index, u8)]) -> Vec<u8> {
    for (index, byte) in edits {
        *index.get_mut(&mut bytes) = *byte;
    }
    bytes
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(64))]

    #[test]
    fn all_forms_keep_the_message_indexes(body in body()) {
        let schema = parse(&format!("package p; message Root {{ {body} }}"));
        assert_stable(&schema);
        prop_assert_eq!(parse(&serialized(&schema)).text(), schema.text());
        prop_assert_eq!(message_indexes(&parse(&schema.text())), message_indexes(&schema));
        prop_assert_eq!(message_indexes(&parse(&schema.normalized_text())), message_indexes(&schema));
    }

    #[test]
    fn damaged_schema_is_rejected_or_stable(
        edits in prop::collection::vec((any::<prop::sample::Index>(), 0..128_u8), 1..3),
    ) {
        let binary = mutate(BASE64_STANDARD.decode(serialized(&parse(PROTO2))).unwrap(), &edits);
        for text in [BASE64_STANDARD.encode(binary), String::from_utf8_lossy(&mutate(PROTO2.into(), &edits)).into()] {
            if let Ok(schema) = parse_with(&text, &[]) {
                assert_stable(&schema);
                parse(&serialized(&schema));
            }
        }
    }
}

#[test]
fn extension_range_of_one_number_can_have_options() {
    let schema = parse("message M { extensions 1, 5 [verification = UNVERIFIED]; extensions 7 to 9 [(a) = 1]; }");
    for line in ["1 [verification = UNVERIFIED]", "5 [verification = UNVERIFIED]", "7 to 9 [(a) = 1]"] {
        assert!(schema.text().contains(&format!("extensions {line};")), "{}", schema.text());
    }
    assert_eq!(parse(&schema.text()).text(), schema.text());
}
