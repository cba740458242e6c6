//! Compiles the regular expressions of clients' conditions: one at a time, once for each text, and in bounded memory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::party::{Party, PartyMember};
use banyan_document::{Condition, SyntaxError};
use banyan_runtime::blocking;
use parking_lot::Mutex;

use crate::{FairSemaphore, PermitPool, PoolPermit};

/// Memory of all compiled conditions before the [reserve](banyan_core::share), bytes. One takes up to 2 MiB.
const BYTES_MAX: usize = 64 * 1024 * 1024;
/// Up to this size, conditions that no client uses are kept for the next request, bytes.
const UNUSED_BYTES_MAX: u64 = 8 * 1024 * 1024;
/// Longest wait for a permit. Ordinary expressions compile in less than a millisecond.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// The conditions with regular expressions that clients of this node use.
pub struct Conditions {
    semaphore: FairSemaphore,
    compiled: Arc<Mutex<Compiled>>,
}

struct Compiled {
    /// Each condition counts for the party that has sent it first.
    by_text: BTreeMap<String, (Condition, PoolPermit)>,
    /// One permit for each byte.
    memory: PermitPool,
}

/// Why a condition was refused.
#[derive(Debug, thiserror::Error)]
pub enum ConditionError {
    /// The text is not a condition.
    #[error("column {}: {}", .0.column, .0.message)]
    Invalid(SyntaxError),
    /// The conditions of other clients take all time or memory.
    #[error("this node is busy with the regular expressions of other clients")]
    Busy,
}

impl Default for Conditions {
    fn default() -> Self {
        Self {
            semaphore: FairSemaphore::new(1),
            compiled: Arc::new(Mutex::new(Compiled::new(BYTES_MAX))),
        }
    }
}

impl Conditions {
    /// Parses `text` for `client`.
    ///
    /// # Errors
    /// See [`ConditionError`].
    pub async fn parse(&self, text: &str, client: &impl PartyMember) -> Result<Condition, ConditionError> {
        let condition = self.parse_of_query(text, client).await?;
        condition.for_records().map_err(ConditionError::Invalid)
    }

    /// The same for the condition of a query of objects.
    ///
    /// # Errors
    /// See [`ConditionError`].
    pub async fn parse_of_query(&self, text: &str, client: &impl PartyMember) -> Result<Condition, ConditionError> {
        if !Condition::may_compile(text) {
            return Condition::parse_of_query(text).map_err(ConditionError::Invalid);
        }
        let known = || {
            self.compiled
                .lock()
                .by_text
                .get(text)
                .map(|(condition, _)| condition.clone())
        };
        if let Some(condition) = known() {
            return Ok(condition);
        }
        let permit = tokio::time::timeout(WAIT_MAX, self.semaphore.take(client)).await;
        let permit = permit.map_err(|_| ConditionError::Busy)?;
        if let Some(condition) = known() {
            return Ok(condition);
        }
        let (text, party, compiled) = (text.to_owned(), client.party(), Arc::clone(&self.compiled));
        blocking::run(move || {
            // Held by the thread, which continues if the client disconnects.
            let _permit = permit;
            let condition = Condition::parse_of_query(&text).map_err(ConditionError::Invalid)?;
            compiled.lock().insert(text, condition, party)
        })
        .await
    }
}

impl Compiled {
    fn new(bytes_max: usize) -> Self {
        Self {
            by_text: BTreeMap::new(),
            memory: PermitPool::new(bytes_max),
        }
    }

    fn insert(&mut self, text: String, condition: Condition, party: Party) -> Result<Condition, ConditionError> {
        if self.memory.taken_count() > UNUSED_BYTES_MAX {
            self.by_text.retain(|_, (condition, _)| condition.has_clones());
        }
        let memory = self.memory.try_take_many(&party, condition.bytes());
        let memory = memory.ok_or(ConditionError::Busy)?;
        self.by_text.insert(text, (condition.clone(), memory));
        Ok(condition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_party_with_all_memory_leaves_some_to_others() {
        let condition = |number: u64| Condition::parse(&format!("match(topic, 'a.*') && $.n == {number}")).unwrap();
        let mut compiled = Compiled::new(16 * condition(100).bytes());
        let held = [1, 2].map(|party| {
            let conditions = (100 * party..).map(condition);
            let insert = |new: Condition| compiled.insert(new.as_str().to_owned(), new, Party::User(party)).ok();
            Vec::from_iter(conditions.map_while(insert))
        });
        assert_eq!(held.each_ref().map(Vec::len), [16, 4]);
    }
}
