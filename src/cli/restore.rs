//! `restore`: goes back to a backup. It replaces an Etcd by one that begins with the backup, on new volumes. The former
//! data stays where it is.

use std::fs::File;
use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::{DynamicObject, ObjectMeta};
use serde_json::json;
use tokio::time::sleep;

use super::backup::{MomentArgs, describe_plan};
use super::output::print_as_is;
use super::which::{EtcdArgs, Named, failed, message, tell};
use super::{Failure, run_until_done};
use crate::backup::moment::Moment;
use crate::backup::recover::Prepared;
use crate::backup::timeline::Target as Wanted;
use crate::controller::Etcd;
use crate::controller::render::{backup_store, claim_name, claim_template};
use crate::etcd::{RESTORE, RESTORE_PREFIX};
use crate::text::escaped;

const CHECKS: &str = "Before it begins";
/// Time between two looks at the API server.
const LOOK: Duration = Duration::from_secs(2);
/// Annotation in which kubectl keeps the manifest that it applied last.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The flags of `restore`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden restore main -n shop --at 14:05
  etcd-warden restore main -n shop --before 812345

`backup log` finds the request before which to restore. docs/recover.md has the whole procedure.")]
pub(super) struct Args {
    #[command(flatten)]
    etcd: EtcdArgs,
    #[command(flatten)]
    moment: MomentArgs,
    /// Doesn't ask whether the cluster may stop
    #[arg(long, help_heading = CHECKS)]
    yes: bool,
    /// Doesn't look for the backup first. For a store that this machine can't reach
    #[arg(long, help_heading = CHECKS)]
    unchecked: bool,
    /// Prints what would happen, and changes nothing
    #[arg(long, help_heading = CHECKS)]
    dry_run: bool,
}

pub(super) fn run(args: Args) -> Result<(), Failure> {
    run_until_done(restore(args))
}

async fn restore(args: Args) -> Result<(), Failure> {
    let named = args.etcd.connect().await?;
    let found = named.read().await?;
    let etcd = Etcd::read(&found).map_err(|error| Failure::Failed(error.to_string()))?;
    let template = format!("restored-{}", Timestamp::now().strftime("%Y%m%d%H%M%S"));
    let mut new = replacement(&found, &etcd, &template).map_err(Failure::Failed)?;
    // Without a store, the new cluster would never begin.
    backup_store(&etcd).map_err(Failure::Failed)?;
    let mut moment = args.moment.moment();
    let prepared = if args.unchecked { None } else { check(&named, &etcd, moment).await? };
    let history = prepared.as_ref().and_then(Prepared::history);
    if let Wanted::Before(_) | Wanted::Revision(_) = moment.target {
        // A recovered cluster counts its own, so that the number alone would soon mean another one.
        let cluster = history.map(|history| history.id.directory()).filter(|_| moment.cluster.is_none());
        let cluster = cluster.or(moment.cluster);
        moment.cluster = Some(cluster.ok_or_else(|| {
            Failure::Usage(
                "--before and --revision need the --cluster that backup log shows, since the store isn't checked"
                    .to_owned(),
            )
        })?);
    }
    let until = history.and_then(|history| history.timeline.newest());
    new.annotations_mut().insert(RESTORE.to_owned(), moment.to_string());
    // The API server rejects what it would reject later, while the cluster still runs.
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    match named.request("create").call(named.api().create(&dry_run, &new)).await {
        Err(error) if !error.is_conflict() => return Err(failed(error)),
        Ok(_) | Err(_) => {}
    }
    print_as_is(warning(&named, &etcd, moment, until).as_bytes())?;
    print_as_is(prepared.as_ref().map(describe_plan).unwrap_or_default().as_bytes())?;
    if args.dry_run {
        return Ok(());
    }
    if !args.yes {
        confirm(&named.name)?;
    }

    let (name, namespace) = (&named.name, &named.namespace);
    let (file, former) = (format!("{template}-{name}.json"), format!("{template}-{name}-former.json"));
    save(&former, &copy(&found, claim_template(&etcd)).map_err(Failure::Failed)?)?;
    save(&file, &new)?;
    let files = format!(
        "If this command is interrupted:\n  kubectl create -f {file}\n\
         To return to the present data at any time:\n  \
         kubectl delete etcd {name} -n {namespace} && kubectl create -f {former}\n"
    );
    print_as_is(files.as_bytes())?;
    delete(&named, &found).await?;
    let created = named.request("create").call(named.api().create(&PostParams::default(), &new)).await;
    let created = created.map_err(|error| {
        let remedy = if error.is_conflict() {
            "something has created the Etcd again, on its former volumes: pause that tool, and start again"
                .to_owned()
        } else {
            format!("the cluster is stopped; start it with kubectl create -f {file}")
        };
        Failure::Failed(format!("{}: {remedy}", escaped(&error.to_person())))
    })?;
    if etcd.spec.replicas == 0 {
        let later = "It is hibernated, and begins with the backup when you scale it up.\n";
        return print_as_is(later.as_bytes());
    }
    until_ready(&named, created.metadata.uid.as_deref()).await?;
    // It has done its work. If it stayed, every change of the Etcd would be answered with a warning.
    let done =
        Patch::Merge(json!({"metadata": {"uid": created.metadata.uid, "annotations": {RESTORE: null}}}));
    let (api, params) = (named.api(), PatchParams::default());
    if let Err(error) = named.request("patch").call(api.patch_metadata(name, &params, &done)).await {
        tracing::warn!(%error, "the annotation {RESTORE} stays, and has no effect any more");
    }
    print_as_is(conclusion(&named, &etcd, moment, &template).as_bytes())
}

