//! Renders an action: an instruction, and the command that carries it out.

use serde_json::json;

use super::action::{Action, Cause, Command, Edit, KeptVolumes, ObjectChange};
use crate::base::text::in_shell;
use crate::controller::etcd::Etcd;
use crate::controller::observe::node::command_to_fence;
use crate::controller::observe::source_set::REPLACED_BY;
use crate::controller::render::{claim_name, selector};
use crate::etcd::annotations::ALLOW_SOURCE_REMOVAL;
use crate::etcd::desired::{BACKUP_CONTAINER, CONTAINER};
use crate::etcd::{ALLOW_DELETION, ALLOW_QUORUM_LOSS, DEFINITION, RESTORE, RESTORE_PREFIX};

const RETAIN: &str = r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#;
const REMOVE_OWNERS: &str = r#"{"metadata":{"ownerReferences":null}}"#;

/// A sentence without its full stop, and the command if the action has one.
pub(super) type Text = (String, Option<String>);

fn with_command(instruction: impl Into<String>, command: String) -> Text {
    (instruction.into(), Some(command))
}

/// Adds to an instruction that its edit of the Etcd belongs in the manifest too.
pub(crate) fn with_manifest(instruction: &str) -> String {
    format!("{instruction} (change your manifest too)")
}

impl Edit {
    pub(super) fn text(&self, etcd: &Etcd) -> Text {
        let object = format!("etcd {} -n {}", etcd.name, etcd.namespace);
        let delete = format!("kubectl delete {object}");
        match self {
            Self::Scale(replicas) => with_command(
                format!("Set spec.replicas to {replicas}"),
                format!("kubectl scale {object} --replicas={replicas}"),
            ),
            Self::AllowQuorumLoss => {
                let is_set = etcd.annotations.contains_key(ALLOW_QUORUM_LOSS);
                let overwrite = if is_set { " --overwrite" } else { "" };
                with_command(
                    "Let the cluster stop",
                    format!("kubectl annotate {object}{overwrite} {ALLOW_QUORUM_LOSS}=true"),
                )
            }
            Self::AllowSourceRemoval(members) => with_command(
                "Check the data yourself, and let the source leave",
                format!(
                    "kubectl annotate {object} --overwrite {ALLOW_SOURCE_REMOVAL}={}",
                    members.join(",")
                ),
            ),
            Self::Restore(moment) => {
                let mut annotations = format!("{RESTORE}={}", in_shell(moment));
                // `KEY-` removes an annotation, so that the Etcd's own backups are restored.
                if etcd.annotations.contains_key(RESTORE_PREFIX) {
                    annotations = format!("{annotations} {RESTORE_PREFIX}-");
                }
                with_command(
                    "Restore the backup",
                    format!("kubectl annotate {object} --overwrite {annotations}"),
                )
            }
            Self::MoveBackups(prefix) => {
                let patch = json!({"spec": {"backup": {"store": {"prefix": prefix}}}}).to_string();
                with_command(
                    "Back up to another prefix",
                    format!("kubectl patch {object} --type=merge -p {}", in_shell(&patch)),
                )
            }
            Self::Correct(field) => (format!("Correct {field}"), None),
            Self::Delete => with_command(
                "If the cluster has moved to another Etcd, delete this one, which keeps its PVCs",
                delete,
            ),
            Self::Recreate => {
                with_command("Delete the Etcd, which keeps its PVCs, and create it again", delete)
            }
            Self::RecreateWithoutSource => with_command(
                "To run the cluster on these PVCs instead of the join, delete the Etcd, which \
                 keeps them, and create it again without spec.etcd.bootstrapWithExistingCluster",
                delete,
            ),
            Self::ImportAgain => with_command(
                "Delete the Etcd, which keeps its PVCs, and import the source again",
                delete,
            ),
            Self::Rename => {
                with_command("Delete this Etcd, and create it under another name", delete)
            }
            Self::StartEmpty(kept) => with_command(
                "To start empty, retain the volumes, delete the Etcd and its PVCs, and create the \
                 Etcd again",
                kept.retain_before(&format!("{delete} && {}", kept.delete_claims(etcd))),
            ),
            Self::JoinAgain(kept) => with_command(
                "If that cluster has the data, retain the volumes, delete this Etcd and its PVCs, \
                 and create it again, so that it joins",
                kept.retain_before(&format!(
                    "kubectl annotate {object} --overwrite {ALLOW_QUORUM_LOSS}=true && {delete} \
                     && {}",
                    kept.delete_claims(etcd)
                )),
            ),
        }
    }
}

