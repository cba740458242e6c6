//! The definitions of sinks below [`DROPS_MARKS`](crate::feature::DROPS_MARKS), where settings do not decide alone.
//!
//! | at feature level 7 | becomes |
//! |---|---|
//! | the mark of version 0.4: in the row, or as the member `meaning`, which overrides the row | `sslmode=verify-full` for `require` and `verify-ca` |
//! | the `route` of a plain webhook, in the definition or only in the report | the `route` of the definition; `direct` if there was none |
//! | the `route` of a webhook with TLS | nothing: the environment decides |
//!
//! The entry that raises the level stores the result, so these bytes are part of the replicated format. Until that entry, nodes convert
//! each definition that they read.

use bytes::Bytes;

use super::Sink;
use crate::json::Json;

/// The parameters of a PostgreSQL URL that verified everything in version 0.4, and verify less since.
const WEAKENED: [&str; 3] = ["sslmode=require", "sslmode=verify-ca", "ssl=true"];

impl Sink {
    /// Its definition without marks. A definition that has none already, or is unreadable, stays as it is.
    #[must_use]
    pub fn unmarked_definition(&self) -> Bytes {
        self.converted().unwrap_or_else(|| self.definition.clone())
    }

    fn converted(&self) -> Option<Bytes> {
        let definition = Json::parse(&self.definition)?;
        let to = definition.text_at(&["settings", "to"])?;
        let to = to.strip_prefix('"')?.strip_suffix('"')?;
        let mut patch = Vec::new();
        for mark in ["meaning", "was_run_by_0_5"] {
            if definition.text_at(&[mark]).is_some() {
                patch.push(format!(r#""{mark}":null"#));
            }
        }
        let is_of_0_4 = match definition.text_at(&["meaning"]) {
            Some(meaning) => meaning == r#""0.4""#,
            None => self.is_of_0_4 && definition.text_at(&["was_run_by_0_5"]) != Some("true"),
        };
        if is_of_0_4 && let Some(to) = with_full_verification(to) {
            patch.push(format!(r#""settings":{{"to":"{to}"}}"#));
        }
        let is_plain = to.get(..7).is_some_and(|start| start.eq_ignore_ascii_case("http://"));
        match (is_plain, definition.text_at(&["route"])) {
            (true, None) if self.reports_proxy() => patch.push(r#""route":"proxy""#.to_owned()),
            (true, None) => patch.push(r#""route":"direct""#.to_owned()),
            (false, Some(_)) => patch.push(r#""route":null"#.to_owned()),
            (true, Some(_)) | (false, None) => {}
        }
        if patch.is_empty() {
            return None;
        }
        let patch = format!("{{{}}}", patch.join(","));
        Some(definition.merged(&Json::parse(patch.as_bytes())?).into())
    }

    /// A report about an earlier revision may be about another URL.
    fn reports_proxy(&self) -> bool {
        Json::parse(&self.report).is_some_and(|report| {
            report.text_at(&["revision"]) == Some(self.revision.to_string().as_str())
                && report.text_at(&["progress", "route"]) == Some(r#""proxy""#)
        })
    }
}

/// The PostgreSQL `url` with `sslmode=verify-full` in place of a mode that demands TLS and verifies less; `None` if it has no such mode.
#[must_use]
pub fn with_full_verification(url: &str) -> Option<String> {
    let (address, query) = url.split_once('?').filter(|_| url.starts_with("postgres"))?;
    let parameters = query.split('&').map(|parameter| match WEAKENED.contains(&parameter) {
        true => "sslmode=verify-full",
        false => parameter,
    });
    let verifying = format!("{address}?{}", Vec::from_iter(parameters).join("&"));
    (verifying != url).then_some(verifying)
}
