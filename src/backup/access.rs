//! Lets a user who can read the data directory take a backup without any other credentials.
//!
//! The broker writes the address of its HTTP listener and a random secret to a private file in the data directory.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use ring::rand::{SystemRandom, generate};
use serde::{Deserialize, Serialize};

use super::BackupError;
use crate::storage::disk::private;
use crate::storage::store::DataDir;
use crate::types::base64;

const FILE_NAME: &str = "BACKUP_ACCESS";
const FILE_BYTES_MAX: u64 = 4096;

/// How to reach a broker's backup routes from its own host.
#[derive(Serialize, Deserialize)]
pub(crate) struct LocalAccess {
    pub(crate) url: String,
    pub(crate) secret: String,
}

impl LocalAccess {
    /// Returns `None` if the operating system provides no random numbers.
    pub(crate) fn generate(mut address: SocketAddr, has_tls: bool) -> Option<Self> {
        if address.ip().is_unspecified() {
            address.set_ip(if address.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
        }
        let secret: [u8; 24] = generate(&SystemRandom::new()).ok()?.expose();
        let scheme = if has_tls { "https" } else { "http" };
        Some(Self { url: format!("{scheme}://{address}"), secret: base64::encode(&secret) })
    }

    /// Writes the file, or removes an old one if `access` is `None`. A broker must start on a full disk, so a failure
    /// is only logged.
    pub(crate) fn publish(access: Option<&Self>, data_dir: &Path) {
        let path = data_dir.join(FILE_NAME);
        let Some(access) = access else { return drop(fs::remove_file(path)) };
        let write = || {
            let text = serde_json::to_string(access)? + "\n";
            // Overwriting needs no free space. A copied directory may have lost the file's permissions.
            let mut file = private::options().write(true).create(true).truncate(false).open(&path)?;
            private::restrict(&path);
            file.write_all(text.as_bytes())?;
            file.set_len(text.len() as u64)
        };
        if let Err(error) = write() {
            tracing::warn!(%error, path = %path.display(), "`streamkeeper backup --data-dir` will not work until the next startup");
        }
    }

    /// Reads the file of the broker that is running on `data_dir`.
    pub(crate) fn read(data_dir: &Path) -> Result<Self, BackupError> {
        let (path, dir) = (data_dir.join(FILE_NAME), data_dir.display());
        if DataDir::is_abandoned(data_dir) {
            return Err(BackupError::Rejected(format!(
                "no broker is running on {dir}; start it, or back up the stopped broker by copying the directory"
            )));
        }
        match File::open(&path).and_then(|file| Ok(serde_json::from_reader(file.take(FILE_BYTES_MAX))?)) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(BackupError::Rejected(format!(
                "cannot read {}: {error}; run the backup as the broker's user or as root",
                path.display()
            ))),
            Err(_) if !DataDir::exists(data_dir) => Err(BackupError::Rejected(format!(
                "there is no data directory in {dir}; pass the broker's directory as --data-dir, or its address as \
                 --http"
            ))),
            Err(_) => Err(BackupError::Rejected(format!(
                "the broker on {dir} offers no backups: it is still loading, has no HTTP listener (http.listen) or is \
                 of an older version"
            ))),
            Ok(access) => Ok(access),
        }
    }
}
