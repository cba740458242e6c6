//! The SQL of a sink. Only the quoted name of its table is a part of the text; everything else is a parameter.
//!
//! | parameters | content |
//! |---|---|
//! | 1, 2 | the id of the sink, and the name of its table |
//! | 3 to 5, 6 to 8 | the key before the batch, and that of its last item |
//! | 9 to 17 | the [columns](super::columns) |
//! | 18 | the name of the sink |
//! | 19, 20 | for a sweep: the [`claim_prefix`] of the cluster, and the [`pattern`] of the filters |

use banyan_api::sink::SinkMode;

/// The server ends what the node has given up: a statement that waits for a lock, and the transaction of a runner that stalls. It
/// confirms a commit only when that is on its disk.
pub(super) const BEGIN: &str =
    "BEGIN; SET LOCAL lock_timeout = '25s'; SET LOCAL idle_in_transaction_session_timeout = '5s';
    SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'";
/// Whether each of two tables is missing.
pub(super) const MISSING: &str = "SELECT to_regclass($1) IS NULL, to_regclass($2) IS NULL";

const CURSORS: &str = "banyan_sinks";
/// The server cuts longer names without an error.
const NAME_BYTES_MAX: usize = 63;
const COLUMNS: &str = r#""time", revision, ordinal, topic, kind, publisher, payload, "json", properties"#;
const OF_SINK: &str = "id = $1 AND table_name = $2";

pub(super) struct Statements {
    /// The quoted name of the table.
    pub(super) table: String,
    /// That of `banyan_sinks`, in the same schema.
    pub(super) cursors: String,
    pub(super) create_table: String,
    pub(super) create_cursors: String,
    pub(super) add_key: String,
    pub(super) clear_key: String,
    pub(super) read_key: String,
    /// Returns a number that changes with the files of the table and its partitions, and whether it has rows. Its parameter is the name.
    pub(super) inspect: String,
    /// Returns one row if it has moved the key, and otherwise none.
    pub(super) write: String,
    /// Also deletes the rows of earlier passes, and those that other sinks of this cluster have left within the filters: the pass
    /// would have replaced them if their topics existed. It reads the whole table.
    pub(super) write_and_sweep: String,
}

