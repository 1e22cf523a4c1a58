//! Keeps the retention of restored or imported data.

use std::io;
use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_storage::store::{StoreError, kept_retention};

use crate::Options;

/// Makes the retention of the broker that the data was restored or imported from the default of this broker.
pub(crate) fn keep_retention(options: &mut Options) -> Result<(), StoreError> {
    let path = options.data_dir.join(kept_retention::FILE_NAME);
    let kept = kept_retention::read(&options.data_dir).map_err(StoreError::io("read", &path))?;
    let file = path.display();
    for (name, value) in &kept {
        let mut config = Config::clone(&options.config);
        if !options.config.retention().contains_key(name) || !matches!(config.set(name, value), Some(Ok(()))) {
            let reason = format!("{name:?} is not a valid retention setting; correct it, or delete the file");
            return Err(StoreError::io("read", &path)(io::Error::other(reason)));
        }
        if !options.config.is_chosen(name) {
            tracing::info!(%file, "keeping {name}={value} from the data's previous broker; set it to choose another value");
            options.config = Arc::new(config);
        }
    }
    for (name, value) in options.config.shortened_retention(&kept) {
        tracing::warn!(%file, "the data's previous broker had {name}={value}, but this broker's setting keeps less");
    }
    Ok(())
}
