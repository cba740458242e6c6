//! The program `banyan`: arguments, logging, signals, exit codes.
//!
//! | exit code | meaning |
//! |---|---|
//! | 0 | success, or stopped on request |
//! | 1 | any other error |
//! | 2 | arguments or settings are invalid |
//! | 3 | storage is damaged or in use, or the versions of the members do not fit |
//! | 4 | the cluster is unreachable or has refused the request |

use std::fmt::Display;
use std::io::{Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::state::TombstoneBounds;
use banyan_core::store::seed_key_hashes;
use banyan_function::ChildProcesses;
use banyan_node::playground::{self, STOP_WHEN_STDIN_CLOSES};
use banyan_node::server::{Ending, Node};
use banyan_node::{allocator, logging, server, user_secret};
use banyan_runtime::clock::{Clock, SystemClock};
use banyan_runtime::files::private;
use banyan_runtime::net::Tcp;
use banyan_runtime::random::{Random, SystemRandom};
use banyan_runtime::{apply_thread, blocking, log_queue, memory, processors, tasks};
use banyan_service::components::Components;
use banyan_settings::{Settings, flags};
use banyan_storage::data_dir::DataDir;
use banyan_storage::disk::SystemDisk;
use banyan_storage::lsm::{LsmIndexStores, LsmStores};
use banyan_storage::os_error::remedy_in;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, value_parser};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Environment variable that sets the number of tokio's worker threads.
const WORKER_THREADS: &str = "TOKIO_WORKER_THREADS";
/// The number of those from which apply has a thread of its own.
const APPLY_THREAD_WORKERS: usize = 3;
/// Time for tasks that are still running after the shutdown.
const LAST_TASKS_TIMEOUT: Duration = Duration::from_secs(1);
/// The indexes of views share a cache of half the size of that of the state, up to this.
const INDEX_CACHE_BYTES_MAX: u64 = 256 << 20;

const USAGE: u8 = 2;

fn main() -> ExitCode {
    if std::env::args_os()
        .nth(1)
        .is_some_and(|word| word == banyan_function::SUBCOMMAND)
    {
        return banyan_function::serve(allocator::trim);
    }
    let matches = command().get_matches(); // ends with 2 on wrong usage, with 0 after --help and --version
    let result = match matches.subcommand() {
        Some(("playground", arguments)) => run_playground(arguments),
        Some(("config", arguments)) => check_config(arguments),
        _ => run_node(&matches),
    };
    if let Err(failure) = &result {
        log_queue::push(format!("{}\n", failure.message).as_bytes());
    }
    log_queue::flush();
    result.map_or_else(|failure| failure.exit_code.into(), |()| ExitCode::SUCCESS)
}

/// An error that ends the process.
struct Failure {
    exit_code: u8,
    message: String,
}

impl Failure {
    fn new(exit_code: u8, error: impl Display) -> Self {
        Self {
            exit_code,
            message: format!("banyan: {error}"),
        }
    }

    fn other(error: impl Display) -> Self {
        Self::new(1, error)
    }
}

fn command() -> Command {
    let check = Command::new("check").about("Check settings files and exit").arg(
        Arg::new("file")
            .value_name("FILE")
            .required(true)
            .value_parser(value_parser!(PathBuf)),
    );
    let playground = playground::Options::augment_args(Command::new("playground"))
        .about("Run a cluster on this machine, with one process per node")
        .long_about(None);
    Command::new("banyan")
        .version(env!("CARGO_PKG_VERSION"))
        .about("A clustered database of current state, over MQTT and HTTP")
        .after_help("These are the usual settings; --help shows all.\nTry it: banyan playground --demo")
        .after_long_help("Try it: banyan playground --demo")
        .args_conflicts_with_subcommands(true)
        .arg(
            Arg::new("config")
                .long("config")
                .value_name("FILE")
                .env("BANYAN_CONFIG")
                .value_parser(value_parser!(PathBuf))
                .help("Settings file (TOML); flags and BANYAN_... variables override it"),
        )
        .arg(
            Arg::new(STOP_WHEN_STDIN_CLOSES)
                .long(STOP_WHEN_STDIN_CLOSES)
                .action(ArgAction::SetTrue)
                .hide(true),
        )
        .args(flags::arguments())
        .subcommand(playground)
        .subcommand(
            Command::new("config")
                .about("Settings files")
                .subcommand_required(true)
                .subcommand(check),
        )
}

