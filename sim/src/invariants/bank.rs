//! Transactions are atomic, isolated and durable, and take effect once: every read of all accounts shows exactly the successful
//! transfers up to its revision. So the total never changes, and no read shows half a transfer.
//!
//! The check uses only the answers to clients. Tellers repeat each request with its key until it is answered.

use crate::history::{ACCOUNTS, Audit, Finished, Invariant, OPENING_BALANCE, Transfer, Violation};

/// The name of the check.
pub const ID: &str = "bank";

/// See the module.
#[derive(Debug)]
pub(super) struct Bank;

impl Invariant for Bank {
    fn id(&self) -> &'static str {
        ID
    }

    fn finish(&mut self, finished: &Finished<'_>) -> Result<(), Violation> {
        let history = finished.history;
        history.audits.iter().try_for_each(|audit| {
            check(audit, &history.transfers).map_err(|wrong| Violation {
                invariant: ID,
                at: audit.invoked_at,
                message: format!("the read at revision {} {wrong}", audit.revision),
            })
        })
    }
}

fn check(audit: &Audit, transfers: &[Transfer]) -> Result<(), String> {
    let mut balances = [OPENING_BALANCE; ACCOUNTS];
    for transfer in transfers {
        if transfer.revision <= audit.revision {
            balances[transfer.from] -= transfer.amount;
            balances[transfer.to] += transfer.amount;
        } else if transfer.at < audit.invoked_at {
            return Err(format!(
                "misses the transfer at {}, which was answered before",
                transfer.revision
            ));
        }
    }
    match (0..ACCOUNTS).find(|account| audit.balances.get(*account) != Some(&balances[*account])) {
        None => Ok(()),
        Some(account) => Err(format!(
            "shows a total of {}, and {:?} in account {account}, whose transfers leave {}",
            audit.balances.iter().sum::<i64>(),
            audit.balances.get(account),
            balances[account]
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_shows_a_transfer_once_and_whole_or_precedes_it() {
        let transfer = Transfer {
            at: 10,
            revision: 5,
            from: 0,
            to: 1,
            amount: 7,
        };
        for (case, invoked_at, revision, paid, received, is_right) in [
            ("after", 11, 5, 7, 7, true),
            ("concurrent", 9, 4, 0, 0, true),
            ("stale", 11, 4, 0, 0, false),
            ("half", 11, 5, 7, 0, false),
            ("twice", 11, 6, 14, 14, false),
            ("lost", 11, 6, 0, 0, false),
        ] {
            let mut balances = vec![OPENING_BALANCE; ACCOUNTS];
            balances[0] -= paid;
            balances[1] += received;
            let audit = Audit {
                invoked_at,
                revision,
                balances,
            };
            assert_eq!(check(&audit, &[transfer]).is_ok(), is_right, "{case}");
        }
    }
}
