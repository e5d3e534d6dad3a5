//! What is watched: Etcds, and every object with the controller's label.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::ready;
use futures_util::stream::{BoxStream, iter, select_all};
use futures_util::{StreamExt, TryStreamExt as _};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::Client;
use kube::core::DynamicObject;
use kube::runtime::controller::ReconcileRequest;
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::{Config, Event};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::OnceCell;
use tokio::time::sleep;

use super::cache::{Cache, CacheKey, FirstList, KeyFunction, Name, name_of};
use super::client::etcds;
use super::feed::{CacheChange, Feed};
use super::lookups::Lookups;
use super::rests::{ReportingPod, Rests};
use super::watcher::Watcher;
use super::{index, phase_metrics, upgrades};
use crate::base::member::{MEMBER_REPORT, Report, SeenStarts};
use crate::controller::apply::health::Health;
use crate::controller::kind::{Kind, Resource};
use crate::controller::render::{MANAGED_BY, MANAGER, PART_OF};
use crate::controller::typed::PodLike as _;
use crate::controller::typed::{MetadataExt as _, parse};
use crate::etcd::namespaces::{Namespaces, WatchScope};

/// How often to check whether the first lists are complete. It is short, since the command `render`
/// waits for them too.
const LISTING_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Each StatefulSet whose pods mount a directory of their node.
pub(super) const WITH_HOST_PATH: CacheKey = CacheKey::Set("hostPath");
/// Every `EtcdOpsTask`.
pub(super) const ALL_TASKS: CacheKey = CacheKey::Set("all");

/// The caches that the watches fill.
pub(super) struct Watches {
    pub(super) etcds: Arc<Cache>,
    /// The Etcds with nothing but their names, for the queue of reconciliations.
    pub(super) names: Store<DynamicObject>,
    pub(super) objects: BTreeMap<Kind, Arc<Cache>>,
    pub(super) pods: Arc<Cache>,
    /// The members' PVCs, which bear the labels of their StatefulSet's selector.
    pub(super) claims: Arc<Cache>,
    pub(super) last_reports: LastReports,
    /// The settled Etcds, for which a report that is merely renewed causes no reconciliation.
    pub(super) rests: Rests,
    pub(super) ops_tasks: Arc<Cache>,
    pub(super) related: RelatedEtcds,
    pub(super) lookups: Arc<Lookups>,
    pub(super) namespaces: Namespaces,
    ready: OnceCell<()>,
}

/// For each Etcd, the other Etcds in the same etcd cluster, as of its last reconciliation. When an
/// Etcd's `PodDisruptionBudget` changes, these are reconciled too: an Etcd takes a voter away only
/// once the budgets of all of them forbid evictions.
#[derive(Clone, Default)]
pub(super) struct RelatedEtcds(Arc<Mutex<HashMap<EtcdRef, Vec<EtcdRef>>>>);

type EtcdRef = ObjectRef<DynamicObject>;

fn etcd_ref((namespace, name): &Name) -> EtcdRef {
    ObjectRef::new_with(name, etcds()).within(namespace)
}

impl RelatedEtcds {
    pub(super) fn record(&self, etcd: &Name, related: &BTreeSet<Name>) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if related.is_empty() {
            all.remove(&etcd_ref(etcd));
        } else {
            all.insert(etcd_ref(etcd), related.iter().map(etcd_ref).collect());
        }
    }

    /// Adds the related Etcds to each Etcd that is to be reconciled.
    fn add_related(&self, changes: ReconcileRequests) -> ReconcileRequests {
        let all = Arc::clone(&self.0);
        let requests = changes.flat_map(
            move |Ok(change): Result<ReconcileRequest<DynamicObject>, Infallible>| {
                let related = all
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .get(&change.obj_ref)
                    .cloned();
                let related = related.into_iter().flatten().map(ReconcileRequest::from);
                iter(std::iter::once(change).chain(related).map(Ok))
            },
        );
        requests.boxed()
    }
}

