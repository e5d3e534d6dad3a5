//! The command line: arguments and variables → a call to another part → printed output and an exit
//! status. Each command has a file or a folder.

mod account;
mod agent;
mod arguments;
mod audit;
mod backup;
mod banner;
mod cluster;
mod completions;
mod controller;
mod crd;
mod environment;
mod etcd_access;
mod etcdctl;
mod explain;
mod file_content;
mod format;
mod help;
mod ids;
mod import;
mod lint;
mod logs;
mod man;
mod operation;
mod output;
mod progress;
mod readiness;
mod recommendations;
mod registration;
mod render;
mod report;
mod review;
mod rules;
mod scan;
mod serve;
mod status;
mod stored;
mod test;
mod tips;
mod ui;
mod values;
mod version;
mod which;

use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use futures_util::future::LocalBoxFuture;

use crate::base::telemetry;

/// Width of the help, which fits a terminal of 100 columns and a page of the manual.
const HELP_WIDTH: usize = 98;

/// The program's name.
const NAME: &str = "etcd-warden";

/// The release, and the commit if `build.rs` found one.
const VERSION: &str = env!("VERSION_WITH_COMMIT");

/// Admission webhook for Etcd objects, and operator for etcd clusters on Kubernetes
#[derive(Debug, Parser)]
#[command(
    name = NAME,
    version = VERSION,
    max_term_width = HELP_WIDTH,
    // Without a command, `serve` runs. The usage and the manual page show that the command is
    // optional.
    subcommand_required = false,
    arg_required_else_help = false,
    subcommand_value_name = "COMMAND",
    after_help = "\
Examples:
  etcd-warden                       starts an admission server on this machine
  etcd-warden lint manifests/       checks files
  etcd-warden explain               lists all rules
  etcd-warden status -A             lists all clusters, the troubled ones first
  etcd-warden status main -n shop   shows a cluster
  etcd-warden help serve            shows all flags of a command"
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the admission webhook (the default)
    Serve(Box<serve::Args>),
    /// Run the controller, which creates and updates clusters
    Controller(Box<controller::Args>),
    /// Run a member, in a pod that the controller has created
    Agent(Box<agent::Args>),
    /// List Etcds, or show the members and problems of one
    Status(status::Args),
    /// Show clusters, backups and rejections in a browser
    Ui(Box<ui::Args>),
    /// List what to do about clusters, with the commands
    Recommendations(recommendations::Args),
    /// Show what fills an Etcd, a backup or a snapshot file
    Top(Box<backup::top::Args>),
    /// Run etcdctl as root in the pod of a member
    Etcdctl(etcdctl::Args),
    /// Print the Etcd that joins a running cluster
    Import(Box<import::Args>),
    /// Check manifests in files, as the server does
    Lint(lint::Args),
    /// Check that fixtures are accepted or rejected
    Test(Box<test::Args>),
    /// Print the AdmissionReview for a manifest
    Review(review::Args),
    /// Print what the controller would do, without a cluster
    Render(Box<render::Args>),
    /// Check the Etcds that a cluster has stored
    Scan(Box<scan::Args>),
    /// Read the audit log
    Audit(Box<audit::Args>),
    /// Take, verify and read backups, and undo deletions
    #[command(visible_alias = "snapshot")]
    Backup(Box<backup::Args>),
    #[command(flatten)]
    Operation(operation::Command),
    /// Print the webhook configurations, or check them
    Registration(Box<registration::Args>),
    /// Print the CRD
    Crd(crd::Args),
    /// Explain a rule or a reason, or print a page of the manual
    Explain(explain::Args),
    /// Print completions for your shell
    Completions(completions::Args),
    /// Print the manual page
    Man(man::Args),
    /// Write an archive for a bug report, without Secrets
    Report(report::Args),
    /// Print the version of this program
    Version(version::Args),
}

