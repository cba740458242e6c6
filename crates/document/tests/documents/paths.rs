//! Names, indexes and wildcards (§2.3.1 to §2.3.3, §2.5.1).

use banyan_document::{Path, Value};

use crate::{BLANKS, json, select};

const PUMP: &str = r#"{"id":7,"_on":false,"note":null,"é€😀9":1,"true":2,"0":3,"":4,"*":5,
    "rpm":[900,1200,1500],"valves":[{"open":true},{"shut":1},{"open":false},6],"site":{"hall":{"row":2},"dock":{"row":9}}}"#;

#[track_caller]
fn assert_selects(path: &str, payload: &str, expected: &str) {
    let selected = select(path, json(payload)).expect(path);
    assert_eq!(Value::Array(selected), json(expected), "{path}");
}

#[track_caller]
fn assert_refused(path: &str) {
    assert!(Path::parse(path).is_err(), "{path:?}");
}

#[test]
fn root_is_the_payload() {
    for payload in ["null", "0", "\"\"", "[]", PUMP] {
        assert_selects("$", payload, &format!("[{payload}]"));
    }
}

#[test]
fn names_select_members_of_objects() {
    for (path, expected) in [
        ("$.id", "[7]"),
        ("$._on", "[false]"),
        ("$.note", "[null]"),
        ("$.é€😀9", "[1]"),
        ("$.true", "[2]"),
        ("$['0']", "[3]"),
        ("$['']", "[4]"),
        (r#"$["*"]"#, "[5]"),
        (r#"$.site['hall']["row"]"#, "[2]"),
        ("$.ID", "[]"),
        ("$.e\u{301}€😀9", "[]"),
        ("$.id.id", "[]"),
        ("$.note.id", "[]"),
        ("$.rpm['0']", "[]"),
        ("$.rpm.length", "[]"),
        ("$['site.hall']", "[]"),
    ] {
        assert_selects(path, PUMP, expected);
    }
}

#[test]
fn indexes_select_elements_from_either_end() {
    let elements = ["[]", "[900]", "[1200]", "[1500]", "[900]", "[1200]", "[1500]", "[]"];
    for (index, expected) in (-4..).zip(elements) {
        assert_selects(&format!("$.rpm[{index}]"), PUMP, expected);
    }
    for path in ["$[0]", "$.id[0]", "$.rpm[9007199254740991]", "$.rpm[-9007199254740991]"] {
        assert_selects(path, PUMP, "[]");
    }
    assert_selects("$[0]", "\"text\"", "[]");
    assert_selects("$[1][-1]", "[[1],[2,3]]", "[3]");
    let too_large = ["9007199254740992", "-9007199254740992", "99999999999999999999999"];
    for index in [
        "", "-", "-0", "00", "02", "-02", "+2", "2.0", "2e0", "0x2", "- 2", "1 2", "2-",
    ]
    .iter()
    .chain(&too_large)
    {
        assert_refused(&format!("$[{index}]"));
    }
}

#[test]
fn wildcard_selects_all_children_in_order() {
    for wildcard in [".*", "[*]"] {
        for (path, expected) in [
            ("$.rpm%", "[900,1200,1500]"),
            ("$.valves%.open", "[true,false]"),
            ("$.site%['row']", "[2,9]"),
            ("$%[-1]", "[1500,6]"),
            ("$.id%", "[]"),
            ("$.absent%", "[]"),
        ] {
            assert_selects(&path.replace('%', wildcard), PUMP, expected);
        }
        for childless in ["[]", "{}", "\"text\""] {
            assert_selects(&format!("${wildcard}"), childless, "[]");
        }
    }
}

#[test]
fn strings_have_the_escapes_of_json_and_of_their_own_quote() {
    for (quote, other) in [('\'', '"'), ('"', '\'')] {
        let path = |content: &str| format!("$[{quote}{content}{quote}]");
        let escapes = [
            (r"\b\f\n\r\t\/\\", "\u{8}\u{c}\n\r\t/\\"),
            (r"\u00b0\u00B0\u0000\u001f", "°°\0\u{1f}"),
            (r"\ud7ff\uE000\uffff", "\u{d7ff}\u{e000}\u{ffff}"),
            (r"\ud800\udc00\uD83C\udf33\udbff\udfff", "\u{10000}🌳\u{10ffff}"),
            (r"\u00410", "A0"),
            (" /]$\u{7f}\u{2028}🌳", " /]$\u{7f}\u{2028}🌳"),
            (&format!("\\{quote}{other}"), &format!("{quote}{other}")),
        ];
        for (content, name) in escapes {
            let payload = Value::Object(vec![(name.to_owned(), Value::Null)]);
            assert_eq!(select(&path(content), payload), Ok(vec![Value::Null]), "{content}");
        }
        let malformed = r"\ \a \v \0 \x41 \N \U0041 \u \u4 \u004 \u00g0 \u+041 \u{41}";
        let surrogates = r"\ud83c \udf33 \ud83cx \ud83c\n \ud83c\u0041 \ud83c\ud83c \udf33\ud83c \ud83c\udf3";
        for content in malformed.split(' ').chain(surrogates.split(' ')) {
            assert_refused(&path(content));
        }
        for control in '\0'..' ' {
            assert_refused(&path(&format!("a{control}")));
        }
        assert_refused(&path(&format!("\\{other}")));
        assert_refused(&path(&quote.to_string()));
        assert_refused(&format!("$[{quote}a{other}]"));
    }
}

#[test]
fn white_space_may_precede_segments_and_surround_selectors() {
    for blank in BLANKS {
        assert_selects(&"$~.valves~[~*~]~[~'open'~]".replace('~', blank), PUMP, "[true,false]");
        assert_selects(&"$~.site~.*~.row".replace('~', blank), PUMP, "[2,9]");
        assert_selects(&"$.rpm~[~-1~]".replace('~', blank), PUMP, "[1500]");
        for path in ["~$", "$~", "$.id~", "$.~id", "$.~*", "$.i~d"] {
            assert_refused(&path.replace('~', blank));
        }
    }
    for other in ['\u{b}', '\u{c}', '\u{a0}'] {
        assert_refused(&format!("$[{other}0]"));
    }
}

#[test]
fn malformed_paths_are_refused() {
    assert_refused("");
    for path in
        "@ $$ .id $id $. $.id. $.7 $.-a $.a-b $.a% $.'a' $.[0] $[ $[0 $] $[0]] $[id] $[0]id $[**] $.*a $[$]".split(' ')
    {
        assert_refused(path);
    }
}

/// They are valid in RFC 9535, and must not be read as something else.
#[test]
fn descendants_slices_lists_filters_and_second_wildcards_are_refused() {
    let descendants = "$..id $..* $..[0] $.site..row";
    let slices = "$[:] $[1:] $[:2] $[0:2] $[::-1] $[0:3:2]";
    let others = "$[0,1] $['a','b'] $[*,0] $[?@.id] $.rpm[?@>1] $.*.* $[*].a[*]";
    for paths in [descendants, slices, others] {
        paths.split(' ').for_each(assert_refused);
    }
}
