//! Reads JKS, Java's legacy key store format. The existing JKS crate is not used because it mishandles non-ASCII
//! passwords, and cannot read a trust store without a password as Kafka can.

use bytes::Buf;
use pkcs8::der::Decode;
use pkcs8::der::asn1::AnyRef;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN, digest};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::store_contents::{Passwords, Store, StoreError};

/// The magic number and version at the start of a JKS file.
pub(super) const MAGIC: &[u8] = b"\xfe\xed\xfe\xed\0\0\0\x02";
/// The fixed string that JKS hashes between the password and the content for its checksum.
const CHECKSUM_SALT: &[u8] = b"Mighty Aphrodite";
const KEY_ENTRY: u32 = 1;
const CERTIFICATE_ENTRY: u32 = 2;

pub(super) fn read(bytes: &[u8], passwords: &Passwords) -> Result<Store, StoreError> {
    let corrupt = || StoreError::Unreadable("the JKS store is corrupt".to_owned());
    let (content, checksum) = bytes.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or_else(corrupt)?;
    let (mut store, encrypted) = entries(content).ok_or_else(corrupt)?;
    if let Some(password) = &passwords.store
        && hash(password, &[CHECKSUM_SALT, content].concat()) != checksum
    {
        return Err(StoreError::Password);
    }
    if let Some(key) = encrypted
        && let Some(password) = &passwords.key
    {
        store.key = Some(decrypt_key(key, password).ok_or(StoreError::KeyPassword)?);
    }
    Ok(store)
}

/// Parses the entries. Returns the certificates and the first private key, which is still encrypted.
fn entries(content: &[u8]) -> Option<(Store, Option<&[u8]>)> {
    let rest = &mut content.strip_prefix(MAGIC)?;
    let mut store = Store::default();
    let mut first_key = None;
    let entry_count = rest.try_get_u32().ok()?;
    for _ in 0..entry_count {
        let kind = rest.try_get_u32().ok()?;
        let _alias = field(rest, 2)?;
        let _date = rest.try_get_u64().ok()?;
        match kind {
            KEY_ENTRY => {
                let encrypted = field(rest, 4)?;
                let chain_length = rest.try_get_u32().ok()?;
                let chain: Vec<_> = (0..chain_length).map(|_| certificate(rest)).collect::<Option<_>>()?;
                store.trusted.extend(chain.first().cloned());
                if first_key.is_none() {
                    first_key = Some(encrypted);
                    store.chain = chain;
                }
            }
            CERTIFICATE_ENTRY => store.trusted.push(certificate(rest)?),
            _ => return None,
        }
    }
    Some((store, first_key))
}

/// Reads a field that starts with its length, which takes `length_bytes` bytes.
fn field<'a>(rest: &mut &'a [u8], length_bytes: usize) -> Option<&'a [u8]> {
    let length = rest.try_get_uint(length_bytes).ok()?;
    let length = usize::try_from(length).ok()?;
    rest.split_off(..length)
}

fn certificate(rest: &mut &[u8]) -> Option<CertificateDer<'static>> {
    let _kind = field(rest, 2)?;
    Some(field(rest, 4)?.to_vec().into())
}

/// Decrypts a private key. The data consists of a salt, the ciphertext and a checksum. The keystream is a chain of
/// SHA-1 hashes that starts from the salt.
fn decrypt_key(encrypted: &[u8], password: &str) -> Option<PrivateKeyDer<'static>> {
    // Skip the algorithm identifier, because JKS has only one algorithm.
    let mut elements = Vec::<AnyRef<'_>>::from_der(encrypted).ok()?;
    let data = elements.pop()?;
    let (salt, rest) = data.value().split_first_chunk::<SHA1_OUTPUT_LEN>()?;
    let (ciphertext, checksum) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>()?;
    let keystream =
        std::iter::successors(Some(hash(password, salt)), |previous| Some(hash(password, previous))).flatten();
    let key: Vec<u8> = ciphertext.iter().zip(keystream).map(|(byte, mask)| byte ^ mask).collect();
    (hash(password, &key) == checksum).then(|| PrivateKeyDer::Pkcs8(key.into()))
}

fn hash(password: &str, bytes: &[u8]) -> Vec<u8> {
    let input: Vec<u8> = password.encode_utf16().flat_map(u16::to_be_bytes).chain(bytes.iter().copied()).collect();
    digest(&SHA1_FOR_LEGACY_USE_ONLY, &input).as_ref().to_vec()
}
