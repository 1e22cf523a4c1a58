//! Golden bytes of the schema registry's values.

use super::line;
use crate::schema::SchemaType;
use crate::state::registry::{
    CompatibilityLevel, Mode, Reference, SchemaIdsValue, SchemaValue, SubjectConfigValue, SubjectVersionValue,
};
use crate::storage::store::Key;

#[test]
fn golden_values_of_the_registry() {
    // Use the last variant of each enum, so that inserting a variant before it fails the test.
    let references = vec![Reference { name: "n".into(), subject: "s".into(), version: 2, id: 3 }];
    let schema = SchemaValue { schema_type: SchemaType::Json, text: "{}".into(), references };
    let config = SubjectConfigValue {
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
