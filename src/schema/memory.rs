//! Estimates of the memory that a schema takes while it is parsed and printed. They need only the text, so a schema that
//! would exhaust the memory can be rejected before it is parsed.

use streamkeeper_base::memory::count_json_values;
use streamkeeper_batch::schema::{Dependency, SchemaType};

use super::protobuf;

/// The memory for each byte of text, which exists in several copies.
const TEXT_COPIES: usize = 8;
/// The memory for a JSON key or value, and for what is built from it.
const JSON_VALUE_BYTES: usize = 300;
/// The same in a Protobuf record, where one value can become two messages, as in a `google.protobuf.Value`.
const PROTOBUF_VALUE_BYTES: usize = 2_048;
/// The limit on the full names of Avro's types and on the URIs of a JSON Schema, with their copies.
const NAME_BYTES_MAX: usize = 48 << 20;

/// An upper bound on the memory for parsing a schema and printing it in any form.
pub fn of_schema(schema_type: SchemaType, text: &str, dependencies: &[Dependency<'_>]) -> usize {
    let texts = dependencies.iter().map(|dependency| dependency.text).chain([text]);
    let text_bytes: usize = texts.clone().map(str::len).sum();
    let structure = match schema_type {
        SchemaType::Avro | SchemaType::Json => {
            texts.map(|text| of_json_values(text.as_bytes()) + of_full_names(text)).sum()
        }
        SchemaType::Protobuf => protobuf::memory(text, dependencies),
    };
    TEXT_COPIES * text_bytes + structure
}

/// An upper bound on the memory for encoding a record, without its text and the result.
pub fn of_record(schema_type: SchemaType, json: &str) -> usize {
    match schema_type {
        SchemaType::Avro | SchemaType::Json => of_json_values(json.as_bytes()),
        SchemaType::Protobuf => PROTOBUF_VALUE_BYTES * count_json_values(json.as_bytes()),
    }
}

/// An upper bound on the memory for the values of a JSON document, without the text of its strings.
pub fn of_json_values(json: &[u8]) -> usize {
    JSON_VALUE_BYTES * count_json_values(json)
}

/// Each Avro name repeats its namespace, and each `$id` of a JSON Schema repeats its base URI.
fn of_full_names(json: &str) -> usize {
    let mut longest_prefix = 0_usize;
    for key in ["\"name\"", "\"namespace\"", "\"$id\"", "\"id\""] {
        for after_key in json.split(key).skip(1) {
            let next_string = after_key.split('"').nth(1).unwrap_or_default();
            longest_prefix = longest_prefix.max(next_string.len());
        }
    }
    let repeated_bytes = count_json_values(json.as_bytes()) * longest_prefix;
    (3 * repeated_bytes).min(NAME_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::super::{Schema, Spelling};
    use super::*;

    fn repeat(count: usize, separator: &str, item: impl Fn(usize) -> String) -> String {
        (1..=count).map(item).collect::<Vec<_>>().join(separator)
    }

    fn json_cases() -> Vec<(SchemaType, String)> {
        let list = |item: fn(usize) -> String| repeat(1000, ",", item);
        let long = "n".repeat(900);
        let record = |namespace: &str, fields: String| {
            (SchemaType::Avro, format!("{{'type':'record','name':'R','namespace':'{namespace}','fields':[{fields}]}}"))
        };
        let fixed = |i| format!("{{'name':'f{i}','type':{{'type':'fixed','name':'F{i}','size':1}}}}");
        let cases = [
            record("a", list(|i| format!("{{'name':'f{i}','type':['null','int']}}"))),
            record(&long, list(fixed)),
            record(
                &long,
                format!(
                    "{{'name':'f','type':{{'type':'fixed','name':'F','size':1,'aliases':[{}]}}}}",
                    list(|i| format!("'a{i}'"))
                ),
            ),
            (SchemaType::Avro, format!("{{'type':'int','x':[{}]}}", list(|_| "[[0]]".into()))),
            (SchemaType::Avro, format!("{{'type':'int','doc':'{}'}}", "x".repeat(300_000))),
            (
                SchemaType::Json,
                format!("{{'anyOf':[{}]}}", list(|_| "{'type':['object','array','number','string']}".into())),
            ),
            (SchemaType::Json, format!("{{'anyOf':[{}]}}", list(|_| "{'properties':{'a':{}}}".into()))),
            (SchemaType::Json, format!("{{'enum':[{}]}}", list(|i| i.to_string()))),
            (
                SchemaType::Json,
                format!("{{'$id':'http://h/{long}/','anyOf':[{}]}}", list(|i| format!("{{'$id':'{i}'}}"))),
            ),
        ];
        cases.map(|(schema_type, text)| (schema_type, text.replace('\'', "\""))).into()
    }

    fn protobuf_cases() -> Vec<String> {
        let lines = |item: fn(usize) -> String| repeat(300, "", item);
        let long = "n".repeat(450);
        let fields = lines(|i| format!("int32 f{i}={i};"));
        let bodies = [
            "message M {}".to_owned(),
            "import 'confluent/meta.proto'; message M {}".to_owned(),
            "import 'google/protobuf/type.proto'; import 'google/type/datetime.proto';".to_owned(),
            lines(|i| format!("message M{i}{{}}")),
            format!("message M {{{fields}}}"),
            format!("message {long} {{{fields}}}"),
            format!("package {long}; message M {{{}}}", lines(|i| format!("map<int32,M> f{i}={i};"))),
            format!("message M {{{}}}", lines(|i| format!("map<int32,M> f{i}={i};"))),
            format!("message M {{{}}}", lines(|i| format!("optional M f{i}={i} [deprecated=true,(a.b.c).d.e=1];"))),
            format!("enum E {{Z=0;{}}}", lines(|i| format!("V{i}={i};"))),
            format!("message M {{reserved {};}}", repeat(900, ",", |i| i.to_string())),
            format!("option (a) = {{{}}};", lines(|_| "a 1 ".into())),
            format!("option java_package = '{}';", "x".repeat(100_000)),
        ];
        bodies.map(|body| format!("syntax = 'proto3'; {body}")).into()
    }

    fn check(schema_type: SchemaType, text: &str, dependencies: &[Dependency<'_>]) -> Result<(), String> {
        let used = allocation_counter::measure(|| {
            let schema = Schema::parse(schema_type, text, dependencies).unwrap();
            let texts = [schema.text(), schema.identity(Spelling::Reprinted)];
            drop((texts, schema.formatted("serialized"), schema.formatted("resolved")));
        });
        let estimate = of_schema(schema_type, text, dependencies) as u64;
        if used.bytes_max <= estimate && estimate <= 20 * used.bytes_max {
            return Ok(());
        }
        Err(format!("{} bytes used, {estimate} estimated: {}", used.bytes_max, text.get(..70).unwrap_or(text)))
    }

    #[test]
    fn estimate_is_a_close_upper_bound() {
        // The first use builds the descriptors that all schemas share.
        Schema::parse(SchemaType::Protobuf, "import 'confluent/meta.proto';", &[]).unwrap().formatted("serialized");
        let mut results: Vec<_> =
            json_cases().iter().map(|(schema_type, text)| check(*schema_type, text, &[])).collect();
        for text in &protobuf_cases() {
            let descriptor = Schema::parse(SchemaType::Protobuf, text, &[]).unwrap().formatted("serialized").unwrap();
            results.push(check(SchemaType::Protobuf, text, &[]));
            results.push(check(SchemaType::Protobuf, &descriptor, &[]));
            results.push(check(SchemaType::Protobuf, "import 'a';", &[Dependency { name: "a", text }]));
        }
        let file = |i| format!("package p{i}; message M {{{}}}", repeat(100, "", |i| format!("optional M f{i}={i};")));
        let files: Vec<_> = (1..=30).map(|i| (i.to_string(), file(i))).collect();
        let dependencies: Vec<_> = files.iter().map(|(name, text)| Dependency { name, text }).collect();
        results.push(check(SchemaType::Protobuf, &repeat(30, "", |i| format!("import '{i}';")), &dependencies));
        assert_eq!(results.into_iter().filter_map(Result::err).collect::<Vec<_>>(), Vec::<String>::new());
    }
}
