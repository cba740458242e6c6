//! Writes batches to a PostgreSQL table, each exactly once.
//!
//! The table `banyan_sinks` has the key of the last item that a sink has written. One statement moves that key, if it is the one before
//! the batch, and only then writes the rows. So a repeated batch, or one of a second runner, changes nothing, and a runner that stalls
//! holds no lock.
//!
//! | file | responsibility |
//! |---|---|
//! | this one | the connection, and the errors of the server |
//! | `statements` | the SQL |
//! | `columns` | the parameters of a batch |
//! | `jsonb` | the payloads that the type `jsonb` can hold |

mod columns;
mod jsonb;
mod statements;

use banyan_api::url::PostgresUrl;
use banyan_service::Service;
use banyan_service::sinks::{Content, Definition, Item, ItemKey};
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, NoTls};
use tokio_util::task::AbortOnDropHandle;

use self::columns::Columns;
use self::statements::Statements;
use super::Permitted;
use super::target::{Blame, Sent, TargetError};
use crate::connection::{Connector, excerpt};

type Parameter<'a> = (&'a (dyn ToSql + Sync), Type);

/// Closed when it is dropped.
struct Connection {
    client: Client,
    _driver: AbortOnDropHandle<Result<(), tokio_postgres::Error>>,
}

pub(super) struct Table {
    service: Service,
    permitted: Permitted,
    url: PostgresUrl,
    config: Config,
    sink_id: String,
    sink_name: String,
    statements: Statements,
    connection: Option<Connection>,
}

impl Table {
    pub(super) fn new(
        service: &Service,
        permitted: &Permitted,
        name: &str,
        definition: &Definition,
        password: Option<&str>,
    ) -> Result<Self, String> {
        let settings = &definition.settings;
        let url = PostgresUrl::parse(&settings.to).map_err(|advice| format!("to: {advice}"))?;
        let mut config = Config::new();
        // The stream that it gets has TLS already.
        config.ssl_mode(SslMode::Disable);
        config
            .user(&url.user)
            .dbname(&url.database)
            .application_name(format!("banyan {name}"));
        if let Some(password) = password {
            config.password(password);
        }
        Ok(Self {
            service: service.clone(),
            permitted: permitted.clone(),
            url,
            config,
            sink_id: definition.id.clone(),
            sink_name: name.to_owned(),
            statements: Statements::new(settings.table.as_deref().unwrap_or_default(), settings.mode)?,
            connection: None,
        })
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

    async fn write_after(&self, client: &Client, previous: ItemKey, items: &[Item]) -> Result<Sent, TargetError> {
        if !items.is_empty() && self.write(client, previous, items).await? {
            return Ok(Sent::Confirmed);
        }
        let row = client
            .query_typed_opt(&self.statements.read_key, &self.identity())
            .await?;
        let row = row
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
    async fn write(&self, client: &Client, previous: ItemKey, items: &[Item]) -> Result<bool, TargetError> {
        let last = items.last().and_then(|item| item.key).unwrap_or(previous);
        let keys = [previous, last].map(|key| [key.pass, key.revision, key.ordinal.into()].map(u64::cast_signed));
        let columns = Columns::of(items, &self.service);
        let mut parameters = Vec::from(self.identity());
        parameters.extend(
            keys.as_flattened()
                .iter()
                .map(|number| -> Parameter<'_> { (number, Type::INT8) }),
        );
        parameters.extend(columns.parameters());
        parameters.push((&self.sink_name, Type::TEXT));
        let statement = match items.last().map(|item| &item.content) {
            Some(Content::Complete) => &self.statements.write_and_sweep,
            _ => &self.statements.write,
        };
        Ok(!client.query_typed(statement, &parameters).await?.is_empty())
    }

    /// The key of its row in `banyan_sinks`.
    fn identity(&self) -> [Parameter<'_>; 2] {
        [(&self.sink_id, Type::TEXT), (&self.statements.table, Type::TEXT)]
    }

    async fn connect(&self) -> Result<Connection, TargetError> {
        let connector = Connector::new(&self.service, self.url.server.clone(), self.permitted.ca.as_deref())?;
        let stream = connector.for_postgres().open(&self.permitted.remotes).await?;
        let (client, driver) = self.config.connect_raw(stream, NoTls).await?;
        let is_utf8 = driver.parameter("server_encoding") == Some("UTF8");
        let mut connection = Connection {
            client,
            _driver: AbortOnDropHandle::new(tokio::spawn(driver)),
        };
        if !is_utf8 {
            return Err(TargetError::new(
                "the database cannot hold all topics; create one with ENCODING 'UTF8'",
            ));
        }
        self.create_missing(&mut connection.client).await?;
        // Without items the statement changes nothing, but the server checks its columns and rights.
        self.write(&connection.client, ItemKey::default(), &[]).await?;
        Ok(connection)
    }

    /// A table that is created anew has no items, whatever its former key.
    async fn create_missing(&self, client: &mut Client) -> Result<(), TargetError> {
        let (sql, identity) = (&self.statements, self.identity());
        client.batch_execute(statements::SESSION).await?;
        let transaction = client.transaction().await?;
        let client = transaction.client();
        // `CREATE TABLE IF NOT EXISTS` needs the right to create even if the table exists.
        let names: [Parameter<'_>; 2] = [(&sql.cursors, Type::TEXT), (&sql.table, Type::TEXT)];
        let missing = client.query_typed_one(statements::MISSING, &names).await?;
        if missing.try_get(0)? {
            client.batch_execute(&sql.create_cursors).await?;
        }
        let [id, table] = identity.clone();
        client
            .execute_typed(&sql.add_key, &[id, table, (&self.sink_name, Type::TEXT)])
            .await?;
        if missing.try_get(1)? {
            client.batch_execute(&sql.create_table).await?;
            client.execute_typed(&sql.clear_key, &identity).await?;
        }
        transaction.commit().await?;
        Ok(())
    }
}

impl From<tokio_postgres::Error> for TargetError {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(error) = error.as_db_error() else {
            let lacks_password =
                std::error::Error::source(&error).is_some_and(|cause| cause.to_string() == "password missing");
            return match lacks_password {
                true => Self::new("PostgreSQL demands a password; give that of the user"),
                false => Self::broken(&error),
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