impl Command {
    pub(super) fn text(&self, etcd: &Etcd) -> Text {
        let Etcd { name, namespace, .. } = etcd;
        match self {
            Self::Recover => with_command(
                "If the lost volumes won't return, recover from a surviving member",
                format!("etcd-warden recover {name} -n {namespace}"),
            ),
            Self::RecoverWithout(lost) => with_command(
                format!("If you can't ever start {} again, go on alone", lost.join(", ")),
                format!(
                    "etcd-warden recover {name} -n {namespace} --lost {}",
                    lost.iter().map(|voter| in_shell(voter)).collect::<Vec<_>>().join(",")
                ),
            ),
            Self::Restore => with_command(
                "To restore the latest backup",
                format!("etcd-warden restore {name} -n {namespace}"),
            ),
            Self::RescueVolumes => with_command(
                "Move it to new volumes",
                format!("etcd-warden rescue-volumes {name} -n {namespace}"),
            ),
            Self::SaveBackup => with_command(
                "Save it now",
                format!("etcd-warden backup save {name} {name}.db -n {namespace}"),
            ),
            Self::ReplaceMember(member, _) => with_command(
                "If its volume stays unusable, give the member a new one",
                format!(
                    "etcd-warden replace-member {name} {member} -n {namespace} --delete-volume"
                ),
            ),
            // Go through this Etcd's members, since the source's endpoints may no longer answer.
            Self::RemoveMember(id) => with_command(
                format!("If member {id} is gone for good, remove it"),
                format!("etcd-warden etcdctl {name} -n {namespace} -- member remove {id}"),
            ),
        }
    }
}

impl ObjectChange {
    pub(super) fn text(&self, etcd: &Etcd) -> Text {
        let Etcd { name, namespace, .. } = etcd;
        match self {
            Self::DeleteVolume { ordinal, by_force, .. } => with_command(
                format!(
                    "Other members have the data. Give {} a new volume",
                    etcd.pod_name(*ordinal)
                ),
                command_to_delete(etcd, *ordinal, *by_force),
            ),
            Self::SetVolumeAside { ordinal, by_force, kept } => with_command(
                format!(
                    "The volume of {} may have the only copy of its data. To retain it, and get a \
                     new one",
                    etcd.pod_name(*ordinal)
                ),
                kept.retain_before(&command_to_delete(etcd, *ordinal, *by_force)),
            ),
            Self::ReleaseVolume(ordinal, _) => with_command(
                "Give the volume up, and then restore the backup",
                format!("kubectl delete pod {} -n {namespace}", etcd.pod_name(*ordinal)),
            ),
            Self::SetClaimsAside(kept) => with_command(
                "Retain their volumes, and delete the PVCs",
                kept.retain_before(&kept.delete_claims(etcd)),
            ),
            Self::DeleteUnboundClaims(ordinals) => {
                let pods = ordinals.iter().map(|ordinal| etcd.pod_name(*ordinal));
                let objects: Vec<String> =
                    pods.map(|pod| format!("pvc/{} pod/{pod}", claim_name(etcd, &pod))).collect();
                with_command(
                    "Unless a volume is on its way, have the unbound PVCs created again",
                    format!("kubectl delete {} -n {namespace}", objects.join(" ")),
                )
            }
            Self::SwapVolumes(one, other) => {
                let [one, other] = [one, other].map(|ordinal| etcd.pod_name(*ordinal));
                (format!("Bind the volume of {one} to the PVC of {other} again"), None)
            }
            Self::DisownClaim(claim) => with_command(
                "Remove that owner",
                format!("kubectl patch pvc {claim} -n {namespace} -p '{REMOVE_OWNERS}'"),
            ),
            Self::RenewToken(ordinal) => with_command(
                "Wait up to an hour for a new token, or restart the member",
                format!("kubectl delete pod {} -n {namespace}", etcd.pod_name(*ordinal)),
            ),
            Self::DeleteAllPods => with_command(
                "Or interrupt the cluster",
                format!("kubectl delete pods -n {namespace} -l {}", selector(name)),
            ),
            Self::FenceNodes(nodes) => {
                with_command("Make sure that the machine is off, then", command_to_fence(nodes))
            }
            Self::RemoveFinalizers(finalizers) => {
                (format!("If that lasts, remove its finalizers: {}", finalizers.join(", ")), None)
            }
            Self::ScaleSource { set, replicas } => with_command(
                "Start it again",
                format!("kubectl scale statefulset {set} --replicas={replicas}"),
            ),
            Self::AllowSourceStop { set } => with_command(
                "Let the controller stop it first",
                format!("kubectl annotate statefulset {set} {REPLACED_BY}={namespace}/{name}"),
            ),
            Self::DeleteForeign { kind, name } => with_command(
                "Rename it, or delete it if it can be lost",
                format!("kubectl delete {} {name} -n {namespace}", kind.to_lowercase()),
            ),
            Self::DeleteEarlierObjects => with_command(
                "To give that cluster up instead",
                format!(
                    "kubectl delete statefulsets,services,configmaps,serviceaccounts,roles,\
                     rolebindings,poddisruptionbudgets -l {} -n {namespace}",
                    selector(name)
                ),
            ),
            Self::AllowCrdDeletion => with_command(
                "To delete them all",
                format!("kubectl annotate crd {DEFINITION} {ALLOW_DELETION}=true"),
            ),
        }
    }
}

