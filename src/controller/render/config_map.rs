//! Renders the members' configuration: their settings, and the cluster that they join.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;

use super::names::template;
use super::target::Target;
use crate::base::member::format::encode_pretty;
use crate::base::member::users::Users;
use crate::base::member::{
    Advertised, CLAIM_TEMPLATE_KEY, Config, DRAIN_KEY, EmptyVoters, Endpoints, EtcdSettings, Owner,
    SOURCES_LEFT_KEY, Scheme, Source, Starts,
};
use crate::controller::etcd::Etcd;
use crate::controller::render::protection::{Protection, Side, TlsLevel};
use crate::controller::render::{Approvals, ETCD_IMAGE, Kind, ObjectPart, Render, RenderError};
use crate::etcd::checks::Quantity;
use crate::etcd::desired::{Desired, Port};
use crate::etcd::{IntOrText, OwnedBootstrap};

/// Key of an entry that only people read: the intended cluster, with this Etcd's members before the
/// source's members.
const INITIAL_CLUSTER: &str = "initial-cluster";

pub(super) fn build(render: Render<'_>) -> ObjectPart {
    // During a change of TLS, old and new pods read this ConfigMap, so its schemes must fit both.
    let mut config = render.config.clone();
    let protection = &render.target.protection;
    config.set_peer_scheme(protection.peers.shared_scheme());
    config.endpoints.client_scheme = protection.clients.shared_scheme();

    let entries = [
        (Config::KEY, Some(config.text())),
        (INITIAL_CLUSTER, Some(initial_cluster(&config))),
        (Starts::KEY, Some(render.target.starts.text())),
        (Users::KEY, render.target.users.as_ref().map(encode_pretty)),
        (CLAIM_TEMPLATE_KEY, Some(template(render.etcd).to_owned())),
        (DRAIN_KEY, render.installation.platform.drain_seconds.map(|seconds| seconds.to_string())),
        (Protection::KEY, protection.text()),
        (SOURCES_LEFT_KEY, render.target.ignores_source_endpoints.then(|| true.to_string())),
        (EmptyVoters::KEY, render.target.empty_voters.as_ref().map(encode_pretty)),
        (Approvals::KEY, render.target.approvals.text()),
    ];
    let data =
        entries.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect();
    let config_map = ConfigMap { data: Some(data), ..ConfigMap::default() };

    // `target.image` is the present etcd image while the members can't change to the spec's. Store
    // it here too, so that it is still known if the StatefulSet is deleted.
    let annotations =
        render.target.image.iter().map(|image| (ETCD_IMAGE.to_owned(), image.clone())).collect();
    ObjectPart {
        annotations,
        ..ObjectPart::new(
            Kind::ConfigMap,
            Config::name(&render.etcd.name),
            "etcd-configmap",
            json!(config_map),
        )
    }
}

fn initial_cluster(config: &Config) -> String {
    let sources = config.source.iter().flat_map(|source| &source.members);
    let sources =
        sources.flat_map(|(name, urls)| urls.iter().map(move |url| format!("{name}={url}")));
    let own = Some(config.initial_cluster()).filter(|own| !own.is_empty());
    own.into_iter().chain(sources).collect::<Vec<_>>().join(",")
}

/// Returns the configuration of the pods in the template. A port with certificates has the scheme
/// `https`.
pub(crate) fn config(etcd: &Etcd, target: &Target) -> Result<Config, RenderError> {
    let spec = &etcd.spec;
    Ok(Config {
        owner: Owner {
            name: etcd.name.clone(),
            namespace: etcd.namespace.clone(),
            uid: target.members_uid.clone().unwrap_or_else(|| etcd.uid.clone()),
            member_name_prefix: spec.member_name_prefix.clone(),
        },
        replicas: target.pods,
        endpoints: endpoints(etcd, target),
        etcd: etcd_settings(etcd.desired(), target)?,
        source: match spec.source() {
            Some(listed) if !target.is_joined => {
                Some(source_cluster(listed, &target.related_members))
            }
            _ => None,
        },
        ending: etcd.is_terminating,
        remaining: (target.members < target.pods).then_some(target.members),
        departed: target.departed.clone(),
    })
}