/// Why a command failed, or ended early.
#[derive(Debug, thiserror::Error)]
enum CommandError {
    /// The flags are invalid: exit status 2.
    #[error("{0}")]
    Usage(String),
    /// An input can't be read: exit status 2.
    #[error("{0}")]
    Unreadable(String),
    /// The command failed: exit status 1.
    #[error("{0}")]
    Failed(String),
    /// The command has already printed what is wrong: this exit status.
    #[error("exit status {0}")]
    Reported(u8),
    /// The reader has closed standard output (`| head`): exit status 0, without a message.
    #[error("standard output is closed")]
    ReaderGone,
    /// A second signal with this number ended the command at once: exit status 128 plus the number.
    #[error("ended at once by a second signal; requests in flight are lost")]
    Signal(u8),
}

impl CommandError {
    fn status(&self) -> u8 {
        match self {
            Self::Usage(_) | Self::Unreadable(_) => 2,
            Self::Failed(_) => 1,
            Self::Reported(status) => *status,
            Self::ReaderGone => 0,
            Self::Signal(number) => 128 + number,
        }
    }
}

/// Returns the error of a command that has failed for this cause.
fn failed(why: impl Display) -> CommandError {
    CommandError::Failed(why.to_string())
}

/// Returns the error for flags that are invalid for this cause.
fn usage(why: impl Display) -> CommandError {
    CommandError::Usage(why.to_string())
}

/// Runs the command that the arguments name, and returns the exit status. The first argument is the
/// program's name.
pub fn run(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    crate::base::util::crypto::install();
    let arguments: Vec<OsString> = arguments.into_iter().collect();
    // Some `backup` commands of the pods must start even with invalid flags, so they bypass clap.
    let done = match backup::intercept(&arguments) {
        Some(done) => done,
        None => match parse_arguments(arguments, |name| std::env::var_os(name)) {
            Ok(cli) => run_command(cli.command),
            Err(error) => {
                // clap returns help and version as errors, too. If printing fails, there is no
                // other place to report to.
                let _ = error.print();
                return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
            }
        },
    };

    let status = match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            if !matches!(error, CommandError::Reported(_) | CommandError::ReaderGone) {
                telemetry::write(format!("error: {error}\n").as_bytes());
            }
            ExitCode::from(error.status())
        }
    };
    telemetry::finish();
    status
}

fn run_command(command: Command) -> Result<(), CommandError> {
    match command {
        Command::Serve(args) => serve::run(*args),
        Command::Controller(args) => controller::run(*args),
        Command::Agent(args) => agent::run(*args),
        Command::Status(args) => status::run(&args),
        Command::Recommendations(args) => recommendations::run(args),
        Command::Top(args) => backup::top::run(*args),
        Command::Ui(args) => ui::run(&args),
        Command::Etcdctl(args) => etcdctl::run(&args),
        Command::Import(args) => import::run(*args),
        Command::Lint(args) => lint::run(&args),
        Command::Test(args) => test::run(&args),
        Command::Review(args) => review::run(args),
        Command::Render(args) => render::run(&args),
        Command::Scan(args) => scan::run(*args),
        Command::Audit(args) => audit::run(*args),
        Command::Backup(args) => backup::run(*args),
        Command::Operation(command) => operation::run(command),
        Command::Registration(args) => registration::run(&args),
        Command::Crd(args) => crd::run(&args),
        Command::Explain(args) => explain::run(&args),
        Command::Completions(args) => completions::run(&args),
        Command::Man(args) => man::run(&args),
        Command::Report(args) => run_until_done(report::report(args)),
        Command::Version(args) => version::run(&args),
    }
}

/// Runs a long-running command. Afterwards the process can exit even if a task is still blocked on
/// a disk.
fn run_until_done(
    work: impl Future<Output = Result<(), CommandError>>,
) -> Result<(), CommandError> {
    run_boxed(Box::pin(work))
}

/// Runs boxed work. This function isn't generic, so that the runtime is compiled once for all
/// commands.
fn run_boxed(work: LocalBoxFuture<'_, Result<(), CommandError>>) -> Result<(), CommandError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime =
        runtime.map_err(|error| CommandError::Failed(format!("can't start threads: {error}")))?;
    let done = runtime.block_on(work);
    runtime.shutdown_background();
    done
}

