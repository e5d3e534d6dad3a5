//! Prints a command's output, with or without colours, and determines the terminal's width.

use std::io::{self, IsTerminal as _, Write};

use anstream::{AutoStream, ColorChoice};
use clap::ValueEnum;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::{CommandError, HELP_WIDTH, failed, usage};
use crate::lint::diagnostics::text::Style;

/// The flag of every command that prints in colours.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(super) struct ColorArgs {
    /// Uses colours. auto: on a terminal, unless `NO_COLOR` is set
    #[arg(
        long = "color",
        value_name = "WHEN",
        default_value = "auto",
        hide_possible_values = true
    )]
    when: When,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum When {
    /// On a terminal, unless `NO_COLOR` is set
    Auto,
    Always,
    Never,
}

impl ColorArgs {
    /// Whether standard output is written in colours.
    pub(super) fn on_stdout(self) -> bool {
        match self.when {
            When::Always => true,
            When::Never => false,
            When::Auto => AutoStream::choice(&io::stdout()) != ColorChoice::Never,
        }
    }
}

impl From<ColorArgs> for Style {
    /// Returns the style for findings on standard output.
    fn from(color: ColorArgs) -> Self {
        let style = if color.on_stdout() { Self::COLOURED } else { Self::PLAIN };
        terminal_width().map_or(style, |columns| style.for_terminal(columns))
    }
}

/// Prints text on standard output. Removes the colours unless the flag or the terminal asks for
/// colours.
pub(super) fn print(text: &str, color: ColorArgs) -> Result<(), CommandError> {
    let choice = if color.on_stdout() { ColorChoice::Always } else { ColorChoice::Never };
    let mut out = AutoStream::new(io::stdout().lock(), choice);
    ignore_closed_output(written(out.write_all(text.as_bytes()).and_then(|()| out.flush())))
}

/// Prints bytes on standard output unchanged.
pub(super) fn print_as_is(bytes: &[u8]) -> Result<(), CommandError> {
    let mut out = io::stdout().lock();
    ignore_closed_output(written(out.write_all(bytes).and_then(|()| out.flush())))
}

/// Asks the person to type a word.
pub(super) fn confirm(name: &str) -> Result<(), CommandError> {
    if !io::stdin().is_terminal() {
        return Err(usage("there is no terminal to ask at: add --yes to continue"));
    }

    print_as_is(format!("Type {name} to continue: ").as_bytes())?;
    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer);
    read.map_err(|error| CommandError::Failed(format!("can't read the answer: {error}")))?;
    if answer.trim() == name { Ok(()) } else { Err(failed("nothing was changed")) }
}

/// Converts the result of a write on standard output. A closed pipe becomes
/// `CommandError::ReaderGone`.
pub(super) fn written<T>(result: io::Result<T>) -> Result<T, CommandError> {
    result.map_err(|error| match error.kind() {
        io::ErrorKind::BrokenPipe => CommandError::ReaderGone,
        _ => CommandError::Failed(format!("can't write to standard output: {error}")),
    })
}

/// Ignores a closed output: the reader (a pager, `head`) has read enough, and no work is left.
pub(super) fn ignore_closed_output(done: Result<(), CommandError>) -> Result<(), CommandError> {
    match done {
        Err(CommandError::ReaderGone) => Ok(()),
        done => done,
    }
}

/// Whether the reader of standard output is gone. Polls, because a pipe reports a closed reader
/// only on a write.
pub(super) fn reader_is_gone() -> bool {
    let out = io::stdout();
    // macOS reports a hangup only together with a requested event.
    let mut polled = [PollFd::new(&out, PollFlags::OUT)];

    // If polling fails, the next write reports the error.
    let result = poll(&mut polled, Some(&Timespec::default()));
    let gone = PollFlags::ERR | PollFlags::HUP;
    result.is_ok() && polled.iter().any(|out| out.revents().intersects(gone))
}

/// Returns the terminal's width in columns, or `None` if standard output is no terminal.
pub(super) fn terminal_width() -> Option<usize> {
    terminal_size::terminal_size_of(io::stdout()).map(|(width, _)| usize::from(width.0))
}

/// Returns the width for text that people read: the terminal's, but at most `HELP_WIDTH`.
pub(super) fn reading_width() -> usize {
    terminal_width().map_or(HELP_WIDTH, |columns| columns.min(HELP_WIDTH))
}
