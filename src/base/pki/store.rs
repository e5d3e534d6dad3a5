//! Makes sure that a directory has a CA and a serving certificate for the admission server, each
//! with its key. Overwrites only certificates made by etcd-warden, if they have expired or lack a
//! host.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::SystemTime;

use rcgen::Issuer;

use super::files::{CertsError, Done, Files, unusable, write};
use super::found::ExistingFiles;
use super::issue;

/// Makes sure that `directory` contains a CA and a serving certificate that are valid at `now`.
/// Uses existing files again, and replaces only expired certificates made by etcd-warden.
pub fn ensure(directory: &Path, now: SystemTime) -> Result<(Files, Done), CertsError> {
    ensure_for_hosts(directory, &[], now)
}

/// Does what [`ensure`] does, and makes sure that the certificate is also valid for `hosts`. These
/// are DNS names in lower case, or IP addresses as Rust prints them.
pub(crate) fn ensure_for_hosts(
    directory: &Path,
    hosts: &[String],
    now: SystemTime,
) -> Result<(Files, Done), CertsError> {
    make_directory(directory)?;
    // Two servers that start at the same time must not create two CAs.
    let _lock = lock(directory)?;

    let files = Files::of(directory);
    let missing = files.all().into_iter().filter(|path| !exists(path)).collect::<Vec<_>>();
    let done = match missing.first() {
        None => ExistingFiles::read(&files)?.renew(&files, hosts, now)?,
        Some(_) if missing.len() == files.all().len() => create_files(&files, hosts, now)?,
        Some(path) => return Err(CertsError::Missing { path: (*path).to_owned() }),
    };
    Ok((files, done))
}

// A dangling symbolic link counts as an existing file, because the link must not be replaced.
fn exists(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok()
}

fn make_directory(directory: &Path) -> Result<(), CertsError> {
    if directory.is_dir() {
        return Ok(());
    }
    let made = DirBuilder::new().mode(0o700).recursive(true).create(directory);
    made.map_err(|cause| unusable("write", directory, cause))
}

fn lock(directory: &Path) -> Result<File, CertsError> {
    let lock = File::open(directory).and_then(|file| file.lock().map(|()| file));
    lock.map_err(|cause| unusable("read", directory, cause))
}

