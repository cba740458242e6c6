//! `banyanctl session`: shows and ends MQTT sessions.

mod ends;
mod kick;
mod selection;

use banyan_api::backlog::Backlogs;
use banyan_api::session::{self, Sessions};
use banyan_core::tenant::Qualified;
use clap::Subcommand;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use self::selection::Selection;
use crate::client::{Call, Client};
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, TENANT, bytes_text, counted, or_dash, printable};

/// Number of sessions per request.
const PAGE: usize = 1_000;

/// Subcommands of `session`.
#[derive(Debug, Subcommand)]
pub(crate) enum Session {
    /// List sessions, with their nodes, waiting messages, users and addresses
    List {
        #[command(flatten)]
        selection: Selection,
        /// Print the first 1,000 by their waiting messages, or by the rate at which they publish
        #[arg(long, value_parser = ["lag", "rate"])]
        order: Option<String>,
        /// Print at most this many sessions
        #[arg(long, value_name = "COUNT")]
        limit: Option<usize>,
    },
    /// Show one session with its traffic and subscriptions, and the causes of its last disconnects
    Show {
        /// The client identifier
        client_id: String,
        /// Its tenant
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
    },
    /// List the connections that have ended, and failed attempts to connect, with their causes
    Ends(ends::Ends),
    /// List the topic filters with the most stored messages; when storage is full, the user or tenant with the most loses its oldest
    Backlog {
        /// Print at most this many filters [default: 20]
        #[arg(long, value_name = "COUNT")]
        limit: Option<usize>,
    },
    /// End a session and close its connection, or do so for a selection of sessions
    Kick(kick::Kick),
}

impl Session {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::List {
                selection,
                order,
                limit,
            } => {
                let sessions = fetch_all(client, selection, order.as_deref(), *limit)?;
                print_list(&sessions, output)?;
                fail_if_silent(&sessions.silent)
            }
            Self::Show { client_id, tenant } => show(client, client_id, tenant.clone(), output),
            Self::Backlog { limit } => {
                let backlogs = client.fetch(&Call {
                    path: "/v1/backlogs",
                    query: vec![("limit", limit.map(|limit| limit.to_string()))],
                    ..Call::default()
                })?;
                print_backlogs(&backlogs, output)
            }
            Self::Ends(ends) => ends.run(client, output),
            Self::Kick(kick) => kick.run(client, output),
        }
    }
}

fn path(client_id: &str) -> String {
    format!("/v1/sessions/{}", utf8_percent_encode(client_id, NON_ALPHANUMERIC))
}

/// The ends are printed also if there is no session: a clean one has ended with its connection.
fn show(client: &Client, client_id: &str, tenant: Option<String>, output: &mut Output<'_>) -> Result<(), CliError> {
    let session = client.fetch(&Call {
        query: vec![("tenant", tenant.clone())],
        ..Call::get(&path(client_id))
    });
    if let Ok(session) = &session {
        print_one(session, output)?;
    }
    let mut silent = Vec::new();
    if !output.is_json() && matches!(session, Ok(_) | Err(CliError::NotFound(_))) {
        match ends::fetch(
            client,
            vec![("client_id", Some(client_id.to_owned())), ("tenant", tenant)],
        ) {
            Ok(ends) => {
                if !ends.items.is_empty() {
                    if session.is_ok() {
                        output.line("")?;
                    }
                    ends::print(&ends, output)?;
                }
                silent = ends.silent;
            }
            Err(error) => complain(&format_args!("warning: cannot read its disconnects: {error}")),
        }
    }
    match (session, fail_if_silent(&silent)) {
        (Err(missing), Err(silence)) => {
            complain(&silence);
            Err(missing)
        }
        (session, ends) => session.and(ends),
    }
}

/// Fails if an answer lacks the parts of `nodes`. Call it after printing the other parts.
pub(super) fn fail_if_silent(nodes: &[u64]) -> Result<(), CliError> {
    if nodes.is_empty() {
        return Ok(());
    }
    let nodes = Vec::from_iter(nodes.iter().map(|node| format!("node {node} has not answered"))).join(", ");
    Err(CliError::Failed(format!("the result is incomplete: {nodes}")))
}

