//! `audit report`: writes an HTML page.

use std::convert::identity;
use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use crate::admin::audit::query::{Follow, Reader, Recorded, Summary};
use crate::admin::audit::report::{Groups, Report, page};
use crate::base::text::counted;
use crate::cli::output::{print_as_is, written};
use crate::cli::{CommandError, VERSION};
use crate::rules::RULES;

use super::logs::Logs;
use super::select::RecordSelection;
use super::summary::{FINAL, summarize};
use super::{OUTPUT, how_many};

/// Maximum size of the records in the page, whatever `--limit` allows, because all records stay in
/// memory until the page is written.
const BYTES_MAX: usize = 256 * 1024 * 1024;

/// File mode of the page, the same as the log's: the owner writes, the group reads.
const FILE_MODE: u32 = 0o640;

/// The flags of `audit report`.
#[derive(Debug, clap::Args)]
#[command(after_help = "The page needs nothing else: no server, no network, no script to be read.

Examples:
  etcd-warden audit report --html rejected.html audit.log
  etcd-warden audit report --since 7d --namespace shop --html shop.html audit.log")]
pub(super) struct Args {
    #[command(flatten)]
    logs: Logs,
    #[command(flatten)]
    selection: RecordSelection,
    /// File for the page. - means standard output
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    html: PathBuf,
    /// Number of entries on the page. Retries share an entry, and the statistics count all
    #[arg(
        long,
        value_name = "NUMBER",
        default_value = "1000",
        help_heading = OUTPUT,
        value_parser = how_many,
        allow_hyphen_values = true
    )]
    limit: usize,
}

/// Writes the page.
pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    let mut reader = args.logs.open(args.selection.selector()?, Follow::No)?;
    if let Some(why) = conflict_with_log(&reader, &args.html) {
        let html = args.html.display();
        return Err(CommandError::Usage(format!("--html {html} is {why}: give another file")));
    }

    let mut newest = Groups::new(args.limit, BYTES_MAX);
    let decisions = args.selection.decisions(&FINAL);
    let summary =
        summarize(&mut reader, &args.selection, |recorded| newest.add(recorded, identity))?;
    reader.check_is_log()?;
    reader.check_result(summary.records)?;
    reader.warn_if_none_selected();

    let command = format!(
        "etcd-warden audit list {} {}",
        args.selection.flags(&decisions),
        args.logs.in_shell()
    );
    let report = Report {
        made: &format!("{:.0}", Timestamp::now()),
        version: VERSION,
        selection: &args.selection.words(&decisions),
        summary: &summary,
        newest: &newest,
        skipped: reader.finish(),
        coverage: reader.coverage(),
        command: &command,
        about_rule: &|id| RULES.iter().find(|rule| rule.id == id).map(|rule| rule.summary),
    };

    if args.html.as_os_str() == "-" {
        return written(write_to(io::stdout().lock(), &report));
    }

    write(&args.html, &report).map_err(|error| {
        let html = args.html.display();
        CommandError::Failed(format!(
            "can't write --html {html}: {error}: give another file, or - for standard output"
        ))
    })?;
    print_result(args, &summary, &newest)
}

/// Explains why the page must not be written to a path. Returns `None` if the path is safe.
fn conflict_with_log(logs: &Reader, html: &Path) -> Option<&'static str> {
    if html.as_os_str() == "-" {
        None
    } else if logs.reads(html) {
        Some("a log that is read, and would be lost")
    } else if logs.claims(html) {
        Some("a name that the audit log uses, for its lock or for what it sets aside")
    } else {
        None
    }
}

/// Writes the page to a temporary file next to `html`, and renames the complete file. Writes
/// directly to a path that exists and is no regular file.
fn write(html: &Path, report: &Report<'_>) -> io::Result<()> {
    if fs::metadata(html).is_ok_and(|found| !found.is_file()) {
        return write_to(OpenOptions::new().write(true).open(html)?, report);
    }

    let html = fs::canonicalize(html).unwrap_or_else(|_| html.to_owned());
    let directory = html.parent().unwrap_or_else(|| Path::new("."));
    let permissions = Permissions::from_mode(FILE_MODE);
    let temporary = tempfile::Builder::new().permissions(permissions).tempfile_in(directory);
    // Keep only the error's kind: its text names the temporary file, which the user doesn't know.
    let temporary = temporary.map_err(|error| error.kind())?;
    write_to(temporary.as_file(), report)?;
    temporary.persist(&html)?;
    Ok(())
}

fn write_to(file: impl Write, report: &Report<'_>) -> io::Result<()> {
    let mut out = BufWriter::new(file);
    page(report, &mut out).and_then(|()| out.flush())
}

fn print_result(
    args: &Args,
    summary: &Summary,
    newest: &Groups<Recorded>,
) -> Result<(), CommandError> {
    let on_page = summary.records - newest.left_out();
    let shown = match (summary.records, on_page) {
        (_, 0) => "none".to_owned(),
        (1, 1) => "it".to_owned(),
        (all, _) if all == on_page => "all".to_owned(),
        _ => format!("the newest {on_page}"),
    };

    let records = counted(summary.records, "record");
    print_as_is(
        format!(
            "{}: the report counts {records}, and shows {shown} in full\n",
            args.html.display()
        )
        .as_bytes(),
    )
}
