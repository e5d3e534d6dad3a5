//! What a spec says about TLS and authentication.
//!
//! A port's certificates have one of three sources, in this order of precedence:
//! - *own*: the user's Secrets, in `spec.etcd.peerUrlTls` or `clientUrlTls`
//! - *automatic*: each member signs its own certificate
//! - *issued*: the controller or cert-manager issues them for both ports, with `spec.security.tls`

use serde_json::Value;

use super::view::{CLIENT_TLS, PEER_TLS, UrlAt, View};
use crate::etcd::desired::{Port, TlsSource};
use crate::etcd::fields::Walk as _;
use crate::etcd::{Field, Security, Tls};

pub(crate) const SECURITY: &str = "spec.security";
pub(crate) const ISSUED: &str = Port::Peers.field(TlsSource::Issued);
pub(crate) const CA_SECRET: &str = "spec.security.tls.caSecretName";
pub(crate) const PEER_AUTO_TLS: &str = Port::Peers.field(TlsSource::Automatic);
pub(crate) const CLIENT_AUTO_TLS: &str = Port::Clients.field(TlsSource::Automatic);
pub(crate) const PLAIN_CLIENTS: &str = "spec.security.plainClients";
pub(crate) const AUTHENTICATION: &str = "spec.security.authentication";
pub(crate) const AUTH_SECRET: &str = "spec.etcd.authSecretRef";

/// The fields that decide which ports have TLS.
pub(crate) const TLS_FIELDS: &[&str] =
    &[PEER_TLS, CLIENT_TLS, ISSUED, PEER_AUTO_TLS, CLIENT_AUTO_TLS];

/// What a manifest says about the TLS of a port.
#[derive(Clone, Copy)]
pub(crate) struct TlsUse {
    port: Port,
    /// Whether the port has TLS. `None` if the field for the user's own Secrets has the wrong type.
    pub(crate) is_on: Option<bool>,
    /// Where the certificates come from, if the port is known to have TLS.
    pub(crate) source: Option<TlsSource>,
}

impl TlsUse {
    /// Returns the field that switches the port's TLS on. Without TLS, that is the field for the
    /// user's own Secrets.
    pub(crate) fn field(self) -> &'static str {
        self.port.field(self.source.unwrap_or(TlsSource::Own))
    }
}

impl<'a> View<'a> {
    pub(crate) fn security(&self) -> Option<&'a Security<'a>> {
        self.spec()?.security.get()
    }

    pub(crate) fn tls(&self, port: Port) -> TlsUse {
        self.tls_with(port, self.security())
    }

    /// Returns the TLS of a port under etcd-druid, which ignores `spec.security`.
    pub(crate) fn tls_under_druid(&self, port: Port) -> TlsUse {
        self.tls_with(port, None)
    }

    fn tls_with(&self, port: Port, security: Option<&Security<'_>>) -> TlsUse {
        if self.own_secrets(port).is_wrong() {
            return TlsUse { port, is_on: None, source: None };
        }

        let source = TlsSource::choose(|source| self.sets_tls(port, source, security));
        TlsUse { port, is_on: Some(source.is_some()), source }
    }

    fn own_secrets(&self, port: Port) -> &'a Field<Tls<'a>> {
        self.config().map_or(&Field::Absent, |config| match port {
            Port::Peers => &config.peer_url_tls,
            Port::Clients => &config.client_url_tls,
        })
    }

    fn sets_tls(&self, port: Port, source: TlsSource, security: Option<&Security<'_>>) -> bool {
        match source {
            TlsSource::Own => self.own_secrets(port).is_set(),
            TlsSource::Automatic => security.is_some_and(|security| is_automatic(security, port)),
            TlsSource::Issued => security.is_some_and(|security| security.tls.is_set()),
        }
    }

    /// Counts the fields that each switch the TLS of a port on.
    pub(crate) fn count_tls_sources(&self, port: Port) -> usize {
        let sources = [TlsSource::Own, TlsSource::Automatic, TlsSource::Issued];
        sources.into_iter().filter(|source| self.sets_tls(port, *source, self.security())).count()
    }

    /// Whether any URL for a port has the scheme `https`, or `http` if `https` is false. The URLs
    /// of a join's source and the advertised URLs count.
    pub(crate) fn uses_scheme(&self, port: Port, https: bool) -> bool {
        let lists = match port {
            Port::Peers => [self.peer_urls.as_slice(), &self.advertised_urls],
            Port::Clients => [self.client_endpoints.as_slice(), &[]],
        };
        let additional = self.additional_urls(port);
        let addresses = lists.into_iter().flatten().filter_map(UrlAt::address);
        addresses.chain(additional.iter().filter_map(UrlAt::address)).any(|url| url.https == https)
    }

    /// Whether the certificates of a port are issued, as `spec.security.tls` says.
    pub(crate) fn is_issued(&self, port: Port) -> bool {
        self.tls(port).source == Some(TlsSource::Issued)
    }

    /// Whether the client port has TLS, and `plainClients` allows `http` too.
    pub(crate) fn has_both_schemes(&self) -> bool {
        self.tls(Port::Clients).source.is_some()
            && self.security().is_some_and(|security| security.plain_clients.is_true())
    }

    /// Returns the list of declared users.
    pub(crate) fn users(&self) -> Value {
        let authentication = self.security().and_then(|security| security.authentication.get());
        authentication.map_or_default(|authentication| authentication.users.json())
    }

    pub(crate) fn has_authentication(&self) -> bool {
        self.config().is_some_and(|config| config.auth_secret_ref.is_set())
            || self.security().is_some_and(|security| security.authentication.is_set())
    }
}

pub(crate) fn is_automatic(security: &Security<'_>, port: Port) -> bool {
    match port {
        Port::Peers => security.peer_auto_tls.is_true(),
        Port::Clients => security.client_auto_tls.is_true(),
    }
}
