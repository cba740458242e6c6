//! `history erase`.

use banyan_api::past::SettingChanged;
use ureq::http::Method;

use crate::ask;
use crate::client::{Call, Client, Retrying};
use crate::error::CliError;
use crate::output::{Output, printable};

pub(super) fn run(filter: &str, yes: bool, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let shown = printable(filter);
    if !yes {
        let question = format!("This erases all earlier values of {shown} for good. Type yes to continue:");
        ask::to_confirm(&question, "yes")?;
    }
    let erased: SettingChanged = Retrying::new(client).fetch(&Call {
        method: Method::DELETE,
        query: vec![("filter", Some(filter.to_owned()))],
        ..Call::get("/v1/history")
    })?;
    if output.is_json() {
        return output.json(&erased);
    }
    output.line(&format!(
        "earlier values of {shown} erased at revision {}",
        erased.revision
    ))
}
