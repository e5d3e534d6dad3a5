//! Logs to standard error: as text on a terminal, otherwise as JSON. Standard output stays free,
//! since the audit log may be written there.

mod queue;
mod shared;

use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::panic;
use std::sync::OnceLock;
use std::time::Duration;

use prometheus_client::registry::Registry;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::{EnvFilter, fmt};

use queue::Queue;
use shared::StandardError;
pub(crate) use shared::{is_standard_error, write_blocking, write_undivided};

/// How long the process waits for unwritten lines before exiting.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The queue from which a thread writes to standard error, so that logging never blocks. Unset in a
/// process that only runs a command.
static STANDARD_ERROR: OnceLock<Queue> = OnceLock::new();

/// How log lines look.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    /// Text on a terminal, JSON elsewhere
    Auto,
    /// One line a message, for people
    Text,
    /// One object a line, for programs
    Json,
}

/// A filter that can't be parsed, or that names no level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a filter for the log")]
pub(crate) struct LogFilterError;

/// Whether each comma-separated part of a filter is a level such as `info`, or has the syntax of a
/// target or a span. `EnvFilter` takes any other word for the name of a module, so that a mistaken
/// level such as `loud` would log nothing.
fn has_only_known_syntax(filter: &str) -> bool {
    let mut parts = filter.split(',').map(str::trim).filter(|part| !part.is_empty());
    parts.all(|part| part.contains(['=', '[', ':']) || part.parse::<LevelFilter>().is_ok())
}

/// Installs the process's logger, which also logs panics. `level` is an env filter such as `info`
/// or `info,etcd_warden::webhook::server=debug`. A second call changes nothing.
pub(crate) fn init(format: Format, level: &str) -> Result<(), LogFilterError> {
    if !has_only_known_syntax(level) {
        return Err(LogFilterError);
    }

    let mut filter = EnvFilter::try_new(level).map_err(|_| LogFilterError)?;
    // kube's watcher is silenced unless the filter mentions kube. It warns of a forbidden watch at
    // every attempt, and our watches report that error once.
    if !level.contains("kube")
        && let Ok(quiet) = "kube_runtime::watcher=off".parse()
    {
        filter = filter.add_directive(quiet);
    }

    // If the thread can't start, each line is written by the thread that logs.
    if let Ok(queue) = start_queue() {
        let _ = STANDARD_ERROR.set(queue);
    }

    let terminal = io::stderr().is_terminal();
    // By default, tracing-subscriber prints its own errors to standard error, and panics if
    // printing fails.
    let builder =
        fmt().with_env_filter(filter).with_writer(|| LogWriter).log_internal_errors(false);

    // An error means that a logger is already installed, for example by a test.
    let _ = match format {
        Format::Text => builder.with_ansi(terminal && colours()).try_init(),
        Format::Auto if terminal => builder.with_ansi(colours()).try_init(),
        Format::Auto | Format::Json => builder.json().flatten_event(true).try_init(),
    };
    log_panics();
    Ok(())
}

/// Writes text to standard error. After [`init`], this never blocks or fails: text that can't be
/// written is dropped and counted.
pub(crate) fn write(text: &[u8]) {
    match STANDARD_ERROR.get() {
        Some(queue) => queue.push(text),
        // If this fails, the error can't be reported either.
        None => drop(io::stderr().write_all(text)),
    }
}

/// Waits briefly for unwritten lines. Call this before the process ends.
pub(crate) fn finish() {
    if let Some(queue) = STANDARD_ERROR.get() {
        queue.flush(FLUSH_TIMEOUT);
    }
}

/// Registers the metrics of the log.
pub fn register(registry: &mut Registry) {
    let dropped = STANDARD_ERROR.get().map_or_default(Queue::dropped);
    registry.register(
        "etcd_warden_log_lines_dropped",
        "Log lines that were lost because standard error was full or slow",
        dropped,
    );
}

fn start_queue() -> io::Result<Queue> {
    // A separate file descriptor: the lock of `io::stderr` would block every other thread that
    // writes there.
    let standard_error = StandardError(io::stderr().as_fd().try_clone_to_owned()?.into());
    Queue::start(standard_error, |lines| tracing::warn!("{lines} log lines were dropped"))
}

/// Passes the logger's output to `write`.
struct LogWriter;

impl Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        write(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Whether the user wants colours on a terminal. `NO_COLOR` counts if set and not empty:
/// <https://no-color.org>.
pub(crate) fn colours() -> bool {
    std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Logs each panic. A panic in the hook would abort the process, so the hook doesn't write to
/// standard error itself.
fn log_panics() {
    panic::set_hook(Box::new(|panicked| {
        let place = panicked.location().map_or_default(ToString::to_string);
        tracing::error!(
            panicked = panicked.payload_as_str().unwrap_or("without a text"),
            place,
            "a defect in etcd-warden: please report it"
        );
    }));
}

/// Prints a warning for the person who runs a command.
pub(crate) fn warn(message: &str) {
    write(format!("warning: {message}\n").as_bytes());
}

/// Writes a remark about a command's result to standard error.
pub(crate) fn note(message: &str) {
    write(format!("note: {message}\n").as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_that_is_no_level_is_no_filter() {
        for (filter, is_valid) in [
            ("info", true),
            ("WARN", true),
            ("info,etcd_warden::webhook::server=debug", true),
            ("etcd_warden::webhook::server", true),
            ("loud", false),
            ("info, loud", false),
        ] {
            assert_eq!(has_only_known_syntax(filter), is_valid, "{filter}");
        }
    }
}
