//! Checks that the running broker's registry has the schemas of the restored records.

use super::capacity::BrokerSettings;
use super::survey::Survey;
use super::{Backup, Options, warn};
use crate::backup::{BackupError, rejected};
use crate::client::admin::{Admin, Node};
use crate::client::registry::{RegistryClient, RegistryConfig, RegistryError};

/// Warns of each schema that is missing or cannot be checked. Fails if consumers would get another schema.
pub(super) async fn check(
    admin: &Admin,
    broker: &BrokerSettings,
    (backup, survey): (&Backup, &Survey),
    options: &Options<'_>,
) -> Result<(), BackupError> {
    let mut client = match options.schema_registry.map(str::to_owned).or_else(|| own_registry(admin, broker)) {
        Some(url) => RegistryConfig::read(&url, options.command_config).map_err(|error| error.to_string()),
        None => Err("the broker reports no registry".to_owned()),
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
                warn(&format!("{usage}, which was not checked: {error}; pass --schema-registry to check it"));
                client = Err(error.to_string());
            }
        }
    }
    Ok(())
}

/// The address of the broker's own registry, on the broker's advertised host.
fn own_registry(admin: &Admin, broker: &BrokerSettings) -> Option<String> {
    let (_, port) = broker.0.get("schema.registry.listen")?.rsplit_once(':')?;
    let port = port.parse().ok().filter(|port| *port != 0)?;
    Some(Node { port, ..admin.nodes().values().next()?.clone() }.address())
}
