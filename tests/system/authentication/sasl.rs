//! SASL authentication with each mechanism and each source of credentials.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::Duration;

use streamkeeper::client::admin::ListGroupsOptions;
use streamkeeper::client::{Admin, AdminOptions, Security};

use super::{MTLS_CONFIG, assert_accepted, assert_rejected, list_topics, sasl_config, wait_until};
use crate::support::secured::{PASSWORD, SecretsDir};
use crate::support::{Launcher, Process, send_signal};

/// Without PLAIN, `ann` is only a SCRAM user and can be deleted.
const SCRAM_ONLY: &str = "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512";

fn oauth_config(url: &str) -> String {
    sasl_config("OAUTHBEARER", "", "") + "sasl.oauthbearer.token.endpoint.url=" + url
}

#[test]
fn only_the_correct_password_is_accepted_and_passwords_are_not_logged() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let list_with =
            |user, password| list_topics(&secrets, server.bootstrap(), &sasl_config(mechanism, user, password));
        assert_accepted(list_with("ann", PASSWORD));
        assert_rejected(list_with("ann", "s3cr"), "the user or the password is wrong");
        assert_rejected(list_with("nobody", PASSWORD), "the user or the password is wrong");
        assert_eq!(server.authentications(mechanism, "failed"), 2, "the tool does not retry a failed authentication");
    }
    let log = secrets.read("log");
    assert!(log.contains("user=\"nobody\"") && !log.contains("s3cr"), "{log}");
}

#[test]
fn token_is_accepted_only_while_its_key_is_in_the_jwks_file() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    let list_with = |url| list_topics(&secrets, server.bootstrap(), &oauth_config(url));
    assert_accepted(list_with("file:ann.jwt"));
    assert_rejected(list_with("file:expired.jwt"), "the token has expired");
    assert_rejected(list_with("file:forged.jwt"), "not signed by any key");
    secrets.write("jwks.json", r#"{"keys": []}"#);
    wait_until(|| list_with("file:ann.jwt").is_err_and(|error| error.contains("not signed by any key")));
}

#[test]
fn keys_are_fetched_once_the_issuer_is_up_and_outlast_its_failures() {
    let secrets = SecretsDir::new();
    let issuer = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/certs", issuer.local_addr().unwrap());
    let key_file = secrets.path().join("served.json");
    let (requests, request_count) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        for mut stream in issuer.incoming().map(Result::unwrap) {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
            assert_eq!(lines.collect::<Vec<_>>()[0], "GET /certs HTTP/1.1");
            let (status, body) = std::fs::read_to_string(&key_file).map_or((503, String::new()), |keys| (200, keys));
            write!(stream, "HTTP/1.0 {status} X\r\n\r\n{body}").unwrap();
            let _ = requests.send(());
        }
    });
    let server = secrets.start(&format!(
        "sasl.oauthbearer.jwks.endpoint.url={url}\nsasl.oauthbearer.jwks.endpoint.refresh.ms=1\n\
         sasl.oauthbearer.jwks.endpoint.retry.backoff.ms=1\nsasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms=1"
    ));
    let list_with = |url| list_topics(&secrets, server.bootstrap(), &oauth_config(url));
    assert_rejected(list_with("file:ann.jwt"), "not signed by any key");
    secrets.shell("mv jwks.json served.json");
    wait_until(|| list_with("file:ann.jwt").is_ok());
    assert_rejected(list_with("file:forged.jwt"), "not signed by any key");
    assert!(secrets.read("log").contains("retrying: the status is 503"));

    secrets.write("served.json", "<html>");
    // Three further fetches prove that one has been completed after the change.
    request_count.try_iter().count();
    assert_eq!(request_count.iter().take(3).count(), 3);
    assert_accepted(list_with("file:ann.jwt"));
    secrets.write("served.json", r#"{"keys": []}"#);
    wait_until(|| list_with("file:ann.jwt").is_err());
}

