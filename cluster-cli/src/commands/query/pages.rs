//! Reads all pages of a query as one result.

use std::collections::BTreeSet;

use banyan_api::list::{LIMIT_DEFAULT, LIMIT_MAX};
use banyan_api::object::{DOUBTS_MAX, ObjectPage};

use crate::client::{Call, Client};
use crate::commands::history::fail_if_partial;
use crate::commands::list::page_limit;
use crate::error::CliError;
use crate::output::counted;

/// The whole result of a query.
pub(super) struct Matches {
    pub(super) result: ObjectPage,
    /// Whether objects have changed their place in the order between two pages.
    have_moved: bool,
}

impl Matches {
    /// Reads up to `limit` objects, or all.
    pub(super) fn fetch(call: Call<'_>, limit: Option<u64>, client: &Client) -> Result<Self, CliError> {
        if has(&call, "order_by") || has(&call, "after") {
            return Self::in_order(call, limit.unwrap_or(u64::MAX), client);
        }
        Ok(Self {
            result: at_one_revision(call, limit, client)?,
            have_moved: false,
        })
    }

    /// An order has no cursor, so each page shows the current state.
    fn in_order(mut call: Call<'_>, limit: u64, client: &Client) -> Result<Self, CliError> {
        let is_from_start = !has(&call, "after");
        let mut page_max = LIMIT_MAX as u64;
        let mut next_page = |call: &mut Call<'_>, remaining: u64| loop {
            let size = remaining.min(page_max);
            replace(call, "limit", Some(size.to_string()));
            match client.fetch::<ObjectPage>(call) {
                // The page may exceed the size of a result.
                Err(CliError::Failed(_)) if size > LIMIT_DEFAULT as u64 => page_max = LIMIT_DEFAULT as u64,
                page => break page,
            }
        };
        let mut result = next_page(&mut call, limit)?;
        let mut seen = BTreeSet::from_iter(result.items.iter().map(|item| item.topic.clone()));
        let (mut has_changed, mut have_moved) = (false, false);
        while let remaining @ 1.. = limit.saturating_sub(result.items.len() as u64)
            && result.after.is_some()
        {
            replace(&mut call, "after", result.after.take());
            let page = next_page(&mut call, remaining)?;
            has_changed |= page.revision != result.revision;
            result.after = page.after;
            for item in page.items {
                match seen.insert(item.topic.clone()) {
                    true => result.items.push(item),
                    false => have_moved = true,
                }
            }
        }
        let is_whole = is_from_start && result.after.is_none();
        have_moved |= has_changed && is_whole && result.count != Some(result.items.len() as u64);
        Ok(Self { result, have_moved })
    }

    /// Fails if the result may lack objects. Call it after using the others.
    pub(super) fn fail_unless_exact(&self) -> Result<(), CliError> {
        fail_if_partial(self.result.partial)?;
        if self.result.too_large > 0 {
            let objects = counted(self.result.too_large, "object");
            return Err(CliError::Failed(format!(
                "the result is not exact: the query needs too much of {objects}; select fewer paths, or use a filter with more levels"
            )));
        }
        if self.have_moved {
            let text =
                "the result is not exact: objects have changed between its pages; lower --limit, or omit --order-by";
            return Err(CliError::Failed(text.to_owned()));
        }
        Ok(())
    }
}

fn at_one_revision(mut call: Call<'_>, limit: Option<u64>, client: &Client) -> Result<ObjectPage, CliError> {
    replace(&mut call, "limit", limit.map(page_limit));
    let mut whole: ObjectPage = client.fetch(&call)?;
    while let remaining @ 1.. = limit.unwrap_or(u64::MAX).saturating_sub(whole.items.len() as u64)
        && whole.next.is_some()
    {
        replace(&mut call, "cursor", whole.next.take());
        replace(&mut call, "limit", Some(page_limit(remaining)));
        let page: ObjectPage = client.fetch(&call)?;
        whole.items.extend(page.items);
        whole.doubts.extend(page.doubts);
        whole.doubts.truncate(DOUBTS_MAX);
        whole.next = page.next;
        whole.mismatched += page.mismatched;
        whole.too_large += page.too_large;
    }
    Ok(whole)
}

fn has(call: &Call<'_>, parameter: &str) -> bool {
    call.query
        .iter()
        .any(|(name, value)| *name == parameter && value.is_some())
}

fn replace(call: &mut Call<'_>, parameter: &'static str, value: Option<String>) {
    call.query.retain(|(name, _)| *name != parameter);
    call.query.push((parameter, value));
}
