//! The CA of an etcd cluster's peers or clients, and the certificates that the CA issues.
//!
//! When a CA is rotated, the former CA cross-signs the new CA. That cross-signed certificate is
//! called a *link*, and is part of each issued chain. So a client that trusts only the former CA
//! accepts the new certificates, and members and clients can be updated in any order.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use rcgen::{BasicConstraints, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;
use zeroize::Zeroizing;

use super::check::KeyMaterial;
use super::issue::{self, BACKDATED};
use super::proofs::prove_once;
use super::{inspect, issuer, names, validity};
use crate::base::text::sha256;

/// Maximum number of former CAs that are linked to the present CA.
const LINKS_MAX: usize = 3;

/// A CA, in PEM.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ClusterCa {
    pub(crate) certificate: String,
    pub(crate) key: Zeroizing<String>,
    /// The certificates by which each former CA has cross-signed the next CA, the newest first.
    pub(crate) links: String,
    /// The former CAs that are still trusted.
    pub(crate) former: String,
}

/// What a certificate is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CertSubject {
    /// etcd uses the common name as the user name.
    pub(crate) common_name: String,
    /// Host names and addresses. Without any, the certificate is only for a client.
    pub(crate) hosts: BTreeSet<String>,
}

impl ClusterCa {
    /// Creates a CA whose bundle also has the CAs in the PEM text `former`. A predecessor that
    /// hasn't expired cross-signs the new CA.
    pub(crate) fn create(
        title: &str,
        former: &str,
        predecessor: Option<&Self>,
        now: Timestamp,
        life: Duration,
    ) -> Result<Self, rcgen::Error> {
        let key = Zeroizing::new(issue::generate_key()?);
        // A verifier finds an issuer by its name, so each CA's name ends in a hash of its key.
        let name = format!("{title} {:.8}", sha256(key.public_key_raw()));
        let mut params = issue::certificate_params(&name, Vec::new(), now.into(), life)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];

        let certificate = params.self_signed(&*key)?.pem();
        let mut links = String::new();
        if let Some(predecessor) =
            predecessor.filter(|predecessor| !predecessor.remaining_life(now).is_zero())
        {
            // The link has the new CA's name and key, and expires with the predecessor.
            params.not_after = (SystemTime::from(now) + predecessor.remaining_life(now)).into();
            params.use_authority_key_identifier_extension = true;
            links = predecessor.sign(&params, &key)?;
            links.extend(unexpired(&predecessor.links, now).take(LINKS_MAX - 1));
        }

        Ok(Self {
            certificate,
            key: key.serialize_pem().into(),
            links,
            former: unexpired(former, now).collect(),
        })
    }

    /// Whether the CA's key matches the CA's certificate.
    pub(crate) fn is_usable(&self) -> bool {
        prove_once(&[b"key of a CA", self.certificate.as_bytes(), self.key.as_bytes()], || {
            let Ok(key) = KeyPair::from_pem(&self.key).map(Zeroizing::new) else { return false };
            parse_pem(&self.certificate).is_some_and(|der| inspect::has_key(&der, &key))
        })
    }

    /// Returns the CA bundle: this CA and the former CAs.
    pub(crate) fn bundle(&self) -> String {
        format!("{}{}", self.certificate, self.former)
    }

    /// Returns the CA without expired links and expired former CAs.
    pub(crate) fn pruned(&self, now: Timestamp) -> Self {
        Self {
            links: unexpired(&self.links, now).collect(),
            former: unexpired(&self.former, now).collect(),
            ..self.clone()
        }
    }

    /// Whether the CA was created at `time` or later. A CA that isn't valid yet doesn't count: a
    /// clock that was ahead has dated it.
    pub(crate) fn is_newer_than(&self, time: Timestamp, now: Timestamp) -> bool {
        self.future_start(now).is_none()
            && read_period(&self.certificate)
                .is_some_and(|(created, _)| created >= time.as_second())
    }

    /// Returns when the CA becomes valid, if it isn't valid yet. Until then, etcd rejects its
    /// certificates, although rustls accepts them.
    pub(crate) fn future_start(&self, now: Timestamp) -> Option<Timestamp> {
        let start = validity(&parse_pem(&self.certificate)?)?.not_before;
        Timestamp::from_second(start).ok().filter(|start| *start > now)
    }

    /// Whether the CA needs a successor: after two thirds of the actual or the wanted lifetime,
    /// whichever is shorter.
    pub(crate) fn is_due(&self, now: Timestamp, life: Duration) -> bool {
        age_and_life(&self.certificate, now, life).is_none_or(|(age, life)| 3 * age >= 2 * life)
    }

    /// Whether a certificate names this CA as the issuer.
    pub(crate) fn has_signed(&self, certificate: &str) -> bool {
        // The CA is self-signed, so its issuer is its own name.
        issuer(self.certificate.as_bytes()) == issuer(certificate.as_bytes())
    }

    /// Returns a new certificate chain and the private key. The certificate expires no later than
    /// this CA.
    pub(crate) fn issue(
        &self,
        subject: &CertSubject,
        now: Timestamp,
        life: Duration,
    ) -> Result<(String, Zeroizing<String>), rcgen::Error> {
        let key = Zeroizing::new(issue::generate_key()?);
        let hosts = subject.hosts.iter().cloned().collect();
        let mut params = issue::certificate_params(
            &subject.common_name,
            hosts,
            now.into(),
            life.min(self.remaining_life(now)),
        )?;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];

        // etcd also connects with a serving certificate: to the peers, and to itself for the JSON
        // gateway.
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if !subject.hosts.is_empty() {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        Ok((self.sign(&params, &key)? + &self.links, key.serialize_pem().into()))
    }

    fn sign(
        &self,
        params: &rcgen::CertificateParams,
        key: &KeyPair,
    ) -> Result<String, rcgen::Error> {
        let own = Zeroizing::new(KeyPair::from_pem(&self.key)?);
        Ok(params.signed_by(key, &Issuer::from_ca_cert_pem(&self.certificate, &*own)?)?.pem())
    }

    fn remaining_life(&self, now: Timestamp) -> Duration {
        let seconds = read_period(&self.certificate).map_or(0, |(_, end)| end - now.as_second());
        Duration::from_secs(u64::try_from(seconds).unwrap_or_default())
    }
}

