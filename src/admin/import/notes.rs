//! What a person must prepare or know before the join, although the join isn't blocked.

use serde_json::Value;

use super::request::{ImportRequest, names_in_spec};
use super::survey::{SignOfLife, Silent, Survey};
use crate::base::member::comparison::Verdict;
use crate::base::text::size;
use crate::etcd::raw::{at, items_of};
use crate::etcd::{MemberUrl, Minor};
use crate::etcd_client::{DEFAULT_TXN_OPS, V2Keys};

/// Each function returns its note, or `None` if that doesn't apply. The most important is first.
const NOTES: &[fn(&PlannedJoin<'_>) -> Option<String>] = &[
    control_plane,
    no_replicas,
    unhealthy_members,
    silent_members,
    not_compared,
    little_room,
    v2_unchecked,
    v2_history,
    old_image,
    aliases,
    peer_secret,
    client_secrets,
    password_secret,
    root_certificate,
    network,
    compaction,
    transaction_limit,
    request_limit,
    guessed_quota,
];

struct PlannedJoin<'a> {
    survey: &'a Survey,
    /// What the user has asked for.
    request: &'a ImportRequest,
    manifest: &'a Value,
}

pub(super) fn notes(survey: &Survey, request: &ImportRequest, manifest: &Value) -> Vec<String> {
    NOTES.iter().filter_map(|note| note(&PlannedJoin { survey, request, manifest })).collect()
}

impl PlannedJoin<'_> {
    /// Returns the name of the Secret that a reference below `spec.etcd` names.
    fn secret(&self, path: &str) -> Option<&str> {
        at(self.manifest, &format!("spec.etcd.{path}.name")).as_str()
    }

    /// Returns the full name of the Service `peer` or `client`.
    fn service(&self, purpose: &str) -> String {
        format!(
            "{}-{purpose}.{}.svc",
            self.request.name,
            self.request.namespace.as_deref().unwrap_or("NAMESPACE")
        )
    }

    fn additional_hosts(&self) -> Vec<String> {
        let entries = items_of(at(self.manifest, "spec.etcd.additionalAdvertisePeerURLs"));
        let urls =
            entries.iter().flat_map(|entry| items_of(at(entry, "urls"))).filter_map(Value::as_str);
        urls.map(|url| MemberUrl::read(url).host()).collect()
    }

    /// Whether the source may serve the v2 API, which etcd 3.6 has removed.
    fn may_have_v2(&self) -> bool {
        self.survey.release().is_some_and(|oldest| oldest.minor < Minor::new(3, 6))
    }
}

/// Joins the items with commas. `None` if there are none.
fn comma_separated(items: impl Iterator<Item = String>) -> Option<String> {
    items.reduce(|all, item| format!("{all}, {item}"))
}

fn control_plane(join: &PlannedJoin<'_>) -> Option<String> {
    join.survey.has_kubernetes_keys.then(|| {
        "this etcd stores a Kubernetes control plane. Never move it into pods of that same \
         Kubernetes cluster: after an outage, neither could start. If Cluster API manages it, that \
         removes members which it doesn't know"
            .to_owned()
    })
}

fn no_replicas(join: &PlannedJoin<'_>) -> Option<String> {
    (at(join.manifest, "spec.replicas") == 0).then(|| "with 0 replicas, no member joins".to_owned())
}

fn unhealthy_members(join: &PlannedJoin<'_>) -> Option<String> {
    let unhealthy =
        join.survey.live().members.into_iter().filter(|member| member.unhealthy.is_some());
    Some(format!(
        "the join can continue without {}",
        comma_separated(unhealthy.map(|member| member.trouble()))?
    ))
}

fn silent_members(join: &PlannedJoin<'_>) -> Option<String> {
    let silent =
        join.survey.members.iter().filter_map(|member| {
            describe_silence(&member.name, join.survey.silent.get(&member.id)?)
        });

    let purpose = if join.survey.has_authentication {
        "with authentication, the new pods must reach the leader's client port, so"
    } else {
        "to check every member,"
    };
    Some(format!(
        "{}: {purpose} give a working URL of each in --endpoints",
        comma_separated(silent)?
    ))
}

