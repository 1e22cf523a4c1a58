//! What is made from settings and files, and made again when they change: certificates, keys of an issuer, passwords.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use super::Settings;
use crate::config::ConfigError;

type Make<T> = Box<dyn Fn(&Settings) -> Result<T, ConfigError> + Send + Sync>;

/// The last `T` that could be made.
pub(crate) struct Fresh<T> {
    /// What it is, for the log.
    what: String,
    make: Make<T>,
    settings: Mutex<Settings>,
    present: RwLock<Arc<T>>,
}

impl<T> Fresh<T> {
    pub(crate) fn new(
        what: String,
        settings: Settings,
        make: impl Fn(&Settings) -> Result<T, ConfigError> + Send + Sync + 'static,
    ) -> Result<Self, ConfigError> {
        let present = RwLock::new(Arc::new(make(&settings)?));
        Ok(Self { what, make: Box::new(make), settings: Mutex::new(settings), present })
    }

    pub(crate) fn get(&self) -> Arc<T> {
        Arc::clone(&self.present.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Looks at the files and at the settings that were `changed` at run time. Blocks; [`Fresh::get`] does not meanwhile.
    pub(crate) fn refresh(&self, changed: &BTreeMap<String, String>) {
        let mut settings = self.settings.lock().unwrap_or_else(PoisonError::into_inner);
        if !settings.renew(changed) {
            return;
        }
        match (self.make)(&settings) {
            Ok(made) => {
                *self.present.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(made);
                tracing::info!("{} was read again", self.what);
            }
            Err(error) => tracing::error!("{} stays as it was: {error}", self.what),
        }
    }
}
