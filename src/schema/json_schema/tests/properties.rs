//! Property tests over random schemas and records.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::{JsonSchema, Language, json, rejection, schema};

const LEAVES: &[&str] = &[
    "true",
    "false",
    "{'type':'null'}",
    "{'type':'integer'}",
    "{'type':'number'}",
    "{'type':'number','minimum':1}",
    "{'type':'number','exclusiveMinimum':1,'multipleOf':0.5}",
    "{'type':['string','integer']}",
    "{'type':'string','maxLength':1}",
    "{'type':'string','enum':['a','ab']}",
    "{'enum':['a','ab',1]}",
    "{'type':'array','items':{'$ref':'#'}}",
];

/// The schemas with subschemas `A` and `B` for which the rules are sound.
const BRANCHES: &[&str] = &[
    "{'anyOf':[A,B]}",
    "{'allOf':[A,B]}",
    "{'not':A}",
    "{'type':'array','items':A}",
    "{'type':'array','items':[A],'additionalItems':B}",
    "{'type':'object','properties':{'a':A,'b':B}}",
    "{'type':'object','properties':{'a':A},'additionalProperties':B}",
    "{'type':'object','properties':{'b':A},'required':['b'],'dependencies':{'a':B}}",
];

fn fill(template: &str, a: &str, b: &str) -> String {
    template.replace('A', "\0").replace('B', b).replace('\0', a)
}

/// Two schemas that mostly have the same structure, so that many are compatible.
fn similar_schemas() -> impl Strategy<Value = (String, String)> {
    let similar = |choices| prop_oneof![select(choices).prop_map(|one| (one, one)), (select(choices), select(choices))];
    similar(LEAVES).prop_map(|(a, b): (&str, &str)| (a.to_owned(), b.to_owned())).prop_recursive(
        3,
        8,
        2,
        move |inner| {
            (similar(BRANCHES), inner.clone(), inner)
                .prop_map(|(templates, a, b)| (fill(templates.0, &a.0, &b.0), fill(templates.1, &a.1, &b.1)))
        },
    )
}

fn records() -> impl Strategy<Value = String> {
    const SCALARS: &[&str] = &["null", "0", "1", "1.5", "2", "'a'", "'ab'", "'abc'", "[]", "{}"];
    const CONTAINERS: &[&str] = &["[A]", "[A,B]", "{'a':A}", "{'b':A}", "{'a':A,'b':B}", "{'b':A,'c':B}"];
    select(SCALARS).prop_map(str::to_owned).prop_recursive(2, 4, 2, |inner| {
        (select(CONTAINERS), inner.clone(), inner).prop_map(|(template, a, b)| fill(template, &a, &b))
    })
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(300))]

    #[test]
    fn a_compatible_reader_accepts_the_writers_records(texts in similar_schemas(), records in vec(records(), 30)) {
        let reader = schema(&texts.0);
        let writer = schema(&texts.1);
        prop_assert_eq!(writer.incompatibilities(&schema(&writer.normalized_text())), [""; 0]);
        if reader.incompatibilities(&writer).is_empty() {
            for record in records.iter().filter(|record| rejection(&writer, record).is_empty()) {
                prop_assert_eq!(rejection(&reader, record), "", "{}", record);
            }
        }
    }

    #[test]
    fn a_record_survives_encoding_and_decoding(record in records()) {
        let schema = schema("true");
        let record = json(&record);
        let spaced = record.replace(',', " ,\n");
        prop_assert_eq!(schema.decode(spaced.as_bytes()).unwrap(), &*record);
        prop_assert_eq!(schema.decode(&schema.encode(&spaced, None).unwrap()).unwrap(), record);
    }

    #[test]
    fn a_mutated_schema_is_rejected_or_prints_stably(
        (text, _) in similar_schemas(),
        position in any::<prop::sample::Index>(),
        token in select(&["", "$ref", "$id", "#", "type", "oneOf", "pattern", "é/~", "required", "if"][..]),
        record in records(),
    ) {
        let mut tokens: Vec<_> = text.split('\'').collect();
        *position.get_mut(&mut tokens) = token;
        if let Ok(schema) = JsonSchema::parse(&tokens.join("\""), &[]) {
            let again = JsonSchema::parse(&schema.text(), &[]).unwrap();
            prop_assert_eq!(again.text(), schema.text());
            prop_assert_eq!(again.incompatibilities(&schema), [""; 0]);
            prop_assert_eq!(rejection(&again, &record), rejection(&schema, &record));
        }
    }
}