fn run_playground(arguments: &ArgMatches) -> Result<(), Failure> {
    let options = playground::Options::from_arg_matches(arguments).map_err(|error| Failure::new(USAGE, error))?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(Failure::other)?;
    runtime
        .block_on(playground::run(options))
        .map_err(|error| Failure::new(error.exit_code(), error))
}

fn check_config(arguments: &ArgMatches) -> Result<(), Failure> {
    let file = arguments
        .subcommand()
        .and_then(|(_, check)| check.get_one::<PathBuf>("file"));
    let file = file.ok_or_else(|| Failure::new(USAGE, "no settings file given"))?;
    let draft = banyan_settings::check_file(file).map_err(|error| Failure {
        exit_code: USAGE,
        message: error.to_string(),
    })?;
    for due in server::due_certificates(&draft.with_node_id(Settings::NO_NODE_ID), SystemClock.now_us()) {
        let _closed = writeln!(std::io::stderr(), "warning: {due}; renew it");
    }
    let _closed = writeln!(std::io::stdout(), "{}: no mistakes found", file.display());
    Ok(())
}

fn run_node(matches: &ArgMatches) -> Result<(), Failure> {
    let file = matches.get_one::<PathBuf>("config").map(PathBuf::as_path);
    let draft = load_settings(file, matches)?;
    logging::start(draft.log_format(), draft.log_filter());
    stop_on_panic();
    seed_key_hashes(SystemRandom.next_u64());
    private::from_now_on();
    let data_dir =
        DataDir::open(draft.data_dir(), draft.node_id()).map_err(|error| Failure::new(error.exit_code(), error))?;
    let given_id = draft.node_id().unwrap_or(Settings::NO_NODE_ID);
    let mut settings = draft.with_node_id(given_id);
    if server::stored_id_counts(&settings, &SystemDisk) {
        settings.node_id = data_dir.node_id().unwrap_or(given_id);
    }
    user_secret::fill_in(&mut settings).map_err(|error| Failure::new(USAGE, error))?;
    processors::limit_by_memory(settings.memory_bytes.into_iter().chain(memory::available_bytes()).min());
    let components = Components {
        clock: Arc::new(SystemClock),
        random: Arc::new(SystemRandom),
        net: Arc::new(Tcp),
        disk: Arc::new(SystemDisk),
        stores: Arc::new(LsmStores),
        indexes: Arc::new(LsmIndexStores::new(
            INDEX_CACHE_BYTES_MAX.min(settings.block_cache_bytes / 2),
        )),
        functions: Arc::new(ChildProcesses::of_this_program()),
        allocator: Some(Arc::new(allocator::MiMalloc::default())),
        tombstone_bounds: TombstoneBounds::default(),
    };

    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    // Runs tasks in the order in which they were woken, which gives 10 % more writes per second. With tokio's LIFO
    // slot, the task that was woken last would run before those that send to other nodes. `cargo install` builds
    // without `tokio_unstable`.
    #[cfg(tokio_unstable)]
    runtime.disable_lifo_slot();
    // The log, checkpoints and hashes have threads of their own, and a task that moves between cores costs more: on two cores, a
    // second worker makes each message of a fleet a fifth more expensive.
    if std::env::var_os(WORKER_THREADS).is_none() {
        runtime.worker_threads(processors::count().saturating_sub(1).max(1));
    }
    let no_threads = |error: std::io::Error| {
        let remedy = remedy_in(&error.to_string());
        Failure::other(format_args!("cannot start the threads of the node: {error}{remedy}"))
    };
    let runtime = runtime.enable_all().build().map_err(no_threads)?;
    blocking::start_aside().map_err(no_threads)?;
    if runtime.metrics().num_workers() >= APPLY_THREAD_WORKERS {
        apply_thread::start().map_err(no_threads)?;
    }
    // Before the data is opened.
    let _ = memory::Resident::at_start();
    // Now, because an upgrade may replace the file while the node runs.
    let program = std::env::current_exe().unwrap_or_else(|_| "banyan".into());
    let result = runtime.block_on(async {
        let shutdown = CancellationToken::new();
        watch_signals(shutdown.clone()).map_err(Failure::other)?;
        let reload = watch_hangup().map_err(Failure::other)?;
        if matches.get_flag(STOP_WHEN_STDIN_CLOSES) {
            watch_stdin(shutdown.clone());
        }
        let node = Node {
            settings,
            components,
            reload,
            shutdown,
        };
        match Box::pin(node.run()).await {
            Ok(Ending::Stopped) => Ok(()),
            Ok(Ending::Restart) => Err(restart(&program)),
            Err(error) => Err(Failure::new(error.exit_code(), error)),
        }
    });
    runtime.shutdown_timeout(LAST_TASKS_TIMEOUT);
    drop(data_dir); // releases the lock last
    result
}

