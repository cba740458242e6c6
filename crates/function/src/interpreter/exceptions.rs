//! Observes every exception before a `catch` receives it.
//!
//! QuickJS reports a full heap or stack as an ordinary exception. The observer is installed as
//! `Error.prepareStackTrace`; as long as it returns `undefined`, QuickJS calls it in each frame that a thrown value
//! passes. Errors therefore have no `stack`.
//!
//! QuickJS needs memory to interrupt a function. Only the timeout stops a loop that catches errors and keeps the heap
//! completely full.
//!
//! A callback must never use `Function::call`: rquickjs would measure the stack from that depth on, which defeats the
//! limit. The observer runs JavaScript through setters instead.

use rquickjs::{Ctx, Function, Result, Value};

use super::attempt::{CurrentAttempt, Violation};
use super::globals::internals;
use super::source::Position;

/// With less free memory than this, QuickJS may have built an incomplete error or stack trace.
const HEADROOM_BYTES: usize = 4096;

pub fn observer<'js>(ctx: &Ctx<'js>, attempt: CurrentAttempt) -> Result<Function<'js>> {
    Function::new(ctx.clone(), move |thrown: Value<'js>, call_sites: Value<'js>| {
        // Observing may itself exceed a limit. The next frame then supplies the position.
        if observe(&attempt, &thrown, &call_sites).is_err()
            && let Some(violation) = violation(&thrown.ctx().catch())
        {
            attempt.lock().violate(violation);
        }
    })
}

fn observe<'js>(attempt: &CurrentAttempt, thrown: &Value<'js>, call_sites: &Value<'js>) -> Result<()> {
    if let Some(violation) = violation(thrown) {
        attempt.lock().violate(violation);
    }
    attempt.lock().charge_slow_operation();
    let internals = internals(thrown.ctx());
    let is_new = internals.get::<_, Value>("thrown")? != *thrown && !attempt.lock().has_failed();
    if is_new || attempt.lock().position.is_none() {
        internals.set("callSites", call_sites)?;
        let position = Position::from_script(internals.get("line")?, internals.get("column")?);
        attempt.lock().position = position;
        internals.set("thrown", thrown)?;
    }
    if attempt.lock().violation.is_some() {
        // QuickJS discards an interrupt that occurs in the observer, so a loop that throws might never stop.
        internals.set("observer", rquickjs::Undefined)?;
    }
    Ok(())
}

/// Returns the limit that caused the exception `thrown`, if any.
pub fn violation(thrown: &Value<'_>) -> Option<Violation> {
    // QuickJS throws null if it cannot allocate an error.
    if thrown.is_null() || rquickjs::String::from_str(thrown.ctx().clone(), &" ".repeat(HEADROOM_BYTES)).is_err() {
        return Some(Violation::Memory);
    }
    let error = thrown.as_exception()?;
    let is_internal = error.get_prototype() == internals(thrown.ctx()).get("internalError").ok();
    match error.get::<_, String>("message").unwrap_or_default().as_str() {
        "Maximum call stack size exceeded" | "stack overflow" => Some(Violation::Stack),
        "out of memory" | "string too long" => Some(Violation::Memory),
        _ => is_internal.then_some(Violation::Memory),
    }
}
