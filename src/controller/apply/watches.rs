//! What is watched: Etcds, and every object with the controller's label.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::future::ready;
use futures_util::stream::{BoxStream, iter, select_all};
use futures_util::{Stream, StreamExt};
use kube::core::DynamicObject;
use kube::runtime::WatchStreamExt;
use kube::runtime::controller::ReconcileRequest;
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::{Config, Error, Event, watcher};
use kube::{Api, Client};

use super::cache::{Cache, Key, Keys, Name, name_of};
use super::client::etcds;
use super::tolerant::Tolerant;
use super::{index, phase_metrics, upgrades};
use crate::controller::apply::health::Health;
use crate::controller::kind::{Kind, Resource};
use crate::controller::render::{MANAGED_BY, MANAGER, PART_OF};
use crate::etcd::raw::{at, items_of};
use crate::kubernetes::watch_failed;
use crate::member::{MEMBER_REPORT, Report, SeenStarts};

/// Objects a page of a list.
const PAGE: u32 = 100;

/// Each StatefulSet whose pods mount a directory of their node.
pub(super) const WITH_HOST_PATH: Key = Key::Set("hostPath");
/// Every `EtcdOpsTask`.
pub(super) const ALL_TASKS: Key = Key::Set("all");

/// The caches that the watches fill.
pub(super) struct Watches {
    pub(super) etcds: Arc<Cache>,
    /// The Etcds with nothing but their names, for the queue of reconciliations.
    pub(super) names: Store<DynamicObject>,
    pub(super) objects: BTreeMap<Kind, Arc<Cache>>,
    pub(super) pods: Arc<Cache>,
    /// Claims of members' volumes, which bear the labels of their StatefulSet's selector.
    pub(super) claims: Arc<Cache>,
    pub(super) last_reports: LastReports,
    pub(super) ops_tasks: Arc<Cache>,
    pub(super) related: RelatedEtcds,
}

/// The related Etcds of each Etcd, as it has seen them last. They are reconciled when its budget changes, since each waits for
/// the others to hold evictions back.
#[derive(Clone, Default)]
pub(super) struct RelatedEtcds(Arc<Mutex<HashMap<EtcdRef, Vec<EtcdRef>>>>);

type EtcdRef = ObjectRef<DynamicObject>;

fn reference((namespace, name): &Name) -> EtcdRef {
    ObjectRef::new_with(name, etcds()).within(namespace)
}

impl RelatedEtcds {
    pub(super) fn note(&self, etcd: &Name, related: &BTreeSet<Name>) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if related.is_empty() {
            all.remove(&reference(etcd));
        } else {
            all.insert(reference(etcd), related.iter().map(reference).collect());
        }
    }

    /// Adds the related Etcds to each one that is to be reconciled.
    fn follow(&self, changes: Changes) -> Changes {
        let all = Arc::clone(&self.0);
        let with_related = move |Ok(change): Result<ReconcileRequest<DynamicObject>, Infallible>| {
            let related = all.lock().unwrap_or_else(PoisonError::into_inner).get(&change.obj_ref).cloned();
            let related = related.into_iter().flatten().map(ReconcileRequest::from);
            iter(std::iter::once(change).chain(related).map(Ok))
        };
        changes.flat_map(with_related).boxed()
    }
}

/// The last reports of members' pods before they were deleted, which show how far their volumes had come. An agent writes it as
/// its last act, and the pod may be gone before its Etcd is reconciled.
#[derive(Clone, Default)]
pub(super) struct LastReports(Arc<Mutex<ByEtcd>>);

/// By Etcd, and then by pod.
type ByEtcd = HashMap<Name, BTreeMap<String, SeenStarts>>;

impl LastReports {
    fn note(&self, pod: &DynamicObject) -> Option<()> {
        let metadata = &pod.metadata;
        let report =
            Report::read(crate::renamed::annotation(metadata.annotations.as_ref(), MEMBER_REPORT)?).ok()?;
        self.all().entry(belongs_to(pod)?).or_default().insert(metadata.name.clone()?, report.seen()?);
        Some(())
    }

    /// Of an Etcd's pods, by pod.
    pub(super) fn of(&self, etcd: &Name) -> Vec<(String, SeenStarts)> {
        self.all().get(etcd).cloned().into_iter().flatten().collect()
    }

    pub(super) fn forget(&self, etcd: &Name) {
        self.all().remove(etcd);
    }

    fn all(&self) -> std::sync::MutexGuard<'_, ByEtcd> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Etcds that are to be reconciled.
type Changes = BoxStream<'static, Result<ReconcileRequest<DynamicObject>, Infallible>>;

impl Watches {
    /// Waits until everything has been listed once, so that no object counts as missing that isn't known yet.
    pub(super) async fn are_ready(&self) {
        for cache in self.objects.values() {
            cache.listed().await;
        }
        self.pods.listed().await;
    }

    pub(super) fn object(&self, kind: Kind, namespace: &str, name: &str) -> Option<DynamicObject> {
        self.objects.get(&kind)?.get(namespace, name)
    }

