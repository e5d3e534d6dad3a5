//! When time alone changes something about an Etcd's certificates.

use std::time::Duration;

use super::authorities::{CA_MINUTES_MIN, CERTIFICATE_MINUTES_MIN, lifetime};
use super::bundle::EXPIRY_MARGIN;
use crate::base::pki::cluster::milestones;
use crate::controller::observe::Inputs;

/// Returns the time until a certificate in the Etcd's Secrets becomes valid, is due, or expires.
/// Waking for a certificate that needs no renewal costs no request.
pub(crate) fn time_to_renewal(inputs: &Inputs) -> Option<Duration> {
    let mut lives = Vec::new();
    if let Some(tls) = &inputs.etcd.spec.security.tls {
        lives.push(lifetime(&tls.certificate_lifetime, CERTIFICATE_MINUTES_MIN));
        lives.push(lifetime(&tls.ca_lifetime, CA_MINUTES_MIN));
    }

    let values = inputs.secrets.iter().flatten().flat_map(|secret| secret.data.values());
    let now = inputs.now.as_second();
    let next = values
        .flat_map(|pem| milestones(pem, &lives, EXPIRY_MARGIN.as_secs()))
        .filter(|second| *second >= now)
        .min()?;
    Some(Duration::from_secs(next.abs_diff(now)))
}
