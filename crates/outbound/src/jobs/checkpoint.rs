//! Where one direction of a job continues: a `_local` document on both sides.
//!
//! A side that was restored has an older checkpoint or none, and lacks what was copied since. So the older of both counts, and without a
//! pair the job starts from the beginning. A source that the job may only read keeps none.

use axum::http::Method;
use serde::{Deserialize, Serialize};

use super::Result;
use super::side::Side;

/// The document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Checkpoint {
    #[serde(rename = "_rev", skip_serializing_if = "Option::is_none")]
    rev: Option<String>,
    /// Random, and the same since the last start from the beginning.
    session: String,
    /// Counts the checkpoints of the session.
    count: u64,
    /// The target has all changes of the source up to this sequence number.
    seq: String,
}

#[derive(Deserialize)]
struct Written {
    rev: String,
}

/// The checkpoints of one direction.
pub(super) struct Checkpoints<'a> {
    source: &'a Side,
    target: &'a Side,
    path: String,
    current: Checkpoint,
    /// `None` if the source is read-only.
    at_source: Option<Checkpoint>,
    at_target: Checkpoint,
}

/// The sequence number in the checkpoint `id` of `side` alone.
pub(super) async fn seq_at(side: &Side, id: &str) -> Result<String> {
    Ok(read(side, &path_of(id)).await?.seq)
}

impl<'a> Checkpoints<'a> {
    /// Reads the pair with `id`. `random` names a new session.
    pub(super) async fn load(source: &'a Side, target: &'a Side, id: &str, random: u64) -> Result<Self> {
        let path = path_of(id);
        let (at_source, at_target) = tokio::try_join!(read(source, &path), read(target, &path))?;
        let is_pair = !at_target.session.is_empty() && at_source.session == at_target.session;
        let current = match is_pair {
            true if at_source.count < at_target.count => at_source.clone(),
            true => at_target.clone(),
            false => Checkpoint {
                session: format!("{random:016x}"),
                ..Checkpoint::default()
            },
        };
        let mut loaded = Self {
            source,
            target,
            path,
            current,
            at_source: Some(at_source),
            at_target,
        };
        if !is_pair {
            loaded.write_source().await?;
            if loaded.at_source.is_none() && !loaded.at_target.session.is_empty() {
                loaded.current = loaded.at_target.clone();
            }
            // Before anything is copied, so that `save` notices every later replacement of the target.
            loaded.write_target().await?;
        }
        Ok(loaded)
    }

    /// Empty at the beginning.
    pub(super) fn seq(&self) -> &str {
        &self.current.seq
    }

    /// Records that the target has everything up to `seq`, unless it was restored or replaced meanwhile. Returns whether that is new.
    pub(super) async fn save(&mut self, seq: String) -> Result<bool> {
        if read(self.target, &self.path).await? != self.at_target {
            return Err(self
                .target
                .error("the checkpoint has changed: the database was restored, or another node ran the job"));
        }
        if seq == self.current.seq {
            return Ok(false);
        }
        (self.current.seq, self.current.count) = (seq, self.current.count.saturating_add(1));
        self.write_target().await?;
        self.write_source().await.map(|()| true)
    }

    async fn write_target(&mut self) -> Result<()> {
        self.at_target = self.write(self.target, &self.at_target).await?;
        Ok(())
    }

    async fn write_source(&mut self) -> Result<()> {
        let Some(former) = &self.at_source else { return Ok(()) };
        self.at_source = match self.write(self.source, former).await {
            Err(error) if matches!(error.status, Some(401 | 403 | 405)) => None,
            written => Some(written?),
        };
        Ok(())
    }

    async fn write(&self, side: &Side, former: &Checkpoint) -> Result<Checkpoint> {
        let next = Checkpoint {
            rev: former.rev.clone(),
            ..self.current.clone()
        };
        let Written { rev } = side.parse(&side.send_json(Method::PUT, &self.path, &next).await?)?;
        Ok(Checkpoint { rev: Some(rev), ..next })
    }
}

fn path_of(id: &str) -> String {
    format!("/_local/{id}")
}

async fn read(side: &Side, path: &str) -> Result<Checkpoint> {
    match side.get(path).await {
        Err(error) if error.status == Some(404) => Ok(Checkpoint::default()),
        other => other,
    }
}
