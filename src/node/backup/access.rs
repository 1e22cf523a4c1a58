//! Lets a user who can read the data directory take a backup without any other credentials.
//!
//! The broker writes the address of its HTTP listener and a random secret to a private file in the data directory.

use std::fs;
use std::io::{self, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use ring::rand::{SystemRandom, generate};
use serde::{Deserialize, Serialize};
use streamkeeper_base::types::base64;
use streamkeeper_storage::disk::private;

pub const FILE_NAME: &str = "BACKUP_ACCESS";

/// How to reach a broker's backup routes from its own host.
#[derive(Serialize, Deserialize)]
pub struct LocalAccess {
    pub url: String,
    pub secret: String,
}

impl LocalAccess {
    /// Returns `None` if the operating system provides no random numbers.
    pub fn generate(mut address: SocketAddr, has_tls: bool) -> Option<Self> {
        if address.ip().is_unspecified() {
            let loopback = if address.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };
            address.set_ip(loopback);
        }
        let secret: [u8; 24] = generate(&SystemRandom::new()).ok()?.expose();
        let scheme = if has_tls { "https" } else { "http" };
        Some(Self { url: format!("{scheme}://{address}"), secret: base64::encode(&secret) })
    }

    /// Writes the file, or removes an old one if `access` is `None`. A broker must start on a full disk, so a failure
    /// is only logged.
    pub fn publish(access: Option<&Self>, data_dir: &Path) {
        let path = data_dir.join(FILE_NAME);
        let Some(access) = access else {
            let _ = fs::remove_file(path);
            return;
        };
        if let Err(error) = access.write(&path) {
            tracing::warn!(%error, path = %path.display(), "`streamkeeper backup --data-dir` will not work until the next startup");
        }
    }

    fn write(&self, path: &Path) -> io::Result<()> {
        let text = serde_json::to_string(self)? + "\n";
        // Overwrite the file in place, which needs no free space.
        let mut file = private::options().write(true).create(true).truncate(false).open(path)?;
        // In a copied data directory, the file may have lost its private permissions.
        private::restrict(path);
        file.write_all(text.as_bytes())?;
        file.set_len(text.len() as u64)
    }
}