impl CertSubject {
    /// Whether an existing certificate can stay: it has exactly this subject's names, passes the
    /// check for clients, and is in the first half of both its actual lifetime and the wanted
    /// `life`.
    pub(crate) fn is_served_by(
        &self,
        pair: KeyMaterial<'_>,
        now: Timestamp,
        life: Duration,
    ) -> bool {
        let certificate = String::from_utf8_lossy(pair.certificate);
        let found: BTreeSet<String> =
            parse_pem(&certificate).map_or_default(|der| names(&der)).into_iter().collect();
        let wanted: BTreeSet<String> = self
            .hosts
            .iter()
            .chain([&self.common_name])
            .filter(|name| !name.is_empty())
            .cloned()
            .collect();

        found == wanted
            && age_and_life(&certificate, now, life).is_some_and(|(age, life)| 2 * age < life)
            && pair.check_client(now).is_ok()
    }
}

/// Lists the times at which a certificate of a bundle may need attention, in seconds since 1970:
/// when it becomes valid, is due for renewal under one of the wanted lifetimes in `lives`, has only
/// `margin_seconds` left, or expires.
pub(crate) fn milestones(bundle: &[u8], lives: &[Duration], margin_seconds: i64) -> Vec<i64> {
    let mut all = Vec::new();
    for valid in CertificateDer::pem_slice_iter(bundle)
        .map_while(Result::ok)
        .filter_map(|der| validity(&der))
    {
        all.extend([valid.not_before, valid.not_after - margin_seconds, valid.not_after]);
        let created = valid.not_before.saturating_add_unsigned(BACKDATED.as_secs());
        for wanted in lives.iter().filter_map(|life| i64::try_from(life.as_secs()).ok()) {
            let life = wanted.min(valid.not_after - created);
            let leaf_due = life / 2;
            let ca_due = 2 * life / 3;
            // A due CA waits for a maintenance window, for at most a sixth of the wanted lifetime.
            let ca_overdue = ca_due + wanted / 6 + 1;
            all.extend([leaf_due, ca_due, ca_overdue].map(|age| created + age));
        }
    }

    all
}

fn parse_pem(pem: &str) -> Option<CertificateDer<'static>> {
    CertificateDer::from_pem_slice(pem.as_bytes()).ok()
}

/// Returns the creation and the expiry of a certificate, in seconds since 1970.
fn read_period(pem: &str) -> Option<(i64, i64)> {
    let valid = validity(&parse_pem(pem)?)?;
    Some((valid.not_before.saturating_add_unsigned(BACKDATED.as_secs()), valid.not_after))
}

