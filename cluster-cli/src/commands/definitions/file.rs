//! Reads the files of definitions. Each mistake has its line.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use banyan_api::duration::parse_seconds;
use banyan_api::timestamp::parse_date;
use serde_json::{Map, Value};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::kind::{Id, Kind, Member, key_text};
use super::secret::Reference;
use super::settings::{Form, Mistake, unknown};
use super::variable;
use crate::error::CliError;
use crate::output::parse_bytes;
use crate::{ask, complain};

/// Stands for the `null` of the API where that is not the default.
pub(super) const UNLIMITED: &str = "unlimited";
/// Mistakes that are printed.
const MISTAKES_MAX: usize = 20;

/// The definitions that a cluster is to have.
pub(super) struct Wanted {
    /// The names of their files, and the word for its lines.
    pub(super) origin: (String, &'static str),
    pub(super) definitions: BTreeMap<Id, Definition>,
}

#[derive(Default)]
pub(super) struct Definition {
    /// In their [form](Form), without secrets.
    pub(super) settings: Value,
    pub(super) secrets: BTreeMap<Member, Reference>,
    /// The name of its file.
    pub(super) file: Arc<str>,
    /// The line of each member. The empty one has that of the whole.
    pub(super) lines: BTreeMap<Member, u64>,
}

impl Wanted {
    /// `text` with the place of a member of the definition `id`.
    pub(super) fn at(&self, id: &Id, member: &[String], text: impl Display) -> String {
        match self.definitions.get(id) {
            Some(definition) => self.place(id, definition, member, text),
            None => format!("{id}: {text}"),
        }
    }

    fn place(&self, id: &Id, definition: &Definition, member: &[String], text: impl Display) -> String {
        let mut prefixes = (0..=member.len()).rev().map(|count| &member[..count]);
        let line = prefixes.find_map(|prefix| definition.lines.get(prefix)).unwrap_or(&1);
        let keys = member.iter().filter(|key| key.parse::<usize>().is_err());
        let keys = String::from_iter(keys.map(|key| format!(".{}", key_text(key))));
        format!("{}, {} {line}: {id}{keys}: {text}", definition.file, self.origin.1)
    }

    /// Adds a definition whose settings are as a user has written them. The error has its place.
    pub(super) fn add(&mut self, id: Id, mut definition: Definition) -> Result<(), String> {
        if let Some(earlier) = self.definitions.get(&id) {
            let line = earlier.lines.values().next().unwrap_or(&1);
            let text = format!(
                "{}, {} {line} defines it too: remove one of them",
                earlier.file, self.origin.1
            );
            return Err(self.place(&id, &definition, &[], text));
        }
        let named = id.check_name().map_err(|advice| Mistake(Vec::new(), advice));
        let credentials = definition.secrets.keys().filter(|member| member.len() == 1);
        let named = named.and(match Vec::from_iter(credentials)[..] {
            [one, other, ..] => Err(Mistake(other.clone(), format!("give either this or `{}`", one[0]))),
            _ => Ok(()),
        });
        match named.and_then(|()| (Form::of(id.kind).given)(&definition.settings)) {
            Ok(settings) => definition.settings = settings,
            Err(Mistake(member, text)) => return Err(self.place(&id, &definition, &member, text)),
        }
        self.definitions.insert(id, definition);
        Ok(())
    }
}

/// Prints the mistakes, and fails if there are any.
pub(super) fn refuse(mistakes: &[String]) -> Result<(), CliError> {
    mistakes.iter().take(MISTAKES_MAX).for_each(|mistake| complain(mistake));
    match mistakes.len() {
        0 => Ok(()),
        1..=MISTAKES_MAX => Err(CliError::Usage("nothing was changed".to_owned())),
        count => Err(CliError::Usage(format!("{count} mistakes in all; nothing was changed"))),
    }
}

/// Reads several files as one.
pub(super) fn read(paths: &[PathBuf]) -> Result<Wanted, CliError> {
    let names = Vec::from_iter(paths.iter().map(|path| name_of(path)));
    let mut wanted = Wanted {
        origin: (names.join(", "), "line"),
        definitions: BTreeMap::new(),
    };
    let mut mistakes = Vec::new();
    for path in paths {
        mistakes.extend(parse(path, &ask::text(Some(path))?, &mut wanted));
    }
    refuse(&mistakes)?;
    Ok(wanted)
}

pub(super) fn name_of(path: &Path) -> String {
    let name = if path == "-" { Path::new("standard input") } else { path };
    name.display().to_string()
}

/// Adds the definitions in `text`, the content of the file at `path`. Returns its mistakes.
pub(super) fn parse(path: &Path, text: &str, wanted: &mut Wanted) -> Vec<String> {
    let mut reader = Reader {
        name: name_of(path).into(),
        line_ends: Vec::from_iter(text.match_indices('\n').map(|(at, _)| at)),
        folder: path.parent().unwrap_or(Path::new("")),
        wanted,
        mistakes: Vec::new(),
    };
    match DeTable::parse(text) {
        Ok(tables) => tables
            .get_ref()
            .iter()
            .for_each(|(key, value)| reader.read_kind(key, value)),
        Err(error) => reader.note(error.span().map_or(0, |span| span.start), error.message()),
    }
    reader.mistakes.sort();
    reader.mistakes.into_iter().map(|(_, text)| text).collect()
}

/// The text that a value was parsed from. A variable has no lines, and cannot name another variable.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    File,
    Variable,
}

