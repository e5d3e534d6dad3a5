//! Logs why TLS handshakes fail, at a bounded rate: any client can fail thousands in a second.

use std::io;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustls::{AlertDescription, CertificateError, Error};

use crate::base::text::{escaped, shortened};

const RATE_LIMIT_PERIOD: Duration = Duration::from_mins(1);
/// The most log lines in a period. Each cause is logged only once in it, so that a port scanner
/// doesn't use up the lines and hide the API server's failure.
const LINES_MAX: usize = 10;
/// Maximum length of a cause, in characters. A cause can quote the client's certificate.
const CAUSE_MAX: usize = 400;

/// The causes that were logged within the last period.
#[derive(Debug, Default)]
pub(super) struct HandshakeLog(Mutex<Vec<(Instant, String)>>);

impl HandshakeLog {
    /// Logs a failure if it is an error of rustls. Other errors aren't worth a line: the client has
    /// timed out, or has only disconnected, as a TCP probe does.
    pub(super) fn failed(&self, client: IpAddr, error: &io::Error) {
        let Some(error) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) else {
            return;
        };
        let cause = shortened(&escaped(&explain(error)), CAUSE_MAX);
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recent.retain(|(at, _)| at.elapsed() < RATE_LIMIT_PERIOD);

        if recent.len() < LINES_MAX && recent.iter().all(|(_, logged)| *logged != cause) {
            tracing::warn!(client = %client.to_canonical(), cause, "TLS handshake failed");
            recent.push((Instant::now(), cause));
        }
    }
}

fn explain(error: &Error) -> String {
    let cause = match error {
        Error::NoCertificatesPresented => {
            "the client has sent no certificate: give it one that a CA in --client-ca has signed"
        }
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "no CA in --client-ca has signed the client's certificate: add its CA to that file"
        }
        Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure) => {
            "the client's certificate has none of the names in --client-names: add its common name \
             to that flag"
        }
        Error::InvalidCertificate(CertificateError::BadSignature) => {
            "the client's signatures can't be verified: --client-ca has another CA of the same \
             name, or an RSA key has fewer than 2048 bits"
        }
        Error::InvalidCertificate(CertificateError::ExpiredContext { .. }) => {
            "the client's certificate, or one in its chain, has expired: issue it again"
        }
        Error::AlertReceived(AlertDescription::BadCertificate | AlertDescription::UnknownCA) => {
            "the client rejects this server's certificate: check its names, and that caBundle has \
             its CA"
        }
        Error::InvalidCertificate(CertificateError::Other(other)) => return other.to_string(),
        other => return other.to_string(),
    };
    cause.to_owned()
}
