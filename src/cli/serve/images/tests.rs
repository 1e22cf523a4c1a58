//! Tests that environments from typical compose files produce the right settings.

use std::fs;

use streamkeeper_base::config::NewTopic;
use streamkeeper_base::host::host_name;
use streamkeeper_base::types::CollectMap;

use super::*;

/// Reads `environment`, a `|`-separated list of `NAME=VALUE` without the `KAFKA_` prefix. Also returns the unused
/// variables.
fn read_in(root: &Path, environment: &str) -> Result<(Config, Vec<String>), String> {
    let pairs = environment.split('|').map(|pair| pair.split_once('=').expect("NAME=VALUE"));
    let variables = pairs.map(|(name, value)| (format!("KAFKA_{name}"), value.to_owned())).collect_map();
    let mut settings = Vec::new();
    let image = ImageSettings { variables, settings: &mut settings, overrides: &[], listen: None, root };
    let unused = image.apply().map_err(|error| error.to_string())?;
    let (config, warnings) = Config::from_sources(&settings, &[]).map_err(|error| error.to_string())?;
    assert_eq!(warnings, [], "{environment}");
    Ok((config, unused))
}

fn read(environment: &str) -> Result<(Config, Vec<String>), String> {
    read_in(tempfile::tempdir().unwrap().path(), environment)
}

#[test]
fn hosts_and_ports_become_listeners() {
    for (environment, listens, advertises) in [
        ("ADVERTISED_HOST_NAME=kafka", ":9092", "kafka:9092"),
        ("ADVERTISED_HOST_NAME=::1|ADVERTISED_PORT=29092", ":9092", "[::1]:29092"),
        ("ADVERTISED_HOST_NAME=kafka|PORT=9094", ":9094", "kafka:9094"),
        ("ADVERTISED_HOST_NAME=kafka|PORT=tcp://10.0.0.1:1", ":9092", "kafka:9092"),
        ("ADVERTISED_HOST_NAME=kafka|LISTENERS=PLAINTEXT://0.0.0.0:9093", "0.0.0.0:9093", "kafka:9093"),
        ("ADVERTISED_HOST_NAME=kafka|ADVERTISED_LISTENERS=PLAINTEXT://edge:1", ":1", "edge:1"),
        ("ADVERTISED_PORT=29092", ":9092", "HOST:29092"),
        ("ADVERTISED_PORT=29092|HOST_NAME=kafka", "kafka:9092", "kafka:29092"),
        ("PORT=9094", ":9094", "localhost:9094"),
        ("ADVERTISED_HOST_NAME=|ADVERTISED_LISTENERS=|BROKER_ID=|KRAFT_CLUSTER_ID=", ":9092", "localhost:9092"),
        (
            "CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093|CFG_ADVERTISED_LISTENERS=PLAINTEXT://:9092",
            ":9092",
            "HOST:9092",
        ),
    ] {
        let listeners = read(environment).unwrap().0.client_listeners().unwrap();
        let [listener] = &listeners[..] else { panic!("{environment}: {listeners:?}") };
        let actual = (listener.address.to_string(), listener.advertised.as_ref().unwrap().to_string());
        assert_eq!(actual, (listens.to_owned(), advertises.replace("HOST", &host_name())), "{environment}");
    }
    assert_eq!(
        read("ADVERTISED_PORT=high").unwrap_err(),
        "KAFKA_ADVERTISED_PORT: 'high' is not a port from 0 to 65535"
    );
}

#[test]
fn custom_separator_allows_a_policy_with_a_comma() {
    let first = NewTopic::new("a").partitions(1).config("cleanup.policy", "compact,delete");
    for (topics, separator) in [
        ("a:1:1:compact,delete;b:2:1", ";"),
        ("a:1:1:compact,delete b:2:1", " "),
        ("a:1:1:compact,delete\nb:2:1\n", "$'\n'"),
        ("a:1:1:compact,delete\nb:2:1", "\\n"),
    ] {
        let (config, _) = read(&format!("CREATE_TOPICS={topics}|CREATE_TOPICS_SEPARATOR={separator}")).unwrap();
        assert_eq!(config.new_topics().unwrap(), [first.clone(), NewTopic::new("b").partitions(2)], "{separator:?}");
    }
}

