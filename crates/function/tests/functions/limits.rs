//! Faulty functions, and the limits that stop them.

use banyan_function::limits::{KEY_BYTES_MAX, ROWS_MAX, STEPS_MAX, VALUE_BYTES_MAX};
use banyan_function::{Engine, InPlace, Purpose};

use crate::{fault, input, map_all, outputs, rows};

fn assert_uncatchable(statements: &str, expected: &str) {
    for statements in [statements, &format!("try {{ {statements} }} catch {{}}")] {
        let fault = fault(statements);
        assert!(
            fault.message.contains(expected) && fault.line == Some(2),
            "{statements}: {fault}"
        );
    }
}

#[test]
fn endless_work_is_stopped() {
    assert_uncatchable("doc.a = 1; while (true) {}", "steps");
    assert_uncatchable("/(a+)+$/.test('a'.repeat(50) + 'b')", "steps");
    assert!(fault("for (;;) try { doc.a.b } catch {}").message.contains("steps"));
}

#[test]
fn endless_recursion_is_stopped() {
    assert_uncatchable("const f = () => f() + 1; f()", "nested too deeply");
    assert_uncatchable(
        "const f = () => { try { doc.a.b } catch {} f() }; f()",
        "nested too deeply",
    );
    assert_uncatchable("doc.toJSON = () => emit(doc); log(doc)", "nested too deeply");
    assert_uncatchable("JSON.parse('['.repeat(1e6))", "nested too deeply");
}

#[test]
fn memory_is_limited() {
    assert_uncatchable("new Uint8Array(2 ** 30)", "32 MiB");
    assert_uncatchable("'x'.repeat(2 ** 30)", "32 MiB");
    assert_uncatchable("doc = null; for (;;) doc = {doc}", "32 MiB");
}

#[test]
fn output_is_limited() {
    assert_uncatchable("for (let i = 0; i < 1e7; i++) emit(i)", "1000 rows");
    assert_uncatchable("for (;;) emit(1, 'x'.repeat(60000))", "1048576 bytes");
    assert_uncatchable("emit('ü'.repeat(2048))", "key has 4098 bytes");
}

#[test]
fn retrying_after_a_limit_is_stopped() {
    // The branches shift the step at which the interrupt occurs.
    for branches in (0..4).map(|count| "if (doc.a) emit();".repeat(count)) {
        let statements =
            format!("try {{ new Uint8Array(1e9) }} catch {{}} {branches} for (;;) try {{ throw 1 }} catch {{}}");
        assert!(fault(&statements).message.contains("32 MiB"));
    }
    assert!(
        fault("const f = () => { try { f() } finally { f() } }; f()")
            .message
            .contains("nested too deeply")
    );
}

#[test]
fn output_limits_are_inclusive() {
    for (source, limit) in [
        ("n => emit('x'.repeat(n - 2))", KEY_BYTES_MAX),
        ("n => emit(0, 'x'.repeat(n - 2))", VALUE_BYTES_MAX),
        ("n => { while (n--) emit(n) }", ROWS_MAX),
    ] {
        let outputs = outputs(source, &[&limit.to_string(), &(limit + 1).to_string()]);
        assert!(outputs[0].rows.is_ok() && outputs[1].rows.is_err(), "{source}");
    }
}

#[test]
fn large_documents_work_and_excessive_ones_are_faults() {
    let objects = |count| format!("[{}0]", r#"{"name":"Berlin","population":3426354},"#.repeat(count));
    assert_eq!(rows("doc => emit(doc.length)", &objects(100_000)), "100001=null");
    let outputs = outputs(
        "doc => {}",
        &[&objects(400_000), &("[".repeat(100_000) + &"]".repeat(100_000))],
    );
    assert!(outputs[0].rows.as_ref().unwrap_err().message.contains("32 MiB"));
    assert!(
        outputs[1]
            .rows
            .as_ref()
            .unwrap_err()
            .message
            .contains("nested too deeply")
    );
}

#[test]
fn earlier_records_do_not_shift_the_limits() {
    let source = "([steps, mib]) => { const a = [new ArrayBuffer(mib << 20)]; a.push(a); do; while (steps--) }";
    let near_limits = [(STEPS_MAX - 5_000, 0), (0, 30)].map(|(steps, mib)| input(&format!("[{steps},{mib}]")));
    let beyond_limit = input(&format!("[{},0]", STEPS_MAX + 5_000));
    for record in near_limits.into_iter().chain([beyond_limit]) {
        let results = ["[0,0]", "[3500,3]", "[7000,6]"].map(|earlier| {
            map_all(
                &mut *InPlace.start(source, Purpose::Index).unwrap(),
                &[input(earlier), record.clone()],
            )
            .remove(1)
        });
        assert!(
            results.iter().all(|result| *result == results[0]),
            "{}: {results:?}",
            record.json
        );
    }
}

#[test]
fn batch_ends_early_after_much_work_or_output() {
    for source in [
        "doc => { for (let i = 0; i < 1e5; i++); }",
        "doc => emit(0, 'x'.repeat(60000))",
    ] {
        let count = InPlace
            .start(source, Purpose::Index)
            .unwrap()
            .map(&vec![input("1"); 100])
            .unwrap()
            .len();
        assert!((2..100).contains(&count), "{source}: {count}");
    }
    let largest = outputs(
        "doc => { for (let i = 0; i < 1000; i++) emit(0, 'x'.repeat(990)) }",
        &["1"; 7],
    );
    assert!(largest.iter().all(|output| output.rows.is_ok()));
}
