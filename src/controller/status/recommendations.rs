//! `status.recommendations`: what should be done before it does harm, each with its evidence and its command.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::controller::etcd::Etcd;
use crate::controller::observe::node::command_to_replace;
use crate::controller::observe::quota::quantity;
use crate::controller::observe::{Inputs, Pod};
use crate::controller::render::{Target, backup_store, wanted_root_password};
use crate::etcd::checks::Quantity;
use crate::etcd::desired::default_resources;
use crate::etcd::{Minor, OwnedStatus, Recommendation, Release};
use crate::member::{TlsFiles, Usage, WaitReason, quorum};

/// What is known of an Etcd.
#[derive(Clone, Copy)]
struct Evidence<'a> {
    etcd: &'a Etcd,
    pods: &'a [Pod],
    inputs: &'a Inputs,
    target: &'a Target,
    /// The one that is being written.
    status: &'a OwnedStatus,
}

/// What to do, what shows the need, and the command.
type Found = Option<[String; 3]>;

/// A type of recommendation, and its check.
type Row = (&'static str, fn(Evidence<'_>) -> Found);

/// All types, the most urgent first.
const ALL: [Row; 14] = [
    ("QuorumLost", quorum_lost),
    ("NodeLost", node_lost),
    ("KnownDataFault", known_data_fault),
    ("UsersNotIsolated", users_not_isolated),
    ("CertificateExpires", certificate_expires),
    ("QuotaNearlyFull", quota_nearly_full),
    ("VotersOnOneNode", voters_on_one_node),
    ("EvenVoters", even_voters),
    ("NoBackup", no_backup),
    ("BackupNotVerified", backup_not_verified),
    ("Unprotected", unprotected),
    ("OldPassword", old_password),
    ("SlowDisk", slow_disk),
    ("Memory", memory),
];

/// The first releases of their minors without a known fault that damages data, each with that fault.
const FIXED: [(Release, &str); 2] = [
    (Release::new(3, 5, 26), "can bring removed members back, and lose promotions, in the update to 3.6"),
    (Release::new(3, 6, 12), "can record a learner as a voter when its URL changes"),
];

const OLD_PASSWORD: SignedDuration = SignedDuration::from_hours(365 * 24);

/// Lists the recommendations that an Etcd and its pods show by themselves.
pub(crate) fn recommendations(etcd: &Etcd, pods: &[Pod], now: Timestamp) -> Vec<Recommendation> {
    // Advice about nodes and usage needs the PVCs and the target, which only the controller has.
    let pods = pods.iter().map(|pod| Pod { node: None, usage: Usage::default(), ..pod.clone() }).collect();
    recommend(&Inputs { etcd: etcd.clone(), pods, now, ..Inputs::default() }, &Target::of(etcd), &etcd.status)
}

pub(in crate::controller) fn recommend(
    inputs: &Inputs,
    target: &Target,
    status: &OwnedStatus,
) -> Vec<Recommendation> {
    let etcd = &inputs.etcd;
    if etcd.is_terminating || etcd.spec.replicas == 0 {
        return Vec::new();
    }
    let of = Evidence { etcd, pods: &inputs.pods, inputs, target, status };
    let found = ALL.iter().filter_map(|(kind, check)| {
        let [action, evidence, command] = check(of)?.map(|text| crate::text::escaped(&text));
        Some(Recommendation { kind: (*kind).to_owned(), action, evidence, command })
    });
    found.collect()
}

impl Evidence<'_> {
    fn patch(self, spec: &Value) -> String {
        let patch = json!({"spec": spec}).to_string().replace('\'', r"'\''");
        format!("kubectl patch etcd {} -n {} --type=merge -p '{patch}'", self.etcd.name, self.etcd.namespace)
    }

    /// While it has members of a source, it may be in the middle of a migration, and the source decides.
    fn is_alone(self) -> bool {
        self.etcd.spec.source().is_none()
    }
}

/// Lists the pods whose node is lost, or that find no node for their volume, each with what shows that.
fn stranded(of: Evidence<'_>) -> impl Iterator<Item = (&Pod, String)> {
    let wanted =
        of.pods.iter().filter(move |pod| pod.ordinal < of.target.members && of.inputs.is_stranded(pod));
    wanted.map(move |pod| match of.inputs.lost_node(pod) {
        Some(node) => (pod, format!("the node {node} of {} doesn't answer", pod.name)),
        None => (pod, format!("no node takes {} with its volume", pod.name)),
    })
}

