//! `test`: runs fixtures, and prints those that fail.

mod flags;

use std::fmt::Display;
use std::path::{Path, PathBuf};

use url::Url;

use super::output::print_as_is;
use super::registration::server_url;
use super::values::host;
use super::{CommandError, run_until_done, usage};
use crate::admin::fixtures::{self, Answers, FLAGS, FixtureError, Folder, Remote, Server};
use crate::base::telemetry;
use crate::base::text::file::FileText;
use crate::base::text::{causes, counted, escaped, pem};
use flags::GivenFlags;

const RUNNING_SERVER: &str = "Running server";

/// The flags of `test`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden test --rule-levels \"$(cat rule-levels.txt)\" policy/
  etcd-warden test --url https://127.0.0.1:9443 policy/

Exit status: 0 if all fixtures pass, 1 if one fails, 2 if one can't be run or a folder has none.")]
pub(super) struct Args {
    /// Folders with reviews or manifests, named accepted-… and rejected-…
    #[arg(value_name = "FOLDER", required = true)]
    folders: Vec<PathBuf>,
    /// Writes the whole answer next to each fixture that has the right verdict
    #[arg(long, help_heading = "Answers")]
    write_answers: bool,

    /// Sends the fixtures to this server, as dry runs [default: needs no server]
    #[arg(long, value_name = "URL", help_heading = RUNNING_SERVER, value_parser = server_url)]
    url: Option<Url>,
    /// CA of the server's certificate, in PEM
    #[arg(
        long,
        value_name = "FILE",
        help_heading = RUNNING_SERVER,
        default_value = "certs/ca.crt",
        requires = "url"
    )]
    ca: PathBuf,
    /// Name in the server's certificate [default: the host of --url]
    #[arg(
        long,
        value_name = "NAME",
        help_heading = RUNNING_SERVER,
        value_parser = host,
        requires = "url"
    )]
    tls_server_name: Option<String>,

    #[command(flatten)]
    given: GivenFlags,
}

/// The results so far.
#[derive(Default)]
struct Counts {
    passed: usize,
    /// Fixtures that got a wrong answer.
    failed: usize,
    /// Files and folders that couldn't be run.
    errors: usize,
}

impl Counts {
    fn report_error(&mut self, error: &impl Display) {
        telemetry::write(format!("error: {}\n", escaped(&error.to_string())).as_bytes());
        self.errors += 1;
    }
}

pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    run_until_done(async {
        let remote = args.url.clone().map(|url| connect(args, url)).transpose()?;
        let mut counts = Counts::default();
        for root in &args.folders {
            match fixtures::find_folders(root) {
                Ok(folders) => {
                    for folder in &folders {
                        run_folder(args, remote.as_ref(), folder, &mut counts).await?;
                    }
                }
                Err(error) => counts.report_error(&error),
            }
        }

        let Counts { passed, failed, errors } = counts;
        let more =
            if errors > 0 { format!(", {}", counted(errors, "error")) } else { String::new() };
        print_as_is(format!("{passed} passed, {failed} failed{more}\n").as_bytes())?;
        match (errors, failed) {
            (0, 0) => Ok(()),
            (0, _) => Err(CommandError::Reported(1)),
            _ => Err(CommandError::Reported(2)),
        }
    })
}

fn connect(args: &Args, url: Url) -> Result<Remote, CommandError> {
    if let Some(flag) = args.given.first() {
        return Err(usage(format!(
            "the server at --url has its own flags: leave out {flag} and its variable"
        )));
    }

    let unusable =
        |why: String| CommandError::Unreadable(format!("--ca {}: {why}", args.ca.display()));
    let text = FileText::read_pem(&args.ca).map_err(|error| unusable(error.to_string()))?;
    let authorities = pem::certificates(&text).map_err(|error| unusable(error.to_string()))?;
    Remote::new(url, authorities, args.tls_server_name.as_deref()).map_err(|error| {
        CommandError::Unreadable(format!("can't make a client for --url: {}", causes(&*error)))
    })
}

/// Runs the fixtures of one folder, and counts its results and errors. Returns only the errors that
/// would affect every folder, such as an unreachable server.
async fn run_folder(
    args: &Args,
    remote: Option<&Remote>,
    folder: &Folder,
    counts: &mut Counts,
) -> Result<(), CommandError> {
    let flags = match args.given.for_folder(folder) {
        Ok(flags) => flags,
        Err(error) => {
            counts.report_error(&error);
            return Ok(());
        }
    };

    for unused in folder.find_unused(flags.stored_etcds.as_deref()) {
        counts.report_error(&unused);
    }
    if let Some(id) = folder.misspelt_id() {
        telemetry::warn(&format!(
            "{} names no rule, so any rule may reject its fixtures: did you mean {id}?",
            shown(&folder.path)
        ));
    }
    if folder.fixtures.is_empty() {
        return Ok(());
    }

    let server = match remote {
        Some(remote) => Server::Remote(remote.clone()),
        None => match flags.to_rules() {
            Ok(rules) => Server::Local(Box::new(rules)),
            // Without a file `FLAGS`, the mistake is on the command line.
            Err(error) if folder.flags.is_none() => return Err(error),
            Err(error) => {
                let file = folder.path.join(FLAGS);
                counts.report_error(&FixtureError::file(&file, error.to_string()));
                return Ok(());
            }
        },
    };

    let answers = if args.write_answers { Answers::Write } else { Answers::Compare };
    let note = match (remote, &folder.flags) {
        (Some(_), Some(_)) => " (does the server have the folder's FLAGS?)",
        _ => "",
    };
    for fixture in &folder.fixtures {
        match fixtures::run(&server, folder, fixture, answers).await {
            Ok(None) => counts.passed += 1,
            Ok(Some(failure)) => {
                let line = format!("{}: {}{note}\n", shown(&fixture.path), escaped(&failure));
                print_as_is(line.as_bytes())?;
                counts.failed += 1;
            }
            Err(FixtureError::Server(why)) => {
                return Err(CommandError::Unreadable(format!("{}: {why}", shown(&fixture.path))));
            }
            Err(error) => counts.report_error(&error),
        }
    }

    Ok(())
}

fn shown(path: &Path) -> String {
    escaped(&path.display().to_string())
}
