//! `status.recommendations`: what a person should do to prevent harm, each with evidence and a
//! command.
//!
//! | type | evidence |
//! |---|---|
//! | `QuorumLost` | too many members have lost their node or data, or `spec.replicas` is too low |
//! | `NodeLost` | a member has lost its node, and the others have a quorum |
//! | `AuthenticationNotInSpec` | etcd demands a user, and the spec has no authentication |
//! | `NewCA` | the CA of clients is newer than a backup that was restored in the last 24 hours |
//! | `KnownDataFault` | a member's etcd release has a known fault |
//! | `UsersNotIsolated` | a member's etcd release doesn't isolate the declared users |
//! | `CertificateExpires` | two thirds of a certificate's lifetime have passed |
//! | `QuotaNearlyFull` | a database is near its quota |
//! | `UnnamedVoter` | the source has gained or renamed a voter since the join |
//! | `SourceInManifest` | the source has left, and the spec still names it |
//! | `VotersOnOneNode` | losing one node would break the quorum |
//! | `EvenVoters` | the number of voters is even |
//! | `CompactionOff` | the source has left, and the retention is still `"0"` |
//! | `NoBackup`, `BackupNotVerified` | there is no store, or nothing verifies the backups |
//! | `Unprotected` | TLS or authentication is missing |
//! | `OldPassword` | the password of `root` is over a year old |
//! | `SlowDisk` | a member's writes to its WAL are slow |
//! | `Memory` | usage is above the request or near the limit, or over 1Gi and 75 % are unused |
//!
//! `stall` adds the types `WayOut` and `MemberWayOut`.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::clients::{find_backup_before_ca, lacks_authentication};
use super::unnamed::{UNNAMED_VOTER, UnnamedVoters};
use crate::base::member::{TlsFiles, Volume, WaitReason, quorum};
use crate::base::text::escaped;
use crate::controller::change::operation::Remedy;
use crate::controller::change::size::{SizeAdvice, advise_size};
use crate::controller::etcd::Etcd;
use crate::controller::observe::{Inputs, Observed, Pod};
use crate::controller::render::{Target, backup_store, wanted_root_password};
use crate::controller::way_out::with_manifest;
use crate::etcd::checks::Quantity;
use crate::etcd::desired::{OwnSecret, default_resources};
use crate::etcd::space::{capacity_for, quantity};
use crate::etcd::{ConditionType, EtcdFix, Minor, OwnedStatus, Reason, Recommendation, Release};

/// What is known of an Etcd.
#[derive(Clone, Copy)]
struct AdviceInputs<'a> {
    etcd: &'a Etcd,
    pods: &'a [Pod],
    inputs: &'a Inputs,
    observed: &'a Observed,
    target: &'a Target,
    /// The status that is being written.
    status: &'a OwnedStatus,
}

/// What a check has found.
struct Advice {
    /// What to do.
    action: String,
    /// What shows the need.
    evidence: String,
    step: AdviceStep,
}

/// How a person follows an advice.
enum AdviceStep {
    /// Merges this into the Etcd's spec.
    Patch(Value),
    Run(String),
}

/// A type of recommendation, and the function that checks for that type.
type RecommendationCheck = (&'static str, fn(AdviceInputs<'_>) -> Option<Advice>);

/// All types, the most urgent first.
const CHECKS: [RecommendationCheck; 19] = [
    ("QuorumLost", quorum_lost),
    ("NodeLost", node_lost),
    ("AuthenticationNotInSpec", authentication_not_in_spec),
    ("NewCA", new_ca),
    ("KnownDataFault", known_data_fault),
    ("UsersNotIsolated", users_not_isolated),
    ("CertificateExpires", certificate_expires),
    ("QuotaNearlyFull", quota_nearly_full),
    (UNNAMED_VOTER, unnamed_voter),
    ("SourceInManifest", source_in_manifest),
    ("VotersOnOneNode", voters_on_one_node),
    ("EvenVoters", even_voters),
    ("CompactionOff", compaction_off),
    ("NoBackup", no_backup),
    ("BackupNotVerified", backup_not_verified),
    ("Unprotected", unprotected),
    ("OldPassword", old_password),
    ("SlowDisk", slow_disk),
    ("Memory", memory),
];

