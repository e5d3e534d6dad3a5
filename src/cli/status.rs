//! `status`: shows the state of one Etcd, or a row for each of many Etcds.

use std::fmt::Write as _;
use std::io::IsTerminal;
use std::time::Duration;

use anstyle::{AnsiColor, Style};
use jiff::Timestamp;

use super::format::Output;
use super::output::{ColorArgs, print_as_is, reader_is_gone};
use super::values::duration;
use super::which::Selection;
use super::{CommandError, run_until_done};
use crate::admin::overview::row::{Row, ranked, table};
use crate::admin::overview::{Ages, Line, Mark};
use crate::admin::remote::{ControllerLease, RemoteEtcd};

const WATCHING: &str = "Watching";
const OUTPUT: &str = "Output";

/// The flags of `status`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden status -A
  etcd-warden status main -n shop
  etcd-warden status main -n shop --watch
  etcd-warden status main -n shop --output json | jq .votes")]
pub(super) struct Args {
    #[command(flatten)]
    which: Selection,
    /// Continues to show changes, until the Etcd is deleted
    #[arg(short, long, help_heading = WATCHING)]
    watch: bool,
    /// Time between two checks
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "2s",
        value_parser = duration,
        help_heading = WATCHING
    )]
    interval: Duration,
    /// Output format. With --watch, JSON has one line for each change
    #[arg(short, long, value_name = "FORMAT", default_value = "text", help_heading = OUTPUT)]
    output: Output,
    #[command(flatten, next_help_heading = OUTPUT)]
    color: ColorArgs,
}

/// Shows the status once or, with `--watch`, until the Etcd is deleted.
pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    run_until_done(show(args))
}

async fn show(args: &Args) -> Result<(), CommandError> {
    if args.interval < Duration::from_millis(100) {
        return Err(CommandError::Usage(format!(
            "--interval {:?} would do nothing but ask: give 100ms or more, such as 2s",
            args.interval
        )));
    }

    let remote = args.which.connect().await?;
    let mut screen = Screen::from_args(args);
    if args.which.name.is_none() {
        return list(args, &remote, &mut screen).await;
    }

    let first = remote.summary().await?;
    screen.show(&first, |ages| first.lines(ages))?;
    if args.watch { follow(args, &remote, &first.uid, &mut screen).await } else { Ok(()) }
}

/// Shows a row for each Etcd, the unhealthy Etcds first. `remote` only supplies the client and the
/// namespace.
async fn list(
    args: &Args,
    remote: &RemoteEtcd,
    screen: &mut Screen<'_>,
) -> Result<(), CommandError> {
    // Only a failure of the first read ends the command.
    let mut found = Ok(args.which.read(remote).await?);
    loop {
        match found {
            Ok(objects) => {
                let lease = ControllerLease::find(&remote.cluster.client).await;
                let why_no_controller = |namespace: &str| lease.as_ref()?.absence(namespace);
                let rows = ranked(objects.iter().map(Row::read), why_no_controller);
                let none =
                    || vec![Line { mark: Mark::Plain, text: args.which.describe_none(remote) }];
                screen.show(&rows, |_| if rows.is_empty() { none() } else { table(&rows) })?;
            }
            Err(error) => screen.note(&format!("{error}; asked again"))?,
        }

        if !args.watch || reader_is_gone() {
            return Ok(());
        }

        tokio::time::sleep(args.interval).await;
        found = args.which.read(remote).await;
    }
}

/// Shows changes until the Etcd is deleted. If the API server doesn't answer, prints the error and
/// tries again.
async fn follow(
    args: &Args,
    etcd: &RemoteEtcd,
    uid: &str,
    screen: &mut Screen<'_>,
) -> Result<(), CommandError> {
    loop {
        tokio::time::sleep(args.interval).await;
        if reader_is_gone() {
            return Ok(());
        }

        match etcd.observe().await {
            Ok(Some(summary)) if summary.uid == uid => {
                screen.show(&summary, |ages| summary.lines(ages))?;
            }
            Ok(_) => return screen.note(&format!("Etcd {}/{} is gone", etcd.namespace, etcd.name)),
            Err(error) => screen.note(&format!("{error}; asked again"))?,
        }
    }
}

/// Prints overviews: once, redrawn on a terminal, or only the new lines.
struct Screen<'a> {
    args: &'a Args,
    color: bool,
    /// The last overview, kept with `--watch` to print only the lines that change.
    shown: Vec<Line>,
    /// The last JSON or YAML, kept with `--watch` to skip an unchanged document.
    document: String,
}

impl<'a> Screen<'a> {
    fn from_args(args: &'a Args) -> Self {
        Self { args, color: args.color.on_stdout(), shown: Vec::new(), document: String::new() }
    }

