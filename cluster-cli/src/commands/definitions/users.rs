//! `banyanctl user import`: makes a user of each row of a table.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use banyan_core::spelling::is_same;
use clap::Args;
use encoding_rs::Encoding;
use serde_json::{Value, json};

use super::change::{Skipped, first_of};
use super::columns::{self, Column};
use super::compare;
use super::execute::{self, LeftOut, NAMED_MAX, RunOptions};
use super::file::{Definition, Wanted, name_of, refuse};
use super::kind::{Id, Kind};
use super::plan::{self, texts};
use super::secret::{Reference, new_password, write_privately};
use super::session::Session;
use super::stored::{self, Stored};
use super::widening::tenant_of;
use crate::cell::{is_json, mark};
use crate::client::Client;
use crate::commands::import::{TextRow, is_total_label, parse_encoding, text_rows};
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, counted};

/// The column with the names is the first of these that the table has.
const NAME_COLUMNS: [&str; 4] = ["username", "user", "login", "name"];

/// The options for reading a table of users.
#[derive(Debug, Args)]
pub(super) struct TableFormat {
    /// The table's column with the names [default: username, user, login or name]
    #[arg(long, value_name = "COLUMN")]
    name_column: Option<String>,
    /// The encoding of a table that is neither UTF-8 nor UTF-16, such as windows-1252
    #[arg(long, value_parser = parse_encoding)]
    encoding: Option<&'static Encoding>,
}

impl TableFormat {
    /// The rows of `table`, and its column with the names.
    fn read(&self, table: &Path) -> Result<(Vec<TextRow>, &str), CliError> {
        let names = self
            .name_column
            .as_deref()
            .map_or(NAME_COLUMNS.to_vec(), |name| vec![name]);
        let rows = text_rows(Some(table).filter(|path| *path != "-"), &names, self.encoding)?;
        let name_column = names.iter().find(|name| has_column(&rows, name)).ok_or_else(|| {
            let advice = "write the name of each user in it, or name another column with --name-column";
            CliError::Usage(format!(
                "the table has no rows with the column `{}`: {advice}",
                names[names.len() - 1]
            ))
        })?;
        Ok((rows, name_column))
    }

    /// The users that `tables` name. A row that cannot be read is an error, because `--prune` would delete its user.
    pub(super) fn users_in(&self, tables: &[PathBuf]) -> Result<BTreeSet<Id>, CliError> {
        let (mut users, mut mistakes) = (BTreeSet::new(), Vec::new());
        for table in tables {
            let refused = |error| CliError::Usage(format!("--imported {}: {error}", table.display()));
            let (rows, name_column) = self.read(table).map_err(refused)?;
            for row in &rows {
                let id = user_in(row, name_column);
                let fault = row.fault.clone().or_else(|| id.check_name().err());
                mistakes.extend(fault.map(|fault| format!("{}, row {}: {fault}", name_of(table), row.number)));
                users.insert(id);
            }
        }
        refuse(&mistakes).map(|()| users)
    }
}

fn has_column(rows: &[TextRow], name: &str) -> bool {
    let mut cells = rows.iter().flat_map(|row| &row.cells);
    cells.any(|(column, _)| is_same(column, name))
}

fn repeated_columns(rows: &[TextRow]) -> impl Iterator<Item = &str> {
    let cells = rows.first().map_or(&[][..], |row| &row.cells);
    let is_repeated =
        |(at, (column, _)): &(usize, &(String, String))| cells[..*at].iter().any(|(other, _)| is_same(other, column));
    cells
        .iter()
        .enumerate()
        .filter(is_repeated)
        .map(|(_, (column, _))| column.as_str())
}

fn user_in(row: &TextRow, name_column: &str) -> Id {
    let name = row.cells.iter().find(|(column, _)| is_same(column, name_column));
    Id::new(Kind::Users, name.map_or("", |(_, name)| name))
}

