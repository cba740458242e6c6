//! `banyanctl children`: the next level below a topic.

use banyan_api::children::{Child, ChildrenPage};
use clap::Args;

use super::ReadOptions;
use super::history::{AsOf, fail_if_partial};
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, shorten};

/// Maximum characters of a payload in a table.
const VALUE_CHARACTERS: usize = 80;

/// Arguments of `children`.
#[derive(Debug, Args)]
pub(crate) struct Children {
    /// The topic; default: the root of all topics
    topic: Option<String>,
    /// Start at the child with this name
    #[arg(long, value_name = "NAME")]
    start: Option<String>,
    #[command(flatten)]
    pub(super) moment: AsOf,
    #[command(flatten)]
    read: ReadOptions,
}

impl Children {
    /// Reads all pages at one revision and prints them as one list.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let mut whole: ChildrenPage = client.fetch(&self.call(vec![
            ("start", self.start.clone()),
            ("consistency", self.read.consistency.clone()),
            self.moment.parameter(),
        ]))?;
        while let Some(cursor) = whole.next.take() {
            let page: ChildrenPage = client.fetch(&self.call(vec![("cursor", Some(cursor))]))?;
            whole.items.extend(page.items);
            whole.next = page.next;
        }
        print(&whole, output)?;
        fail_if_partial(whole.partial)
    }

    fn call(&self, mut query: Vec<(&'static str, Option<String>)>) -> Call<'static> {
        query.push(("topic", self.topic.clone()));
        Call {
            path: "/v1/children",
            query,
            ..Call::default()
        }
    }
}

fn print(page: &ChildrenPage, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(page);
    }
    let row = |child: &Child| {
        let more = if child.beneath_is_partial { "+" } else { "" };
        let value = child.record.as_ref().map(|record| record.payload.text());
        [
            child.name.clone(),
            format!("{}{more}", child.beneath),
            value.map_or_else(|| "-".to_owned(), |value| shorten(&value, VALUE_CHARACTERS)),
        ]
    };
    output.table(["NAME", "BENEATH", "VALUE"], page.items.iter().map(row).collect())
}

#[cfg(test)]
mod tests {
    use banyan_api::record::{Payload, Record};

    use super::*;
    use crate::output::{Format, printed};

    #[test]
    fn children_with_and_without_values() {
        let child = |name: &str, beneath, value: Option<&str>| Child {
            name: name.to_owned(),
            topic: format!("a/{name}"),
            record: value.map(|value| Record {
                payload: Payload::of(value.as_bytes(), None),
                ..Record::default()
            }),
            beneath,
            beneath_is_partial: beneath == 1_000,
        };
        let page = ChildrenPage {
            items: vec![child("b", 1_000, None), child("c", 0, Some("21.5"))],
            ..ChildrenPage::default()
        };
        assert_eq!(
            printed(Format::Table, |output| print(&page, output)),
            "NAME  BENEATH  VALUE\nb     1000+    -\nc     0        21.5\n"
        );
    }
}