/// Fetches all pages.
fn fetch_all(
    client: &Client,
    selection: &Selection,
    order: Option<&str>,
    limit: Option<usize>,
) -> Result<Sessions, CliError> {
    let mut all = Sessions::default();
    loop {
        let wanted = limit.map_or(PAGE, |limit| limit.saturating_sub(all.items.len()).min(PAGE));
        if wanted == 0 {
            return Ok(all);
        }
        let mut query = selection.parameters();
        query.extend([
            ("order", order.map(str::to_owned)),
            ("limit", Some(wanted.to_string())),
            ("cursor", all.next.take()),
        ]);
        let page: Sessions = client.fetch(&Call {
            path: "/v1/sessions",
            query,
            ..Call::default()
        })?;
        all.revision = page.revision;
        all.items.extend(page.items);
        all.silent.extend(page.silent);
        all.silent.sort_unstable();
        all.silent.dedup();
        all.next = page.next;
        if all.next.is_none() {
            return Ok(all);
        }
    }
}

fn print_list(sessions: &Sessions, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(sessions);
    }
    let header = [
        "CLIENT",
        "NODE",
        "SUBSCRIPTIONS",
        "WAITING",
        "SECONDS",
        "IN FLIGHT",
        "EXPIRY",
        "USER",
        "ADDRESS",
        "MESSAGES/S",
        TENANT,
    ];
    output.table(header, sessions.items.iter().map(row).collect())
}

fn print_backlogs(backlogs: &Backlogs, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(backlogs);
    }
    let rows = backlogs.items.iter().map(|backlog| {
        let filter = backlog.filter.as_deref().unwrap_or("(more than 15 filters)");
        [
            filter.to_owned(),
            backlog.messages.to_string(),
            bytes_text(backlog.bytes),
        ]
    });
    output.table(["FILTER", "MESSAGES", "SIZE"], rows.collect())
}

fn row(session: &session::Session) -> [String; 11] {
    let connection = session.connection.as_ref();
    [
        session.client_id.clone(),
        or_dash(session.node),
        session.subscription_count.to_string(),
        waiting(session),
        session.lag_s.to_string(),
        session.in_flight.to_string(),
        expiry(session),
        or_dash(session.user.as_deref()),
        or_dash(connection.map(|connection| &connection.address)),
        or_dash(connection.map(|connection| connection.rate)),
        or_dash(session.tenant.as_deref()),
    ]
}

fn waiting(session: &session::Session) -> String {
    let at_least = if session.lag_is_partial { "≥ " } else { "" };
    format!("{at_least}{}", session.lag_messages)
}

fn expiry(session: &session::Session) -> String {
    session
        .expiry_s
        .map_or_else(|| "never".to_owned(), |seconds| format!("{seconds} s"))
}

