//! All reasons that a status can show: the reasons of conditions, and the reasons why a member
//! waits.

use strum::IntoEnumIterator as _;

use super::takeover::condition_status;
use crate::base::member::WaitReason;
use crate::controller::change::takeover::TakeoverState;
use crate::etcd::conditions::explanation::{
    CERTIFICATE_PAGE, DISK_PAGE, Explanation, FOREIGN_PAGE, MEMBER_PAGE,
};
use crate::etcd::{ConditionType, Reason};

pub(crate) fn explanations() -> impl Iterator<Item = Explanation> {
    let of_conditions =
        Reason::iter().map(Reason::explain).chain(TakeoverState::iter().map(explain_takeover));
    of_conditions.chain(WaitReason::ALL.iter().copied().map(explain_wait))
}

fn explain_takeover(state: TakeoverState) -> Explanation {
    let summary = match state {
        TakeoverState::ManagedByDruid => {
            "The cluster is etcd-druid's, and the controller leaves it alone."
        }
        TakeoverState::DruidRuns => {
            "etcd-druid runs too and has marked this Etcd, and two operators would undo each \
             other's work. The controller waits until you stop etcd-druid."
        }
        TakeoverState::ChecksFailed => {
            "A takeover is requested, and the check in the message has failed. Nothing was changed."
        }
        TakeoverState::InProgress => {
            "The controller replaces the pods of etcd-druid, one at a time."
        }
        TakeoverState::Complete => "The controller has taken the cluster over from etcd-druid.",
        TakeoverState::HandBackWaits => {
            "The cluster can't be handed back yet, and the controller still runs it."
        }
        TakeoverState::HandingBack => "The controller hands the cluster back to etcd-druid.",
    };
    Explanation::new(state, summary, "takeover.md")
        .for_conditions(&[ConditionType::TakenOver], condition_status(state))
}

#[rustfmt::skip]
fn explain_wait(reason: WaitReason) -> Explanation {
    let (page, summary) = match reason {
        WaitReason::Unreachable => (MEMBER_PAGE,
            "The member's node or the cluster's client endpoints don't answer, or another member \
             can't connect to its peer URL. Check the node, the network in both directions, and \
             that the names resolve."),
        WaitReason::Certificate => (CERTIFICATE_PAGE,
            "One side rejects a certificate, and the message quotes the TLS error. Renew or \
             correct the certificate, or let each side trust the other's CA."),
        WaitReason::Authentication => ("migrate.md#tls-and-authentication",
            "The cluster demands a user with the role `root`, and the member has none. Name root's \
             password in `spec.etcd.authSecretRef`."),
        WaitReason::SourceMismatch => ("migrate.md",
            "The spec and the source's member list differ, or the endpoints lead to another \
             cluster. Delete the Etcd, and create it with the manifest of `etcd-warden import`. If \
             the source has a member too many, remove that instead. If the message is about \
             different data or v2 keys, follow its advice."),
        WaitReason::Unhealthy => (MEMBER_PAGE,
            "Voters are down or have only just connected, an alarm is raised, or a promotion would \
             endanger the quorum. Repair the voter that the message names. For NOSPACE in a \
             source, compact and defragment it, and run `etcdctl alarm disarm`. If a join's \
             learner is withdrawn, no voter is broken: its copy would fill the source's quota. \
             Defragment the source, or raise its quota: see \
             `etcd-warden explain docs/migrate.md#room-in-the-quota`."),
        WaitReason::OtherLearner => ("",
            "Another member is joining, and a cluster takes one learner at a time. If no pod or \
             machine runs that learner, remove it with `etcdctl member remove`."),
        WaitReason::CatchingUp => ("",
            "etcd is starting, or copies the data. Gigabytes over a slow line can take an hour. A \
             join that fails starts again by itself."),
        WaitReason::Version => ("operate.md#upgrade-etcd",
            "The image's etcd doesn't fit the cluster. Use the minor in `status.clusterVersion`, \
             or the next one."),
        WaitReason::Space => ("operate.md#larger-volumes-other-cpu-and-memory",
            "The quota or the volume is smaller than the database, or the volume is full. Raise \
             `spec.etcd.quota` or `spec.storageCapacity`."),
        WaitReason::Collision => ("",
            "Another member has this member's name or URL. Create the Etcd with another name; in \
             the same Kubernetes cluster, `spec.memberNamePrefix` is enough. If the other member \
             is dead or has a wrong URL, run `etcdctl member remove` or `member update`."),
        WaitReason::ForeignData => (FOREIGN_PAGE,
            "The volume has the data of another cluster or member, and the message names both. \
             That may be the only copy. `Stalled` names a step that keeps it."),
        WaitReason::DataLost => (DISK_PAGE,
            "The volume is empty although it had data, or its data is damaged. While the other \
             members have a quorum, a member with an empty volume joins again by itself. If the \
             message names an earlier Etcd, the data may be intact: keep it."),
        WaitReason::RolledBack => ("member-down.md#volumes-were-rolled-back",
            "The volume was restored, and other members may have newer data, so its member must \
             not vote yet. Once the other members have a quorum, it returns by itself."),
        WaitReason::Removed => (DISK_PAGE,
            "The member was removed from the cluster, by hand or on request. If that was a \
             mistake, give it a new volume as `Stalled` says, and it joins again."),
        WaitReason::EtcdCrashLooping => (MEMBER_PAGE,
            "etcd keeps exiting, and the agent starts it again at growing intervals. The message \
             quotes the end of the container log."),
        WaitReason::Configuration => (MEMBER_PAGE,
            "The image has no `etcd` in its `PATH`, a Secret lacks a key, or the volume can't be \
             written or is still in use. Replace a read-only disk. If your storage ignores \
             `fsGroup`, set `spec.runAsRoot: true`."),
        WaitReason::ApiServer => ("",
            "The agent can't read its configuration or write its report. Check the API server, \
             NetworkPolicies and the pod's ServiceAccount. A running etcd continues, and a member \
             with data starts after 10 s."),
        WaitReason::Restoring => ("recover.md#replace-the-cluster",
            "The member prepares the data of a new cluster, and the message shows how far it is."),
        WaitReason::RestoreFailed => ("recover.md#create-an-etcd-from-a-backup",
            "The backup can't be restored. Correct the credentials, the store, or the moment in \
             the annotation `etcd-warden.dev/restore`. If there is no backup yet, write \
             `latest-or-empty`. The member tries again every 10 s."),
        WaitReason::Terminating => ("",
            "The Etcd is being deleted or scaled in, so this pod doesn't join any more."),
        WaitReason::AwaitingBootstrap => ("operate.md#create-a-cluster",
            "The member has an empty volume, and waits for the controller's permit to create a \
             cluster. The condition `Ready` says what the controller waits for."),
        WaitReason::Other => ("",
            "The agent is newer than the controller, and reports a reason that the controller \
             doesn't know. Read the message, and upgrade the controller."),
    };
    Explanation::new(reason, summary, page)
}
