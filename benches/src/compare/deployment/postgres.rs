//! The PostgreSQL of the peer, with default settings: a table of state with an index for each query, and a table of history.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};

use banyan_mqtt::packet::Publish;
use tempfile::TempDir;
use tokio::net::UnixStream;
use tokio_postgres::{Client, Config, NoTls, Statement};

use crate::compare::process::{self, Process};

/// PostgreSQL refuses to run as root.
const NOBODY: u32 = 65_534;
const START_TIMEOUT: Duration = Duration::from_secs(60);
const START_POLL: Duration = Duration::from_millis(100);

/// The history is a ring of partitions, which are emptied as a whole. Beside the full ones, one is being filled and one is empty.
const FULL_PARTITIONS: u64 = 8;
const PARTITIONS: u64 = FULL_PARTITIONS + 2;

const TABLES: &str = "
    CREATE TABLE state (topic text PRIMARY KEY, at timestamptz NOT NULL, value jsonb NOT NULL);
    CREATE INDEX ON state ((value ->> 'name'));
    CREATE INDEX ON state (split_part(topic, '/', 2), (value -> 'value')) WHERE topic LIKE '%/t0';
    CREATE TABLE history (part int NOT NULL, topic text NOT NULL, at timestamptz NOT NULL, value jsonb NOT NULL)
        PARTITION BY LIST (part);
    CREATE INDEX ON history (topic, at);";

const WRITE: &str = "
    WITH batch AS (SELECT topic, value::jsonb, n FROM unnest($1::text[], $2::text[]) WITH ORDINALITY AS report (topic, value, n)),
        kept AS (INSERT INTO history SELECT $3::int, topic, now(), value FROM batch)
    INSERT INTO state SELECT DISTINCT ON (topic) topic, now(), value FROM batch ORDER BY topic, n DESC
        ON CONFLICT (topic) DO UPDATE SET at = excluded.at, value = excluded.value";

/// A running server.
pub(super) struct Postgres {
    // Fields are dropped in this order: the server ends before its data is removed.
    pub(super) process: Process,
    pub(super) home: TempDir,
    partition_rows: u64,
    /// Rows that were added to the history.
    written: Rc<Cell<u64>>,
}

/// The folder of its programs.
pub(super) fn programs() -> Option<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let installed = versions.map(|version| version.path().join("bin/initdb"));
    let initdb = process::find("initdb").or_else(|| installed.filter(|initdb| initdb.is_file()).max())?;
    Some(initdb.canonicalize().ok()?.parent()?.to_owned())
}

/// Starts one of its programs, as `nobody` instead of root. The kernel ends it if this process is killed.
fn start(name: &str, home: &Path, arguments: &[&str]) -> Result<Process, String> {
    let program = programs().ok_or("PostgreSQL is not installed")?.join(name);
    let mut all = Vec::from_iter(arguments.iter().map(|argument| (*argument).to_owned()));
    let program = if rustix::process::getuid().is_root() {
        let switch = format!("--reuid={NOBODY} --regid={NOBODY} --clear-groups --pdeathsig=KILL --");
        let before = switch
            .split(' ')
            .map(str::to_owned)
            .chain([program.display().to_string()]);
        all.splice(..0, before);
        process::find("setpriv").ok_or("`setpriv` is not installed (Debian package util-linux)")?
    } else {
        program
    };
    Process::start(name.to_owned(), &program, all, home.join("log")).map_err(|error| error.to_string())
}

#[expect(clippy::needless_pass_by_value, reason = "shape of map_err")]
fn failed(error: tokio_postgres::Error) -> String {
    match error.as_db_error() {
        Some(refusal) => format!("PostgreSQL: {refusal}"),
        None => format!("PostgreSQL: {error}"),
    }
}

