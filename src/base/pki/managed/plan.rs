//! Decides the next step in rotating the webhook's CA. A new CA is first *next*, and only added to
//! the configurations' bundles. Then it is *current*, and signs. At last it is *previous*, and
//! stays trusted until it expires.

use std::time::SystemTime;

use super::authority::{Certificate, WebhookCa, renewal_time};
use super::secret::StoredCas;

/// What the leader observed.
#[derive(Clone, Copy, Debug)]
pub(super) struct CaObservation<'a> {
    /// What the Secret contains; empty if there is no Secret.
    pub(super) authorities: &'a StoredCas,
    /// Every CA that a webhook configuration trusts.
    pub(super) trusted: &'a [Certificate],
    /// Whether both configurations have contained the next CA for long enough that all API servers
    /// know it.
    pub(super) settled: bool,
    /// The time by the API server's clock.
    pub(super) now: SystemTime,
}

/// The next step of a rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RotationStep {
    /// Change nothing.
    Keep,
    /// Create a CA that signs at once. No valid CA is trusted yet, so the switch can break nothing.
    Begin,
    /// Create a CA that signs later, once the configurations trust the new CA. The given
    /// certificates become the previous CAs.
    Announce(Vec<Certificate>),
    /// Let the next CA sign from now on.
    Promote,
    /// Keep only these previous CAs: the others have expired, or aren't valid yet.
    Forget(Vec<Certificate>),
}

impl CaObservation<'_> {
    /// Returns the next step.
    pub(super) fn step(&self) -> RotationStep {
        let StoredCas { current, next, previous, .. } = self.authorities;
        let current = current.as_ref().filter(|authority| self.is_valid(&authority.certificate));
        let next = next.as_ref().filter(|authority| self.is_valid(&authority.certificate));
        match (current, next) {
            (None, None) => self.start_over(),
            (_, Some(_)) if self.settled => RotationStep::Promote,
            (Some(current), None) if self.is_due(current) => {
                RotationStep::Announce(self.only_valid(previous))
            }
            (Some(_), None) if self.only_valid(previous).len() < previous.len() => {
                RotationStep::Forget(self.only_valid(previous))
            }
            // The next CA hasn't settled yet, or the current CA needs nothing.
            (_, Some(_)) | (Some(_), None) => RotationStep::Keep,
        }
    }

    /// Returns the step if there is no valid CA. A certificate from any CA that the configurations
    /// trust may still be served, so these CAs stay trusted.
    fn start_over(&self) -> RotationStep {
        let mut trusted: Vec<Certificate> = Vec::new();
        for certificate in self
            .only_valid(self.trusted)
            .into_iter()
            .chain(self.only_valid(&self.authorities.previous))
        {
            if !trusted.contains(&certificate) {
                trusted.push(certificate);
            }
        }
        if trusted.is_empty() { RotationStep::Begin } else { RotationStep::Announce(trusted) }
    }

    fn is_due(&self, current: &WebhookCa) -> bool {
        self.now >= renewal_time(current.certificate.validity)
    }

    fn is_valid(&self, certificate: &Certificate) -> bool {
        let validity = certificate.validity;
        !validity.has_not_begun(self.now) && !validity.has_expired(self.now)
    }

    fn only_valid(&self, certificates: &[Certificate]) -> Vec<Certificate> {
        certificates.iter().filter(|certificate| self.is_valid(certificate)).cloned().collect()
    }
}