impl Cause {
    pub(super) fn text(&self) -> Text {
        let instruction = match self {
            Self::ApiServer(pod) => {
                format!("Check that {pod} reaches the API server, and its node's clock")
            }
            Self::Network => "Check that all members run, and reach each other".to_owned(),
            Self::Node(pod) => format!("Bring the node of {pod} back"),
            Self::Pod(pod) => format!("If that lasts, repair what the events of {pod} show"),
            Self::Member => "If that lasts, repair what the container logs show".to_owned(),
            Self::Voters(names) => format!("Start {}, or repair the network", names.join(", ")),
            Self::Source => "Repair that in the source".to_owned(),
            Self::OtherEtcd(etcd) => format!("Do what the status of the Etcd {etcd} says"),
            Self::Storage => "Repair the storage".to_owned(),
            Self::RetentionPolicy => "Exempt it from whatever sets that field".to_owned(),
            Self::Quota(_) => "Raise it, or request less".to_owned(),
            Self::RejectedRequest => {
                "Correct the spec, or whatever rejects or changes the request".to_owned()
            }
            Self::Secret => "Correct the Secret, or the field that names it".to_owned(),
            Self::BackupStore | Self::Restore => "Check the store, and its credentials".to_owned(),
            Self::DifferentKeys => "Choose the right copy".to_owned(),
            Self::Release => "If a later release wrote it, use that one".to_owned(),
            Self::Manual(page) => return with_command("Follow the steps", explain(page)),
        };
        (instruction, None)
    }

    /// Returns the command that shows more about the cause.
    fn command_to_inspect(&self, etcd: &Etcd) -> String {
        let Etcd { name, namespace, .. } = etcd;
        let own = format!("-n {namespace} -l {}", selector(name));
        let logs = |container| format!("kubectl logs {own} -c {container} --prefix --tail 30");
        match self {
            Self::ApiServer(pod) => format!("kubectl logs {pod} -n {namespace} -c {CONTAINER}"),
            Self::Node(pod) | Self::Pod(pod) => {
                format!("kubectl describe pod {pod} -n {namespace}")
            }
            Self::Network | Self::Member | Self::Voters(_) | Self::Restore => logs(CONTAINER),
            Self::BackupStore => logs(BACKUP_CONTAINER),
            Self::Source => explain("migrate.md#if-the-migration-waits"),
            Self::OtherEtcd(_) => "etcd-warden status -A".to_owned(),
            Self::Storage => format!("kubectl describe pvc {own}"),
            Self::RetentionPolicy => {
                format!("kubectl get statefulset {name} -n {namespace} -o yaml")
            }
            Self::Quota(quota) => format!("kubectl describe resourcequota {quota} -n {namespace}"),
            Self::RejectedRequest => explain("troubleshooting.md#a-change-makes-no-progress"),
            Self::Secret => format!("kubectl get secrets -n {namespace}"),
            Self::DifferentKeys => explain("migrate.md#members-differ"),
            Self::Release => explain("upgrade.md"),
            Self::Manual(page) => explain(page),
        }
    }
}

impl Action {
    /// Returns the command with which a person begins, if no command carries the action out.
    pub(super) fn command_to_begin(&self, etcd: &Etcd) -> String {
        let Etcd { name, namespace, .. } = etcd;
        match self {
            Self::Repair(cause) => cause.command_to_inspect(etcd),
            Self::Change(ObjectChange::RemoveFinalizers(_)) => {
                format!("kubectl edit statefulset {name} -n {namespace}")
            }
            // The only other change without a command is `SwapVolumes`.
            Self::Change(_) => Cause::Storage.command_to_inspect(etcd),
            Self::Edit(_) | Self::Run(_) => format!("kubectl edit etcd {name} -n {namespace}"),
        }
    }
}

impl KeptVolumes {
    /// Puts the retention of the volumes before a command, which only runs if that succeeds.
    fn retain_before(&self, command: &str) -> String {
        if self.volumes.is_empty() {
            return command.to_owned();
        }
        format!("kubectl patch pv {} -p '{RETAIN}' && {command}", self.volumes.join(" "))
    }

    fn delete_claims(&self, etcd: &Etcd) -> String {
        format!("kubectl delete pvc -n {} {}", etcd.namespace, self.claims.join(" "))
    }
}

/// Returns the command that deletes a member's PVC and its pod. A pod on a lost node ends only by
/// force.
fn command_to_delete(etcd: &Etcd, ordinal: u32, by_force: bool) -> String {
    let pod = etcd.pod_name(ordinal);
    let force = if by_force { " --force" } else { "" };
    format!("kubectl delete pvc/{} pod/{pod} -n {}{force}", claim_name(etcd, &pod), etcd.namespace)
}

fn explain(page: &str) -> String {
    format!("etcd-warden explain docs/{page}")
}
