//! `review`: prints the AdmissionReview for a manifest.

use std::path::{Path, PathBuf};

use super::format::pretty_json;
use super::lint::namespace;
use super::output::print_as_is;
use super::{CommandError, usage};
use crate::base::telemetry;
use crate::base::text::escaped;
use crate::lint::diagnostics::Source;
use crate::lint::discovery::files::{Input, STDIN};
use crate::lint::request::{ReviewRequest, ReviewedAction};

/// The flags of `review`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden review main.yaml > review.json
  etcd-warden review --old stored.yaml main.yaml
  etcd-warden review --old stored.yaml --status main.yaml
  kubectl get etcd main -o yaml | etcd-warden review --delete -

The command sends nothing. Post its output to the server's /validate or /mutate with curl -d @-.")]
pub(super) struct Args {
    /// Manifest of an Etcd, in YAML or JSON. - means standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// File with the stored Etcd, or -. The review is an update of that Etcd [default: a creation]
    #[arg(long, value_name = "FILE")]
    old: Option<PathBuf>,
    /// The update writes only the manifest's status
    #[arg(long, requires = "old")]
    status: bool,
    /// The review is the deletion of the Etcd
    #[arg(long, conflicts_with_all = ["old", "status"])]
    delete: bool,
    /// Name of the Etcd, if the file has several
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Namespace of the Etcd [default: the one in the files, or "default"]
    #[arg(long, short, value_name = "NAME", value_parser = namespace)]
    namespace: Option<String>,
    /// User who sends the request
    #[arg(long = "as", value_name = "USER", default_value = "etcd-warden-review")]
    user: String,
}

pub(super) fn run(args: Args) -> Result<(), CommandError> {
    if args.file == Path::new(STDIN) && args.old.as_ref() == Some(&args.file) {
        return Err(usage("standard input can be read once: give a file as --old or as FILE"));
    }

    let manifest = read(&args.file)?;
    let old = args.old.as_deref().map(read).transpose()?;
    let action = match &old {
        Some(old) if args.status => ReviewedAction::UpdateStatus(old),
        Some(old) => ReviewedAction::Update(old),
        None if args.delete => ReviewedAction::Delete,
        None => ReviewedAction::Create,
    };

    let request = ReviewRequest {
        action,
        // An empty namespace or name is taken from the manifest.
        key: (args.namespace.unwrap_or_default(), args.name.unwrap_or_default()),
        uid: &format!("{:032x}", fastrand::u128(..)),
        user: &args.user,
    };

    let review = request
        .to_review(&manifest)
        .map_err(|error| CommandError::Unreadable(error.to_string()))?;
    if let Some(note) = review.note {
        telemetry::write(format!("note: {note}\n").as_bytes());
    }
    print_as_is(pretty_json(&review.body)?.as_bytes())
}

pub(super) fn read(file: &Path) -> Result<Source, CommandError> {
    let input = Input::from_path(file);
    let text = input
        .read_text()
        .map_err(|why| CommandError::Unreadable(format!("{}: {why}", escaped(&input.name))))?;
    Ok(Source::new(input.name, text))
}
