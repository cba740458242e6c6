//! `banyanctl view import`: defines a view of a database for each view of its design documents.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use banyan_api::sync::DatabaseList;
use banyan_api::url::encode;
use banyan_api::view::{ViewDefined, ViewDefinition, ViewList, ViewStatus, ViewTrial, is_view_name};
use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use ureq::http::Method;

use super::design::{Design, Map};
use super::{View, build};
use crate::ask;
use crate::client::{Call, Client};
use crate::commands::waiting::Waiting;
use crate::error::CliError;
use crate::output::{Format, Output, counted, printable};

/// Arguments of `view import`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  banyanctl view import --database shop --dry-run
  banyanctl view import --database shop orders.json")]
pub(crate) struct Import {
    /// A design document as JSON; - is standard input; by default those in the database
    file: Option<PathBuf>,
    /// The database whose documents the views index
    #[arg(long, value_name = "NAME")]
    database: String,
    /// Import only this design document of the database
    #[arg(long, value_name = "NAME", conflicts_with = "file")]
    design: Option<String>,
    /// The text before the name of each view; by default DATABASE-DESIGN-
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// Replace views that have another definition
    #[arg(long)]
    overwrite: bool,
    /// Store nothing; try each function on the first 100 records
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    waiting: Waiting,
}

/// The result for one view.
#[derive(Default, Serialize)]
struct Imported {
    name: String,
    /// The revision of its definition, if that was stored.
    revision: Option<u64>,
    error: Option<String>,
    notes: Vec<String>,
}

#[derive(Deserialize)]
struct Rows {
    rows: Vec<Row>,
}

#[derive(Deserialize)]
struct Row {
    id: String,
    doc: Value,
}