const PASSWORD_AGE_MAX: SignedDuration = SignedDuration::from_hours(365 * 24);

/// Lists the recommendations for the status, including the operations that end an outage.
pub(crate) fn recommend(observed: &Observed, status: &OwnedStatus) -> Vec<Recommendation> {
    let inputs = &observed.inputs;
    run_checks(AdviceInputs {
        etcd: &inputs.etcd,
        pods: &inputs.pods,
        inputs,
        observed,
        target: &observed.target,
        status,
    })
}

fn run_checks(facts: AdviceInputs<'_>) -> Vec<Recommendation> {
    let etcd = facts.etcd;
    if etcd.is_terminating || etcd.spec.replicas == 0 {
        return Vec::new();
    }

    let mut all = Vec::new();
    for (kind, check) in CHECKS {
        let Some(Advice { action, evidence, step }) = check(facts) else { continue };
        let (action, command) = match step {
            AdviceStep::Patch(spec) => (with_manifest(&action), command_to_patch(etcd, &spec)),
            AdviceStep::Run(command) => (action, command),
        };
        all.push(Recommendation {
            kind: kind.to_owned(),
            action: escaped(&action),
            evidence: escaped(&evidence),
            command: escaped(&command),
        });
    }

    all
}

fn command_to_patch(etcd: &Etcd, spec: &Value) -> String {
    let patch = json!({"spec": spec}).to_string().replace('\'', r"'\''");
    format!("kubectl patch etcd {} -n {} --type=merge -p '{patch}'", etcd.name, etcd.namespace)
}

impl AdviceInputs<'_> {
    /// Advises the operation `remedy`. If the controller would reject it, says why instead.
    fn advise(self, remedy: Remedy<'_>, action: String, evidence: String) -> Advice {
        match remedy.way_out(self.observed) {
            Ok(way_out) => {
                Advice { action, evidence, step: AdviceStep::Run(way_out.command(self.etcd)) }
            }
            Err(error) => Advice {
                action: format!("no operation can help yet: {}", error.message),
                evidence,
                step: AdviceStep::Run("etcd-warden explain docs/recover.md".to_owned()),
            },
        }
    }

    /// Whether a restore, a recovery or a revert is under way. Advice that isn't urgent is left out
    /// meanwhile.
    fn is_restoring(self) -> bool {
        let restores = |pod: &Pod| {
            matches!(pod.wait_reason(), Some(WaitReason::Restoring | WaitReason::RestoreFailed))
        };
        self.inputs.succession().is_some() || self.pods.iter().any(restores)
    }

    /// Whether the spec names a source. Advice on replicas, a backup store and security then waits
    /// for the end of the migration.
    fn has_source(self) -> bool {
        self.etcd.spec.source().is_some()
    }
}

/// Returns the evidence that a pod is *stranded*: its node is lost, or no node takes the pod with
/// its volume. A pod that a scale-in removes doesn't count.
fn describe_stranded(facts: AdviceInputs<'_>, pod: &Pod) -> Option<String> {
    if pod.ordinal >= facts.target.members || !facts.inputs.is_stranded(pod) {
        return None;
    }
    Some(match facts.inputs.lost_node(pod) {
        Some(node) => format!("the node {node} of {} doesn't answer", pod.name),
        None => format!("no node takes {} with its volume", pod.name),
    })
}

/// Returns the evidence that a member has lost its data or its node.
fn describe_loss(facts: AdviceInputs<'_>, member: &str) -> Option<String> {
    let ordinal = facts.etcd.ordinal(member)?;
    let pod = facts.pods.iter().find(|pod| pod.ordinal == ordinal)?;
    if pod.wait_reason() == Some(WaitReason::DataLost) {
        if matches!(pod.report()?.volume, Volume::Unreadable(_)) {
            return Some(format!("the data of {} can't be read", pod.name));
        }

        // An agent also reports `DataLost` for an earlier Etcd's data, which may be intact.
        if !facts.observed.has_earlier_data(pod) {
            return Some(format!("{} has lost its data", pod.name));
        }
    }

    if pod.has_failing_disk() {
        return Some(format!("the disk of {} fails", pod.name));
    }
    describe_stranded(facts, pod)
}

