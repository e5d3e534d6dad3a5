//! Warnings about TLS and authentication.

use super::super::image::image;
use super::super::report::WarningCollector;
use super::super::security::SECURITY;
use super::super::view::View;
use crate::etcd::desired::{Port, TlsSource};
use crate::etcd::{CERT_MANAGER, DEFAULT_ISSUER_KIND, IssuerRef, Operator, Release, users};
use crate::text::quoted;

pub(super) fn weak(view: &View<'_>, warnings: &mut WarningCollector) {
    let all = Port::ALL.map(|port| view.tls(port));
    for field in all.iter().filter(|tls| tls.source == Some(TlsSource::Automatic)).map(|tls| tls.field()) {
        warnings.at(
            field,
            format_args!("{field} encrypts, but authenticates no one: set spec.security.tls instead"),
        );
    }
    let has_block = view.security().is_some_and(|all| all.authentication.is_set());
    // etcd-druid doesn't act on authSecretRef.
    if (has_block || warnings.operator == Operator::Warden && view.has_authentication())
        && view.tls(Port::Clients).is_on == Some(false)
    {
        warnings.at(
            if has_block { "spec.security.authentication" } else { "spec.etcd.authSecretRef" },
            "without TLS for clients, passwords and tokens are sent as plain text: set spec.security.tls",
        );
    }
    let Some(all) = view.security() else { return };
    let switches = [&all.plain_clients, &all.peer_auto_tls, &all.client_auto_tls];
    if all.tls.is_absent() && all.authentication.is_absent() && switches.iter().all(|one| one.is_absent()) {
        warnings.at(
            SECURITY,
            "spec.security switches nothing on: write tls: {} and authentication: {}, since a key without a value is dropped",
        );
    }
    if view.has_both_schemes() {
        let field = "spec.security.plainClients";
        warnings.at(
            field,
            format_args!("{field} lets clients in without a certificate: remove it once they have moved"),
        );
    }
    let issuers = all.tls.get().and_then(|tls| tls.issuer_ref.get().zip(tls.peer_issuer_ref.get()));
    let is_issued = Port::ALL.into_iter().all(|port| view.is_issued(port));
    if is_issued && issuers.is_some_and(|(clients, peers)| identity(clients) == identity(peers)) {
        warnings.at(
            Port::Peers.issuer_field(),
            "peers and clients have one issuer, so each client's certificate can act as a member: name another issuer for peers, or remove peerIssuerRef",
        );
    }
}

pub(super) fn users_overlap(view: &View<'_>, warnings: &mut WarningCollector) {
    let all = users::read(&view.users());
    if !users::are_valid(&all) {
        return;
    }
    for (index, user) in all.iter().enumerate() {
        let mut earlier = all.iter().take(index);
        if let Some((other, prefix)) =
            earlier.find_map(|other| Some((other, user.overlap(other).or_else(|| other.overlap(user))?)))
        {
            warnings.at(
                format_args!("{}[{index}]", users::USERS),
                format_args!("the users {} and {} both reach the keys under {}: to keep them apart, give each a prefix of its own that ends with /", other.name, user.name, quoted(prefix)),
            );
        }
    }
}

pub(super) fn users_not_isolated(view: &View<'_>, warnings: &mut WarningCollector) {
    let users = view.security().and_then(|all| all.authentication.get()?.users.get());
    if users.is_none_or(Vec::is_empty) {
        return;
    }
    let Some(release) = image(view).and_then(Release::of_image) else { return };
    if let Some(fixed) = release.next_that_isolates_users() {
        warnings.at(
            "spec.etcd.image",
            format_args!("etcd {release} lets a declared user reach keys outside of its prefixes: write an image of {fixed} or newer"),
        );
    }
}

fn identity<'a>(issuer: &'a IssuerRef<'_>) -> [&'a str; 3] {
    [
        issuer.name.text().unwrap_or_default(),
        issuer.kind.text().unwrap_or(DEFAULT_ISSUER_KIND),
        issuer.group.text().unwrap_or(CERT_MANAGER),
    ]
}

pub(super) fn under_druid(view: &View<'_>, warnings: &mut WarningCollector) {
    if view.security().is_some() {
        warnings.at(SECURITY, "etcd-druid ignores spec.security, and runs the cluster without it. For etcd-warden's controller, lint with --with-controller");
    }
}
