//! `/openapi.json` keeps the rules that client generators need. `crates/transport/src/http/openapi/generators.rs` has the
//! remedies, and `interop/run openapi/generator` runs generated clients.

use std::collections::BTreeSet;

use serde_json::{Deserializer, Value};

use super::support::Endpoint;

/// The names that OpenAPI Generator's code for Python, Go and Rust declares or imports beside the models.
const RESERVED: &str = "Annotated Any ApiClient ApiException ApiResponse BaseModel ClassVar ConfigDict Dict Enum False Field \
    List Literal None Optional Self Set True Tuple Union ValidationError \
    APIKey BasicAuth Configuration MappedNullable ServerConfiguration ServerVariable \
    Box Default Deserialize Error Option Result Serialize String Vec";

/// The objects in `value`, at any depth, except in examples.
fn objects(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(elements) => elements.iter().flat_map(objects).collect(),
        Value::Object(members) => {
            let members = members.iter().filter(|(name, _)| *name != "example");
            members.flat_map(|(_, member)| objects(member)).chain([value]).collect()
        }
        _ => Vec::new(),
    }
}

/// A string, or the strings of an array.
fn words(value: &Value) -> impl Iterator<Item = &str> {
    let elements = value.as_array().into_iter().flatten();
    elements.chain([value]).filter_map(Value::as_str)
}

fn names(object: &Value) -> impl Iterator<Item = &String> {
    object.as_object().into_iter().flatten().map(|(name, _)| name)
}

/// Asserts that the identifiers of one scope differ, also without their case and underscores.
fn assert_distinct(identifiers: impl Iterator<Item = String>, scope: &str) {
    let mut seen = BTreeSet::new();
    for identifier in identifiers {
        let is_new = seen.insert(identifier.replace('_', "").to_lowercase());
        assert!(is_new, "generated code declares `{identifier}` twice among {scope}");
    }
}

fn numbers_have_a_standard_format_that_holds_them(document: &Value) {
    for schema in objects(document) {
        if words(&schema["type"]).any(|kind| kind == "number") {
            assert_eq!(schema["format"], "double", "{schema}");
        } else if words(&schema["type"]).any(|kind| kind == "integer") {
            let is_small = schema["maximum"].as_i64().is_some_and(|max| i32::try_from(max).is_ok());
            let format = &schema["format"];
            assert!(format == "int64" || (format == "int32" && is_small), "{schema}");
        }
    }
}

fn no_schema_is_a_boolean(document: &Value) {
    for object in objects(document) {
        let members = names(&object["properties"]).map(|name| &object["properties"][name]);
        let lists = ["prefixItems", "oneOf", "anyOf", "allOf"].map(|keyword| object[keyword].as_array());
        let listed = lists.into_iter().flatten().flatten();
        let mut schemas = members.chain(listed).chain([&object["items"], &object["schema"]]);
        assert!(!schemas.any(Value::is_boolean), "{object}");
    }
}

fn names_of_types_are_free(document: &Value) {
    let schemas = &document["components"]["schemas"];
    let all = objects(document);
    let titles = all.iter().filter_map(|schema| schema["title"].as_str());
    let types = names(schemas).map(String::as_str).chain(titles);
    let declared = types.flat_map(|name| {
        ["{}", "New{}", "New{}WithDefaults", "Nullable{}", "NewNullable{}"].map(|form| form.replace("{}", name))
    });
    let reserved = RESERVED.split_whitespace().map(str::to_owned);
    assert_distinct(reserved.chain(declared), "its types and constructors");

    for reference in all.iter().filter_map(|schema| schema["$ref"].as_str()) {
        let target = document.pointer(reference.trim_start_matches('#'));
        assert!(target.is_some(), "{reference} does not exist");
    }
}

fn members_differ_from_the_accessors_of_go(document: &Value) {
    for schema in objects(document) {
        let members = Vec::from_iter(names(&schema["properties"]));
        let declared = members.iter().flat_map(|name| {
            [
                "{}",
                "get_{}",
                "get_{}_ok",
                "has_{}",
                "set_{}",
                "set_{}_nil",
                "unset_{}",
            ]
            .map(|form| form.replace("{}", name))
        });
        assert_distinct(declared, &format!("the fields and methods for {members:?}"));
    }
}

fn words_are_enumerations_with_constants_of_their_own(document: &Value) {
    for schema in objects(document) {
        let choices = schema["oneOf"].as_array().into_iter().flatten();
        let word_count = choices.filter(|choice| choice["type"] == "string").count();
        assert!(word_count <= 1, "a word would match several choices of {schema}");
    }
    let schemas = document["components"]["schemas"].as_object().expect("schemas");
    let constants = schemas
        .values()
        .flat_map(|schema| words(schema.get("x-enum-varnames").unwrap_or(&schema["enum"])));
    assert_distinct(constants.map(str::to_owned), "its constants");
}

/// Reads the text, because a parsed document has lost the order of its members.
fn the_first_of_several_media_types_can_be_decoded(text: &str) {
    for (start, name) in text.match_indices(r#""content":"#) {
        let rest = &text[start + name.len()..];
        let content = Deserializer::from_str(rest).into_iter::<Value>().next();
        let content = content.expect("a value").expect("JSON");
        let first = rest.split('"').nth(1).expect("a name");
        let is_decoded = ["application/json", "application/octet-stream", "text/plain"].contains(&first);
        let count = names(&content).filter(|name| name.contains('/')).count();
        assert!(is_decoded || count <= 1, "{first} is the first of {content}");
    }
}

#[test]
fn the_description_keeps_the_rules_of_client_generators() {
    let node = Endpoint::in_memory();
    let answer = node.get("/openapi.json");
    let document = answer.json();
    numbers_have_a_standard_format_that_holds_them(&document);
    no_schema_is_a_boolean(&document);
    names_of_types_are_free(&document);
    members_differ_from_the_accessors_of_go(&document);
    words_are_enumerations_with_constants_of_their_own(&document);
    the_first_of_several_media_types_can_be_decoded(answer.text());
}
