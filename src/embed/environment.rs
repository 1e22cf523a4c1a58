//! Reads settings from environment variables with the naming rules of Kafka's container images, so that existing
//! container configurations work unchanged.

use streamkeeper_base::config::{JAAS_FILE, Setting, last_setting, parse_address, parse_value};
use streamkeeper_security::jaas::jaas_file;

/// Prefixes of variables that configure Kafka's start scripts or the JVM, not the broker.
const IGNORED_PREFIXES: &[&str] = &[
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

/// Substrings of the variables that Kubernetes injects into containers for a service named `kafka`.
const KUBERNETES_SERVICE_PARTS: &[&str] = &["_SERVICE_HOST", "_SERVICE_PORT", "_PORT_"];

/// Variables that do not follow the naming rule, with the keys that they set.
const SPECIAL_VARIABLES: &[(&str, &str)] = &[("CLUSTER_ID", "cluster.id"), ("KAFKA_KRAFT_CLUSTER_ID", "cluster.id")];

/// A container's default listener and advertised listener.
const LISTENERS: [(&str, &str); 2] =
    [("listeners", "PLAINTEXT://:9092"), ("advertised.listeners", "PLAINTEXT://localhost:9092")];
/// A container's default `http.listen`. It binds all interfaces because Prometheus runs in another container.
const HTTP_LISTEN: &str = "0.0.0.0:9464";

/// Converts environment variables to settings. `KAFKA_NUM_PARTITIONS` sets `num.partitions`. In a name, `__` stands for
/// `_` and `___` for `-`. The prefix `KAFKA_CFG_` of Bitnami's images is accepted as well.
///
/// The images copy each value into a properties file, so `\` escapes and continues lines. On Windows, it separates paths.
#[must_use]
pub fn environment_settings(variables: impl IntoIterator<Item = (String, String)>) -> Vec<Setting> {
    let mut settings = Vec::new();
    for (name, value) in variables {
        if name == "KAFKA_OPTS" {
            if let Some(path) = jaas_file(&value) {
                settings.push(Setting { key: JAAS_FILE.to_owned(), value: path, place: name });
            }
        } else if let Some(key) = key(&name) {
            let value = parse_value(&value).filter(|_| std::path::MAIN_SEPARATOR != '\\').unwrap_or(value);
            settings.push(Setting { key, value, place: name });
        }
    }
    // The order of environment variables is unspecified, so sort them for a deterministic result.
    settings.sort_by(|left, right| left.place.cmp(&right.place));
    settings
}

/// A container's defaults for the listeners and the HTTP address, where `settings` does not set them.
///
/// If `listeners` is not set, the broker listens on the advertised ports on all interfaces. If `advertised.listeners`
/// is not set either, it advertises `localhost:9092`.
#[must_use]
pub fn container_listeners(settings: &[Setting]) -> Vec<Setting> {
    let mut defaults = Vec::new();
    match (last_setting(settings, "listeners"), last_setting(settings, "advertised.listeners")) {
        (Some(_), _) => {}
        (None, Some(advertised)) => defaults.extend(listeners_for(advertised)),
        (None, None) => defaults.extend(LISTENERS.map(|(key, value)| default_setting(key, value))),
    }
    if last_setting(settings, "http.listen").is_none() {
        defaults.push(default_setting("http.listen", HTTP_LISTEN));
    }
    defaults
}

fn default_setting(key: &str, value: &str) -> Setting {
    Setting { key: key.to_owned(), value: value.to_owned(), place: "--env".to_owned() }
}

/// Derives listeners on all interfaces from the advertised ports. Returns `None` for a malformed value, which
/// validation reports later.
fn listeners_for(advertised: &Setting) -> Option<Setting> {
    let mut listeners = Vec::new();
    for entry in advertised.value.split(',') {
        let (name, address) = entry.trim().split_once("://")?;
        let port = parse_address(address)?.port;
        listeners.push(format!("{name}://:{port}"));
    }
    Some(Setting { key: "listeners".to_owned(), value: listeners.join(","), place: advertised.place.clone() })
}

/// The key that a variable sets, or `None` if the variable is not a setting.
fn key(variable: &str) -> Option<String> {
    if let Some((_, key)) = SPECIAL_VARIABLES.iter().find(|(name, _)| *name == variable) {
        return Some((*key).to_owned());
    }
    let is_ignored = IGNORED_PREFIXES.iter().any(|start| variable.starts_with(start));
    let is_from_kubernetes =
        variable == "KAFKA_PORT" || KUBERNETES_SERVICE_PARTS.iter().any(|part| variable.contains(part));
    if is_ignored || is_from_kubernetes {
        return None;
    }

    let name = variable.strip_prefix("KAFKA_CFG_").or_else(|| variable.strip_prefix("KAFKA_"))?;
    let name = name.to_lowercase().replace("___", "-");
    let parts: Vec<String> = name.split("__").map(|part| part.replace('_', ".")).collect();
    Some(parts.join("_"))
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::config::Config;

    use super::*;

    fn setting(key: &str, value: &str, place: &str) -> Setting {
        Setting { key: key.to_owned(), value: value.to_owned(), place: place.to_owned() }
    }

    #[test]
    fn variables_map_to_keys_except_for_jvm_and_kubernetes_variables() {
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
    #[cfg(unix)]
    fn value_is_read_as_in_a_properties_file_but_keeps_plain_line_breaks() {
        for (value, expected) in [
            ("required \\\n  user_a=\"b\" \\\r\n  user_c=\"d\";\n", "required user_a=\"b\" user_c=\"d\";\n"),
            (r#"required \ user_a=\"b\";"#, r#"required  user_a="b";"#),
            ("BEGIN\n  key\nEND", "BEGIN\n  key\nEND"),
            ("a\\\\\n b\\u00e9", "a\\\n bé"),
            (r"a\user", r"a\user"),
        ] {
            let settings = environment_settings([("KAFKA_A".to_owned(), value.to_owned())]);
            assert_eq!(settings, [setting("a", expected, "KAFKA_A")]);
        }
    }

    #[test]
    fn default_listeners_are_derived_from_advertised_listeners() {
        let http = setting("http.listen", "0.0.0.0:9464", "--env");
        let plain = [
            setting("listeners", "PLAINTEXT://:9092", "--env"),
            setting("advertised.listeners", "PLAINTEXT://localhost:9092", "--env"),
            http.clone(),
        ];
        assert_eq!(container_listeners(&[]), plain);
        let variable = "KAFKA_ADVERTISED_LISTENERS";
        let advertised = setting("advertised.listeners", "INSIDE://broker:29092, OUTSIDE://[::1]:9092", variable);
        let derived = [setting("listeners", "INSIDE://:29092,OUTSIDE://:9092", variable), http];
        assert_eq!(container_listeners(&[advertised]), derived);
        let given = ["listeners", "http.listen"].map(|key| setting(key, "", "server.properties, line 1"));
        assert_eq!(container_listeners(&given), []);
    }

    #[test]
    fn error_for_an_invalid_value_names_the_variable() {
        for (variable, value, expected) in [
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
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
