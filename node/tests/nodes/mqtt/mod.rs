//! MQTT over real sockets: the behaviour of one node and of three, as clients see it.
//!
//! | module | about |
//! |---|---|
//! | [`publish`] | from any node to any node, at every QoS and version |
//! | [`order`] | packets of one connection that take different ways |
//! | [`retained`] | retained messages: written, read, deleted |
//! | [`keeps`] | keep rules: messages without retain become values |
//! | [`kept_values`] | the values of a former keep rule, and copies that follow their originals |
//! | [`roots`] | topics of clients that begin with `$` |
//! | [`subscriptions`] | options, identifiers, overlaps, the end of a subscription |
//! | [`promise`] | the state at one revision R, then every change: under load, with overlaps, with slow readers |
//! | [`resume`] | `since`, `marker`, `consistency`, expired snapshots |
//! | [`conditions`] | `if-*`, timestamps, annotations |
//! | [`timestamps`] | equal, missing and wrong times of devices |
//! | [`unreported`] | refused messages of MQTT 3.1.1 |
//! | [`control`] | names with `banyan-`; properties that subscribers never receive |
//! | [`transactions`] | `$db/txn`, `banyan-write-id` |
//! | [`views`] | `$view/…` |
//! | [`where_property`] | subscriptions with a condition |
//! | [`expiry`] | Message Expiry Interval |
//! | [`lifecycle`] | how connections end |
//! | [`quorum`] | what is served without a quorum |
//! | [`slow`] | slow subscribers |
//! | [`slow_disk`] | reads that wait for the disk |
//! | [`memory`] | bounded memory with many retained topics |
//! | [`independent`] | an independent client library |

mod conditions;
mod control;
mod expiry;
mod independent;
mod keeps;
mod kept_values;
mod lifecycle;
mod memory;
mod order;
mod promise;
mod publish;
mod quorum;
mod resume;
mod retained;
mod roots;
mod sequence;
mod slow;
mod slow_disk;
mod subscriptions;
mod timestamps;
mod transactions;
mod unreported;
mod views;
mod where_property;