/// Says what shows that a member has lost its data or its node.
fn describe_loss(of: Evidence<'_>, member: &str) -> Option<String> {
    let ordinal = of.etcd.ordinal(member)?;
    let pod = of.pods.iter().find(|pod| pod.ordinal == ordinal)?;
    if pod.wait_reason() == Some(WaitReason::DataLost) {
        return Some(format!("{} has lost its data", pod.name));
    }
    if pod.has_failing_disk() {
        return Some(format!("the disk of {} fails", pod.name));
    }
    stranded(of).find(|(pod, _)| pod.ordinal == ordinal).map(|(_, why)| why)
}

fn quorum_lost(of: Evidence<'_>) -> Found {
    let lost: Vec<String> =
        of.status.members.iter().filter_map(|member| describe_loss(of, &member.name)).collect();
    let voters = of.status.members.len();
    let is_lost =
        voters > 0 && voters.saturating_sub(lost.len()) < quorum(voters) && !of.status.is_true("Ready");
    let which = format!("{} -n {}", of.etcd.name, of.etcd.namespace);
    let (action, command) = if lost.len() < voters {
        ("go on from a surviving member", format!("recover {which}"))
    } else if backup_store(of.etcd).is_ok() {
        ("restore a backup", format!("restore {which}"))
    } else {
        (
            "restore a snapshot or start empty, since there is no backup store",
            "explain docs/recover.md".to_owned(),
        )
    };
    (is_lost && of.status.other_voters.is_empty() && of.inputs.succession().is_none()).then(|| {
        [
            format!("if the lost members won't return, {action}"),
            lost.join("; "),
            format!("etcd-warden {command}"),
        ]
    })
}

fn node_lost(of: Evidence<'_>) -> Found {
    let (pod, evidence) = stranded(of).next().filter(|_| of.status.is_true("Ready"))?;
    let member = of.etcd.member(pod.ordinal);
    Some([
        format!("if its volume is lost with its node, replace {member}"),
        evidence,
        command_to_replace(of.etcd, &member),
    ])
}

fn oldest_release(of: Evidence<'_>) -> Option<Release> {
    of.pods.iter().filter_map(|pod| pod.report()?.etcd_version.as_ref()?.parse().ok()).min()
}

fn known_data_fault(of: Evidence<'_>) -> Found {
    let oldest = oldest_release(of)?;
    let (fixed, fault) =
        FIXED.iter().find(|(fixed, _)| oldest.minor <= fixed.minor).filter(|(fixed, _)| oldest < *fixed)?;
    Some(update_etcd(of, oldest, *fixed, fault))
}

fn users_not_isolated(of: Evidence<'_>) -> Found {
    let oldest = oldest_release(of).filter(|_| !of.etcd.desired().users().is_empty())?;
    let fault = "lets a declared user reach keys outside of its prefixes";
    Some(update_etcd(of, oldest, oldest.next_that_isolates_users()?, fault))
}

fn update_etcd(of: Evidence<'_>, oldest: Release, fixed: Release, fault: &str) -> [String; 3] {
    let image = of.etcd.spec.etcd.image.as_deref();
    let image = image.filter(|image| Minor::of_image(image).is_some() && !image.contains('@'));
    let image = image.map(|image| image.replace(&oldest.to_string(), &fixed.to_string()));
    let image = image.filter(|image| image.contains(&fixed.to_string()));
    let image = image.unwrap_or_else(|| format!("gcr.io/etcd-development/etcd:v{fixed}"));
    [
        format!("update etcd to {fixed} or newer"),
        format!("{oldest} {fault}"),
        of.patch(&json!({"etcd": {"image": image}})),
    ]
}

fn certificate_expires(of: Evidence<'_>) -> Found {
    let expiring = of.pods.iter().filter_map(|pod| Some((pod, pod.report()?.expiring.as_ref()?)));
    let (pod, first) = expiring.min_by_key(|(_, certificate)| &certificate.at)?;
    let evidence = format!("the one of {} is valid until {} ({})", pod.name, first.at, first.file);
    let config = &of.etcd.spec.etcd;
    let own = if first.file.contains("/peer/") {
        config.peer_url_tls.as_ref().map(|tls| &tls.secrets)
    } else {
        config.client_url_tls.as_ref()
    };
    let command = match own {
        Some(tls) => {
            // The mounted file, or its checked copy. The copies of a port share one directory.
            let is_of_client =
                first.file.starts_with(TlsFiles::CLIENT.client) || first.file.ends_with("/client/client.crt");
            let client = tls.client_tls_secret_ref.as_ref().filter(|_| is_of_client);
            let secret = &client.unwrap_or(&tls.server_tls_secret_ref).name;
            format!(
                "kubectl create secret generic {secret} --from-file=tls.crt --from-file=tls.key --dry-run=client -o json -n {0} | \
                 kubectl patch secret {secret} -n {0} --patch-file=/dev/stdin",
                of.etcd.namespace
            )
        }
        None => format!("etcd-warden status {} -n {}", of.etcd.name, of.etcd.namespace),
    };
    Some(["renew the certificates".to_owned(), evidence, command])
}

