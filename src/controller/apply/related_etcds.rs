//! Finds other Etcds with members in the same cluster, or that join the same cluster.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Pod as KubernetesPod;
use serde_json::Value;

use super::cache::{CacheKey, Name};
use super::index::own_sources;
use super::watches::Watches;
use crate::base::member::{ClusterId, Config};
use crate::controller::etcd::Etcd;
use crate::controller::kind::Kind;
use crate::controller::observe::absence::{Absence, Indication};
use crate::controller::observe::{Claim, LiveObject, Pod, RelatedEtcd};
use crate::controller::render::Hold;
use crate::controller::typed::{Unparsable, Whole, parse};

/// The objects of another Etcd that show whether one of its voters is away. A fresh read takes them
/// from the API server, since the watches may lag.
pub(super) struct RelatedObjects {
    budget: Option<LiveObject>,
    set: Option<LiveObject>,
    pub(super) pods: Vec<Whole<KubernetesPod>>,
}

impl RelatedObjects {
    pub(super) fn parse(
        budget: Option<Value>,
        set: Option<Value>,
        pods: Result<Vec<Whole<KubernetesPod>>, Unparsable>,
    ) -> Result<Self, Unparsable> {
        Ok(Self {
            budget: budget.map(|it| LiveObject::read(Kind::PodDisruptionBudget, it)).transpose()?,
            set: set.map(|it| LiveObject::read(Kind::StatefulSet, it)).transpose()?,
            pods: pods?,
        })
    }
}

impl Watches {
    /// Finds the Etcds that may share a cluster with `etcd`: those whose pods report, or whose
    /// ConfigMap records, one of `clusters`, and those that join the same source.
    pub(super) fn related_names(
        &self,
        etcd: &Etcd,
        clusters: &BTreeSet<ClusterId>,
    ) -> BTreeSet<Name> {
        let mut names = BTreeSet::new();
        for key in clusters.iter().map(|cluster| CacheKey::Cluster(cluster.to_string())) {
            let caches = self.objects.get(&Kind::ConfigMap).into_iter().chain([&self.pods]);
            names.extend(caches.flat_map(|cache| cache.etcds_of(&key)));
        }

        names.extend(own_sources(etcd).flat_map(|source| self.etcds.names(&source)));
        names.remove(&etcd.key());
        names
    }

    pub(super) fn related_objects(&self, etcd: &Name) -> Result<RelatedObjects, Unparsable> {
        let (namespace, name) = etcd;
        let budget = self.object(Kind::PodDisruptionBudget, namespace, name);
        let set = self.object(Kind::StatefulSet, namespace, name);
        RelatedObjects::parse(budget, set, self.pods.find_whole(&CacheKey::Etcd(etcd.clone())))
    }

    /// Describes another Etcd for the gate. Returns `None` if that Etcd doesn't exist.
    pub(super) fn related_etcd(
        &self,
        (namespace, name): &Name,
        objects: Result<RelatedObjects, Unparsable>,
        claims: &BTreeMap<String, Claim>,
    ) -> Option<RelatedEtcd> {
        let etcd = Etcd::read(&self.etcds.get(namespace, name)?);
        let (Ok(etcd), Ok(objects)) = (etcd, objects) else {
            return Some(self.unreadable_etcd(namespace, name));
        };

        let mut pods: Vec<Pod> =
            objects.pods.into_iter().filter_map(|pod| Pod::read_labelled(pod, &etcd)).collect();
        for pod in &mut pods {
            pod.expire_report(jiff::Timestamp::now());
            pod.set_claim(claims.get(&pod.name).cloned());
        }

        let config =
            self.object(Kind::ConfigMap, namespace, &Config::name(name)).and_then(read_config);
        let budget = objects.budget.as_ref().and_then(LiveObject::as_budget);
        Some(RelatedEtcd::new(&etcd, config.as_ref(), &pods, budget, objects.set.as_ref()))
    }

    /// Describes an Etcd that can't be parsed, or whose objects can't. Its members' health is
    /// unknown, so it counts as having an absent member.
    fn unreadable_etcd(&self, namespace: &str, name: &str) -> RelatedEtcd {
        let etcd = format!("{namespace}/{name}");
        let why = format!("the Etcd {etcd}, of the same cluster, can't be read");
        let unknown_member = String::new();
        let absences = vec![Absence::new(unknown_member, Indication::Pod, why)];
        let hold = self.own_hold(namespace, name);
        RelatedEtcd { etcd, absences, hold, ..RelatedEtcd::default() }
    }

