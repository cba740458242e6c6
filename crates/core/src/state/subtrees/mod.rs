//! Defaults, quotas and keep rules: the definitions that apply to the writes in a subtree.

pub(super) mod defaults;
pub(super) mod keeps;
pub(super) mod quotas;

pub use self::defaults::DefaultsByTopic;
pub use self::keeps::Keeps;
pub(super) use self::quotas::Planned;
pub use self::quotas::Quotas;
