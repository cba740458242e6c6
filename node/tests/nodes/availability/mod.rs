//! Clusters whose nodes are killed, drained, cut off or far apart.
//!
//! | module | about |
//! |---|---|
//! | [`distance`] | nodes with a long round trip |
//! | [`drain`] | a node that hands over its clients and the leadership |
//! | [`durability`] | acknowledged writes while nodes are killed |
//! | [`failover`] | the pause of writes after the leader is killed |
//! | [`firewalls`] | minorities that are cut off, and connections that are dropped in one direction |
//! | [`outdated`] | subscribers of a node that has lost its cluster |
//! | [`rolling_restart`] | clients while each node is drained and restarted |
//! | [`session_failover`] | persistent sessions while their nodes are killed |

mod distance;
mod drain;
mod durability;
mod failover;
mod firewalls;
mod outdated;
mod rolling_restart;
mod session_failover;