    fn show(
        &mut self,
        value: &impl serde::Serialize,
        lines: impl Fn(Ages) -> Vec<Line>,
    ) -> Result<(), CommandError> {
        let with_ages = Ages::At(Timestamp::now());
        let text = match self.args.output.document(value)? {
            Some(document) if !self.args.watch => document,
            Some(document) if document == self.document => String::new(),
            Some(document) => {
                self.document = document;
                match self.args.output {
                    Output::Yaml => format!("---\n{}", self.document),
                    // One line for each change, instead of the indented document.
                    _ => format!("{}\n", serde_json::json!(value)),
                }
            }
            None if self.args.watch && std::io::stdout().is_terminal() => {
                redraw_screen(&lines(with_ages), self.color)
            }
            // Ages would make every line with a time count as new.
            None if self.args.watch => self.new_lines(lines(Ages::Without)),
            None => join_lines(&lines(with_ages), self.color),
        };
        print_as_is(text.as_bytes())
    }

    /// Returns the lines that the last overview didn't have, with the time. Returns all lines of
    /// the first overview.
    fn new_lines(&mut self, now: Vec<Line>) -> String {
        let before = std::mem::replace(&mut self.shown, now);
        if before.is_empty() {
            return join_lines(&self.shown, self.color);
        }
        let new = added_lines(&before, &self.shown);
        if new.is_empty() {
            String::new()
        } else {
            format!("\n{}\n{}", current_time(), join_lines(&new, self.color))
        }
    }

    /// Prints a line for a person, with the time.
    fn note(&self, text: &str) -> Result<(), CommandError> {
        match self.args.output {
            Output::Json | Output::Yaml => Ok(()),
            Output::Text => print_as_is(format!("\n{} {text}\n", current_time()).as_bytes()),
        }
    }
}

/// Returns the lines that aren't in `before`, each below its title, since a table's row says
/// nothing without the title.
fn added_lines(before: &[Line], now: &[Line]) -> Vec<Line> {
    let mut new = Vec::new();
    let mut unprinted_title = None;
    for line in now {
        if line.mark == Mark::Title {
            unprinted_title = Some(line);
        }
        if !before.contains(line) {
            if let Some(title) = unprinted_title.take()
                && title != line
            {
                new.push(title.clone());
            }
            new.push(line.clone());
        }
    }

    new
}

fn current_time() -> String {
    Timestamp::now().strftime("%H:%M:%SZ").to_string()
}

/// Draws from the terminal's first line on, and clears the rest of each line and everything below.
/// Unlike clearing the screen first, this doesn't flicker.
fn redraw_screen(lines: &[Line], with_colours: bool) -> String {
    let mut text = String::from("\u{1b}[H");
    for line in lines {
        let _ = write!(text, "{}\u{1b}[K\r\n", style_line(line, with_colours));
    }
    text + "\u{1b}[J"
}

fn join_lines(lines: &[Line], with_colours: bool) -> String {
    lines.iter().map(|line| style_line(line, with_colours) + "\n").collect()
}

fn style_line(line: &Line, with_colours: bool) -> String {
    let style = match line.mark {
        Mark::Title => Style::new().bold(),
        Mark::Good => AnsiColor::Green.on_default(),
        Mark::Bad => AnsiColor::Red.on_default(),
        Mark::Waiting => AnsiColor::Yellow.on_default(),
        Mark::Plain => Style::new(),
    };
    if with_colours { format!("{style}{}{style:#}", line.text) } else { line.text.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_row_is_shown_below_its_heading() {
        let lines = |texts: [&str; 5]| -> Vec<Line> {
            let mark = |text: &str| {
                if text.starts_with(char::is_uppercase) { Mark::Title } else { Mark::Plain }
            };
            texts.into_iter().map(|text| Line { mark: mark(text), text: text.to_owned() }).collect()
        };
        let before =
            lines(["Etcd main: Running", "votes 3", "MEMBER", "main-0 leader", "main-1 voter"]);
        let shown = |now| {
            added_lines(&before, &lines(now)).into_iter().map(|line| line.text).collect::<Vec<_>>()
        };
        let row = ["Etcd main: Running", "votes 3", "MEMBER", "main-0 voter", "main-1 leader"];
        assert_eq!(shown(row), ["MEMBER", "main-0 voter", "main-1 leader"]);

        let title = ["Etcd main: Updating", "votes 3", "MEMBER", "main-0 leader", "main-1 voter"];
        assert_eq!(shown(title), ["Etcd main: Updating"]);
        assert!(
            shown(["Etcd main: Running", "votes 3", "MEMBER", "main-0 leader", "main-1 voter"])
                .is_empty()
        );
    }
}