    pub(super) fn find(&self, kind: Kind, key: &Key) -> Vec<DynamicObject> {
        self.objects.get(&kind).map(|cache| cache.find(key)).unwrap_or_default()
    }
}

/// Nothing is watched before the changes are polled.
pub(super) fn start(client: &Client, health: &Arc<Health>) -> (Watches, Changes) {
    let (all, ours) = (Config::default(), Config::default().labels(&format!("{MANAGED_BY}={MANAGER}")));
    let events = |resource: Resource, config: &Config| {
        let (resource, name) = resource.describe();
        let events = watcher(Api::all_with(client.clone(), &resource), config.clone().page_size(PAGE));
        logged(events.default_backoff(), name, Arc::clone(health)).map(Tolerant::unwrap_event)
    };
    let mut names = Writer::new(etcds());
    let reader = names.as_reader();
    let of_etcds = |etcd: &DynamicObject| {
        [phase_metrics::keys(etcd), index::sources(etcd), upgrades::keys(etcd)].concat()
    };
    let note = move |event: Event<DynamicObject>| {
        names.apply_watcher_event(&event.modify(|etcd| {
            let (namespace, name) = name_of(etcd);
            *etcd = DynamicObject::new(&name, &etcds()).within(&namespace);
        }));
    };
    let (etcds, changes) = watched(events(Resource::Etcd, &all), of_etcds, |etcd| Some(name_of(etcd)), note);
    let mut streams = vec![changes];
    let (mut objects, related) = (BTreeMap::new(), RelatedEtcds::default());
    for kind in Kind::ALL {
        let keys: Keys = match kind {
            Kind::ConfigMap => index::recorded_cluster,
            Kind::StatefulSet => host_path,
            _ => |_| Vec::new(),
        };
        let (cache, changes) = watched(events(Resource::Object(kind), &ours), keys, belongs_to, drop);
        objects.insert(kind, cache);
        streams.push(if kind == Kind::PodDisruptionBudget { related.follow(changes) } else { changes });
    }
    let last_reports = LastReports::default();
    let noted = last_reports.clone();
    let note = move |event| {
        if let Event::Delete(pod) = event {
            // A pod that never reported has nothing to remember.
            let _ = noted.note(&pod);
        }
    };
    let of_pods = |pod: &DynamicObject| {
        belongs_to(pod).map(Key::Etcd).into_iter().chain(index::reported_clusters(pod)).collect()
    };
    let (pods, changes) = watched(events(Resource::Pod, &ours), of_pods, belongs_to, note);
    streams.push(changes);
    let claims = events(Resource::Claim, &ours);
    let (claims, changes) = watched(claims, |_| Vec::new(), belongs_to, drop);
    streams.push(changes);
    let of_tasks =
        |task: &DynamicObject| etcd_of_task(task).map(Key::Etcd).into_iter().chain([ALL_TASKS]).collect();
    let (ops_tasks, changes) = watched(events(Resource::Task, &all), of_tasks, etcd_of_task, drop);
    streams.push(changes);
    (
        Watches { etcds, names: reader, objects, pods, claims, last_reports, ops_tasks, related },
        select_all(streams).boxed(),
    )
}

fn host_path(set: &DynamicObject) -> Vec<Key> {
    let volumes = items_of(at(&set.data, "spec.template.spec.volumes"));
    volumes.iter().filter_map(|volume| volume.get("hostPath").map(|_| WITH_HOST_PATH)).collect()
}

/// Finds the Etcd that a task is about. It may wait for the result.
fn etcd_of_task(task: &DynamicObject) -> Option<Name> {
    Some((task.metadata.namespace.clone()?, task.data.pointer("/spec/etcdName")?.as_str()?.to_owned()))
}

/// Finds the Etcd that an object belongs to, by its labels.
pub(super) fn belongs_to(object: &DynamicObject) -> Option<Name> {
    Some((object.metadata.namespace.clone()?, object.metadata.labels.as_ref()?.get(PART_OF)?.clone()))
}

/// Fills a cache. `then` gets each event after the cache has it.
fn watched(
    events: impl Stream<Item = Event<DynamicObject>> + Send + 'static,
    keys: Keys,
    etcd_of: fn(&DynamicObject) -> Option<Name>,
    mut then: impl FnMut(Event<DynamicObject>) + Send + 'static,
) -> (Arc<Cache>, Changes) {
    let cache = Arc::new(Cache::new(keys));
    let filled = Arc::clone(&cache);
    // After an interrupted watch, objects that are gone bring no event. What is left of them is seen when their Etcd is
    // reconciled.
    let touched = events.filter_map(move |mut event| {
        filled.apply(&mut event);
        let etcd = match &event {
            Event::Apply(object) | Event::InitApply(object) | Event::Delete(object) => etcd_of(object),
            Event::Init | Event::InitDone => None,
        };
        then(event);
        ready(etcd.map(|etcd| Ok(reference(&etcd).into())))
    });
    (cache, touched.boxed())
}

/// Logs failures, and lets the watch go on.
fn logged<K: Send + 'static>(
    events: impl Stream<Item = Result<Event<K>, Error>> + Send + 'static,
    resource: &'static str,
    health: Arc<Health>,
) -> impl Stream<Item = Event<K>> + Send + 'static {
    events.filter_map(move |event| {
        let report = |error| health.not_watched(resource, &watch_failed(error, resource).to_string());
        let event = event.map_err(report).ok();
        // The beginning of a list proves nothing.
        if !matches!(event, None | Some(Event::Init)) {
            health.watched(resource);
        }
        ready(event)
    })
}

/// Returns watches that stay empty until a test fills them.
#[cfg(test)]
pub(super) fn unconnected() -> Watches {
    start(&unconnected_client(), &Arc::new(Health::new(super::Metrics::default()))).0
}

#[cfg(test)]
pub(super) fn unconnected_client() -> Client {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let client = runtime
        .block_on(async { Client::try_from(kube::Config::new("http://127.0.0.1:1".parse().unwrap())) });
    client.unwrap()
}
