//! The limits of `_find`.

use banyan_couch::{Find, Invalid};
use serde_json::{Value, json};

fn begin(request: &Value) -> Result<Find, Invalid> {
    Find::new(&serde_json::from_str(&request.to_string()).unwrap())
}

#[test]
fn search_beyond_a_limit_is_an_error_and_not_a_short_page() {
    for (request, text_bytes, reason) in [
        (json!({"selector": {"n": 1}}), 0, "at most 100000 documents"),
        (json!({"selector": {"t": {"$regex": "y"}}}), 100_000, "too costly"),
        (json!({"selector": {}, "sort": ["t"]}), 5_000, "sort by other fields"),
        (
            json!({"selector": {}, "sort": ["t"], "skip": usize::MAX - 1}),
            4_000,
            "the page is too large",
        ),
    ] {
        let (mut find, document) = (
            begin(&request).unwrap(),
            json!({"t": "x".repeat(text_bytes)}).to_string(),
        );
        let error = (0..=100_000).find_map(|id| find.examine(format!("{id:06}"), &document).err());
        assert!(
            error.is_some_and(|error| error.to_string().contains(reason)),
            "{request}"
        );
    }
}

#[test]
fn bookmark_belongs_to_its_order() {
    let mut find = begin(&json!({"selector": {}})).unwrap();
    find.examine("a".to_owned(), "{}").unwrap();
    let continues = |sort| begin(&json!({"selector": {}, "sort": [sort], "bookmark": find.bookmark()})).is_ok();
    assert_eq!(["_id", "n"].map(continues), [true, false]);
}

#[test]
fn empty_list_of_alternatives_finds_nothing() {
    let is_complete = |selector| begin(&json!({"selector": selector})).unwrap().is_complete();
    assert_eq!([json!({"$or": []}), json!({})].map(is_complete), [true, false]);
}
