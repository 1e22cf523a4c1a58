//! Keeps the retention of restored or imported data.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_storage::disk::Disk;
use streamkeeper_storage::store::{SideFile, StoreError};

use crate::Options;

/// Writes one `NAME=VALUE` line for each setting, durably. Without settings, it creates no file.
pub fn write(disk: &dyn Disk, data_dir: &Path, settings: &BTreeMap<String, String>) -> Result<(), StoreError> {
    if settings.is_empty() && !SideFile::KEPT_RETENTION.exists(data_dir) {
        return Ok(());
    }
    let lines: Vec<_> = settings.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
    SideFile::KEPT_RETENTION.write(disk, data_dir, lines.concat().as_bytes())
}

/// Makes the retention of the broker that the data was restored or imported from the default of this broker.
pub(crate) fn keep_retention(options: &mut Options) -> Result<(), StoreError> {
    // If the directory is inaccessible, opening it gives the better message.
    if !SideFile::KEPT_RETENTION.exists(&options.data_dir) {
        return Ok(());
    }
    let path = SideFile::KEPT_RETENTION.path(&options.data_dir);
    let invalid = |reason: &str| StoreError::io("read", &path)(io::Error::other(reason));
    let bytes = SideFile::KEPT_RETENTION.read(&options.data_dir)?.unwrap_or_default();
    let mut kept = BTreeMap::new();
    for line in String::from_utf8_lossy(&bytes).lines().filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once('=').ok_or_else(|| invalid("a line is not NAME=VALUE"))?;
        kept.insert(name.to_owned(), value.to_owned());
    }

    let file = path.display();
    for (name, value) in &kept {
        let mut config = Config::clone(&options.config);
        if !options.config.retention().contains_key(name) || !matches!(config.set(name, value), Some(Ok(()))) {
            let reason = format!("{name:?} is not a valid retention setting; correct it, or delete the file");
            return Err(invalid(&reason));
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