/// Writes a manifest to a new file.
fn save(path: &str, object: &DynamicObject) -> Result<(), Failure> {
    let saved = File::create_new(path).and_then(|mut file| {
        writeln!(file, "{:#}", json!(object))?;
        file.sync_all()
    });
    let failed =
        |error| Failure::Failed(format!("can't write the manifest to {path}: {error}; nothing was changed"));
    saved.map_err(failed)
}

/// Returns the Etcd that takes the place of another one: with the same spec, on new volumes, and with the backup.
fn replacement(found: &DynamicObject, etcd: &Etcd, template: &str) -> Result<DynamicObject, String> {
    if !etcd.has_finalizer() {
        return Err(format!(
            "{} isn't run by etcd-warden's controller, which alone can begin a cluster with a backup: see the documentation of \
             what runs it",
            etcd.name
        ));
    }
    let own: Vec<String> = (0..etcd.spec.replicas).map(|ordinal| etcd.member(ordinal)).collect();
    let others = etcd.status.members.iter().map(|member| member.name.as_str());
    let others: Vec<&str> = others.filter(|name| !own.iter().any(|own| own == name)).collect();
    if !others.is_empty() {
        return Err(format!(
            "{} shares its cluster with {}, which would go on with the present data: docs/recover.md says what to do",
            etcd.name,
            others.join(", ")
        ));
    }
    let mut new = copy(found, template)?;
    new.annotations_mut().insert(RESTORE.to_owned(), "latest".to_owned());
    Ok(new)
}

/// Returns the manifest of an Etcd with its claims, so that it can be created again.
fn copy(found: &DynamicObject, template: &str) -> Result<DynamicObject, String> {
    let mut new = found.clone();
    let metadata = &found.metadata;
    let mut annotations = metadata.annotations.clone().unwrap_or_default();
    annotations.retain(|name, _| ![LAST_APPLIED, RESTORE, RESTORE_PREFIX].contains(&name.as_str()));
    new.metadata = ObjectMeta {
        name: metadata.name.clone(),
        namespace: metadata.namespace.clone(),
        labels: metadata.labels.clone(),
        owner_references: metadata.owner_references.clone(),
        annotations: Some(annotations),
        ..ObjectMeta::default()
    };
    let fields = new.data.as_object_mut().ok_or("the Etcd has no fields")?;
    fields.remove("status");
    let spec = fields.get_mut("spec").and_then(|spec| spec.as_object_mut()).ok_or("the Etcd has no spec")?;
    spec.insert("volumeClaimTemplate".to_owned(), template.into());
    if let Some(config) = spec.get_mut("etcd").and_then(|config| config.as_object_mut()) {
        config.remove("bootstrapWithExistingCluster");
    }
    Ok(new)
}

/// Checks that the store of an Etcd has the backup. Returns the plan, if the store can be seen from here.
async fn check(named: &Named, etcd: &Etcd, moment: Moment) -> Result<Option<Prepared>, Failure> {
    let Some(store) = named.store(etcd).await? else { return Ok(None) };
    let checked = async {
        let prepared = Prepared::read(&store, moment, false).await?;
        prepared.check_revision(&store).await.map(|()| Some(prepared))
    };
    checked.await.map_err(|error| {
        Failure::Failed(format!(
            "{error}\nNothing was changed. If only this machine can't reach the store, add --unchecked"
        ))
    })
}

/// Returns the names of the claims that an Etcd has now.
fn claims(etcd: &Etcd) -> Vec<String> {
    (0..etcd.spec.replicas).map(|ordinal| claim_name(etcd, &format!("{}-{ordinal}", etcd.name))).collect()
}

fn shown(moment: Moment) -> String {
    match moment.target {
        Wanted::Latest => "the newest backup".to_owned(),
        Wanted::Time(time) => format!("{time:.0}"),
        Wanted::Before(index) => format!("the moment before request {index}"),
        Wanted::Revision(revision) => format!("revision {revision}"),
    }
}

fn warning(named: &Named, etcd: &Etcd, moment: Moment, until: Option<Timestamp>) -> String {
    let newest = until.map(|until| format!(" (the newest backup is of {until:.0})")).unwrap_or_default();
    format!(
        "Etcd {}/{} goes back to {}{newest}.\n\
         - All its members stop, and clients get no answer until the backup is recovered.\n\
         - What was written later is not in the new cluster.\n\
         - The present data stays in these claims: {}\n",
        named.namespace,
        named.name,
        shown(moment),
        claims(etcd).join(", ")
    )
}