fn quorum_lost(facts: AdviceInputs<'_>) -> Option<Advice> {
    // A wrong `spec.replicas` comes first, since correcting it loses no data.
    if !facts.status.holds(ConditionType::Ready)
        && let Some(SizeAdvice { evidence, scale }) = advise_size(facts.observed)
    {
        let action = scale.instruction();
        let command = scale.command(facts.etcd);
        return Some(Advice {
            action,
            evidence: evidence.to_owned(),
            step: AdviceStep::Run(command),
        });
    }

    let lost: Vec<String> = facts
        .status
        .members
        .iter()
        .filter_map(|member| describe_loss(facts, &member.name))
        .collect();
    let voters = facts.status.members.len();
    let is_lost = voters > 0
        && voters.saturating_sub(lost.len()) < quorum(voters)
        && !facts.status.holds(ConditionType::Ready);
    // `voters` counts only this Etcd's members, which says nothing about a shared cluster's quorum.
    let is_shared = !facts.status.other_voters.is_empty();
    if !is_lost || is_shared || facts.inputs.succession().is_some() {
        return None;
    }

    let evidence = lost.join("; ");
    let may_lack_room = facts.pods.iter().any(|pod| facts.inputs.may_only_lack_room(pod));
    let first = if may_lack_room {
        "first lower spec.etcd.resources if a pod requests too much; "
    } else {
        ""
    };
    let action = |step: &str| format!("{first}if the lost members won't return, {step}");
    let read_page = |page: &str| AdviceStep::Run(format!("etcd-warden explain docs/{page}"));
    Some(if facts.pods.iter().any(Pod::keeps_deleted_claim) {
        // The volume of a deleted PVC ends with its pod, so `recover` and `restore` won't stop it.
        Advice {
            action: action("first secure the data of the deleted PVC"),
            evidence,
            step: read_page("deleted-pvc.md#without-a-quorum"),
        }
    } else if lost.len() < voters {
        facts.advise(Remedy::Recover, action("recover from a surviving member"), evidence)
    } else if backup_store(facts.etcd).is_ok() {
        facts.advise(Remedy::Restore, action("restore a backup"), evidence)
    } else {
        Advice {
            action: action("restore a snapshot or start empty, since there is no backup store"),
            evidence,
            step: read_page("recover.md"),
        }
    })
}

fn node_lost(facts: AdviceInputs<'_>) -> Option<Advice> {
    if !facts.status.holds(ConditionType::Ready) {
        return None;
    }

    let (pod, evidence) =
        facts.pods.iter().find_map(|pod| Some((pod, describe_stranded(facts, pod)?)))?;
    let member = facts.etcd.member(pod.ordinal);
    if facts.inputs.may_only_lack_room(pod) {
        return Some(Advice {
            action: format!(
                "find out whether {member} requests too much memory or CPU, and lower \
                 spec.etcd.resources"
            ),
            evidence,
            step: AdviceStep::Run(format!(
                "kubectl describe pod {} -n {}",
                pod.name, facts.etcd.namespace
            )),
        });
    }

    let action = format!("if its volume is lost with its node, replace {member}");
    Some(facts.advise(Remedy::Replace(pod), action, evidence))
}

fn authentication_not_in_spec(facts: AdviceInputs<'_>) -> Option<Advice> {
    if !facts.status.has_reason(ConditionType::AuthenticationReady, Reason::NotInSpec) {
        return None;
    }
    Some(Advice {
        action: "set spec.security.authentication".to_owned(),
        evidence: "etcd demands a user, and the spec has none for applications".to_owned(),
        step: AdviceStep::Patch(json!({"security": {"authentication": {}}})),
    })
}

fn new_ca(facts: AdviceInputs<'_>) -> Option<Advice> {
    let backed_up = find_backup_before_ca(facts.observed, facts.status)?;
    let binding = OwnSecret::Binding.name(&facts.etcd.name);
    Some(Advice {
        action: format!("give clients the new CA and credentials in the Secret {binding}"),
        evidence: format!(
            "the CA is newer than the restored backup of {backed_up:.0}, so TLS fails for clients \
             with copies from that time"
        ),
        step: AdviceStep::Run(format!(
            "kubectl get secret {binding} -n {} -o yaml",
            facts.etcd.namespace
        )),
    })
}

