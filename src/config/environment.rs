//! Settings from environment variables, by the rules of Kafka's container images, so that what was written for those
//! works here.

use super::{JAAS_FILE, Setting, parse_address};

/// Variables of Kafka's start scripts and of Java, by how their names begin.
const NO_SETTINGS: &[&str] = &[
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_HOME",
    "KAFKA_JMX_",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_LOG4J_",
    "KAFKA_OPTS",
    "KAFKA_TOOLS_LOG4J_",
    "KAFKA_VERSION",
];

/// Parts of the variables that Kubernetes gives to containers beside a service that is called `kafka`.
const OF_A_SERVICE: &[&str] = &["_SERVICE_HOST", "_SERVICE_PORT", "_PORT_"];

/// Variables that are settings under another name.
const OWN_NAMES: &[(&str, &str)] = &[("CLUSTER_ID", "cluster.id"), ("KAFKA_KRAFT_CLUSTER_ID", "cluster.id")];

/// What a container listens on and tells its clients if nobody says anything about it.
const LISTENERS: [(&str, &str); 2] =
    [("listeners", "PLAINTEXT://:9092"), ("advertised.listeners", "PLAINTEXT://localhost:9092")];
/// Its `http.listen`: Prometheus is in another container.
const HTTP_LISTEN: &str = "0.0.0.0:9464";

/// The settings among environment variables: `KAFKA_NUM_PARTITIONS` is `num.partitions`, with `__` for `_` and `___` for
/// `-`. `KAFKA_CFG_` is taken for `KAFKA_`, as in Bitnami's images.
#[must_use]
pub fn environment_settings(variables: impl IntoIterator<Item = (String, String)>) -> Vec<Setting> {
    let setting = |(name, value): (String, String)| {
        let (key, value) =
            if name == "KAFKA_OPTS" { (JAAS_FILE.to_owned(), jaas_file(&value)?) } else { (key(&name)?, value) };
        Some(Setting { key, value, place: name })
    };
    let mut settings: Vec<Setting> = variables.into_iter().filter_map(setting).collect();
    // The environment has no order of its own.
    settings.sort_by(|one, other| one.place.cmp(&other.place));
    settings
}

/// The file of logins that options for Java name.
pub(crate) fn jaas_file(options: &str) -> Option<String> {
    let (_, rest) = options.rsplit_once(&format!("-D{JAAS_FILE}="))?;
    Some(rest.split_whitespace().next()?.trim_matches(['"', '\'']).to_owned())
}

/// Where a server in a container listens if `given` does not say so: on all interfaces, at the ports that clients are told.
#[must_use]
pub fn container_listeners(given: &[Setting]) -> Vec<Setting> {
    let given = |key: &str| given.iter().rfind(|setting| setting.key == key);
    let mut defaults = Vec::new();
    match (given("listeners"), given("advertised.listeners")) {
        (Some(_), _) => {}
        (None, Some(advertised)) => defaults.extend(listeners_for(advertised)),
        (None, None) => defaults.extend(LISTENERS.map(|(key, value)| default(key, value))),
    }
    if given("http.listen").is_none() {
        defaults.push(default("http.listen", HTTP_LISTEN));
    }
    defaults
}

fn default(key: &str, value: &str) -> Setting {
    Setting { key: key.to_owned(), value: value.to_owned(), place: "--env".to_owned() }
}

/// Listeners on all interfaces at the ports that clients are told; `None` if these cannot be read, of which others tell.
fn listeners_for(advertised: &Setting) -> Option<Setting> {
    let listener = |told: &str| {
        let (name, address) = told.trim().split_once("://")?;
        Some(format!("{name}://:{}", parse_address(address)?.port))
    };
    let listeners: Vec<String> = advertised.value.split(',').map(listener).collect::<Option<_>>()?;
    Some(Setting { key: "listeners".to_owned(), value: listeners.join(","), place: advertised.place.clone() })
}