struct Reader<'a> {
    name: Arc<str>,
    line_ends: Vec<usize>,
    /// References are relative to it.
    folder: &'a Path,
    wanted: &'a mut Wanted,
    /// Each after its offset in the file.
    mistakes: Vec<(usize, String)>,
}

impl Reader<'_> {
    fn line(&self, offset: usize) -> u64 {
        1 + self.line_ends.partition_point(|end| *end < offset) as u64
    }

    fn note(&mut self, offset: usize, text: impl Display) {
        let text = format!("{}, line {}: {text}", self.name, self.line(offset));
        self.mistakes.push((offset, text));
    }

    fn read_kind(&mut self, key: &Spanned<impl AsRef<str>>, value: &Spanned<DeValue<'_>>) {
        let (table, offset, kinds) = (key.get_ref().as_ref(), key.span().start, Kind::ALL);
        let Some(&kind) = kinds.iter().find(|kind| kind.table() == table) else {
            return self.note(offset, unknown("table", table, kinds.iter().map(|kind| kind.table())));
        };
        match value.get_ref() {
            _ if kind.is_single() => self.read_definition(Id::new(kind, ""), offset, value),
            DeValue::Table(named) => {
                for (name, value) in named {
                    self.read_definition(Id::new(kind, name.get_ref()), name.span().start, value);
                }
            }
            _ => self.note(
                offset,
                format_args!("begin each of the {table} with a line [{table}.NAME]"),
            ),
        }
    }

    fn read_definition(&mut self, id: Id, offset: usize, value: &Spanned<DeValue<'_>>) {
        if !matches!(value.get_ref(), DeValue::Table(_)) {
            let header = Id::new(id.kind, "NAME");
            return self.note(
                offset,
                format_args!("{id} is not a table: begin it with a line [{header}]"),
            );
        }
        let mut definition = Definition {
            file: self.name.clone(),
            ..Definition::default()
        };
        let read = self.convert(id.kind, value, Source::File, &mut Vec::new(), &mut definition);
        definition.lines.insert(Vec::new(), self.line(offset));
        let added = match read {
            Ok(settings) => self.wanted.add(id, Definition { settings, ..definition }),
            Err(Mistake(member, text)) => Err(self.wanted.place(&id, &definition, &member, text)),
        };
        self.mistakes.extend(added.err().map(|text| (offset, text)));
    }

    /// The JSON of the value of `member`. Its lines and secrets go to `definition`.
    fn convert(
        &self,
        kind: Kind,
        value: &Spanned<DeValue<'_>>,
        source: Source,
        member: &mut Member,
        definition: &mut Definition,
    ) -> Result<Value, Mistake> {
        if source == Source::File {
            definition.lines.insert(member.clone(), self.line(value.span().start));
        }
        let mut below = |key: String, value| {
            member.push(key.clone());
            let converted = self.convert(kind, value, source, member, definition);
            member.pop();
            converted.map(|json| (key, json))
        };
        let json = match value.get_ref() {
            DeValue::Table(table) => {
                let members = table.iter().map(|(key, value)| below(key.get_ref().to_string(), value));
                Ok(Value::Object(members.collect::<Result<Map<_, _>, _>>()?))
            }
            DeValue::Array(array) => {
                let elements = array
                    .iter()
                    .enumerate()
                    .map(|(at, value)| Ok(below(at.to_string(), value)?.1));
                Ok(Value::Array(elements.collect::<Result<_, _>>()?))
            }
            DeValue::String(text) => Ok(text.as_ref().into()),
            DeValue::Boolean(flag) => Ok((*flag).into()),
            DeValue::Integer(number) => u64::from_str_radix(number.as_str(), number.radix())
                .map(Value::from)
                .map_err(|_| "write a whole number that is not negative"),
            DeValue::Float(_) => Err("write a whole number, or a text in quotes"),
            DeValue::Datetime(time) => parse_date(&time.to_string())
                .map(Value::from)
                .ok_or("write a time with its offset, such as 2026-01-31T12:00:00Z"),
        };
        if let Some(name) = json
            .as_ref()
            .ok()
            .and_then(|json| variable::named_by(kind, member, json))
            && source == Source::File
            && !kind.is_secret(member)
        {
            return self.convert_variable(kind, name, member, definition);
        }
        let json = json
            .map_err(str::to_owned)
            .and_then(|json| match kind.is_secret(member) {
                true => {
                    definition
                        .secrets
                        .insert(member.clone(), Reference::parse(&json, self.folder)?);
                    Ok(Value::Null)
                }
                false => self.expand(kind, member, json),
            });
        let mut json = json.map_err(|text| Mistake(member.clone(), text))?;
        // For the API, `null` removes a password. It keeps the value of a header.
        if let Some(settings) = json.as_object_mut().filter(|_| member.is_empty()) {
            settings.retain(|key, _| !kind.is_secret(std::slice::from_ref(key)));
        }
        Ok(json)
    }

    /// As [`convert`](Self::convert), for the text of the environment variable `name`.
    fn convert_variable(
        &self,
        kind: Kind,
        name: &str,
        member: &mut Member,
        definition: &mut Definition,
    ) -> Result<Value, Mistake> {
        let text = Reference::Variable(name.to_owned()).read("");
        let text = text.map_err(|advice| Mistake(member.clone(), advice))?;
        let advice = match self.expand(kind, member, text.as_str().into()) {
            Ok(json) if !json.is_string() || variable::takes_text(kind, member) => return Ok(json),
            Ok(_) => r#"write it as the file would, such as 5, true or ["a", "b"]"#.to_owned(),
            Err(advice) => advice,
        };
        match DeValue::parse(text.trim()) {
            Ok(value) => self.convert(kind, &value, Source::Variable, member, definition),
            Err(_) => Err(Mistake(
                member.clone(),
                format!("the environment variable {name} does not fit: {advice}"),
            )),
        }
    }

    /// Converts what a file can write in a friendlier way than the API.
    fn expand(&self, kind: Kind, member: &[String], json: Value) -> Result<Value, String> {
        let member = Vec::from_iter(member.iter().map(String::as_str));
        let is_reference = json.get("file").or_else(|| json.get("env")).is_some();
        let read = |key| Reference::parse(&json, self.folder)?.read(key);
        match (&member[..], json.as_str()) {
            ([key @ ("ca" | "map")] | ["mqtt", key @ "certificate"], _) if is_reference => read(key).map(Value::from),
            ([key @ "keys"], _) if is_reference => serde_json::from_str(&read(key)?).map_err(|error| error.to_string()),
            (["expiry_s" | "keep_s" | "keep_changes"], Some(UNLIMITED)) if kind != Kind::Presence => Ok(Value::Null),
            (["bytes" | "keep_bytes"] | ["limits", "bytes_per_s"], Some(size)) => parse_bytes(size).map(Value::from),
            ([key] | ["mqtt", key], Some(length))
                if key.ends_with("_s") || ["pace", "keep_deletions"].contains(key) =>
            {
                Ok(parse_seconds::<u64>(length)?.into())
            }
            _ => Ok(json),
        }
    }
}