fn oldest_release(facts: AdviceInputs<'_>) -> Option<Release> {
    facts.pods.iter().filter_map(|pod| pod.report()?.etcd_version.as_ref()?.parse().ok()).min()
}

fn known_data_fault(facts: AdviceInputs<'_>) -> Option<Advice> {
    let oldest = oldest_release(facts)?;
    let fixed = oldest.next_with(EtcdFix::NoKnownDataFault)?;
    let error = if fixed.minor == Minor::new(3, 5) {
        "can bring removed members back, and lose promotions, in the update to 3.6"
    } else {
        "can record a learner as a voter when its URL changes"
    };
    Some(update_etcd(facts, oldest, fixed, error))
}

fn users_not_isolated(facts: AdviceInputs<'_>) -> Option<Advice> {
    if facts.etcd.desired().users().is_empty() {
        return None;
    }
    let oldest = oldest_release(facts)?;
    let error = "lets a declared user reach keys outside of its prefixes";
    Some(update_etcd(facts, oldest, oldest.next_with(EtcdFix::IsolatesUsers)?, error))
}

fn update_etcd(facts: AdviceInputs<'_>, oldest: Release, fixed: Release, error: &str) -> Advice {
    let image = retagged_image(facts.etcd, oldest, fixed);
    let image = image.unwrap_or_else(|| fixed.image());
    Advice {
        action: format!("update etcd to {fixed} or newer"),
        evidence: format!("{oldest} {error}"),
        step: AdviceStep::Patch(json!({"etcd": {"image": image}})),
    }
}

/// Returns the image of the spec with another release, if the image's tag names a release and the
/// image has no digest.
fn retagged_image(etcd: &Etcd, from: Release, to: Release) -> Option<String> {
    let image = etcd.spec.etcd.image.as_deref()?;
    if Minor::of_image(image).is_none() || image.contains('@') {
        return None;
    }
    let image = image.replace(&from.to_string(), &to.to_string());
    image.contains(&to.to_string()).then_some(image)
}

fn certificate_expires(facts: AdviceInputs<'_>) -> Option<Advice> {
    let expiring =
        facts.pods.iter().filter_map(|pod| Some((pod, pod.report()?.expiring.as_ref()?)));
    let (pod, first) = expiring.min_by_key(|(_, certificate)| &certificate.at)?;
    let evidence = format!("the one of {} is valid until {} ({})", pod.name, first.at, first.file);
    let config = &facts.etcd.spec.etcd;
    let secrets_in_spec = if first.file.contains("/peer/") {
        config.peer_url_tls.as_ref().map(|tls| &tls.secrets)
    } else {
        config.client_url_tls.as_ref()
    };

    let command = match secrets_in_spec {
        Some(tls) => {
            // The agent names the client certificate in its mounted Secret, or its own copy of it.
            // That copy is next to the server certificate, so only the file name tells them apart.
            let is_of_client = first.file.starts_with(TlsFiles::CLIENT.client)
                || first.file.ends_with("/client/client.crt");
            let secret = match &tls.client_tls_secret_ref {
                Some(client) if is_of_client => &client.name,
                _ => &tls.server_tls_secret_ref.name,
            };

            format!(
                "kubectl create secret generic {secret} --from-file=tls.crt --from-file=tls.key \
                 --dry-run=client -o json -n {0} | \
                 kubectl patch secret {secret} -n {0} --patch-file=/dev/stdin",
                facts.etcd.namespace
            )
        }
        // The certificate is an issued one, which a person doesn't replace.
        None => format!("etcd-warden status {} -n {}", facts.etcd.name, facts.etcd.namespace),
    };
    Some(Advice {
        action: "renew the certificates".to_owned(),
        evidence,
        step: AdviceStep::Run(command),
    })
}

