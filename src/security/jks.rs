//! Reads Java's older key store format, JKS. The crate that exists for it gets passwords beyond ASCII wrong, and cannot read a
//! trust store without its password, which Kafka allows.

use bytes::Buf;
use pkcs8::der::Decode;
use pkcs8::der::asn1::AnyRef;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN, digest};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::stores::{Passwords, Store, StoreError};

/// What such a file begins with, its version included.
pub(super) const MAGIC: &[u8] = b"\xfe\xed\xfe\xed\0\0\0\x02";
/// The format has this between password and content in its checksum.
const SEASONING: &[u8] = b"Mighty Aphrodite";
const KEY_ENTRY: u32 = 1;
const CERTIFICATE_ENTRY: u32 = 2;

pub(super) fn read(bytes: &[u8], passwords: &Passwords) -> Result<Store, StoreError> {
    let damaged = || StoreError::Unreadable("this JKS store is damaged".to_owned());
    let (content, checksum) = bytes.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or_else(damaged)?;
    let (mut store, sealed) = entries(content).ok_or_else(damaged)?;
    if passwords.store.as_ref().is_some_and(|password| hash(password, &[SEASONING, content].concat()) != checksum) {
        return Err(StoreError::Password);
    }
    if let Some((sealed, password)) = sealed.zip(passwords.key.as_ref()) {
        store.key = Some(unseal(sealed, password).ok_or(StoreError::KeyPassword)?);
    }
    Ok(store)
}

/// The certificates, and the first key as it is stored.
fn entries(content: &[u8]) -> Option<(Store, Option<&[u8]>)> {
    let rest = &mut content.strip_prefix(MAGIC)?;
    let (mut store, mut first_key) = (Store::default(), None);
    for _ in 0..rest.try_get_u32().ok()? {
        let (kind, _alias, _date) = (rest.try_get_u32().ok()?, field(rest, 2)?, rest.try_get_u64().ok()?);
        match kind {
            KEY_ENTRY => {
                let sealed = field(rest, 4)?;
                let chain: Vec<_> = (0..rest.try_get_u32().ok()?).map(|_| certificate(rest)).collect::<Option<_>>()?;
                store.trusted.extend(chain.first().cloned());
                if first_key.is_none() {
                    (first_key, store.chain) = (Some(sealed), chain);
                }
            }
            CERTIFICATE_ENTRY => store.trusted.push(certificate(rest)?),
            _ => return None,
        }
    }
    Some((store, first_key))
}

fn field<'a>(rest: &mut &'a [u8], length_bytes: usize) -> Option<&'a [u8]> {
    let length = usize::try_from(rest.try_get_uint(length_bytes).ok()?).ok()?;
    rest.split_off(..length)
}

fn certificate(rest: &mut &[u8]) -> Option<CertificateDer<'static>> {
    let _kind = field(rest, 2)?;
    Some(field(rest, 4)?.to_vec().into())
}

/// A key lies between a salt and a checksum, under a chain of hashes that begins with the salt.
fn unseal(sealed: &[u8], password: &str) -> Option<PrivateKeyDer<'static>> {
    // The algorithm stands before it, and there is only one.
    let data = Vec::<AnyRef<'_>>::from_der(sealed).ok()?.pop()?;
    let (salt, rest) = data.value().split_first_chunk::<SHA1_OUTPUT_LEN>()?;
    let (covered, checksum) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>()?;
    let cover = std::iter::successors(Some(hash(password, salt)), |before| Some(hash(password, before))).flatten();
    let key: Vec<u8> = covered.iter().zip(cover).map(|(byte, cover)| byte ^ cover).collect();
    (hash(password, &key) == checksum).then(|| PrivateKeyDer::Pkcs8(key.into()))
}

fn hash(password: &str, bytes: &[u8]) -> Vec<u8> {
    let input: Vec<u8> = password.encode_utf16().flat_map(u16::to_be_bytes).chain(bytes.iter().copied()).collect();
    digest(&SHA1_FOR_LEGACY_USE_ONLY, &input).as_ref().to_vec()
}