/// Why `row` is probably no user, but something that a spreadsheet or a database has added.
fn doubt_about_row(row: &TextRow, name_column: &str, is_last: bool) -> Option<String> {
    let name = user_in(row, name_column).name;
    let is_rule = !name.is_empty() && name.chars().all(|character| "-+=| ".contains(character));
    let is_remark = name.starts_with('#') || name.starts_with('(') && name.ends_with(')');
    if is_total(row, name_column, is_last) {
        Some("the row is labelled as a total".to_owned())
    } else if row.cells.iter().all(|(column, cell)| is_same(column, cell)) {
        Some("the row repeats the header".to_owned())
    } else if is_rule || is_remark || matches!(&*name, "NULL" | "\\N" | "N/A") {
        Some(format!("`{name}` is no name, so the row is no user"))
    } else {
        None
    }
}

/// Whether `row` has the sums of a spreadsheet. Above the last row, it must have nothing but its label and numbers.
fn is_total(row: &TextRow, name_column: &str, is_last: bool) -> bool {
    let is_label = |cell: &str| cell.split([' ', ':']).any(is_total_label);
    let texts = row.cells.iter().filter(|(_, cell)| cell.contains(char::is_alphabetic));
    let has_only_numbers = row.cells.len() > 1 && texts.count() == 1;
    match is_label(&user_in(row, name_column).name) {
        true => is_last || has_only_numbers,
        // The column of the names may have their number.
        false => is_last && has_only_numbers && is_label(&row.cells[0].1),
    }
}

/// Arguments of `user import`.
#[derive(Debug, Args)]
#[command(
    after_help = "Columns: name, password or password_hash, roles, tenant, client_ids, networks, certificate, disabled. Every other \
    column is an attribute; write attributes.NAME if its name resembles a setting. Settings without a column stay as they are. The command is safe to repeat."
)]
pub(crate) struct Import {
    /// CSV, TSV or rows of JSON; - for standard input
    table: PathBuf,
    #[command(flatten)]
    format: TableFormat,
    /// The column with the passwords [default: password]
    #[arg(long, value_name = "COLUMN")]
    password_column: Option<String>,
    /// Leave out this column; can be repeated
    #[arg(long, value_name = "COLUMN")]
    skip: Vec<String>,
    /// A role of every user, beside those of the column `roles`; can be repeated
    #[arg(long = "role", value_name = "ROLE")]
    roles: Vec<String>,
    /// Generate a password for each user that has none, and add it to this CSV file
    #[arg(long, value_name = "FILE")]
    generate_passwords: Option<PathBuf>,
    #[command(flatten)]
    options: RunOptions,
}

