//! What is watched: Etcds, and every object with the controller's label.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::fmt::Debug;
use std::hash::Hash;
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::future::ready;
use futures_util::stream::{BoxStream, iter, select_all};
use futures_util::{Stream, StreamExt};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use kube::runtime::WatchStreamExt;
use kube::runtime::controller::ReconcileRequest;
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store, reflector};
use kube::runtime::watcher::{Config, Error, Event, watcher};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;

use crate::controller::apply::health::Health;
use crate::controller::etcd::Etcd;
use crate::controller::kind::Kind;
use crate::controller::observe::RelatedEtcd;
use crate::controller::ops_task::{TASKS, ops_tasks};
use crate::controller::render::{MANAGED_BY, MANAGER, PART_OF};
use crate::etcd::{DEFINITION, GROUP, KIND, RESOURCE, VERSION};
use crate::kubernetes::watch_failed;
use crate::member::{MEMBER_REPORT, Report, SeenStarts};

/// Objects a page of a list.
const PAGE: u32 = 100;

const PODS: &str = "pods";
const CLAIMS: &str = "persistentvolumeclaims";

/// The caches that the watches fill.
pub(super) struct Watches {
    pub(super) etcds: Store<DynamicObject>,
    pub(super) objects: BTreeMap<Kind, Store<DynamicObject>>,
    pub(super) pods: Store<Pod>,
    /// Claims of members' volumes, which bear the labels of their StatefulSet's selector.
    pub(super) claims: Store<PersistentVolumeClaim>,
    pub(super) last_reports: LastReports,
    pub(super) ops_tasks: Store<DynamicObject>,
    pub(super) related: RelatedEtcds,
}

/// The related Etcds of each Etcd, as it has seen them last. They are reconciled when its budget changes, since each waits for
/// the others to hold evictions back.
#[derive(Clone, Default)]
pub(super) struct RelatedEtcds(Arc<Mutex<HashMap<EtcdRef, Vec<EtcdRef>>>>);

type EtcdRef = ObjectRef<DynamicObject>;

