//! Checks a changed TLS Secret before a running etcd uses it. etcd doesn't read the mounted files,
//! but copies in the pod's memory, behind a symlink. To *adopt* the mounted files is to replace the
//! copies with them.

use std::path::{Path, PathBuf};
use std::{fs, io};

use jiff::Timestamp;
use zeroize::Zeroizing;

use crate::base::pki::check::{CertificateFinding, KeyMaterial};

/// The paths of a TLS endpoint's files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paths {
    /// The CA certificates.
    pub ca: PathBuf,
    /// The server certificate.
    pub certificate: PathBuf,
    /// The server's private key.
    pub key: PathBuf,
    /// The client certificate.
    pub client_certificate: PathBuf,
    /// The client's private key.
    pub client_key: PathBuf,
}

impl Paths {
    /// Returns the paths of copies in one directory.
    pub(super) fn within(directory: &Path) -> Self {
        Self {
            ca: directory.join("ca.crt"),
            certificate: directory.join("tls.crt"),
            key: directory.join("tls.key"),
            client_certificate: directory.join("client.crt"),
            client_key: directory.join("client.key"),
        }
    }

    pub(super) fn all(&self) -> [&Path; 5] {
        [&self.ca, &self.certificate, &self.key, &self.client_certificate, &self.client_key]
    }
}

/// The content of the files of a TLS endpoint, in the order of [`Paths::all`].
#[derive(PartialEq, Eq)]
struct TlsContent([Zeroizing<Vec<u8>>; 5]);

/// What became of the mounted files.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Adoption {
    /// etcd uses the mounted files.
    Adopted,
    /// etcd uses the mounted files, in place of files that didn't work any more.
    Repaired,
    /// The mounted files are valid, but the running etcd doesn't trust their CA.
    OfAnotherCa,
    /// The mounted files are invalid, and etcd keeps the previous copies.
    Rejected(CertificateFinding),
}

impl TlsContent {
    fn read(paths: &Paths) -> io::Result<Self> {
        let [ca, certificate, key, client, client_key] =
            paths.all().map(|path| fs::read(path).map(Zeroizing::new));
        Ok(Self([ca?, certificate?, key?, client?, client_key?]))
    }

    fn authorities(&self) -> &[u8] {
        let [ca, ..] = &self.0;
        ca
    }

    fn check(
        &self,
        authorities: &[u8],
        hosts: &[String],
        now: Timestamp,
    ) -> Result<(), CertificateFinding> {
        let [_, certificate, key, client, client_key] = &self.0;
        KeyMaterial { certificate, key, authorities }.check_server(hosts, now)?;
        KeyMaterial { certificate: client, key: client_key, authorities }.check_client(now)
    }

    /// Writes the files to a new directory, atomically points `link` at that directory, and deletes
    /// the previous directory.
    fn write(&self, link: &Path) -> io::Result<()> {
        let directory = link.with_extension(fastrand::u64(..).to_string());
        let new_link = link.with_extension("new");
        fs::create_dir(&directory)?;
        for (path, content) in Paths::within(&directory).all().into_iter().zip(&self.0) {
            fs::write(path, content)?;
        }

        let previous_directory = fs::read_link(link);
        drop(fs::remove_file(&new_link));
        std::os::unix::fs::symlink(&directory, &new_link)?;
        fs::rename(&new_link, link)?;
        previous_directory.map_or(Ok(()), fs::remove_dir_all)
    }
}

/// Copies the mounted files to `link`, unless they would harm a member whose present files work.
/// `trusted` has the CAs that the running etcd has read.
pub(super) fn adopt(
    mounted: &Paths,
    link: &Path,
    trusted: Option<&[u8]>,
    hosts: &[String],
    now: Timestamp,
) -> io::Result<Adoption> {
    let new = TlsContent::read(mounted);
    let Ok(old) = TlsContent::read(&Paths::within(link)) else {
        // There are no readable copies yet, so there is nothing to protect.
        new?.write(link)?;
        return Ok(Adoption::Adopted);
    };
    let Ok(new) = new else { return Ok(Adoption::Rejected(CertificateFinding::NoCertificate)) };

    if new == old {
        return Ok(Adoption::Adopted);
    }
    // Copies that are invalid themselves, as after their expiry, are replaced without a check.
    if old.check(old.authorities(), hosts, now).is_err() {
        new.write(link)?;
        return Ok(Adoption::Repaired);
    }
    if let Err(finding) = new.check(new.authorities(), hosts, now) {
        return Ok(Adoption::Rejected(finding));
    }

    // etcd reads its CAs only at its start, so the new certificates must be valid for those too.
    let trusted = trusted.unwrap_or_else(|| old.authorities());
    if new.check(trusted, hosts, now).is_err() {
        return Ok(Adoption::OfAnotherCa);
    }

    new.write(link)?;
    Ok(Adoption::Adopted)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::base::pki::cluster::{CertSubject, ClusterCa};

    #[test]
    fn only_files_that_work_replace_files_that_work() {
        let (day, now) = (Duration::from_hours(24), Timestamp::now());
        let [ca, other] =
            [(); 2].map(|()| ClusterCa::create("CA", "", None, now, day * 9).unwrap());
        let root = tempfile::tempdir().unwrap();
        let (mounted, link) = (Paths::within(root.path()), root.path().join("peer"));
        let offer = |ca: &ClusterCa, host: &str, now| {
            let subject =
                CertSubject { common_name: "main".to_owned(), hosts: [host.to_owned()].into() };
            let (certificate, key) = ca.issue(&subject, now, day).unwrap();
            for (path, content) in mounted.all().into_iter().zip([
                &ca.certificate,
                &certificate,
                &key,
                &certificate,
                &key,
            ]) {
                fs::write(path, content).unwrap();
            }

            let checked = adopt(&mounted, &link, None, &["a".to_owned()], now).unwrap();
            (checked, fs::read_to_string(Paths::within(&link).certificate).unwrap() == certificate)
        };

        assert_eq!(offer(&ca, "a", now), (Adoption::Adopted, true));
        assert_eq!(
            offer(&ca, "b", now),
            (Adoption::Rejected(CertificateFinding::OtherNames("a".to_owned())), false)
        );
        assert_eq!(offer(&other, "a", now), (Adoption::OfAnotherCa, false));
        assert_eq!(offer(&ca, "a", now), (Adoption::Adopted, true));
        assert_eq!(offer(&other, "a", now + day * 2), (Adoption::Repaired, true));
    }
}