impl Import {
    pub(in crate::commands) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let (rows, name_column) = self.format.read(&self.table)?;
        if let Some(column) = self
            .skip
            .iter()
            .chain(&self.password_column)
            .find(|column| !has_column(&rows, column))
        {
            return Err(CliError::Usage(format!("the table has no column `{column}`")));
        }
        crate::warnings::print(
            repeated_columns(&rows).map(|column| {
                format!("the table has several columns `{column}`, and only one counts; remove the others")
            }),
        );
        refuse(&self.doubts(&rows, name_column))?;
        let session = Session::new(client);
        // Attributes also fill the topics of presence and keep rules.
        let kinds = [Kind::Presence, Kind::Keeps, Kind::Roles, Kind::Users];
        let mut stored = stored::read(&session, kinds.into_iter())?;
        let mut wanted = Wanted {
            origin: (name_of(&self.table), "row"),
            definitions: BTreeMap::new(),
        };
        let mut mistakes = Vec::new();
        for row in &rows {
            mistakes.extend(self.add(row, name_column, &stored, &mut wanted).err());
        }
        mistakes.dedup();
        refuse(&mistakes)?;
        // Finds unknown roles before a password is generated.
        plan::steps(&wanted, &stored, &[])?;
        let mut left_out = LeftOut::default();
        if !self.options.yes {
            left_out.skipped = skip_other_tenants(&mut wanted, &stored);
        }
        self.add_passwords(&mut wanted, &stored)?;
        left_out.skipped.extend(compare::run(&session, &wanted, &mut stored)?);
        let steps = plan::steps(&wanted, &stored, &[])?;
        execute::run(&session, steps, &left_out, (&wanted, &stored), &self.options, output)
    }

    /// The cells of `row` that are neither its name nor skipped.
    fn cells<'a>(&'a self, row: &'a TextRow, name_column: &'a str) -> impl Iterator<Item = &'a (String, String)> {
        row.cells.iter().filter(move |(column, _)| {
            !is_same(column, name_column) && !self.skip.iter().any(|skipped| is_same(skipped, column))
        })
    }

    fn column<'a>(&self, name: &'a str) -> Column<'a> {
        match self.password_column.as_deref().is_some_and(|own| is_same(own, name)) {
            true => Column::Setting("password"),
            false => Column::of(name),
        }
    }

    /// One text for each column that is probably no attribute, and for each row that is probably no user.
    fn doubts(&self, rows: &[TextRow], name_column: &str) -> Vec<String> {
        let mut by_column = BTreeMap::<&str, Vec<&str>>::new();
        for (column, cell) in rows.iter().flat_map(|row| self.cells(row, name_column)) {
            by_column.entry(column).or_default().push(cell);
        }
        let unnamed = by_column
            .iter()
            .filter(|(name, _)| self.column(name) == Column::Other(name));
        let mut doubts = Vec::from_iter(unnamed.filter_map(|(name, cells)| columns::doubt(name, cells)));
        for (at, row) in rows.iter().enumerate() {
            if let Some(doubt) = doubt_about_row(row, name_column, at + 1 == rows.len()) {
                doubts.push(format!(
                    "{}, row {}: {doubt}: remove it. If it is a user, create that with `banyanctl user set`",
                    name_of(&self.table),
                    row.number
                ));
            }
        }
        doubts
    }

    fn add(&self, row: &TextRow, name_column: &str, stored: &Stored, wanted: &mut Wanted) -> Result<(), String> {
        let at = |text: &str| format!("{}, row {}: {text}", wanted.origin.0, row.number);
        if let Some(fault) = &row.fault {
            return Err(at(fault));
        }
        let id = user_in(row, name_column);
        if let Some(earlier) = wanted
            .definitions
            .get(&id)
            .and_then(|earlier| earlier.lines.values().next())
        {
            return Err(at(&format!("{id} is in row {earlier} too: remove one of them")));
        }
        let mut user = Definition {
            settings: stored
                .get(&id)
                .map_or_else(|| json!({ "attributes": {} }), |former| former.settings.clone()),
            file: wanted.origin.0.as_str().into(),
            lines: [(Vec::new(), row.number)].into(),
            ..Definition::default()
        };
        let mut roles = Vec::from_iter(texts(&user.settings["roles"]).map(str::to_owned));
        for (column, cell) in self.cells(row, name_column) {
            let text = Some(cell.as_str()).filter(|cell| !cell.is_empty());
            match (self.column(column), text) {
                (Column::Setting("password" | "password_hash"), None) => {}
                (Column::Setting(key @ ("password" | "password_hash")), Some(text)) => {
                    user.secrets
                        .insert(vec![key.to_owned()], Reference::Given(text.to_owned()));
                }
                (Column::Setting("roles"), _) => roles = list(cell),
                (Column::Setting(key @ ("client_ids" | "networks")), _) => user.settings[key] = text.map(list).into(),
                (Column::Setting(key @ ("certificate" | "disabled")), _) => {
                    user.settings[key] = flag(cell)
                        .ok_or_else(|| at(&format!("{key}: write true or false")))?
                        .into();
                }
                (Column::Setting(key), _) => user.settings[key] = text.into(),
                _ if cell.starts_with('{') && is_json(cell) => {
                    return Err(format!(
                        "the column `{column}` has objects, but an attribute is a text: leave it out with --skip"
                    ));
                }
                (Column::Attribute(name) | Column::Other(name), _) => {
                    set_attribute(&mut user.settings["attributes"], name, text);
                }
            }
        }
        user.settings["roles"] = [roles, self.roles.clone()].concat().into();
        wanted.add(id, user)
    }

    /// The file has each password before the cluster does, so an interrupted import loses none.
    fn add_passwords(&self, wanted: &mut Wanted, stored: &Stored) -> Result<(), CliError> {
        let without_cell = wanted
            .definitions
            .iter_mut()
            .filter(|(_, user)| user.secrets.is_empty());
        let is_lacking = |id: &Id| stored.get(id).is_none_or(|former| former.secrets.is_empty());
        let Some(path) = &self.generate_passwords else {
            let count = without_cell
                .filter(|(id, user)| is_lacking(id) && user.settings["certificate"] != Value::Bool(true))
                .count();
            if count > 0 {
                let count = counted(count as u64, "user");
                complain(&format_args!(
                    "warning: {count} without a password; --generate-passwords FILE makes them"
                ));
            }
            return Ok(());
        };
        let mut passwords = read_passwords(path)?;
        let former_count = passwords.len();
        let mut reused = Vec::new();
        for (id, user) in without_cell {
            if is_lacking(id) {
                reused.extend(passwords.contains_key(&id.name).then(|| id.name.clone()));
                passwords.entry(id.name.clone()).or_insert_with(new_password);
            }
            // The password of another user is compared, because it may have been changed in the file.
            if let Some(password) = passwords.get(&id.name) {
                user.secrets
                    .insert(vec!["password".to_owned()], Reference::Given(password.clone()));
            }
        }
        // That is right after an interruption, but not if the name has passed to another device or customer.
        if !reused.is_empty() {
            crate::warnings::print([format!(
                "these users get the password that {} has from an earlier import: {}. If a former owner may know it, run `banyanctl \
                 user password NAME --generate`",
                path.display(),
                first_of(reused.into_iter(), NAMED_MAX, ", ")
            )]);
        }
        if self.options.dry_run || passwords.len() == former_count {
            return Ok(());
        }
        let mut table = csv::Writer::from_writer(Vec::new());
        let rows = passwords.iter().map(|(name, password)| [mark(name), mark(password)]);
        let written = std::iter::once(["name".into(), "password".into()])
            .chain(rows)
            .try_for_each(|row| table.write_record(row.iter().map(|cell| cell.as_bytes())));
        let written = written.map_err(Into::into).and_then(|()| table.flush());
        let written = written.and_then(|()| write_privately(path, table.get_ref()));
        written.map_err(|error| CliError::Failed(format!("{}: {error}", path.display())))
    }
}

