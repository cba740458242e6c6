//! Values that begin with a hyphen, such as the payload `-5`.
//!
//! The argument parser treats all of them as options. No option is a number, so a number is accepted as a value. Other
//! text can be a mistyped option: it is refused, and the error shows the command that passes it as a value.

use std::ffi::{OsStr, OsString};

use clap::Parser;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};

/// Parses the arguments of a command line, beginning with the program name.
///
/// # Errors
/// As [`Parser::try_parse_from`].
pub(crate) fn parse<P: Parser>(arguments: &[OsString]) -> Result<P, Error> {
    P::try_parse_from(arguments).or_else(|mut error| {
        let Some((at, as_value)) = as_value::<P>(arguments, &error) else {
            return Err(error);
        };
        match parse::<P>(&as_value) {
            Ok(parsed) if is_number(&arguments[at]) => Ok(parsed),
            Ok(_) => {
                let value = quoted(&arguments[at]);
                let command = as_value.iter().skip(1).map(|word| quoted(word)).collect::<Vec<_>>();
                let tip = format!("to pass {value} as a value, write: banyanctl {}", command.join(" "));
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
                Err(error)
            }
            Err(_) => {
                // The parser's own suggestion moves the value to the front, where it would become a different argument.
                error.remove(ContextKind::Suggested);
                Err(error)
            }
        }
    })
}

/// The position of the argument that was parsed as an unknown option, and the command line with this argument after
/// `--`.
fn as_value<P: Parser>(arguments: &[OsString], error: &Error) -> Option<(usize, Vec<OsString>)> {
    let (ErrorKind::UnknownArgument, Some(ContextValue::String(option))) =
        (error.kind(), error.get(ContextKind::InvalidArg))
    else {
        return None;
    };
    let is_option = |argument: &OsString| is_option(&argument.to_string_lossy(), option);
    let at = arguments
        .iter()
        .take_while(|argument| *argument != "--")
        .position(is_option)?;
    let (before, after) = (&arguments[..at], &arguments[at + 1..]);
    let (separator, value) = (OsString::from("--"), arguments[at].clone());
    // Options that follow must stay before `--`. This works only if the value is the last positional argument.
    let is_last = P::try_parse_from(before).is_ok() && !after.contains(&separator);
    Some((
        at,
        if is_last {
            [before, after, &[separator, value]].concat()
        } else {
            [before, &[separator, value], after].concat()
        },
    ))
}

/// Whether the parser reports `argument` as the option `option`: `--x` for `--x=1`, `-x` for `-yx`.
fn is_option(argument: &str, option: &str) -> bool {
    if option.starts_with("--") {
        return argument == option || argument.strip_prefix(option).is_some_and(|rest| rest.starts_with('='));
    }
    let letter = option.trim_start_matches('-');
    argument.starts_with('-') && !argument.starts_with("--") && argument.contains(letter)
}

fn is_number(argument: &OsStr) -> bool {
    argument.to_str().is_some_and(|text| text.parse::<f64>().is_ok())
}

/// `word`, quoted for a shell.
fn quoted(word: &OsStr) -> String {
    let word = word.to_string_lossy();
    let is_plain = |character: char| character.is_alphanumeric() || "-_./:@,=+%".contains(character);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.into_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Arguments;
    use crate::commands::Command;

    fn parsed(line: &[&str]) -> Result<String, Error> {
        let words: Vec<OsString> = ["banyanctl"].iter().chain(line).map(OsString::from).collect();
        let arguments = parse::<Arguments>(&words)?;
        let Command::Put(put) = arguments.command else {
            panic!("{line:?} is not `put`");
        };
        Ok(format!("{put:?}"))
    }

    #[test]
    fn numbers_are_values() {
        for number in ["-5", "-12.5", "-1e-05", "-.5", "-1E+3", "-0"] {
            let put = parsed(&["put", "t", number]).unwrap();
            assert!(put.contains(&format!("value: Some({number:?})")), "{put}");
            let put = parsed(&["put", "t", number, "--expiry", "60", "-o", "json"]).unwrap();
            assert!(
                put.contains(r#"expiry: Some("60")"#) && put.contains(&format!("value: Some({number:?})")),
                "{put}"
            );
        }
    }

    #[test]
    fn other_text_is_refused_with_the_command_that_stores_it() {
        for (line, command) in [
            (&["put", "t", "--x"][..], "put t -- --x"),
            (&["put", "t", "--x=1", "--expiry", "60"], "put t --expiry 60 -- --x=1"),
            (&["put", "t", "-x y"], "put t -- '-x y'"),
            (&["put", "--x", "5"], "put -- --x 5"),
        ] {
            let error = parsed(line).unwrap_err();
            assert_eq!(error.exit_code(), 2);
            let error = error.to_string();
            assert!(
                error
                    .lines()
                    .any(|line| line.ends_with(&format!("write: banyanctl {command}"))),
                "{error}"
            );
        }
        // No suggestion if the command would fail or store a different value.
        for line in [
            &["put", "t", "5", "--x"][..],
            &["put", "t", "--exipry", "60"],
            &["put", "t", "5", "--expiry", "-5"],
        ] {
            let error = parsed(line).unwrap_err().to_string();
            assert!(!error.contains(" -- "), "{error}");
        }
        assert!(
            parsed(&["put", "t", "--exipry", "60"])
                .unwrap_err()
                .to_string()
                .contains("'--expiry'")
        );
    }
}