fn create_files(files: &Files, hosts: &[String], now: SystemTime) -> Result<Done, CertsError> {
    let ca_key = issue::generate_key()?;
    let key = issue::generate_key()?;
    let ca = issue::local_ca(&ca_key, now)?;
    let ca_key_pem = ca_key.serialize_pem();
    let key_pem = key.serialize_pem();

    let issuer = Issuer::from_ca_cert_pem(&ca, ca_key)?;
    let certificate = issue::local_server_certificate(hosts, &key, &issuer, now)?;

    write(&files.ca_key, &ca_key_pem, 0o600)?;
    write(&files.ca_certificate, &ca, 0o644)?;
    write(&files.key, &key_pem, 0o600)?;
    write(&files.certificate, &certificate, 0o644)?;
    Ok(Done::Made)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::time::Duration;

    use rustls_pki_types::CertificateDer;
    use rustls_pki_types::pem::PemObject;

    use super::*;
    use crate::base::pki::{is_valid_for, validity};

    const YEAR: Duration = Duration::from_hours(366 * 24);

    fn made() -> (tempfile::TempDir, Files) {
        let directory = tempfile::tempdir().unwrap();
        let (files, done) = ensure(directory.path(), SystemTime::now()).unwrap();
        assert_eq!(done, Done::Made);
        (directory, files)
    }

    fn contents(files: &Files) -> Vec<String> {
        files.all().iter().map(|path| fs::read_to_string(path).unwrap_or_default()).collect()
    }

    /// Checks that `spoil` leads to an error that names `file`, and that no file changes. Returns
    /// the error.
    fn rejects(file: &str, spoil: impl FnOnce(&Files)) -> String {
        let (directory, files) = made();
        spoil(&files);
        let before = contents(&files);
        let error = ensure(directory.path(), SystemTime::now()).unwrap_err().to_string();
        assert!(error.contains(&format!("/{file}")), "{error}");
        assert!(error.contains("--certs-dir") || error.contains("made again"), "{error}");
        assert_eq!(contents(&files), before);
        error
    }

    #[test]
    fn files_are_created_once_with_private_keys() {
        let (directory, files) = made();
        let before = contents(&files);
        assert_eq!(ensure(directory.path(), SystemTime::now()).unwrap().1, Done::Reused);
        assert_eq!(contents(&files), before);

        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&files.ca_key), mode(&files.key)), (0o600, 0o600));
        assert_eq!(
            fs::read_dir(directory.path()).unwrap().count(),
            4,
            "nothing else is left behind"
        );
    }

    #[test]
    fn created_directory_is_private() {
        let directory = tempfile::tempdir().unwrap();
        let certs = directory.path().join("deep").join("certs");
        ensure(&certs, SystemTime::now()).unwrap();
        assert_eq!(fs::metadata(&certs).unwrap().permissions().mode() & 0o777, 0o700);
    }

    #[test]
    fn validity_begins_an_hour_ago() {
        let (_directory, files) = made();
        for path in [&files.ca_certificate, &files.certificate] {
            let der = CertificateDer::from_pem_file(path).unwrap();
            let validity = validity(&der).unwrap();
            assert!(!validity.has_not_begun(SystemTime::now() - Duration::from_mins(59)));
            assert!(validity.has_not_begun(SystemTime::now() - Duration::from_mins(61)));
        }
    }

    #[test]
    fn expired_certificate_is_renewed_by_same_ca() {
        let (directory, files) = made();
        let before = contents(&files);
        let later = SystemTime::now() + YEAR;
        assert_eq!(ensure(directory.path(), later).unwrap().1, Done::RenewedCertificate);

        let after = contents(&files);
        assert_eq!((&before[0], &before[1], &before[3]), (&after[0], &after[1], &after[3]));
        assert_ne!(before[2], after[2]);
        assert_eq!(ensure(directory.path(), later).unwrap().1, Done::Reused);
    }

    #[test]
    fn hosts_are_added_by_same_ca_and_survive_renewal() {
        let (directory, files) = made();
        let before = contents(&files);
        let now = SystemTime::now();
        let hosts = ["192.0.2.10", "fd00::5", "host.example"];
        for host in hosts {
            assert!(!is_valid_for(contents(&files)[2].as_bytes(), host), "{host}");
            for done in [Done::AddedHosts, Done::Reused] {
                let ensured = ensure_for_hosts(directory.path(), &[host.to_owned()], now);
                assert_eq!(ensured.unwrap().1, done, "{host}");
            }
        }

        assert_eq!(ensure(directory.path(), now + YEAR).unwrap().1, Done::RenewedCertificate);
        let after = contents(&files);
        assert_eq!((&before[0], &before[1], &before[3]), (&after[0], &after[1], &after[3]));
        for host in hosts.into_iter().chain(["localhost", "127.0.0.1", "::1"]) {
            assert!(is_valid_for(after[2].as_bytes(), host), "{host}");
        }
    }

    #[test]
    fn expired_ca_is_renewed_with_same_key() {
        let (directory, _) = made();
        let later = SystemTime::now() + YEAR * 11;
        assert_eq!(ensure(directory.path(), later).unwrap().1, Done::RenewedCa);
        assert_eq!(ensure(directory.path(), later).unwrap().1, Done::Reused);
    }

    #[test]
    fn missing_file_is_named() {
        for file in ["ca.crt", "ca.key", "tls.crt", "tls.key"] {
            rejects(file, |files| fs::remove_file(files.ca_key.with_file_name(file)).unwrap());
        }
    }

    #[test]
    fn invalid_file_is_named() {
        for file in ["ca.crt", "ca.key", "tls.crt", "tls.key"] {
            rejects(file, |files| fs::write(files.ca_key.with_file_name(file), "mine").unwrap());
        }
    }

    #[test]
    fn file_of_another_set_is_named() {
        for file in ["ca.key", "tls.crt", "tls.key"] {
            let (_other_directory, other) = made();
            rejects(file, |files| {
                let to = files.ca_key.with_file_name(file);
                fs::copy(other.ca_key.with_file_name(file), to).unwrap();
            });
        }

        let (_other_directory, other) = made();
        rejects("tls.crt", |files| {
            fs::copy(&other.certificate, &files.certificate).unwrap();
            fs::copy(&other.key, &files.key).unwrap();
        });
    }

    #[test]
    fn foreign_certificate_is_rejected() {
        let error = rejects("ca.crt", |files| {
            let foreign = rcgen::generate_simple_self_signed(["elsewhere".to_owned()]).unwrap();
            fs::write(&files.ca_certificate, foreign.cert.pem()).unwrap();
        });
        assert!(error.contains("was not made by etcd-warden"), "{error}");
    }

    #[test]
    fn directory_below_a_file_is_named() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = ensure(&file.path().join("certs"), SystemTime::now()).unwrap_err().to_string();
        assert!(error.contains(file.path().to_str().unwrap()), "{error}");
    }
}
