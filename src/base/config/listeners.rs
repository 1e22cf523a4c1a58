//! Parses `listeners` and `advertised.listeners`.
//!
//! Kafka's counterpart is `SocketServerConfigs`. The broker serves every client listener. It ignores the controller
//! listener that appears in the configuration of a combined broker and controller.

use std::fmt;
use std::net::IpAddr;

use super::{Config, ConfigError};
use crate::host::host_name;

/// A listener's host and port. Port 0 selects any free port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// A host name or IP address (IPv6 without brackets). An empty string means all interfaces.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(out, "[{}]:{}", self.host, self.port)
        } else {
            write!(out, "{}:{}", self.host, self.port)
        }
    }
}

/// A client listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// The listener name.
    pub name: String,
    /// The address to bind.
    pub address: Address,
    /// The address advertised to this listener's clients, or `None` to advertise `address`.
    pub advertised: Option<Address>,
}

/// One of Kafka's four security protocols.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SecurityProtocol {
    pub has_tls: bool,
    pub has_sasl: bool,
}

impl SecurityProtocol {
    pub fn from_name(name: &str) -> Result<Self, String> {
        match name.trim().to_ascii_uppercase().as_str() {
            "PLAINTEXT" => Ok(Self { has_tls: false, has_sasl: false }),
            "SSL" => Ok(Self { has_tls: true, has_sasl: false }),
            "SASL_PLAINTEXT" => Ok(Self { has_tls: false, has_sasl: true }),
            "SASL_SSL" => Ok(Self { has_tls: true, has_sasl: true }),
            _ => Err(format!("'{name}' is not one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL")),
        }
    }

    pub fn is_plaintext(self) -> bool {
        !self.has_tls && !self.has_sasl
    }
}

/// Parses `host:port`, where an IPv6 address must be in brackets. Returns `None` if the text is malformed.
#[must_use]
pub fn parse_address(text: &str) -> Option<Address> {
    let (host, port) = text.trim().rsplit_once(':')?;
    let port = port.parse().ok()?;
    if let Some(bracketed) = host.strip_prefix('[') {
        let ip = bracketed.strip_suffix(']')?;
        return Some(Address { host: ip.to_owned(), port });
    }
    if host.contains(':') {
        return None;
    }
    Some(Address { host: host.to_owned(), port })
}

impl Address {
    /// Whether this is a wildcard address, which can be bound but not connected to.
    #[must_use]
    pub fn is_everywhere(&self) -> bool {
        self.host.is_empty() || self.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
    }
}

/// A listener's name and address.
type NamedAddress = (String, Address);

impl Config {
    /// The address of the first plaintext client listener.
    ///
    /// # Errors
    /// [`ConfigError`] if `listeners` is malformed or has no plaintext client listener.
    pub fn listener(&self) -> Result<Address, ConfigError> {
        let listeners = self.named_addresses("listeners", &self.listeners)?;
        self.first_plaintext("listeners", listeners)
    }

    /// The first advertised plaintext address, or `None` if `advertised.listeners` is not set.
    ///
    /// # Errors
    /// [`ConfigError`] if `advertised.listeners` is malformed or has a host that clients cannot reach.
    pub fn advertised_listener(&self) -> Result<Option<Address>, ConfigError> {
        let advertised = self.advertised()?;
        if advertised.is_empty() {
            return Ok(None);
        }
        self.first_plaintext("advertised.listeners", advertised).map(Some)
    }

    /// All client listeners with their advertised addresses, in the order of `listeners`.
    ///
    /// # Errors
    /// [`ConfigError`] if `listeners` or `advertised.listeners` is malformed.
    pub fn client_listeners(&self) -> Result<Vec<Listener>, ConfigError> {
        let listeners = self.named_addresses("listeners", &self.listeners)?;
        let all_advertised = self.advertised()?;
        let mut client_listeners = Vec::new();
        for (name, address) in &listeners {
            let advertised = self.advertised_address(name, &listeners, &all_advertised).cloned();
            client_listeners.push(Listener { name: name.clone(), address: address.clone(), advertised });
        }
        Ok(client_listeners)
    }

