//! `banyanctl top`: live activity of the nodes and the busiest clients in the terminal.
//!
//! | module | responsibility |
//! |---|---|
//! | `sample` | the nodes' values and their rates |
//! | `busiest` | the clients that publish most |
//! | `draw` | the screen |
//! | this one | requests, keys, the terminal |

mod busiest;
mod draw;
mod sample;

use std::io::IsTerminal;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use banyan_api::cluster::ClusterStatus;
use clap::Args;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};

use self::busiest::Busiest;
use self::sample::Sampler;
use crate::client::{Call, Client};
use crate::error::CliError;

/// Interval at which keys are polled.
const KEY_INTERVAL: Duration = Duration::from_millis(100);

/// Arguments of `top`.
#[derive(Debug, Args)]
pub(crate) struct Top {
    /// Time between two requests to the cluster
    #[arg(long, value_name = "DURATION", default_value_t = 1.0, value_parser = interval)]
    interval: f64,
}

fn interval(text: &str) -> Result<f64, String> {
    let seconds = banyan_api::duration::parse(text)?.as_secs_f64();
    match (0.2..=3600.0).contains(&seconds) {
        true => Ok(seconds),
        false => Err("write 200ms to 1h".to_owned()),
    }
}

/// The sort order of the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Column {
    Node,
    Writes,
    Deliveries,
    Clients,
    Lag,
    Fsync,
}

impl Column {
    const ALL: [Self; 6] = [
        Self::Node,
        Self::Writes,
        Self::Deliveries,
        Self::Clients,
        Self::Lag,
        Self::Fsync,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Writes => "writes",
            Self::Deliveries => "deliveries",
            Self::Clients => "clients",
            Self::Lag => "lag",
            Self::Fsync => "fsync",
        }
    }

    fn next(self) -> Self {
        let at = Self::ALL.iter().position(|column| *column == self).unwrap_or_default();
        Self::ALL.get(at + 1).copied().unwrap_or(Self::Node)
    }
}

/// The state of the screen.
struct Screen {
    sampler: Sampler,
    busiest: Busiest,
    sort: Column,
    reverse: bool,
    /// The last error, and the time since when there is no answer.
    trouble: Option<(String, Instant)>,
}

/// The result of a request to the cluster.
type StatusAnswer = Result<(ClusterStatus, Instant), String>;

/// The result of either request.
enum Answer {
    Status(StatusAnswer),
    Busiest(Busiest),
}

impl Top {
    /// Shows the cluster until a key ends it.
    pub(super) fn run(&self, client: &Client) -> Result<(), CliError> {
        if !std::io::stdout().is_terminal() || !std::io::stdin().is_terminal() {
            let message = "top needs a terminal; `banyanctl status -o json` prints the same values";
            return Err(CliError::Usage(message.to_owned()));
        }
        let interval = Duration::from_secs_f64(self.interval);
        // The first request happens before the screen changes, so that its error remains readable.
        let first = request_status(client)?;
        let (answers, answered) = mpsc::channel();
        let (stop, stopped) = mpsc::channel();
        let (stop_busiest, busiest_stopped) = mpsc::channel();
        let (of_busiest, busiest_answers) = (client.or_else(addresses(&first.0)), answers.clone());
        std::thread::scope(|scope| {
            // On its own thread, because it waits for members that do not answer.
            scope.spawn(move || busiest::poll(&of_busiest, interval, &busiest_answers, &busiest_stopped));
            scope.spawn(move || poll_status(client, first, interval, &answers, &stopped));
            let mut terminal = ratatui::try_init()?;
            let shown = show(&mut terminal, &answered);
            ratatui::restore();
            drop((stop, stop_busiest));
            shown
        })
    }
}

#[expect(clippy::disallowed_methods, reason = "rates are measured in this program's time")]
fn now() -> Instant {
    Instant::now()
}

fn request_status(client: &Client) -> Result<(ClusterStatus, Instant), CliError> {
    let status = client.fetch(&Call {
        path: "/v1/cluster",
        ..Call::default()
    })?;
    Ok((status, now()))
}

