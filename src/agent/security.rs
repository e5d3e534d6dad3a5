//! Checks changed certificates, and whether the cluster demands a user. The results go into the
//! report.
//!
//! etcd reads copies of the certificates, which are checked first. The report also names the CAs
//! that etcd has read, so that no member restarts with a certificate of another CA.

use crate::agent::decide::facts::Facts;
use crate::agent::etcd::checked::Adoption;
use crate::agent::etcd::tls::Authorities;
use crate::agent::logins::LoginCheck;
use crate::agent::state::Agent;
use crate::backup::data_dir::database;
use crate::base::member::{Authentication, Config, TlsFiles};
use crate::etcd::MemberUrl;
use crate::etcd_client::{Endpoint, Kind};

/// etcd's auth revision before the first user or role is added.
const AUTH_REVISION_WITHOUT_USERS: u64 = 1;

/// What a running etcd needs after a check of the certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CertificateNeed {
    Nothing,
    /// A restart when the cluster can spare the member, to read other CAs.
    Rollout,
    /// A restart at once: the CAs have changed, and the former certificates no longer work.
    Restart,
}

impl Agent {
    /// Copies the mounted certificates to where etcd reads them, if the certificates work.
    /// `running` has the CAs that etcd has read at its start, and is `None` while etcd is stopped.
    pub(super) fn check_certificates(
        &mut self,
        config: &Config,
        ordinal: u32,
        running: Option<&Authorities>,
    ) -> CertificateNeed {
        let mounted = &self.context.mounted;
        let hosts: Vec<String> =
            config.peer_urls(ordinal).iter().map(|url| MemberUrl::read(url).host()).collect();
        let peer = mounted.adopt(&TlsFiles::PEER, running, &hosts);
        let client = mounted.adopt(&TlsFiles::CLIENT, running, &[config.host(ordinal)]);

        let rejected = match (&peer, &client) {
            (Some(Adoption::Rejected(finding)), _) => {
                Some(format!("the Secret for peers {finding}"))
            }
            (Some(Adoption::OfAnotherCa), _) => Some(
                "the Secret for peers has a certificate of a CA that the members don't trust yet. \
                 Put back the former one, and add the new CA first"
                    .to_owned(),
            ),
            (_, Some(Adoption::Rejected(finding))) => {
                Some(format!("a Secret for clients {finding}"))
            }
            _ => None,
        };

        if let Some(reporter) = &mut self.reporter {
            let report = reporter.security();
            report.rejected = rejected;
            report.peer_cas = running.map_or_default(|running| mounted.peer_cas(running));
        }

        let have_cas_changed = running.is_some_and(Authorities::have_changed);
        let is_repaired = peer == Some(Adoption::Repaired) || client == Some(Adoption::Repaired);
        // etcd reloads certificates by itself, but reads CAs only at its start. A peer certificate
        // of an unknown CA is rejected above, while such a client certificate gets a rollout.
        if have_cas_changed && is_repaired {
            CertificateNeed::Restart
        } else if have_cas_changed || client == Some(Adoption::OfAnotherCa) {
            CertificateNeed::Rollout
        } else {
            CertificateNeed::Nothing
        }
    }

    /// Finds out whether the cluster demands a user and accepts the passwords. `endpoint` is a
    /// voter with a quorum.
    pub(super) async fn check_authentication(
        &mut self,
        endpoint: &Endpoint,
        logins: &mut LoginCheck,
    ) {
        // Only an agent with the key that signs tokens manages authentication, and asks for
        // `AuthStatus`, which adds an entry to the WAL. Any other agent tries a read: if that
        // succeeds, the state of authentication stays unknown, which is `None`.
        let can_sign_tokens = self.context.mounted.token_key().is_some();
        let found = if can_sign_tokens {
            let revision = endpoint.auth_revision().await;
            if let Ok(revision) = &revision
                && let Some(reporter) = &mut self.reporter
            {
                reporter.security().logins =
                    Some(logins.run(&self.context.api, endpoint, *revision).await);
            }

            // etcd has an auth revision to report only while authentication is enabled.
            match revision {
                Ok(Some(_)) => Ok(Some(Authentication::Enabled)),
                Ok(None) => Ok(Some(Authentication::Disabled)),
                Err(error) => Err(error),
            }
        } else {
            let read = endpoint.read().await;
            if read.is_ok() {
                self.check_user_by_certificate(endpoint).await;
            }
            read.map(|()| None)
        };

        match found {
            Ok(found) => self.report_authentication(found),
            Err(error) if error.is(Kind::Authentication) => {
                self.report_authentication(Some(Authentication::Denied));
            }
            Err(_) => {}
        }
    }

    /// Finds out whether the agent may read only because its certificate names a user.
    async fn check_user_by_certificate(&mut self, endpoint: &Endpoint) {
        // Authentication needs the user root, so a cluster without users is spared the request.
        let revision = database::auth_revision(&self.context.volume.database());
        let found = if revision == Some(AUTH_REVISION_WITHOUT_USERS) {
            Ok(false)
        } else {
            endpoint.has_authentication().await
        };

        let is_user = match found {
            Ok(is_enabled) => is_enabled,
            // With authentication, only root may ask for its status. So it is enabled, and the
            // read has succeeded as another user.
            Err(error) if error.is(Kind::Authentication) => true,
            Err(_) => return,
        };
        if let Some(reporter) = &mut self.reporter {
            reporter.security().is_user_by_certificate = is_user;
        }
    }

    /// Whether authentication is yet to be enabled. Only an agent with the key for tokens ever
    /// reports `Disabled`.
    pub(super) fn awaits_authentication(&mut self) -> bool {
        self.reporter.as_mut().is_some_and(|reporter| {
            reporter.security().authentication == Some(Authentication::Disabled)
        })
    }

    pub(super) const fn report_authentication(&mut self, found: Option<Authentication>) {
        if let Some(reporter) = &mut self.reporter {
            reporter.security().authentication = found;
        }
    }

    /// Reports what the certificates of a running etcd need. Returns whether etcd must restart at
    /// once.
    pub(super) fn report_certificates(&mut self, facts: &Facts, running: &Authorities) -> bool {
        let need = self.check_certificates(&facts.config, facts.ordinal, Some(running));
        if let Some(reporter) = &mut self.reporter {
            let report = reporter.report();
            report.ca_changed = need != CertificateNeed::Nothing;
            report.expiring = self.context.mounted.expiring(&facts.config, jiff::Timestamp::now());
        }
        need == CertificateNeed::Restart
    }
}
