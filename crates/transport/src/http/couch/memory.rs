//! Counts the memory of ids and selectors, which a request needs until its response or feed ends.

use banyan_budget::{Busy, PoolPermit, Reservation};

use super::error::Result;
use crate::http::access::Caller;
use crate::http::respond::problem::Failure;

/// Bytes that count until this is dropped.
#[expect(dead_code, reason = "the fields are only dropped")]
pub(super) enum Memory {
    Budget(Reservation),
    Reserve(PoolPermit),
}

impl Memory {
    /// For a request that is answered soon.
    pub(super) fn for_request(http: &Caller, bytes: usize) -> Result<Self> {
        let budgets = http.service.budgets();
        let Some(reservation) = budgets.parameters.try_reserve_urgently(bytes) else {
            // Clients that do not read their responses may hold it.
            budgets.output.note_refusal();
            return Self::from_reserve(http, bytes);
        };
        Ok(Self::Budget(reservation))
    }

    /// For a feed, which leaves a part of the budget to other requests.
    pub(super) fn for_feed(http: &Caller, bytes: usize) -> Result<Self> {
        match http.service.budgets().parameters.try_reserve(bytes) {
            Some(reservation) => Ok(Self::Budget(reservation)),
            None => Self::from_reserve(http, bytes),
        }
    }

    fn from_reserve(http: &Caller, bytes: usize) -> Result<Self> {
        let reserve = &http.service.budgets().parameters_reserve;
        let permit = reserve.try_take_many(&http.access, bytes);
        Ok(Self::Reserve(permit.ok_or_else(|| Failure::from(Busy))?))
    }
}