fn quota_nearly_full(facts: AdviceInputs<'_>) -> Option<Advice> {
    // An agent reports `quota_used`, in percent, only when its database is near the quota.
    let reported = facts.pods.iter().filter_map(|pod| Some((pod.report()?.quota_used?, &pod.name)));
    let (used, pod) = reported.max_by_key(|(used, _)| *used)?;
    let bytes = |size: &str| Quantity::read(size)?.rounded_up();
    let spec = &facts.etcd.spec;
    let quota = bytes(&facts.target.quota.as_text())?.saturating_mul(2);
    let change = if spec.autoscaling.storage.is_some() {
        json!({"autoscaling": {"storage": {"maxQuota": quantity(quota)}}})
    } else {
        let needed = capacity_for(quota, facts.etcd.desired().wal_bytes());
        let capacity = bytes(&facts.target.storage_capacity.as_text())?.max(needed);
        json!({"etcd": {"quota": quantity(quota)}, "storageCapacity": quantity(capacity)})
    };

    let name = &facts.etcd.name;
    Some(Advice {
        action: format!(
            "raise spec.etcd.quota; or delete keys, compact, and run etcd-warden defragment {name}"
        ),
        evidence: format!(
            "the database of {pod} uses {used} % of its quota, and when it is full, etcd rejects \
             writes"
        ),
        step: AdviceStep::Patch(change),
    })
}

fn voters_on_one_node(facts: AdviceInputs<'_>) -> Option<Advice> {
    let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for pod in facts.pods.iter().filter(|pod| pod.ordinal < facts.etcd.spec.replicas) {
        // No advice until every pod is scheduled.
        let node = pod.node.as_deref()?;
        nodes.entry(node).or_default().push(&pod.name);
    }

    let voters = usize::try_from(facts.etcd.spec.replicas).ok()? + facts.status.other_voters.len();
    // One or two voters survive no failure, wherever they run.
    if voters <= 2 {
        return None;
    }

    let (node, pods) = nodes.iter().find(|(_, pods)| voters - pods.len() < quorum(voters))?;
    let constraint = json!({
        "topologyKey": "kubernetes.io/hostname", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app.kubernetes.io/part-of": facts.etcd.name}},
    });

    // A merge patch replaces the whole list, so repeat the constraints for other topology keys.
    let others = facts.etcd.spec.scheduling_constraints.topology_spread_constraints.iter();
    let others = others
        .filter(|other| other.topology_key != "kubernetes.io/hostname")
        .map(|other| json!(other));
    let all: Value = others.chain([constraint]).collect();
    let action = "spread the members over nodes, and give one whose volume is bound to its node a \
                  new volume";

    Some(Advice {
        action: action.to_owned(),
        evidence: format!(
            "{} run on {node}, so a failure of that node would cost the quorum",
            pods.join(", ")
        ),
        step: AdviceStep::Patch(
            json!({"schedulingConstraints": {"topologySpreadConstraints": all}}),
        ),
    })
}

fn unnamed_voter(facts: AdviceInputs<'_>) -> Option<Advice> {
    let UnnamedVoters { evidence, removal, .. } = UnnamedVoters::find(facts.observed)?;
    let action = format!("to complete the migration, {}", UnnamedVoters::ACTION);
    Some(Advice { action, evidence, step: AdviceStep::Run(removal.command(facts.etcd)) })
}

fn source_in_manifest(facts: AdviceInputs<'_>) -> Option<Advice> {
    if facts.etcd.spec.source().is_none() || !facts.status.holds(ConditionType::SourcesLeft) {
        return None;
    }
    Some(Advice {
        action: "remove spec.etcd.bootstrapWithExistingCluster".to_owned(),
        evidence: "the source has left this cluster, and the spec still names it".to_owned(),
        step: AdviceStep::Patch(json!({"etcd": {"bootstrapWithExistingCluster": null}})),
    })
}

fn even_voters(facts: AdviceInputs<'_>) -> Option<Advice> {
    let voters = facts.etcd.spec.replicas;
    if facts.has_source() || !facts.status.other_voters.is_empty() || !voters.is_multiple_of(2) {
        return None;
    }

    Some(Advice {
        action: "have an odd number of voters".to_owned(),
        evidence: format!("{voters} tolerate no more failures than {} do", voters - 1),
        step: AdviceStep::Patch(json!({"replicas": voters + 1})),
    })
}

