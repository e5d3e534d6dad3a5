//! `recover`, `revert` and `discard`, and the code that these share with `restore`. Each command
//! says which data is given up, and asks for confirmation.

use std::collections::BTreeSet;

use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::Confirmed;
use super::submit::{admit, check_rivals, submit_confirmed};
use crate::admin::remote::RemoteEtcd;
use crate::backup::prepared::Prepared;
use crate::base::member::{ClusterId, MEMBER_REPORT, Report, Volume};
use crate::base::text::escaped;
use crate::base::util::moment::{Moment, Target};
use crate::cli::CommandError;
use crate::controller::operation::OpRequest;
use crate::controller::render::backup_store;
use crate::controller::{Etcd, how_to_fence, lost_node};
use crate::etcd::{FormerCluster, Reason};

/// What every succession does to the running cluster.
pub(super) const STOPS: &str = "\
- Once the new cluster is prepared, all members stop, and clients get no answer until it has started.
- The present data stays in the members' volumes, until you discard it.
";

const EMPTY_VOLUME: &str = "its volume is empty";

pub(super) fn with_member(mut parameters: Value, member: Option<&str>) -> Value {
    if let (Some(fields), Some(member)) = (parameters.as_object_mut(), member) {
        fields.insert("member".to_owned(), member.into());
    }
    parameters
}

/// Requests the operation after a confirmation, and prints how to revert the operation.
pub(super) async fn request(
    remote: &RemoteEtcd,
    etcd: &Etcd,
    flags: &Confirmed,
    request: &OpRequest,
    warning: &str,
) -> Result<(), CommandError> {
    // The controller rejects a succession while a member's PVC is being deleted. A dry run doesn't
    // reach the controller, so check that here.
    if flags.common.dry_run
        && let Some(deleted) =
            etcd.status.conditions.iter().find(|condition| condition.reason == Reason::ClaimDeleted)
    {
        return Err(error_from_lines(&[format!(
            "the cluster can't be replaced, since {}",
            deleted.message
        )]));
    }

    submit_confirmed(remote, etcd, flags, request, warning).await?;
    if flags.common.dry_run || flags.common.wait.no_wait {
        return Ok(());
    }

    let mut status = remote.etcd().await?.status;
    let Some(former) = status.former_clusters.pop() else { return Ok(()) };
    let arguments = format!("{} {} -n {}", remote.name, escaped(&former.id), remote.namespace);

    // Without `--from`, `revert` compares the members' copies. After `recover`, too few members
    // have the former data for that, so name the member of the recovery's last result.
    let recovery = if request.kind == "recover" {
        status.operations.iter().rfind(|operation| operation.kind == "recover")
    } else {
        None
    };
    let from = recovery
        .and_then(|recovery| recovery.results.last())
        .map(|result| format!(" --from {}", escaped(&result.member)));
    let advice = format!(
        "To return to the former data:\n  etcd-warden revert {arguments}{}\nOnce you don't need it \
         any more:\n  etcd-warden discard {arguments}\n",
        from.unwrap_or_default()
    );
    flags.common.wait.say(&advice)
}

/// Shows the data that each member and the backup have, and requests the recovery. Fails if a
/// member's node is unreachable and has to be fenced first, or if all volumes are empty.
pub(super) async fn recover(
    flags: &Confirmed,
    from: Option<&str>,
    lost_voters: &[String],
) -> Result<(), CommandError> {
    let (remote, etcd) = flags.common.connect().await?;
    let parameters = if lost_voters.is_empty() { json!({}) } else { json!({"lost": lost_voters}) };
    let recovery = OpRequest::new("recover", with_member(parameters, from));
    check_rivals(&remote, &recovery).await?;
    admit(&etcd, &recovery)?;

    let mut lines =
        vec![format!("Etcd {}/{} has no quorum. This is left:", remote.namespace, remote.name)];
    let mut unreachable_nodes = BTreeSet::new();
    let mut may_have_data = false;

    let pods = etcd.spec.replicas.max(etcd.pods_of_known_members());
    for ordinal in 0..pods {
        let member = etcd.member(ordinal);
        let pod = remote.pod(&etcd.pod_name(ordinal)).await?;
        let unreachable_node = pod.as_ref().and_then(|pod| lost_node(pod, jiff::Timestamp::now()));
        let report =
            pod.as_ref().and_then(|pod| Report::read(pod.annotations().get(MEMBER_REPORT)?).ok());
        let is_empty = unreachable_node.is_none()
            && report.as_ref().is_some_and(|report| report.volume == Volume::Empty);
        may_have_data |= !is_empty;

        if from == Some(&member) && is_empty {
            return Err(CommandError::Failed(format!(
                "{member} has no readable data, since {EMPTY_VOLUME}: leave --from out"
            )));
        }

        let state = match unreachable_node {
            Some(node) => format!("its node {node} doesn't answer"),
            None if pod.is_none() => "has no pod".to_owned(),
            None => describe_member_data(report),
        };
        lines.push(format!("  {member}: {state}"));
        unreachable_nodes.extend(unreachable_node.map(str::to_owned));
    }

    if !unreachable_nodes.is_empty() {
        let fence = how_to_fence(unreachable_nodes.iter().map(String::as_str));
        lines.push(format!("Nothing was changed: {fence}"));
        lines.push(
            "Once the node has that taint, its pods end within about a minute. Then run this \
             command again."
                .to_owned(),
        );
        return Err(error_from_lines(&lines));
    }

    lines.push(format!("  the backup: {}", describe_backup(&remote, &etcd).await));
    if !may_have_data {
        lines.push(
            "No member has data to recover from. For the other ways, run \
             etcd-warden explain docs/recover.md"
                .to_owned(),
        );
        return Err(error_from_lines(&lines));
    }

    lines.push(format!(
        "It continues with the data of {}.",
        from.unwrap_or("the member with the newest log")
    ));
    lines.push(
        "- Writes that this member never received are lost. If the others may return, wait for \
         them."
            .to_owned(),
    );
    if !lost_voters.is_empty() {
        lines.push(format!(
            "- The new cluster lacks {}. Never start a lost voter again: it could serve the former \
             data to its clients.",
            lost_voters.join(", ")
        ));
    }
    let warning: String =
        lines.iter().map(|line| escaped(line) + "\n").chain([STOPS.to_owned()]).collect();
    request(&remote, &etcd, flags, &recovery, &warning).await
}