fn quota_nearly_full(of: Evidence<'_>) -> Found {
    let reported = of.pods.iter().filter_map(|pod| Some((pod.report()?.quota_used?, &pod.name)));
    let (used, pod) = reported.max_by_key(|(used, _)| *used)?;
    let bytes = |size: &str| Quantity::read(size)?.rounded_up();
    let (spec, quota) = (&of.etcd.spec, bytes(&of.target.quota.as_text())?.saturating_mul(2));
    let change = if spec.autoscaling.storage.is_some() {
        json!({"autoscaling": {"storage": {"maxQuota": quantity(quota)}}})
    } else {
        let capacity = bytes(&of.target.storage_capacity.as_text())?.max(quota.saturating_mul(2));
        json!({"etcd": {"quota": quantity(quota)}, "storageCapacity": quantity(capacity)})
    };
    let name = &of.etcd.name;
    Some([
        format!("raise spec.etcd.quota; or delete keys, compact, and run etcd-warden defragment {name}"),
        format!("the database of {pod} uses {used} % of its quota, and when it is full, etcd rejects writes"),
        of.patch(&change),
    ])
}

fn voters_on_one_node(of: Evidence<'_>) -> Found {
    let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for pod in of.pods.iter().filter(|pod| pod.ordinal < of.etcd.spec.replicas) {
        nodes.entry(pod.node.as_deref()?).or_default().push(&pod.name);
    }
    let voters = usize::try_from(of.etcd.spec.replicas).ok()? + of.status.other_voters.len();
    let (node, pods) = nodes.iter().find(|(_, pods)| voters > 2 && voters - pods.len() < quorum(voters))?;
    let constraint = json!({
        "topologyKey": "kubernetes.io/hostname", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app.kubernetes.io/part-of": of.etcd.name}},
    });
    let others = of.etcd.spec.scheduling_constraints.topology_spread_constraints.iter();
    let others =
        others.filter(|other| other.topology_key != "kubernetes.io/hostname").map(|other| json!(other));
    let all: Value = others.chain([constraint]).collect();
    Some([
        "spread the members over nodes, and give one whose volume is bound to its node a new volume"
            .to_owned(),
        format!("{} run on {node}, so a failure of that node would cost the quorum", pods.join(", ")),
        of.patch(&json!({"schedulingConstraints": {"topologySpreadConstraints": all}})),
    ])
}

fn even_voters(of: Evidence<'_>) -> Found {
    let voters = of.etcd.spec.replicas;
    (of.is_alone() && of.status.other_voters.is_empty() && voters.is_multiple_of(2)).then(|| {
        let evidence = format!("{voters} tolerate no more failures than {} do", voters - 1);
        ["have an odd number of voters".to_owned(), evidence, of.patch(&json!({"replicas": voters + 1}))]
    })
}

fn no_backup(of: Evidence<'_>) -> Found {
    (of.is_alone() && backup_store(of.etcd).is_err()).then(|| {
        let prefix = format!("{}/{}", of.etcd.namespace, of.etcd.name);
        let store = json!({"provider": "aws", "container": "BUCKET", "prefix": prefix, "secretRef": {"name": "SECRET"}});
        ["name a store in spec.backup.store".to_owned(), "there are no backups".to_owned(), of.patch(&json!({"backup": {"store": store}}))]
    })
}

fn backup_not_verified(of: Evidence<'_>) -> Found {
    let is_verified =
        of.etcd.spec.backup.verification_schedule.is_some() || of.status.is_true("BackupVerified");
    (backup_store(of.etcd).is_ok() && !is_verified).then(|| {
        let command = of.patch(&json!({"backup": {"verificationSchedule": "0 4 * * *"}}));
        ["verify the backups".to_owned(), "none was verified in the last eight days".to_owned(), command]
    })
}

