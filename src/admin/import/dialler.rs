//! Reaches the members of a cluster from a person's machine.

use std::time::Duration;

use crate::agent::etcd::contact::Dial;
use crate::agent::etcd::peer::PeerPort;
use crate::etcd::is_local_url;
use crate::etcd_client::tls::{Files, Trusted};
use crate::etcd_client::{ClientFactory, Endpoint, EtcdError, ServerTrust};

/// Creates clients with the person's certificates and password.
pub(crate) struct Dialler {
    pub(crate) clients: ClientFactory,
    pub(crate) files: Files,
    pub(crate) skips_verification: bool,
    pub(crate) patience: Duration,
}

impl Dialler {
    pub(crate) fn dial(&self, url: &str) -> Result<Endpoint, EtcdError> {
        let trust = if self.skips_verification {
            ServerTrust::Unverified(&self.files)
        } else {
            ServerTrust::SignedBy(&self.files, None)
        };
        Ok(self.clients.connect(url, trust)?.with_patience(self.patience))
    }
}

/// Dials the URLs that members advertise.
impl Dial for Dialler {
    fn client(&self, url: &str) -> Result<Endpoint, EtcdError> {
        self.dial(reject_local_url(url)?)
    }

    fn peer(&self, url: &str) -> Result<PeerPort, EtcdError> {
        // Many clusters have one CA for clients and peers. Automatic TLS needs no certificate.
        let tls = match self.files.client_config() {
            Ok(tls) if !self.skips_verification => tls,
            _ => Trusted::Any
                .client_config()
                .map_err(|error| EtcdError::from_tls_error(url, &error))?,
        };
        Ok(PeerPort::new(reject_local_url(url)?, Some(tls)))
    }
}

fn reject_local_url(url: &str) -> Result<&str, EtcdError> {
    if is_local_url(url) {
        return Err(EtcdError::of_answer(url, "only the member's own machine reaches this URL"));
    }
    Ok(url)
}
