//! Client-side TLS and SASL, configured with the settings of Kafka's clients.

mod authentication;
mod tokens;

use std::sync::Arc;
use std::{fmt, io};

use rustls::ClientConfig;
use streamkeeper_base::config::{ConfigError, JAAS_FILE, SecurityProtocol, Setting};
use streamkeeper_base::types::CollectMap;
use streamkeeper_security::jaas::jaas_file;
use streamkeeper_security::{Settings, Stream, tls};

use super::transport;
pub(super) use authentication::Credentials;

/// TLS and SASL settings for [`Admin::connect_with`](super::Admin::connect_with).
///
/// The default is plaintext without authentication.
///
/// ```
/// let security = streamkeeper::client::Security::from_settings([
///     ("security.protocol", "SASL_SSL"),
///     ("sasl.mechanism", "SCRAM-SHA-512"),
///     ("sasl.jaas.config", r#"ScramLoginModule required username="ann" password="secret";"#),
/// ])?;
/// # Ok::<(), streamkeeper::config::ConfigError>(())
/// ```
#[derive(Clone, Default)]
pub struct Security {
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) credentials: Option<Arc<Credentials>>,
    #[cfg(any(test, feature = "test-support"))]
    dial: Option<Dial>,
}

/// Connects within a simulated network.
#[cfg(any(test, feature = "test-support"))]
type Dial = Arc<dyn Fn(&str) -> io::Result<Box<dyn Stream>> + Send + Sync>;

impl Security {
    /// Creates the configuration from the `security.protocol`, `ssl.*` and `sasl.*` settings of Kafka's Java client,
    /// and loads the files that they refer to. Other settings are ignored.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] if a setting is missing or invalid, or a file cannot be read. The error never contains
    /// a secret.
    pub fn from_settings(
        settings: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>,
    ) -> Result<Self, ConfigError> {
        let settings = Settings::new(settings.into_iter().map(|(key, value)| (key.into(), value.into())).collect_map());
        let protocol = protocol(&settings)?;
        Ok(Self {
            tls: if protocol.has_tls { Some(tls::client_config(&settings)?) } else { None },
            credentials: if protocol.has_sasl { Some(Arc::new(Credentials::new(&settings)?)) } else { None },
            #[cfg(any(test, feature = "test-support"))]
            dial: None,
        })
    }

    /// Creates the configuration from a user's client properties. A JAAS file may also be named in `KAFKA_OPTS`.
    #[doc(hidden)]
    pub fn from_properties(properties: &[Setting]) -> Result<Self, ConfigError> {
        let file = std::env::var("KAFKA_OPTS").ok().and_then(|options| jaas_file(&options));
        let settings = properties.iter().map(|setting| (setting.key.as_str(), &setting.value));
        Self::from_settings(file.iter().map(|file| (JAAS_FILE, file)).chain(settings)).map_err(|mut error| {
            error.place = properties.iter().rfind(|setting| setting.key == error.key).map(|it| it.place.clone());
            error
        })
    }

    /// Whether the client authenticates with SASL.
    #[doc(hidden)]
    pub fn has_sasl(&self) -> bool {
        self.credentials.is_some()
    }

    /// Creates a configuration that connects through `dial` instead of real sockets.
    #[cfg(any(test, feature = "test-support"))]
    #[doc(hidden)]
    pub fn simulated(dial: Dial) -> Self {
        Self { dial: Some(dial), ..Self::default() }
    }

    /// Connects to `host:port` and performs the TLS handshake if TLS is configured. Does not perform SASL
    /// authentication.
    #[doc(hidden)]
    pub async fn open(&self, address: &str) -> io::Result<Box<dyn Stream>> {
        #[cfg(any(test, feature = "test-support"))]
        if let Some(dial) = &self.dial {
            return dial(address);
        }
        transport::open(address, self.tls.as_ref()).await
    }
}

impl fmt::Debug for Security {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Security")
            .field("tls", &self.tls.is_some())
            .field("sasl", &self.credentials.is_some())
            .finish_non_exhaustive()
    }
}

fn protocol(settings: &Settings) -> Result<SecurityProtocol, ConfigError> {
    let key = "security.protocol";
    SecurityProtocol::from_name(settings.text(key).unwrap_or("PLAINTEXT")).map_err(|reason| settings.error(key, reason))
}