#[test]
fn keys_are_fetched_over_https_only_from_a_trusted_issuer() {
    let secrets = SecretsDir::new();
    let mut issuer = Command::new("timeout");
    issuer.args("120 openssl s_server -WWW -accept 127.0.0.1:0 -cert server.pem".split(' '));
    let mut issuer = issuer.current_dir(secrets.path()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut lines = BufReader::new(issuer.stdout.take().unwrap()).lines().map(Result::unwrap);
    let address = lines.find_map(|line| Some(line.strip_prefix("ACCEPT ")?.to_owned())).unwrap();
    let list_if_trusting = |ca: &str| {
        let server = secrets.start(&format!(
            "sasl.oauthbearer.jwks.endpoint.url=https://{address}/jwks.json\n\
             listener.name.sasl_ssl.oauthbearer.sasl.jaas.config=OAuthBearerLoginModule required \
             ssl.truststore.location=\"{ca}\";"
        ));
        list_topics(&secrets, server.bootstrap(), &oauth_config("file:ann.jwt"))
    };
    let (trusted, untrusted) = (list_if_trusting("ca.crt"), list_if_trusting("other-ca.crt"));
    send_signal(issuer.id(), "TERM");
    issuer.wait().unwrap();
    assert_accepted(trusted);
    assert_rejected(untrusted, "not signed by any key");
}

#[test]
fn import_reads_its_source_over_tls_and_sasl() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    secrets.write("client.properties", &sasl_config("SCRAM-SHA-512", "ann", PASSWORD));
    secrets.write("records", "a book\na lamp\n");
    let connection = format!("-b {} --command-config client.properties", server.bootstrap());
    let records = std::fs::File::open(secrets.path().join("records")).unwrap();
    secrets.run(secrets.cli(&format!("produce orders {connection}")).stdin(records)).unwrap();
    let report = secrets.run(&mut secrets.cli(&format!("import copy {connection}"))).unwrap();
    assert!(report.contains("not copied: the SCRAM passwords of ann"), "{report}");
    let copy = Launcher::on(&secrets.path().join("copy")).quiet().start();
    let consumed = secrets.run(&mut secrets.cli(&format!("consume orders -b {}", copy.bootstrap())));
    assert_eq!(consumed.unwrap(), "a book\na lamp\n");
}

#[test]
fn tool_fetches_its_token_from_the_token_endpoint() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    let issuer = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/token", issuer.local_addr().unwrap());
    let jwt = secrets.read("ann.jwt");
    std::thread::spawn(move || {
        for mut stream in issuer.incoming().map(Result::unwrap) {
            // Read up to the `Z` of the scope, which is the last byte of the request.
            let request = String::from_utf8(BufReader::new(&stream).split(b'Z').next().unwrap().unwrap()).unwrap();
            let is_valid =
                request.contains("Basic YTpi") && request.ends_with("grant_type=client_credentials&scope=A%20");
            let (status, field, value) =
                if is_valid { (200, "access_token", &*jwt) } else { (401, "error", "invalid_client") };
            write!(stream, "HTTP/1.0 {status} X\r\n\r\n{{\"{field}\": \"{value}\"}}").unwrap();
        }
    });
    let settings = |secret| {
        format!("{}\nsasl.jaas.config=M required clientId=a clientSecret={secret} scope='A Z';", oauth_config(&url))
    };
    assert_accepted(list_topics(&secrets, server.bootstrap(), &settings("b")));
    assert_rejected(list_topics(&secrets, server.bootstrap(), &settings("c")), "401 Unauthorized, \"invalid_client\"");
}

