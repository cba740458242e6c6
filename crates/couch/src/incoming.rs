//! A document as a client sends it.

use std::io::{self, BufRead};

use banyan_core::limits::HISTORY_REVS;
use banyan_core::sync::{Rev, RevId};
use serde::Deserialize;

use crate::attached::{self, Attached};
use crate::{Invalid, Scanner, members};

/// Ancestors beyond this number are ignored. A client with a longer history than ours needs them to reach a revision that we know.
const ANCESTORS_MAX: usize = 10 * HISTORY_REVS;
/// Largest value of a reserved member, bytes.
const RESERVED_BYTES_MAX: usize = 1024 * 1024;
/// Members that a client has read with the document, and may send back.
const IGNORED: [&str; 4] = ["_conflicts", "_deleted_conflicts", "_revs_info", "_local_seq"];

/// A document, with its reserved members apart from the others.
#[derive(Debug, Clone)]
pub struct Incoming {
    /// `_id`.
    pub id: Option<String>,
    /// `_rev`.
    pub rev: Option<String>,
    /// `false` with `_deleted`.
    pub is_live: bool,
    /// The other members, as an object. Their syntax is not checked yet.
    pub members: String,
    /// `_attachments`.
    pub attachments: Vec<Attached>,
    /// Why it must be refused. The rest was read nevertheless, so the refusal can name it.
    pub problem: Option<Invalid>,
    history: Option<History>,
}

/// `_revisions`.
#[derive(Debug, Clone, Deserialize)]
struct History {
    start: u64,
    ids: Vec<String>,
}

impl Default for Incoming {
    fn default() -> Self {
        Self {
            id: None,
            rev: None,
            is_live: true,
            members: "{}".to_owned(),
            attachments: Vec::new(),
            problem: None,
            history: None,
        }
    }
}

impl Incoming {
    /// Reads the next value. Keeps at most `bytes_max` of its members, and none of the data of attachments.
    ///
    /// # Errors
    /// It is not an object, or the scanner cannot find its end.
    pub fn read(scanner: &mut Scanner<impl BufRead>, bytes_max: usize) -> io::Result<Self> {
        let mut document = Self::default();
        scanner.enter(b'{')?;
        while let Some(spelling) = scanner.next_spelling(bytes_max)? {
            let name = spelling
                .as_deref()
                .and_then(|text| serde_json::from_str::<String>(text).ok());
            let read = match name.as_deref().unwrap_or_default() {
                "_id" => {
                    let id = reserved(scanner, "_id")?.map_err(|error| Invalid::Id(error.to_string()));
                    id.map(|id| document.id = id)
                }
                "_rev" => reserved(scanner, "_rev")?.map(|rev| document.rev = rev),
                "_revisions" => reserved(scanner, "_revisions")?.map(|history| document.history = history),
                "_deleted" => reserved(scanner, "_deleted")?.map(|deleted| document.is_live = deleted != Some(true)),
                "_attachments" => attached::read_all(scanner)?.map(|all| document.attachments = all),
                name if IGNORED.contains(&name) => scanner.skip().map(|_| Ok(()))?,
                _ => {
                    let value = scanner.text(bytes_max.saturating_sub(document.members.len()))?;
                    let member = spelling.zip(value).ok_or_else(too_large);
                    member.map(|(spelling, value)| members::append(&mut document.members, &spelling, &value))
                }
            };
            document.problem = document.problem.or(read.err());
        }
        Ok(document)
    }

    /// The revision that the document names, and its ancestors.
    ///
    /// # Errors
    /// `_rev` or `_revisions` is invalid.
    pub fn path(&self) -> Result<Option<(Rev, Vec<RevId>)>, Invalid> {
        let Some(History { start, ids }) = &self.history else {
            let rev = self.rev.as_deref().map(str::parse).transpose().map_err(Invalid::form)?;
            return Ok(rev.map(|rev| (rev, Vec::new())));
        };
        let rev = Rev::new(*start, ids.first().map_or("", String::as_str)).map_err(Invalid::form)?;
        let ancestors: Result<_, _> = ids.iter().skip(1).take(ANCESTORS_MAX).map(|id| id.parse()).collect();
        Ok(Some((rev, ancestors.map_err(Invalid::form)?)))
    }
}

/// Reads the value of the member `name`; `None` for `null`.
pub(crate) fn reserved<T: serde::de::DeserializeOwned>(
    scanner: &mut Scanner<impl BufRead>,
    name: &str,
) -> io::Result<Result<Option<T>, Invalid>> {
    let text = scanner.text(RESERVED_BYTES_MAX)?.ok_or_else(too_large);
    let invalid = |error| Invalid::form(format_args!("{name}: {error}"));
    Ok(text.and_then(|text| serde_json::from_str(&text).map_err(invalid)))
}

fn too_large() -> Invalid {
    Invalid::TooLarge("the document is too large; split it, or move large parts into attachments".to_owned())
}