/// Replaces this process by a new start of `program`. It keeps its pid, so a supervisor sees no exit. Returns only if that fails.
fn restart(program: &Path) -> Failure {
    tracing::info!("restarting with the same settings");
    log_queue::flush();
    let error = std::process::Command::new(program)
        .args(std::env::args_os().skip(1))
        .exec();
    Failure::other(format_args!(
        "cannot run {}: {error}; start the node again",
        program.display()
    ))
}

fn load_settings(file: Option<&Path>, matches: &ArgMatches) -> Result<banyan_settings::Draft, Failure> {
    let environment = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.to_string_lossy().into_owned())));
    banyan_settings::load(file, environment, matches).map_err(|error| Failure {
        exit_code: USAGE,
        message: error.to_string(),
    })
}

/// The first SIGTERM or SIGINT starts the shutdown, the second ends the process.
fn watch_signals(shutdown: CancellationToken) -> std::io::Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tasks::spawn(async move {
        for is_first in [true, false] {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
            if is_first {
                tracing::info!("shutdown requested; a second signal ends the process immediately");
                shutdown.cancel();
            }
        }
        log_queue::flush();
        std::process::exit(1);
    });
    Ok(())
}

/// Returns a channel that reports each SIGHUP, to reload the certificates.
fn watch_hangup() -> std::io::Result<watch::Receiver<()>> {
    let mut hangup = signal(SignalKind::hangup())?;
    let (sender, reload) = watch::channel(());
    tasks::spawn(async move {
        while hangup.recv().await.is_some() {
            tracing::info!("SIGHUP received; reloading certificates");
            sender.send_replace(());
        }
    });
    Ok(reload)
}

/// Starts the shutdown when standard input is closed. This needs a thread because a read of standard input cannot be
/// cancelled.
fn watch_stdin(shutdown: CancellationToken) {
    std::thread::spawn(move || {
        let mut stdin = std::io::stdin().lock();
        let mut ignored = [0; 64];
        while !matches!(stdin.read(&mut ignored), Ok(0) | Err(_)) {}
        tracing::info!("standard input closed; shutting down");
        shutdown.cancel();
    });
}

/// Stops the node after a panic. A panic is a violated invariant: without the task that panicked, the node could return
/// wrong data.
fn stop_on_panic() {
    std::panic::set_hook(Box::new(|panic| {
        let backtrace = std::backtrace::Backtrace::capture();
        tracing::error!(%panic, %backtrace, "panic; shutting down");
        log_queue::flush();
        std::process::exit(1);
    }));
}
