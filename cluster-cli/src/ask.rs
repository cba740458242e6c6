//! Input from the user: questions at the terminal, standard input, and text files.

use std::io::{IsTerminal, Write};
use std::path::Path;

use banyan_core::limits::PACKET_BYTES_LIMIT;
use banyan_runtime::files::secret::surprise_in;
use banyan_runtime::files::text;
use banyan_runtime::files::text::MARK;

use crate::complain;
use crate::error::CliError;
use crate::output::printable;

/// Asks for a password without showing it. Without a terminal, the next line of standard input is the password.
pub(crate) fn password(question: &str) -> Result<String, CliError> {
    Ok(marked_password(question)?.trim_start_matches(MARK).to_owned())
}

/// As [`password`], with the byte order mark that may precede it.
pub(crate) fn marked_password(question: &str) -> Result<String, CliError> {
    let password = if std::io::stdin().is_terminal() {
        rpassword::prompt_password(format!("{question}: "))?
    } else {
        line()?.unwrap_or_default()
    };
    if password.trim_start_matches(MARK).is_empty() {
        return Err(CliError::Usage(format!(
            "{question}: it is empty. Type it, or write it as one line to standard input"
        )));
    }
    Ok(password)
}

/// The text of the file at `path`; of standard input if it is `-` or `None`.
pub(crate) fn text(path: Option<&Path>) -> Result<String, CliError> {
    // More than any request of a node can have.
    let bytes_max = 8 * u64::from(PACKET_BYTES_LIMIT);
    let path = path.filter(|path| path.as_os_str() != "-");
    let text = match path {
        Some(path) => text::read(path, bytes_max),
        None => text::read_from(std::io::stdin().lock(), bytes_max),
    };
    let name = path.unwrap_or(Path::new("standard input")).display();
    text.map_err(|error| CliError::Usage(format!("{name}: {error}")))
}

/// The next line of standard input; `None` at its end.
pub(crate) fn line() -> Result<Option<String>, CliError> {
    let line = text::read_line(&mut std::io::stdin().lock());
    line.map_err(|error| CliError::Usage(format!("standard input: {error}")))
}

/// Asks for a new password, at a terminal twice.
pub(crate) fn new_password(question: &str) -> Result<String, CliError> {
    let first = password(question)?;
    if std::io::stdin().is_terminal() && password("The same again")? != first {
        return Err(CliError::Usage(
            "the two passwords differ; nothing was changed".to_owned(),
        ));
    }
    if let Some(surprise) = surprise_in(&first) {
        complain(&format_args!("warning: {surprise}"));
    }
    Ok(first)
}

/// Asks before a command discards data in bulk. `loss` is a sentence that names the data.
pub(crate) fn before_loss(loss: &str) -> Result<(), CliError> {
    complain(&printable(loss));
    to_confirm("Type yes to continue:", "yes")
}

/// Asks `question` and returns only if the answer is `expected`.
pub(crate) fn to_confirm(question: &str, expected: &str) -> Result<(), CliError> {
    let refused = |text: &str| Err(CliError::Usage(text.to_owned()));
    if !std::io::stdin().is_terminal() {
        return refused("cannot ask for confirmation without a terminal: add --yes to continue");
    }
    let mut stderr = std::io::stderr();
    write!(stderr, "{question} ")?;
    stderr.flush()?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    if answer.trim() == expected {
        return Ok(());
    }
    refused("not confirmed; nothing was changed")
}
