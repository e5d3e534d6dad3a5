//! Creates keys and certificates.

use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SigningKey,
};

/// Common name that identifies a CA made by etcd-warden.
pub(super) const CA_NAME: &str = "etcd-warden local CA";

/// Common name that identifies a serving certificate made by etcd-warden.
pub(super) const SERVER_NAME: &str = "etcd-warden local server";

/// Common name that identifies a CA that etcd-warden stored in a Secret.
pub(super) const MANAGED_CA_NAME: &str = "etcd-warden webhook CA";

/// Certificates are valid from an hour before their creation, because the clients' clocks may be
/// behind.
pub(super) const BACKDATED: Duration = Duration::from_hours(1);

const DAY: Duration = Duration::from_hours(24);

/// The lifetime is long, because users who put the CA into a webhook configuration should not have
/// to do so again soon.
const CA_LIFE: Duration = DAY.saturating_mul(3650);

/// Clients reject serving certificates that are valid for much longer than a year.
const SERVER_LIFE: Duration = DAY.saturating_mul(365);

/// Generates a key for ECDSA on P-256, which every API server and similar client supports.
pub(super) fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// Creates the certificate of this machine's own CA, as PEM.
pub(super) fn local_ca(key: &KeyPair, now: SystemTime) -> Result<String, rcgen::Error> {
    ca_certificate(CA_NAME, key, now, CA_LIFE)
}

/// Creates the certificate of a CA, as PEM.
pub(super) fn ca_certificate(
    common_name: &str,
    key: &KeyPair,
    now: SystemTime,
    life: Duration,
) -> Result<String, rcgen::Error> {
    let mut params = certificate_params(common_name, Vec::new(), now, life)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params.self_signed(key)?.pem())
}

/// Creates a serving certificate for this machine's names and for `hosts`, signed by the local CA,
/// as PEM.
pub(super) fn local_server_certificate(
    hosts: &[String],
    key: &KeyPair,
    ca: &Issuer<'_, KeyPair>,
    now: SystemTime,
) -> Result<String, rcgen::Error> {
    let mut names = [&local_names(), hosts].concat();
    names.sort_unstable();
    names.dedup();
    serving_certificate(SERVER_NAME, names, key, ca, now, SERVER_LIFE)
}

/// Creates a serving certificate, as PEM.
pub(super) fn serving_certificate(
    common_name: &str,
    hosts: Vec<String>,
    key: &KeyPair,
    ca: &Issuer<'_, impl SigningKey>,
    now: SystemTime,
    life: Duration,
) -> Result<String, rcgen::Error> {
    let mut params = certificate_params(common_name, hosts, now, life)?;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    Ok(params.signed_by(key, ca)?.pem())
}

pub(super) fn certificate_params(
    common_name: &str,
    hosts: Vec<String>,
    now: SystemTime,
    life: Duration,
) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name.push(DnType::OrganizationName, "etcd-warden");
    if common_name.is_empty() {
        // rcgen has set a default common name.
        params.distinguished_name.remove(DnType::CommonName);
    } else {
        params.distinguished_name.push(DnType::CommonName, common_name);
    }

    params.not_before = (now - BACKDATED).into();
    params.not_after = (now + life).into();
    Ok(params)
}

fn local_names() -> Vec<String> {
    let mut names: Vec<String> = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).into();
    names.extend(host_name().filter(|host| !names.contains(host)));
    names
}

/// Returns this machine's name, if it is a DNS name: a certificate can't contain any other.
fn host_name() -> Option<String> {
    let name = rustix::system::uname().nodename().to_str().ok()?.to_owned();
    let is_dns = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'.';
    (!name.is_empty() && name.bytes().all(is_dns)).then_some(name)
}
