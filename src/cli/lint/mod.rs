//! `lint`: validates manifests in files, as the server would.

mod output;

use super::cluster::AllowanceArgs;
use super::ids::IdParser;
use super::output::ColorArgs;
use super::rules::{EmptyFlagError, LevelArgs, names_nothing, non_blank_items};
use super::{CommandError, usage};
use crate::etcd::is_rfc1123_label;
use crate::lint::batch::{BatchResult, Before, validate};
use crate::lint::discovery::{files, git};
use crate::lint::{Filter, Lint, Linted};
use crate::rules::{Entry, Settings};
use clap::ValueEnum;
use files::Input;
use std::path::{Path, PathBuf};

/// The flags of `lint`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden lint manifests/ etcd.yaml
  helm template chart | etcd-warden lint --deny warnings -
  kubectl get etcd main -o yaml | etcd-warden lint --old - main.yaml
  kustomize build prod | etcd-warden lint --deny warnings --old before.yaml --complete -
  etcd-warden lint --against origin/main --format github manifests/
  etcd-warden lint --format sarif . > etcd-warden.sarif

To allow a warning, write a comment next to the value or above it:
  replicas: 2  # etcd-warden: allow(even-replicas) a test cluster

Exit status: 0 without mistakes, 1 with mistakes, 2 if an input can't be read or a pipe is empty.")]
pub(super) struct Args {
    /// Files or folders with .yaml, .yml and .json files. - means standard input
    #[arg(value_name = "PATH", required_unless_present = "filename")]
    paths: Vec<PathBuf>,
    /// The same as PATH, as for kubectl
    #[arg(long, short, value_name = "PATH", help_heading = INPUT_HEADING)]
    filename: Vec<PathBuf>,

    /// File with the stored objects, or -. Checks the manifests as updates of these objects
    #[arg(long, value_name = "FILE", help_heading = UPDATES_HEADING, conflicts_with = "against")]
    old: Option<PathBuf>,
    /// The manifests replace all of --old: reports the Etcds that are gone or renamed
    #[arg(long, help_heading = UPDATES_HEADING, requires = "old", conflicts_with = "against")]
    complete: bool,
    /// Git revision. Checks each file as an update of what it contained then
    #[arg(long, value_name = "REVISION", help_heading = UPDATES_HEADING)]
    against: Option<String>,

    #[command(flatten)]
    levels: LevelArgs,
    /// Checks only these rules and warnings, comma-separated [default: all]
    #[arg(
        long,
        value_name = "IDS",
        help_heading = RULES_HEADING,
        value_delimiter = ',',
        value_parser = IdParser,
        hide_possible_values = true
    )]
    rule: Vec<Entry>,
    /// Skips these rules and warnings, comma-separated
    #[arg(
        long,
        value_name = "IDS",
        help_heading = RULES_HEADING,
        value_delimiter = ',',
        value_parser = IdParser,
        hide_possible_values = true
    )]
    skip: Vec<Entry>,
    /// Treats warnings as errors
    #[arg(long, value_name = "WHAT", help_heading = RULES_HEADING)]
    deny: Option<Denied>,
    /// Namespace of manifests without one [default: unknown]
    #[arg(long, short, value_name = "NAME", help_heading = RULES_HEADING, value_parser = namespace)]
    namespace: Option<String>,
    /// Allowed beginnings of etcd images, comma-separated, as for the server [default: any image]
    #[arg(long, value_name = "PREFIXES", help_heading = RULES_HEADING, value_delimiter = ',')]
    allowed_images: Vec<String>,

    /// Checks for etcd-warden's controller, and announces what changes do [default: checks for
    /// etcd-druid]
    #[arg(long, help_heading = RULES_HEADING)]
    with_controller: bool,
    #[command(flatten)]
    allowed: AllowanceArgs,

    /// Output format
    #[arg(
        long,
        short = 'o',
        visible_alias = "output",
        value_name = "FORMAT",
        help_heading = OUTPUT_HEADING,
        default_value = "text"
    )]
    format: Format,
    #[command(flatten, next_help_heading = OUTPUT_HEADING)]
    color: ColorArgs,
}

