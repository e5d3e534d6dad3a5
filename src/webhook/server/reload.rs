//! Reads the certificate files again, and serves the new certificate if the files have changed.
//! Never replaces a valid pair by an invalid one.

use std::future::pending;
use std::sync::Arc;

use axum_server::tls_rustls::RustlsConfig;
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::sleep;

use super::config::{Source, Tls};
use super::metrics::ServerMetrics;
use super::readiness::Readiness;
use super::tls::{LoadedConfig, PemFiles, TlsError};

/// Reloads the certificate files when they change.
pub(super) struct Reloader {
    tls: Arc<Tls>,
    served: RustlsConfig,
    known: KnownFiles,
    readiness: Arc<Readiness>,
    metrics: Arc<ServerMetrics>,
}

/// The results of the last reads.
#[derive(Clone, Debug)]
struct KnownFiles {
    /// The files that the server uses.
    good: PemFiles,
    /// The files that can't be used, and why. Unchanged files are neither checked nor logged again.
    bad: Option<UnusableFiles>,
}

/// Files that can't be used.
#[derive(Clone, Debug)]
struct UnusableFiles {
    /// `None` if the files can't be read.
    files: Option<PemFiles>,
    error: Arc<ReloadError>,
}

/// Why a reload has failed.
#[derive(Debug, thiserror::Error)]
enum ReloadError {
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The thread that read the files has panicked.
    #[error(transparent)]
    Join(#[from] JoinError),
}

/// The result of one read.
enum ReadOutcome {
    Unchanged,
    Good(PemFiles, LoadedConfig),
    Bad(Option<PemFiles>, Arc<ReloadError>),
}

impl Reloader {
    /// Reads the files for the first time. A failure is returned, not logged.
    pub(super) fn new(
        tls: Tls,
        readiness: Arc<Readiness>,
        metrics: Arc<ServerMetrics>,
    ) -> Result<Self, TlsError> {
        metrics.certificate_reads.inc();
        let good = PemFiles::read(&tls)?;
        let loaded = good.check(&tls)?;

        let served = RustlsConfig::from_config(Arc::clone(&loaded.config));
        let reloader = Self {
            tls: Arc::new(tls),
            served,
            known: KnownFiles { good, bad: None },
            readiness,
            metrics,
        };
        reloader.publish_validity(&loaded);
        Ok(reloader)
    }

    /// Returns the configuration that each handshake uses.
    pub(super) fn served(&self) -> RustlsConfig {
        self.served.clone()
    }

    /// Reads the certificate again at intervals, and whenever this process provides a new one.
    /// Never returns.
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
        let known = self.known.clone();

        // A volume that hangs blocks only this task.
        match spawn_blocking(move || known.read(&tls)).await {
            Ok(ReadOutcome::Unchanged) => self.known.bad = None,
            Ok(ReadOutcome::Good(files, loaded)) => self.serve(files, &loaded),
            Ok(ReadOutcome::Bad(files, error)) => self.keep_served(files, error),
            Err(error) => self.keep_served(None, Arc::new(error.into())),
        }
    }

    fn serve(&mut self, files: PemFiles, loaded: &LoadedConfig) {
        self.served.reload_from_config(Arc::clone(&loaded.config));
        self.publish_validity(loaded);
        self.known = KnownFiles { good: files, bad: None };
        if let Some(validity) = loaded.validity {
            let certificate = self.tls.source.certificate_name();
            tracing::info!(certificate = %certificate.display(), not_after = validity.not_after, "certificate read again");
        }
    }

    fn keep_served(&mut self, files: Option<PemFiles>, error: Arc<ReloadError>) {
        self.metrics.certificate_errors.inc();

        // The same log line isn't repeated at every poll.
        if self.known.bad.as_ref().is_none_or(|bad| bad.error.to_string() != error.to_string()) {
            tracing::error!(
                fault = %error,
                "changed certificate files can't be served: the last good ones are kept"
            );
        }
        self.known.bad = Some(UnusableFiles { files, error });
    }

    fn publish_validity(&self, loaded: &LoadedConfig) {
        if let Some(validity) = loaded.validity {
            self.metrics.certificate_not_after.set(validity.not_after);
            self.readiness.set_certificate(validity);
        }
    }
}

impl KnownFiles {
    fn read(&self, tls: &Tls) -> ReadOutcome {
        let files = match PemFiles::read(tls) {
            Ok(files) => files,
            Err(error) => return ReadOutcome::Bad(None, Arc::new(error.into())),
        };

        if files == self.good {
            return ReadOutcome::Unchanged;
        }
        if let Some(bad) = &self.bad
            && bad.files.as_ref() == Some(&files)
        {
            return ReadOutcome::Bad(Some(files), Arc::clone(&bad.error));
        }

        match files.check(tls) {
            Ok(loaded) => ReadOutcome::Good(files, loaded),
            Err(error) => ReadOutcome::Bad(Some(files), Arc::new(error.into())),
        }
    }
}
