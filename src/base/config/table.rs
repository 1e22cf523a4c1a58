//! The `config_table!` macro. From a table of settings it generates a struct with one typed field per key, the
//! defaults, the key definitions, and conversions between text and fields.

use std::collections::BTreeSet;

use super::key::{Kind, list_elements};

/// A type that a setting's field can have.
pub(super) trait Value: Sized {
    const KIND: Kind;
    /// Parses text that [`Key::check`](super::Key::check) has accepted.
    fn read(text: &str) -> Option<Self>;
    /// The value of a key that has no default.
    fn unset() -> Option<Self> {
        None
    }
    /// Formats the value as Kafka does. Returns `None` if it is not set.
    fn write(&self) -> Option<String>;
}

macro_rules! numbers {
    ($($ty:ty => $kind:ident),+ $(,)?) => {$(
        impl Value for $ty {
            const KIND: Kind = Kind::$kind;
            fn read(text: &str) -> Option<Self> {
                text.trim().parse().ok()
            }
            fn write(&self) -> Option<String> {
                Some(self.to_string())
            }
        }
    )+};
}

numbers!(i16 => Short, i32 => Int, i64 => Long);

impl Value for f64 {
    const KIND: Kind = Kind::Double;
    fn read(text: &str) -> Option<Self> {
        text.trim().parse().ok()
    }
    fn write(&self) -> Option<String> {
        // Java prints 1.0, not 1. No setting needs Java's scientific notation for very large or small numbers.
        Some(format!("{self:?}"))
    }
}

impl Value for bool {
    const KIND: Kind = Kind::Boolean;
    fn read(text: &str) -> Option<Self> {
        Some(text.trim().eq_ignore_ascii_case("true"))
    }
    fn write(&self) -> Option<String> {
        Some(self.to_string())
    }
}

impl Value for String {
    const KIND: Kind = Kind::String;
    fn read(text: &str) -> Option<Self> {
        Some(text.trim().to_owned())
    }
    fn write(&self) -> Option<String> {
        Some(self.clone())
    }
}

/// The value of a setting that names a Java class in Kafka. Here it selects a built-in implementation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassName(pub String);

impl Value for ClassName {
    const KIND: Kind = Kind::Class;
    fn read(text: &str) -> Option<Self> {
        Some(Self(text.trim().to_owned()))
    }
    fn write(&self) -> Option<String> {
        Some(self.0.clone())
    }
}

impl<T: Value> Value for Vec<T> {
    const KIND: Kind = Kind::List;
    fn read(text: &str) -> Option<Self> {
        let mut seen = BTreeSet::new();
        list_elements(text).filter(|element| seen.insert(*element)).map(T::read).collect()
    }
    fn write(&self) -> Option<String> {
        let elements: Vec<String> = self.iter().filter_map(T::write).collect();
        Some(elements.join(","))
    }
}

/// The enum of an enumerated setting.
pub(super) trait Choice: Sized {
    /// Parses trimmed text that [`Key::check`](super::Key::check) has accepted. That check decides whether case matters.
    fn parse(text: &str) -> Option<Self>;
}

/// A value that has several spellings. As in Kafka, `DescribeConfigs` reports the one that was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spelled<T> {
    value: T,
    text: String,
}

impl<T: Copy> Spelled<T> {
    /// The parsed value.
    #[must_use]
    pub fn value(&self) -> T {
        self.value
    }

    /// The value as it was set.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }
}

impl<T: Choice> Value for Spelled<T> {
    const KIND: Kind = Kind::String;
    fn read(text: &str) -> Option<Self> {
        let text = text.trim();
        Some(Self { value: T::parse(text)?, text: text.to_owned() })
    }
    fn write(&self) -> Option<String> {
        Some(self.text.clone())
    }
}

