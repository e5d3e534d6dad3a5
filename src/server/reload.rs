//! Reads the certificate files again, and uses them if they have changed. Never replaces a valid pair by an invalid
//! one.

use std::future::pending;
use std::sync::Arc;

use axum_server::tls_rustls::RustlsConfig;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::config::{Source, Tls};
use super::metrics::Metrics;
use super::readiness::Readiness;
use super::tls::{LoadedConfig, PemFiles, TlsError};

/// Reloads the certificate files when they change.
pub(super) struct Reloader {
    tls: Arc<Tls>,
    served: RustlsConfig,
    seen: Seen,
    readiness: Arc<Readiness>,
    metrics: Arc<Metrics>,
}

/// The results of the last reads.
#[derive(Clone, Debug)]
struct Seen {
    /// The files that the server uses.
    good: PemFiles,
    /// The files that can't be used, and why. Unchanged ones are neither checked nor logged again.
    bad: Option<Unusable>,
}

/// Files that can't be used.
#[derive(Clone, Debug)]
struct Unusable {
    /// `None` if they can't be read.
    files: Option<PemFiles>,
    fault: String,
}

/// The result of one read.
enum Read {
    Unchanged,
    Good(PemFiles, LoadedConfig),
    Bad(Option<PemFiles>, String),
}

impl Reloader {
    /// Reads the files for the first time. Returns an error instead of logging it.
    pub(super) fn new(tls: Tls, readiness: Arc<Readiness>, metrics: Arc<Metrics>) -> Result<Self, TlsError> {
        metrics.certificate_reads.inc();
        let good = PemFiles::read(&tls)?;
        let loaded = good.check(&tls)?;
        let served = RustlsConfig::from_config(Arc::clone(&loaded.config));
        let reloader =
            Self { tls: Arc::new(tls), served, seen: Seen { good, bad: None }, readiness, metrics };
        reloader.publish_validity(&loaded);
        Ok(reloader)
    }

    /// Returns the configuration that each handshake uses.
    pub(super) fn served(&self) -> RustlsConfig {
        self.served.clone()
    }

    /// Reads the certificate again at intervals, and whenever this process provides a new one. Never returns.
    pub(super) async fn run(mut self) {
        loop {
            let handed_over = async {
                match &self.tls.source {
                    Source::CertificateHandle(handle) => handle.changed().await,
                    Source::Files { .. } => pending().await,
                }
            };

            tokio::select! {
                () = sleep(self.tls.poll) => {}
                () = handed_over => {}
            }
            self.poll().await;
        }
    }

    async fn poll(&mut self) {
        self.metrics.certificate_reads.inc();
        let tls = Arc::clone(&self.tls);
        let seen = self.seen.clone();

        // A volume that hangs blocks only this task.
        match spawn_blocking(move || seen.read(&tls)).await {
            Ok(Read::Unchanged) => self.seen.bad = None,
            Ok(Read::Good(files, loaded)) => self.serve(files, &loaded),
            Ok(Read::Bad(files, fault)) => self.keep_served(files, fault),
            Err(error) => self.keep_served(None, error.to_string()),
        }
    }

    fn serve(&mut self, files: PemFiles, loaded: &LoadedConfig) {
        self.served.reload_from_config(Arc::clone(&loaded.config));
        self.publish_validity(loaded);
        self.seen = Seen { good: files, bad: None };
        if let Some(validity) = loaded.validity {
            let certificate = self.tls.source.certificate_name();
            tracing::info!(certificate = %certificate.display(), not_after = validity.not_after, "certificate read again");
        }
    }

    fn keep_served(&mut self, files: Option<PemFiles>, fault: String) {
        self.metrics.certificate_errors.inc();
        if self.seen.bad.as_ref().is_none_or(|known| known.fault != fault) {
            tracing::error!(%fault, "changed certificate files can't be served: the last good ones are kept");
        }
        self.seen.bad = Some(Unusable { files, fault });
    }

    fn publish_validity(&self, loaded: &LoadedConfig) {
        if let Some(validity) = loaded.validity {
            self.metrics.certificate_not_after.set(validity.not_after);
            self.readiness.serves(validity);
        }
    }
}

impl Seen {
    fn read(&self, tls: &Tls) -> Read {
        let files = match PemFiles::read(tls) {
            Ok(files) => files,
            Err(error) => return Read::Bad(None, error.to_string()),
        };

        if files == self.good {
            return Read::Unchanged;
        }
        if let Some(bad) = &self.bad
            && bad.files.as_ref() == Some(&files)
        {
            return Read::Bad(Some(files), bad.fault.clone());
        }

        match files.check(tls) {
            Ok(loaded) => Read::Good(files, loaded),
            Err(error) => Read::Bad(Some(files), error.to_string()),
        }
    }
}
