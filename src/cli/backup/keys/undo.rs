//! `backup undo`: writes keys of an earlier moment to the running cluster.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use futures_util::FutureExt as _;
use jiff::Timestamp;
use serde_json::json;
use zeroize::Zeroizing;

use super::{
    Common, MOMENTS, Read, count_keys, describe, keyed, kind, moment_json, prepare, print_json, print_line,
    print_table, target,
};
use crate::backup::moment::Moment;
use crate::backup::recover::Prepared;
use crate::backup::timeline::Target;
use crate::cli::backup::{ClusterArgs, StoreName, failed};
use crate::cli::etcd_access::EtcdAccess;
use crate::cli::output::confirm;
use crate::cli::progress::{end_progress, show_items};
use crate::cli::status::Output;
use crate::cli::tunnel::Tunnel;
use crate::cli::{Failure, etcdctl};
use crate::controller::render::root_password;
use crate::etcd_client::{Clients, Endpoint, User};
use crate::keys::live::{self, Undo};
use crate::keys::object::SERVICES;
use crate::keys::plan::{Options, Plan, States, Step, Verdict, plan};
use crate::member::ClusterId;
use crate::member::security::{self, ROOT};
use crate::text::{escaped, printable};

const WHAT: &str = "What to undo (default: deletions)";
const WRITING: &str = "Writing";

/// The flags of `backup undo`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup undo main -n shop --from 14:05 --prefix /orders/
  etcd-warden backup undo s3://backups/main --from before:812345 --in-namespace shop \\
    --endpoints https://10.0.0.1:2379 --cacert ca.crt --cert client.crt --key client.key

It never overwrites a write made after --to, and can run again. It exits with status 1
if a key is in conflict or refused. With --to now, --changed and --created revert every
selected write since --from.")]
#[allow(clippy::struct_excessive_bools, reason = "they are flags")]
pub(in crate::cli::backup) struct Args {
    #[command(flatten)]
    common: Common,
    /// A moment before the mistake: a time such as 14:05 (UTC) or 2h (ago), before:INDEX, or revision:NUMBER
    #[arg(long, value_name = "MOMENT", value_parser = target, help_heading = MOMENTS)]
    from: Target,
    /// A moment after it, latest for the end of the backup, or now for the running cluster [default: now]
    #[arg(long, value_name = "MOMENT", value_parser = until, help_heading = MOMENTS)]
    to: Option<Until>,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Also gives changed keys their earlier values
    #[arg(long, requires = "to", help_heading = WHAT)]
    changed: bool,
    /// Also deletes created keys, except Kubernetes objects
    #[arg(long, requires = "to", help_heading = WHAT)]
    created: bool,
    /// Also Events, Leases, Pods that have a controller, and keys that had a lease. Those get no lease, and never expire
    #[arg(long, help_heading = WHAT)]
    transient: bool,
    /// Name of an encryption key that the Kubernetes API server still has, although no object uses it
    #[arg(long, value_name = "NAME", help_heading = WHAT)]
    api_server_key: Vec<String>,
    /// Prints the plan, and writes nothing
    #[arg(long, help_heading = WRITING)]
    dry_run: bool,
    /// Doesn't ask
    #[arg(short, long, help_heading = WRITING)]
    yes: bool,
    /// New file for the values that are replaced [default: undo-TIME.jsonl]
    #[arg(long, value_name = "FILE", help_heading = WRITING)]
    save: Option<PathBuf>,
    #[command(flatten)]
    access: EtcdAccess,
}

/// A moment of the backup, or `None` for the running cluster.
#[derive(Clone, Copy, Debug)]
struct Until(Option<Target>);

fn until(text: &str) -> Result<Until, String> {
    Some(text).filter(|text| text.trim() != "now").map(target).transpose().map(Until)
}