/// Returns the definition of the command line.
fn command() -> clap::Command {
    let root = help::hide_variables(Cli::command());
    help::group(root.mut_subcommand("serve", help::shorten))
}

/// Returns the value of an environment variable.
type ReadVariable = fn(&OsStr) -> Option<OsString>;

/// Parses the command line. clap reads the flags' environment variables itself; `read_variable`
/// only serves to find the empty ones, which count as unset.
fn parse_arguments(
    arguments: Vec<OsString>,
    read_variable: ReadVariable,
) -> Result<Cli, clap::Error> {
    let mut command = unset_empty_variables(command(), read_variable);
    if arguments::is_plugin(&arguments) {
        command = command.bin_name("kubectl etcd-warden");
    }

    let arguments = arguments::normalize(&command, arguments);
    let matches = command.clone().try_get_matches_from(&arguments);
    let parsed = matches.and_then(|matches| Cli::from_arg_matches(&matches));
    parsed.map_err(|error| {
        let error = tips::improve(error, &command, &arguments);
        environment::with_variable(error, &command, &arguments)
    })
}

fn unset_empty_variables(command: clap::Command, read_variable: ReadVariable) -> clap::Command {
    command
        .mut_args(|argument| unset_if_empty(argument, read_variable))
        .mut_subcommands(|subcommand| unset_empty_variables(subcommand, read_variable))
}

/// Ignores a flag's variable if the variable is empty: templates leave an empty variable for a
/// value that was not given.
fn unset_if_empty(argument: clap::Arg, read_variable: ReadVariable) -> clap::Arg {
    let is_empty = argument.get_env().and_then(read_variable).is_some_and(|value| value.is_empty());
    if is_empty { argument.env(None::<&str>) } else { argument }
}