const SASL: &str = "CFG_LISTENERS=CLIENT://:1,INTERNAL://:2|CFG_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:SASL_PLAINTEXT,INTERNAL:SASL_PLAINTEXT";

#[test]
fn users_are_created_for_the_enabled_mechanisms() {
    let users = "CLIENT_USERS=ann, bob|CLIENT_PASSWORDS=one;t\"wo|INTER_BROKER_USER=peer|INTER_BROKER_PASSWORD=x";
    let (config, unused) = read(&format!("{SASL}|{users}|CONTROLLER_USER=c")).unwrap();
    let plain = |listener: &str| config.explicit_text(&format!("listener.name.{listener}.plain.sasl.jaas.config"));
    let clients = r#"PlainLoginModule required "user_ann"="one" "user_bob"="t\"wo""#;
    assert_eq!(plain("client"), Some(&*format!("{clients};")));
    assert_eq!(plain("internal"), Some(&*format!(r#"{clients} "user_peer"="x";"#)));
    assert_eq!(config.explicit_text("create.users"), Some("ann:one;bob:t\"wo"));
    assert_eq!(unused, ["KAFKA_CONTROLLER_USER"]);

    let (config, _) = read(&format!("{SASL}|{users}|CFG_SASL_ENABLED_MECHANISMS=PLAIN")).unwrap();
    assert_eq!(config.explicit_text("create.users"), None);
    let (_, unused) = read("CLIENT_USERS=ann|ENABLE_KRAFT=yes").unwrap();
    assert_eq!(unused, ["KAFKA_CLIENT_USERS", "KAFKA_ENABLE_KRAFT"], "no listener has SASL");
}

#[test]
fn each_user_needs_a_password_which_may_be_in_a_file() {
    for passwords in ["CLIENT_PASSWORDS=secret", "CLIENT_PASSWORDS="] {
        let error = read(&format!("{SASL}|CLIENT_USERS=ann,bob|{passwords}")).unwrap_err();
        assert!(
            error.starts_with("KAFKA_CLIENT_USERS: the number of users (2) does not match ")
                && !error.contains("secret"),
            "{error}"
        );
    }
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("passwords");
    let environment = format!("{SASL}|CLIENT_PASSWORDS_FILE={}", file.display());
    assert!(read(&environment).unwrap_err().starts_with("KAFKA_CLIENT_PASSWORDS_FILE: cannot read "));
    fs::write(&file, "\u{feff}one\r\n").unwrap();
    assert_eq!(read(&environment).unwrap().0.explicit_text("create.users"), Some("user:one"));
}

#[test]
fn mounted_stores_are_used_and_require_client_certificates() {
    let root = tempfile::tempdir().unwrap();
    let certs = root.path().join("opt/bitnami/kafka/config/certs");
    fs::create_dir_all(&certs).unwrap();
    for name in ["keystore.jks", "truststore.jks", "keystore.pem", "keystore.key", "truststore.pem"] {
        fs::write(certs.join(format!("kafka.{name}")), name).unwrap();
    }
    let (jks, _) = read_in(root.path(), "CFG_LISTENERS=SSL://:1|CERTIFICATE_PASSWORD=secret").unwrap();
    assert_eq!(jks.explicit_text("ssl.keystore.location").map(Path::new), Some(&*certs.join("kafka.keystore.jks")));
    assert_eq!(jks.explicit_text("ssl.truststore.password"), Some("secret"));
    assert_eq!(jks.explicit_text("ssl.client.auth"), Some("required"));

    let environment = "CFG_LISTENERS=SSL://:1|TLS_TYPE=PEM|TLS_CLIENT_AUTH=none|TLS_SSL_CLIENT_AUTH=requested";
    let (pem, unused) = read_in(root.path(), environment).unwrap();
    assert_eq!(pem.explicit_text("ssl.keystore.key"), Some("keystore.key"));
    assert_eq!(pem.explicit_text("ssl.truststore.location").map(Path::new), Some(&*certs.join("kafka.truststore.pem")));
    assert_eq!(pem.explicit_text("ssl.client.auth"), Some("none"));
    assert_eq!(pem.explicit_text("listener.name.ssl.ssl.client.auth"), Some("requested"));
    assert!(unused.is_empty(), "{unused:?}");
}
