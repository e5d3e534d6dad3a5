//! Changes the client port over to the CA of another source of certificates. The members first
//! trust both CAs, and keep their certificates until the clients have had time to trust both CAs
//! too.

use jiff::Timestamp;
use serde_json::Value;

use crate::base::member::Config;
use crate::base::text::sha256;
use crate::controller::etcd::Etcd;
use crate::controller::observe::Observed;
use crate::controller::observe::condition::RawCondition;
use crate::controller::observe::secrets::Secrets;
use crate::controller::observe::security::{Changeover, ChangeoverStage};
use crate::controller::render::annotation;
use crate::controller::render::protection::{Overlap, Side, overlapping_cas};
use crate::controller::typed::metadata_of;
use crate::etcd::OwnedIssuerRef;
use crate::etcd::annotations::{CLIENT_CA_OVERLAP, overlap_seconds};
use crate::etcd::desired::{Certificates, Issuer, Port, SecretNames};

/// The default overlap. Many clients read their CAs only when they start.
const OVERLAP_SECONDS: u64 = 3600;

/// Moves the client port one step towards the wanted Secrets. Returns `None` if the port can use
/// those Secrets at once.
pub(super) fn advance(
    observed: &Observed,
    secrets: Secrets<'_>,
    config: &Config,
    side: &mut Side,
    wanted: &SecretNames,
    was_rolled_out: bool,
) -> Option<Changeover> {
    let inputs = &observed.inputs;
    let etcd = &inputs.etcd;
    if observed.record.is_none() || observed.is_hibernated() {
        return None;
    }

    let present = side.secrets()?.clone();
    let issuer = match etcd.desired().issuer(Port::Clients) {
        Some((Issuer::CertManager(issuer), _)) => Some(issuer),
        _ => None,
    };
    let live = inputs.certificates.get(&present.server);
    let has_former_issuer =
        issuer.is_some_and(|issuer| live.is_some_and(|live| !is_from_issuer(live, issuer)));
    let trust_each_other =
        || can_use(secrets, config, &present, wanted) && can_use(secrets, config, wanted, &present);
    let differs = has_former_issuer || (present != *wanted && !trust_each_other());

    let place = overlapping_cas(etcd);
    // The record stays during the last rollout, which drops the former CA.
    let overlap = if present.ca == place.secret { side.overlap.clone() } else { None };
    let needs_overlap =
        overlap.is_some() || (differs && can_use(secrets, config, &present, &present));
    if !needs_overlap {
        return None;
    }

    let cas = |names: &SecretNames| read_cas(secrets, names);
    // cert-manager overwrites Secrets, so the members' Certificates keep their issuer for now. The
    // applications' Certificate shows the new CA.
    let mut target = wanted.clone();
    if let Some(issuer) = issuer {
        target.ca = Issuer::CertManager(issuer)
            .secret(&etcd.name, etcd.desired().bindings().next()?.holder());
        if !inputs
            .certificates
            .get(&target.ca)
            .is_some_and(|live| is_from_issuer(live, issuer) && is_issued(live))
        {
            let trusted = format!("{}\n", cas(&present));
            return Some(Changeover {
                stage: ChangeoverStage::Trust,
                keeps_certificates: true,
                trusted,
            });
        }
    }

    let former = cas(&present);
    let new = cas(&target);
    let trusted =
        if former.contains(new) { format!("{former}\n") } else { format!("{former}\n{new}\n") };
    let both = SecretNames { ca: place.secret, ca_key: place.key, ..present.clone() };
    if cas(&both) != trusted.trim() {
        return Some(Changeover {
            stage: ChangeoverStage::Trust,
            keeps_certificates: true,
            trusted,
        });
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
        Some(_) if is_settled => Some(inputs.now.as_second()),
        _ => None,
    };

    let has_new_certificates = || {
        present == trusting(wanted, &both)
            && !has_former_issuer
            && can_use(secrets, config, wanted, &target)
    };
    let stage = match since.map(|since| end_of_overlap(etcd, since)) {
        // The former certificates have expired, or were deleted.
        _ if !can_use(secrets, config, &both, &both) => ChangeoverStage::Members,
        None => ChangeoverStage::Trust,
        Some(end) if inputs.now < end => ChangeoverStage::Clients(end),
        Some(_) if is_settled && has_new_certificates() => return None,
        Some(_) => ChangeoverStage::Members,
    };

    // If the change is reverted, all clients still trust the wanted certificates, and some clients
    // may trust no others.
    let keeps_certificates = stage != ChangeoverStage::Members && origin != hash;
    let next = if keeps_certificates { both } else { trusting(wanted, &both) };
    side.revision = secrets.revision_of_authorities(&next).unwrap_or_default();
    side.certificates = Some(Certificates::Secrets(next));
    side.overlap = Some(Overlap { origin, target: hash, since });
    Some(Changeover { stage, trusted, keeps_certificates })
}

/// Whether the client port works with the certificates in `pairs` and the CAs in `cas`.
fn can_use(secrets: Secrets<'_>, config: &Config, pairs: &SecretNames, cas: &SecretNames) -> bool {
    secrets.check(Port::Clients, &trusting(pairs, cas), config).is_ok()
}

fn read_cas<'a>(secrets: Secrets<'a>, names: &SecretNames) -> &'a str {
    secrets.find(&names.ca).map_or("", |secret| secret.text(&names.ca_key)).trim()
}

/// Combines the certificates in `pairs` with the CAs in `cas`.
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

/// Annotation of a Certificate with the requested issuer. A webhook may rewrite the issuer in the
/// Certificate's spec.
pub(super) const ISSUER: &str = "etcd-warden.dev/issuer";

/// Returns the value of the annotation [`ISSUER`].
pub(super) fn issuer_title(issuer: &OwnedIssuerRef) -> String {
    format!("{}/{}/{}", issuer.group, issuer.kind, issuer.name)
}

/// Whether a Certificate was requested from this issuer, or by a release that didn't record the
/// issuer.
pub(super) fn is_from_issuer(certificate: &Value, issuer: &OwnedIssuerRef) -> bool {
    annotation(certificate, ISSUER).is_none_or(|title| title == issuer_title(issuer))
}

/// Whether cert-manager has followed the present spec of a Certificate.
fn is_issued(certificate: &Value) -> bool {
    let generation = metadata_of(certificate).generation;
    RawCondition::find(certificate, "Ready")
        .is_some_and(|ready| ready.is_true() && ready.observed_generation == generation)
}
