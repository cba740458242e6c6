//! Runs `cts.json` of <https://github.com/jsonpath-standard/jsonpath-compliance-test-suite>, which is not part of this repository:
//!
//! ```text
//! JSONPATH_CTS=/path/to/cts.json cargo test -p banyan-document --test documents -- --ignored --nocapture
//! ```
//!
//! `$[?EXPR]` runs as a condition on each child of the document, with `$` for `@`. Any other query runs as a path.
//! [`missing_feature`] classifies the valid cases without the parser under test.

use std::collections::BTreeMap;

use banyan_document::{Condition, SyntaxError, Value, number_in};

use crate::{document, select};

#[derive(serde::Deserialize)]
struct Suite {
    tests: Vec<Case>,
}

/// A case without any result has an invalid selector.
#[derive(serde::Deserialize)]
struct Case {
    name: String,
    selector: String,
    document: Option<Value>,
    result: Option<Vec<Value>>,
    /// Alternatives, where the order is unspecified.
    #[serde(default)]
    results: Vec<Vec<Value>>,
}

/// Cannot be translated, since `$` takes the place of `@`.
const TWO_ROOTS: &str = "skipped: `$` inside a filter";

#[test]
#[ignore = "needs the path of cts.json in JSONPATH_CTS"]
fn cases_pass_or_are_refused_for_a_named_reason() {
    let mut counts = BTreeMap::new();
    let path = std::env::var("JSONPATH_CTS").expect("set JSONPATH_CTS to the absolute path of cts.json");
    let suite: Suite = serde_json::from_slice(&std::fs::read(&path).expect(&path)).expect(&path);
    for case in suite.tests {
        let context = format!("{}: {}", case.name, case.selector);
        let expected: Vec<_> = case.result.into_iter().chain(case.results).collect();
        let departure = departure(&case.selector, case.document.as_ref());
        let actual = run(&case.selector, case.document.unwrap_or(Value::Null));
        let class = if expected.is_empty() {
            assert!(actual.is_err(), "{context}");
            "passed: invalid"
        } else if let Some(reason) = missing_feature(&case.selector) {
            assert!(actual.is_err() || reason == TWO_ROOTS, "{context}");
            reason
        } else if let Some(reason) = departure.filter(|_| actual.as_ref().is_ok_and(|found| !expected.contains(found)))
        {
            reason
        } else {
            assert!(
                expected.contains(actual.as_ref().expect(&context)),
                "{context}: {actual:?}"
            );
            filter_expression(&case.selector).map_or("passed: path", |_| "passed: condition")
        };
        *counts.entry(class).or_insert(0) += 1;
    }
    println!("{counts:#?}");
    // The suite grows, so these are lower bounds.
    for (class, least) in [
        ("passed: condition", 206),
        ("passed: invalid", 245),
        ("passed: path", 80),
    ] {
        assert!(counts.get(class) >= Some(&least), "{class}: {counts:#?}");
    }
}

fn run(selector: &str, root: Value) -> Result<Vec<Value>, SyntaxError> {
    let Some(expression) = filter_expression(selector) else {
        return select(selector, root);
    };
    let condition = Condition::parse(&expression.replace('@', "$"))?;
    let mut children = match root {
        Value::Array(elements) => elements,
        Value::Object(members) => members.into_iter().map(|(_, value)| value).collect(),
        _ => Vec::new(),
    };
    children.retain(|child| condition.is_met(&document(child.clone())));
    Ok(children)
}

fn filter_expression(selector: &str) -> Option<&str> {
    selector
        .strip_prefix("$[")?
        .trim_start()
        .strip_prefix('?')?
        .strip_suffix(']')
}

/// Why a condition may have another result on purpose.
fn departure(selector: &str, document: Option<&Value>) -> Option<&'static str> {
    let has_spelled = document?
        .to_string()
        .split('"')
        .skip(1)
        .step_by(2)
        .any(|text| number_in(text).is_some());
    let orders = |literal| {
        ["<=", ">="]
            .iter()
            .any(|operator| selector.ends_with(&format!("{operator}{literal}]")))
    };
    match ["null", "true", "false"].into_iter().any(orders) {
        true => Some("differs: `<=` and `>=` need numbers or strings"),
        false => has_spelled.then_some("differs: a string equals the number that it spells"),
    }
}

fn missing_feature(selector: &str) -> Option<&'static str> {
    let outline = outline(selector);
    let count = |token| outline.matches(token).count();
    let regexps = count("match(") + count("search(");
    let filters = usize::from(filter_expression(selector).is_some());
    let features = [
        (count("count(") + count("value(") > 0, "refused: count() or value()"),
        (count("..") > 0, "refused: descendants"),
        (count(":") > 0, "refused: slice"),
        (count(",") > regexps, "refused: several selectors"),
        (
            regexps > count(",')"),
            "refused: regular expression that is not a string literal",
        ),
        (count("?") > filters, "refused: filter inside a path"),
        (
            count("*") + filters > 1,
            "refused: second wildcard, or wildcard in a condition",
        ),
        (count("$") > 1, TWO_ROOTS),
    ];
    features
        .into_iter()
        .find_map(|(is_used, reason)| is_used.then_some(reason))
}

/// A valid selector without whitespace, and with `'` in place of each string.
fn outline(selector: &str) -> String {
    let mut outline = String::new();
    let mut chars = selector.chars().filter(|c| !c.is_ascii_whitespace());
    while let Some(c) = chars.next() {
        if c == '\'' || c == '"' {
            while let Some(inner) = chars.next().filter(|inner| *inner != c) {
                if inner == '\\' {
                    chars.next();
                }
            }
            outline.push('\'');
        } else {
            outline.push(c);
        }
    }
    outline
}