#[test]
fn authorization_uses_the_authenticated_principal() {
    let secrets = SecretsDir::new();
    let server = secrets.start(
        "authorizer.class.name=StandardAuthorizer\nsuper.users=User:ann\nssl.principal.mapping.rules=RULE:CN=([^,]*).*/$1/",
    );
    for settings in [
        sasl_config("PLAIN", "ann", PASSWORD),
        sasl_config("SCRAM-SHA-256", "ann", PASSWORD),
        oauth_config("file:ann.jwt"),
    ] {
        assert_accepted(list_topics(&secrets, server.bootstrap(), &settings));
    }
    assert_accepted(list_topics(&secrets, server.listener("SSL"), MTLS_CONFIG));
    assert_eq!(list_topics(&secrets, server.bootstrap(), &sasl_config("PLAIN", "bob", "other")).unwrap().trim(), "");
    assert_eq!(
        list_topics(&secrets, server.listener("SSL"), &MTLS_CONFIG.replace("ann", "server")).unwrap().trim(),
        ""
    );
}

#[test]
fn later_change_of_a_password_wins_whether_by_its_option_or_by_a_client() {
    let secrets = SecretsDir::new();
    secrets.write("users", "\u{feff}# admins\r\n\r\ncy:a#b;c:d\r\n");
    Process::spawn(secrets.serve("").args(["--users", "users", "--user", "di:first"])).kill();
    let start = |option: &str, valid: &str, invalid: &str| {
        let server = Process::spawn(secrets.serve("").args(["--user", option]));
        let list_with =
            |user, password| list_topics(&secrets, server.bootstrap(), &sasl_config("SCRAM-SHA-512", user, password));
        assert_accepted(list_with("cy", "a#b;c:d"));
        assert_accepted(list_with("di", valid));
        assert_rejected(list_with("di", invalid), "is wrong");
        server
    };
    let server = start("di:second", "second", "first");
    secrets.write("password", "altered");
    let alter = format!("users alter di --password-file password -b {}", server.listener("PLAINTEXT"));
    secrets.run(&mut secrets.cli(&alter)).unwrap();
    server.kill();
    start("rescue:x", "altered", "second").kill();
    start("di:second", "altered", "second").kill();
    start("di:third", "third", "altered").kill();
}

#[test]
fn password_cannot_be_changed_while_another_one_works_with_plain() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    let users = |action: &str, password: &str| {
        secrets.write("password", password);
        let command = format!("users {action} --password-file password -b {}", server.listener("PLAINTEXT"));
        secrets.run(&mut secrets.cli(&command))
    };
    assert_rejected(users("alter ann", "new"), "set the new password, in sasl.jaas.config");
    users("create bob", "scram").unwrap();
    users("alter bob", "other").unwrap();
}

#[test]
fn deleted_initial_user_stays_deleted_until_it_is_created_again() {
    let secrets = SecretsDir::new();
    let users = |server: &Process, action: &str| {
        secrets.run(&mut secrets.cli(&format!("users {action} -b {}", server.listener("PLAINTEXT")))).unwrap()
    };
    let list_with = |server: &Process, password| {
        list_topics(&secrets, server.bootstrap(), &sasl_config("SCRAM-SHA-512", "ann", password))
    };
    let mut server = secrets.start(SCRAM_ONLY);
    users(&server, "delete ann");
    // The first restart replays the journal, and the second reads the KV store.
    server.kill();
    assert_eq!(secrets.start("").terminate(), Some(0));
    server = secrets.start("");
    assert_rejected(list_with(&server, PASSWORD), "is wrong");
    assert!(!users(&server, "list").contains("ann"));

    secrets.write("password", "another");
    users(&server, "create ann --password-file password");
    server.kill();
    server = secrets.start("");
    assert_accepted(list_with(&server, "another"));
    assert_rejected(list_with(&server, PASSWORD), "is wrong");
}

