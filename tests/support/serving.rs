//! Runs `etcd-warden serve` in a temporary directory, so that reviews take the same path as in
//! production.

use std::path::PathBuf;

use etcd_warden::internal::server::Addresses;
use tempfile::TempDir;

use super::process::{Process, spawn};
use super::{client, metric, until};

/// The program as a server. Dropping it kills the process, and then removes its files.
pub struct Serving {
    pub process: Process,
    pub addresses: Addresses,
    pub directory: TempDir,
    pub ca: PathBuf,
}

/// Starts the program with these flags, and with `audit.log` as its audit log.
pub fn serve(flags: &[&str]) -> Serving {
    serve_in(tempfile::tempdir().unwrap(), flags)
}

pub fn serve_in(directory: TempDir, flags: &[&str]) -> Serving {
    let process = spawn(directory.path(), &[&["--audit-log=audit.log"], flags].concat());
    let addresses = Addresses { https: process.https, probes: process.probes };
    let ca = process.ca.clone();
    Serving { process, addresses, directory, ca }
}

impl Serving {
    /// Waits until so many records are written. On a busy machine, a response may give up waiting
    /// for its record.
    pub async fn until_audited(&self, records: u64) {
        let written = "etcd_warden_audit_records_written_total";
        until("the records are written", async || self.metric(written).await >= records).await;
    }

    pub fn audit(&self) -> String {
        std::fs::read_to_string(self.directory.path().join("audit.log")).unwrap()
    }

    pub async fn probe(&self, path: &str) -> client::Answer {
        client::plain(self.addresses.probes, path).await
    }

    /// Returns the value of a time series, such as `etcd_warden_shed_total`.
    pub async fn metric(&self, series: &str) -> u64 {
        metric(self.addresses.probes, series).await
    }
}