impl RotationStep {
    /// Returns the Secret's new content, or `None` if nothing changes. `make` creates a CA.
    pub(super) fn applied(
        self,
        authorities: &StoredCas,
        make: impl FnOnce() -> Result<WebhookCa, rcgen::Error>,
    ) -> Result<Option<StoredCas>, rcgen::Error> {
        let stored = authorities.clone();
        Ok(Some(match self {
            Self::Keep => return Ok(None),
            Self::Begin => StoredCas { current: Some(make()?), ..StoredCas::default() },
            Self::Announce(previous) => {
                // A CA in `previous` is only trusted from now on, and no longer signs.
                let current =
                    stored.current.filter(|current| !previous.contains(&current.certificate));
                StoredCas {
                    current,
                    next: Some(make()?),
                    previous,
                    unknown_keys: stored.unknown_keys,
                }
            }
            Self::Promote => {
                let mut previous = stored.previous;
                previous.extend(stored.current.map(|current| current.certificate));
                StoredCas {
                    current: stored.next,
                    next: None,
                    previous,
                    unknown_keys: stored.unknown_keys,
                }
            }
            Self::Forget(previous) => StoredCas { previous, ..stored },
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::base::pki::managed::authority::from_unix_seconds;

    const LIFE: Duration = Duration::from_mins(15);

    fn made(second: u64) -> WebhookCa {
        WebhookCa::make(from_unix_seconds(0) + Duration::from_secs(10_000 + second), LIFE).unwrap()
    }

    fn step(
        authorities: &StoredCas,
        trusted: &[Certificate],
        settled: bool,
        second: u64,
    ) -> RotationStep {
        let now = from_unix_seconds(0) + Duration::from_secs(10_000 + second);
        CaObservation { authorities, trusted, settled, now }.step()
    }

    fn only(current: &WebhookCa) -> StoredCas {
        StoredCas { current: Some(current.clone()), ..StoredCas::default() }
    }

    #[test]
    fn new_ca_signs_at_once_if_none_is_trusted() {
        let old = made(0).certificate;
        assert_eq!(step(&StoredCas::default(), &[], false, 0), RotationStep::Begin);
        assert_eq!(
            step(&StoredCas::default(), std::slice::from_ref(&old), false, 901),
            RotationStep::Begin
        );
        // Our own CA, expired.
        assert_eq!(step(&only(&made(0)), &[old], false, 901), RotationStep::Begin);
    }

    #[test]
    fn missing_secret_keeps_trusted_cas() {
        let old = made(0).certificate;
        let trusted = [old.clone(), old.clone()];
        assert_eq!(
            step(&StoredCas::default(), &trusted, false, 10),
            RotationStep::Announce(vec![old])
        );
    }

    #[test]
    fn next_ca_is_announced_at_two_thirds() {
        let authorities = only(&made(0));
        for (second, expected) in [
            (0, RotationStep::Keep),
            (599, RotationStep::Keep),
            (600, RotationStep::Announce(vec![])),
            (900, RotationStep::Announce(vec![])),
        ] {
            assert_eq!(step(&authorities, &[], false, second), expected, "{second}");
        }
    }

    #[test]
    fn ca_that_is_not_valid_yet_is_replaced() {
        let valid = made(0);
        let future = made(3601);
        let trusted = [future.certificate.clone(), valid.certificate.clone()];
        assert_eq!(step(&only(&future), &trusted[..1], false, 0), RotationStep::Begin);
        assert_eq!(step(&only(&future), &trusted[..1], false, 1), RotationStep::Keep);
        assert_eq!(
            step(&only(&future), &trusted, false, 0),
            RotationStep::Announce(vec![valid.certificate.clone()])
        );

        let announced = StoredCas { next: Some(future), ..only(&valid) };
        assert_eq!(step(&announced, &trusted, true, 0), RotationStep::Keep);
    }

    #[test]
    fn next_ca_is_promoted_once_settled() {
        let authorities = StoredCas { next: Some(made(600)), ..only(&made(0)) };
        assert_eq!(step(&authorities, &[], false, 610), RotationStep::Keep);
        assert_eq!(step(&authorities, &[], true, 610), RotationStep::Promote);
        // Even if the current CA has expired by then.
        assert_eq!(step(&authorities, &[], false, 1000), RotationStep::Keep);
    }

    #[test]
    fn expired_next_ca_is_replaced() {
        let authorities = StoredCas { next: Some(made(0)), ..only(&made(900)) };
        assert_eq!(step(&authorities, &[], false, 1000), RotationStep::Keep);
        let authorities = StoredCas { next: Some(made(0)), ..only(&made(600)) };
        assert_eq!(step(&authorities, &[], true, 1300), RotationStep::Announce(vec![]));
    }

    #[test]
    fn rotation_keeps_old_certificate_without_key() {
        let (first, second) = (made(0), made(600));
        let announced = RotationStep::Announce(vec![])
            .applied(&only(&first), || Ok(second.clone()))
            .unwrap()
            .unwrap();
        assert_eq!(
            (&announced.current, &announced.next),
            (&Some(first.clone()), &Some(second.clone()))
        );

        let promoted =
            RotationStep::Promote.applied(&announced, || panic!("makes one")).unwrap().unwrap();
        assert_eq!((&promoted.current, &promoted.next), (&Some(second), &None));
        assert_eq!(promoted.previous, std::slice::from_ref(&first.certificate));
        assert_eq!(step(&promoted, &[], false, 900), RotationStep::Keep);

        let RotationStep::Forget(left) = step(&promoted, &[], false, 901) else {
            panic!("keeps an expired CA")
        };
        let forgotten =
            RotationStep::Forget(left).applied(&promoted, || panic!("makes one")).unwrap().unwrap();
        assert_eq!(forgotten.previous, []);
        assert_eq!(RotationStep::Keep.applied(&forgotten, || panic!("makes one")).unwrap(), None);
    }
}