impl RelatedEtcds {
    pub(super) fn note(&self, etcd: &Etcd, related: &[RelatedEtcd]) {
        let reference = |namespace: &str, name: &str| ObjectRef::new_with(name, etcds()).within(namespace);
        let names = related.iter().filter_map(|related| related.etcd.split_once('/'));
        let related: Vec<EtcdRef> = names.map(|(namespace, name)| reference(namespace, name)).collect();
        let (own, mut all) =
            (reference(&etcd.namespace, &etcd.name), self.0.lock().unwrap_or_else(PoisonError::into_inner));
        if related.is_empty() {
            all.remove(&own);
        } else {
            all.insert(own, related);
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

/// By namespace and name of the Etcd, and then by pod.
type ByEtcd = HashMap<(String, String), BTreeMap<String, SeenStarts>>;

impl LastReports {
    fn note(&self, pod: &Pod) -> Option<()> {
        let metadata = &pod.metadata;
        let report =
            Report::read(crate::renamed::annotation(metadata.annotations.as_ref(), MEMBER_REPORT)?).ok()?;
        let etcd = metadata.labels.as_ref()?.get(PART_OF)?.clone();
        let key = (metadata.namespace.clone()?, etcd);
        self.all().entry(key).or_default().insert(metadata.name.clone()?, report.seen()?);
        Some(())
    }

    /// Of an Etcd's pods, by pod.
    pub(super) fn of(&self, namespace: &str, etcd: &str) -> Vec<(String, SeenStarts)> {
        let all = self.all();
        let pods = all.get(&(namespace.to_owned(), etcd.to_owned()));
        pods.into_iter().flatten().map(|(pod, seen)| (pod.clone(), *seen)).collect()
    }

    pub(super) fn forget(&self, namespace: &str, etcd: &str) {
        self.all().remove(&(namespace.to_owned(), etcd.to_owned()));
    }

    fn all(&self) -> std::sync::MutexGuard<'_, ByEtcd> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Etcds that are to be reconciled.
type Changes = BoxStream<'static, Result<ReconcileRequest<DynamicObject>, Infallible>>;

/// Describes Etcds for the API server's client.
pub fn etcds() -> ApiResource {
    ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(GROUP, VERSION, KIND), RESOURCE)
}

impl Watches {
    /// Waits until everything has been listed once, so that no object counts as missing that isn't known yet.
    pub(super) async fn are_ready(&self) {
        // A store whose writer is gone is that of a controller that has stopped.
        for store in self.objects.values() {
            let _ = store.wait_until_ready().await;
        }
        let _ = self.pods.wait_until_ready().await;
    }
}

/// Nothing is watched before the changes are polled.
pub(super) fn start(client: &Client, health: &Arc<Health>) -> (Watches, Changes) {
    let ours = || Config::default().labels(&format!("{MANAGED_BY}={MANAGER}")).page_size(PAGE);
    let all = Config::default().page_size(PAGE);
    let api = Api::all_with(client.clone(), &etcds());
    let nothing = |_: &DynamicObject| {};
    let (store, changes) = watched(api, all, etcds(), DEFINITION, health, itself, nothing);
    let mut streams = vec![changes];
    let (mut objects, related) = (BTreeMap::new(), RelatedEtcds::default());
    for kind in Kind::ALL {
        let resource = kind.api_resource();
        let api = Api::all_with(client.clone(), &resource);
        let (store, changes) = watched(api, ours(), resource, kind.resource(), health, belongs_to, nothing);
        objects.insert(kind, store);
        streams.push(if kind == Kind::PodDisruptionBudget { related.follow(changes) } else { changes });
    }
    let last_reports = LastReports::default();
    let noted = last_reports.clone();
    let note = move |pod: &Pod| {
        // A pod that never reported has nothing to remember.
        let _ = noted.note(pod);
    };
    let (pods, changes) = watched(Api::all(client.clone()), ours(), (), PODS, health, belongs_to, note);
    streams.push(changes);
    let api = Api::all(client.clone());
    let (claims, changes) = watched(api, ours(), (), CLAIMS, health, belongs_to, |_| {});
    streams.push(changes);
    let api = Api::all_with(client.clone(), &ops_tasks());
    let all = Config::default().page_size(PAGE);
    let (ops_tasks, changes) = watched(api, all, ops_tasks(), TASKS, health, etcd_of_task, nothing);
    streams.push(changes);
    (
        Watches { etcds: store, objects, pods, claims, last_reports, ops_tasks, related },
        select_all(streams).boxed(),
    )
}

#[allow(clippy::unnecessary_wraps, reason = "one of two for the same argument")]
fn itself(etcd: &DynamicObject) -> Option<ObjectRef<DynamicObject>> {
    Some(ObjectRef::from_obj_with(etcd, etcds()))
}

/// Finds the Etcd that a task is about. It may wait for the result.
fn etcd_of_task(task: &DynamicObject) -> Option<ObjectRef<DynamicObject>> {
    let name = task.data.pointer("/spec/etcdName")?.as_str()?;
    Some(ObjectRef::new_with(name, etcds()).within(task.metadata.namespace.as_deref()?))
}

/// Finds the Etcd that an object belongs to, by its labels.
fn belongs_to<K: Resource>(object: &K) -> Option<ObjectRef<DynamicObject>> {
    let name = object.meta().labels.as_ref()?.get(PART_OF)?;
    let namespace = object.meta().namespace.as_deref()?;
    Some(ObjectRef::new_with(name, etcds()).within(namespace))
}

fn watched<K>(
    api: Api<K>,
    config: Config,
    dynamic: K::DynamicType,
    resource: &'static str,
    health: &Arc<Health>,
    etcd_of: fn(&K) -> Option<ObjectRef<DynamicObject>>,
    deleted: impl Fn(&K) + Send + 'static,
) -> (Store<K>, Changes)
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
    K::DynamicType: Eq + Hash + Clone + Send + Sync,
{
    let writer = Writer::new(dynamic);
    let store = writer.as_reader();
    let events = logged(watcher(api, config).default_backoff(), resource, Arc::clone(health));
    // After an interrupted watch, objects that are gone bring no event. What is left of them is seen when their Etcd is
    // reconciled.
    let touched = reflector(writer, events).filter_map(move |event| {
        if let Ok(Event::Delete(object)) = &event {
            deleted(object);
        }
        let etcd = match event {
            Ok(Event::Apply(object) | Event::InitApply(object) | Event::Delete(object)) => etcd_of(&object),
            Ok(Event::Init | Event::InitDone) | Err(_) => None,
        };
        ready(etcd.map(|etcd| Ok(ReconcileRequest::from(etcd))))
    });
    (store, touched.boxed())
}

/// Logs failures, and lets the watch go on.
fn logged<K: Send + 'static>(
    events: impl Stream<Item = Result<Event<K>, Error>> + Send + 'static,
    resource: &'static str,
    health: Arc<Health>,
) -> impl Stream<Item = Result<Event<K>, Error>> + Send + 'static {
    events.filter_map(move |event| {
        let good = match event {
            Ok(event) => {
                // The beginning of a list proves nothing.
                if !matches!(event, Event::Init) {
                    health.watched(resource);
                }
                Some(Ok(event))
            }
            Err(error) => {
                health.not_watched(resource, &watch_failed(error, resource).to_string());
                None
            }
        };
        ready(good)
    })
}
