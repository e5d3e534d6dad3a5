//! Keeps the *bundle*: a copy of the Secret that cert-manager has issued for peers.
//!
//! cert-manager replaces a certificate and its CA in one step, so peers with the new CA would
//! reject peers with the former one. So the peers mount the copy, which follows in three rollouts:
//! both CAs are trusted, the certificate changes, and the former CA is dropped.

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
    pub(super) fn bundle(&mut self, issued_name: &str) {
        let observed = self.observed;
        let name = OwnSecret::PeerBundle.name(&self.observed.inputs.etcd.name);
        let Some(issued) = self.secrets.find(issued_name) else { return };

        let copy = self.secrets.find(&name);
        // Before the first copy, members mount the issued Secret itself. If one of them has
        // rejected its new content, a copy of that content would cut restarted members off.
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

        // Without pods, no rollout is needed, and the copy follows at once.
        let copy = if observed.inputs.pods.is_empty() { issued } else { copy.unwrap_or(issued) };
        let issued_ca = issued.text(CA_KEY);
        let trusted_cas = copy.text(CA_KEY);
        let soon = observed.inputs.now.saturating_add(EXPIRY_MARGIN).unwrap_or(observed.inputs.now);
        let accepts = |authorities: &str, secret: &Secret| is_trusted_at(soon, authorities, secret);

        // A step waits for the last rollout. It also waits while the cluster has members of other
        // owners, which don't take part in these rollouts.
        let may_take_next_step = observed.security.is_rolled_out && !observed.security.is_shared;
        let is_issued_trusted = accepts(trusted_cas, issued);
        let (authorities, pair) = if accepts(issued_ca, copy) {
            // The copy's certificate is of the issued CA: after a mere renewal, or in step 3, which
            // drops the former CA.
            let keeps_former_ca = is_issued_trusted && !may_take_next_step;
            let authorities = if keeps_former_ca { trusted_cas } else { issued_ca };
            (authorities.to_owned(), issued)
        } else if (is_issued_trusted && may_take_next_step) || !accepts(trusted_cas, copy) {
            // Step 2, or the copy's certificate is about to fail anyway: change the certificate.
            // The CAs swap places, since a changed text of the CAs begins the next rollout.
            (join_cas(issued_ca, trusted_cas), issued)
        } else if is_issued_trusted || trusted_cas.contains(issued_ca.trim()) {
            // Step 1 is written. Wait until step 2 is possible.
            (trusted_cas.to_owned(), copy)
        } else {
            // Step 1: trust the issued CA too.
            (join_cas(trusted_cas, issued_ca), copy)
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
