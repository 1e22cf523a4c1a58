//! The TLS and SASL configuration of a listener, and its periodic reload.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::config::{Config, ConfigError};
use streamkeeper_base::types::MetadataImage;
use streamkeeper_node::blocking::run_blocking;
use streamkeeper_node::metrics::Metrics;
use streamkeeper_security::sasl::Mechanism;
use streamkeeper_security::tls::{ClientAuth, ServerTls};
use streamkeeper_security::{Reloadable, Settings};

use super::sasl_mechanisms::SaslMechanisms;
use crate::KafkaListener;

/// How often key stores, other files and dynamic configs are checked for changes.
pub const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// A listener's TLS and SASL configuration. The default is plaintext without authentication.
#[derive(Default)]
pub struct ListenerSecurity {
    /// `None` for a listener that has no name.
    name: Option<String>,
    pub(super) tls: Option<Reloadable<ServerTls>>,
    pub(super) sasl: Option<Arc<Reloadable<SaslMechanisms>>>,
    pub(super) auth_timeout: Duration,
    pub(super) unauthenticated_max: usize,
}

impl ListenerSecurity {
    /// Loads the configuration of the listener `name`, including the files it refers to.
    pub fn new(config: &Config, name: &str) -> Result<Self, ConfigError> {
        Self::load(config, name, &Settings::for_listener(config, name).provisional())
    }

    /// Like [`ListenerSecurity::new`], for a broker that has no stored settings that could complete the configuration.
    pub fn without_stored(config: &Config, name: &str) -> Result<Self, ConfigError> {
        Self::load(config, name, &Settings::for_listener(config, name))
    }

    fn load(config: &Config, name: &str, settings: &Settings) -> Result<Self, ConfigError> {
        let protocol = config.protocol_of(name)?;
        if config.has_authorizer() {
            settings.reject_custom_class("principal.builder.class")?;
        }
        if protocol.is_plaintext() {
            return Ok(Self { name: Some(name.to_owned()), ..Self::default() });
        }

        let mut tls = None;
        if protocol.has_tls {
            let load = move |settings: &Settings| {
                let client_auth = ClientAuth::from_settings(settings, protocol.has_sasl)?;
                ServerTls::new(settings, client_auth)
            };
            tls = Some(Reloadable::new(format!("TLS of listener {name}"), settings.clone(), load));
        }
        let mut sasl = None;
        if protocol.has_sasl {
            let listener = name.to_lowercase();
            let load = move |settings: &Settings| SaslMechanisms::new(settings, &listener);
            sasl = Some(Reloadable::new(format!("SASL of listener {name}"), settings.clone(), load));
        }
        Ok(Self {
            name: Some(name.to_owned()),
            tls: tls.transpose()?,
            sasl: sasl.transpose()?.map(Arc::new),
            auth_timeout: Duration::from_millis(settings.number("connections.max.login.ms")?),
            unauthenticated_max: settings.number("max.connections.before.login")?,
        })
    }

    /// The listener's name in the metrics.
    pub(crate) fn name(&self) -> &str {
        self.name.as_deref().unwrap_or("PLAINTEXT")
    }

    /// Whether the listener has neither TLS nor SASL.
    pub fn is_plaintext(&self) -> bool {
        self.tls.is_none() && self.sasl.is_none()
    }

    /// Whether clients need a password, a token or a certificate.
    pub fn requires_credentials(&self) -> bool {
        self.sasl.is_some()
            || self.is_blocked()
            || self.tls.as_ref().is_some_and(|tls| tls.get().client_auth == ClientAuth::Required)
    }

    /// Whether the listener must reject all clients, because its stored dynamic settings are unusable.
    pub(super) fn is_blocked(&self) -> bool {
        self.tls.as_ref().is_some_and(Reloadable::is_blocked)
            || self.sasl.as_deref().is_some_and(Reloadable::is_blocked)
    }

    /// Fails if the listener could not load its configuration with these dynamic settings. This method blocks.
    pub(crate) fn try_dynamic(&self, dynamic: &BTreeMap<String, String>) -> Result<(), ConfigError> {
        self.tls.iter().try_for_each(|tls| tls.try_dynamic(dynamic))?;
        self.sasl.iter().try_for_each(|sasl| sasl.try_dynamic(dynamic))
    }

    /// Whether a SCRAM mechanism is enabled, so that users with stored credentials can authenticate.
    pub fn has_scram(&self) -> bool {
        let Some(sasl) = &self.sasl else { return false };
        sasl.get().enabled.iter().any(|enabled| matches!(enabled.mechanism, Mechanism::Scram(_)))
    }

    /// The PLAIN password of `user` and the setting that defines it, if there is one.
    pub fn plain_password(&self, user: &str) -> Option<(String, String)> {
        self.sasl.as_ref()?.get().plain_password(user).map(|(password, setting)| (password.clone(), setting.clone()))
    }

