//! The records of the bank test: tellers move amounts between accounts by transactions, and read all balances.

use super::Time;

/// Number of accounts.
pub const ACCOUNTS: usize = 100;

/// The balance with which each account opens.
pub const OPENING_BALANCE: i64 = 1_000;

/// A transfer whose transaction has succeeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transfer {
    /// Time of the answer.
    pub at: Time,
    /// The revision in the answer.
    pub revision: u64,
    /// The account that pays.
    pub from: usize,
    /// The account that receives.
    pub to: usize,
    /// The amount.
    pub amount: i64,
}

/// A linearizable read of all accounts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Audit {
    /// Time of the request.
    pub invoked_at: Time,
    /// The revision in the answer.
    pub revision: u64,
    /// The balances, by account.
    pub balances: Vec<i64>,
}