/// Parses the command line as if every variable were empty, so that a test doesn't depend on its
/// environment.
#[cfg(test)]
fn parse(arguments: Vec<OsString>) -> Result<Cli, clap::Error> {
    parse_arguments(arguments, |_| Some(OsString::new()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_help(argument: &clap::Arg) -> bool {
        argument.get_id().as_str().starts_with("help")
    }

    pub(super) fn arguments(text: &str) -> Vec<OsString> {
        text.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn command_line_is_valid_and_flags_have_variables() {
        let mut command = command();
        command.clone().debug_assert();
        for name in ["serve", "controller"] {
            let serves = command.find_subcommand_mut(name).unwrap();
            for argument in serves.get_arguments().filter(|argument| !is_help(argument)) {
                let name = argument.get_long().unwrap();
                let variable = format!("ETCD_WARDEN_{}", name.to_uppercase().replace('-', "_"));
                assert_eq!(argument.get_env().unwrap(), variable.as_str());
            }
        }
    }

    /// Returns the variable that clap reads for `serve --listen`.
    fn listen_variable(read_variable: ReadVariable) -> Option<OsString> {
        let command = unset_empty_variables(command(), read_variable);
        let serve = command.find_subcommand("serve")?;
        let listen = serve.get_arguments().find(|flag| flag.get_long() == Some("listen"));
        listen?.get_env().map(OsString::from)
    }

    #[test]
    fn only_an_empty_variable_is_ignored() {
        const NAME: &str = "ETCD_WARDEN_LISTEN";
        let cases: [(&str, ReadVariable, Option<&str>); 4] = [
            ("has a value", |_| Some("127.0.0.1:1".into()), Some(NAME)),
            ("unset", |_| None, Some(NAME)),
            ("empty", |name| (name == NAME).then(OsString::new), None),
            ("others are empty", |name| (name != NAME).then(OsString::new), Some(NAME)),
        ];
        for (case, read_variable, expected) in cases {
            assert_eq!(listen_variable(read_variable), expected.map(OsString::from), "{case}");
        }
    }

    #[test]
    fn usage_shows_that_the_command_is_optional() {
        let help = parse(arguments("etcd-warden --help")).unwrap_err().to_string();
        assert!(help.starts_with("Admission webhook "), "{help}");
        assert!(help.contains("\nUsage: etcd-warden [COMMAND]\n"), "{help}");
        for unclear in ["etcd-warden nonsense", "etcd-warden audit"] {
            assert_eq!(parse(arguments(unclear)).unwrap_err().exit_code(), 2, "{unclear}");
        }
    }

    #[test]
    fn version_has_the_release_and_any_known_commit() {
        let error = parse(arguments("etcd-warden --version")).unwrap_err();
        let text = error.to_string();
        let version = text.trim().strip_prefix("etcd-warden ").unwrap();
        let commit = version.strip_prefix(env!("CARGO_PKG_VERSION")).unwrap();
        let in_brackets = commit.strip_prefix(" (").and_then(|rest| rest.strip_suffix(')'));
        assert!(
            commit.is_empty() || in_brackets.is_some_and(|commit| commit.len() >= 7),
            "{version}"
        );
    }

    /// Collects the names after the program's name, for the program itself and for every command
    /// below it.
    fn commands(command: &clap::Command, path: &[String], found: &mut Vec<Vec<String>>) {
        found.push(path.to_vec());
        for below in command.get_subcommands() {
            commands(below, &[path, &[below.get_name().to_owned()]].concat(), found);
        }
    }

    fn every_command() -> Vec<Vec<String>> {
        let mut found = Vec::new();
        commands(&command(), &[], &mut found);
        found
    }

    #[test]
    fn the_help_of_every_command_fits_and_shows_examples() {
        assert!(every_command().len() > 5);
        for path in every_command() {
            for flag in ["--help", "-h"] {
                let words = [NAME].into_iter().chain(path.iter().map(String::as_str)).chain([flag]);
                let help = parse(words.map(OsString::from).collect()).unwrap_err().to_string();
                let examples =
                    help.split_once("\nExamples:\n  ").map_or("", |(_, examples)| examples);
                let named =
                    [&[NAME.to_owned()], path.get(..1).unwrap_or_default()].concat().join(" ");
                assert!(examples.contains(&named), "{path:?} {flag}: {help}");

                for line in help.lines() {
                    assert!(line.chars().count() < 100, "{path:?} {flag}: {line}");
                }
            }
        }
    }

    #[test]
    fn flags_are_spelled_alike_in_all_commands() {
        let root = command();
        for path in every_command() {
            let command =
                path.iter().fold(&root, |command, name| command.find_subcommand(name).unwrap());
            for flag in command.get_arguments() {
                let takes = |format| {
                    flag.get_possible_values().iter().any(|value| value.get_name() == format)
                };
                match flag.get_long() {
                    Some("yes") => assert_eq!(flag.get_short(), Some('y'), "{path:?}"),
                    Some("output" | "format") => {
                        assert_eq!(flag.get_short(), Some('o'), "{path:?}");
                        assert!(takes("json"), "{path:?}");
                        assert!(takes("yaml"), "{path:?}");
                    }
                    _ => {}
                }
            }
        }
    }

    #[test]
    fn habits_of_kubectl_and_etcdctl_are_understood() {
        for line in [
            "status -A",
            "status -o yaml",
            "-n shop status etcd.druid.gardener.cloud/main",
            "version",
            "lint -o json .",
            "restore main -y -o json",
            "defrag main",
            "move-leader main main-1",
            "snapshot save main main.db",
        ] {
            parse(arguments(&format!("etcd-warden {line}"))).unwrap();
        }

        let error = parse(arguments("etcd-warden status shop/main")).unwrap_err().to_string();
        assert!(error.contains("main -n shop"), "{error}");
    }

    /// A command with more flags than fit a glance groups them under headings.
    #[test]
    fn many_flags_are_grouped() {
        const GLANCE: usize = 6;
        for path in every_command() {
            let root = command();
            let command =
                path.iter().fold(&root, |command, name| command.find_subcommand(name).unwrap());
            let flags: Vec<_> = command.get_opts().filter(|flag| !is_help(flag)).collect();
            for flag in flags.iter().filter(|_| flags.len() > GLANCE) {
                assert!(flag.get_help_heading().is_some(), "{path:?}: {}", flag.get_id());
            }
        }
    }
}