    /// The warning to log if the listener is reachable from other hosts. `None` if it both encrypts and authenticates.
    pub fn warning(&self) -> Option<&'static str> {
        match (&self.tls, &self.sasl) {
            (Some(_), Some(_)) => None,
            (Some(tls), None) if tls.get().client_auth == ClientAuth::Required => None,
            (None, Some(_)) => {
                Some("does not encrypt traffic: anyone on the network path can read and modify credentials and records")
            }
            (_, None) => Some(
                "does not require authentication: anyone who can connect can read, change and delete everything \
                 not protected by ACLs",
            ),
        }
    }
}

/// Fails if `ssl.client.auth=required` applies to none of the `listeners` that are served.
///
/// Without a listener's prefix, the setting applies only to `SSL` listeners, and not to `SASL_SSL` (KIP-684). So each
/// `SASL_SSL` listener should have its own value. If the setting is in effect elsewhere, a missing one is only logged.
pub fn check_client_auth_applies(config: &Config, listeners: &[&str]) -> Result<(), ConfigError> {
    const KEY: &str = "ssl.client.auth";
    let unprefixed = Settings::new(config.explicit_settings().clone());
    // A listener that reads an invalid value reports it.
    let client_auth = ClientAuth::from_settings(&unprefixed, false).unwrap_or(ClientAuth::None);
    if client_auth == ClientAuth::None {
        return Ok(());
    }

    let mut has_ssl_listener = false;
    let mut sasl_ssl_listeners = Vec::new();
    for name in listeners {
        let protocol = config.protocol_of(name)?;
        has_ssl_listener |= protocol.has_tls && !protocol.has_sasl;
        if protocol.has_tls && protocol.has_sasl {
            sasl_ssl_listeners.push(Settings::for_listener(config, name));
        }
    }

    let is_unmet = client_auth == ClientAuth::Required && !has_ssl_listener;
    if is_unmet && sasl_ssl_listeners.is_empty() {
        let reason = "no listener has TLS, so clients need no certificate; use an SSL listener, or remove the setting";
        return Err(unprefixed.error(KEY, reason));
    }
    for settings in sasl_ssl_listeners.iter().filter(|settings| !settings.is_prefixed(KEY)) {
        let reason =
            format!("does not apply to a SASL_SSL listener; set {} to required or none", settings.prefixed_name(KEY));
        let error = settings.error(KEY, reason);
        if is_unmet {
            return Err(error);
        }
        tracing::warn!("{error}");
    }
    Ok(())
}

/// The configurations of the listeners that have TLS or SASL.
pub(crate) fn secured(listeners: &[KafkaListener]) -> Vec<Arc<ListenerSecurity>> {
    let all = listeners.iter().map(|listener| Arc::clone(&listener.security));
    all.filter(|security| !security.is_plaintext()).collect()
}

/// Applies the stored dynamic configs, which must happen before any client is accepted.
///
/// # Errors
/// [`ConfigError`] if a listener has only static settings, and they are unusable.
pub async fn apply_stored(
    listeners: &[KafkaListener],
    image: &Arc<MetadataImage>,
    metrics: &Metrics,
) -> Result<(), ConfigError> {
    let secured = secured(listeners);
    refresh(&secured, image, metrics).await;
    for security in secured {
        security.tls.iter().try_for_each(Reloadable::check_static)?;
        security.sasl.iter().try_for_each(|sasl| sasl.check_static())?;
    }
    Ok(())
}

/// Reloads the listeners' TLS and SASL configuration if their files or dynamic configs have changed.
pub(crate) async fn refresh(listeners: &[Arc<ListenerSecurity>], image: &Arc<MetadataImage>, metrics: &Metrics) {
    for security in listeners {
        let security = Arc::clone(security);
        let image = Arc::clone(image);
        let refresh = move || {
            if let Some(tls) = &security.tls {
                tls.refresh(&image.broker_configs);
            }
            if let Some(sasl) = &security.sasl {
                sasl.refresh(&image.broker_configs);
            }
        };
        // A panic has already been reported, and the previous configuration stays in effect.
        let _ = run_blocking(refresh).await;
    }
    for security in listeners {
        if let Some(sasl) = &security.sasl {
            Box::pin(sasl.get().update_keys()).await;
        }
        if let Some(expires_at) = security.tls.as_ref().and_then(|tls| tls.get().expires_at_seconds) {
            metrics.authentication.set_certificate_expiry(security.name(), expires_at);
        }
    }
    let blocked = listeners.iter().map(|security| i64::from(security.is_blocked())).sum();
    metrics.authentication.blocked_listeners.set(blocked);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listener_without_authentication_or_encryption_has_a_warning() {
        let mut config = Config::default();
        config.set("sasl.enabled.mechanisms", "SCRAM-SHA-256").unwrap().unwrap();
        let warning = |name| ListenerSecurity::new(&config, name).unwrap().warning().unwrap();
        assert!(warning("PLAINTEXT").starts_with("does not require authentication"));
        assert!(warning("SASL_PLAINTEXT").starts_with("does not encrypt"));
    }
}
