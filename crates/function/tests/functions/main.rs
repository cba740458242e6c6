//! The behaviour of functions, in place and in a real child process.

mod isolation;
mod language;
mod limits;
#[cfg(target_os = "linux")]
mod processes;

use banyan_function::{ChildProcesses, Engine, Fault, Function, InPlace, Input, Output, Purpose};

const PROGRAM: &str = env!("CARGO_BIN_EXE_banyan-function-test");

fn input(json: &str) -> Input {
    Input {
        topic: "a/b".to_owned(),
        json: json.to_owned(),
        timestamp_us: 1_700_000_000_000_001,
        publisher: "sensor".to_owned(),
        content_type: None,
    }
}

fn map_all(function: &mut dyn Function, inputs: &[Input]) -> Vec<Output> {
    let mut outputs = Vec::new();
    while outputs.len() < inputs.len() {
        outputs.extend(function.map(&inputs[outputs.len()..]).unwrap());
    }
    outputs
}

/// Runs `source` on both engines, which must agree.
fn outputs(source: &str, documents: &[&str]) -> Vec<Output> {
    outputs_for(Purpose::Trial, source, documents)
}

fn outputs_for(purpose: Purpose, source: &str, documents: &[&str]) -> Vec<Output> {
    let inputs: Vec<_> = documents.iter().copied().map(input).collect();
    let run = |engine: &dyn Engine| map_all(&mut *engine.start(source, purpose).expect(source), &inputs);
    let outputs = run(&ChildProcesses::new(PROGRAM.into()));
    assert_eq!(outputs, run(&InPlace), "{source}");
    outputs
}

/// Formats the rows as `key=value key=value`.
fn rows(source: &str, document: &str) -> String {
    let rows = outputs(source, &[document]).remove(0).rows.expect(source);
    rows.iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect::<Vec<_>>()
        .join(" ")
}

fn evaluate(expression: &str) -> String {
    outputs(&format!("doc => emit({expression})"), &["{}"])
        .remove(0)
        .rows
        .expect(expression)
        .remove(0)
        .0
}

/// Returns the fault of `statements`, which are line 2 of a function. The next record must be unaffected.
fn fault(statements: &str) -> Fault {
    let source = format!("function (doc) {{ emit(1); if (doc.good) return;\n{statements} }}");
    // On a slow machine, the timeout of a trial would end an endless loop before the limit of steps does.
    let mut outputs = outputs_for(Purpose::Index, &source, &["{}", r#"{"good":true}"#]);
    assert_eq!(
        outputs[1].rows,
        Ok(vec![("1".to_owned(), "null".to_owned())]),
        "{statements}"
    );
    outputs.remove(0).rows.expect_err(statements)
}
