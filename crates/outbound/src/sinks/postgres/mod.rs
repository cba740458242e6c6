//! Writes batches to a PostgreSQL table, each exactly once.
//!
//! The table `banyan_sinks` has the key of the last item that a sink has written. One statement moves that key, if it is the one before
//! the batch, and only then writes the rows. So a repeated batch, or one of a second runner, changes nothing, and a runner that stalls
//! holds no lock. Nothing outlasts a transaction, so a pooler may give each one another connection.
//!
//! | file | responsibility |
//! |---|---|
//! | this one | the transactions, and the errors of the server |
//! | `url` | the URLs of libpq |
//! | `connect` | the choice of a host, and of the trust in it |
//! | `login` | TLS, and the kinds of login that a server may request |
//! | `statements` | the SQL |
//! | `columns` | the parameters of a batch |
//! | `jsonb` | the payloads that the type `jsonb` can hold |

mod columns;
mod connect;
mod jsonb;
mod login;
mod statements;
mod url;

use std::sync::Arc;

use banyan_api::sink::SinkMode;
use banyan_service::jobs::local_node::NodeHandle;
use banyan_service::jobs::sinks::{Content, Item, ItemKey, SinkDefinition, TableMark};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Row};

use self::columns::Columns;
use self::connect::{Connection, Servers};
use self::statements::Statements;
pub(crate) use self::url::PostgresUrl;
use self::url::SslMode;
use super::Permitted;
use super::target::{Blame, Sent, TargetError};
use crate::connection::{Traffic, excerpt};

type Parameter<'a> = (&'a (dyn ToSql + Sync), Type);

pub(super) struct Table {
    node: NodeHandle,
    permitted: Permitted,
    ca: Option<String>,
    servers: Servers,
    sink_id: String,
    sink_name: String,
    claim_prefix: String,
    /// The topics of the filters, as a regular expression.
    pattern: String,
    statements: Statements,
    connection: Option<Connection>,
    is_state: bool,
    /// In the mode `state`: the table after the last transaction.
    pub(super) mark: Option<TableMark>,
    /// Whether a transaction has found that others have emptied or replaced the table since the one before.
    pub(super) has_lost_rows: bool,
}

impl Table {
    pub(super) fn new(
        node: &NodeHandle,
        permitted: &Permitted,
        name: &str,
        definition: &SinkDefinition,
        password: Option<&str>,
    ) -> Result<Self, String> {
        let settings = &definition.settings;
        let url = PostgresUrl::parse(&settings.to).map_err(|advice| format!("to: {advice}"))?;
        if settings.ca.is_some() && (url.ssl_mode < SslMode::Require || url.trusts_system) {
            return Err("ca: it has no effect with this sslmode or sslrootcert; omit these from the URL".to_owned());
        }
        if settings.single || !settings.headers.is_empty() {
            return Err("headers and single: only a webhook has them; omit them".to_owned());
        }
        Ok(Self {
            node: Arc::clone(node),
            permitted: permitted.clone(),
            ca: settings.ca.clone(),
            servers: Servers::new(url, name, password),
            sink_id: definition.id.clone(),
            sink_name: name.to_owned(),
            claim_prefix: statements::claim_prefix(node.cluster_id()),
            pattern: statements::pattern(&settings.filters),
            statements: Statements::new(settings.table.as_deref().unwrap_or_default(), settings.mode)?,
            connection: None,
            is_state: settings.mode == SinkMode::State,
            mark: None,
            has_lost_rows: false,
        })
    }

    pub(super) const fn traffic(&self) -> &Traffic {
        &self.servers.traffic
    }

    pub(super) async fn send(&mut self, previous: ItemKey, items: &[Item]) -> Result<Sent, TargetError> {
        // Taken, so that a timeout closes it.
        let connection = match self.connection.take().filter(|open| !open.client.is_closed()) {
            Some(connection) => connection,
            None => self.connect().await.map_err(|error| error.blaming(Blame::Connection))?,
        };
        let sent = self.write_after(&connection.client, previous, items).await;
        if sent.as_ref().err().is_none_or(TargetError::is_refusal) {
            self.connection = Some(connection);
        }
        sent
    }

