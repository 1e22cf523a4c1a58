//! Resolves the listeners' bind and advertised addresses. The command line overrides the settings.

use streamkeeper_base::config::{Address, Config, ConfigError, Listener};
use streamkeeper_base::host::host_name;

use super::arguments::ServeArguments;

/// Returns all client listeners, with the main one first.
///
/// # Errors
/// Returns [`ConfigError`] if the settings are invalid, or if a listener would advertise an unreachable address.
pub(super) fn listeners(arguments: &ServeArguments, config: &Config) -> Result<Vec<Listener>, ConfigError> {
    let mut listeners = config.client_listeners()?;
    if let Some(address) = &arguments.listen {
        // `--listen` replaces all listeners with a single one, which keeps the first listener's protocol and advertised
        // address.
        listeners.truncate(1);
        if let Some(first) = listeners.first_mut() {
            first.address = address.clone();
        }
    }
    if let Some(address) = &arguments.advertised_listener
        && let Some(first) = listeners.first_mut()
    {
        first.advertised = Some(address.clone());
    }

    let host = host_name();
    listeners.into_iter().map(|listener| resolve_advertised(listener, &host)).collect()
}

/// Fills in the advertised address. As in Kafka, a listener without a host advertises this host's name, and one bound
/// to 0.0.0.0 must have an explicit advertised address.
fn resolve_advertised(mut listener: Listener, host: &str) -> Result<Listener, ConfigError> {
    if let Some(advertised) = &mut listener.advertised
        && advertised.host.is_empty()
    {
        host.clone_into(&mut advertised.host);
    }
    let Address { host: bind_host, port } = &listener.address;
    if listener.advertised.is_none() && listener.address.is_everywhere() {
        if !bind_host.is_empty() {
            let port = if *port == 0 { 9092 } else { *port };
            let text = format!(
                "clients cannot connect to {bind_host}: set the address to advertise, such as \
                 --advertised-listener {host}:{port} (or advertised.listeners in the settings, or \
                 KAFKA_ADVERTISED_LISTENERS with --env)"
            );
            return Err(ConfigError::new("advertised.listeners", text));
        }
        listener.advertised = Some(Address { host: host.to_owned(), port: *port });
    }
    Ok(listener)
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::config::parse_address;

    use super::*;

    fn advertised_address(bind_address: &str, advertised: Option<&str>) -> Result<Option<String>, String> {
        let address = |text| parse_address(text).unwrap();
        let listener =
            Listener { name: "A".to_owned(), address: address(bind_address), advertised: advertised.map(address) };
        let resolved = resolve_advertised(listener, "machine").map_err(|error| error.to_string())?;
        Ok(resolved.advertised.map(|address| address.to_string()))
    }

    #[test]
    fn empty_host_advertises_host_name_and_wildcard_needs_advertised_address() {
        assert_eq!(advertised_address("127.0.0.1:9092", None), Ok(None));
        assert_eq!(advertised_address(":9092", None), Ok(Some("machine:9092".to_owned())));
        assert_eq!(advertised_address("0.0.0.0:9092", Some(":19092")), Ok(Some("machine:19092".to_owned())));
        assert_eq!(advertised_address("0.0.0.0:9092", Some("broker:19092")), Ok(Some("broker:19092".to_owned())));
        for (bind_address, example) in [("0.0.0.0:9093", "machine:9093"), ("[::]:0", "machine:9092")] {
            let error = advertised_address(bind_address, None).unwrap_err();
            assert!(error.starts_with("clients cannot connect to ") && error.contains(example), "{error}");
        }
    }
}