/// Generates the enums of enumerated settings from variants of the form `Variant = "name",`. A row of a table has the
/// enum as its type, and the enum's `NAMES` in its bounds.
macro_rules! choices {
    ($(
        $(#[$attribute:meta])*
        pub enum $choice:ident { $($(#[$variant_attribute:meta])* $variant:ident = $name:literal,)+ }
    )+) => {$(
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        $(#[$attribute])*
        pub enum $choice {
            $($(#[$variant_attribute])* $variant,)+
        }

        impl $choice {
            /// The names of all values, in the order in which error messages list them.
            pub const NAMES: &[&str] = &[$($name),+];

            /// The value's name in a setting.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }
        }

        impl $crate::config::table::Choice for $choice {
            fn parse(text: &str) -> Option<Self> {
                [$(Self::$variant),+].into_iter().find(|choice| choice.name().eq_ignore_ascii_case(text))
            }
        }

        impl $crate::config::table::Value for $choice {
            const KIND: $crate::config::Kind = $crate::config::Kind::String;
            fn read(text: &str) -> Option<Self> {
                $crate::config::table::Choice::parse(text.trim())
            }
            fn write(&self) -> Option<String> {
                Some(self.name().to_owned())
            }
        }
    )+};
}
pub(super) use choices;

impl<T: Value> Value for Option<T> {
    const KIND: Kind = T::KIND;
    fn read(text: &str) -> Option<Self> {
        T::read(text).map(Some)
    }
    fn unset() -> Option<Self> {
        Some(None)
    }
    fn write(&self) -> Option<String> {
        self.as_ref().and_then(T::write)
    }
}

/// Generates a configuration struct from rows of the form `field: type = "name", default, bounds, dynamic;`.
///
/// - `unset` as the default means that there is none.
/// - `fixed` in place of `dynamic` means that a change requires a restart.
/// - An optional `like "broker.key"` names the broker setting that supplies the default.
/// - An optional `, internal` hides the key from `DescribeConfigs` unless it is set.
///
/// `rows NAME and KEY` appends a key that has no field.
macro_rules! config_table {
    (
        $(#[$struct_doc:meta])*
        pub struct $table:ident, rows $rows:ident $(and $fieldless:ident)* $(, also $also:ident: $also_type:ty)* {
            $(
                $(#[doc = $doc:literal])+
                $field:ident: $ty:ty = $name:literal, $default:tt, $bounds:expr, $update:ident
                    $(like $synonym:literal)? $(, $internal:ident)?;
            )+
        }
    ) => {
        $(#[$struct_doc])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $table {
            $($(#[doc = $doc])+ pub $field: $ty,)+
            $(pub(super) $also: $also_type,)*
        }

        /// The key definitions, in field order.
        pub const $rows: &[$crate::config::Key] = &[
            $($crate::config::Key {
                name: $name,
                kind: <$ty as $crate::config::table::Value>::KIND,
                default: $crate::config::table::config_table!(@default $default),
                bounds: $bounds,
                is_dynamic: $crate::config::table::config_table!(@$update),
                is_per_broker: false,
                is_internal: $crate::config::table::config_table!(@internal $($internal)?),
                synonym: $crate::config::table::config_table!(@synonym $($synonym)?),
                doc: concat!($($doc),+),
            },)+
            $($fieldless,)*
        ];

        impl Default for $table {
            fn default() -> Self {
                // Parse the defaults only once, because every heartbeat and every batch starts from them.
                static DEFAULTS: std::sync::LazyLock<$table> = std::sync::LazyLock::new(|| $table {
                    $($field: $crate::config::table::config_table!(@value $default, $ty),)+
                    $($also: <$also_type>::default(),)*
                });
                DEFAULTS.clone()
            }
        }

        impl $table {
            /// Looks up the definition of a key.
            #[must_use]
            pub fn key(name: &str) -> Option<&'static $crate::config::Key> {
                $rows.iter().find(|key| key.name == name)
            }

            /// The value of a key as text. Returns `None` for a key without a field and `Some(None)` for an unset one.
            #[must_use]
            pub fn text(&self, name: &str) -> Option<Option<String>> {
                match name {
                    $($name => Some($crate::config::table::Value::write(&self.$field)),)+
                    _ => None,
                }
            }

            /// Validates and parses `value` into the key's field. Returns `None` for an unknown key.
            pub(super) fn assign(&mut self, name: &str, value: &str) -> Option<Result<(), $crate::config::ConfigError>> {
                let key = Self::key(name)?;
                if let Err(error) = key.check(value) {
                    return Some(Err(error));
                }
                match name {
                    $($name => {
                        if let Some(read) = <$ty as $crate::config::table::Value>::read(value) {
                            self.$field = read;
                        }
                    })+
                    _ => return None,
                }
                Some(Ok(()))
            }
        }
    };
    (@dynamic) => { true };
    (@fixed) => { false };
    (@internal) => { false };
    (@internal internal) => { true };
    (@synonym) => { None };
    (@synonym $synonym:literal) => { Some($synonym) };
    (@default unset) => { None };
    (@default $default:literal) => { Some($default) };
    (@value unset, $ty:ty) => {
        <$ty as $crate::config::table::Value>::unset().expect("a key without a default has an `Option` type")
    };
    (@value $default:literal, $ty:ty) => {
        <$ty as $crate::config::table::Value>::read($default).expect("tests check that every default parses")
    };
}
pub(super) use config_table;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_formatted_as_in_kafka() {
        assert_eq!(0.5f64.write().as_deref(), Some("0.5"));
        assert_eq!(1f64.write().as_deref(), Some("1.0"));
        assert_eq!(true.write().as_deref(), Some("true"));
        assert_eq!(Vec::<String>::read(" a , b,a").unwrap().write().as_deref(), Some("a,b"));
        assert_eq!(Option::<i64>::read(" 77 ").unwrap().write().as_deref(), Some("77"));
        assert_eq!(None::<i64>.write(), None);
    }
}