/// Names the largest gap in the protection of the data.
fn unprotected(of: Evidence<'_>) -> Found {
    let (config, security) = (&of.etcd.spec.etcd, &of.etcd.spec.security);
    let has_tls = |own: bool| own || security.tls.is_some();
    let (action, evidence, change) = if security.peer_auto_tls || security.client_auto_tls {
        let change = json!({"tls": {}, "peerAutoTLS": null, "clientAutoTLS": null});
        ("replace automatic TLS by spec.security.tls", "it authenticates no one", change)
    } else if !has_tls(config.peer_url_tls.is_some()) || !has_tls(config.client_url_tls.is_some()) {
        let evidence = "without TLS, every pod that reaches the members can read and write all data";
        let change = json!({"tls": {}, "plainClients": !has_tls(config.client_url_tls.is_some())});
        ("set spec.security.tls", evidence, change)
    } else if security.plain_clients {
        let action = "remove spec.security.plainClients once all clients use TLS";
        (action, "clients can connect without it", json!({"plainClients": null}))
    } else if config.auth_secret_ref.is_none() && security.authentication.is_none() {
        let evidence = "each client certificate can also remove members";
        ("set spec.security.authentication", evidence, json!({"authentication": {}}))
    } else {
        return None;
    };
    of.is_alone().then(|| [action.to_owned(), evidence.to_owned(), of.patch(&json!({"security": change}))])
}

fn old_password(of: Evidence<'_>) -> Found {
    let changed: Timestamp = of.status.passwords_changed_at.as_ref()?.parse().ok()?;
    let place =
        wanted_root_password(of.etcd).filter(|_| of.inputs.now.duration_since(changed) > OLD_PASSWORD)?;
    let patch = if of.etcd.spec.etcd.auth_secret_ref.is_some() {
        json!({"stringData": {place.key: "PASSWORD"}})
    } else {
        json!({"data": {place.key: null}})
    };
    let command =
        format!("kubectl patch secret {} -n {} --type=merge -p '{patch}'", place.secret, of.etcd.namespace);
    Some(["change the password of root".to_owned(), format!("it is from {changed}"), command])
}

fn slow_disk(of: Evidence<'_>) -> Found {
    let slow = of.pods.iter().map(|pod| (pod.usage.slow_fsync_milliseconds, &pod.name));
    let (time, pod) = slow.max().filter(|(time, _)| *time > 0)?;
    Some([
        "move to a faster storage class".to_owned(),
        format!(
            "1 % of the writes to the WAL of {pod} take over {} ms, and etcd needs less than 10",
            time / 2
        ),
        of.patch(&json!({"storageClass": "CLASS", "replaceVolumes": true})),
    ])
}

fn memory(of: Evidence<'_>) -> Found {
    const STEP: u64 = 64 << 20;
    /// Less than this isn't worth a change.
    const WASTED: u64 = 1 << 30;
    let reported = of.pods.iter().map(|pod| (pod.usage.memory_bytes, &pod.name));
    let (used, pod) = reported.max().filter(|(used, _)| *used > 0)?;
    let resources = of.target.resources.clone().unwrap_or_else(default_resources);
    let cpu = resources.requests.as_ref().and_then(|requests| requests.get("cpu").cloned());
    let [request, limit] = [resources.requests, resources.limits]
        .map(|all| Quantity::read(&all?.get("memory")?.0)?.rounded_up());
    let is_scaled = of.status.autoscaling.as_ref().is_some_and(|scaled| scaled.memory.is_some())
        || of.pods.iter().any(|pod| pod.has_vertical_autoscaler);
    let (request, enough) =
        (request.or(limit).unwrap_or_default(), (used / 2).saturating_mul(3).div_ceil(STEP) * STEP);
    // A member that has just started, or hasn't got its data yet, shows nothing about what it needs.
    let is_settled =
        |pod: &Pod| pod.created.is_some_and(|created| of.inputs.now.duration_since(created).as_hours() >= 24);
    let (action, kind, present) = match limit {
        Some(limit) if used > limit / 5 * 4 => ("raise the memory limit", "limits", limit),
        _ if is_scaled => return None,
        _ if used > request => ("request more memory", "requests", request),
        _ if request / 4 > used && request - used > WASTED && of.pods.iter().all(is_settled) => {
            ("request less memory", "requests", request)
        }
        _ => return None,
    };
    let next = limit.filter(|_| kind == "requests").map_or(enough, |limit| enough.min(limit));
    let mut change = json!({kind: {"memory": quantity(next)}});
    if let (Some(requests), None) =
        (change.get_mut("requests").and_then(Value::as_object_mut), &of.target.resources)
    {
        requests.insert("cpu".to_owned(), json!(cpu));
    }
    let about = quantity(used.div_ceil(STEP / 4) * (STEP / 4));
    let evidence = format!("{pod} uses about {about} of {}", quantity(present));
    Some([action.to_owned(), evidence, of.patch(&json!({"etcd": {"resources": change}}))])
}
