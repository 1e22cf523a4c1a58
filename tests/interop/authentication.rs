//! Real clients authenticate with each mechanism, using valid and invalid credentials.
//!
//! Each client program takes `PAUSE_MS (BOOTSTRAP MECHANISM SECRET)...`. For each triple, it sends two records to
//! `orders` as `ann`, `PAUSE_MS` apart, and prints either `ok`, or `refused` followed by the reason. For the mechanism
//! `SSL`, the secret is the name of a PEM file.

use std::process::Command;

use crate::support::secured::{PASSWORD, SecretsDir};
use crate::toolchains::{go, java, node, python};

/// Authorizes only Ann. The second super user is the subject of her certificate, as Java's `X500Principal` formats it.
const ONLY_ANN: &str = r"authorizer.class.name=StandardAuthorizer
super.users=User:ann;User:CN=ann,1.2.840.113549.1.9.1=#1603614062,OU=a\\=b,O=Müller\\, Sons \\#1,DC=example";

fn check_authentication(program: impl Fn() -> Command) {
    let secured = SecretsDir::new();
    let mut all_mechanisms = program();
    let mut reauthentication = program();
    let server = secured.start(ONLY_ANN);
    let [token, forged] = ["ann.jwt", "forged.jwt"].map(|name| secured.read(name));
    let secrets = [
        ("SSL", "ann.pem", "forged.pem"),
        ("PLAIN", PASSWORD, "wrong"),
        ("SCRAM-SHA-256", PASSWORD, "wrong"),
        ("SCRAM-SHA-512", PASSWORD, "wrong"),
        ("OAUTHBEARER", &token, &forged),
    ];
    all_mechanisms.arg("0");
    for (mechanism, valid, invalid) in secrets {
        let address = server.listener(if mechanism == "SSL" { "SSL" } else { "SASL_SSL" });
        all_mechanisms.args([address, mechanism, valid, address, mechanism, invalid]);
    }
    let output = secured.run(all_mechanisms.env("LC_ALL", "C.UTF-8")).expect("the client exits successfully");
    eprintln!("{output}");
    let results: Vec<&str> = output.lines().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(results, ["ok", "refused"].repeat(secrets.len()));
    assert_eq!(output.matches("the user or the password is wrong").count(), 3);
    assert!(secrets.iter().all(|(mechanism, ..)| server.authentications(mechanism, "failed") > 0));
    server.kill();

    let server = secured.start("connections.max.reauth.ms=3000");
    reauthentication.args(["3100", server.bootstrap(), "SCRAM-SHA-512", PASSWORD]).env("LC_ALL", "C.UTF-8");
    assert_eq!(secured.run(&mut reauthentication).as_deref(), Ok("ok\n"));
    assert!(server.authentications("SCRAM-SHA-512", "renewed") > 0, "{}", secured.read("log"));
}

#[test]
fn java_client() {
    check_authentication(|| java("4.4.0", "streamkeeper.Login"));
}

#[test]
fn librdkafka() {
    check_authentication(|| python("login.py"));
}

#[test]
fn franz_go() {
    check_authentication(|| {
        let mut program = go();
        program.arg("login");
        program
    });
}

#[test]
fn kafkajs() {
    check_authentication(|| node("login.js"));
}

#[test]
fn exactly_once_streams_application_needs_only_the_documented_acls() {
    let mut grant = java("4.4.0", "streamkeeper.Grant");
    let mut application = java("4.4.0", "streamkeeper.WordCount");
    let secured = SecretsDir::new();
    let server = secured.start(
        "authorizer.class.name=StandardAuthorizer\nsuper.users=User:ANONYMOUS\ncreate.users=app:secret\nconnections.max.reauth.ms=3000",
    );
    let settings = "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location=ca.crt\nsasl.mechanism=SCRAM-SHA-512\n\
        sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=app password=secret;";
    secured.write("app.properties", &format!("bootstrap.servers={}\n{settings}", server.bootstrap()));
    secured.run(grant.args([server.listener("PLAINTEXT"), "words", "app"])).expect("the ACLs are created");
    application.env("JDK_JAVA_OPTIONS", format!("-Djava.io.tmpdir={}", secured.path().display()));
    application.args([server.listener("PLAINTEXT"), "words", "exactly_once_v2", "1500", "app.properties"]);
    secured.run(&mut application).expect("the counts are correct");
    assert!(server.authentications("SCRAM-SHA-512", "renewed") > 0);
    let (_, metrics) = crate::support::http::get(server.http(), "/metrics").expect("metrics are served");
    assert_eq!(metrics.lines().find(|line| line.contains("AUTHORIZATION_FAILED")), None);
}
