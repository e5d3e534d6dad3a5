//! Changes the client port over to the CA of another source of certificates, in the stages of
//! [`ChangeoverStage`]:
//!
//! 1. `Trust`: the members restart to trust both CAs, and keep their certificates.
//! 2. `Clients`: the clients have time to load both CAs, and their new certificates.
//! 3. `Members`: the members restart with their new certificates. Then the former CA is dropped.
//!
//! The time in which both CAs are trusted is the *overlap*.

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
use crate::controller::render::protection::{Overlap, Side, client_ca_bundle};
use crate::controller::typed::metadata_of;
use crate::etcd::OwnedIssuerRef;
use crate::etcd::annotations::{CLIENT_CA_OVERLAP, overlap_seconds};
use crate::etcd::desired::{Certificates, Issuer, Port, SecretNames};

/// The default overlap. Many clients read their CAs only when they start.
const OVERLAP_SECONDS: u64 = 3600;

/// Moves `side`, the settings of the client port, one step towards the wanted Secrets. Returns
/// `None` if the port can use those Secrets at once, or the changeover is complete.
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
    if observed.cluster_record.is_none() || observed.is_hibernated() {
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
    let changes_ca = has_former_issuer || (present != *wanted && !trust_each_other());

    let bundle = client_ca_bundle(etcd);
    // A stored overlap counts only while the port mounts the bundle with both CAs. It stays stored
    // during the last rollout, which drops the former CA.
    let overlap = if present.ca == bundle.secret { side.overlap.clone() } else { None };
    let present_works = || can_use(secrets, config, &present, &present);
    let needs_overlap = overlap.is_some() || (changes_ca && present_works());
    if !needs_overlap {
        return None;
    }

    let cas = |names: &SecretNames| read_cas(secrets, names);
    // cert-manager overwrites a Secret when its issuer changes, so the members' Certificates keep
    // their issuer for now. The new CA is read from the Secret of the first application instead.
    let mut with_new_ca = wanted.clone();
    if let Some(issuer) = issuer {
        with_new_ca.ca = Issuer::CertManager(issuer)
            .secret(&etcd.name, etcd.desired().bindings().next()?.holder());
        let application = inputs.certificates.get(&with_new_ca.ca);
        if !application.is_some_and(|live| is_from_issuer(live, issuer) && is_issued(live)) {
            let trusted = format!("{}\n", cas(&present));
            return Some(Changeover {
                stage: ChangeoverStage::Trust,
                keeps_certificates: true,
                trusted,
            });
        }
    }

    let former = cas(&present);
    let new = cas(&with_new_ca);
    let trusted =
        if former.contains(new) { format!("{former}\n") } else { format!("{former}\n{new}\n") };
    let with_both_cas = SecretNames { ca: bundle.secret, ca_key: bundle.key, ..present.clone() };
    // The port stays as it is until `change::secrets` has written `trusted` into the bundle.
    if cas(&with_both_cas) != trusted.trim() {
        return Some(Changeover {
            stage: ChangeoverStage::Trust,
            keeps_certificates: true,
            trusted,
        });
    }

    let new_hash = short_hash(new);
    let origin = match &overlap {
        Some(overlap) => overlap.origin.clone(),
        None => short_hash(former),
    };
    let members_trust_both = was_rolled_out
        && secrets.revision_of_authorities(&with_both_cas).as_ref() == Some(&side.revision);
    let recorded = overlap.filter(|overlap| overlap.target == new_hash);
    // The clients' time begins once all members trust both CAs, and again if the new CA changes.
    let since = match recorded {
        Some(Overlap { since: Some(since), .. }) => Some(since),
        Some(_) if members_trust_both => Some(inputs.now.as_second()),
        _ => None,
    };

    let has_new_certificates = || {
        present == trusting(wanted, &with_both_cas)
            && !has_former_issuer
            && can_use(secrets, config, wanted, &with_new_ca)
    };
    let stage = match since.map(|since| end_of_overlap(etcd, since)) {
        // The former certificates have expired, or were deleted.
        _ if !can_use(secrets, config, &with_both_cas, &with_both_cas) => ChangeoverStage::Members,
        None => ChangeoverStage::Trust,
        Some(end) if inputs.now < end => ChangeoverStage::Clients(end),
        Some(_) if members_trust_both && has_new_certificates() => return None,
        Some(_) => ChangeoverStage::Members,
    };

    // If the spec returns to the original CA, the members change their certificates at once: all
    // clients still trust that CA, and some clients may trust no other.
    let is_reverted = origin == new_hash;
    let keeps_certificates = stage != ChangeoverStage::Members && !is_reverted;
    let next = if keeps_certificates { with_both_cas } else { trusting(wanted, &with_both_cas) };
    side.revision = secrets.revision_of_authorities(&next).unwrap_or_default();
    side.certificates = Some(Certificates::Secrets(next));
    side.overlap = Some(Overlap { origin, target: new_hash, since });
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
