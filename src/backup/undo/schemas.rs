//! Checks that the running broker's registry has the schemas of the restored records.

use streamkeeper_client::admin::{Admin, Node};
use streamkeeper_tools::schema_registry::{RegistryClient, RegistryConfig, RegistryError};

use super::capacity::BrokerSettings;
use super::survey::Survey;
use super::{Backup, Options, warn};
use crate::{BackupError, rejected};

/// Warns of each schema that is missing or cannot be checked. Fails if consumers would get another schema.
pub(super) async fn check(
    admin: &Admin,
    broker: &BrokerSettings,
    (backup, survey): (&Backup, &Survey),
    options: &Options<'_>,
) -> Result<(), BackupError> {
    let mut client = match options.schema_registry.map(str::to_owned).or_else(|| own_registry(admin, broker)) {
        Some(url) => RegistryConfig::read(&url, options.command_config).map_err(|error| error.to_string()),
        None => Err("the broker configs that this user may read name no registry".to_owned()),
    }
    .map(RegistryClient::new);

    for (key, schema) in survey.schemas.iter().filter_map(|key| Some((*key, backup.contents.schema(*key)?))) {
        let origin =
            schema.versions.first().map(|(subject, number)| format!(" (version {number} of subject {subject})"));
        let usage = format!("records use schema {key}{}", origin.unwrap_or_default());
        let found = match &mut client {
            Ok(client) => client.texts(key).await,
            Err(reason) => Err(RegistryError::Failed(reason.clone())),
        };
        match found {
            Ok((text, dependencies)) if backup.contents.is_same_schema(schema, &text, &dependencies) => {}
            Ok(_) => {
                let problem =
                    format!("{usage}, but the registry has another schema under that id or in its references");
                if !backup.gives_up {
                    return Err(rejected(&format!(
                        "{problem}, so consumers could misread them; pass --give-up to restore them anyway"
                    )));
                }
                warn(&problem);
            }
            Err(RegistryError::NotFound(_)) => warn(&format!(
                "{usage}, which the registry lacks. They cannot be decoded until you import it under that id; see \
                 \"Bringing back a schema\" in the manual"
            )),
            Err(error) if options.schema_registry.is_some() => return Err(rejected(&error)),
            Err(error) => {
                warn(&format!("{usage}, which was not checked: {error}; --schema-registry selects another registry"));
                client = Err(error.to_string());
            }
        }
    }
    Ok(())
}

/// The URL of the broker's own registry, on the broker's advertised host.
fn own_registry(admin: &Admin, broker: &BrokerSettings) -> Option<String> {
    let (_, port) = broker.0.get("schema.registry.listen")?.rsplit_once(':')?;
    let port = port.parse().ok().filter(|port| *port != 0)?;
    let address = Node { port, ..admin.nodes().values().next()?.clone() }.address();
    Some(format!("{}://{address}", url_scheme(broker)))
}

/// The registry uses TLS if the HTTP server does.
fn url_scheme(broker: &BrokerSettings) -> &'static str {
    let has_tls = broker.0.get("http.ssl.enable").is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
    if has_tls { "https" } else { "http" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_registry_uses_tls_if_the_http_server_does() {
        for (value, expected) in [("true", "https"), ("TRUE", "https"), ("false", "http")] {
            let broker = BrokerSettings([("http.ssl.enable".to_owned(), value.to_owned())].into());
            assert_eq!(url_scheme(&broker), expected);
        }
    }
}