#[tokio::test]
async fn connections_of_a_deleted_scram_user_close() {
    let secrets = SecretsDir::new();
    let server = secrets.start(&format!("{SCRAM_ONLY}\ncreate.users=ann:a;cy:c"));
    let connect = async |user, password| {
        let settings = sasl_config("SCRAM-SHA-256", user, password).replace("SASL_SSL", "SASL_PLAINTEXT");
        let settings = settings.lines().filter(|line| !line.starts_with("ssl."));
        let security = Security::from_settings(settings.filter_map(|line| line.split_once('='))).unwrap();
        Admin::connect_with(&[server.listener("SASL_PLAINTEXT")], AdminOptions::default(), security).await.unwrap()
    };
    let (mut ann, mut cy) = (connect("ann", "a").await, connect("cy", "c").await);
    let options = ListGroupsOptions::default();
    ann.list_groups(&options).await.unwrap();
    secrets.run(&mut secrets.cli(&format!("users delete ann -b {}", server.listener("PLAINTEXT")))).unwrap();
    ann.list_groups(&options).await.expect_err("the user is deleted");
    cy.list_groups(&options).await.unwrap();
}

#[test]
fn environment_variables_and_jaas_file_of_the_kafka_docker_image_work() {
    let secrets = SecretsDir::new();
    secrets.write(
        "jaas",
        "KafkaServer {\n org.apache.kafka.common.security.plain.PlainLoginModule required\n user_cy=\"x\";\n};",
    );
    let variables = [
        ("KAFKA_LISTENERS", "SASL_SSL://127.0.0.1:0"),
        ("KAFKA_LISTENER_NAME_SASL_SSL_SASL_ENABLED_MECHANISMS", "PLAIN"),
        ("KAFKA_SSL_KEYSTORE_LOCATION", "server.pem"),
        ("KAFKA_OPTS", "-Djava.security.auth.login.config=jaas -Xmx1g"),
    ];
    let server = Process::spawn(secrets.cli("serve --env --http 127.0.0.1:0 --topic orders").envs(variables));
    assert_accepted(list_topics(&secrets, server.bootstrap(), &sasl_config("PLAIN", "cy", "x")));
    assert_rejected(
        list_topics(&secrets, server.bootstrap(), &sasl_config("SCRAM-SHA-256", "cy", "x")),
        "but the broker supports PLAIN",
    );
}

#[tokio::test]
async fn client_reauthenticates_on_the_same_connection() {
    let secrets = SecretsDir::new();
    let server = secrets.start("connections.max.reauth.ms=1000");
    let settings = sasl_config("SCRAM-SHA-256", "ann", PASSWORD)
        .replace("ca.crt", secrets.path().join("ca.crt").to_str().unwrap());
    let security = Security::from_settings(settings.lines().filter_map(|line| line.split_once('='))).unwrap();
    let mut admin = Admin::connect_with(&[server.bootstrap()], AdminOptions::default(), security).await.unwrap();
    admin.list_groups(&ListGroupsOptions::default()).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    admin.list_groups(&ListGroupsOptions::default()).await.unwrap();
    assert!(server.authentications("SCRAM-SHA-256", "renewed") > 0);
}

#[test]
fn mechanism_without_a_login_module_does_not_prevent_startup() {
    let secrets = SecretsDir::new();
    secrets.write("jaas", "KafkaServer { org.apache.kafka.common.security.scram.ScramLoginModule required; };");
    let server =
        secrets.start("java.security.auth.login.config=jaas\nsasl.jaas.config=\nsasl.oauthbearer.jwks.endpoint.url=");
    let list_with = |settings: String| list_topics(&secrets, server.bootstrap(), &settings);
    assert_accepted(list_with(sasl_config("SCRAM-SHA-256", "ann", PASSWORD)));
    assert_rejected(list_with(sasl_config("PLAIN", "ann", PASSWORD)), "the user or the password is wrong");
    assert_rejected(
        list_with(oauth_config("file:ann.jwt")),
        "but the broker supports PLAIN, SCRAM-SHA-256, SCRAM-SHA-512",
    );
    let log = secrets.read("log");
    assert!(log.contains("PLAIN has no users") && log.contains("does not offer OAUTHBEARER"), "{log}");
}
