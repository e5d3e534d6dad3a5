//! The keys by which the Etcds of one cluster are found in the caches.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::core::DynamicObject;
use serde_json::Value;

use super::cache::CacheKey;
use crate::base::member::{ClusterRecord, FORMER_CLUSTERS, MEMBER_REPORT, Report};
use crate::controller::etcd::Etcd;
use crate::controller::observe::clusters;
use crate::controller::typed::parse;
use crate::etcd::MemberUrl;
use crate::etcd::raw::{at, items_of};

/// Returns a key for each peer URL of the source's members. Once the spec has no source, the record
/// of the cluster finds the Etcd.
pub(super) fn sources(etcd: &DynamicObject) -> Vec<CacheKey> {
    let members = items_of(at(&etcd.data, "spec.etcd.bootstrapWithExistingCluster.members"));
    let urls = members.iter().flat_map(|member| items_of(at(member, "peerUrls")));
    urls.filter_map(Value::as_str).map(source_key).collect()
}

/// Returns the keys of [`sources`] for a parsed Etcd.
pub(super) fn own_sources(etcd: &Etcd) -> impl Iterator<Item = CacheKey> {
    let members = etcd.spec.source().into_iter().flat_map(|source| &source.members);
    members.flat_map(|member| &member.peer_urls).map(|url| source_key(url))
}

pub(super) fn source_key(url: &str) -> CacheKey {
    match MemberUrl::read(url).place() {
        Some(place) => CacheKey::Source(format!("{place:?}")),
        None => CacheKey::Source(url.to_owned()),
    }
}

/// Returns the cluster of a record, and those that it has succeeded, in which another Etcd may have
/// been left behind.
pub(super) fn recorded_clusters(map: &DynamicObject) -> Vec<CacheKey> {
    let data = parse::<ConfigMap>(&map.data).ok().and_then(|map| map.data).unwrap_or_default();
    let value = |key| data.get(key).map(String::as_str);
    let values = [ClusterRecord::KEY, FORMER_CLUSTERS].into_iter().filter_map(value);
    values.flat_map(str::split_whitespace).map(|id| CacheKey::Cluster(id.to_owned())).collect()
}

/// Returns the clusters of a pod's member, unless the member has left.
pub(super) fn reported_clusters(pod: &DynamicObject) -> Vec<CacheKey> {
    let text =
        crate::base::member::find_annotation(pod.metadata.annotations.as_ref(), MEMBER_REPORT);
    let report = text.and_then(|text| Report::read(text).ok()).filter(|report| !report.left);
    report.iter().flat_map(clusters).map(|cluster| CacheKey::Cluster(cluster.to_string())).collect()
}
