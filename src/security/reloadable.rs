//! Values that are reloaded when their settings or files change, such as certificates, JWKS keys and passwords.

use std::collections::BTreeMap;
use std::sync::Arc;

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
}

impl<T> Reloadable<T> {
    pub(crate) fn new(
        description: String,
        settings: Settings,
        load: impl Fn(&Settings) -> Result<T, ConfigError> + Send + Sync + 'static,
    ) -> Result<Self, ConfigError> {
        let current = RwLock::new(Arc::new(load(&settings)?));
        Ok(Self { description, load: Box::new(load), settings: Mutex::new(settings), current })
    }

    pub(crate) fn get(&self) -> Arc<T> {
        Arc::clone(&self.current.read())
    }

    /// Reloads the value if its files or its dynamic settings have changed. `dynamic` holds all current dynamic
    /// settings. This method blocks, but concurrent calls to `get` do not wait for the load.
    pub(crate) fn refresh(&self, dynamic: &BTreeMap<String, String>) {
        let mut settings = self.settings.lock();
        if !settings.update(dynamic) {
            return;
        }
        match (self.load)(&settings) {
            Ok(loaded) => {
                *self.current.write() = Arc::new(loaded);
                tracing::info!("reloaded {}", self.description);
            }
            Err(error) => tracing::error!("cannot reload {}, keeping the previous version: {error}", self.description),
        }
    }
}
