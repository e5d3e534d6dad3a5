//! `render`: prints what the controller would do with an Etcd.
//!
//! A manifest is first checked as by `lint --with-controller`. An Etcd with `metadata.uid` or a
//! status counts as stored, so the rules that it breaks are only warnings. The command then
//! reconciles until the controller has to wait for a member or for Kubernetes.
//!
//! The same files, flags and `--now` give the same output: a Secret's values are `(hidden)`, and
//! checksums of new keys and passwords are `(random)`. The output can be read again, but has only
//! the objects that have changed, and its Secrets count as missing.
//!
//! A *recording* is a list of a real cluster's objects, with its time as `recordedAt` next to its
//! `items`. `fixtures/recorded-join` has four recordings of two members that join a cluster of one:
//!
//! 1. Only the Etcd exists.
//! 2. The first member is a learner.
//! 3. Both members vote. `recordedAt` is the time of the real controller's next reconciliation.
//! 4. A pod was deleted afterwards.
//!
//! The controller was stopped during each recording, so `render` shows the controller's next
//! decision. The recordings leave out the pods' specs.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use clap::ValueEnum;
use jiff::Timestamp;
use serde_json::Value;

use super::cluster::ControllerArgs;
use super::format::{pretty_json, printable_yaml};
use super::lint::namespace;
use super::output::{ColorArgs, print_as_is};
use super::review::read;
use super::rules::LevelArgs;
use super::{CommandError, failed, run_until_done, usage};
use crate::base::member::stamp::REPORT_LIFETIME;
use crate::base::member::{MEMBER_REPORT, Report as MemberReport};
use crate::base::telemetry;
use crate::base::text::escaped;
use crate::controller::preview;
use crate::etcd::raw::at;
use crate::etcd::release::default_image;
use crate::lint::diagnostics::{Level, Report, Source, text};
use crate::lint::discovery::files::STDIN;
use crate::lint::objects::Objects;
use crate::lint::{Filter, Lint};
use crate::rules::Settings;

/// The images in `manifests/standalone`.
static ETCD_IMAGE: LazyLock<String> = LazyLock::new(default_image);
const AGENT_IMAGE: &str = concat!("etcd-warden:", env!("CARGO_PKG_VERSION"));

/// The start of the year 9000. A certificate can name no year after 9999.
const LATEST_SECOND: i64 = 221_845_392_000;

const INPUT: &str = "Input";
const OUTPUT: &str = "Output";

/// The flags of `render`.
#[derive(Debug, clap::Args)]
#[command(
    mut_arg("etcd_image", |flag| flag.default_value(ETCD_IMAGE.as_str()).help("Image for Etcds without spec.etcd.image")),
    mut_arg("agent_image", |flag| flag.default_value(AGENT_IMAGE)),
    mut_arg("controller_lease", |flag| flag.hide(true)),
    after_help = "\
Examples:
  etcd-warden render main.yaml
  etcd-warden render observed.yaml --output json | jq .etcd.status
  etcd-warden render edited.yaml observed.yaml

The command sends nothing, and prints no Secret's data. See etcd-warden explain docs/render.md.

Exit status: 0 with a result, 1 if the Etcd is rejected, 2 if a file can't be read."
)]
pub(super) struct Args {
    /// Files with the Etcd, and with the objects that exist already. - means standard input
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Name of the Etcd, if the files have several
    #[arg(long, value_name = "NAME", help_heading = INPUT)]
    name: Option<String>,
    /// Namespace of the Etcd, and of objects without one [default: the Etcd's, or "default"]
    #[arg(long, short, value_name = "NAME", help_heading = INPUT, value_parser = namespace)]
    namespace: Option<String>,
    /// Time of the reconciliation, such as 2026-11-28T12:00:00Z [default: the one in a recording,
    /// or now]
    #[arg(long, value_name = "TIME", help_heading = INPUT)]
    now: Option<Timestamp>,
    /// Output format
    #[arg(long, short, value_name = "FORMAT", help_heading = OUTPUT, default_value = "yaml")]
    output: Format,
    #[command(flatten, next_help_heading = OUTPUT)]
    color: ColorArgs,
    #[command(flatten)]
    levels: LevelArgs,
    #[command(flatten)]
    controller: ControllerArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    Yaml,
    Json,
}

pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    if args.files.iter().filter(|file| *file == Path::new(STDIN)).count() > 1 {
        return Err(usage("standard input can be read once: write - only once"));
    }

    let sources: Vec<Source> =
        args.files.iter().map(|file| read(file)).collect::<Result<_, _>>()?;
    let mut policy = args.levels.policy(&args.controller.allowed)?;
    policy.rules.controller_user = Some(Settings::UNNAMED_CONTROLLER);
    let mut lint = Lint::new(policy, Filter::default());
    lint.namespace.clone_from(&args.namespace);

    let objects = Objects::read(&sources, args.name.as_deref(), lint)
        .map_err(|error| CommandError::Unreadable(error.to_string()))?;
    print_findings(&objects.report, args.color)?;
    for assumption in &objects.notes {
        note(&assumption.to_string());
    }

    let installation = args.controller.installation();
    let (namespace, _) = &objects.etcd;
    if !installation.platform.allowances.namespaces.contains(namespace) {
        return Err(usage(format!(
            "the controller ignores this Etcd: add {} to --namespaces",
            escaped(namespace)
        )));
    }

    let now = args.now.or(objects.recorded_at).unwrap_or_else(Timestamp::now);
    if now.as_second() > LATEST_SECOND {
        return Err(usage(format!("{now} is too late for a certificate's dates: correct --now")));
    }

    if args.now.is_none()
        && let Some(written) = last_report(&objects.all)
        && now.duration_since(written) > REPORT_LIFETIME
    {
        note(&format!("the members' reports have expired: for an older file, add --now {written}"));
    }

    run_until_done(async {
        let preview = preview(objects.all, &objects.etcd, installation, now).await;
        let preview = preview.map_err(|error| failed(escaped(&error.to_string())))?;
        for ignored in &preview.ignored_reports {
            note(&escaped(&ignored.to_string()));
        }
        if !preview.missing_secrets.is_empty() {
            let names = escaped(&preview.missing_secrets.join(", "));
            note(&format!("these Secrets are in no file, and count as missing: {names}"));
        }

        let text = match args.output {
            Format::Yaml => printable_yaml(&preview)?,
            Format::Json => pretty_json(&preview)?,
        };
        print_as_is(text.as_bytes())
    })
}

/// Returns the time of the newest report of a member.
fn last_report(objects: &[Value]) -> Option<Timestamp> {
    let written = |object: &Value| {
        let annotation = at(object, "metadata.annotations").get(MEMBER_REPORT)?.as_str()?;
        MemberReport::read(annotation).ok()?.stamp.time()
    };
    objects.iter().filter_map(written).max()
}

fn note(text: &str) {
    telemetry::write(format!("note: {text}\n").as_bytes());
}

/// Prints the findings on standard error, and fails if a finding rejects the Etcd.
fn print_findings(report: &Report, color: ColorArgs) -> Result<(), CommandError> {
    for finding in &report.findings {
        telemetry::write((text::render(&report.source, finding, color.into()) + "\n\n").as_bytes());
    }

    if report.findings.iter().any(|finding| finding.level == Level::Error) {
        return Err(failed("the Etcd is rejected, so the controller never sees it"));
    }
    Ok(())
}