    async fn write_after(&mut self, client: &Client, previous: ItemKey, items: &[Item]) -> Result<Sent, TargetError> {
        if !items.is_empty() && self.write(client, previous, items).await? {
            return Ok(Sent::Confirmed);
        }
        let (rows, marks) = self
            .transact(client, &self.statements.read_key, &self.identity())
            .await?;
        self.observe(marks);
        let row = rows
            .first()
            .ok_or_else(|| TargetError::new("the row of the sink in banyan_sinks was deleted; it is created again"))?;
        let number = |column: usize| row.try_get::<_, i64>(column).map(i64::unsigned_abs);
        let stored = ItemKey {
            pass: number(0)?,
            revision: number(1)?,
            ordinal: number(2)? as u32,
        };
        match (stored == previous, items) {
            (false, _) => Ok(Sent::Elsewhere(stored)),
            (true, []) => Ok(Sent::Confirmed),
            (true, _) => Err(TargetError::new(
                "the row of the sink in banyan_sinks was not updated; remove triggers and policies from that table",
            )),
        }
    }

    /// Returns whether the table was at `previous`.
    async fn write(&mut self, client: &Client, previous: ItemKey, items: &[Item]) -> Result<bool, TargetError> {
        let last = items.last().and_then(|item| item.key).unwrap_or(previous);
        let keys = [previous, last].map(|key| [key.pass, key.revision, key.ordinal.into()].map(u64::cast_signed));
        let columns = Columns::of(items, &self.node);
        let mut parameters = Vec::from(self.identity());
        parameters.extend(
            keys.as_flattened()
                .iter()
                .map(|number| -> Parameter<'_> { (number, Type::INT8) }),
        );
        parameters.extend(columns.parameters());
        parameters.push((&self.sink_name, Type::TEXT));
        let statement = match items.last().map(|item| &item.content) {
            Some(Content::Complete) => {
                parameters.push((&self.claim_prefix, Type::TEXT));
                parameters.push((&self.pattern, Type::TEXT));
                &self.statements.write_and_sweep
            }
            _ => &self.statements.write,
        };
        let (rows, marks) = self.transact(client, statement, &parameters).await?;
        self.observe(marks);
        Ok(!rows.is_empty())
    }

    /// Runs `statement` in a transaction of its own. Returns its rows, and the table before and after it.
    async fn transact(
        &self,
        client: &Client,
        statement: &str,
        parameters: &[Parameter<'_>],
    ) -> Result<(Vec<Row>, Option<[TableMark; 2]>), tokio_postgres::Error> {
        // All five are sent at once, in this order. After an error, COMMIT rolls back.
        let (begun, before, rows, after, committed) = futures_util::join!(
            client.batch_execute(statements::BEGIN),
            self.inspect(client),
            client.query_typed(statement, parameters),
            self.inspect(client),
            client.batch_execute("COMMIT"),
        );
        let ((), before, rows, after, ()) = (begun?, before?, rows?, after?, committed?);
        Ok((rows, before.zip(after).map(Into::into)))
    }

    async fn inspect(&self, client: &Client) -> Result<Option<TableMark>, tokio_postgres::Error> {
        if !self.is_state {
            return Ok(None);
        }
        let row = client
            .query_typed_one(&self.statements.inspect, &[(&self.statements.table, Type::TEXT)])
            .await?;
        Ok(Some(TableMark {
            files: row.try_get(0)?,
            has_rows: row.try_get(1)?,
        }))
    }

    fn observe(&mut self, marks: Option<[TableMark; 2]>) {
        if let Some([before, after]) = marks {
            let former = self.mark.replace(after);
            self.has_lost_rows |=
                former.is_some_and(|former| former.files != before.files || former.has_rows && !before.has_rows);
        }
    }

    /// The key of its row in `banyan_sinks`.
    fn identity(&self) -> [Parameter<'_>; 2] {
        [(&self.sink_id, Type::TEXT), (&self.statements.table, Type::TEXT)]
    }

    async fn connect(&mut self) -> Result<Connection, TargetError> {
        let ca = self.permitted.authorities(self.ca.as_deref());
        let connection = self.servers.connect(&self.node, &self.permitted.remotes, ca).await?;
        // Another sink may create the same tables at the same time. The second attempt finds them.
        if let Err(error) = self.create_missing(&connection.client).await {
            if !matches!(
                error.code(),
                Some(&(SqlState::UNIQUE_VIOLATION | SqlState::DUPLICATE_TABLE | SqlState::DUPLICATE_OBJECT))
            ) {
                return Err(error.into());
            }
            connection.client.batch_execute("ROLLBACK").await?;
            self.create_missing(&connection.client).await?;
        }
        // Without items the statement changes nothing, but the server checks its columns and rights.
        self.write(&connection.client, ItemKey::default(), &[]).await?;
        Ok(connection)
    }

    /// A table that is created anew has no items, whatever its former key.
    async fn create_missing(&self, client: &Client) -> Result<(), tokio_postgres::Error> {
        let (sql, identity) = (&self.statements, self.identity());
        client.batch_execute(statements::BEGIN).await?;
        // `CREATE TABLE IF NOT EXISTS` needs the right to create even if the table exists.
        let names: [Parameter<'_>; 2] = [(&sql.cursors, Type::TEXT), (&sql.table, Type::TEXT)];
        let missing = client.query_typed_one(statements::MISSING, &names).await?;
        if missing.try_get(0)? {
            client.batch_execute(&sql.create_cursors).await?;
        }
        let claim = self
            .is_state
            .then(|| [self.claim_prefix.as_str(), &self.sink_id].concat());
        for id in claim.iter().chain([&self.sink_id]) {
            let row = [id, &sql.table, &self.sink_name].map(|text| -> Parameter<'_> { (text, Type::TEXT) });
            client.execute_typed(&sql.add_key, &row).await?;
        }
        if missing.try_get(1)? {
            client.batch_execute(&sql.create_table).await?;
            client.execute_typed(&sql.clear_key, &identity).await?;
        }
        client.batch_execute("COMMIT").await
    }
}

impl From<tokio_postgres::Error> for TargetError {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(error) = error.as_db_error() else {
            let cause = std::error::Error::source(&error);
            return match cause.map(ToString::to_string).as_deref() {
                Some("password missing") => Self::new("PostgreSQL demands a password; give that of the user"),
                Some("server did not use channel binding") => Self::new(
                    "the server has not used channel binding, which needs TLS and SCRAM; omit channel_binding from the URL",
                ),
                _ => Self::broken(&error),
            };
        };
        // Data exceptions, violated constraints, exceeded limits, and exceptions that a trigger raises.
        let is_refusal = ["22", "23", "54", "P0"]
            .iter()
            .any(|class| error.code().code().starts_with(class));
        let advice = match *error.code() {
            _ if is_refusal => "change the table so that it accepts the item",
            SqlState::INVALID_PASSWORD => "check user and password",
            SqlState::INVALID_AUTHORIZATION_SPECIFICATION => "check the user, and pg_hba.conf",
            SqlState::INVALID_CATALOG_NAME => "create the database, or correct the URL",
            SqlState::INVALID_SCHEMA_NAME => "create the schema, or correct the name of the table",
            SqlState::INSUFFICIENT_PRIVILEGE => {
                "grant the user CREATE on the schema, or all rights on the table and on banyan_sinks"
            }
            SqlState::READ_ONLY_SQL_TRANSACTION => "name the primary server",
            SqlState::UNDEFINED_OBJECT => "check the parameter `options` of the URL",
            SqlState::LOCK_NOT_AVAILABLE => "end the transaction that locks the table",
            _ if error.code().code().starts_with("42") => {
                "name a table that does not exist yet, or give this one the columns and key of such a table"
            }
            _ => "check the log of the server",
        };
        Self {
            blame: match *error.code() {
                SqlState::NOT_NULL_VIOLATION => Blame::MissingValue,
                _ if is_refusal => Blame::Content,
                _ => Blame::Unknown,
            },
            // The detail of an error may contain a whole row.
            ..Self::new(format!("PostgreSQL: {}; {advice}", excerpt(error.message())))
        }
    }
}