/// Removes the rows that would take a user from its tenant. Names are global, so such a row probably means another device.
fn skip_other_tenants(wanted: &mut Wanted, stored: &Stored) -> Vec<Skipped> {
    let mut skipped = Vec::new();
    wanted.definitions.retain(|id, user| {
        let owner = stored.get(id).and_then(|former| tenant_of(&former.settings));
        let other = owner.filter(|owner| tenant_of(&user.settings) != Some(owner));
        skipped.extend(other.map(|owner| Skipped {
            id: id.clone(),
            reason: format!("belongs to the tenant {owner}: choose another name, or move it with --yes"),
        }));
        other.is_none()
    });
    skipped
}

/// The name of an attribute keeps the spelling that rules use already.
fn set_attribute(attributes: &mut Value, column: &str, text: Option<&str>) {
    let Some(attributes) = attributes.as_object_mut() else {
        return;
    };
    let known = attributes
        .keys()
        .find(|name| !attributes.contains_key(column) && is_same(name, column));
    let name = known.map_or(column, String::as_str).to_owned();
    match text {
        Some(text) => attributes.insert(name, text.into()),
        None => attributes.remove(&name),
    };
}

/// The passwords of an earlier run, by the names of their users.
fn read_passwords(path: &Path) -> Result<BTreeMap<String, String>, CliError> {
    let rows = path
        .exists()
        .then(|| text_rows(Some(path), &["name"], None))
        .transpose()?;
    let entry = |row: TextRow| match <[_; 2]>::try_from(row.cells) {
        Ok([(first, name), (second, password)]) if first == "name" && second == "password" => Ok((name, password)),
        _ => Err(CliError::Usage(format!(
            "{} has other columns than name and password: choose another file for --generate-passwords",
            path.display()
        ))),
    };
    rows.into_iter().flatten().map(entry).collect()
}

/// The texts of an array of JSON, or else the words of `cell`.
fn list(cell: &str) -> Vec<String> {
    let words = cell.split([' ', ',', ';', '|', '\n']).filter(|word| !word.is_empty());
    serde_json::from_str(cell).unwrap_or_else(|_| words.map(str::to_owned).collect())
}

fn flag(cell: &str) -> Option<bool> {
    match cell.to_lowercase().as_str() {
        "true" | "t" | "yes" | "1" => Some(true),
        "false" | "f" | "no" | "0" | "" => Some(false),
        _ => None,
    }
}
