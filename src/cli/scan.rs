//! `scan`: checks the Etcds that a cluster has stored.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use clap::builder::BoolishValueParser;

use super::cluster::AllowanceArgs;
use super::format::Output;
use super::output::print_as_is;
use super::rules::{
    EmptyFlagError, LevelArgs, RULES, names_nothing, non_blank_items, warn_of_ended_levels,
};
use super::which::{ClusterAccess, WHICH};
use super::{CommandError, run_until_done, usage};
use crate::admin::remote::RemoteError;
use crate::base::kubernetes::CallError;
use crate::base::telemetry::warn;
use crate::base::text::{counted, escaped, quoted};
use crate::rules::{Levels, RuleLevel, Settings, list_enforcers};
use crate::webhook::admission::{Policy, Scanned};
use crate::webhook::stored_etcds::scan::{Scan, ScanFinding};
use crate::webhook::stored_etcds::{WatchedEtcd, has_own_crd, list};

/// The flags of `scan`.
#[derive(Debug, clap::Args)]
#[command(
    mut_arg("namespace", |flag| flag.help("Only the Etcds of this namespace [default: all]")),
    after_help = "\
Examples:
  etcd-warden scan
  etcd-warden scan --rule-levels require-tls=reject,shop/ports=warn
  etcd-warden scan -n shop --output json

Exit status: 0 if no Etcd would be rejected, 1 if one would, 2 if Etcds can't be read or the namespace has none."
)]
pub(super) struct Args {
    #[command(flatten)]
    cluster: ClusterAccess,
    /// The default, as kubectl spells it
    #[arg(short = 'A', long, hide = true, help_heading = WHICH, conflicts_with = "namespace")]
    all_namespaces: bool,
    #[command(flatten)]
    levels: LevelArgs,
    /// Allowed beginnings of etcd images, comma-separated, as for the server [default: any image]
    #[arg(long, value_name = "PREFIXES", help_heading = RULES, value_delimiter = ',')]
    allowed_images: Vec<String>,
    /// Checks for etcd-warden's controller, or with =false for etcd-druid [default: for the one
    /// whose CRD is installed]
    #[arg(
        long,
        value_name = "BOOL",
        help_heading = RULES,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        value_parser = BoolishValueParser::new(),
        hide_possible_values = true
    )]
    with_controller: Option<bool>,
    #[command(flatten)]
    allowed: AllowanceArgs,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text", help_heading = "Output")]
    output: Output,
}

pub(super) fn run(args: Args) -> Result<(), CommandError> {
    if names_nothing(&args.allowed_images) {
        return Err(usage(EmptyFlagError("--allowed-images")));
    }

    let policy = args.levels.policy(&args.allowed)?;
    warn_of_ended_levels(&policy.levels);
    run_until_done(async move {
        let unreadable =
            |error: CallError| CommandError::Unreadable(RemoteError::from(error).to_string());
        let remote = args
            .cluster
            .connect_without_etcd()
            .await
            .map_err(|error| CommandError::Unreadable(error.to_string()))?;
        let etcds =
            list(&remote.cluster.client, args.cluster.namespace()).await.map_err(unreadable)?;
        if etcds.is_empty()
            && let Some(namespace) = args.cluster.namespace()
        {
            return Err(CommandError::Unreadable(format!(
                "the namespace {} has no Etcd: check its name",
                quoted(namespace)
            )));
        }

        let has_controller = match args.with_controller {
            Some(has_controller) => has_controller,
            None => has_own_crd(&remote.cluster.client).await.map_err(unreadable)?,
        };
        let rules = Settings {
            allowed_images: non_blank_items(args.allowed_images),
            controller_user: has_controller.then_some(Settings::UNNAMED_CONTROLLER),
            ..Settings::default()
        };

        let policy = Policy { rules, ..policy };
        let scan = Scan::new(&etcds, &policy);
        let text = args.output.document(&scan)?.unwrap_or_else(|| describe_scan(&scan, &policy));
        print_as_is(text.as_bytes())?;

        let has_listed_all_namespaces = args.cluster.namespace().is_none();
        if has_listed_all_namespaces {
            warn_of_unused_scopes(&policy.levels, &etcds);
        }

        match (scan.unchecked.len(), scan.rejected) {
            (0, 0) => Ok(()),
            (0, _) => Err(CommandError::Reported(1)),
            _ => Err(CommandError::Reported(2)),
        }
    })
}

/// Warns if `--rule-levels` names a namespace without Etcds, or an Etcd that doesn't exist. Such a
/// name may be misspelt, and its level then has no effect.
fn warn_of_unused_scopes(levels: &Levels, etcds: &[WatchedEtcd]) {
    let scopes = levels
        .settings()
        .iter()
        .filter_map(|setting| Some((setting.namespace.as_deref()?, setting.name.as_deref())));
    let mut unused: BTreeSet<_> = scopes.collect();
    for (namespace, name) in etcds.iter().filter_map(WatchedEtcd::key) {
        unused.remove(&(namespace, None));
        unused.remove(&(namespace, Some(name)));
    }

    for (namespace, name) in unused {
        let name = name.map_or_default(|name| format!(" {name}"));
        warn(&format!("--rule-levels names the namespace {namespace}, which has no Etcd{name}"));
    }
}

fn describe_scan(scan: &Scan, policy: &Policy) -> String {
    let mut text = String::new();
    for findings in scan
        .findings
        .chunk_by(|one, other| (&one.namespace, &one.name) == (&other.namespace, &other.name))
    {
        if let Some(ScanFinding { namespace, name, .. }) = findings.first() {
            let _ = writeln!(text, "{}/{}", escaped(namespace), escaped(name));
        }

        for ScanFinding { found: Scanned { level, field, message, .. }, .. } in findings {
            let field = if field.is_empty() || message.starts_with(field) {
                String::new()
            } else {
                format!("{field}: ")
            };
            let _ = writeln!(text, "  {:7} {}{message}", level.word(), escaped(&field));
        }

        text.push('\n');
    }

    for key in &scan.unchecked {
        let _ = writeln!(
            text,
            "{} isn't checked: it is larger or deeper than a review may be",
            escaped(key)
        );
    }

    // A rule that is lowered to a warning may still be enforced elsewhere, such as by the CRD.
    let warnings = scan
        .findings
        .iter()
        .map(|finding| &finding.found)
        .filter(|found| found.level == RuleLevel::Warn);
    for rule in warnings.map(|found| found.rule).collect::<BTreeSet<_>>() {
        if let Some(by) = list_enforcers(rule, &policy.rules).next() {
            let _ =
                writeln!(text, "{rule} is lowered, but still enforced at least in part by {by}");
        }
    }

    let Scan { operator, etcds, rejected, warned, .. } = scan;
    let etcds = counted(*etcds, "Etcd");
    let _ = writeln!(
        text,
        "{etcds} checked for {operator}: {rejected} would be rejected, {warned} more with warnings"
    );

    if *rejected > 0 {
        text.push_str(
            "A stored Etcd keeps running, and stays editable. It is rejected if it is created \
             again, or if such a value changes.\n",
        );
    }
    text
}