pub(in crate::cli::backup) async fn undo(args: Args) -> Result<(), Failure> {
    let is_json = args.common.output == Output::Json;
    if is_json && !args.yes && !args.dry_run {
        return Err(Failure::Usage("--output json can't ask: add --dry-run or --yes".to_owned()));
    }
    let (filter, store, cluster) = (args.common.filter(), args.common.open().await?, args.cluster.id());
    let from = prepare(&store, Moment { target: args.from, cluster }).await?;
    let to = match args.to.and_then(|until| until.0) {
        Some(target) => Some(prepare(&store, Moment { target, cluster }).await?),
        None => None,
    };
    let (endpoint, running, _tunnel) = args.connect().await?;
    [&from].into_iter().chain(&to).try_for_each(|moment| check_cluster(moment, &endpoint, running))?;
    let read =
        args.common.read(&store, (&from, to.as_ref()), &|key, version| filter.may_undo(key, version)).await?;
    read.check_selection(&filter)?;

    // Objects depend on keys elsewhere.
    let earlier = &read.earlier.content;
    let has_objects =
        earlier.iter().any(|(key, version)| version.object.is_some() && filter.takes(key, version));
    let prefix = if has_objects { &[][..] } else { &filter.prefix };
    let live =
        live::read(&endpoint, prefix, &|done, all| show_items("reading the cluster's keys", done, all)).await;
    end_progress();
    let live = live.map_err(|fault| Failure::Failed(escaped(&fault.to_string())))?;
    let states =
        States { from: earlier, to: read.later.as_ref().map_or(&live, |later| &later.content), live: &live };
    let options = Options {
        changed: args.changed,
        created: args.created,
        transient: args.transient,
        encryption_keys: args.api_server_key.clone(),
    };
    let mut plan = plan(states, &filter, &options).map_err(failed)?;
    let planned: Vec<Verdict> = plan.steps.iter().map(|step| step.verdict.clone()).collect();
    let writes = planned.iter().filter(|verdict| **verdict == Verdict::Write).count();
    if !is_json {
        print_plan(&plan, &read, running)?;
    }

    let mut stopped = Ok(());
    if writes > 0 && !args.dry_run {
        if !args.yes {
            tokio::task::spawn_blocking(|| confirm("undo")).await.map_err(failed)??;
        }
        let replaces = plan
            .steps
            .iter()
            .any(|step| step.verdict == Verdict::Write && live.contains_key(step.change.key));
        let saved = replaces.then(|| args.create_saved()).transpose()?;
        let undo = Undo { endpoint: &endpoint, live: &live, values: &read.values, saved };
        stopped = undo.write(&mut plan, &|done, all| show_items("writing keys", done, all)).await;
        end_progress();
        if !is_json {
            print_result(&plan, &planned)?;
        }
    }
    if is_json {
        print_plan_json(&plan, &planned, &read)?;
    }
    stopped.map_err(|error| {
        Failure::Failed(escaped(&format!("{error}; run the same command again to go on")))
    })?;
    match plan
        .steps
        .iter()
        .filter(|step| matches!(step.verdict, Verdict::Conflict(_) | Verdict::Refused(_)))
        .count()
    {
        0 => Ok(()),
        count => Err(Failure::Failed(format!(
            "{} can't be undone. backup get --raw prints an earlier value",
            count_keys(count)
        ))),
    }
}

impl Args {
    /// Returns a client of a member that has a quorum, and the id of its cluster.
    async fn connect(&self) -> Result<(Endpoint, ClusterId, Option<Tunnel>), Failure> {
        let (endpoints, tunnel) = match &self.common.store.store {
            StoreName::Of(name) if !self.access.names_endpoints() => {
                let tunnel = self.open_tunnel(name).await?;
                (vec![tunnel.endpoint.clone()], Some(tunnel))
            }
            _ => {
                let (dialler, urls) = (self.access.dialler()?, self.access.urls().await?);
                (urls.iter().map(|url| dialler.dial(url)).collect::<Result<_, _>>().map_err(failed)?, None)
            }
        };
        let mut faults = Vec::new();
        for endpoint in endpoints {
            match endpoint.cluster_with_quorum().await {
                Ok(cluster) => return Ok((endpoint, cluster, tunnel)),
                Err(fault) => faults.push(fault.to_string()),
            }
        }
        Err(Failure::Failed(escaped(&format!(
            "{}: undo needs the running cluster, with a quorum. Check --endpoints, the certificates and --user",
            faults.join("; ")
        ))))
    }

    async fn open_tunnel(&self, name: &str) -> Result<Tunnel, Failure> {
        let access = &self.common.store.cluster;
        let named = access.connect(name).await?;
        let (etcd, mut user) = (named.etcd().await?, None);
        if let Some(place) = root_password(&etcd) {
            let secret = Zeroizing::new(named.secret(&place).await?);
            let password =
                Zeroizing::new(security::without_line_end(&String::from_utf8_lossy(&secret)).to_owned());
            user = Some(User {
                name: ROOT.to_owned(),
                password: Box::new(move || std::future::ready(Ok(password.clone())).boxed()),
            });
        }
        Tunnel::open(
            access.kubectl(),
            &named,
            &etcd,
            etcdctl::ordinal(&etcd, None)?,
            &Clients::new(None, user),
        )
        .await
    }

    fn create_saved(&self) -> Result<File, Failure> {
        let path = self.save.clone().unwrap_or_else(|| {
            format!("undo-{}.jsonl", Timestamp::now().strftime("%Y%m%d-%H%M%S%.3f")).into()
        });
        let file = File::options().write(true).create_new(true).mode(0o600).open(&path);
        let file = file.map_err(|error| {
            Failure::Failed(format!(
                "can't create {}: {error}; give a new file with --save. Nothing was written",
                path.display()
            ))
        })?;
        crate::telemetry::write(format!("Replaced values are saved in {}.\n", path.display()).as_bytes());
        Ok(file)
    }
}

fn check_cluster(moment: &Prepared, endpoint: &Endpoint, running: ClusterId) -> Result<(), Failure> {
    let why = match moment.history() {
        Some(history) if history.id.cluster == running => return Ok(()),
        Some(history) => format!(
            "that moment is of cluster {}, and {} belongs to {running}",
            history.id.cluster,
            endpoint.url()
        ),
        None => "that moment is in a backup of etcd-druid, which doesn't name its cluster".to_owned(),
    };
    Err(Failure::Failed(format!(
        "{why}: undo writes only to the cluster that was backed up. backup get --values reads any"
    )))
}

