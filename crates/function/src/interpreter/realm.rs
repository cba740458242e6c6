//! A QuickJS runtime with frozen built-ins and one compiled function.

use rquickjs::context::intrinsic::{Date, Eval, Json, MapSet, Promise, Proxy, RegExp, TypedArrays};
use rquickjs::{Context, Ctx, Function, Runtime};

use super::attempt::{Attempt, Budget, CurrentAttempt, Violation};
use super::globals::{self, internals};
use super::{exceptions, source};
use crate::{EngineError, Input};

/// Without `performance` and `WeakRef`. The syntax of async functions requires `Promise`.
type Intrinsics = (Date, Eval, Json, MapSet, Promise, Proxy, RegExp, TypedArrays);

pub struct Realm {
    source: String,
    context: Context,
    attempt: CurrentAttempt,
}

impl Realm {
    pub fn new(source: &str) -> Result<Self, EngineError> {
        let realm = Self::uncompiled(source).map_err(|error| {
            EngineError::Unavailable(format!(
                "cannot create a JavaScript runtime ({error}): check the free memory"
            ))
        })?;
        let attempt = realm.run(Budget::FULL, |ctx| {
            internals(ctx).set("factory", source::compile(ctx, source)?)
        });
        attempt
            .fault()
            .map_or(Ok(realm), |fault| Err(EngineError::Invalid(fault)))
    }

    fn uncompiled(source: &str) -> rquickjs::Result<Self> {
        let runtime = Runtime::new()?;
        let context = Context::custom::<Intrinsics>(&runtime)?;
        let attempt = CurrentAttempt::default();
        context.with(|ctx| globals::install(&ctx, &attempt))?;
        let current = attempt.clone();
        runtime.set_interrupt_handler(Some(Box::new(move || current.lock().on_interrupt())));
        Ok(Self {
            source: source.to_owned(),
            context,
            attempt,
        })
    }

    pub fn map(&self, input: &Input, budget: Budget) -> Attempt {
        self.run(budget, |ctx| {
            internals(ctx).get::<_, Function>("map")?.call((
                ctx.json_parse(input.json.as_str())?,
                input.topic.as_str(),
                input.timestamp_us as f64,
                input.publisher.as_str(),
                input.content_type.as_deref(),
            ))
        })
    }

    fn run(&self, budget: Budget, work: impl FnOnce(&Ctx<'_>) -> rquickjs::Result<()>) -> Attempt {
        let runtime = self.context.runtime();
        runtime.set_memory_limit(budget.memory_bytes);
        runtime.set_max_stack_size(budget.stack_bytes);
        *self.attempt.lock() = Attempt::new(budget);
        self.context.with(|ctx| match work(&ctx) {
            Ok(()) => {}
            Err(_) if ctx.has_exception() => self.record_uncaught(&ctx),
            Err(error) => self.attempt.lock().fail(error.to_string(), None),
        });
        let mut attempt = std::mem::take(&mut *self.attempt.lock());
        attempt.position = attempt.position.map(|position| position.in_characters(&self.source));
        if runtime.is_job_pending() {
            attempt.violate(Violation::PendingJob);
        }
        attempt
    }

    fn record_uncaught(&self, ctx: &Ctx<'_>) {
        let thrown = ctx.catch();
        let position = self.attempt.lock().position;
        if let Some(violation) = exceptions::violation(&thrown) {
            return self.attempt.lock().violate(violation);
        }
        let message = globals::describe(thrown).unwrap_or_else(|_| {
            if let Some(violation) = exceptions::violation(&ctx.catch()) {
                self.attempt.lock().violate(violation);
            }
            "the function throws a value that cannot be printed: throw an Error".to_owned()
        });
        self.attempt.lock().fail(message, position);
    }
}
