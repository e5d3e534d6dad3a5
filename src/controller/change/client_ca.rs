//! Another source of certificates gives the client port another CA. The members first trust both CAs, and keep their own
//! certificates until the clients have had time to do the same.

use jiff::Timestamp;
use serde_json::Value;

use crate::controller::etcd::Etcd;
use crate::controller::observe::Derived;
use crate::controller::observe::condition::Condition;
use crate::controller::observe::secrets::Secrets;
use crate::controller::observe::security::{Changeover, ChangeoverStage};
use crate::controller::render::annotation;
use crate::controller::render::protection::{Overlap, Side, overlapping_cas};
use crate::etcd::OwnedIssuerRef;
use crate::etcd::annotations::{CLIENT_CA_OVERLAP, overlap_seconds};
use crate::etcd::desired::{Certificates, Issuer, Port, SecretNames};
use crate::member::Config;
use crate::text::sha256;

/// The default overlap. Many clients read their CAs only when they start.
const OVERLAP_SECONDS: u64 = 3600;

/// Moves the client port one step towards valid Secrets. Returns `None` if it can have them at once.
pub(super) fn advance(
    observed: &Derived,
    secrets: Secrets<'_>,
    config: &Config,
    side: &mut Side,
    wanted: &SecretNames,
    was_rolled_out: bool,
) -> Option<Changeover> {
    let etcd = &observed.etcd;
    if observed.record.is_none() || observed.is_hibernated() {
        return None;
    }
    let present = side.secrets()?.clone();
    let works = |pairs: &SecretNames, cas: &SecretNames| {
        secrets.check(Port::Clients, &trusting(pairs, cas), config).is_ok()
    };
    let issuer = match etcd.desired().issuer(Port::Clients) {
        Some((Issuer::CertManager(issuer), _)) => Some(issuer),
        _ => None,
    };
    let live = observed.certificates.get(&present.server);
    let has_former_issuer = issuer.is_some_and(|issuer| live.is_some_and(|live| !is_of(live, issuer)));
    let trust_each_other = || works(&present, wanted) && works(wanted, &present);
    let differs = has_former_issuer || (present != *wanted && !trust_each_other());
    let place = overlapping_cas(etcd);
    // The record stays during the last rollout, which drops the former CA.
    let overlap = if present.ca == place.secret { side.overlap.clone() } else { None };
    let needs_overlap = overlap.is_some() || (differs && works(&present, &present));
    if !needs_overlap {
        return None;
    }

    let cas =
        |names: &SecretNames| secrets.find(&names.ca).map_or("", |secret| secret.text(&names.ca_key)).trim();
    // cert-manager overwrites Secrets, so the members' Certificates keep their issuer for now. That of applications shows the new CA.
    let mut target = wanted.clone();
    if let Some(issuer) = issuer {
        target.ca =
            Issuer::CertManager(issuer).secret(&etcd.name, etcd.desired().bindings().next()?.holder());
        if !observed.certificates.get(&target.ca).is_some_and(|live| is_of(live, issuer) && is_issued(live)) {
            let trusted = format!("{}\n", cas(&present));
            return Some(Changeover { stage: ChangeoverStage::Trust, keeps_certificates: true, trusted });
        }
    }
    let former = cas(&present);
    let new = cas(&target);
    let trusted = if former.contains(new) { format!("{former}\n") } else { format!("{former}\n{new}\n") };
    let both = SecretNames { ca: place.secret, ca_key: place.key, ..present.clone() };
    if cas(&both) != trusted.trim() {
        return Some(Changeover { stage: ChangeoverStage::Trust, keeps_certificates: true, trusted });
    }

    let hash = short_hash(new);
    let origin = match &overlap {
        Some(overlap) => overlap.origin.clone(),
        None => short_hash(former),
    };
    let is_settled =
        was_rolled_out && secrets.revision_of_authorities(&both).as_ref() == Some(&side.revision);
    let recorded = overlap.filter(|overlap| overlap.target == hash);
    let since = match recorded {
        Some(Overlap { since: Some(since), .. }) => Some(since),
        Some(_) if is_settled => Some(observed.now.as_second()),
        _ => None,
    };
    let has_new_certificates =
        || present == trusting(wanted, &both) && !has_former_issuer && works(wanted, &target);
    let stage = match since.map(|since| end_of_overlap(etcd, since)) {
        // The former certificates have expired, or were deleted.
        _ if !works(&both, &both) => ChangeoverStage::Members,
        None => ChangeoverStage::Trust,
        Some(end) if observed.now < end => ChangeoverStage::Clients(end),
        Some(_) if is_settled && has_new_certificates() => return None,
        Some(_) => ChangeoverStage::Members,
    };
    // If the change is taken back, all clients still trust the wanted certificates, and some may trust no others.
    let keeps_certificates = stage != ChangeoverStage::Members && origin != hash;
    let next = if keeps_certificates { both } else { trusting(wanted, &both) };
    side.revision = secrets.revision_of_authorities(&next).unwrap_or_default();
    side.certificates = Some(Certificates::Secrets(next));
    side.overlap = Some(Overlap { origin, target: hash, since });
    Some(Changeover { stage, trusted, keeps_certificates })
}

/// Combines the certificates of the one Secrets with the CAs of the others.
fn trusting(pairs: &SecretNames, cas: &SecretNames) -> SecretNames {
    SecretNames { ca: cas.ca.clone(), ca_key: cas.ca_key.clone(), ..pairs.clone() }
}

fn short_hash(cas: &str) -> String {
    format!("{:.16}", sha256(cas.as_bytes()))
}

fn end_of_overlap(etcd: &Etcd, since: i64) -> Timestamp {
    let seconds = etcd.annotations.get(CLIENT_CA_OVERLAP).and_then(|value| overlap_seconds(value));
    Timestamp::from_second(since.saturating_add_unsigned(seconds.unwrap_or(OVERLAP_SECONDS)))
        .unwrap_or_default()
}

/// Annotation of a Certificate with the issuer that was requested. A webhook may rewrite that in its spec.
pub(super) const ISSUER: &str = "etcd-warden.dev/issuer";

/// Returns the value of that annotation.
pub(super) fn issuer_title(issuer: &OwnedIssuerRef) -> String {
    format!("{}/{}/{}", issuer.group, issuer.kind, issuer.name)
}

/// Whether a Certificate was requested from this issuer, or by a release that didn't record it.
pub(super) fn is_of(certificate: &Value, issuer: &OwnedIssuerRef) -> bool {
    annotation(certificate, ISSUER).is_none_or(|title| title == issuer_title(issuer))
}

/// Whether cert-manager has followed the present spec of a Certificate.
fn is_issued(certificate: &Value) -> bool {
    let generation = certificate.pointer("/metadata/generation").and_then(Value::as_i64);
    Condition::find(certificate, "Ready")
        .is_some_and(|ready| ready.is_true() && ready.observed_generation == generation)
}