impl Postgres {
    /// Starts a server with its data below `parent`, and a history of about `history_rows`.
    pub(super) async fn start(parent: &Path, history_rows: u32) -> Result<Self, String> {
        let in_parent = |error| format!("{}: {error}", parent.display());
        let home = tempfile::Builder::new().prefix("banyan-postgres-").tempdir_in(parent);
        let home = home.map_err(in_parent)?;
        if rustix::process::getuid().is_root() {
            std::os::unix::fs::chown(&home, Some(NOBODY), Some(NOBODY)).map_err(in_parent)?;
        }
        let socket = home.path().canonicalize().map_err(in_parent)?.display().to_string();
        let (data, deadline) = (format!("{socket}/data"), Instant::now() + START_TIMEOUT);
        let creation = ["--no-sync", "--username=postgres", "--locale=C", "--auth=trust", &data];
        let mut initdb = start("initdb", home.path(), &creation)?;
        while initdb.check().is_ok() {
            tokio::time::sleep(START_POLL).await;
        }
        // If that has failed, the server fails too, and both have written to the log that its error shows.
        let mut server = Self {
            process: start(
                "postgres",
                home.path(),
                &["-D", &data, "-k", &socket, "--listen_addresses="],
            )?,
            home,
            partition_rows: u64::from(history_rows).div_ceil(FULL_PARTITIONS),
            written: Rc::default(),
        };
        let client = loop {
            match server.connect().await {
                Err(_) if Instant::now() < deadline => server.process.check().map_err(|error| error.to_string())?,
                connected => break connected?,
            }
            tokio::time::sleep(START_POLL).await;
        };
        let partition = |part| format!("CREATE TABLE history_{part} PARTITION OF history FOR VALUES IN ({part});");
        let tables = (0..PARTITIONS)
            .map(partition)
            .fold(TABLES.to_owned(), |all, one| all + &one);
        client.batch_execute(&tables).await.map_err(failed)?;
        Ok(server)
    }

    async fn connect(&self) -> Result<Client, String> {
        let socket = UnixStream::connect(self.home.path().join(".s.PGSQL.5432")).await;
        let (socket, mut config) = (socket.map_err(|error| format!("PostgreSQL: {error}"))?, Config::new());
        let (client, connection) = config
            .user("postgres")
            .connect_raw(socket, NoTls)
            .await
            .map_err(failed)?;
        tokio::task::spawn_local(connection);
        Ok(client)
    }

    /// A connection for a worker.
    pub(super) async fn writer(&self) -> Result<Writer, String> {
        let client = self.connect().await?;
        Ok(Writer {
            statement: client.prepare(WRITE).await.map_err(failed)?,
            client,
            partition_rows: self.partition_rows,
            written: Rc::clone(&self.written),
        })
    }

    /// A connection for queries.
    pub(super) async fn reader(&self) -> Result<Reader, String> {
        self.connect().await.map(Reader)
    }
}

/// Writes batches of reports.
pub(super) struct Writer {
    client: Client,
    statement: Statement,
    partition_rows: u64,
    written: Rc<Cell<u64>>,
}

impl Writer {
    /// Commits `reports` to both tables.
    pub(super) async fn write(&self, reports: &[Publish]) -> Result<(), String> {
        let before = self.written.replace(self.written.get() + reports.len() as u64);
        let [former, part] = [before, self.written.get()].map(|rows| rows / self.partition_rows % PARTITIONS);
        if part != former {
            let truncate = format!("TRUNCATE history_{}", (part + 1) % PARTITIONS);
            self.client.batch_execute(&truncate).await.map_err(failed)?;
        }
        let topics = Vec::from_iter(reports.iter().map(|report| String::from_utf8_lossy(&report.topic)));
        let values = Vec::from_iter(reports.iter().map(|report| String::from_utf8_lossy(&report.payload)));
        let written = self
            .client
            .execute(&self.statement, &[&topics, &values, &(part as i32)])
            .await;
        written.map(drop).map_err(failed)
    }
}

/// Asks what Banyan's view and live queries answer.
pub(super) struct Reader(Client);

impl Reader {
    /// The first rows of the index.
    pub(super) async fn first_rows(&self) -> Result<(), String> {
        let query = "SELECT topic, value -> 'value' FROM state ORDER BY value ->> 'name' LIMIT 20";
        self.0.batch_execute(query).await.map_err(failed)
    }

    /// The devices of `site` with the lowest values.
    pub(super) async fn lowest_of(&self, site: usize) -> Result<(), String> {
        let query = format!(
            "SELECT topic, value -> 'value' FROM state WHERE split_part(topic, '/', 2) = '{site}' AND topic LIKE '%/t0'
                AND value -> 'value' < '50000' ORDER BY 2 LIMIT 50"
        );
        self.0.batch_execute(&query).await.map_err(failed)
    }
}