    /// Finds a listener's advertised address by name. If no name matches and no other listener has the same security
    /// protocol, falls back to the first advertised address with that protocol.
    fn advertised_address<'a>(
        &self,
        name: &str,
        listeners: &[NamedAddress],
        advertised: &'a [NamedAddress],
    ) -> Option<&'a Address> {
        if let Some((_, address)) = advertised.iter().find(|(other, _)| other.eq_ignore_ascii_case(name)) {
            return Some(address);
        }
        let has_same_protocol = |(other, _): &&NamedAddress| self.protocol_of(other) == self.protocol_of(name);
        if listeners.iter().filter(has_same_protocol).count() != 1 {
            return None;
        }
        advertised.iter().find(has_same_protocol).map(|(_, address)| address)
    }

    /// Fails if TLS or SASL is advertised with a protocol that no listener has.
    pub(super) fn check_advertised_protocols(&self) -> Result<(), ConfigError> {
        let listeners = self.client_listeners()?;
        for (name, _) in self.advertised()? {
            let is_served =
                listeners.iter().any(|listener| self.protocol_of(&listener.name) == self.protocol_of(&name));
            if !is_served && !self.is_plaintext(&name) {
                let text = format!("advertised.listeners: {name} is not served; add it to listeners");
                return Err(ConfigError::new("advertised.listeners", text));
            }
        }
        Ok(())
    }

    /// Whether any client listener uses TLS or SASL.
    #[doc(hidden)]
    pub fn has_secured_listener(&self) -> bool {
        self.secured_listener_count() > 0
    }

    pub(super) fn secured_listener_count(&self) -> usize {
        self.client_listeners().iter().flatten().filter(|listener| !self.is_plaintext(&listener.name)).count()
    }

    /// Whether the named listener uses neither TLS nor SASL.
    #[doc(hidden)]
    pub fn is_plaintext(&self, listener_name: &str) -> bool {
        self.protocol_of(listener_name).is_ok_and(SecurityProtocol::is_plaintext)
    }

    /// The address of the first plaintext listener. Secured listeners are skipped, because a caller that gets only an
    /// address would serve it without TLS or SASL.
    fn first_plaintext(&self, key: &str, listeners: Vec<NamedAddress>) -> Result<Address, ConfigError> {
        match listeners.into_iter().find(|(name, _)| self.is_plaintext(name)) {
            Some((_, address)) => Ok(address),
            None => Err(ConfigError::new(key, format!("{key} has no PLAINTEXT listener"))),
        }
    }

    fn advertised(&self) -> Result<Vec<NamedAddress>, ConfigError> {
        let Some(listeners) = &self.advertised_listeners else { return Ok(Vec::new()) };
        let key = "advertised.listeners";
        let mut addresses = self.named_addresses(key, listeners)?;
        for (_, address) in &mut addresses {
            let host = &address.host;
            if host.is_empty() {
                address.host = host_name();
            } else if address.is_everywhere() {
                let text = format!("{key} cannot use the nonroutable meta-address {host}. Use a routable IP address.");
                return Err(ConfigError::new(key, text));
            } else if !host.chars().all(|char| char.is_alphanumeric() || "-._:%".contains(char)) {
                let text = format!(
                    "{key}: '{host}' is not a host name or an IP address; write it without quotes or placeholders"
                );
                return Err(ConfigError::new(key, text));
            }
        }
        Ok(addresses)
    }

    /// Parses the names and addresses of the client listeners. Fails if there are none.
    fn named_addresses(&self, key: &str, listeners: &[String]) -> Result<Vec<NamedAddress>, ConfigError> {
        let mut addresses = Vec::new();
        for listener in listeners {
            let malformed =
                || ConfigError::new(key, format!("{key}: '{listener}' is not of the form NAME://host:port"));
            let (name, address) = listener.split_once("://").ok_or_else(malformed)?;
            let address = parse_address(address).ok_or_else(malformed)?;
            if self.controller_listener_names.iter().any(|controller| controller.eq_ignore_ascii_case(name)) {
                continue;
            }
            self.protocol_of(name).map_err(|error| ConfigError::new(key, format!("{key}: {error}")))?;
            addresses.push((name.to_owned(), address));
        }
        if addresses.is_empty() {
            return Err(ConfigError::new(key, format!("{key} has no client listener")));
        }
        Ok(addresses)
    }

    #[doc(hidden)]
    pub fn protocol_of(&self, listener_name: &str) -> Result<SecurityProtocol, ConfigError> {
        let key = "listener.security.protocol.map";
        let mut pairs = self.listener_security_protocol_map.split(',').filter_map(|pair| pair.trim().split_once(':'));
        let result = match pairs.find(|(name, _)| name.trim().eq_ignore_ascii_case(listener_name)) {
            Some((_, protocol)) => SecurityProtocol::from_name(protocol),
            None => Err(format!("no security protocol is defined for listener {listener_name}")),
        };
        result.map_err(|reason| ConfigError::new(key, format!("{reason}; see {key}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(settings: &[(&str, &str)]) -> Config {
        let mut config = Config::default();
        for (name, value) in settings {
            config.set(name, value).expect("known").expect("good");
        }
        config
    }

    fn address(host: &str, port: u16) -> Address {
        Address { host: host.to_owned(), port }
    }

    #[test]
    fn controller_listener_is_ignored() {
        let config = config(&[
            ("listeners", "CONTROLLER://127.0.0.1:19141, EXTERNAL://127.0.0.1:19140"),
            ("advertised.listeners", "EXTERNAL://example.net:19140"),
            ("controller.listener.names", "CONTROLLER"),
            ("listener.security.protocol.map", "EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ]);
        assert_eq!(config.listener(), Ok(address("127.0.0.1", 19_140)));
        assert_eq!(config.advertised_listener(), Ok(Some(address("example.net", 19_140))));
    }

    #[test]
    fn each_listener_has_its_own_advertised_address() {
        let listener = |name: &str, bound: (&str, u16), advertised: Option<(&str, u16)>| Listener {
            name: name.to_owned(),
            address: address(bound.0, bound.1),
            advertised: advertised.map(|(host, port)| address(host, port)),
        };
        let two = config(&[
            ("listeners", "INSIDE://:9092,SSL://:9094,OUTSIDE://127.0.0.1:9093,C://:9095"),
            ("advertised.listeners", "outside://localhost:9093,INSIDE://broker:9092"),
            ("controller.listener.names", "C"),
            ("listener.security.protocol.map", "INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,SSL:SSL"),
        ]);
        let inside = Some(("broker", 9092));
        let outside = Some(("localhost", 9093));
        let expected = [
            listener("INSIDE", ("", 9092), inside),
            listener("SSL", ("", 9094), None),
            listener("OUTSIDE", ("127.0.0.1", 9093), outside),
        ];
        assert_eq!(two.client_listeners().unwrap(), expected);
        let one = config(&[("advertised.listeners", "SSL://a:1,PLAINTEXT://b:2")]);
        let expected = [listener("PLAINTEXT", ("127.0.0.1", 9092), Some(("b", 2)))];
        assert_eq!(one.client_listeners().unwrap(), expected);
    }

    #[test]
    fn advertised_listener_without_a_host_uses_the_host_name() {
        let advertised = |text| config(&[("advertised.listeners", text)]).advertised_listener();
        assert_eq!(advertised("PLAINTEXT://:9092"), Ok(Some(address(&host_name(), 9092))));
        assert_eq!(advertised("PLAINTEXT://[fe80::1%eth0]:1"), Ok(Some(address("fe80::1%eth0", 1))));
        for text in ["PLAINTEXT://${HOST}:9092", "PLAINTEXT://\"127.0.0.1\":9092", "PLAINTEXT://<your ip>:9092"] {
            assert!(advertised(text).unwrap_err().message.contains("is not a host name"), "{text}");
        }
    }

    #[test]
    fn whitespace_in_the_protocol_map_is_ignored() {
        let config = config(&[("listener.security.protocol.map", "A:SSL, B : PLAINTEXT ,")]);
        assert!(config.is_plaintext("B"));
    }

    #[test]
    fn default_listener_is_on_loopback_and_has_no_advertised_address() {
        assert_eq!(Config::default().listener(), Ok(address("127.0.0.1", 9092)));
        assert_eq!(Config::default().advertised_listener(), Ok(None));
    }

    #[test]
    fn secured_or_malformed_listeners_yield_no_plaintext_address() {
        for (listeners, part) in [
            ("SASL_SSL://:9093", "no PLAINTEXT listener"),
            ("FOO://:9093", "no security protocol"),
            ("garbage", "NAME://host:port"),
            ("PLAINTEXT://host:70000", "NAME://host:port"),
        ] {
            let error = config(&[("listeners", listeners)]).listener().unwrap_err();
            assert!(error.message.contains(part), "{error}");
        }
        let only_a_controller =
            config(&[("listeners", "C://:1"), ("controller.listener.names", "C")]).listener().unwrap_err();
        assert_eq!(only_a_controller.message, "listeners has no client listener");
        let wildcard = config(&[("advertised.listeners", "PLAINTEXT://0.0.0.0:9092")]);
        assert!(wildcard.advertised_listener().unwrap_err().message.contains("nonroutable"));
    }

    #[test]
    fn address_round_trips_through_text() {
        for text in ["127.0.0.1:9092", "[::1]:9092", ":0", "host.example:1"] {
            assert_eq!(parse_address(text).unwrap().to_string(), text);
        }
        for text in ["", "9092", "host:", "::1:9092", "[::1:9092", "host:99999"] {
            assert_eq!(parse_address(text), None, "{text}");
        }
    }
}
