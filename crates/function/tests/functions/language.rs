//! The functions that users may write, and their arguments.

use banyan_function::limits::{LOG_LINES_MAX, MESSAGE_BYTES_MAX};
use banyan_function::{ChildProcesses, Engine, EngineError, InPlace, Purpose};

use crate::{PROGRAM, evaluate, fault, input, outputs, rows};

#[test]
fn usual_forms_of_functions_are_accepted() {
    for source in [
        "function (doc) { if (doc.type == 'message') emit([doc.topic, doc._id], null) }",
        "// by topic\nfunction map(doc) { emit([doc.topic, doc._id]) }; /* a */ // b",
        "doc => emit([doc.topic, doc._id]) // für alle",
        "(function ({topic, _id}) { /* ü */ emit([topic, _id]) });\r\n",
    ] {
        assert_eq!(
            rows(source, r#"{"type":"message","topic":"Posting"}"#),
            r#"["Posting","a/b"]=null"#
        );
    }
}

#[test]
fn invalid_sources_are_refused() {
    for (source, expected) in [
        ("function (doc) {\n  emit(1 + ) }", "line 2, column 12: SyntaxError"),
        (
            "function (doc) { with (doc) emit(a) }",
            "line 1, column 18: SyntaxError",
        ),
        ("", "SyntaxError"),
        ("42", "not a single function"),
        ("function helper() {}\nfunction map(doc) {}", "not a single function"),
        ("doc => emit(count++); let count = 0", "not a single function"),
        ("async doc => {}", "not supported"),
        ("function* (doc) {}", "not supported"),
        ("class {}", "not supported"),
        ("doc => '\0'", "U+0000"),
        ("(() => { for (;;); })()", "steps"),
    ] {
        let error = ChildProcesses::new(PROGRAM.into())
            .start(source, Purpose::Trial)
            .err()
            .expect(source);
        assert!(
            matches!(error, EngineError::Invalid(_)) && error.to_string().contains(expected),
            "{source}: {error}"
        );
    }
}

#[test]
fn function_receives_document_and_meta() {
    for document in ["null", "1.5", r#""ü\u0000😀""#, "[1]", r#"{"_id":null}"#] {
        assert_eq!(rows("doc => emit(doc)", document), format!("{document}=null"));
    }
    let meta = r#""levels":["a","b"],"timestamp":1700000000000001,"publisher":"sensor","content_type":null"#;
    assert_eq!(
        rows("(doc, meta) => emit(doc, meta)", "{}"),
        format!(r#"{{"_id":"a/b"}}={{"topic":"a/b",{meta}}}"#)
    );
}

#[test]
fn rows_are_json_at_the_time_of_emission() {
    let source = "doc => { emit(); emit(NaN, [undefined]); emit(doc); doc.push(2); emit(doc, -0) }";
    assert_eq!(rows(source, "[1]"), "null=null null=[null] [1]=null [1,2]=0");
    assert_eq!(evaluate("'😀'[0]"), r#""\ud83d""#);
}

#[test]
fn helpers_and_modern_built_ins_exist() {
    assert_eq!(evaluate("[isArray([]), sum([1, 2]), toJSON([1])]"), r#"[true,3,"[1]"]"#);
    assert_eq!(
        evaluate("[[2, 1].toSorted(), `${2n ** 8n}`, 'a1'.replace(/\\d/g, '')]"),
        r#"[[1,2],"256","a"]"#
    );
}

#[test]
fn inherited_properties_can_be_overridden() {
    assert_eq!(
        rows(
            "doc => { doc.toString = () => 1; doc.constructor = 2; emit(+doc, doc.constructor) }",
            "{}"
        ),
        "1=2"
    );
    let subclass = "class Bad extends TypeError { constructor() { super(); this.name = 'Bad'; this.message = 'm' } }";
    assert_eq!(fault(&format!("{subclass} throw new Bad()")).message, "Bad: m");
}

#[test]
fn local_time_is_utc() {
    for arguments in [
        "1709251200000",
        "2024, 2",
        "'2024-03'",
        "'2024-03-01'",
        "'2024-03-01T00:00'",
        "'2024-03-01 00:00:00'",
        "'2024-03-01 02:00:00+02:00'",
        "'2024-03-01T02:00:00.000+02:00'",
        "'2024/03/01 01:00:00 +0100'",
        "'March 1, 2024'",
        "'Thu, 29 Feb 2024 19:00:00 EST'",
        "new Date(2024, 2)",
        "String(new Date(2024, 2))",
    ] {
        assert_eq!(
            evaluate(&format!("new Date({arguments})")),
            r#""2024-03-01T00:00:00.000Z""#,
            "{arguments}"
        );
    }
    assert_eq!(
        evaluate("[new Date(0).getHours(), new Date(doc.absent), new Date('')]"),
        "[0,null,null]"
    );
    assert_eq!(evaluate("`${new Date(0)}`"), r#""Thu Jan 01 1970 00:00:00 GMT+0000""#);
}

#[test]
fn exceptions_have_message_and_position() {
    assert_eq!(
        fault("'ü'; doc.a.b").to_string(),
        "line 2, column 6: TypeError: cannot read property 'b' of undefined"
    );
    assert_eq!(
        fault("try { doc.a.b } catch {}\nconst f = () => doc.a.c\nf()").line,
        Some(3)
    );
    for (statements, expected) in [
        ("throw 'text'", "text"),
        ("throw {forbidden: 1}", r#"{"forbidden":1}"#),
        ("undeclared = 1", "ReferenceError"),
        ("JSON.parse('{')", "SyntaxError"),
        ("doc.self = doc; emit(doc)", "circular"),
        ("doc.self = doc; throw doc", "cannot be printed"),
        ("throw new Error('ü'.repeat(1e5))", "ü…"),
    ] {
        let fault = fault(statements);
        assert!(
            fault.message.contains(expected) && fault.line == Some(2),
            "{statements}: {fault}"
        );
    }
}

#[test]
fn log_is_bounded_and_kept_only_in_a_trial() {
    let source = "doc => { log('doc', doc); for (let i = 0; i < 99; i++) log('x'.repeat(9999)); throw 1 }";
    let log = outputs(source, &["[1]"]).remove(0).log;
    assert_eq!(
        (log[0].as_str(), log[1].len(), log.len()),
        ("doc [1]", MESSAGE_BYTES_MAX, LOG_LINES_MAX)
    );
    assert!(
        InPlace
            .start(source, Purpose::Index)
            .unwrap()
            .map(&[input("1")])
            .unwrap()[0]
            .log
            .is_empty()
    );
}

#[test]
fn function_in_place_can_change_threads() {
    let mut function = InPlace
        .start("function f(n) { n ? f(n - 1) : emit(0) }", Purpose::Index)
        .unwrap();
    let inputs = [input("100"), input("-1")];
    let here = function.map(&inputs);
    assert_eq!(std::thread::spawn(move || function.map(&inputs)).join().unwrap(), here);
}
