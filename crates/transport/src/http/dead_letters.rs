//! Sends the dead letters of a sink or a group again.

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::counts::Retried;
use banyan_core::command::RetryLetters;
use banyan_core::dead_letter::LetterOwner;
use banyan_core::state::{Outcome, StateSnapshot};
use banyan_service::jobs::sinks::dead_letters::{self, DEAD_LETTERS_MAX};

use crate::http::access::Caller;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};

/// The most dead letters of one command.
const COMMAND_TOPICS_MAX: usize = 256;
/// The largest size of the topics of one command, bytes.
const COMMAND_BYTES_MAX: usize = 128 * 1024;

/// Takes the dead letters that `owner` has in `snapshot`.
pub(super) async fn retry(
    http: &Caller,
    target: &RequestTarget,
    snapshot: &StateSnapshot,
    owner: LetterOwner,
) -> Answer {
    let unchanged_since = target.query()?.number("unchanged_since")?.unwrap_or(snapshot.revision);
    let searched = owner.clone();
    let found = http.service.inspector().run(snapshot, move |snapshot| {
        dead_letters::find(snapshot, &searched, unchanged_since, DEAD_LETTERS_MAX)
    });
    let found = found.await?;
    let (mut left, mut retried) = (found.as_slice(), 0);
    while !left.is_empty() {
        let mut bytes = 0;
        let topics = left.iter().take(COMMAND_TOPICS_MAX).take_while(|topic| {
            bytes += topic.len();
            bytes <= COMMAND_BYTES_MAX
        });
        let command = RetryLetters {
            owner: owner.clone(),
            topics: topics.cloned().collect(),
        };
        match http.write(command).await? {
            Outcome::Retried { done_count, sent_count } => {
                left = left.get(done_count.max(1)..).unwrap_or_default();
                retried += sent_count as u64;
            }
            Outcome::NotFound => return Err(Failure::unavailable("Another request has removed the sink.")),
            other => return Err(Failure::of_outcome(&other)),
        }
    }
    let answer = Retried {
        retried,
        kept: found.len() as u64 - retried,
        more: found.len() == DEAD_LETTERS_MAX && retried > 0,
        unchanged_since,
    };
    Ok(Json(answer).into_response())
}
