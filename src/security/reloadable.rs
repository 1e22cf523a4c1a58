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
        match (self.load)(&settings) {
            Ok(loaded) => {
                *self.current.write() = Arc::new(loaded);
                tracing::info!("reloaded {}", self.description);
            }
            Err(error) if is_first && !dynamic.is_empty() => {
                tracing::error!("cannot reload {}, using only the static settings: {error}", self.description);
            }
            Err(error) => tracing::error!("cannot reload {}, keeping the previous version: {error}", self.description),
        }
    }
}