impl Import {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        self.require_database(client)?;
        let designs = match &self.file {
            Some(path) => vec![read_file(path)?],
            None => self.fetch_designs(client)?,
        };
        let existing: ViewList = client.fetch(&Call::get("/v1/views"))?;
        let (mut views, mut notes, mut names) = (Vec::new(), Vec::new(), BTreeSet::new());
        for design in &designs {
            notes.extend(
                design
                    .notes()
                    .iter()
                    .map(|note| format!("_design/{}: {note}", design.name())),
            );
            for (name, map) in design.views() {
                let mut view = Imported {
                    name: self.name_of(design, name),
                    ..Imported::default()
                };
                let former = existing.items.iter().find(|former| former.name == view.name);
                let map = claim(&view.name, &mut names).and(map).map_err(CliError::Failed);
                match map.and_then(|map| self.define(client, map, former, &mut view)) {
                    Err(CliError::Failed(reason) | CliError::Usage(reason)) => view.error = Some(reason),
                    other => other?,
                }
                views.push(view);
            }
        }
        if output.is_json() {
            self.report(
                client,
                &views,
                &notes,
                &mut Output::new(Format::Json, &mut std::io::sink()),
            )?;
            output.json(&json!({"views": views, "notes": notes}))?;
        } else {
            self.report(client, &views, &notes, output)?;
        }
        match views.iter().filter(|view| view.error.is_some()).count() {
            0 if views.is_empty() => Err(CliError::NotFound(
                "found no views: replicate the design documents to the database, or name a file with one".to_owned(),
            )),
            0 => Ok(()),
            count => Err(CliError::Failed(format!(
                "{count} of {} cannot be imported",
                counted(views.len() as u64, "view")
            ))),
        }
    }

    fn require_database(&self, client: &Client) -> Result<(), CliError> {
        let list: DatabaseList = client.fetch(&Call::get("/v1/sync/databases"))?;
        let subtree = format!("{}/", self.database);
        match list
            .items
            .iter()
            .any(|database| subtree.starts_with(&format!("{}/", database.name)))
        {
            true => Ok(()),
            false => Err(CliError::NotFound(format!(
                "the database {} does not exist: create it with `banyanctl sync set`",
                self.database
            ))),
        }
    }

    fn fetch_designs(&self, client: &Client) -> Result<Vec<Design>, CliError> {
        let only = self
            .design
            .as_ref()
            .map(|name| format!("_design/{}", name.trim_start_matches("_design/")));
        let key = |of_all| Some(json!(only.as_deref().unwrap_or(of_all)).to_string());
        let Rows { rows } = client.fetch(&Call {
            query: vec![
                ("startkey", key("_design/")),
                ("endkey", key("_design0")),
                ("include_docs", Some("true".to_owned())),
            ],
            ..Call::get(&format!("/couch/{}/_all_docs", encode(&self.database)))
        })?;
        let parse = |Row { id, doc }| serde_json::from_value(doc).map_err(|error| not_a_design(&id, &error));
        rows.into_iter().map(parse).collect()
    }

    fn name_of(&self, design: &Design, view: &str) -> String {
        let name = match (&self.prefix, design.name()) {
            (Some(prefix), _) => format!("{prefix}{view}"),
            (None, "") => format!("{}-{view}", self.database),
            (None, design) => format!("{}-{design}-{view}", self.database),
        };
        name.to_ascii_lowercase().replace(
            |character: char| !character.is_ascii_alphanumeric() && character != '_',
            "-",
        )
    }

    fn define(
        &self,
        client: &Client,
        map: Map<'_>,
        former: Option<&ViewStatus>,
        view: &mut Imported,
    ) -> Result<(), CliError> {
        let definition = ViewDefinition {
            database: Some(self.database.clone()),
            filter: format!("{}/#", self.database),
            map: Some(map.source.to_owned()),
            ..ViewDefinition::default()
        };
        let former = former.map(|former| former.replacement.as_ref().unwrap_or(&former.active));
        if !self.overwrite && former.is_some_and(|former| json!(former.definition) != json!(definition)) {
            return Err(CliError::Failed(
                "it exists with another definition; use --overwrite or --prefix".to_owned(),
            ));
        }
        let call = Call {
            method: Method::PUT,
            path: &format!("/v1/views/{}", view.name),
            query: vec![("dry_run", self.dry_run.then(|| "true".to_owned()))],
            headers: vec![("Content-Type", Some("application/json".to_owned()))],
            body: serde_json::to_vec(&definition)?,
        };
        view.notes = map.notes;
        if !self.dry_run {
            let defined: ViewDefined = client.fetch(&call)?;
            view.revision = Some(defined.revision);
            view.notes.extend(defined.warnings);
            return Ok(());
        }
        let ViewTrial {
            rows, errors, tried, ..
        } = client.fetch(&call)?;
        let (rows, tried) = (counted(rows.len() as u64, "row"), counted(tried, "record"));
        view.notes.push(format!(
            "{rows} and {} from {tried}",
            counted(errors.len() as u64, "error")
        ));
        view.notes.extend(
            errors
                .first()
                .map(|error| format!("{}: {}", error.topic, error.message)),
        );
        Ok(())
    }

    /// Waits for each build, and prints the results as text.
    fn report(
        &self,
        client: &Client,
        views: &[Imported],
        notes: &[String],
        output: &mut Output<'_>,
    ) -> Result<(), CliError> {
        for view in views {
            let name = view.name.clone();
            match (&view.error, view.revision) {
                (Some(error), _) => output.line(&format!("! {name} is not imported: {}", printable(error)))?,
                (_, None) => output.line(&format!("{name}: dry run"))?,
                (_, Some(revision)) if self.waiting.no_wait => {
                    output.line(&format!("{name}: defined at revision {revision}"))?;
                }
                (_, Some(revision)) => build::wait(client, &View { name }, revision, &self.waiting, output)?,
            }
            for note in &view.notes {
                output.line(&format!("  {}", printable(note)))?;
            }
        }
        notes
            .iter()
            .try_for_each(|note| output.line(&format!("! {}", printable(note))))
    }
}

/// Adds `name` to those of this import.
fn claim(name: &str, names: &mut BTreeSet<String>) -> Result<(), String> {
    let problem = match (is_view_name(name), names.insert(name.to_owned())) {
        (true, true) => return Ok(()),
        (true, false) => "another view of this import has the same name; rename one in its design document",
        (false, _) => "a name has up to 64 characters, and begins with a letter or digit; use another --prefix",
    };
    Err(problem.to_owned())
}

fn read_file(path: &Path) -> Result<Design, CliError> {
    serde_json::from_str(&ask::text(Some(path))?).map_err(|error| not_a_design(&path.to_string_lossy(), &error))
}

fn not_a_design(name: &str, error: &serde_json::Error) -> CliError {
    CliError::Failed(format!(
        r#"{name} is not a design document: {error}; write {{"views":{{"NAME":{{"map":"function (doc) …"}}}}}}"#
    ))
}
