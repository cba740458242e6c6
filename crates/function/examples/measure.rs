//! Measures the time per record in a child process: `measure RECORDS FUNCTION...`.

use std::process::ExitCode;
use std::time::Instant;

use banyan_function::{ChildProcesses, Engine, EngineError, Input, Purpose, SUBCOMMAND, serve};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1).peekable();
    if arguments.next_if_eq(SUBCOMMAND).is_some() {
        return serve(|| mimalloc::collect(true));
    }
    let count = arguments
        .next()
        .and_then(|count| count.parse().ok())
        .expect("usage: measure RECORDS FUNCTION...");
    for source in arguments {
        println!(
            "{source}\n    {}",
            measure(&source, count).unwrap_or_else(|error| error.to_string())
        );
    }
    ExitCode::SUCCESS
}

fn measure(source: &str, count: usize) -> Result<String, EngineError> {
    let inputs: Vec<_> = (0..1000).map(city).collect();
    let mut function = ChildProcesses::of_this_program().start(source, Purpose::Trial)?;
    #[expect(clippy::disallowed_methods, reason = "measures real time")]
    let started = Instant::now();
    let (mut remaining, mut last) = (count, None);
    while remaining > 0 {
        let mut outputs = function.map(&inputs[..remaining.min(inputs.len())])?;
        remaining -= outputs.len();
        last = outputs.pop().map(|output| output.rows);
    }
    Ok(format!(
        "{:?} per record; last: {last:?}",
        started.elapsed() / count as u32
    ))
}

/// A document of about 200 bytes.
fn city(number: u64) -> Input {
    let place = r#""country":"Germany","continent":"Europe","latitude":52.52437,"longitude":13.41053"#;
    let rest = r#""timezone":"Europe/Berlin","tags":["capital","river","airport"],"type":"city""#;
    Input {
        topic: format!("cities/EU/DE/{number}"),
        json: format!(
            r#"{{"name":"City {number}","population":{},{place},{rest}}}"#,
            number * 1000
        ),
        timestamp_us: 1_700_000_000_000_000 + number,
        publisher: "importer".to_owned(),
        content_type: Some("application/json".to_owned()),
    }
}