/// Requests the status every `interval` until the receiver is dropped or `stopped` is set. Addresses from the status
/// are used when the given endpoints do not answer.
fn poll_status(
    given: &Client,
    first: (ClusterStatus, Instant),
    interval: Duration,
    answers: &Sender<Answer>,
    stopped: &Receiver<()>,
) {
    let mut client = given.or_else(addresses(&first.0));
    if answers.send(Answer::Status(Ok(first))).is_err() {
        return;
    }
    while let Err(RecvTimeoutError::Timeout) = stopped.recv_timeout(interval) {
        let answer = request_status(&client).map_err(|error| error.to_string());
        if let Ok((status, _)) = &answer {
            client = given.or_else(addresses(status));
        }
        if answers.send(Answer::Status(answer)).is_err() {
            return;
        }
    }
}

/// HTTP addresses of the members that are reachable from other machines.
fn addresses(status: &ClusterStatus) -> impl Iterator<Item = String> {
    let known = status
        .members
        .iter()
        .filter_map(|member| member.http_address.as_deref());
    let reachable = known
        .filter(|address| !address.is_empty() && !address.starts_with("0.0.0.0:") && !address.starts_with("[::]:"));
    reachable.map(str::to_owned).collect::<Vec<_>>().into_iter()
}

/// Draws each answer, until a key ends it.
fn show(terminal: &mut ratatui::DefaultTerminal, answered: &Receiver<Answer>) -> Result<(), CliError> {
    let mut screen = Screen::new();
    loop {
        while let Ok(answer) = answered.try_recv() {
            match answer {
                Answer::Status(status) => screen.take(status),
                Answer::Busiest(busiest) => screen.busiest = busiest,
            }
        }
        terminal.draw(|frame| draw::draw(&screen, now(), frame))?;
        if event::poll(KEY_INTERVAL)?
            && let Event::Key(key) = event::read()?
            && key.kind == KeyEventKind::Press
        {
            let is_interrupt = key.modifiers.contains(KeyModifiers::CONTROL) && key.code == KeyCode::Char('c');
            if is_interrupt || !screen.on_key(key.code) {
                return Ok(());
            }
        }
    }
}

impl Screen {
    fn new() -> Self {
        Self {
            sampler: Sampler::default(),
            busiest: Ok(Vec::new()),
            sort: Column::Node,
            reverse: false,
            trouble: None,
        }
    }

    fn take(&mut self, answer: StatusAnswer) {
        match answer {
            Ok((status, at)) => {
                self.trouble = None;
                self.sampler.add(status, at);
            }
            Err(error) => {
                let since = self.trouble.take().map_or_else(now, |(_, since)| since);
                self.trouble = Some((error, since));
            }
        }
    }

    /// Returns whether to continue.
    fn on_key(&mut self, key: KeyCode) -> bool {
        match key {
            KeyCode::Char('q') | KeyCode::Esc => return false,
            KeyCode::Char('s') => self.sort = self.sort.next(),
            KeyCode::Char('r') => self.reverse = !self.reverse,
            _ => {}
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys() {
        let mut screen = Screen::new();
        assert!(screen.on_key(KeyCode::Char('s')) && screen.on_key(KeyCode::Char('r')));
        assert_eq!((screen.sort, screen.reverse), (Column::Writes, true));
        for _ in 1..Column::ALL.len() {
            assert!(screen.on_key(KeyCode::Char('s')));
        }
        assert_eq!(screen.sort, Column::Node, "and from the beginning");
        assert!(screen.on_key(KeyCode::Char('x')), "no key of ours");
        assert!(!screen.on_key(KeyCode::Char('q')) && !screen.on_key(KeyCode::Esc));
    }

    #[test]
    fn members_that_say_where_they_are_can_be_asked() {
        let member = |address: Option<&str>| banyan_api::cluster::Member {
            http_address: address.map(str::to_owned),
            ..Default::default()
        };
        let status = ClusterStatus {
            members: vec![
                member(Some("10.0.0.1:8080")),
                member(Some("0.0.0.0:8080")),
                member(Some("")),
                member(None),
            ],
            ..ClusterStatus::default()
        };
        assert_eq!(addresses(&status).collect::<Vec<_>>(), ["10.0.0.1:8080"]);
    }

    #[test]
    fn intervals() {
        assert_eq!(interval("0.5"), Ok(0.5));
        assert!(interval("0").is_err() && interval("NaN").is_err() && interval("x").is_err());
    }
}
