//! Values that are reloaded when their settings or files change, such as certificates, JWKS keys and passwords.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use streamkeeper_base::config::ConfigError;
use tokio::sync::watch;

use super::Settings;

type Loader<T> = Box<dyn Fn(&Settings) -> Result<T, ConfigError> + Send + Sync>;

/// Holds the most recent `T` that loaded successfully.
pub struct Reloadable<T> {
    /// Describes the value in log messages.
    description: String,
    load: Loader<T>,
    settings: Mutex<Settings>,
    current: watch::Sender<Arc<T>>,
    /// See [`Reloadable::is_blocked`].
    blocked_by: Mutex<Option<ConfigError>>,
}

impl<T> Reloadable<T> {
    pub fn new(
        description: String,
        settings: Settings,
        load: impl Fn(&Settings) -> Result<T, ConfigError> + Send + Sync + 'static,
    ) -> Result<Self, ConfigError> {
        let current = watch::Sender::new(Arc::new(load(&settings)?));
        Ok(Self {
            description,
            load: Box::new(load),
            settings: Mutex::new(settings),
            current,
            blocked_by: Mutex::default(),
        })
    }

    pub fn get(&self) -> Arc<T> {
        Arc::clone(&self.current.borrow())
    }

    /// A receiver that is notified of each reload.
    pub fn subscribe(&self) -> watch::Receiver<Arc<T>> {
        self.current.subscribe()
    }

    /// Fails if `dynamic` changes this value's settings so that it cannot be loaded. The value itself stays as it is.
    pub fn try_dynamic(&self, dynamic: &BTreeMap<String, String>) -> Result<(), ConfigError> {
        let mut settings = self.settings.lock().clone();
        let has_changed = settings.set_dynamic(dynamic);
        if has_changed { (self.load)(&settings).map(drop) } else { Ok(()) }
    }

    /// Reloads the value if its files or its dynamic settings have changed. `dynamic` holds all current dynamic
    /// settings. This method blocks, but concurrent calls to `get` do not wait for the load.
    pub fn refresh(&self, dynamic: &BTreeMap<String, String>) {
        let mut settings = self.settings.lock();
        let has_usable_version = !settings.is_provisional() && !self.is_blocked();
        if !settings.update(dynamic) {
            return;
        }
        let description = &self.description;
        let mut blocked_by = None;
        match (self.load)(&settings) {
            Ok(loaded) => {
                self.current.send_replace(Arc::new(loaded));
                tracing::info!("reloaded {description}");
            }
            Err(error) if has_usable_version => {
                tracing::error!("cannot reload {description}, keeping the previous version: {error}");
            }
            // The key store only identifies the broker, so an older one admits no further client.
            Err(error) => match settings.with_static_key_store(&self.load) {
                Ok(loaded) => {
                    self.current.send_replace(Arc::new(loaded));
                    tracing::error!("loaded {description} with the key store of the static settings: {error}");
                }
                Err(error) => {
                    tracing::error!(
                        "cannot load {description}, rejecting its clients: {error}. See \"Listeners\" in \
                         docs/security.md"
                    );
                    blocked_by = Some(error);
                }
            },
        }
        *self.blocked_by.lock() = blocked_by;
    }

    /// Whether the stored dynamic settings could not be applied since the startup. The value then has only the static
    /// settings. It must not be used, because those may admit clients that the dynamic ones exclude.
    pub fn is_blocked(&self) -> bool {
        self.blocked_by.lock().is_some()
    }

    /// Fails if the value is blocked although it has no dynamic settings. Those can be corrected only while the broker
    /// runs, so they do not stop the startup.
    pub fn check_static(&self) -> Result<(), ConfigError> {
        let has_dynamic = self.settings.lock().has_dynamic();
        let blocked_by = self.blocked_by.lock().clone();
        blocked_by.filter(|_| !has_dynamic).map_or(Ok(()), Err)
    }
}