/// Describes a member that doesn't answer at a client URL, unless the member is known to be down.
fn describe_silence(name: &str, silent: &Silent) -> Option<String> {
    let why = &silent.why;
    match silent.evidence {
        SignOfLife::Runs(_) => Some(format!("{name} answers only at its peer port ({why})")),
        SignOfLife::Unknown => {
            Some(format!("{name} can't be reached from here, and wasn't compared ({why})"))
        }
        SignOfLife::Down => None,
    }
}

fn not_compared(join: &PlannedJoin<'_>) -> Option<String> {
    let comparison = join
        .survey
        .comparison
        .as_ref()
        .filter(|comparison| comparison.verdict == Verdict::NoHash)?;
    Some(format!(
        "{}. --allow-pause accepts a pause; otherwise the new members try again",
        comparison.message
    ))
}

/// Warns of a file that takes more than half of the quota. A leader can't reuse the pages of the
/// database while sending a snapshot, and large values may not fit into the free ones.
fn little_room(join: &PlannedJoin<'_>) -> Option<String> {
    // A quota of 0 means that it couldn't be read.
    let known = join.survey.statuses.values().filter(|status| status.db_size_quota > 0);
    let Some(fullest) = known.min_by_key(|status| status.db_size_quota - status.db_size) else {
        return Some(
            "the source's quota can't be read, so watch its database's size while a new member \
             copies it"
                .to_owned(),
        );
    };

    let [file, in_use, quota] =
        [fullest.db_size, fullest.db_size_in_use, fullest.db_size_quota].map(i64::unsigned_abs);
    if file <= quota / 2 {
        return None;
    }

    let defragment = "run etcdctl defrag on one member at a time, which pauses that member";
    let raise = "raise --quota-backend-bytes to twice what is used";
    let is_defragmentation_useful = file.saturating_sub(in_use) > quota / 10;
    let remedy = if in_use <= quota / 2 {
        defragment.to_owned()
    } else if is_defragmentation_useful {
        format!("{defragment}, and {raise}")
    } else {
        raise.to_owned()
    };
    Some(format!(
        "the source's file takes {} of its quota of {}, with {} in use, and grows with the writes \
         while a new member copies it. That member withdraws if the quota would fill up. To avoid \
         that, first {remedy}",
        size(file),
        size(quota),
        size(in_use),
    ))
}

fn v2_unchecked(join: &PlannedJoin<'_>) -> Option<String> {
    (join.may_have_v2() && join.survey.v2_keys == V2Keys::Unknown).then(|| {
        "keys of the v2 API couldn't be checked, since the endpoints serve only gRPC. New members \
         don't serve such keys: check /v2/keys/ at the source's --listen-client-http-urls"
            .to_owned()
    })
}

fn v2_history(join: &PlannedJoin<'_>) -> Option<String> {
    let image = Minor::of_image(at(join.manifest, "spec.etcd.image").as_str()?)?;
    (join.may_have_v2() && image >= Minor::new(3, 6)).then(|| {
        format!(
            "etcd {image} can't join if the source ever had keys of the v2 API, even deleted ones: \
             if it had, use an image of 3.5"
        )
    })
}

fn old_image(join: &PlannedJoin<'_>) -> Option<String> {
    let image = Minor::of_image(at(join.manifest, "spec.etcd.image").as_str()?)?;
    (image < Minor::new(3, 5))
        .then(|| format!("etcd {image} isn't supported for new members: use an image of 3.5"))
}

fn aliases(join: &PlannedJoin<'_>) -> Option<String> {
    let named = join.survey.members.iter().zip(names_in_spec(join.survey, join.request));
    let renamed = named.filter(|(member, name)| member.name != *name);
    let pairs =
        comma_separated(renamed.map(|(member, name)| format!("{} as {name}", member.name)))?;
    Some(format!("the manifest lists {pairs}. In etcd, the names stay"))
}

fn peer_secret(join: &PlannedJoin<'_>) -> Option<String> {
    let secret = join.secret("peerUrlTls.serverTLSSecretRef")?;
    let replicas = at(join.manifest, "spec.replicas").as_u64()?.clamp(1, 99);
    let pods = (0..replicas)
        .map(|ordinal| format!("{}-{ordinal}.{}", join.request.name, join.service("peer")));
    let hosts = comma_separated(pods.chain(join.additional_hosts()))?;
    let auto_tls_hint = match join.request.peer_auto_tls {
        // No peer could be reached, so its kind of certificate is unknown.
        None => ". If the source has --peer-auto-tls, give that flag instead",
        Some(_) => "",
    };

    Some(format!(
        "create the Secret {secret} with the source's peer CA in ca.crt, and with tls.crt and \
         tls.key from that CA: for {hosts}, with serverAuth and clientAuth. etcd also checks the \
         caller's IP address: if the source can't resolve the pods' names, or sees the pods \
         through NAT, add the addresses that it sees{auto_tls_hint}"
    ))
}

