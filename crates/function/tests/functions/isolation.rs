//! A function sees its record and nothing else.

use crate::{evaluate, fault, outputs};

#[test]
fn no_variable_outlives_a_record() {
    for source in [
        "(() => { let count = 0; return doc => emit(count++) })()",
        "function map() { emit(map.seen); map.seen = 1 }",
        "doc => { emit(typeof seen); try { (0, eval)('var seen = 1') } catch {} }",
        "doc => { emit(typeof seen); try { (0, eval)('function seen() {}') } catch {} }",
        "doc => { emit(typeof seen); (0, eval)('let seen = 1') }",
        "doc => { emit(typeof seen); Function('seen = 1')() }",
        "doc => { emit(sum([1])); try { sum = () => 2 } catch {} }",
        "doc => { emit(Error.stackTraceLimit); Reflect.set(Error, 'stackTraceLimit', 3) }",
        "doc => { emit(RegExp.$1); /(a)/.exec('a') }",
        "doc => { emit(typeof Iterator.prototype.constructor); Reflect.set([].values(), 'constructor', {}) }",
    ] {
        let outputs = outputs(source, &["1", "1"]);
        assert!(
            outputs[0].rows.is_ok() && outputs[0] == outputs[1],
            "{source}: {outputs:?}"
        );
    }
}

/// Discovers hidden prototypes independently of the list in `freeze.js`: by calling the built-in methods.
#[test]
fn all_shared_objects_are_frozen() {
    let mutable = "(() => {
        const samples = [[], '', /a/g, new Map(), new Set(), [].values(), new Uint8Array(), Iterator, Object]
        const results = [function* () {}, async () => {}, async function* () {}, (async () => {})()]
        for (const sample of samples)
            for (let owner = Object(sample); owner; owner = Object.getPrototypeOf(owner))
                for (const key of Reflect.ownKeys(owner))
                    for (const argument of [[], {next() {}}, {}, 1, sum])
                        try { if (key != 'create') results.push(sample[key](argument) ?? 0) } catch {}
        const thrower = Object.getOwnPropertyDescriptor(function () { return arguments }(), 'callee').get
        const shared = new Set([globalThis, thrower, (strings => strings)`a`, ...results.map(Object.getPrototypeOf)])
        const mutable = []
        for (const object of shared) {
            if (Object(object) !== object) continue
            if (!Object.isFrozen(object)) mutable.push(Reflect.ownKeys(object).map(String))
            shared.add(Object.getPrototypeOf(object))
            for (const key of Reflect.ownKeys(object)) {
                const {get, set} = Object.getOwnPropertyDescriptor(object, key)
                try { shared.add(get).add(set).add(object[key]) } catch {}
            }
        }
        return mutable
    })()";
    assert_eq!(evaluate(mutable), "[]");
}

#[test]
fn clock_randomness_garbage_collector_and_jobs_are_unavailable() {
    for (statements, expected) in [
        ("Date.now()", "no clock"),
        ("Date(0)", "no clock"),
        ("new (new Date(0).constructor)()", "no clock"),
        ("Math.random()", "no randomness"),
        ("performance", "not defined"),
        ("Atomics", "not defined"),
        ("WeakRef", "not defined"),
        ("FinalizationRegistry", "not defined"),
        ("Promise", "not defined"),
        ("(async () => emit(await 1))()", "asynchronous"),
        ("import('module')", "asynchronous"),
    ] {
        let fault = fault(statements);
        assert!(fault.message.contains(expected), "{statements}: {fault}");
    }
}
