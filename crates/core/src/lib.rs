//! The deterministic core of Banyan: everything all nodes must agree on.
//!
//! Nothing here is asynchronous, reads a clock, draws a random number or accesses a file or a socket: the same inputs
//! give the same outputs on every node and in the simulator. The crate boundary enforces this: code cannot call crates
//! that are not in `Cargo.toml`.
//!
//! | module | responsibility |
//! |---|---|
//! | [`limits`] | every limit, with its unit, checked against each other |
//! | [`topic`] | topic names and filters, parsed once; matching; the filter trie |
//! | [`metadata`] | content type, user properties and other metadata of a payload, in one canonical encoding |
//! | [`control`] | the user properties that have a meaning, and the names that belong to clients |
//! | [`spelling`] | names that were meant to be another one |
//! | [`json`] | JSON payloads: exact comparison and merge patches |
//! | [`keyspace`] | key kinds and stored formats, one file each; reading by filter, prefix and range |
//! | [`store`] | the ordered map that holds the state, its in-memory version, and the layer of uncommitted changes |
//! | [`command`] | replicated commands and their encoding |
//! | [`state`] | `apply`, and the queries |
//! | [`sync`] | revisions of documents, and the rules that choose their winner |
//! | [`security`] | rules about who may read and write what, and the decisions |
//! | [`keep`] | rules that turn messages into values |
//! | [`tenant`] | client identifiers and names of groups that belong to a tenant |
//! | [`party`] | the unit of fairness between clients |
//! | [`share`] | the part of a common limit that one party may take, and the party that gives way |
//! | [`publisher`] | the client and the user that have sent a message |
//! | [`feature`] | features that all members must support before any member uses them |
//! | [`planted`] | deliberate bugs that the simulator must find; none in a release |
//! | [`small_map`] | an ordered map that is small while it has few entries |
//! | [`counter`] | subtraction from counts, checked in tests and simulations |
//! | [`rate`] | a rate limit with a burst, on the clock of its caller |
//! | [`timestamp`] | timestamps as decimal numbers |
//! | [`position`] | the place of a message in the order of all changes |
//! | [`gap`] | revisions whose messages a session has missed |
//! | [`delivery_outcome`] | the numbers of messages that were delivered, given up or dropped |
//! | [`dead_letter`] | the owners and causes of the messages which sinks and groups have given up |
//! | [`cause`] | the causes for which a connection ends |
//! | [`wire`] | the fields of commands and rows as bytes |
//! | [`authorize`] | whether the rights of a client permit an operation |

pub mod authorize;
pub mod cause;
pub mod command;
pub mod control;
pub mod counter;
pub mod dead_letter;
pub mod delivery_outcome;
pub mod feature;
pub mod gap;
pub mod json;
pub mod keep;
pub mod keyspace;
pub mod limits;
pub mod metadata;
pub mod party;
pub mod planted;
pub mod position;
pub mod publisher;
pub mod rate;
pub mod security;
pub mod share;
pub mod small_map;
pub mod spelling;
pub mod state;
pub mod store;
pub mod sync;
pub mod tenant;
pub mod timestamp;
pub mod topic;
pub mod wire;
