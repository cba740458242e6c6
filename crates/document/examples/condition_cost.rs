//! Times expensive conditions at their limits, on payloads of 4 MiB:
//! `cargo run --release -p banyan-document --example condition_cost`.

use std::hint::black_box;
use std::time::{Duration, Instant};

use banyan_document::{Condition, Document, Fields};

const PAYLOAD_BYTES: usize = 4 << 20;

fn main() {
    let object = |count| {
        format!(
            "{{{}}}",
            Vec::from_iter((0..count).map(|n| format!(r#""{n:05x}":0"#))).join(",")
        )
    };
    let twice = |half: String| format!("[{half},{half}]");
    measure("$.zzzzz", 64, &object(PAYLOAD_BYTES / 10));
    measure("$[0] != $[1]", 4, &twice(object(PAYLOAD_BYTES / 20)));
    measure(
        "$[0] != $[1]",
        4,
        &twice(format!("[{}0]", r#"{"":{"":0}},"#.repeat(PAYLOAD_BYTES / 24))),
    );

    let bits: String = (0..PAYLOAD_BYTES / 18).map(|n| format!("{n:018b}")).collect();
    measure("length($) == 0", 64, &bits);
    // Every other character, for many byte classes and so many transitions per state.
    let sparse: String = (0..128)
        .step_by(2)
        .filter(|n| ![92, 94].contains(n))
        .map(|n| format!(r"\u{n:04x}"))
        .collect();
    for regexp in [
        "Ber.*",
        "1[01]{9}x",
        r"\\p{L}+ \\p{L}+",
        "1.{20}x",
        &format!("([{sparse}]?){{90}}x"),
        &format!("([ -~]?){{120}}x[{sparse}]"),
        &format!("([ -~]*){{300}}1[01]{{3}}x[{sparse}]"),
        &format!("[{}]", r"\\p{L}".repeat(160)),
    ] {
        measure(&format!("search($, '{regexp}')"), 4, &bits);
    }
}

/// `test` must be false, so that all `count` copies are evaluated.
fn measure(test: &str, count: usize, payload: &str) {
    let fields = Fields {
        topic: "t",
        timestamp_us: 0,
        publisher: "p",
        content_type: None,
    };
    let (condition, compile) = fastest(|| Condition::parse(&vec![test; count].join("||")));
    print!("{count:2} x {test:32.32} compile {compile:8.1?}  ");
    match condition {
        Ok(condition) => {
            let (document, parse) = fastest(|| Document::parse(fields, payload.as_bytes()).unwrap());
            let ((), evaluate) = fastest(|| assert!(!condition.is_met(&document)));
            println!("payload {parse:8.1?}  evaluate {evaluate:8.1?}");
        }
        Err(error) => println!("{error}"),
    }
}

#[expect(clippy::disallowed_methods, reason = "measures real time")]
fn fastest<T>(work: impl Fn() -> T) -> (T, Duration) {
    let runs = (0..3).map(|_| {
        let start = Instant::now();
        (black_box(work()), start.elapsed())
    });
    runs.min_by_key(|(_, time)| *time).unwrap()
}
