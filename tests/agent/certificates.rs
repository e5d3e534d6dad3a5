//! Certificates as in etcd-druid's Secrets, and the Secrets as mounted files.

use std::fs;
use std::path::{Path, PathBuf};

use etcd_warden::internal::member::TlsFiles;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    date_time_ymd,
};

use super::shop::Shop;

pub struct Authority {
    pub pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    pub fn new(name: &str) -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self { pem: params.self_signed(&key).unwrap().pem(), issuer: Issuer::new(params, key) }
    }

    /// Writes one certificate for all members, which is valid for servers and for clients.
    fn sign(&self, shop: &Shop, directory: &Path, is_expired: bool) {
        let hosts = (0..3).map(|ordinal| shop.config.host(ordinal)).chain(shop.source_hosts());
        // In tests, members connect from this address, whatever they listen on.
        let more = ["main-client.shop.svc", "127.0.0.1"].map(str::to_owned);
        self.issue(hosts.chain(more).collect(), directory, is_expired);
    }

    /// Writes a certificate for these hosts, which is valid for servers and for clients.
    pub fn issue(&self, hosts: Vec<String>, directory: &Path, is_expired: bool) {
        let mut params = CertificateParams::new(hosts).unwrap();
        if is_expired {
            params.not_after = date_time_ymd(2026, 1, 1);
        }

        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let key = KeyPair::generate().unwrap();
        fs::create_dir_all(directory).unwrap();
        fs::write(directory.join("tls.crt"), params.signed_by(&key, &self.issuer).unwrap().pem())
            .unwrap();
        fs::write(directory.join("tls.key"), key.serialize_pem()).unwrap();
    }
}

/// Writes the files of an endpoint's Secrets, as if they were mounted.
pub fn mount(shop: &Shop, files: &TlsFiles, trusted: &Authority, signs: &Authority) {
    fs::create_dir_all(within(shop, files.ca)).unwrap();
    fs::write(within(shop, files.ca).join("ca.crt"), &trusted.pem).unwrap();
    signs.sign(shop, &within(shop, files.server), false);
}

pub fn within(shop: &Shop, path: &str) -> PathBuf {
    shop.secrets().join(path.trim_start_matches("/var/etcd/ssl/"))
}

/// Replaces an endpoint's certificate by one that has expired, or by a valid one.
pub fn renew(shop: &Shop, files: &TlsFiles, signs: &Authority, is_expired: bool) {
    signs.sign(shop, &within(shop, files.server), is_expired);
}

/// Makes an endpoint trust several authorities.
pub fn trust(shop: &Shop, files: &TlsFiles, trusted: &[&Authority]) {
    let bundle: String = trusted.iter().map(|authority| authority.pem.as_str()).collect();
    fs::write(within(shop, files.ca).join("ca.crt"), bundle).unwrap();
}