fn error_from_lines(lines: &[String]) -> CommandError {
    CommandError::Failed(lines.iter().map(|line| escaped(line)).collect::<Vec<_>>().join("\n"))
}

/// Describes a member's data, according to the member's last report.
fn describe_member_data(report: Option<Report>) -> String {
    match report.map(|report| (report.volume, report.committed)) {
        None => "has not reported".to_owned(),
        Some((Volume::Empty, _)) => EMPTY_VOLUME.to_owned(),
        Some((Volume::Unreadable(why), _)) => format!("its data can't be read: {why}"),
        Some((Volume::Data { cluster, .. }, Some(index))) => {
            format!("data of cluster {cluster}, up to entry {index} or later")
        }
        Some((Volume::Data { cluster, .. }, None)) => format!("data of cluster {cluster}"),
    }
}

/// Describes how far the backup goes. `recover` doesn't depend on the backup.
async fn describe_backup(remote: &RemoteEtcd, etcd: &Etcd) -> String {
    if backup_store(etcd).is_err() {
        return "there is none".to_owned();
    }

    let unreadable = |why: &dyn std::fmt::Display| format!("can't be read from here: {why}");
    let store = match remote.store(etcd).await {
        Ok(Some(store)) => store,
        Ok(None) => return unreadable(&"it is on the nodes"),
        Err(error) => return unreadable(&error),
    };

    let latest = Moment { target: Target::Latest, cluster: None };
    let read = Prepared::read(&store, latest);
    let prepared = match tokio::time::timeout(std::time::Duration::from_secs(15), read).await {
        Err(_) => return unreadable(&"the store doesn't answer"),
        Ok(Err(error)) => return unreadable(&error),
        Ok(Ok(prepared)) => prepared,
    };

    if let Some(timeline) = prepared.timeline()
        && let Some((_, last)) = timeline.indices()
        && let Some(time) = timeline.newest()
    {
        let cluster = timeline.id;
        return format!(
            "cluster {cluster}, up to entry {last} at {time:.0}; etcd-warden restore uses that"
        );
    }
    // etcd-druid's backups have no timeline.
    "one of etcd-druid; etcd-warden restore uses that".to_owned()
}

pub(super) async fn revert(
    flags: &Confirmed,
    cluster: Option<ClusterId>,
    from: Option<&str>,
) -> Result<(), CommandError> {
    let (remote, etcd) = flags.common.connect().await?;
    let FormerCluster { id, ended_at, .. } = find_former_cluster(&etcd, cluster)?;
    let warning = format!(
        "Etcd {}/{} returns to the data of cluster {id}, as it was at {}.\n\
         - What was written since then is not in the new cluster.\n{STOPS}",
        remote.namespace,
        remote.name,
        escaped(ended_at)
    );
    let reversal = OpRequest::new("revert", with_member(json!({"cluster": id}), from));
    check_rivals(&remote, &reversal).await?;
    request(&remote, &etcd, flags, &reversal, &warning).await
}

pub(super) async fn discard(
    flags: &Confirmed,
    cluster: Option<ClusterId>,
) -> Result<(), CommandError> {
    let (remote, etcd) = flags.common.connect().await?;
    if cluster.is_none() && etcd.status.former_clusters.iter().all(|former| former.discarded) {
        let warning = format!(
            "{}/{} keeps no data of a former cluster. The data that replaced members have set \
             aside is deleted.\n",
            remote.namespace, remote.name
        );
        let discard = OpRequest::new("discard", json!({}));
        return submit_confirmed(&remote, &etcd, flags, &discard, &warning).await;
    }

    let FormerCluster { id, ended_at, .. } = find_former_cluster(&etcd, cluster)?;
    let warning = format!(
        "The data of cluster {id}, which ran until {}, is deleted from the volumes of {}/{}. Its \
         backups stay.\n",
        escaped(ended_at),
        remote.namespace,
        remote.name
    );
    let discard = OpRequest::new("discard", json!({"cluster": id}));
    submit_confirmed(&remote, &etcd, flags, &discard, &warning).await
}

/// Returns the former cluster with this id or, without an id, the only former cluster.
fn find_former_cluster(
    etcd: &Etcd,
    cluster: Option<ClusterId>,
) -> Result<&FormerCluster, CommandError> {
    let kept: Vec<&FormerCluster> =
        etcd.status.former_clusters.iter().filter(|former| !former.discarded).collect();
    if kept.is_empty() {
        return Err(CommandError::Failed(format!(
            "{} keeps no data of a former cluster",
            etcd.name
        )));
    }

    let is_meant = |id: &str| cluster.map_or(kept.len() == 1, |cluster| id == cluster.to_string());
    if let Some(meant) = kept.iter().copied().find(|former| is_meant(&former.id)) {
        return Ok(meant);
    }

    let all: Vec<String> =
        kept.iter().map(|former| format!("{} (until {})", former.id, former.ended_at)).collect();
    let message = format!("name one of the former clusters of {}: {}", etcd.name, all.join(", "));
    Err(CommandError::Usage(escaped(&message)))
}
