//! franz-go's registry client, and Confluent's Python serializers together with `produce` and `consume`.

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
