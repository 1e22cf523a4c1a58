//! Values that are reloaded when their settings or files change, such as certificates, JWKS keys and passwords.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};

use super::Settings;
use crate::config::ConfigError;

type Loader<T> = Box<dyn Fn(&Settings) -> Result<T, ConfigError> + Send + Sync>;

/// Holds the most recent `T` that loaded successfully.
pub(crate) struct Reloadable<T> {
    /// Describes the value in log messages.
    description: String,
    load: Loader<T>,
    settings: Mutex<Settings>,
    current: RwLock<Arc<T>>,
    /// Whether `refresh` has been called. Its first call applies the stored dynamic settings.
    has_refreshed: AtomicBool,
    is_blocked: AtomicBool,
}

impl<T> Reloadable<T> {
    pub(crate) fn new(
        description: String,
        settings: Settings,
        load: impl Fn(&Settings) -> Result<T, ConfigError> + Send + Sync + 'static,
    ) -> Result<Self, ConfigError> {
        let current = RwLock::new(Arc::new(load(&settings)?));
        Ok(Self {
            description,
            load: Box::new(load),
            settings: Mutex::new(settings),
            current,
            has_refreshed: AtomicBool::new(false),
            is_blocked: AtomicBool::new(false),
        })
    }

    pub(crate) fn get(&self) -> Arc<T> {
        Arc::clone(&self.current.read())
    }

    /// Reloads the value if its files or its dynamic settings have changed. `dynamic` holds all current dynamic
    /// settings. This method blocks, but concurrent calls to `get` do not wait for the load.
    pub(crate) fn refresh(&self, dynamic: &BTreeMap<String, String>) {
        let mut settings = self.settings.lock();
        let is_first = !self.has_refreshed.swap(true, Ordering::Relaxed);
        if !settings.update(dynamic) {
            return;
        }
        let lacks_dynamic = (is_first || self.is_blocked()) && settings.has_dynamic();
        let description = &self.description;
        let mut is_blocked = false;
        match (self.load)(&settings) {
            Ok(loaded) => {
                *self.current.write() = Arc::new(loaded);
                tracing::info!("reloaded {description}");
            }
            Err(error) if !lacks_dynamic => {
                tracing::error!("cannot reload {description}, keeping the previous version: {error}");
            }
            // The key store only identifies the broker, so an older one admits no further client.
            Err(error) => match settings.with_static_key_store(&self.load) {
                Ok(loaded) => {
                    *self.current.write() = Arc::new(loaded);
                    tracing::error!("loaded {description} with the key store of the static settings: {error}");
                }
                Err(error) => {
                    is_blocked = true;
                    tracing::error!(
                        "cannot load {description}, rejecting its clients: {error}. See \"Listeners\" in \
                         docs/security.md"
                    );
                }
            },
        }
        self.is_blocked.store(is_blocked, Ordering::Release);
    }

    /// Whether the stored dynamic settings could not be applied since the startup. The value then has only the static
    /// settings. It must not be used, because those may admit clients that the dynamic ones exclude.
    pub(crate) fn is_blocked(&self) -> bool {
        self.is_blocked.load(Ordering::Acquire)
    }
}
