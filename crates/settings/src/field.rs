//! Types of the fields of [`Settings`](crate::Settings) that hold the value of one key.

use banyan_core::feature::FeatureLevel;

use crate::LogFormat;
use crate::keys::Key;
use crate::value::Values;

/// Creates a field from the value of its key, or from the default.
pub(crate) trait Field {
    /// The greatest number that the field can hold. `keys` compares it with the range of the key at compile time.
    const NUMBER_MAX: u64 = 0;

    /// `values` have been checked against the kind of `key`.
    fn read(values: &Values, key: &Key) -> Self;
}

macro_rules! numbers {
    ($($type:ty),+) => {$(
        impl Field for $type {
            const NUMBER_MAX: u64 = <$type>::MAX as u64;

            fn read(values: &Values, key: &Key) -> Self {
                values.number(key).unwrap_or_default() as $type
            }
        }
    )+};
}

numbers!(u16, u32, u64, usize);

impl Field for Option<usize> {
    const NUMBER_MAX: u64 = usize::NUMBER_MAX;

    fn read(values: &Values, key: &Key) -> Self {
        values.number(key).map(|number| number as usize)
    }
}

impl Field for Option<u64> {
    const NUMBER_MAX: u64 = u64::MAX;

    fn read(values: &Values, key: &Key) -> Self {
        values.number(key)
    }
}

impl Field for FeatureLevel {
    const NUMBER_MAX: u64 = u16::MAX as u64;

    fn read(values: &Values, key: &Key) -> Self {
        Self::new(u16::read(values, key)).unwrap_or_default()
    }
}

impl Field for bool {
    fn read(values: &Values, key: &Key) -> Self {
        values.switch(key)
    }
}

impl Field for Option<String> {
    fn read(values: &Values, key: &Key) -> Self {
        values.text(key).map(str::to_owned)
    }
}

/// For keys with a default.
impl Field for String {
    fn read(values: &Values, key: &Key) -> Self {
        values.text(key).unwrap_or_default().to_owned()
    }
}

impl Field for LogFormat {
    fn read(values: &Values, key: &Key) -> Self {
        match values.text(key) {
            Some("json") => Self::Json,
            _ => Self::Text,
        }
    }
}
