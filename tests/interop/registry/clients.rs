//! franz-go's registry client, and Confluent's Python serializers together with `produce`, `consume` and the fixture.

use serde_json::{Value, json};
use streamkeeper::{Fixture, FixtureError, Record, Server};

use super::{run_tool, start};
use crate::clients::assert_checks;
use crate::toolchains::{go, python};

#[test]
fn franz_go() {
    let registry = start();
    let checks = ["register", "look_up", "compatibility", "references", "languages", "delete", "modes", "errors"];
    assert_checks(go().args(["registry", &registry.url()]), &checks);
}

#[test]
fn python_serializers_exchange_records_with_produce_and_consume() {
    let registry = start();
    let server = &registry.server;
    let languages = ["avro", "protobuf", "json"];
    let run_python = |action| {
        assert_checks(python("with_serializers.py").args([action, server.bootstrap(), &registry.url()]), &languages);
    };
    let order = |id: u32| format!(r#"{{"id":{id},"customer":{{"name":"Zoë"}}}}"#);
    run_python("write");
    for topic in languages {
        // The first record names its schema in a prefix, and the second in a header.
        let printed = run_tool(server, &format!("consume {topic} --key-separator ="), "");
        assert_eq!(printed, format!("1={}\n2={}\n3=null\n", order(1), order(2)), "{topic}");

        let records = run_tool(server, &format!("consume {topic} --json"), "");
        run_tool(server, &format!("produce {topic}-copy --json"), &records);
        let message = if topic == "protobuf" { " --value-message Order" } else { "" };
        run_tool(server, &format!("produce {topic}-copy --key 4 --value-subject {topic}-value{message}"), &order(4));
    }
    run_python("read");
}

#[tokio::test(flavor = "multi_thread")]
async fn python_serializers_exchange_records_with_the_fixture() -> Result<(), FixtureError> {
    let kafka = Fixture::embedded(Server::builder().schema_registry("127.0.0.1:0")).await?;
    let url = kafka.server()?.schema_registry_url().expect("the registry is on");
    let languages = ["avro", "protobuf", "json"];
    let run_python = |action| {
        assert_checks(python("with_serializers.py").args([action, kafka.bootstrap(), url]), &languages);
    };
    let order = |id: u32| json!({ "id": id, "customer": { "name": "Zoë" } });
    run_python("write");
    for topic in languages {
        // The first record names its schema in a prefix, and the second in a header.
        let mut records = kafka.records(topic).await?;
        let values = records.iter().map(Record::data).collect::<Result<Vec<Value>, _>>()?;
        assert_eq!(values, [order(1), order(2), Value::Null], "{topic}");

        let fourth = Record::json(order(4)).key("4").subject(format!("{topic}-value"));
        records.push(if topic == "protobuf" { fourth.message("Order") } else { fourth });
        kafka.produce(&format!("{topic}-copy"), records).await?;
    }
    run_python("read");
    Ok(())
}
