//! cert-manager replaces a certificate and its CA in one step, which would split the peers. So the
//! peers mount a copy, which follows in three rollouts: both CAs are trusted, the certificate
//! changes, and the former CA is dropped.

use jiff::{SignedDuration, Timestamp};

use super::{SecretPlanner, data};
use crate::base::pki::check::KeyMaterial;
use crate::controller::observe::secrets::{CERTIFICATE, KEY};
use crate::controller::secret::Secret;
use crate::controller::way_out::Stall;
use crate::etcd::desired::{CA_KEY, OwnSecret};

/// A certificate that expires this soon is replaced in any case.
pub(super) const EXPIRY_MARGIN: SignedDuration = SignedDuration::from_mins(10);

impl SecretPlanner<'_> {
    /// Plans the copy of the Secret that cert-manager has issued for peers.
    pub(super) fn bundle(&mut self, issued: &str) {
        let observed = self.observed;
        let name = OwnSecret::PeerBundle.name(&self.observed.inputs.etcd.name);
        let Some(issued) = self.secrets.find(issued) else { return };

        let copy = self.secrets.find(&name);
        // Members that still mount the issued Secret may be split already.
        if copy.is_none()
            && let Some(hazard) = &observed.security.hazard
            && observed
                .inputs
                .pods
                .iter()
                .any(|pod| pod.security().is_some_and(|report| report.rejected.is_some()))
        {
            return self.errors.push(Stall::from_hazard(observed, hazard));
        }

        let copy = if observed.inputs.pods.is_empty() { issued } else { copy.unwrap_or(issued) };
        let new = issued.text(CA_KEY);
        let trusted = copy.text(CA_KEY);
        let soon = observed.inputs.now.saturating_add(EXPIRY_MARGIN).unwrap_or(observed.inputs.now);
        let accepts = |authorities: &str, secret: &Secret| is_trusted_at(soon, authorities, secret);

        // Members of others don't take part in these rollouts.
        let is_settled = observed.security.is_rolled_out && !observed.security.is_shared;
        let is_issued_trusted = accepts(trusted, issued);
        let (authorities, pair) = if accepts(new, copy) {
            let keeps_former_ca = is_issued_trusted && !is_settled;
            let authorities = if keeps_former_ca { trusted } else { new };
            (authorities.to_owned(), issued)
        } else if (is_issued_trusted && is_settled) || !accepts(trusted, copy) {
            // Another order of the CAs begins the next rollout.
            (join_cas(new, trusted), issued)
        } else if is_issued_trusted || trusted.contains(new.trim()) {
            (trusted.to_owned(), copy)
        } else {
            (join_cas(trusted, new), copy)
        };

        let values = data([
            (CA_KEY, &authorities),
            (CERTIFICATE, pair.text(CERTIFICATE)),
            (KEY, pair.text(KEY)),
        ]);
        self.put(&name, "kubernetes.io/tls", values);
    }
}

fn is_trusted_at(time: Timestamp, authorities: &str, secret: &Secret) -> bool {
    let certificate = secret.text(CERTIFICATE).as_bytes();
    let key = secret.text(KEY).as_bytes();
    KeyMaterial { certificate, key, authorities: authorities.as_bytes() }.check_client(time).is_ok()
}

/// Concatenates two bundles of CAs, without repeating the first bundle.
fn join_cas(first: &str, second: &str) -> String {
    format!("{}\n{}\n", first.trim(), second.replace(first.trim(), "").trim())
}