const INPUT_HEADING: &str = "Input";
const UPDATES_HEADING: &str = "Updates";
const RULES_HEADING: &str = "Rules";
const OUTPUT_HEADING: &str = "Output";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Denied {
    /// All warnings, except restart and scale-in, which only announce a change
    Warnings,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Text for people, with the line and the value
    Text,
    /// One JSON object
    Json,
    /// The same object in YAML
    Yaml,
    /// SARIF 2.1.0, for code scanning
    Sarif,
    /// Annotations for a pull request on GitHub
    Github,
}

/// Validates the inputs that the flags name, and prints the findings. The error contains the exit
/// status.
pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    let paths = [args.filename.as_slice(), &args.paths].concat();
    let mut inputs = files::find_inputs(&paths);
    if matches!(args.format, Format::Sarif | Format::Github) {
        git::name_by_repository(&mut inputs);
    }

    let uses_stdin = |path: &Path| path == Path::new(files::STDIN);
    if args.old.as_deref().is_some_and(uses_stdin) && paths.iter().any(|path| uses_stdin(path)) {
        return Err(usage("standard input can be read once: --old or PATH is a file"));
    }

    let lint = build_linter(args)?;
    let before = match read_before(args, &lint, &inputs) {
        Ok(before) => before,
        Err(error) => {
            // A CI job uploads the SARIF document also after a failure, and must not find an empty
            // file.
            if args.format == Format::Sarif {
                let name = inputs.first().map_or(".", |input| input.name.as_str());
                let files = vec![Linted::unreadable(name, &error.to_string())];
                output::print(args, &BatchResult { files, ..BatchResult::default() })?;
            }
            return Err(error);
        }
    };

    let found = validate(&lint, &paths, &inputs, before);
    output::print(args, &found)?;
    match exit_status(&found) {
        0 => Ok(()),
        status => Err(CommandError::Reported(status)),
    }
}

/// Reads the stored objects or the revision that the flags name.
fn read_before(args: &Args, lint: &Lint, inputs: &[Input]) -> Result<Before, CommandError> {
    match (&args.old, &args.against) {
        (None, None) => Ok(Before::Nothing),
        (Some(old), _) => Before::read_old(old, args.complete, lint)
            .map_err(|why| CommandError::Usage(format!("--old {}: {why}", old.display()))),
        (None, Some(revision)) => git::GitRevision::read(revision, inputs)
            .map(Before::At)
            .map_err(|error| CommandError::Usage(error.to_string())),
    }
}

/// Why the value of `--namespace` is rejected.
#[derive(Debug, thiserror::Error)]
pub(super) enum NamespaceError {
    #[error("names no namespace: write one, or leave the flag out (is a variable empty?)")]
    Empty,
    #[error(
        "write 1 to 63 characters of a-z, 0-9 and -, beginning and ending with a letter or a digit"
    )]
    NoDnsLabel,
}

/// Parses the name of a namespace. Rejects a name that no namespace can have.
pub(super) fn namespace(text: &str) -> Result<String, NamespaceError> {
    match text {
        "" => Err(NamespaceError::Empty),
        name if is_rfc1123_label(name) => Ok(name.to_owned()),
        _ => Err(NamespaceError::NoDnsLabel),
    }
}

fn build_linter(args: &Args) -> Result<Lint, CommandError> {
    let filter = Filter::new(&args.rule, &args.skip);
    if names_nothing(&args.allowed_images) {
        return Err(usage(EmptyFlagError("--allowed-images")));
    }

    let settings = Settings {
        allowed_images: non_blank_items(args.allowed_images.clone()),
        controller_user: args.with_controller.then_some(Settings::UNNAMED_CONTROLLER),
        ..Settings::default()
    };

    let mut policy = args.levels.policy(&args.allowed)?;
    super::rules::warn_of_ended_levels(&policy.levels);
    policy.rules = settings;
    let mut lint = Lint::new(policy, filter);
    lint.namespace.clone_from(&args.namespace);
    lint.deny_warnings = args.deny.is_some();
    Ok(lint)
}

/// Returns the exit status: 2 if something can't be read, else 1 if there are errors, else 0.
fn exit_status(found: &BatchResult) -> u8 {
    if found.all().any(|linted| linted.unreadable) {
        2
    } else {
        u8::from(output::count_findings(found, crate::lint::diagnostics::Level::Error) > 0)
    }
}