impl Statements {
    pub(super) fn new(name: &str, mode: SinkMode) -> Result<Self, String> {
        let (schema, table) = match name.split_once('.') {
            Some((schema, table)) => (quoted(schema)? + ".", table),
            None => (String::new(), name),
        };
        if table == CURSORS {
            return Err(format!(
                "table: {CURSORS} holds the cursors of sinks; choose another name"
            ));
        }
        let (table, cursors) = (format!("{schema}{}", quoted(table)?), format!("{schema}{CURSORS}"));
        let (of_state, changes) = match mode {
            SinkMode::Messages => (
                "",
                format!("inserted AS (INSERT INTO {table} ({COLUMNS}) SELECT * FROM banyan_items)"),
            ),
            SinkMode::State => (
                ", sink text NOT NULL, pass bigint NOT NULL, PRIMARY KEY (topic)",
                format!(
                    r#"upserted AS (
                        INSERT INTO {table} ({COLUMNS}, sink, pass) SELECT *, $18, $6 FROM banyan_items WHERE kind = 'value'
                        ON CONFLICT (topic) DO UPDATE SET ({COLUMNS}, sink, pass) = (EXCLUDED."time", EXCLUDED.revision, EXCLUDED.ordinal,
                            EXCLUDED.topic, EXCLUDED.kind, EXCLUDED.publisher, EXCLUDED.payload, EXCLUDED."json", EXCLUDED.properties, $18, $6)
                    ), deleted AS (DELETE FROM {table} WHERE topic = ANY (ARRAY(SELECT topic FROM banyan_items WHERE kind = 'deletion')))"#
                ),
            ),
        };
        let write = format!(
            r#"WITH banyan_moved AS (
                UPDATE {cursors} SET (pass, revision, ordinal, updated) = ($6, $7, $8, now())
                WHERE {OF_SINK} AND (pass, revision, ordinal) = ($3, $4, $5) RETURNING 1
            ), banyan_items AS (
                SELECT "time", revision, ordinal, topic, kind, publisher, payload,
                    CASE WHEN is_json THEN convert_from(payload, 'UTF8')::jsonb END, properties::jsonb
                FROM unnest($9, $10, $11, $12, $13, $14, $15, $16, $17)
                    AS item("time", revision, ordinal, topic, kind, publisher, payload, is_json, properties)
                WHERE EXISTS (SELECT FROM banyan_moved)
            ), {changes}"#
        );
        Ok(Self {
            create_table: format!(
                r#"CREATE TABLE {table} ("time" timestamptz NOT NULL, revision bigint, ordinal bigint, topic text, kind text NOT NULL,
                    publisher text, payload bytea, "json" jsonb, properties jsonb{of_state})"#
            ),
            create_cursors: format!(
                "CREATE TABLE {cursors} (id text, table_name text, sink text NOT NULL, pass bigint NOT NULL, revision bigint NOT NULL,
                    ordinal bigint NOT NULL, updated timestamptz NOT NULL, PRIMARY KEY (id, table_name))"
            ),
            add_key: format!("INSERT INTO {cursors} VALUES ($1, $2, $3, 0, 0, 0, now()) ON CONFLICT DO NOTHING"),
            clear_key: format!("UPDATE {cursors} SET (pass, revision, ordinal) = (0, 0, 0) WHERE {OF_SINK}"),
            read_key: format!("SELECT pass, revision, ordinal FROM {cursors} WHERE {OF_SINK}"),
            inspect: format!(
                "WITH RECURSIVE banyan_part(id) AS (
                    SELECT to_regclass($1)::oid UNION ALL SELECT inhrelid FROM pg_inherits JOIN banyan_part ON inhparent = id
                ) SELECT coalesce(sum(pg_relation_filenode(id)::int8), 0)::int8, EXISTS (SELECT FROM {table}) FROM banyan_part"
            ),
            // The parts of one statement must not change the same row.
            write_and_sweep: format!(
                "{write}, swept AS (
                    DELETE FROM {table} WHERE EXISTS (SELECT FROM banyan_moved) AND (sink = $18 AND pass <> $6 OR sink <> $18
                        AND sink IN (
                            SELECT sink FROM {cursors} WHERE table_name = $2 GROUP BY sink HAVING bool_and(
                                starts_with(id, $19) OR $19 || id IN (SELECT id FROM {cursors} WHERE table_name = $2)
                            )
                        ) AND revision <= $6 AND topic ~ $20)
                        AND topic NOT IN (SELECT topic FROM banyan_items WHERE topic IS NOT NULL)
                ) SELECT 1 FROM banyan_moved"
            ),
            write: format!("{write} SELECT 1 FROM banyan_moved"),
            table,
            cursors,
        })
    }
}

/// A sink in the mode `state` has a second row in `banyan_sinks`, whose id is this and its own. The row names its cluster, and
/// needs no further column, which only the owner of that table could add.
pub(super) fn claim_prefix(cluster_id: u64) -> String {
    format!("cluster:{cluster_id:016x}:")
}

/// A regular expression for the topics of `filters`.
pub(super) fn pattern(filters: &[String]) -> String {
    let of_filter = |filter: &String| {
        let mut text = String::from(if filter.starts_with(['+', '#']) { r"(?!\$)" } else { "" });
        let (levels, rest) = match filter.strip_suffix("/#") {
            Some(levels) => (levels, "(/.*)?"),
            None if filter == "#" => ("", ".*"),
            None => (filter.as_str(), ""),
        };
        for letter in levels.chars() {
            match letter {
                '+' => text.push_str("[^/]*"),
                _ if letter.is_ascii_punctuation() => text.extend(['\\', letter]),
                _ => text.push(letter),
            }
        }
        text + rest
    };
    format!("^({})$", Vec::from_iter(filters.iter().map(of_filter)).join("|"))
}

fn quoted(name: &str) -> Result<String, String> {
    match (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control) {
        true => Ok(format!("\"{}\"", name.replace('"', "\"\""))),
        false => Err(format!(
            "table: write TABLE or SCHEMA.TABLE, each with 1 to {NAME_BYTES_MAX} bytes"
        )),
    }
}
