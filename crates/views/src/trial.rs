//! Checks and dry runs of definitions that are not stored.

use std::sync::Arc;

use banyan_api::view::ViewTrial;
use banyan_core::state::StateSnapshot;
use banyan_function::{EngineError, Purpose};
use banyan_index::{Definition, IndexError, InvalidDefinition, Mapper};
use banyan_runtime::blocking;
use banyan_security::Access;
use tokio::time::Instant;

use crate::{ViewError, Views};

impl Views {
    /// Has the engine check the function of `definition`, if it has one.
    ///
    /// # Errors
    /// The function is invalid, or this node cannot run functions.
    pub async fn check(&self, definition: Definition) -> Result<(), ViewError> {
        self.with_mapper(definition, |_| Ok(())).await
    }

    /// Maps the first records of `state`.
    ///
    /// # Errors
    /// As [`check`](Self::check); or the client may not read all topics of the filter.
    pub async fn try_out(
        &self,
        access: &Access,
        definition: Definition,
        state: StateSnapshot,
    ) -> Result<ViewTrial, ViewError> {
        access.require_whole_view(&definition.filter)?;
        self.with_mapper(definition, move |mapper| {
            let begun = Instant::now();
            banyan_index::try_out(mapper, &state, || begun.elapsed())
        })
        .await
    }

    async fn with_mapper<T: Send + 'static>(
        &self,
        definition: Definition,
        work: impl FnOnce(Mapper) -> Result<T, IndexError> + Send + 'static,
    ) -> Result<T, ViewError> {
        let (turn, engine) = (
            Arc::clone(&self.trials).acquire_owned().await,
            Arc::clone(&self.parts.functions),
        );
        let worked = blocking::run_in_background(move || {
            // Held by the thread, which continues if the client disconnects.
            let _turn = turn;
            work(Mapper::start(definition, &*engine, Purpose::Trial)?)
        });
        worked.await.map_err(|error| match error {
            IndexError::Store(error) => error.into(),
            IndexError::Engine(EngineError::Invalid(fault)) => InvalidDefinition {
                field: "map".to_owned(),
                fault,
            }
            .into(),
            IndexError::Engine(silent @ EngineError::Silent) => InvalidDefinition::new("map", silent).into(),
            IndexError::Engine(EngineError::Unavailable(reason)) => ViewError::Unavailable(reason),
        })
    }
}
