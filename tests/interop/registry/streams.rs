//! A Kafka Streams application whose input, state and output are Avro records, across a broker crash.

use std::process::Stdio;

use serde_json::json;

use super::{run_tool, url_of};
use crate::polling::wait_until;
use crate::ports::claim_ports;
use crate::streams::JavaProcess;
use crate::support::{Launcher, Process, http};
use crate::toolchains::avro_streams;

/// Registers a version of the input's schema, and writes an order of each customer with it.
fn write_orders(server: &Process, extra_fields: &str) {
    let fields = format!(r#"{{"name":"customer","type":"string"}},{{"name":"cents","type":"long"}}{extra_fields}"#);
    let schema = format!(r#"{{"type":"record","name":"Order","namespace":"shop","fields":[{fields}]}}"#);
    let address = server.schema_registry();
    let body = json!({ "schema": schema }).to_string();
    let headers = [("Host", address), ("Content-Type", "application/json")];
    let response = http::send(address, "POST", "/subjects/orders-value/versions", &headers, &body);
    assert_eq!(response.expect("the registry responds").0, 200);
    let orders = "{\"customer\":\"ann\",\"cents\":100}\n{\"customer\":\"bob\",\"cents\":5}\n";
    run_tool(server, "produce orders", orders);
}

/// Waits until the output has one total for each order so far, and checks them.
fn check_totals(server: &Process, rounds: usize) {
    let total = |customer: &str, cents: usize| format!(r#"{customer}={{"cents":{cents}}}"#);
    let mut expected: Vec<_> =
        (1..=rounds).flat_map(|round| [total("ann", 100 * round), total("bob", 5 * round)]).collect();
    let mut totals = wait_until("the application has written the totals", || {
        let printed = run_tool(server, "consume totals --key-separator = --isolation-level read_committed", "");
        Some(printed.lines().map(str::to_owned).collect::<Vec<_>>()).filter(|lines| lines.len() >= expected.len())
    });
    totals.sort();
    expected.sort();
    assert_eq!(totals, expected);
}

#[test]
#[ignore = "downloads Apache Flink's Avro format, which bundles Confluent's registry client"]
fn avro_application_survives_a_broker_crash() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (port, _claim) = claim_ports(24_600);
    let launcher = Launcher::on(&dir.path().join("data")).port(port).argument("--dev");
    let launcher = launcher.argument(format!("--schema-registry=127.0.0.1:{}", port + 1));
    let launcher = launcher.argument("--topic=orders").argument("--topic=totals");
    let start_application = |server: &Process, name: &str| {
        let mut command = avro_streams();
        command.args([server.bootstrap(), &url_of(server)]).arg(dir.path().join(name));
        JavaProcess::start(command.stdin(Stdio::piped()))
    };
    let server = launcher.start();
    let mut application = start_application(&server, "first");
    write_orders(&server, "");
    check_totals(&server, 1);

    server.kill();
    let server = launcher.start();
    // The running application must look up this new version in the restarted registry.
    write_orders(&server, r#",{"name":"note","type":"string","default":""}"#);
    check_totals(&server, 2);
    application.close_stdin();
    assert_eq!(application.exit_code(), Some(0));

    // A new instance has no cached schemas, and reads its state with one that was registered before the crash.
    let _application = start_application(&server, "second");
    write_orders(&server, "");
    check_totals(&server, 3);
}