/// Asks the person for the name of the Etcd.
fn confirm(name: &str) -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::Usage(
            "there is no terminal to ask at: add --yes if the cluster may stop".to_owned(),
        ));
    }
    print_as_is(format!("Type {name} to go on: ").as_bytes())?;
    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer);
    read.map_err(|error| Failure::Failed(format!("can't read the answer: {error}")))?;
    if answer.trim() == name { Ok(()) } else { Err(Failure::Failed("nothing was changed".to_owned())) }
}

/// Deletes the Etcd, and waits until its members have stopped.
async fn delete(named: &Named, found: &DynamicObject) -> Result<(), Failure> {
    let uid = found.metadata.uid.clone();
    let preconditions = Preconditions { uid: uid.clone(), resource_version: None };
    let params = DeleteParams { preconditions: Some(preconditions), ..DeleteParams::default() };
    named.request("delete").call(named.api().delete(&named.name, &params)).await.map_err(failed)?;
    let mut told = String::new();
    loop {
        let now = named.request("get").call(named.api().get_opt(&named.name)).await;
        match now {
            Ok(Some(now)) if now.metadata.uid == uid => tell(&mut told, &message(&now, "Left"))?,
            Ok(_) => return Ok(()),
            Err(error) => tell(&mut told, &error.to_person())?,
        }
        sleep(LOOK).await;
    }
}

/// Waits until the new cluster is complete.
async fn until_ready(named: &Named, uid: Option<&str>) -> Result<(), Failure> {
    let mut told = String::new();
    loop {
        match named.request("get").call(named.api().get_opt(&named.name)).await {
            Ok(Some(now)) if now.metadata.uid.as_deref() == uid => {
                let is_true = |kind| Etcd::read(&now).is_ok_and(|etcd| etcd.status.is_true(kind));
                if is_true("Ready") && is_true("AllMembersReady") {
                    return Ok(());
                }
                let kind = if is_true("Ready") { "AllMembersReady" } else { "Ready" };
                tell(&mut told, &message(&now, kind))?;
            }
            Ok(_) => return Err(Failure::Failed("the new Etcd was deleted".to_owned())),
            Err(error) => tell(&mut told, &error.to_person())?,
        }
        sleep(LOOK).await;
    }
}

fn conclusion(named: &Named, former: &Etcd, moment: Moment, template: &str) -> String {
    format!(
        "The cluster runs again, from {}.\n\
         Write this line into your own manifest, too, before you apply it again:\n  \
         spec.volumeClaimTemplate: {template}\n\
         Once you don't need the former data any more:\n  \
         kubectl delete pvc -n {} {}\n",
        shown(moment),
        named.namespace,
        claims(former).join(" ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(members: &[&str]) -> DynamicObject {
        let members: Vec<_> = members.iter().map(|name| json!({"name": name})).collect();
        let object = json!({
            "apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd",
            "metadata": {
                "name": "main", "namespace": "shop", "uid": "u", "resourceVersion": "7", "labels": {"a": "b"},
                "finalizers": ["etcd-warden.dev/leave"], "annotations": {LAST_APPLIED: "{}", "team": "shop"},
            },
            "spec": {"replicas": 3, "etcd": {"quota": "8Gi", "bootstrapWithExistingCluster": {}},
                "backup": {"store": {"provider": "aws", "container": "backups", "prefix": "shop/main"}}},
            "status": {"members": members},
        });
        serde_json::from_value(object).unwrap()
    }

    fn replaced(members: &[&str]) -> Result<DynamicObject, String> {
        let found = object(members);
        let etcd = Etcd::read(&found).map_err(|error| error.to_string())?;
        replacement(&found, &etcd, "restored-1")
    }

    #[test]
    fn replacement_has_new_volumes_and_the_backup() {
        let new = json!(replaced(&["main-0", "main-1", "main-2"]).unwrap());
        let expected = json!({
            "apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd",
            "metadata": {
                "name": "main", "namespace": "shop", "labels": {"a": "b"},
                "annotations": {"team": "shop", RESTORE: "latest"},
            },
            "spec": {"replicas": 3, "etcd": {"quota": "8Gi"}, "volumeClaimTemplate": "restored-1",
                "backup": {"store": {"provider": "aws", "container": "backups", "prefix": "shop/main"}}},
        });
        assert_eq!(new, expected);
    }

    #[test]
    fn etcd_of_another_controller_is_not_replaced() {
        let mut found = object(&["main-0"]);
        found.metadata.finalizers = Some(vec!["druid.gardener.cloud/etcd-druid".to_owned()]);
        let why = replacement(&found, &Etcd::read(&found).unwrap(), "restored-1").unwrap_err();
        assert!(why.contains("isn't run by etcd-warden's controller"), "{why}");
    }

    #[test]
    fn shared_cluster_is_not_replaced() {
        let why = replaced(&["main-0", "c1-0"]).unwrap_err();
        assert!(why.starts_with("main shares its cluster with c1-0"), "{why}");
    }
}