fn client_secrets(join: &PlannedJoin<'_>) -> Option<String> {
    let server = join.secret("clientUrlTls.serverTLSSecretRef")?;
    let client = join.secret("clientUrlTls.clientTLSSecretRef")?;
    let json_clients = if join.survey.has_authentication {
        ". JSON clients such as Patroni need one without a common name, which you must issue"
    } else {
        ""
    };

    Some(format!(
        "create the Secret {server} with the source's CA in ca.crt, and with tls.crt and tls.key \
         for *.{}, {}-client and {}, with serverAuth and clientAuth; and the Secret {client} with \
         a client's tls.crt and tls.key. The new members demand a certificate of each \
         client{json_clients}",
        join.service("peer"),
        join.request.name,
        join.service("client")
    ))
}

fn password_secret(join: &PlannedJoin<'_>) -> Option<String> {
    Some(format!(
        "create the Secret {} with the password of root in the key password",
        join.secret("authSecretRef")?
    ))
}

fn root_certificate(join: &PlannedJoin<'_>) -> Option<String> {
    let client = join.secret("clientUrlTls.clientTLSSecretRef")?;
    join.survey.settings.is_root_passwordless.then(|| {
        format!(
            "root has no password, so the common name of the certificate in the Secret {client} \
             must be a user with the role root. Authentication stays enabled"
        )
    })
}

fn network(join: &PlannedJoin<'_>) -> Option<String> {
    let is_source_in_kubernetes = join
        .survey
        .members
        .iter()
        .all(|member| member.peer_urls.iter().any(|url| url.contains(".svc")));
    (!is_source_in_kubernetes && join.additional_hosts().is_empty()).then(|| {
        format!(
            "the source must resolve and reach *.{}, or the URLs that you add in \
             spec.etcd.additionalAdvertisePeerURLs",
            join.service("peer")
        )
    })
}

fn compaction(join: &PlannedJoin<'_>) -> Option<String> {
    if at(join.manifest, "spec.sharedConfig.autoCompactionRetention").is_null() {
        let note = "--patch leaves no spec.sharedConfig.autoCompactionRetention, so a new member \
                    that leads compacts the history of the whole cluster to 30 minutes";
        return Some(note.to_owned());
    }

    let history = &join.survey.settings.history;
    let is_patched = *at(join.manifest, "spec.sharedConfig") != history.shared_config();
    if is_patched { None } else { history.note() }
}

fn transaction_limit(join: &PlannedJoin<'_>) -> Option<String> {
    let Some(limit) = join.survey.settings.txn_ops else {
        return Some(format!(
            "the source's --max-txn-ops couldn't be found out: if it is above {DEFAULT_TXN_OPS}, \
             set max-txn-ops in spec.etcd.settings"
        ));
    };
    (limit > DEFAULT_TXN_OPS).then(|| {
        format!(
            "the source accepts transactions of at least {limit} operations: keep max-txn-ops in \
             spec.etcd.settings as high"
        )
    })
}

fn request_limit(join: &PlannedJoin<'_>) -> Option<String> {
    at(join.manifest, "spec.etcd.settings.max-request-bytes").is_null().then(|| {
        "new members accept requests of up to 1.5 MiB, unless you set max-request-bytes in \
         spec.etcd.settings"
            .to_owned()
    })
}

fn guessed_quota(join: &PlannedJoin<'_>) -> Option<String> {
    let is_in_patch =
        join.request.patch.as_ref().is_some_and(|patch| !at(patch, "spec.etcd.quota").is_null());
    let is_source_quota_known =
        join.survey.statuses.values().any(|status| status.db_size_quota > 0);
    (!is_in_patch && !is_source_quota_known).then(|| {
        "spec.etcd.quota is a guess, since the source shows none: compare it with its \
         --quota-backend-bytes"
            .to_owned()
    })
}
