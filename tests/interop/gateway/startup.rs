//! Gateway startup errors, and TLS towards both the clients and the upstream cluster.

use std::process::Command;

use super::cluster::NO_STREAMS_GROUPS;
use crate::support::Launcher;
use crate::support::gateway::{active, command};
use crate::support::secured::SecretsDir;

/// Runs a command that must fail, and returns its stderr.
pub fn startup_error(command: &mut Command) -> String {
    let output = command.output().expect("the gateway starts");
    assert!(!output.status.success() && output.stdout.is_empty());
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn invalid_configuration_fails_startup_with_a_clear_error() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let start =
        Launcher::on(&dir.path().join("without")).argument("--dev").argument(format!("--override={NO_STREAMS_GROUPS}"));
    let cluster =
        start.argument("--topic=deleting-journal").argument("--topic=wide-journal:2:cleanup.policy=compact").start();
    let taken = format!("--broker-port=1={}", cluster.port());
    for (name, port, extra_arg, expected) in [
        ("deleting", 0, None, "its cleanup.policy is delete; set it to compact, or choose another --name"),
        ("wide", 0, None, "it has more than one partition"),
        ("two words", 0, None, "expected 1 to 200 characters"),
        ("any", 65_535, None, "port 65537 for broker 1 is out of range; set one with --broker-port 1=PORT"),
        ("any", 0, Some(taken.as_str()), "for broker 1: Address already in use"),
        ("any", 0, Some("--advertised-host=gw:9092"), "one host, without a port"),
        ("any", 0, Some("--tls"), "ssl.keystore.location"),
        ("any", 0, Some("--override=listeners=SSL://:1"), "no listeners or authorizer of its own"),
    ] {
        let stderr = startup_error(command(name, cluster.bootstrap(), port).args(extra_arg));
        assert!(stderr.contains(expected), "{stderr}");
    }
}

#[test]
fn tls_works_on_both_sides_and_clients_do_not_inherit_the_gateways_identity() {
    let dir = SecretsDir::new();
    let cluster = dir.start(NO_STREAMS_GROUPS);
    let trust =
        "ssl.truststore.location=ca.crt\ndefault.api.timeout.ms=5000\nrequest.timeout.ms=5000\nsecurity.protocol";
    dir.write("login", &format!("{trust}=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config=PlainLoginModule required username=bob password=other;"));
    dir.write("certificate", &format!("{trust}=SSL\nssl.keystore.location=ann.pem"));
    dir.write("nothing", &format!("{trust}=SSL"));
    for (listener, gateway_config, client_config, is_accepted) in
        [("SASL_SSL", "login", "login", true), ("SSL", "certificate", "nothing", false)]
    {
        let mut start = command(gateway_config, cluster.listener(listener), 0);
        start.args(["--tls", "--override=ssl.keystore.location=server.pem", "--upstream-config", gateway_config]);
        let gateway = active(start.current_dir(dir.path()));
        let listed = dir.run(
            &mut dir
                .cli(&format!("topics --bootstrap-server {} --command-config {client_config}", gateway.bootstrap())),
        );
        assert_eq!(listed.as_ref().is_ok_and(|topics| topics.contains("orders")), is_accepted, "{listed:?}");
    }
}
