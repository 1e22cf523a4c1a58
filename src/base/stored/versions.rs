//! Versions of stored values. A released value struct is never edited: a change is a new struct with the next version and a
//! `From` conversion from its predecessor. Reading follows those conversions, so callers see only the current struct.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// A struct that is stored in the journal, the KV store and dumps.
pub trait Versioned: Serialize + DeserializeOwned {
    /// The version that is stored with this struct, starting at 1.
    const VERSION: u16;
    /// The struct of the previous version; `Self` in version 1.
    type Previous: Versioned + Into<Self>;
}

/// An encoded value of some version: bincode in an envelope, or JSON in a dump.
pub trait Encoded {
    type Error;

    /// The version it was written with.
    fn version(&self) -> u16;

    /// Decodes it as the struct of that version.
    fn decode<T: DeserializeOwned>(self) -> Result<T, Self::Error>;

    /// The error for a version that has no struct.
    fn unknown_version(self) -> Self::Error;
}

/// Decodes a value of `T`'s version or of any earlier one, and converts it to `T`.
pub fn read<T: Versioned, E: Encoded>(encoded: E) -> Result<T, E::Error> {
    const { assert!(T::VERSION == 1 || T::VERSION == T::Previous::VERSION + 1, "versions are consecutive") };
    if encoded.version() == T::VERSION {
        encoded.decode()
    } else if (1..T::VERSION).contains(&encoded.version()) {
        read::<T::Previous, E>(encoded).map(Into::into)
    } else {
        Err(encoded.unknown_version())
    }
}

/// Implements [`Versioned`] for each history of structs, oldest first: `ValueV1 => ValueV2 => Value;`.
#[macro_export]
macro_rules! versions {
    (@from $version:expr, $previous:ty, $value:ty $(, $later:ty)*) => {
        impl $crate::stored::versions::Versioned for $value {
            const VERSION: u16 = $version;
            type Previous = $previous;
        }
        $crate::versions!(@from $version + 1, $value $(, $later)*);
    };
    (@from $version:expr, $last:ty) => {};
    ($($first:ty $(=> $later:ty)*;)+) => {
        $($crate::versions!(@from 1, $first, $first $(, $later)*);)+
    };
}

// The stored values that this crate defines. `streamkeeper_state::stored` lists the others.
versions! {
    ();
    crate::types::access::Acl;
    crate::types::access::ScramCredentials;
}
