//! Compiles the regular expressions of clients' conditions: one at a time, once for each text, and in bounded memory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::party::PartyMember;
use banyan_document::{Condition, SyntaxError};
use banyan_runtime::blocking;
use parking_lot::Mutex;

use crate::FairSemaphore;

/// Memory of all compiled conditions, bytes. One takes up to 2 MiB.
const BYTES_MAX: usize = 64 * 1024 * 1024;
/// Up to this size, conditions that no client uses are kept for the next request, bytes.
const UNUSED_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Longest wait for a permit. Ordinary expressions compile in less than a millisecond.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// The conditions with regular expressions that clients of this node use.
pub struct Conditions {
    semaphore: FairSemaphore,
    compiled: Arc<Mutex<Compiled>>,
}

#[derive(Default)]
struct Compiled {
    by_text: BTreeMap<String, Condition>,
    bytes: usize,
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
            compiled: Arc::default(),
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
        let known = || self.compiled.lock().by_text.get(text).cloned();
        if let Some(condition) = known() {
            return Ok(condition);
        }
        let permit = tokio::time::timeout(WAIT_MAX, self.semaphore.take(client)).await;
        let permit = permit.map_err(|_| ConditionError::Busy)?;
        if let Some(condition) = known() {
            return Ok(condition);
        }
        let (text, compiled) = (text.to_owned(), Arc::clone(&self.compiled));
        blocking::run(move || {
            // Held by the thread, which continues if the client disconnects.
            let _permit = permit;
            let condition = Condition::parse_of_query(&text).map_err(ConditionError::Invalid)?;
            compiled.lock().insert(text, condition)
        })
        .await
    }
}

impl Compiled {
    fn insert(&mut self, text: String, condition: Condition) -> Result<Condition, ConditionError> {
        if self.bytes > UNUSED_BYTES_MAX {
            self.by_text.retain(|_, condition| condition.has_clones());
            self.bytes = self.by_text.values().map(Condition::bytes).sum();
        }
        if self.bytes + condition.bytes() > BYTES_MAX {
            return Err(ConditionError::Busy);
        }
        self.bytes += condition.bytes();
        self.by_text.insert(text, condition.clone());
        Ok(condition)
    }
}
