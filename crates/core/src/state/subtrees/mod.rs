//! Defaults, quotas and keep rules: the definitions that apply to the writes in a subtree.

mod defaults;
mod keeps;
mod quotas;

pub use self::keeps::Keeps;
pub(super) use self::quotas::Planned;
