//! Advice about a cluster that works: what would harm it later.

use super::members::Votes;
use crate::controller::render::backup_store;
use crate::controller::{Etcd, Pod};

/// Lists what a person should do, one sentence each.
pub(super) fn advice(etcd: &Etcd, pods: &[Pod], votes: Option<Votes>) -> Vec<String> {
    if etcd.is_terminating {
        return Vec::new();
    }
    let reports = || pods.iter().filter_map(|pod| Some((pod, pod.report()?)));
    let expiring = reports().filter_map(|(pod, report)| Some((pod, report.expiring.as_ref()?)));
    let expiring = expiring.min_by(|(_, one), (_, other)| one.at.cmp(&other.at)).map(|(pod, certificate)| {
        format!(
            "renew the certificates: the one of {} expires at {} ({}), and two thirds of its time are over",
            pod.name, certificate.at, certificate.file
        )
    });
    let fullest =
        reports().filter_map(|(pod, report)| Some((report.quota_used?, pod))).max_by_key(|(used, _)| *used);
    let full = fullest.map(|(used, pod)| {
        format!(
            "raise spec.etcd.quota; or delete keys, compact, and run etcd-warden defragment {}: the database of {} uses {used} % of \
             its quota, and when it is full, etcd rejects writes",
            etcd.name, pod.name
        )
    });
    // While there are members of a source, it may be in the middle of a migration, and the source may have backups.
    let is_alone = etcd.spec.source().is_none();
    let even = votes.filter(|votes| votes.voters > 0 && votes.voters % 2 == 0 && is_alone).map(|votes| {
        format!(
            "have an odd number of voters: {} tolerate no more failures than {} do",
            votes.voters,
            votes.voters - 1
        )
    });
    let unsaved = (is_alone && etcd.spec.replicas > 0 && backup_store(etcd).is_err())
        .then(|| "name a store in spec.backup.store: there are no backups".to_owned());
    [expiring, full, even, unsaved, unprotected(etcd)].into_iter().flatten().collect()
}

/// Names the largest gap in the protection of the data.
fn unprotected(etcd: &Etcd) -> Option<String> {
    let (config, security) = (&etcd.spec.etcd, &etcd.spec.security);
    let has_tls = |own: bool| own || security.tls.is_some();
    let advice = if security.peer_auto_tls || security.client_auto_tls {
        "replace automatic TLS by spec.security.tls: it authenticates no one"
    } else if !has_tls(config.peer_url_tls.is_some()) || !has_tls(config.client_url_tls.is_some()) {
        "set spec.security.tls: without TLS, every pod that reaches the members can read and write all data"
    } else if security.plain_clients {
        "remove spec.security.plainClients once all clients use TLS"
    } else if config.auth_secret_ref.is_none() && security.authentication.is_none() {
        "set spec.security.authentication: each client certificate can also remove members"
    } else {
        return None;
    };
    // The source decides until its members have left.
    (etcd.spec.source().is_none() && etcd.spec.replicas > 0).then(|| advice.to_owned())
}