fn print_one(session: &session::Session, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(session);
    }
    let since = or_dash(session.since.map(banyan_api::timestamp::format_us));
    let client_id = printable(&session.client_id);
    output.line(&match session.node {
        Some(node) => format!("{client_id}  connected to node {node} since {since}"),
        None => format!("{client_id}  not connected since {since}"),
    })?;
    if let Some(user) = &session.user {
        let tenant = session.tenant.as_deref();
        output.line(&printable(&format!("user {}", Qualified { tenant, name: user })))?;
    }
    match &session.connection {
        Some(connection) => print_connection(connection, output)?,
        None if session.connected => output.line("its node has sent no details")?,
        None => {}
    }
    output.line(&format!(
        "waiting {} messages, the oldest for {} s  in flight {}  expiry {}  will {}",
        waiting(session),
        session.lag_s,
        session.in_flight,
        expiry(session),
        if session.has_will { "yes" } else { "no" },
    ))?;
    if let Some(counts) = &session.counts {
        output.line(&format!(
            "delivered {}  dropped {}",
            counts.delivered,
            super::counts::dropped(counts)
        ))?;
    }
    if session.subscriptions.is_empty() {
        return Ok(());
    }
    output.line("")?;
    let header = ["FILTER", "QOS", "OPTIONS", "ID"];
    let rows = session.subscriptions.iter().map(|subscription| {
        let options = [
            (subscription.no_local, "no local"),
            (subscription.retain_as_published, "retain as published"),
            (subscription.latest, "latest"),
            (subscription.replaying, "replaying"),
        ];
        let options: Vec<_> = options.iter().filter(|(set, _)| *set).map(|(_, name)| *name).collect();
        [
            subscription.filter.clone(),
            subscription.qos.to_string(),
            or_dash((!options.is_empty()).then(|| options.join(", "))),
            or_dash(subscription.subscription_id),
        ]
    });
    output.table(header, rows.collect())?;
    match session.subscription_count.saturating_sub(session.subscriptions.len()) {
        0 => Ok(()),
        more => output.line(&format!("and {more} more, whose filters are too long to list")),
    }
}

fn print_connection(connection: &session::Connection, output: &mut Output<'_>) -> Result<(), CliError> {
    let keep_alive = match connection.keep_alive_s {
        0 => "none".to_owned(),
        seconds => format!("{seconds} s"),
    };
    output.line(&format!(
        "from {}  MQTT {}  keep alive {keep_alive}",
        connection.address, connection.protocol
    ))?;
    output.line(&format!(
        "published {} ({}, now {} a second)  delivered {} ({})  refusals {}",
        counted(connection.messages_received, "message"),
        bytes_text(connection.bytes_received),
        connection.rate,
        counted(connection.messages_sent, "message"),
        bytes_text(connection.bytes_sent),
        connection.refusals,
    ))
}

#[cfg(test)]
mod tests {
    use banyan_api::session::Subscription;

    use super::*;
    use crate::output::{Format, printed};

    fn session() -> session::Session {
        session::Session {
            client_id: "sensor-7".into(),
            since: Some(1_500_000),
            expiry_s: Some(60),
            subscription_count: 1,
            lag_messages: 12,
            lag_is_partial: true,
            lag_s: 3,
            in_flight: 2,
            ..session::Session::default()
        }
    }

    #[test]
    fn one_line_per_session() {
        let connected = session::Session {
            client_id: "b".into(),
            connected: true,
            node: Some(2),
            expiry_s: None,
            lag_is_partial: false,
            lag_messages: 0,
            ..session()
        };
        let sessions = Sessions {
            revision: 7,
            items: vec![session(), connected],
            ..Sessions::default()
        };
        let text = printed(Format::Table, |output| print_list(&sessions, output));
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(
            lines[1],
            "sensor-7  -     1              ≥ 12     3        2          60 s    -     -        -"
        );
        assert_eq!(
            lines[2],
            "b         2     1              0        3        2          never   -     -        -"
        );
        let json = printed(Format::Json, |output| print_list(&sessions, output));
        assert_eq!(serde_json::from_str::<Sessions>(&json).unwrap(), sessions);
    }

    #[test]
    fn one_session_with_its_subscriptions() {
        let mut session = session();
        session.subscriptions.push(Subscription {
            filter: "$share/g/a/#".into(),
            qos: 1,
            latest: true,
            ..Subscription::default()
        });
        let text = printed(Format::Table, |output| print_one(&session, output));
        assert_eq!(
            text,
            "sensor-7  not connected since 1.5\n\
             waiting ≥ 12 messages, the oldest for 3 s  in flight 2  expiry 60 s  will no\n\
             \n\
             FILTER        QOS  OPTIONS  ID\n\
             $share/g/a/#  1    latest   -\n"
        );
    }

    #[test]
    fn a_client_identifier_is_one_segment_of_the_path() {
        assert_eq!(path("a/b c"), "/v1/sessions/a%2Fb%20c");
    }
}
