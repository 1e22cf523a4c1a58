//! `kafka-broker-api-versions`: lists the API versions that each broker supports. Health checks use it to test whether
//! a broker is reachable.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use streamkeeper_base::types::CollectMap;
use streamkeeper_protocol::ApiKey;

use super::ToolError;
use super::command::{Session, to_stderr};
use super::common_options::CONNECTION;
use super::spec::{CommandSpec, script};

/// The APIs that Kafka's tool knows and the API table lacks. Each has only version 0.
const TELEMETRY_APIS: [(i16, &str); 2] = [(71, "GetTelemetrySubscriptions"), (72, "PushTelemetry")];

pub(super) const KAFKA: CommandSpec = CommandSpec {
    about: "Show the API versions that each broker supports.",
    sections: &[CONNECTION],
    examples: &[("Check that a broker is reachable", "")],
    ..script("kafka-broker-api-versions", |invocation| invocation.with_admin((), &to_stderr(""), show))
};

/// Prints the API versions of every broker.
pub(super) async fn show(session: &mut Session<()>) -> Result<(), ToolError> {
    for node in session.admin.nodes().clone().into_values() {
        let response = session.admin.api_versions(node.id).await?;
        let supported: VersionRanges =
            response.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version))).collect_map();
        let rack = node.rack.as_deref().unwrap_or("null");
        let lines: Vec<String> = format_lines(&supported).into_values().collect();
        let text = format!(
            "{} (id: {} rack: {rack} isFenced: false) -> (\n\t{}\n)\n",
            node.address(),
            node.id,
            lines.join(",\n\t")
        );
        session.output.data(&text);

        let mut apis: Vec<Value> = Vec::new();
        for (code, (min, max)) in &supported {
            let name = known_api(*code).map(|(name, _)| name);
            apis.push(json!({ "key": code, "name": name, "min_version": min, "max_version": max }));
        }
        session.output.object(json!({ "broker": node.id, "address": node.address(), "apis": apis }));
    }
    Ok(())
}

/// The minimum and maximum version of each API, by API key.
type VersionRanges = BTreeMap<i16, (i16, i16)>;

/// Returns the name of an API and the oldest and newest version that the client knows.
fn known_api(code: i16) -> Option<(&'static str, (i16, i16))> {
    if let Some(api) = ApiKey::from_code(code) {
        return Some((api.name(), api.served()));
    }
    TELEMETRY_APIS.into_iter().find(|(key, _)| *key == code).map(|(_, name)| (name, (0, 0)))
}

/// Formats one line for each API that the broker supports, and for each stable API that only the client knows.
fn format_lines(supported: &VersionRanges) -> BTreeMap<i16, String> {
    let stable_apis = ApiKey::ALL.iter().filter(|api| !api.is_unstable());
    let known = stable_apis.map(|api| (api.code(), api.name())).chain(TELEMETRY_APIS);
    // Start with every known API marked as unsupported. The loop replaces the lines of the supported APIs.
    let unsupported = known.map(|(code, name)| (code, format!("{name}({code}): UNSUPPORTED")));
    let mut lines: BTreeMap<i16, String> = unsupported.collect_map();
    for (code, (min, max)) in supported {
        let versions = if min == max { min.to_string() } else { format!("{min} to {max}") };
        let line = match known_api(*code) {
            None => format!("UNKNOWN({code}): {versions}"),
            Some((name, (oldest, newest))) => {
                let usability = if newest < *min {
                    "unusable: node too new".to_owned()
                } else if *max < oldest {
                    "unusable: node too old".to_owned()
                } else {
                    format!("usable: {}", newest.min(*max))
                };
                format!("{name}({code}): {versions} [{usability}]")
            }
        };
        lines.insert(*code, line);
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_show_the_newest_version_that_both_sides_support() {
        let supported = VersionRanges::from([(0, (3, 99)), (3, (98, 99)), (18, (0, 0)), (71, (0, 0)), (999, (1, 2))]);
        let lines = format_lines(&supported);
        let newest = ApiKey::Produce.served().1;
        assert_eq!(lines.get(&0), Some(&format!("Produce(0): 3 to 99 [usable: {newest}]")));
        let line = |code: i16| lines.get(&code).map(String::as_str);
        assert_eq!(line(1), Some("Fetch(1): UNSUPPORTED"));
        assert_eq!(line(3), Some("Metadata(3): 98 to 99 [unusable: node too new]"));
        assert_eq!(line(18), Some("ApiVersions(18): 0 [usable: 0]"));
        assert_eq!(line(71), Some("GetTelemetrySubscriptions(71): 0 [usable: 0]"));
        assert_eq!(line(72), Some("PushTelemetry(72): UNSUPPORTED"));
        assert_eq!(line(999), Some("UNKNOWN(999): 1 to 2"));
    }
}