/// Advises compaction after a migration. `etcd-warden import` turns it off in the manifest for a
/// source that has never compacted.
fn compaction_off(facts: AdviceInputs<'_>) -> Option<Advice> {
    let is_off = facts.etcd.desired().compaction_retention() == "0";
    if !is_off || !facts.status.holds(ConditionType::SourcesLeft) {
        return None;
    }

    let compaction = json!({"autoCompactionMode": "periodic", "autoCompactionRetention": "24h"});
    Some(Advice {
        action: "turn compaction on, unless a client compacts, or needs every revision".to_owned(),
        evidence: "it is off since the migration, so the database grows with each write".to_owned(),
        step: AdviceStep::Patch(json!({"sharedConfig": compaction})),
    })
}

fn no_backup(facts: AdviceInputs<'_>) -> Option<Advice> {
    if facts.has_source() || backup_store(facts.etcd).is_ok() {
        return None;
    }

    let prefix = format!("{}/{}", facts.etcd.namespace, facts.etcd.name);
    let store = json!({
        "provider": "aws",
        "container": "BUCKET",
        "prefix": prefix,
        "secretRef": {"name": "SECRET"}
    });
    Some(Advice {
        action: "name a store in spec.backup.store".to_owned(),
        evidence: "there are no backups".to_owned(),
        step: AdviceStep::Patch(json!({"backup": {"store": store}})),
    })
}

fn backup_not_verified(facts: AdviceInputs<'_>) -> Option<Advice> {
    let is_verified = facts.etcd.spec.backup.verification_schedule.is_some()
        || facts.status.holds(ConditionType::BackupVerified);
    if backup_store(facts.etcd).is_err() || is_verified || facts.is_restoring() {
        return None;
    }

    Some(Advice {
        action: "verify the backups".to_owned(),
        evidence: "none was verified in the last eight days".to_owned(),
        step: AdviceStep::Patch(json!({"backup": {"verificationSchedule": "0 4 * * *"}})),
    })
}

/// Names the largest gap in the protection of the data.
fn unprotected(facts: AdviceInputs<'_>) -> Option<Advice> {
    if facts.has_source() || facts.is_restoring() {
        return None;
    }

    let config = &facts.etcd.spec.etcd;
    let security = &facts.etcd.spec.security;
    let has_peer_tls = config.peer_url_tls.is_some() || security.tls.is_some();
    let has_client_tls = config.client_url_tls.is_some() || security.tls.is_some();
    let (action, evidence, change) = if security.peer_auto_tls || security.client_auto_tls {
        let change = json!({"tls": {}, "peerAutoTLS": null, "clientAutoTLS": null});
        ("replace automatic TLS by spec.security.tls", "it authenticates no one", change)
    } else if !has_peer_tls || !has_client_tls {
        let evidence =
            "without TLS, every pod that reaches the members can read and write all data";
        let change = json!({"tls": {}, "plainClients": !has_client_tls});
        ("set spec.security.tls", evidence, change)
    } else if security.plain_clients {
        let action = "remove spec.security.plainClients once all clients use TLS";
        (action, "clients can connect without it", json!({"plainClients": null}))
    } else if config.auth_secret_ref.is_none() && security.authentication.is_none() {
        // etcd has authentication already, and the condition `AuthenticationReady` says what to do.
        if lacks_authentication(facts.status) {
            return None;
        }
        let evidence = "each client certificate can also remove members";
        ("set spec.security.authentication", evidence, json!({"authentication": {}}))
    } else {
        return None;
    };
    let step = AdviceStep::Patch(json!({"security": change}));
    Some(Advice { action: action.to_owned(), evidence: evidence.to_owned(), step })
}

