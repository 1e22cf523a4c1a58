//! The macro that generates the conversions of each record, and its helpers.

use std::sync::Arc;

use streamkeeper_base::stored::versions::{self, Encoded, Versioned};

/// Defines `Record`, and implements `Stored` for it and for the records of each state machine.
///
/// A block names a state machine's variant of `Record`, and its module. Each row of the block has:
///
/// 1. A variant of that module's `Record`. Its fields are those of the key, and `value`, which is a [`Holder`].
/// 2. The key, with the variant's names for its fields.
/// 3. The value's struct.
///
/// `other` has the match arms that convert the remaining variants. `@also` names the state machines of another table, and
/// `@read` has the match arms that read the remaining keys.
#[macro_export]
macro_rules! records {
    ($(@also { $($also:ident($also_module:ident)),+ })? $(
        $(#[$doc:meta])*
        $machine:ident($module:ident) {
            $($variant:ident = Key::$key:ident $(($($field:ident),+))? $({ $named:ident })?, $value:ty;)+
        }
        $(+ other($form:ident) { $($other:pat => $conversion:expr,)+ })?
    )+ @read($encoded:ident) { $($other_key:pat => $read:expr,)+ }) => {
        /// A record of any state machine.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Record {
            $($($also($also_module::Record),)+)?
            $($(#[$doc])* $machine($module::Record),)+
        }

        impl Record {
            /// Decodes the value of `key`, or returns the key's tombstone if there is no value. Returns `None` if the key
            /// belongs to no state machine of this table, or if its value is missing and it has no tombstone.
            pub fn read<E: Encoded>(key: Key, $encoded: Option<E>) -> Result<Option<Self>, E::Error> {
                Ok(match key {
                    $($(Key::$key $(($($field),+))? $({ $named })? => {
                        let value = $crate::stored::table::read_value($encoded)?;
                        let Some(value) = $crate::stored::table::Holder::<$value>::new(value) else { return Ok(None) };
                        Some(Self::$machine($module::Record::$variant { $($($field,)+)? $($named,)? value }))
                    })+)+
                    $($other_key => $read,)+
                })
            }
        }

        impl Stored for Record {
            fn convert<F: Form>(&self, form: F) -> F::Output {
                match self {
                    $($(Self::$also(record) => record.convert(form),)+)?
                    $(Self::$machine(record) => record.convert(form),)+
                }
            }
        }

        $(impl Stored for $module::Record {
            fn convert<F: Form>(&self, form: F) -> F::Output {
                match self {
                    $(Self::$variant { $($($field,)+)? $($named,)? value } => {
                        let key = Key::$key $(($($field.clone()),+))? $({ $named: $named.clone() })?;
                        form.change(&key, $crate::stored::table::Holder::<$value>::get(value))
                    })+
                    $($($other => {
                        let $form = form;
                        $conversion
                    })+)?
                }
            }
        })+
    };
}

pub fn read_value<T: Versioned, E: Encoded>(encoded: Option<E>) -> Result<Option<T>, E::Error> {
    encoded.map(versions::read).transpose()
}

/// The type of a record's `value` field, which holds a `T` unless the record is a tombstone.
pub trait Holder<T>: Sized {
    /// Returns `None` if the value is missing and the record has no tombstone.
    fn new(value: Option<T>) -> Option<Self>;

    fn get(&self) -> Option<&T>;
}

impl<T> Holder<T> for T {
    fn new(value: Option<T>) -> Option<Self> {
        value
    }

    fn get(&self) -> Option<&T> {
        Some(self)
    }
}

impl<T> Holder<T> for Option<T> {
    fn new(value: Option<T>) -> Option<Self> {
        Some(value)
    }

    fn get(&self) -> Option<&T> {
        self.as_ref()
    }
}

impl<T> Holder<T> for Option<Arc<T>> {
    fn new(value: Option<T>) -> Option<Self> {
        Some(value.map(Arc::new))
    }

    fn get(&self) -> Option<&T> {
        self.as_deref()
    }
}
