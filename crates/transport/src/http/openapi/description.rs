//! The description of one route, as the table of routes contains it.

use banyan_api::problem::ProblemKind;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};

/// Returns a schema, and adds the types that it refers to to the generator.
pub type MakeSchema = fn(&mut SchemaGenerator) -> Schema;

/// The schema of `T`.
pub fn schema<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    generator.subschema_for::<T>()
}

/// The schema of any value. Not all generators accept its short form, `true`.
pub fn anything(_: &mut SchemaGenerator) -> Schema {
    Schema::default()
}

/// The schema of any bytes.
pub fn bytes(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "format": "binary" })
}

/// The schema that either of two types satisfies.
pub fn either<A: JsonSchema, B: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({ "anyOf": [schema::<A>(generator), schema::<B>(generator)] })
}

/// The schema that any of three types satisfies.
pub fn any_of<A: JsonSchema, B: JsonSchema, C: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({ "anyOf": [schema::<A>(generator), schema::<B>(generator), schema::<C>(generator)] })
}

/// A parameter in the path or query, or a header.
#[derive(Clone, Copy)]
pub struct Parameter {
    pub(super) name: &'static str,
    pub(super) place: &'static str,
    pub(super) is_required: bool,
    /// Whether a query may have the parameter several times.
    is_repeatable: bool,
    pub(super) values: Values,
    pub(super) text: &'static str,
}

/// The valid values of a parameter.
#[derive(Clone, Copy)]
pub enum Values {
    Text,
    Flag,
    /// Any whole number from 0.
    Number,
    /// A whole number from the first to the second.
    Between(u64, u64),
    OneOf(&'static [&'static str]),
    /// Text that matches a regular expression.
    Matching(&'static str),
    Like(MakeSchema),
}

pub const fn query(name: &'static str, values: Values, text: &'static str) -> Parameter {
    Parameter {
        name,
        place: "query",
        is_required: false,
        is_repeatable: false,
        values,
        text,
    }
}

pub const fn header(name: &'static str, values: Values, text: &'static str) -> Parameter {
    Parameter {
        place: "header",
        ..query(name, values, text)
    }
}

pub const fn path(name: &'static str, values: Values, text: &'static str) -> Parameter {
    Parameter {
        place: "path",
        ..query(name, values, text).required()
    }
}

impl Parameter {
    pub const fn required(mut self) -> Self {
        self.is_required = true;
        self
    }

    pub const fn repeatable(mut self) -> Self {
        self.is_repeatable = true;
        self
    }
}

impl Values {
    pub(super) fn schema(self, generator: &mut SchemaGenerator) -> Schema {
        match self {
            Self::Text => json_schema!({ "type": "string" }),
            Self::Flag => json_schema!({ "type": "boolean" }),
            Self::Number => json_schema!({ "type": "integer", "format": "uint64", "minimum": 0 }),
            Self::Between(min, max) => {
                json_schema!({ "type": "integer", "format": "int64", "minimum": min, "maximum": max })
            }
            Self::OneOf(words) => json_schema!({ "type": "string", "enum": words }),
            Self::Matching(pattern) => json_schema!({ "type": "string", "pattern": pattern }),
            Self::Like(make) => make(generator),
        }
    }
}

/// A body, by media type.
pub(super) type Content = Vec<(&'static str, MakeSchema)>;

/// A response that is not a problem.
pub(super) struct Success {
    pub(super) status: u16,
    pub(super) text: &'static str,
    pub(super) content: Content,
}

/// The purpose, request and responses of a route. Texts may contain `code` in backticks.
#[derive(Default)]
pub struct Description {
    pub(super) id: &'static str,
    pub(super) summary: &'static str,
    pub(super) text: &'static str,
    pub(super) parameters: Vec<Parameter>,
    pub(super) request: Content,
    pub(super) example: Option<&'static str>,
    pub(super) is_body_optional: bool,
    pub(super) successes: Vec<Success>,
    pub(super) response_headers: Vec<Parameter>,
    pub(super) problems: Vec<ProblemKind>,
}

/// Begins a description. Generated clients name their functions after `id`, so it must never change.
pub fn call(id: &'static str, summary: &'static str) -> Description {
    Description {
        id,
        summary,
        ..Description::default()
    }
}

impl Description {
    pub fn explained(mut self, text: &'static str) -> Self {
        self.text = text;
        self
    }

    pub fn with(mut self, parameters: &[Parameter]) -> Self {
        self.parameters.extend(parameters);
        self
    }

    /// The request has a JSON body such as `example`.
    pub fn body<T: JsonSchema>(self, example: &'static str) -> Self {
        self.body_as("application/json", schema::<T>, example)
    }

    /// As [`body`](Self::body), and an empty one means the defaults.
    pub fn optional_body<T: JsonSchema>(mut self, example: &'static str) -> Self {
        self.is_body_optional = true;
        self.body::<T>(example)
    }

    pub fn body_as(mut self, media_type: &'static str, make: MakeSchema, example: &'static str) -> Self {
        self.request.push((media_type, make));
        self.example = Some(example);
        self
    }

    /// The response is 200 with a JSON body.
    pub fn returns<T: JsonSchema>(self) -> Self {
        self.responds(200, "Success.", &[("application/json", schema::<T>)])
    }

    pub fn responds(mut self, status: u16, text: &'static str, content: &[(&'static str, MakeSchema)]) -> Self {
        let content = content.to_vec();
        self.successes.push(Success { status, text, content });
        self
    }

    /// Successful responses may have these headers.
    pub fn sets(mut self, headers: &[Parameter]) -> Self {
        self.response_headers.extend(headers);
        self
    }

    /// Problems besides those that follow from the method, the body and the need for credentials.
    pub fn fails(mut self, problems: &[ProblemKind]) -> Self {
        self.problems.extend(problems);
        self
    }

    /// The names of the parameters at `place`: `query`, `header` or `path`.
    pub fn names_in(&self, place: &str) -> Vec<&'static str> {
        let parameters = self.parameters.iter().filter(|parameter| parameter.place == place);
        parameters.map(|parameter| parameter.name).collect()
    }

    /// Whether a query may have the parameter `name` several times.
    pub fn repeats(&self, name: &str) -> bool {
        self.parameters
            .iter()
            .any(|taken| taken.name == name && taken.is_repeatable)
    }

    pub fn has_body(&self) -> bool {
        !self.request.is_empty()
    }

    pub fn takes(&self, parameter: &Parameter) -> bool {
        self.parameters.iter().any(|taken| taken.name == parameter.name)
    }
}