fn old_password(facts: AdviceInputs<'_>) -> Option<Advice> {
    let changed: Timestamp = facts.status.passwords_changed_at.as_ref()?.parse().ok()?;
    if facts.inputs.now.duration_since(changed) <= PASSWORD_AGE_MAX {
        return None;
    }

    let place = wanted_root_password(facts.etcd)?;
    let patch = if facts.etcd.spec.etcd.auth_secret_ref.is_some() {
        json!({"stringData": {place.key: "PASSWORD"}})
    } else {
        // The Secret is the controller's, which generates a password if the key is missing.
        json!({"data": {place.key: null}})
    };

    let command = format!(
        "kubectl patch secret {} -n {} --type=merge -p '{patch}'",
        place.secret, facts.etcd.namespace
    );
    Some(Advice {
        action: "change the password of root".to_owned(),
        evidence: format!("it is from {changed}"),
        step: AdviceStep::Run(command),
    })
}

fn slow_disk(facts: AdviceInputs<'_>) -> Option<Advice> {
    let slow = facts.pods.iter().map(|pod| (pod.usage().slow_fsync_milliseconds, &pod.name));
    // An agent reports 0 for a disk that isn't slow, and otherwise the upper bound of the histogram
    // bucket with the 99th percentile. Each of etcd's buckets begins at half of its upper bound.
    let (upper_bound, pod) = slow.max().filter(|(time, _)| *time > 0)?;
    Some(Advice {
        action: "move to a faster storage class".to_owned(),
        evidence: format!(
            "1 % of the writes to the WAL of {pod} take over {} ms, and etcd needs less than 10",
            upper_bound / 2
        ),
        step: AdviceStep::Patch(json!({"storageClass": "CLASS", "replaceVolumes": true})),
    })
}

fn memory(facts: AdviceInputs<'_>) -> Option<Advice> {
    /// The advised size is a multiple of this.
    const STEP_BYTES: u64 = 64 << 20;
    /// A smaller excess isn't worth a change.
    const WASTED_BYTES: u64 = 1 << 30;

    let reported = facts.pods.iter().map(|pod| (pod.usage().memory_bytes, &pod.name));
    let (used, pod) = reported.max().filter(|(used, _)| *used > 0)?;
    let resources = facts.target.resources.clone().unwrap_or_else(default_resources);
    let cpu = resources.requests.as_ref().and_then(|requests| requests.get("cpu").cloned());
    let [request, limit] = [resources.requests, resources.limits]
        .map(|all| Quantity::read(&all?.get("memory")?.0)?.rounded_up());
    let is_autoscaled =
        facts.status.autoscaling.as_ref().is_some_and(|scaled| scaled.memory.is_some())
            || facts.pods.iter().any(|pod| pod.has_vertical_autoscaler);
    // Kubernetes defaults a missing request to the limit.
    let request = request.or(limit).unwrap_or_default();
    let with_headroom = (used / 2).saturating_mul(3);
    let enough = with_headroom.div_ceil(STEP_BYTES) * STEP_BYTES;

    // A member that has just started, or hasn't got its data yet, shows nothing about its need for
    // memory.
    let is_settled = |pod: &Pod| {
        pod.created.is_some_and(|created| facts.inputs.now.duration_since(created).as_hours() >= 24)
    };
    let (action, field, present) = match limit {
        Some(limit) if used > limit / 5 * 4 => ("raise the memory limit", "limits", limit),
        // Leave the request to the autoscaler.
        _ if is_autoscaled => return None,
        _ if used > request => ("request more memory", "requests", request),
        _ if request / 4 > used
            && request - used > WASTED_BYTES
            && facts.pods.iter().all(is_settled) =>
        {
            ("request less memory", "requests", request)
        }
        _ => return None,
    };

    let next = match limit {
        Some(limit) if field == "requests" => enough.min(limit),
        _ => enough,
    };
    let mut change = json!({field: {"memory": quantity(next)}});
    // The default CPU request applies only while the spec has no `resources`, so the patch that
    // adds them has to repeat it.
    if facts.target.resources.is_none()
        && let Some(Value::Object(requests)) = change.get_mut("requests")
    {
        requests.insert("cpu".to_owned(), json!(cpu));
    }

    let about = quantity(used.div_ceil(STEP_BYTES / 4) * (STEP_BYTES / 4));
    let evidence = format!("{pod} uses about {about} of {}", quantity(present));
    let step = AdviceStep::Patch(json!({"etcd": {"resources": change}}));
    Some(Advice { action: action.to_owned(), evidence, step })
}
