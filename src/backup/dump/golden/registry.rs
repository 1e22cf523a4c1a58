//! Golden bytes of the schema registry's values.

use streamkeeper_base::stored::Key;
use streamkeeper_batch::schema::SchemaType;
use streamkeeper_cluster::registry::{
    CompatibilityLevel, CompatibilityPolicy, Contract, Mode, Reference, SchemaIdsValue, SchemaValue, SchemaValueV1,
    Settings, SubjectConfigValue, SubjectConfigValueV1, SubjectVersionValue,
};

use super::line;

#[test]
fn golden_values_of_the_registry() {
    // Use the last variant of each enum, so that inserting a variant before it fails the test.
    let references = vec![Reference { name: "n".into(), subject: "s".into(), version: 2, id: 3 }];
    let schema = SchemaValueV1 { schema_type: SchemaType::Json, text: "{}".into(), references };
    let config = SubjectConfigValueV1 {
        compatibility: Some(CompatibilityLevel::FullTransitive),
        normalize: Some(true),
        mode: Some(Mode::Import),
    };
    let lines = [
        line(&Key::SchemaIds, 1, &SchemaIdsValue { last_id: 7 }),
        line(&Key::Schema(7), 1, &schema),
        line(&Key::SubjectVersion("s".into(), 2), 1, &SubjectVersionValue { id: 7, deleted: true }),
        line(&Key::SubjectConfig("s".into()), 1, &config),
    ];
    expect_test::expect![[r"
        SchemaIds v1 e597000101000000000000000102000000040700000097ea132f
        Schema v1 e598000101000000000000000102000000300200000002000000000000007b7d010000000000000001000000000000006e010000000000000073020000000300000073192e56
        SubjectVersion v1 e5990001010000000000000001020000000507000000018c7acc67
        SubjectConfig v1 e59a0001010000000000000001020000000c010600000001010103000000adc79e4f
    "]].assert_eq(&lines.concat());
}

#[test]
fn golden_values_with_data_contracts() {
    let contract =
        |metadata: &str, rule_set: &str| Contract { metadata: Some(metadata.into()), rule_set: Some(rule_set.into()) };
    let schema = SchemaValue {
        schema_type: SchemaType::Json,
        text: "{}".into(),
        references: vec![Reference { name: "n".into(), subject: "s".into(), version: 2, id: 3 }],
        contract: contract("m", "r"),
        imported_guid: Some("g".into()),
        former_versions: vec![("f".into(), 4)],
    };
    let settings = Settings {
        compatibility: Some(CompatibilityLevel::FullTransitive),
        compatibility_policy: Some(CompatibilityPolicy::Lenient),
        compatibility_group: Some("g".into()),
        normalize: Some(true),
        validate_fields: Some(false),
        validate_new_schemas: None,
        validate_rules: Some(true),
        alias: Some("a".into()),
        defaults: contract("1", "2"),
        overrides: contract("3", "4"),
    };
    let config = SubjectConfigValue { settings, mode: Some(Mode::Import) };
    let lines = [line(&Key::Schema(7), 2, &schema), line(&Key::SubjectConfig("s".into()), 2, &config)];
    expect_test::expect![[r"
        Schema v2 e598000201000000000000000102000000630200000002000000000000007b7d010000000000000001000000000000006e01000000000000007302000000030000000101000000000000006d010100000000000000720101000000000000006701000000000000000100000000000000660400000087eb42c1
        SubjectConfig v2 e59a0002010000000000000001020000005201060000000101000000010100000000000000670101010000010101010000000000000061010100000000000000310101000000000000003201010000000000000033010100000000000000340103000000f4b8fbbf
    "]].assert_eq(&lines.concat());
}
