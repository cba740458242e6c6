//! Authenticates the clients of this node, and authorizes their requests.
//!
//! Every client has an [`Access`]: whatever reads asks it for narrowed filters, and its writes are authorized when they are
//! sealed into a batch. It follows the rules that this node has applied, so nothing has to be told when they change.
//!
//! | module | responsibility |
//! |---|---|
//! | `rules` | the rules that this node has applied, compiled |
//! | `access` | what one client may do |
//! | `rates` | the rates that roles permit |
//! | `credentials` | the credentials that clients present |
//! | `login` | from credentials to an access |
//! | `diagnosis` | the true reason of a refused login |
//! | `proof` | the result of a login, and whether it still holds |
//! | `password` | checks of passwords, a few at a time |
//! | `password_hash`, `generated_password` | the slow hash, and the passwords that need none |
//! | `new_password` | the hash of a new password, and whether the user has had it before |
//! | `imported_hash`, `rehash` | the hashes of Mosquitto; the replacement of outdated hashes |
//! | `page`, `rebinding` | web pages that must prove a user; the names under which browsers may reach a node |
//! | [`recovery`] | a way in through the data directory |
//! | `refusals` | what was refused in the last hour |
//! | [`sign_in`] | tokens that a client gets in exchange for its credentials |
//! | `token` | tokens as text |
//! | `jwt` | JSON Web Tokens of other systems |
//! | [`login_service`] | passwords that the service of an issuer checks |
//! | `authorities` | certificates of CAs that are issuers |
//! | `client_validities` | the client certificates that expire first |
//! | `uses` | which tokens are in use |
//! | `attempts` | limit for failed logins |
//! | `keyed_semaphore` | limits the password checks of each address |
//! | `password_cache`, `password_file`, `password_key` | the results of password checks, their file, and its key |
//! | [`certificates`] | a certificate authority, for `banyanctl cert` and the playground |

mod access;
mod attempts;
mod authorities;
pub mod certificates;
mod client_validities;
mod credentials;
mod diagnosis;
mod generated_password;
mod imported_hash;
mod jwt;
mod keyed_semaphore;
mod login;
pub mod login_service;
mod new_password;
mod page;
mod password;
mod password_cache;
mod password_file;
mod password_hash;
mod password_key;
mod proof;
mod rates;
mod rebinding;
pub mod recovery;
mod refusals;
mod rehash;
mod rules;
pub mod sign_in;
mod token;
mod uses;

pub use access::{Access, Ended, Permissions, Readable, Refused};
pub use authorities::usable_authorities;
pub use credentials::{Credentials, JOB_USER_PREFIX, is_reserved_name};
pub use diagnosis::Diagnosis;
pub use generated_password::generate_password;
pub use imported_hash::is_usable_hash;
pub use jwt::{is_jwt, usable_keys, verify as verify_jwt};
pub use login::{Admitted, Authenticator, AuthenticatorSettings, Cluster, Login, LoginError};
pub use new_password::{NewPassword, Succession};
pub use page::{UnlistedName, UnlistedPage};
pub use password::Passwords;
pub use password_cache::{PasswordCache, PasswordCacheCursor};
pub use password_file::PasswordFile;
pub use password_hash::{hash_now, hash_with_salt};
pub use password_key::PasswordKey;
pub use rebinding::{OwnNames, is_from_browser};
pub use refusals::{Occurrence, Refusal, Refusals};
pub use rules::Rules;
pub use token::{TokenText, random_text};
