//! Who may do what: rules, and the decisions that follow from them.
//!
//! ```text
//! allow read plant/#                 read: GET, lists, feeds, subscriptions
//! allow read,join orders/#           join: shared subscriptions
//! allow write plant/%u/#             write: short for put,delete,event
//! deny put,delete plant/+/limits     put: PUT, PUBLISH with retain; delete: DELETE, empty PUBLISH with retain
//! allow monitor                      rights over the cluster take no topic
//! ```
//!
//! | module | responsibility |
//! |---|---|
//! | `rule` | one rule and its text |
//! | [`warnings`] | valid definitions that do not do what they seem to do |
//! | `pattern` | filters with placeholders for the name of the user and the like |
//! | `overlap` | what two filters have in common |
//! | `rights` | the rules of a client, by which [`crate::authorize`] decides |
//! | `credential`, `account` | who a client is; users, roles, tokens and issuers |
//! | `tenant` | the suspension and the last removal of a tenant |
//! | `directory` | all of them, and the rights that follow |
//! | `changes` | the clients whose rights a change concerns |
//! | `limits` | the sessions and rates that roles permit |
//! | `former_rules` | the meaning of rules below feature level 8 |
//! | `fields` | their encoding, in commands as in rows |
//!
//! A `deny` that matches refuses; otherwise an `allow` that matches permits; otherwise the answer is no. The order of rules
//! has no meaning. No rule can deny to read, so the right to read is a set of filters, and what a client may read of a
//! filter is again a set of filters. Whatever reads is given these at the start: no path decides message by message, and
//! none can forget to.

mod account;
mod changes;
mod credential;
mod directory;
mod fields;
pub(crate) mod former_rules;
mod limits;
mod login_routing;
mod overlap;
mod pattern;
mod rights;
mod rule;
mod tenant;
pub mod warnings;

pub use account::{
    Bounds, COMMON_NAME, ClaimPaths, Issuer, LoginService, Mode, Role, Tenancy, Token, User, is_imported_hash,
    password_series,
};
pub use changes::{AccountHash, RightsChanges};
pub use credential::{ANONYMOUS, Claims, Credential, NAME_BYTES_MAX, USER_NAME_BYTES_MAX, is_name, is_user_name};
pub use directory::{ADMIN, Directory, EVERYONE};
pub use former_rules::with_doubled_marks;
pub use limits::Limits;
pub use login_routing::LoginRouting;
pub use overlap::{are_covered, is_covered, meet};
pub use pattern::{FilterPattern, LITERAL, Placeholder, Subject};
pub use rights::{Rights, RuleSet, deciding_rule};
pub use rule::{Action, Actions, ClusterRight, ClusterRights, Effect, Rule, RuleError};
pub use tenant::Tenant;
