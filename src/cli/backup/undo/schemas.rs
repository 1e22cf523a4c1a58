//! Checks that the running broker's registry has the schemas of the restored records.

use super::capacity::BrokerSettings;
use super::survey::Survey;
use super::{Backup, UndoArguments, warn};
use crate::backup::BackupError;
use crate::cli::backup::rejected;
use crate::cli::copy_schemas::registry;
use crate::client::admin::{Admin, Node};
use crate::client::records::Record;
use crate::client::registry::{RegistryClient, RegistryError};
use crate::runtime::BackupContents;
use crate::schema::wire::{self, SchemaKey};

/// The schemas of the backup that a record of `topic` refers to.
pub(super) fn of_record(contents: &BackupContents, topic: &str, record: &Record) -> impl Iterator<Item = SchemaKey> {
    [(&record.key, wire::KEY_HEADER), (&record.value, wire::VALUE_HEADER)].into_iter().filter_map(
        move |(data, name)| {
            let data = data.as_deref()?;
            let header = record.headers.iter().rfind(|(key, _)| key == name).and_then(|(_, value)| value.as_deref());
            let (key, _) = wire::split(data, header)?;
            let schema = contents.schema(key)?;
            let is_of_topic = || schema.versions.iter().any(|(subject, _)| subject.starts_with(topic));
            (!wire::may_be_long(data.len(), header) || is_of_topic()).then_some(key)
        },
    )
}

/// Warns of each schema that is missing or cannot be checked. Fails if consumers would get another schema.
pub(super) async fn check(
    admin: &Admin,
    broker: &BrokerSettings,
    (backup, survey): (&Backup, &Survey),
    arguments: &UndoArguments,
) -> Result<(), BackupError> {
    let mut client = match arguments.schema_registry.clone().or_else(|| own_registry(admin, broker)) {
        Some(url) => registry(&url, arguments.command_config.as_deref()).map_err(|error| error.to_string()),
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
            Err(error) if arguments.schema_registry.is_some() => return Err(rejected(&error)),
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
