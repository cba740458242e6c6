//! The MQTT clients that publish most.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use banyan_api::session::{Session, Sessions};
use ratatui::layout::Constraint;
use ratatui::style::{Modifier, Style};
use ratatui::widgets::{Row, Table};

use super::Answer;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{bytes_text, or_dash, printable};

const CLIENTS_MAX: usize = 20;
/// Nodes average the rates over longer than this.
const INTERVAL_MIN: Duration = Duration::from_secs(2);

/// The clients, or the reason why they are not shown.
pub(super) type Busiest = Result<Vec<Session>, String>;

/// Requests them until `stopped` is set, or the cluster refuses.
pub(super) fn poll(client: &Client, interval: Duration, answers: &Sender<Answer>, stopped: &Receiver<()>) {
    let call = Call {
        query: vec![
            ("order", Some("rate".to_owned())),
            ("limit", Some(CLIENTS_MAX.to_string())),
            ("consistency", Some("local".to_owned())),
        ],
        ..Call::get("/v1/sessions")
    };
    loop {
        let fetched = client.fetch::<Sessions>(&call);
        // Each refusal would be logged.
        let is_last = matches!(&fetched, Err(error) if !matches!(error, CliError::Unavailable(_)));
        let busiest = fetched
            .map(|sessions| sessions.items)
            .map_err(|error| error.to_string());
        if answers.send(Answer::Busiest(busiest)).is_err()
            || is_last
            || stopped.recv_timeout(interval.max(INTERVAL_MIN)) != Err(RecvTimeoutError::Timeout)
        {
            return;
        }
    }
}

pub(super) fn table(sessions: &[Session]) -> Table<'static> {
    let heads = [
        "BUSIEST CLIENT",
        "USER",
        "ADDRESS",
        "NODE",
        "MESSAGES/S",
        "PUBLISHED",
        "REFUSALS",
    ];
    let rows = sessions.iter().filter_map(|session| {
        let connection = session.connection.as_ref().filter(|connection| connection.rate > 0.0)?;
        Some(Row::new([
            printable(&session.client_id),
            printable(&or_dash(session.user.as_ref())),
            printable(&connection.address),
            or_dash(session.node),
            connection.rate.to_string(),
            bytes_text(connection.bytes_received),
            connection.refusals.to_string(),
        ]))
    });
    let widths = [28, 24, 22, 6, 10, 10, 8].map(Constraint::Max);
    Table::new(rows, widths).header(Row::new(heads).style(Style::new().add_modifier(Modifier::BOLD)))
}
