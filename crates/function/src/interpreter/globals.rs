//! The global scope of a function: `emit`, `log`, and the built-ins as the scripts in `prelude/` leave them.

use rquickjs::function::{Opt, Rest};
use rquickjs::{Coerced, Ctx, Exception, Function, Object, Result, Value};

use super::attempt::CurrentAttempt;
use super::exceptions;
use super::source::FILE_NAME;
use crate::limits::MESSAGE_BYTES_MAX;

pub fn install<'js>(ctx: &Ctx<'js>, attempt: &CurrentAttempt) -> Result<()> {
    let current = attempt.clone();
    let emit = move |ctx: Ctx<'js>, key: Opt<Value<'js>>, value: Opt<Value<'js>>| {
        if !current.lock().has_failed() {
            let (key, value) = (json(key.0)?, json(value.0)?);
            current.lock().emit(key, value);
        }
        if current.lock().has_failed() {
            Err(Exception::throw_range(&ctx, "a limit is exceeded"))
        } else {
            Ok(())
        }
    };
    ctx.globals().set("emit", Function::new(ctx.clone(), emit)?)?;

    // Formatting may run the user's code, so an index does it too: its results must equal those of a dry run.
    let current = attempt.clone();
    let log = move |values: Rest<Value<'js>>| -> Result<()> {
        let mut line = String::new();
        for value in values.0 {
            if line.len() <= MESSAGE_BYTES_MAX {
                line = line + &describe(value)? + " ";
            }
        }
        line.pop();
        current.lock().log(&line);
        Ok(())
    };
    ctx.globals().set("log", Function::new(ctx.clone(), log)?)?;

    ctx.eval::<(), _>(include_str!("../../prelude/date.js"))?;
    let set_up: Function = ctx.eval(include_str!("../../prelude/scope.js"))?;
    let internals: Object = set_up.call((exceptions::observer(ctx, attempt.clone())?, FILE_NAME))?;
    assert!(
        ctx.store_userdata(internals).is_ok(),
        "the user data of a new context is not borrowed"
    );
    ctx.eval(include_str!("../../prelude/freeze.js"))
}

/// The object that `prelude/scope.js` returns. The user's code cannot reach it.
pub fn internals<'js>(ctx: &Ctx<'js>) -> Object<'js> {
    ctx.userdata::<Object>().expect("the globals are installed").clone()
}

/// Formats a logged or thrown value: plain objects and arrays as JSON, everything else as a string.
pub fn describe(value: Value<'_>) -> Result<String> {
    if value.is_object() && !value.is_error() && !value.is_function() {
        return json(Some(value));
    }
    value.get::<Coerced<rquickjs::String>>()?.0.to_string_lossy()
}

fn json(value: Option<Value<'_>>) -> Result<String> {
    let text = match value {
        Some(value) if !value.is_null() => value.ctx().json_stringify(&value)?,
        _ => None,
    };
    text.map_or_else(|| Ok("null".to_owned()), |text| text.to_string())
}