/// Returns what becomes of a key, and why.
fn outcome<'s>(step: &'s Step<'_>) -> (&'static str, &'s str) {
    match (&step.verdict, step.change.before, step.change.after) {
        (Verdict::Write, _, None) => ("restore", ""),
        (Verdict::Write, None, _) => ("delete", ""),
        (Verdict::Write, ..) => ("revert", ""),
        (Verdict::Done, ..) => ("done", ""),
        (Verdict::LeftOut(why), ..) => ("skip", why),
        (Verdict::Conflict(why), ..) => ("conflict", why),
        (Verdict::Refused(why), ..) => ("refuse", why),
    }
}

fn print_steps(steps: &[&Step<'_>]) -> Result<(), Failure> {
    let rows = steps.iter().map(|step| {
        [
            outcome(step).0.to_owned(),
            kind(step.change.before.or(step.change.after)),
            printable(step.change.key),
        ]
    });
    print_table(["ACTION", "KIND", "KEY"], rows, |at| {
        Ok(steps
            .get(at)
            .map(|step| outcome(step).1)
            .filter(|why| !why.is_empty())
            .map(|why| format!("  {why}\n"))
            .unwrap_or_default())
    })
}

fn print_plan(plan: &Plan<'_>, read: &Read, running: ClusterId) -> Result<(), Failure> {
    let to = read.later.as_ref().map_or_else(|| "now".to_owned(), describe);
    print_line(&format!("Cluster {running}, from {} to {to}.\n", describe(&read.earlier)))?;
    let of = |actions: &[&str]| {
        plan.steps.iter().filter(|step| actions.contains(&outcome(step).0)).collect::<Vec<_>>()
    };
    let (writes, failing) = (of(&["restore", "revert", "delete"]), of(&["conflict", "refuse"]));
    print_steps(&[&writes[..], &failing].concat())?;
    print_line(&format!(
        "{} to write, {} in conflict or refused, {} undone already.",
        count_keys(writes.len()),
        failing.len(),
        of(&["done"]).len()
    ))?;
    let mut skipped = std::collections::BTreeMap::new();
    for step in of(&["skip"]) {
        *skipped.entry(outcome(step).1).or_default() += 1;
    }
    for (why, count) in skipped {
        print_line(&format!("Skipped, {why}: {}.", count_keys(count)))?;
    }
    if plan.steps.iter().any(|step| matches!(step.verdict, Verdict::LeftOut(_))) {
        print_line("--output json lists skipped keys, and --transient writes them.")?;
    }
    if plan.steps.is_empty() {
        print_line("If keys are missing, choose an earlier --from.")?;
    }
    if plan.kept > 0 {
        print_line(&format!(
            "Changed or created, and left as they are: {}. See --changed and --created.",
            count_keys(plan.kept)
        ))?;
    }
    limits(plan).into_iter().try_for_each(print_line)
}

/// Says what the writes of a plan can't bring back.
fn limits(plan: &Plan<'_>) -> Vec<&'static str> {
    let objects = || {
        plan.steps
            .iter()
            .filter(|step| step.verdict == Verdict::Write)
            .filter_map(|step| step.change.object())
    };
    let has = |resources: &[&str]| objects().any(|object| resources.contains(&object.resource.as_str()));
    let limits = [
        (
            objects().next().is_some(),
            "These writes bypass admission, quotas and Kubernetes' audit log, and bring back nothing outside of etcd.",
        ),
        (
            has(&["persistentvolumes", "persistentvolumeclaims"]),
            "A deleted disk stays lost, although its PVC returns.",
        ),
        (has(&[SERVICES]), "A Service's load balancer is created anew, perhaps with another address."),
        (
            objects().any(|object| object.uid.is_none()),
            "An encrypted object doesn't show its owners or a pending deletion: check that it stays.",
        ),
    ];
    limits.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
}

fn print_result(plan: &Plan<'_>, planned: &[Verdict]) -> Result<(), Failure> {
    let tried = || {
        plan.steps
            .iter()
            .zip(planned)
            .filter(|(_, planned)| **planned == Verdict::Write)
            .map(|(step, _)| step)
    };
    print_line("")?;
    print_steps(&tried().filter(|step| matches!(step.verdict, Verdict::Conflict(_))).collect::<Vec<_>>())?;
    print_line(&format!(
        "Wrote {}.",
        count_keys(tried().filter(|step| step.verdict == Verdict::Done).count())
    ))
}

fn print_plan_json(plan: &Plan<'_>, planned: &[Verdict], read: &Read) -> Result<(), Failure> {
    let head = json!({"from": moment_json(&read.earlier), "to": read.later.as_ref().map(moment_json), "kept": plan.kept});
    let items = plan.steps.iter().zip(planned).map(|(step, planned)| {
        let (action, reason) = outcome(step);
        let is_written = *planned == Verdict::Write && step.verdict == Verdict::Done;
        Ok(keyed(
            step.change.key,
            json!({"change": step.change.word(), "action": action, "reason": reason, "written": is_written}),
        ))
    });
    print_json(&head, items)
}
