//! Passwords and tokens in files.

use std::fs::File;
use std::io;
use std::path::Path;

use super::invalid;
use super::text::{self, SMALL_BYTES_MAX};

/// The one line of the file at `path` that is not blank. Spaces at its ends are part of it.
///
/// # Errors
/// The file is not text, or has no such line or several.
pub fn line_in(path: &Path) -> io::Result<String> {
    let text = text::read(path, SMALL_BYTES_MAX).map_err(io::Error::other)?;
    let lines: Vec<_> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    match lines[..] {
        [line] => Ok(line.to_owned()),
        [] => Err(invalid("it is empty; write the secret as one line")),
        _ => Err(invalid(format!(
            "it has {} lines; write only the secret, as one line",
            lines.len()
        ))),
    }
}

/// The token in the file at `path`, which may be written as in a header: after `Bearer`.
///
/// # Errors
/// See [`line_in`]; or the line contains more than a token.
pub fn token_in(path: &Path) -> io::Result<String> {
    let line = line_in(path)?;
    let line = line.trim();
    let token = line.strip_prefix("Bearer ").unwrap_or(line).trim();
    let token = token.trim_matches(['"', '\'']);
    match token.chars().find(|&c| !c.is_ascii_graphic() || c == '"') {
        Some(other) => Err(invalid(format!(
            "it contains {other:?}, which no token does; write only the token"
        ))),
        None => Ok(token.to_owned()),
    }
}

/// The password for a new user in the file at `path`: all its text between blank lines. Spaces and further lines are part of it,
/// because clients may send them; [`surprise_in`] names them.
///
/// # Errors
/// The file is not text, or is empty.
pub fn password_in(path: &Path) -> io::Result<String> {
    let text = text::check(text::read_bytes(File::open(path)?, SMALL_BYTES_MAX)?).map_err(io::Error::other)?;
    let is_line_end = |c| c == '\r' || c == '\n';
    let first = text.len() - text.trim_start().len();
    let last = text.trim_end().len();
    if first >= last {
        return Err(invalid("it is empty; write the password as one line"));
    }
    let start = text[..first].rfind(is_line_end).map_or(0, |at| at + 1);
    let end = text[last..].find(is_line_end).map_or(text.len(), |at| last + at);
    Ok(text[start..end].to_owned())
}

/// A warning about a part of `password` that its author has probably not intended.
#[must_use]
pub fn surprise_in(password: &str) -> Option<&'static str> {
    let is_quoted = |quote| password.len() > 1 && password.starts_with(quote) && password.ends_with(quote);
    if password.contains(['\r', '\n']) {
        Some("the password has several lines, and a login needs all of them")
    } else if password.trim() != password {
        Some("the password begins or ends with white space, which is part of it")
    } else if is_quoted('"') || is_quoted('\'') {
        Some("the password is in quotes, which are part of it")
    } else {
        None
    }
}