/// Returns the endpoints that the spec asks for. Members that are already in the cluster's member
/// list keep the hosts and ports of their peer URLs, and their *further* client URLs: those that
/// the spec adds to the pod's own URL.
fn endpoints(etcd: &Etcd, target: &Target) -> Endpoints {
    let desired = etcd.desired();
    let protection = &target.protection;
    let scheme = |side: &Side| Scheme::with_tls(side.level > TlsLevel::Plain);
    let mut endpoints = Endpoints {
        peer_scheme: scheme(&protection.peers),
        peer_port: desired.peer_port(),
        client_scheme: scheme(&protection.clients),
        client_port: desired.client_port(),
        readiness_port: desired.readiness_port(),
        additional_peer_urls: additional_peer_urls(desired),
        advertised: advertised(desired),
        skip_client_san_verification: protection
            .peers
            .secrets()
            .is_some_and(|names| names.skips_san_verification),
    };

    if let Some(frozen) = &target.frozen {
        let kept = &frozen.config.endpoints;
        endpoints.peer_port = kept.peer_port;
        for member in frozen.members(etcd) {
            copy_entry(&member, &kept.additional_peer_urls, &mut endpoints.additional_peer_urls);
            copy_entry(&member, &kept.advertised, &mut endpoints.advertised);
        }

        // Only host and port are frozen: the scheme follows a change of peer TLS.
        for url in endpoints.additional_peer_urls.values_mut().flatten() {
            *url = endpoints.peer_scheme.applied_to(url);
        }
    }

    endpoints
}

/// Copies a member's entry from `from` to `to`. Removes it from `to` if `from` has no such entry.
fn copy_entry<T: Clone>(member: &str, from: &BTreeMap<String, T>, to: &mut BTreeMap<String, T>) {
    match from.get(member) {
        Some(entry) => to.insert(member.to_owned(), entry.clone()),
        None => to.remove(member),
    };
}

fn additional_peer_urls(desired: Desired<'_>) -> BTreeMap<String, Vec<String>> {
    let all = desired.further_urls(Port::Peers).into_iter();
    all.map(|(member, further)| (member.to_owned(), further.urls.to_vec())).collect()
}

/// Returns each member's further client URLs, and whether its further URLs replace the pod's own.
/// A member that only adds peer URLs gets no entry, so that its configuration stays the same as
/// under earlier releases.
fn advertised(desired: Desired<'_>) -> BTreeMap<String, Advertised> {
    let mut all = BTreeMap::<String, Advertised>::new();
    for (member, further) in desired.further_urls(Port::Clients) {
        let entry = all.entry(member.to_owned()).or_default();
        entry.client_urls = further.urls.to_vec();
        entry.overrides_client_url = further.overrides;
    }

    for (member, further) in desired.further_urls(Port::Peers) {
        if further.overrides {
            all.entry(member.to_owned()).or_default().overrides_peer_url = true;
        }
    }
    all
}

fn etcd_settings(desired: Desired<'_>, target: &Target) -> Result<EtcdSettings, RenderError> {
    let etcd = &desired.spec.etcd;
    Ok(EtcdSettings {
        quota_bytes: parse_bytes("spec.etcd.quota", &target.quota)?,
        snapshot_count: etcd.snapshot_count,
        metrics: etcd.metrics.clone(),
        enable_grpc_gateway: etcd.enable_grpc_gateway,
        auto_compaction_mode: desired.compaction_mode().to_owned(),
        auto_compaction_retention: desired.compaction_retention().to_owned(),
        freelist_type: etcd.backend_bbolt_freelist_type.clone(),
    })
}

fn parse_bytes(field: &'static str, value: &IntOrText<'_>) -> Result<u64, RenderError> {
    let text = value.as_text();
    let bytes = Quantity::read(&text).and_then(Quantity::rounded_up);
    bytes.ok_or_else(|| RenderError::Size { field, value: text.into_owned() })
}

/// Returns the source cluster with the members that the spec lists, and with the members of other
/// Etcds that are joining the same cluster. The author of the spec can't have known the latter.
fn source_cluster(
    source: &OwnedBootstrap,
    related_members: &BTreeMap<String, Vec<String>>,
) -> Source {
    let listed =
        source.members.iter().map(|member| (member.name.clone(), member.peer_urls.clone()));
    Source {
        members: related_members.clone().into_iter().chain(listed).collect(),
        client_endpoints: source.client_endpoints.clone(),
    }
}
