//! The table of routes as an OpenAPI 3.1 document.

use std::collections::{BTreeMap, BTreeSet};

use banyan_api::PROBLEM_JSON;
use banyan_api::problem::{Problem, ProblemKind};
use schemars::generate::SchemaSettings;
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::description::{Description, MakeSchema, Parameter, Values, schema};
use super::generators;
use crate::http::access::Needs;
use crate::http::routes::{self, Route};

/// The whole document.
pub(super) fn make() -> Value {
    let mut settings = SchemaSettings::draft2020_12().with_transform(generators::adapt);
    settings.definitions_path = "/components/schemas".into();
    let mut schemas = Schemas {
        requests: settings.clone().for_deserialize().into(),
        responses: settings.for_serialize().into(),
    };
    let mut paths: BTreeMap<String, Map<String, Value>> = BTreeMap::new();
    let table = routes::table();
    for (section, routes) in &table {
        for route in routes {
            let Some(description) = &route.description else {
                continue;
            };
            let methods = paths.entry(route.path.replace("{*", "{")).or_default();
            methods.insert(
                route.method.as_str().to_lowercase(),
                schemas.operation(section, route, description),
            );
        }
    }
    // A type that occurs in both directions has the less strict schema of requests.
    let mut types = schemas.responses.take_definitions(true);
    types.extend(schemas.requests.take_definitions(true));
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Banyan",
            "version": env!("CARGO_PKG_VERSION"),
            "description": include_str!("introduction.md"),
        },
        "tags": table.map(|(section, _)| json!({ "name": section })),
        "paths": paths,
        "security": [{}, { "token": [] }, { "password": [] }],
        "components": {
            "schemas": generators::adapt_types(types),
            "securitySchemes": {
                "token": { "type": "http", "scheme": "bearer" },
                "password": { "type": "http", "scheme": "basic" },
            },
        },
    })
}

/// Adapts a schema of an operation. A `SchemaGenerator` transforms only the named ones.
fn adapted(mut schema: Schema) -> Schema {
    generators::adapt(&mut schema);
    schema
}

/// The types of bodies that were used so far.
struct Schemas {
    requests: SchemaGenerator,
    responses: SchemaGenerator,
}

impl Schemas {
    fn operation(&mut self, section: &str, route: &Route, description: &Description) -> Value {
        let right = match route.needs {
            Needs::Nothing | Needs::ByHandler => String::new(),
            Needs::Cluster(right) => format!("Needs the right `{right}`."),
            Needs::Metrics => "Needs the right `monitor` in the mode `enforce`.".to_owned(),
        };
        let parameters: Vec<_> = description
            .parameters
            .iter()
            .map(|parameter| self.parameter(parameter))
            .collect();
        let body = description.example.map(|example| json!({ "required": !description.is_body_optional, "content": content(&description.request, Some(example), &mut self.requests) }));
        without_nulls(json!({
            "operationId": description.id,
            "tags": [section],
            "summary": description.summary,
            "description": format!("{} {right}", description.text).trim(),
            "parameters": parameters,
            "requestBody": body,
            "responses": self.responses(route, description),
            "security": (route.needs == Needs::Nothing).then(|| json!([])),
        }))
    }

    fn parameter(&mut self, parameter: &Parameter) -> Value {
        without_nulls(json!({
            "name": parameter.name,
            "in": parameter.place,
            "required": parameter.is_required,
            "description": parameter.text,
            "schema": adapted(parameter.values.schema(&mut self.requests)),
            // `?values` means `?values=true`.
            "allowEmptyValue": matches!(parameter.values, Values::Flag).then_some(true),
        }))
    }

    fn responses(&mut self, route: &Route, description: &Description) -> BTreeMap<u16, Value> {
        let generator = &mut self.responses;
        let mut headers = BTreeMap::new();
        for Parameter { name, values, text, .. } in &description.response_headers {
            headers.insert(
                name,
                json!({ "description": text, "schema": adapted(values.schema(generator)) }),
            );
        }
        let mut responses = BTreeMap::new();
        for success in &description.successes {
            let content = content(&success.content, None, generator);
            responses.insert(
                success.status,
                without_nulls(json!({ "description": success.text, "headers": headers, "content": content })),
            );
        }
        // The HTTP library answers these before any route.
        for (status, text) in [(414, "The URL is too long."), (431, "The headers are too large.")] {
            responses.insert(status, json!({ "description": text }));
        }
        let mut by_status: BTreeMap<u16, Vec<String>> = BTreeMap::new();
        for kind in problems(route, description) {
            by_status
                .entry(kind.status())
                .or_default()
                .push(format!("`{}`: {}.", kind.uri(), kind.title()));
        }
        for (status, kinds) in by_status {
            let content = content(&[(PROBLEM_JSON, schema::<Problem>)], None, generator);
            responses.insert(status, json!({ "description": kinds.join("\n\n"), "content": content }));
        }
        responses
    }
}

fn content(
    forms: &[(&'static str, MakeSchema)],
    example: Option<&str>,
    generator: &mut SchemaGenerator,
) -> Option<Value> {
    let example = example.map(|text| text.parse().unwrap_or_else(|_| Value::from(text)));
    let form = |(media_type, make): &(&'static str, MakeSchema)| {
        (
            *media_type,
            without_nulls(json!({ "schema": adapted(make(generator)), "example": example })),
        )
    };
    (!forms.is_empty()).then(|| forms.iter().map(form).collect())
}

fn problems(route: &Route, description: &Description) -> BTreeSet<ProblemKind> {
    use ProblemKind::*;
    let mut kinds = BTreeSet::from_iter(description.problems.iter().copied());
    if route.needs != Needs::Nothing {
        kinds.extend([InvalidCredentials, CredentialsRequired, Forbidden, TooManyRequests]);
        kinds.extend([InvalidParameter, InvalidHeader, OriginNotAllowed, Unavailable]);
    }
    if !route.method.is_safe() {
        kinds.extend([OriginNotAllowed, OutcomeUnknown]);
    }
    if !description.request.is_empty() {
        kinds.extend([InvalidBody, RequestTimeout, PayloadTooLarge, UnsupportedMediaType]);
    }
    if route.path.contains('{') {
        // With an empty parameter.
        kinds.insert(RouteNotFound);
    }
    kinds
}

fn without_nulls(mut object: Value) -> Value {
    if let Some(members) = object.as_object_mut() {
        members.retain(|_, value| !value.is_null());
    }
    object
}
