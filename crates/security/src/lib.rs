//! Who the clients of this node are, and what they may do at present.
//!
//! Every client has an [`Access`]: whatever reads asks it for narrowed filters, and its writes are judged when they are
//! sealed into a batch. It follows the rules that this node has applied, so nothing has to be told when they change.
//!
//! | module | responsibility |
//! |---|---|
//! | `rules` | the rules that this node has applied, compiled |
//! | `access` | what one client may do |
//! | `credentials` | what clients show |
//! | `login` | from credentials to an access |
//! | `proof` | the result of a login, and whether it still holds |
//! | `password` | hashes of passwords, a few at a time |
//! | `rebinding` | the names under which browsers may reach an open node on loopback |
//! | [`recovery`] | a way in through the data directory |
//! | `refusals` | what was refused in the last hour |
//! | [`sign_in`] | tokens that a client gets in exchange for its credentials |
//! | `token` | tokens as text |
//! | `jwt` | JSON Web Tokens of other systems |
//! | `authorities` | certificates of CAs that are issuers |
//! | `uses` | which tokens are in use |
//! | `attempts` | limit for failed logins |
//! | `turns` | who may have a password checked next |
//! | `verdicts` | what passwords have turned out to be |
//! | [`certificates`] | a certificate authority, for `banyanctl cert` and the playground |

mod access;
mod attempts;
mod authorities;
pub mod certificates;
mod credentials;
mod jwt;
mod login;
mod password;
mod proof;
mod rebinding;
pub mod recovery;
mod refusals;
mod rules;
pub mod sign_in;
mod token;
mod turns;
mod uses;
mod verdicts;

pub use access::{Access, Ended, Readable, Refused, Standing};
pub use authorities::usable_authorities;
pub use credentials::Credentials;
pub use jwt::{is_jwt, usable_keys, verify as verify_jwt};
pub use login::{Guard, GuardSettings, Login, LoginError};
pub use password::{hash_now, hash_successor, hash_with_salt};
pub use rebinding::OwnNames;
pub use refusals::{Occurrence, Refusal, Refusals};
pub use rules::Rules;
pub use token::{TokenText, random_text};
pub use verdicts::VerdictCursor;
