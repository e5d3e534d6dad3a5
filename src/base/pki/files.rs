//! Reads and writes the four files in `--certs-dir`: the admission server's certificate and a local
//! CA, each with its key.

use std::fs::Permissions;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::base::text::file::FileText;

/// Paths of the four files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// The CA's certificate, which clients trust.
    pub ca_certificate: PathBuf,
    /// The CA's key.
    pub ca_key: PathBuf,
    /// The serving certificate.
    pub certificate: PathBuf,
    /// The serving certificate's key.
    pub key: PathBuf,
}

/// What [`ensure`](super::ensure) did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Done {
    /// The existing files are valid.
    Reused,
    /// All files were created.
    Made,
    /// The serving certificate had expired, and was renewed by the same CA.
    RenewedCertificate,
    /// The serving certificate lacked a host, and was issued again by the same CA.
    AddedHosts,
    /// The CA had expired. The CA certificate and the serving certificate were renewed with the
    /// same keys.
    RenewedCa,
}

/// Why there are no certificates to serve with. Every message explains the fix.
#[derive(Debug, thiserror::Error)]
pub enum CertsError {
    /// A file or the directory can't be read, written or created.
    #[error("can't {action} {path}: {cause}: fix its permissions, or give another directory with \
             --certs-dir", path = .path.display())]
    Unusable {
        /// `read` or `write`.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        cause: io::Error,
    },
    /// This file is missing, but others of the four exist.
    #[error("{path} is missing, the others of its set are there: put it back, or move ca.crt, \
             ca.key, tls.crt and tls.key away to have all four made again", path = .path.display())]
    Missing {
        /// The file.
        path: PathBuf,
    },
    /// The file doesn't belong to a set that etcd-warden made.
    #[error("{path} {message}: it is left as it is; serve it with --tls-cert and --tls-key, give \
             another directory with --certs-dir, or move ca.crt, ca.key, tls.crt and tls.key away \
             to have all four made again", path = .path.display())]
    Foreign {
        /// The file.
        path: PathBuf,
        /// What is wrong with the file.
        message: &'static str,
    },
    /// A key or certificate could not be created.
    #[error("can't make a certificate: {0}")]
    Issue(#[from] rcgen::Error),
}

impl Files {
    /// Returns the paths of the files in `directory`.
    pub(crate) fn of(directory: &Path) -> Self {
        let file = |name| directory.join(name);
        Self {
            ca_certificate: file("ca.crt"),
            ca_key: file("ca.key"),
            certificate: file("tls.crt"),
            key: file("tls.key"),
        }
    }

    pub(super) fn all(&self) -> [&Path; 4] {
        [&self.ca_certificate, &self.ca_key, &self.certificate, &self.key]
    }
}

pub(super) fn read(path: &Path) -> Result<String, CertsError> {
    FileText::read(path).and_then(FileText::exact).map_err(|cause| unusable("read", path, cause))
}

/// Writes a new file next to `path`, with the given mode from the first byte on, and renames the
/// complete file to `path`.
pub(super) fn write(path: &Path, content: &str, mode: u32) -> Result<(), CertsError> {
    let directory = path.parent().unwrap_or_else(|| Path::new("."));
    let new =
        tempfile::Builder::new().permissions(Permissions::from_mode(mode)).tempfile_in(directory);
    // Only the kind of this error is kept, since its text would name the temporary file.
    let written = new.map_err(|error| error.kind().into()).and_then(|new| {
        new.as_file().write_all(content.as_bytes())?;
        new.as_file().sync_all()?;
        new.persist(path)?;
        Ok(())
    });
    written.map_err(|cause| unusable("write", path, cause))
}

pub(super) fn unusable(action: &'static str, path: &Path, cause: io::Error) -> CertsError {
    CertsError::Unusable { action, path: path.to_owned(), cause }
}

pub(super) fn foreign(path: &Path, message: &'static str) -> CertsError {
    CertsError::Foreign { path: path.to_owned(), message }
}
