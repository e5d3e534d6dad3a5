//! `import`: prints the Etcd that joins a running cluster.

use std::io::IsTerminal as _;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use serde_json::Value;

use super::etcd_access::EtcdAccess;
use super::format::yaml;
use super::output::print_as_is;
use super::progress::{end_progress, show_items};
use super::{CommandError, run_until_done};
use crate::admin::import::{Import, ImportRequest, Survey, has_automatic_tls, plan};
use crate::agent::membership::comparison::ComparisonOptions;
use crate::base::member::comparison::Verdict;
use crate::base::telemetry;
use crate::base::text::{counted, escaped, size};
use crate::lint::manifest;

/// Help heading.
const NEW: &str = "The new Etcd";

/// The flags of `import`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden import main -n shop --endpoints 10.0.0.7:2379 > main.yaml
  etcd-warden import main -n shop -d example.org --cacert ca.crt > main.yaml

It changes nothing. If something would stop the join, it prints that with the fix, and no manifest.
etcdctl's variables work: --endpoints is ETCDCTL_ENDPOINTS, and so on.")]
pub(super) struct Args {
    /// Name of the new Etcd
    name: String,
    /// Its namespace [default: none, kubectl decides]
    #[arg(short, long, value_name = "NAME", help_heading = NEW)]
    namespace: Option<String>,
    /// Number of its members
    #[arg(long, value_name = "NUMBER", default_value = "3", help_heading = NEW)]
    replicas: u32,
    /// Its image [default: etcd's own, of the source's oldest minor, and at least 3.5]
    #[arg(long, value_name = "IMAGE", value_parser = super::values::image, help_heading = NEW)]
    image: Option<String>,
    /// The source's peers have etcd's automatic TLS [default: found out, if one can be reached]
    #[arg(long, help_heading = NEW)]
    peer_auto_tls: bool,
    /// Further fields in YAML or JSON, such as '{spec: {storageClass: fast}}'
    #[allow(clippy::doc_markdown, reason = "the help shows this text unchanged")]
    #[arg(long, value_name = "TEXT", value_parser = parse_patch, help_heading = NEW)]
    patch: Option<Value>,
    /// Also compare more than 8 MiB by etcd's hash, which covers the history and needs no client
    /// port. Each member in turn stops serving, and leases can expire
    #[arg(long, help_heading = "Comparison")]
    allow_pause: bool,
    #[command(flatten)]
    access: EtcdAccess,
}

fn parse_patch(text: &str) -> Result<Value, &'static str> {
    const ADVICE: &str =
        "write an object with spec or metadata, such as '{spec: {storageClass: fast}}'";

    let file = manifest::read(text);
    if !file.errors.is_empty() {
        return Err(ADVICE);
    }

    let value = file.documents.first().ok_or(ADVICE)?.root(text).value();
    let fields = value.as_object().ok_or(ADVICE)?;
    if !fields.keys().all(|key| key == "metadata" || key == "spec") {
        return Err(ADVICE);
    }
    Ok(value)
}

pub(super) fn run(args: Args) -> Result<(), CommandError> {
    run_until_done(async {
        let dialler = args.access.dialler()?;
        let urls = args.access.urls().await?;
        let endpoints: Result<Vec<_>, _> = urls.iter().map(|url| dialler.dial(url)).collect();
        let endpoints =
            endpoints.map_err(|error| CommandError::Usage(escaped(&error.to_string())))?;

        let last_printed_at = Mutex::new(Instant::now());
        let progress = |done, all| show_comparison(done, all, &last_printed_at);
        let options =
            ComparisonOptions { allows_pause: args.allow_pause, proved: &[], progress: &progress };
        let survey = Survey::collect(&endpoints, Some((&dialler, options))).await;
        end_progress();

        let survey = survey.map_err(|error| CommandError::Failed(escaped(&error.to_string())))?;
        let peers = survey.members.iter().flat_map(|member| &member.peer_urls);
        let request = ImportRequest {
            peer_auto_tls: if args.peer_auto_tls {
                Some(true)
            } else {
                detect_automatic_tls(peers).await
            },
            client_auto_tls: detect_automatic_tls(urls.iter()).await == Some(true),
            name: args.name,
            namespace: args.namespace,
            replicas: args.replicas,
            image: args.image,
            patch: args.patch,
            endpoints: urls,
        };
        print_import(&survey, &plan(&survey, &request))
    })
}

/// Shows a bar on a terminal, and otherwise a line every ten seconds.
fn show_comparison(done: u64, all: u64, last_printed_at: &Mutex<Instant>) {
    if std::io::stderr().is_terminal() {
        return show_items("comparing keys", done, all);
    }

    let mut last_printed_at = last_printed_at.lock().unwrap_or_else(PoisonError::into_inner);
    if last_printed_at.elapsed() >= Duration::from_secs(10) {
        *last_printed_at = Instant::now();
        telemetry::write(format!("comparing keys: {done} of {all}\n").as_bytes());
    }
}

/// Whether the first reachable `https` URL has etcd's automatic TLS. `None` if none is reachable.
async fn detect_automatic_tls(urls: impl Iterator<Item = &String>) -> Option<bool> {
    join_all(urls.filter(|url| url.starts_with("https:")).map(|url| has_automatic_tls(url)))
        .await
        .into_iter()
        .flatten()
        .next()
}

/// Prints a summary of the source cluster on standard error, followed by the blockers or, if there
/// are none, by the notes. Prints the manifest only if there is no blocker.
fn print_import(
    survey: &Survey,
    Import { manifest, blockers, notes }: &Import,
) -> Result<(), CommandError> {
    let releases: Vec<String> = survey.releases().iter().map(ToString::to_string).collect();
    let equal_data = match &survey.comparison {
        Some(comparison) if comparison.verdict == Verdict::Equal => {
            format!("; {}", comparison.message)
        }
        _ => String::new(),
    };
    let members = counted(survey.members.len(), "member");
    let summary = format!(
        "cluster {}: {members}, etcd {}, {}{equal_data}",
        survey.cluster,
        releases.join(" and "),
        size(survey.size())
    );

    let (title, lines) = if blockers.is_empty() { ("note", notes) } else { ("error", blockers) };
    for line in [summary].into_iter().chain(lines.iter().map(|line| format!("{title}: {line}"))) {
        telemetry::write(format!("{}\n", escaped(&line)).as_bytes());
    }

    if !blockers.is_empty() {
        return Err(CommandError::Reported(1));
    }
    print_as_is(yaml(manifest)?.as_bytes())
}