    /// Returns `Hold::Own` if an Etcd's budget blocks all evictions because one of that Etcd's own
    /// voters is taken away. Otherwise returns `None`.
    fn own_hold(&self, namespace: &str, name: &str) -> Option<Hold> {
        let budget = parse(&self.object(Kind::PodDisruptionBudget, namespace, name)?).ok()?;
        Some(Hold::from_budget(&budget)).filter(|hold| *hold == Hold::Own)
    }
}

fn read_config(map: Value) -> Option<Config> {
    Config::read(LiveObject::read(Kind::ConfigMap, map).ok()?.entry(Config::KEY)?).ok()
}

#[cfg(test)]
mod tests {
    use kube::core::DynamicObject;
    use kube::runtime::watcher::Event;
    use serde_json::{Value, json};

    use super::*;
    use crate::base::member::{ClusterRecord, MEMBER_REPORT, MemberId, Report, Role, Volume};
    use crate::controller::apply::watches;
    use crate::controller::render::{self, PART_OF, Target};
    use crate::etcd::namespaces::WatchScope;

    type Change = fn(&mut Value);

    const START: &str = "2026-11-29T20:00:00Z";

    fn object(object: Value) -> DynamicObject {
        serde_json::from_value(object).unwrap()
    }

    fn etcd(name: &str, source: &str, members: &[&str]) -> DynamicObject {
        let members: Vec<Value> =
            members.iter().map(|name| json!({"name": name, "id": "7"})).collect();
        object(json!({
            "apiVersion": "v",
            "kind": "Etcd",
            "metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}")},
            "spec": {"replicas": 1, "etcd": {"bootstrapWithExistingCluster": {
                "members": [{"name": "src-0", "peerUrls": [source]}],
                "clientEndpoints": ["http://src:2379"]}}},
            "status": {"members": members},
        }))
    }

    fn config(name: &str) -> DynamicObject {
        let etcd = Etcd::read(&etcd(name, "http://src:2380", &[])).unwrap();
        let config = render::config(&etcd, &Target::from_etcd(&etcd)).unwrap();
        let data = json!({Config::KEY: serde_json::to_string(&config).unwrap()});
        let metadata = json!({"name": Config::name(name), "namespace": "shop"});
        object(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}))
    }

    fn record(name: &str, cluster: &str) -> DynamicObject {
        let metadata = json!({
            "name": ClusterRecord::name(name),
            "namespace": "shop",
            "labels": {PART_OF: name}
        });
        object(json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": metadata,
            "data": {ClusterRecord::KEY: cluster}
        }))
    }

    fn stateful_set(name: &str) -> DynamicObject {
        let metadata = json!({"name": name, "namespace": "shop", "uid": format!("set-{name}")});
        object(json!({
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "metadata": metadata,
            "spec": {"replicas": 1}
        }))
    }

    fn pod(name: &str, cluster: u64, change: impl Fn(&mut Value)) -> DynamicObject {
        let report = Report {
            id: Some(MemberId(7)),
            volume: Volume::Data { member: MemberId(7), cluster: ClusterId(cluster), starts: 1 },
            cluster: Some(ClusterId(cluster)),
            role: Some(Role::Voter),
            ..Report::new(format!("uid-{name}"), START.to_owned(), format!("{name}-0"))
        };

        let mut pod = json!({
            "metadata": {
                "name": format!("{name}-0"),
                "namespace": "shop",
                "uid": "u",
                "resourceVersion": "1",
                "labels": {PART_OF: name},
                "annotations": {MEMBER_REPORT: report.annotation().unwrap()},
                "ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": name,
                    "uid": format!("set-{name}"), "controller": true}],
            },
            "status": {
                "conditions": [{"type": "Ready", "status": "True"}],
                "containerStatuses": [{"name": "etcd", "image": "", "imageID": "", "ready": true, "restartCount": 0,
                    "state": {"running": {"startedAt": START}}}],
            },
        });
        change(&mut pod);
        object(pod)
    }

    /// Returns what `one` finds of `two`.
    fn seen(
        two: DynamicObject,
        pods: &[DynamicObject],
        maps: &[DynamicObject],
    ) -> Vec<RelatedEtcd> {
        let one = etcd("one", "http://src:2380", &[]);
        let watches = watches::unconnected();
        let own = Etcd::read(&one).unwrap();
        for (cache, objects) in [
            (&watches.etcds, &[one, two][..]),
            (&watches.pods, pods),
            (&watches.objects[&Kind::ConfigMap], maps),
            (&watches.objects[&Kind::StatefulSet], &[stateful_set("one"), stateful_set("two")]),
        ] {
            for object in objects {
                cache.apply(&WatchScope::All, &mut Event::Apply(object.clone()));
            }
        }

        let names = watches.related_names(&own, &BTreeSet::from([ClusterId(9)]));
        names
            .iter()
            .map(|name| {
                watches.related_etcd(name, watches.related_objects(name), &BTreeMap::new()).unwrap()
            })
            .collect()
    }

    #[test]
    fn who_joins_the_same_cluster_is_listed_as_soon_as_it_has_an_id() {
        let two = || etcd("two", "http://SRC.:2380", &["two-0"]);
        let found = seen(two(), &[pod("two", 9, |_| {})], &[config("two")]);
        let url = "http://two-0.two-peer.shop.svc:2380".to_owned();
        let members = BTreeMap::from([("two-0".to_owned(), vec![url])]);
        let found: Vec<_> =
            found.into_iter().map(|two| (two.etcd, two.members, two.absences)).collect();
        assert_eq!(found, [("shop/two".to_owned(), members, Vec::new())]);
        assert!(
            seen(etcd("two", "http://other:2380", &[]), &[pod("two", 8, |_| {})], &[config("two")])
                .is_empty()
        );
    }

    #[test]
    fn who_reports_or_recorded_the_same_cluster_is_a_neighbour_whomever_it_names() {
        let two = || etcd("two", "http://other:2380", &["two-0"]);
        assert_eq!(seen(two(), &[pod("two", 9, |_| {})], &[]).len(), 1);
        let asleep = seen(two(), &[], &[record("two", "9")]);
        assert!(asleep[0].absences[0].why.contains("two-0 of the Etcd shop/two"), "{asleep:?}");
        assert!(seen(two(), &[], &[record("two", "8")]).is_empty());
    }

    #[test]
    fn who_has_recovered_without_this_etcd_is_still_found() {
        let mut record = record("two", "8");
        record.data["data"][crate::base::member::FORMER_CLUSTERS] = "5 9".into();

        let two = etcd("two", "http://other:2380", &["two-0"]);
        let found = seen(two, &[pod("two", 8, |_| {})], &[record]);
        assert_eq!(found[0].served, Some(ClusterId(8)));
    }

    #[test]
    fn who_cannot_be_read_keeps_its_hold_on_evictions() {
        let two = etcd("two", "http://src:2380", &["two-0"]);
        let own = Etcd::read(&two).unwrap();
        let etcd_image = Some("etcd:3.6".to_owned());
        let installation = render::Installation { etcd_image, ..Default::default() };
        let all = render::render_for(&installation, &own, &Target::from_etcd(&own)).unwrap();
        let mut budget = all.into_iter().find(|it| it.kind == Kind::PodDisruptionBudget).unwrap();
        Hold::Own.apply(&mut budget, 1);

        let watches = watches::unconnected();
        let odd = pod("two", 9, |pod| pod["spec"] = json!({"nodeName": ["a"]}));
        for (cache, object) in [
            (&watches.etcds, two),
            (&watches.pods, odd),
            (&watches.objects[&Kind::PodDisruptionBudget], object(budget.object)),
        ] {
            cache.apply(&WatchScope::All, &mut Event::Apply(object));
        }

        let name = own.key();
        let found = watches.related_etcd(&name, watches.related_objects(&name), &BTreeMap::new());
        let found = found.unwrap();
        assert!(found.absences[0].why.contains("can't be read"), "{found:?}");
        assert_eq!(found.hold, Some(Hold::Own));
    }

    #[test]
    fn who_is_leaving_ending_or_not_ready_is_named() {
        let cases: [(&str, Change); 3] = [
            ("is not ready", |pod| pod["status"]["conditions"] = json!([])),
            ("is terminating", |pod| pod["metadata"]["deletionTimestamp"] = START.into()),
            ("is leaving", |pod| {
                pod["metadata"]["annotations"][crate::base::member::REMOVAL_REQUEST] =
                    r#"{"member":"7"}"#.into();
            }),
        ];
        for (said, change) in cases {
            let found =
                seen(etcd("two", "http://src:2380", &["two-0"]), &[pod("two", 9, change)], &[]);
            let unhealthy = &found[0].absences[0].why;
            assert!(unhealthy.contains("two-0"), "{said}: {unhealthy}");
            assert!(unhealthy.contains(said), "{said}: {unhealthy}");
        }
    }
}