/// From the last report of each deleted pod: how often its member had started, and what it had
/// committed. An agent writes that report as its last act, and the pod may be gone before its Etcd
/// is reconciled.
#[derive(Clone, Default)]
pub(super) struct LastReports(Arc<Mutex<StartsByEtcd>>);

/// By Etcd, and then by pod.
type StartsByEtcd = HashMap<Name, BTreeMap<String, SeenStarts>>;

impl LastReports {
    fn record(&self, pod: &DynamicObject) -> Option<()> {
        let metadata = &pod.metadata;
        let text =
            crate::base::member::find_annotation(metadata.annotations.as_ref(), MEMBER_REPORT)?;
        let report = Report::read(text).ok()?;
        self.all()
            .entry(belongs_to(pod)?)
            .or_default()
            .insert(metadata.name.clone()?, report.seen_starts()?);
        Some(())
    }

    /// Returns the starts in the last reports of an Etcd's pods, by pod.
    pub(super) fn for_etcd(&self, etcd: &Name) -> Vec<(String, SeenStarts)> {
        self.all().get(etcd).cloned().into_iter().flatten().collect()
    }

    pub(super) fn forget(&self, etcd: &Name) {
        self.all().remove(etcd);
    }

    fn all(&self) -> std::sync::MutexGuard<'_, StartsByEtcd> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Etcds that are to be reconciled.
type ReconcileRequests = BoxStream<'static, Result<ReconcileRequest<DynamicObject>, Infallible>>;

impl Watches {
    /// Waits until each namespace has been listed once or is denied, so that no object counts as
    /// missing that isn't known yet.
    pub(super) async fn wait_until_ready(&self) {
        self.ready.get_or_init(|| self.wait_for_first_lists()).await;
    }

    async fn wait_for_first_lists(&self) {
        for scope in self.namespaces.watch_scopes() {
            while !self.is_listed(&scope) && !self.is_denied(&scope) {
                sleep(LISTING_CHECK_INTERVAL).await;
            }
        }
    }

    /// Whether the caches know a namespace. To the controller, any other namespace is like another
    /// Kubernetes cluster.
    pub(super) fn is_namespace_cached(&self, namespace: &str) -> bool {
        self.is_listed(&self.namespaces.watch_scope_of(namespace))
    }

    /// Whether the `EtcdOpsTasks` of a namespace are known. The CRD of the tasks may be missing.
    pub(super) fn sees_tasks(&self, namespace: &str) -> bool {
        self.ops_tasks.listing(&self.namespaces.watch_scope_of(namespace)) == FirstList::Complete
    }

    /// Whether the first lists are complete. That of the tasks may have failed instead, since their
    /// CRD is optional.
    fn is_listed(&self, scope: &WatchScope) -> bool {
        self.required_caches().all(|cache| cache.listing(scope) == FirstList::Complete)
            && matches!(self.ops_tasks.listing(scope), FirstList::Complete | FirstList::Failed)
    }

    fn is_denied(&self, scope: &WatchScope) -> bool {
        self.required_caches()
            .chain([&self.ops_tasks])
            .any(|cache| cache.listing(scope) == FirstList::Denied)
    }

    /// Lists the caches that must be complete. A PVC that its cache lacks is read from the API
    /// server.
    fn required_caches(&self) -> impl Iterator<Item = &Arc<Cache>> {
        self.objects.values().chain([&self.etcds, &self.pods])
    }

    pub(super) fn object(&self, kind: Kind, namespace: &str, name: &str) -> Option<Value> {
        self.objects.get(&kind)?.get(namespace, name)
    }