/// Returns the age of a certificate, and the shorter of the actual and the wanted lifetime, in
/// seconds.
fn age_and_life(pem: &str, now: Timestamp, life: Duration) -> Option<(i64, i64)> {
    let (created, end) = read_period(pem)?;
    Some((now.as_second() - created, (end - created).min(i64::try_from(life.as_secs()).ok()?)))
}

/// Lists the certificates of a bundle that haven't expired.
fn unexpired(bundle: &str, now: Timestamp) -> impl Iterator<Item = &str> {
    let all = bundle.split_inclusive("-----END CERTIFICATE-----\n");
    all.filter(move |pem| read_period(pem).is_some_and(|(_, end)| end >= now.as_second()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::pki::check::CertificateFinding;

    const DAY: Duration = Duration::from_hours(24);

    fn day(number: u32) -> Timestamp {
        "2027-01-01T00:00:00Z".parse::<Timestamp>().unwrap() + DAY * number
    }

    fn subject(hosts: &[&str]) -> CertSubject {
        CertSubject {
            common_name: "main".to_owned(),
            hosts: hosts.iter().map(|host| (*host).to_owned()).collect(),
        }
    }

    fn pair<'a>(
        (certificate, key): &'a (String, Zeroizing<String>),
        authorities: &'a str,
    ) -> KeyMaterial<'a> {
        KeyMaterial {
            certificate: certificate.as_bytes(),
            key: key.as_bytes(),
            authorities: authorities.as_bytes(),
        }
    }

    #[test]
    fn former_cas_accept_certificates_of_their_successors() {
        let first = ClusterCa::create("CA", "", None, day(0), DAY * 30).unwrap();
        let second =
            ClusterCa::create("CA", &first.bundle(), Some(&first), day(20), DAY * 30).unwrap();
        let third =
            ClusterCa::create("CA", &second.bundle(), Some(&second), day(21), DAY * 30).unwrap();
        let issued = third.issue(&subject(&["a"]), day(21), DAY * 20).unwrap();
        let check = |ca: &ClusterCa, now| {
            pair(&issued, &ca.certificate).check_server(&["a".to_owned()], day(now))
        };
        assert_eq!([&first, &second, &third].map(|ca| check(ca, 22)), [Ok(()), Ok(()), Ok(())]);
        assert_eq!(
            [&first, &second, &third].map(|ca| check(ca, 31)),
            [Err(CertificateFinding::Untrusted), Ok(()), Ok(())]
        );
        assert_eq!(third.pruned(day(31)).former, second.certificate);
        assert!(third.has_signed(&issued.0));
        assert!(!second.has_signed(&issued.0));
    }

    #[test]
    fn ca_from_the_future_is_no_result_of_a_rotation() {
        let ca = ClusterCa::create("CA", "", None, day(2), DAY * 30).unwrap();
        assert_eq!(ca.future_start(day(1)), Some(day(2) - BACKDATED));
        assert!(!ca.is_newer_than(day(0), day(1)));
        assert!(ca.is_newer_than(day(0), day(2)));
    }

    #[test]
    fn each_finding_about_a_certificate_is_named() {
        let [ca, other] =
            [(); 2].map(|()| ClusterCa::create("CA", "", None, day(1), DAY * 30).unwrap());
        let [server, client] =
            [&["a"][..], &[]].map(|hosts| ca.issue(&subject(hosts), day(1), DAY * 9).unwrap());
        let good = pair(&server, &ca.certificate);
        for (pair, host, now, finding) in [
            (good, "a", 11, CertificateFinding::Expired(day(10))),
            (good, "a", 0, CertificateFinding::TooEarly(day(1) - BACKDATED)),
            (good, "b", 2, CertificateFinding::OtherNames("b".to_owned())),
            (
                KeyMaterial { key: client.1.as_bytes(), ..good },
                "a",
                2,
                CertificateFinding::OtherKey,
            ),
            (KeyMaterial { key: b"", ..good }, "a", 2, CertificateFinding::NoKey),
            (
                KeyMaterial { certificate: b"text", ..good },
                "a",
                2,
                CertificateFinding::NoCertificate,
            ),
            (pair(&server, &other.certificate), "a", 2, CertificateFinding::Untrusted),
            (pair(&client, &ca.certificate), "a", 2, CertificateFinding::OtherUsage("serverAuth")),
        ] {
            assert_eq!(pair.check_server(&[host.to_owned()], day(now)), Err(finding));
        }
    }
}