/// The key that a variable sets; `None` if it is no setting.
fn key(variable: &str) -> Option<String> {
    if let Some((_, key)) = OWN_NAMES.iter().find(|(name, _)| *name == variable) {
        return Some((*key).to_owned());
    }
    let is_setting = variable != "KAFKA_PORT"
        && !NO_SETTINGS.iter().any(|start| variable.starts_with(start))
        && !OF_A_SERVICE.iter().any(|part| variable.contains(part));
    let name =
        variable.strip_prefix("KAFKA_CFG_").or_else(|| variable.strip_prefix("KAFKA_")).filter(|_| is_setting)?;
    let words = |part: &str| part.split("__").map(|word| word.replace('_', ".")).collect::<Vec<_>>().join("_");
    Some(name.to_lowercase().split("___").map(words).collect::<Vec<_>>().join("-"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    fn setting(key: &str, value: &str, place: &str) -> Setting {
        Setting { key: key.to_owned(), value: value.to_owned(), place: place.to_owned() }
    }

    #[test]
    fn a_variable_is_a_setting_unless_it_is_for_java_or_the_network() {
        for (variable, key) in [
            ("KAFKA_NUM_PARTITIONS", Some("num.partitions")),
            ("KAFKA_CFG_NUM_PARTITIONS", Some("num.partitions")),
            ("KAFKA_A__B___C_D", Some("a_b-c.d")),
            ("KAFKA_LOG_DIRS", Some("log.dirs")),
            ("CLUSTER_ID", Some("cluster.id")),
            ("KAFKA_SASL_KERBEROS_SERVICE_NAME", Some("sasl.kerberos.service.name")),
            ("NUM_PARTITIONS", None),
            ("KAFKA_OPTS", None),
            ("KAFKA_HEAP_OPTS", None),
            ("KAFKA_JMX_PORT", None),
            ("KAFKA_LOG4J_ROOT_LOGLEVEL", None),
            ("KAFKA_PORT", None),
            ("KAFKA_PORT_9092_TCP_ADDR", None),
            ("KAFKA_SERVICE_HOST", None),
        ] {
            assert_eq!(super::key(variable).as_deref(), key, "{variable}");
        }
    }

    #[test]
    fn where_to_listen_follows_from_what_clients_are_told() {
        let http = setting("http.listen", "0.0.0.0:9464", "--env");
        let plain = [
            setting("listeners", "PLAINTEXT://:9092", "--env"),
            setting("advertised.listeners", "PLAINTEXT://localhost:9092", "--env"),
            http.clone(),
        ];
        assert_eq!(container_listeners(&[]), plain);
        let variable = "KAFKA_ADVERTISED_LISTENERS";
        let told = setting("advertised.listeners", "INSIDE://broker:29092, OUTSIDE://[::1]:9092", variable);
        let derived = [setting("listeners", "INSIDE://:29092,OUTSIDE://:9092", variable), http];
        assert_eq!(container_listeners(&[told]), derived);
        let given = ["listeners", "http.listen"].map(|key| setting(key, "", "server.properties, line 1"));
        assert_eq!(container_listeners(&given), []);
    }

    #[test]
    fn a_wrong_value_names_its_variable() {
        for (variable, value, told) in [
            ("KAFKA_NUM_PARTITIONS", "many", "KAFKA_NUM_PARTITIONS: Invalid value many for "),
            ("KAFKA_LISTENERS", "9092", "KAFKA_LISTENERS: listeners: '9092' is not of the form "),
            (
                "KAFKA_ADVERTISED_LISTENERS",
                "kafka:9092",
                "KAFKA_ADVERTISED_LISTENERS: advertised.listeners: 'kafka:9092' ",
            ),
            ("KAFKA_CREATE_TOPICS", "a:b", "KAFKA_CREATE_TOPICS: create.topics: 'a:b': "),
            ("CLUSTER_ID", "my cluster", "CLUSTER_ID: Invalid value my cluster for configuration cluster.id: "),
        ] {
            let mut settings = environment_settings([(variable.to_owned(), value.to_owned())]);
            settings.extend(container_listeners(&settings));
            let error = Config::from_sources(&settings, &[]).unwrap_err().to_string();
            assert!(error.starts_with(told), "{error}");
        }
    }
}