    pub(super) fn find<T: DeserializeOwned>(&self, kind: Kind, key: &CacheKey) -> Vec<T> {
        self.objects.get(&kind).map_or_default(|cache| cache.find(key))
    }
}

/// Creates the caches and their watches. Nothing is watched before the returned stream is polled.
pub(super) fn start(
    client: &Client,
    health: &Arc<Health>,
    namespaces: &Namespaces,
) -> (Watches, ReconcileRequests) {
    let unfiltered = WatchFactory { client, health, namespaces, config: Config::default() };
    let labelled = WatchFactory {
        config: Config::default().labels(&format!("{MANAGED_BY}={MANAGER}")),
        ..unfiltered
    };
    let (lookups, woken) = Lookups::start(client.clone(), namespaces.clone());
    let mut streams: Vec<ReconcileRequests> =
        vec![woken.map(|etcd| Ok(etcd_ref(&etcd).into())).boxed()];

    let mut names = Writer::new(etcds());
    // Mark the store as ready at once. Each namespace has a list of its own, and kube would replace
    // the whole store with each list, so the store only gets `Apply` and `Delete`.
    names.apply_watcher_event(&Event::InitDone);
    let name_store = names.as_reader();
    let (etcds, changes) = watch_etcds(&unfiltered, names, Arc::clone(&lookups));
    streams.push(changes);

    let mut objects = BTreeMap::new();
    let related = RelatedEtcds::default();
    for kind in Kind::ALL {
        let keys: KeyFunction = match kind {
            Kind::ConfigMap => config_map_keys,
            Kind::StatefulSet => host_path_keys,
            _ => |_| Vec::new(),
        };
        let (cache, changes) =
            labelled.watch(Resource::Object(kind), keys, belongs_to, always_wake);
        objects.insert(kind, cache);
        streams.push(if kind == Kind::PodDisruptionBudget {
            related.add_related(changes)
        } else {
            changes
        });
    }

    let last_reports = LastReports::default();
    let rests = Rests::default();
    let (pods, changes) = watch_pods(&labelled, last_reports.clone(), rests.clone());
    streams.push(changes);
    let (claims, changes) =
        labelled.watch(Resource::Claim, |_| Vec::new(), belongs_to, always_wake);
    streams.push(changes);
    let (ops_tasks, changes) =
        unfiltered.watch(Resource::Task, task_keys, etcd_of_task, always_wake);
    streams.push(changes);

    let watches = Watches {
        etcds,
        names: name_store,
        objects,
        pods,
        claims,
        last_reports,
        rests: rests.clone(),
        ops_tasks,
        related,
        lookups,
        namespaces: namespaces.clone(),
        ready: OnceCell::new(),
    };
    let requests = select_all(streams).inspect_ok(move |request| {
        let ObjectRef { namespace, name, .. } = &request.obj_ref;
        rests.wake(&(namespace.clone().unwrap_or_default(), name.clone()));
    });
    (watches, requests.boxed())
}

/// Watches the Etcds, keeps their `names` up to date, and drops the lookups of a deleted Etcd.
fn watch_etcds(
    factory: &WatchFactory<'_>,
    mut names: Writer<DynamicObject>,
    lookups: Arc<Lookups>,
) -> (Arc<Cache>, ReconcileRequests) {
    factory.watch(
        Resource::Etcd,
        etcd_keys,
        |etcd| Some(name_of(etcd)),
        move |change, etcd| {
            let (namespace, name) = name_of(etcd);
            let bare = DynamicObject::new(&name, &etcds()).within(&namespace);
            if change == CacheChange::Stored {
                names.apply_watcher_event(&Event::Apply(bare));
            } else {
                names.apply_watcher_event(&Event::Delete(bare));
                lookups.forget(&(namespace, name));
            }
            true
        },
    )
}

/// Watches the pods, and keeps the last report of a deleted pod.
fn watch_pods(
    factory: &WatchFactory<'_>,
    last_reports: LastReports,
    rests: Rests,
) -> (Arc<Cache>, ReconcileRequests) {
    factory.watch(Resource::Pod, pod_keys, belongs_to, move |change, pod| {
        if change == CacheChange::Deleted {
            // A pod that never reported has nothing to remember.
            let _ = last_reports.record(pod);
        }

        let Some(etcd) = belongs_to(pod) else { return true };
        let version = if change == CacheChange::Stored { ReportingPod::read(pod) } else { None };
        let is_only_renewed = rests.note_pod(&etcd, pod.metadata.name(), version, Timestamp::now());
        !is_only_renewed
    })
}

fn etcd_keys(etcd: &DynamicObject) -> Vec<CacheKey> {
    [phase_metrics::keys(etcd), index::sources(etcd), upgrades::keys(etcd)].concat()
}

fn pod_keys(pod: &DynamicObject) -> Vec<CacheKey> {
    belongs_to(pod).map(CacheKey::Etcd).into_iter().chain(index::reported_clusters(pod)).collect()
}

fn config_map_keys(map: &DynamicObject) -> Vec<CacheKey> {
    belongs_to(map).map(CacheKey::Etcd).into_iter().chain(index::recorded_clusters(map)).collect()
}

fn task_keys(task: &DynamicObject) -> Vec<CacheKey> {
    etcd_of_task(task).map(CacheKey::Etcd).into_iter().chain([ALL_TASKS]).collect()
}

fn host_path_keys(set: &DynamicObject) -> Vec<CacheKey> {
    let Ok(set) = parse::<StatefulSet>(&set.data) else { return Vec::new() };
    let volumes = set.pod_spec().volumes.iter().flatten();
    volumes.filter(|volume| volume.host_path.is_some()).map(|_| WITH_HOST_PATH).collect()
}

/// Finds the Etcd that a task is about. That Etcd may wait for the task's result.
fn etcd_of_task(task: &DynamicObject) -> Option<Name> {
    Some((
        task.metadata.namespace.clone()?,
        task.data.pointer("/spec/etcdName")?.as_str()?.to_owned(),
    ))
}

/// Finds the Etcd that an object belongs to, by its labels.
fn belongs_to(object: &DynamicObject) -> Option<Name> {
    Some((
        object.metadata.namespace.clone()?,
        object.metadata.labels.as_ref()?.get(PART_OF)?.clone(),
    ))
}

const fn always_wake(_: CacheChange, _: &DynamicObject) -> bool {
    true
}

/// Starts watches that select the same objects, in all of the controller's namespaces.
struct WatchFactory<'a> {
    client: &'a Client,
    health: &'a Arc<Health>,
    namespaces: &'a Namespaces,
    config: Config,
}

