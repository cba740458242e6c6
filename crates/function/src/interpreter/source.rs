//! Compiles the user's text into a factory, `() => TEXT`. Each record calls the factory, so neither a closure nor a
//! property of the function outlives a record.

use rquickjs::context::EvalOptions;
use rquickjs::{Ctx, Error, Function, IntoJs, Result, Value};

use super::globals::internals;

/// The name of the user's text in stack traces.
pub const FILE_NAME: &str = "map";
/// A line of its own, so that columns remain as they are.
const PREFIX: &str = "() =>\n";
const NOT_ONE_FUNCTION: &str =
    "the text is not a single function: write function (doc) { … } and declare helpers inside it";
const NOT_PLAIN: &str = "async functions, generators and classes are not supported: write function (doc) { … }";

/// A place in the user's text, counted from 1.
#[derive(Clone, Copy)]
pub struct Position {
    pub line: u32,
    pub column: u32,
}

impl Position {
    pub fn from_script(line: i32, column: i32) -> Option<Self> {
        (line > 1).then(|| Self {
            line: line.unsigned_abs() - 1,
            column: column.max(1).unsigned_abs(),
        })
    }

    /// Converts the column from bytes, which QuickJS counts, to characters.
    pub fn in_characters(self, source: &str) -> Self {
        let before = source
            .lines()
            .nth(self.line as usize - 1)
            .and_then(|line| line.get(..self.column as usize - 1));
        before.map_or(self, |before| Self {
            column: before.chars().count() as u32 + 1,
            ..self
        })
    }
}

/// Returns the factory, or throws the reason why `source` is invalid.
pub fn compile<'js>(ctx: &Ctx<'js>, source: &str) -> Result<Function<'js>> {
    if source.contains('\0') {
        return Err(refuse(ctx, "the text contains U+0000: write \\0 instead"));
    }
    let script = format!("{PREFIX}{source}");
    let mut options = EvalOptions::default();
    options.filename = Some(FILE_NAME.to_owned());
    let factory = match ctx.eval_with_options::<Value, _>(script.as_str(), options) {
        Ok(value) => value.into_function(),
        Err(_) => {
            // Only a second statement can throw anything but a syntax error.
            let thrown = ctx.catch();
            let name = thrown.as_object().and_then(|error| error.get::<_, String>("name").ok());
            if name.as_deref() == Some("SyntaxError") {
                return Err(ctx.throw(thrown));
            }
            None
        }
    };
    let factory = factory.ok_or_else(|| refuse(ctx, NOT_ONE_FUNCTION))?;

    // Code outside the factory could declare variables that outlive a record.
    let source_of: Function = internals(ctx).get("sourceOf")?;
    if !script
        .strip_prefix(&source_of.call::<_, String>((factory.clone(),))?)
        .is_some_and(has_no_code)
    {
        return Err(refuse(ctx, NOT_ONE_FUNCTION));
    }
    let function = factory
        .call::<_, Value>(())?
        .into_function()
        .ok_or_else(|| refuse(ctx, NOT_ONE_FUNCTION))?;
    let is_class = function.is_constructor() && source_of.call::<_, String>((function.clone(),))?.starts_with("class");
    if is_class || function.get_prototype() != factory.get_prototype() {
        return Err(refuse(ctx, NOT_PLAIN));
    }
    Ok(factory)
}

fn refuse(ctx: &Ctx<'_>, message: &str) -> Error {
    message
        .into_js(ctx)
        .map_or_else(|error| error, |message| ctx.throw(message))
}

/// Whether `text` consists of white space, semicolons and comments.
fn has_no_code(mut text: &str) -> bool {
    loop {
        text = text.trim_start_matches(|character: char| character.is_whitespace() || character == ';');
        let comment_and_rest = match text.split_at_checked(2) {
            Some(("//", rest)) => rest.split_once(['\n', '\r', '\u{2028}', '\u{2029}']),
            Some(("/*", rest)) => rest.split_once("*/"),
            _ => return text.is_empty(),
        };
        text = comment_and_rest.map_or("", |(_, rest)| rest);
    }
}