impl WatchFactory<'_> {
    /// Fills a cache. `on_change` gets each change once the cache is updated, and returns whether
    /// the Etcd has to be reconciled.
    fn watch(
        &self,
        resource: Resource,
        keys: KeyFunction,
        etcd_of: fn(&DynamicObject) -> Option<Name>,
        mut on_change: impl FnMut(CacheChange, &DynamicObject) -> bool + Send + 'static,
    ) -> (Arc<Cache>, ReconcileRequests) {
        let cache = Arc::new(Cache::new(keys));
        let feeds = self.namespaces.watch_scopes().into_iter().map(|scope| Feed {
            watcher: Watcher::for_objects(self.client, resource, scope, self.config.clone()),
            cache: Arc::clone(&cache),
            health: Arc::clone(self.health),
        });

        let requests =
            select_all(feeds.map(Feed::into_changes)).filter_map(move |(change, object)| {
                let needs_reconcile = on_change(change, &object);
                let etcd = if needs_reconcile { etcd_of(&object) } else { None };
                ready(etcd.map(|etcd| Ok(etcd_ref(&etcd).into())))
            });
        (cache, requests.boxed())
    }
}

/// Returns watches that stay empty until a test fills them.
#[cfg(test)]
pub(super) fn unconnected() -> Watches {
    start(
        &unconnected_client(),
        &Arc::new(Health::new(super::Metrics::default())),
        &Namespaces::default(),
    )
    .0
}

#[cfg(test)]
pub(super) fn unconnected_client() -> Client {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let client = runtime.block_on(async {
        Client::try_from(kube::Config::new("http://127.0.0.1:1".parse().unwrap()))
    });
    client.unwrap()
}
