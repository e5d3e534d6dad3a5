//! The cache of Etcds for reviews that need more than one object, with limits.
//!
//! An ordinary Etcd takes 1 to 3 KB here: only the fields that rules read, as compact JSON.
//!
//! The limits exist because anybody who may create Etcds decides how much there is to keep. The
//! controller has a watch of its own, since the controller needs whole objects, and runs in another
//! Deployment with another account.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::SystemTime;

use jiff::civil::Date;
use kube::runtime::watcher::Event;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::sync::watch;

use super::watched::WatchedEtcd;
use crate::base::util::ready_state::ReadyState;
use crate::etcd::{BackupPlace, BackupPlaces};
use crate::rules::RuleLevel;
use crate::rules::input::Join;
use crate::webhook::admission::{Asked, Lookup, Neighbours, Policy, Stored};

/// What to do if an Etcd isn't in the cache.
const REMEDY: &str = "change spec.replicas of the Etcd itself";

/// The limits of the cache.
#[derive(Clone, Copy, Debug)]
struct CacheLimits {
    /// The most Etcds: many times what one cluster runs.
    objects: usize,
    /// The most bytes of JSON in total.
    bytes: usize,
    /// The most bytes of JSON per Etcd. An Etcd with a source cluster of ten members, with five
    /// long URLs each, has 100 KB.
    object_bytes: usize,
}

const BOUNDS: CacheLimits =
    CacheLimits { objects: 10_000, bytes: 64 * 1024 * 1024, object_bytes: 256 * 1024 };

/// The most values of an Etcd that is checked against the rules. Checking such an Etcd takes up to
/// 3 MiB for a moment.
const CHECKED_VALUES_MAX: usize = 10_000;

/// The ids and levels of an Etcd's findings. An entry of `--rule-levels` may end on a date, so such
/// dates divide the future into *periods*, and the findings are listed for each. The date is the
/// end of that period, or `None` for the last one.
type BrokenRules = Box<[(&'static str, RuleLevel, Option<Date>)]>;

/// The metrics of the cache.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    synced: Gauge,
    objects: Gauge,
    bytes: Gauge,
    errors: Counter,
}

impl Metrics {
    /// Registers the metrics.
    pub fn register(&self, registry: &mut Registry) {
        registry.register(
            "etcd_warden_cache_synced",
            "Whether the server has listed all Etcds of the cluster",
            self.synced.clone(),
        );
        registry.register(
            "etcd_warden_cache_objects",
            "Etcds in the watch cache",
            self.objects.clone(),
        );
        registry.register(
            "etcd_warden_cache_bytes",
            "Size of the Etcds in the watch cache",
            self.bytes.clone(),
        );
        registry.register(
            "etcd_warden_cache_errors",
            "Failed requests to list or watch Etcds",
            self.errors.clone(),
        );
    }
}

/// All Etcds of the cluster, within the limits of the cache.
#[derive(Debug)]
pub(crate) struct Etcds {
    bounds: CacheLimits,
    metrics: Metrics,
    /// The policy by which each incoming Etcd is checked, for the metrics. `None` checks nothing.
    scanner: Option<Policy>,
    state: RwLock<CacheState>,
    /// The last resource version that a review has named, and that the cache didn't have. From this
    /// the watch learns that it may hang.
    missed: watch::Sender<Option<MissedChange>>,
    /// Whether the Etcds come from a file, which nothing brings up to date.
    is_from_file: AtomicBool,
}

/// A version of an Etcd that the API server had, and the cache didn't.
#[derive(Clone, Debug)]
pub(super) struct MissedChange {
    key: String,
    version: String,
}

#[derive(Debug, Default)]
struct CacheState {
    /// The Etcds that lookups read.
    kept: CachedEtcds,
    /// A list in progress, which replaces `kept` once the list is complete.
    listing: Option<CachedEtcds>,
    synced: bool,
    error: Option<WatchError>,
}

/// Why the watch is interrupted.
#[derive(Debug)]
pub(super) struct WatchError {
    pub(super) message: String,
    pub(super) is_crd_missing: bool,
}

#[derive(Debug, Default)]
struct CachedEtcds {
    entries: HashMap<String, CachedEtcd>,
    bytes: usize,
    /// The keys of the Etcds that there was no room for.
    left_out: HashSet<String>,
    /// The keys of the Etcds that name a source, which are few.
    joiners: BTreeSet<String>,
}

#[derive(Debug)]
struct CachedEtcd {
    uid: String,
    version: String,
    /// `None` if the Etcd is too long for the cache.
    json: Option<Arc<str>>,
    /// Where the Etcd's backups are.
    backups: Option<BackupPlace>,
    /// The source that the Etcd names.
    join: Option<Join>,
    is_hibernated: bool,
    /// The rules that the Etcd breaks regardless of other Etcds, or `None` if the Etcd wasn't
    /// checked.
    broken: Option<BrokenRules>,
}

impl CachedEtcd {
    /// Whether the cache has this resource version, or a later one.
    fn has_reached(&self, version: &str) -> bool {
        match (self.version.parse::<u128>(), version.parse::<u128>()) {
            (Ok(cached), Ok(asked)) => cached >= asked,
            _ => self.version == version,
        }
    }

    /// Returns the bytes that count for the limit of the cache.
    fn bytes(&self) -> usize {
        self.json.as_deref().map_or(0, str::len)
            + self.join.as_ref().map_or(0, Join::bytes)
            + self.broken.as_deref().map_or(0, size_of_val)
    }
}

/// Numbers of stored Etcds.
#[derive(Debug, Default)]
pub(super) struct FindingCounts {
    /// The Etcds that break a rule, or get a warning.
    pub(super) by_rule: BTreeMap<(&'static str, RuleLevel), i64>,
    /// The Etcds that are too large, or too many, to be checked.
    pub(super) unchecked: i64,
}

impl Etcds {
    /// Creates an empty cache, which isn't synced yet.
    pub(crate) fn new(metrics: Metrics) -> Self {
        Self::bounded(metrics, BOUNDS)
    }

    fn bounded(metrics: Metrics, bounds: CacheLimits) -> Self {
        Self {
            bounds,
            metrics,
            scanner: None,
            state: RwLock::default(),
            missed: watch::Sender::default(),
            is_from_file: AtomicBool::new(false),
        }
    }

    /// Creates an empty cache that also checks its Etcds against the rules.
    pub(crate) fn scanning(metrics: Metrics, scanner: Policy) -> Self {
        Self { scanner: Some(scanner), ..Self::new(metrics) }
    }

    /// Fills the cache without a cluster.
    pub(crate) fn fill(&self, etcds: Vec<WatchedEtcd>) {
        self.is_from_file.store(true, Ordering::Relaxed);
        let events = [Event::Init].into_iter().chain(etcds.into_iter().map(Event::InitApply));
        events.chain([Event::InitDone]).for_each(|event| self.apply_event(event));
    }

    fn build_entry(&self, watched: &WatchedEtcd) -> CachedEtcd {
        let json = Some(watched.json()).filter(|json| json.len() <= self.bounds.object_bytes);
        let (etcd, namespace) = watched.parse().unwrap_or_default();
        CachedEtcd {
            uid: watched.uid().to_owned(),
            version: watched.version().to_owned(),
            json: json.map(Arc::from),
            backups: BackupPlace::of(&etcd, namespace),
            join: Join::from_etcd(&etcd, namespace),
            is_hibernated: etcd.spec.get().is_some_and(|spec| spec.replicas.number() == Some(0)),
            broken: json.and_then(|json| self.find_broken_rules(watched, json)),
        }
    }

    fn find_broken_rules(&self, watched: &WatchedEtcd, json: &str) -> Option<BrokenRules> {
        let mut scanner = Cow::Borrowed(self.scanner.as_ref()?);
        let (namespace, name) = watched.key()?;

        // No watch event comes when a level ends, so the later periods are checked in advance.
        let mut broken = BTreeSet::new();
        loop {
            let end = scanner.levels.next_end(namespace, name);
            let found = scanner.scan(json, namespace, Neighbours::default(), CHECKED_VALUES_MAX)?;
            broken.extend(found.iter().map(|finding| (finding.rule, finding.level, end)));

            let Some(end) = end else { return Some(broken.into_iter().collect()) };
            let next_period = scanner.levels.on(end);
            scanner.to_mut().levels = next_period;
        }
    }

    /// Counts the Etcds that break each rule. Returns `None` until the first list is complete.
    pub(super) fn count_findings(&self, now: SystemTime) -> Option<FindingCounts> {
        let state = self.read();
        if !state.synced {
            return None;
        }

        let scanner = self.scanner.as_ref()?.at(now);
        // Each pair of a rule and a level is a series of the metric, which exists even at zero.
        let in_use = scanner.levels.in_use().filter(|(_, level)| *level != RuleLevel::Off);
        let mut counts = FindingCounts {
            by_rule: in_use.map(|series| (series, 0)).collect(),
            unchecked: i64::try_from(state.kept.left_out.len()).unwrap_or(i64::MAX),
        };

        let entries = &state.kept.entries;
        let mut places = BackupPlaces::default();
        places.extend(
            entries.iter().filter_map(|(key, entry)| Some((entry.backups.as_ref()?, key.clone()))),
        );
        // Finds the overlapping prefixes, which `neighbours` looks up below.
        places.find_overlaps();

        for (key, entry) in entries {
            let (namespace, name) = key.split_once('/').unwrap_or_default();
            let neighbours = entry
                .backups
                .as_ref()
                .map_or_default(|place| scanner.neighbours(place, key, &places));

            // The Etcd's own findings are those of the current period, which its end identifies.
            let current_end = scanner.levels.next_end(namespace, name);
            let own = entry.broken.iter().flatten().filter(|(_, _, end)| *end == current_end);
            let own = own.map(|(rule, level, _)| (*rule, *level));
            for series in own.chain(scanner.scan_neighbours(namespace, name, &neighbours)) {
                *counts.by_rule.entry(series).or_default() += 1;
            }
            counts.unchecked += i64::from(entry.broken.is_none());
        }

        Some(counts)
    }

    /// Applies an event of the watch.
    pub(super) fn apply_event(&self, event: Event<WatchedEtcd>) {
        // The rules run before the lock is taken, so that no review waits for them.
        let entry = match &event {
            Event::InitApply(watched) | Event::Apply(watched) => Some(self.build_entry(watched)),
            Event::Init | Event::InitDone | Event::Delete(_) => None,
        };

        let mut state = self.write();
        match (event, entry) {
            (Event::Init, _) => state.listing = Some(CachedEtcds::default()),
            (Event::InitApply(watched), Some(entry)) => {
                if let Some(listing) = &mut state.listing {
                    listing.put(&watched, entry, self.bounds);
                }
            }
            (Event::InitDone, _) => {
                state.kept = state.listing.take().unwrap_or_default();
                state.synced = true;
            }
            (Event::Apply(watched), Some(entry)) => state.kept.put(&watched, entry, self.bounds),
            (Event::Delete(watched), _) => state.kept.remove(&watched),
            (Event::InitApply(_) | Event::Apply(_), None) => {}
        }

        // An event clears the error, unless a list is still in progress: that may fail again.
        if state.listing.is_none() && state.error.take().is_some() {
            tracing::info!(etcds = state.kept.entries.len(), "Etcds are watched again");
        }
        self.update_metrics(&state);
    }

    /// Returns a receiver of the changes that reviews show before the watch does.
    pub(super) fn missed_changes(&self) -> watch::Receiver<Option<MissedChange>> {
        self.missed.subscribe()
    }

    pub(super) fn is_listing(&self) -> bool {
        self.read().listing.is_some()
    }

    pub(super) fn has_seen(&self, change: &MissedChange) -> bool {
        self.read().kept.entries.get(&change.key).is_some_and(|it| it.has_reached(&change.version))
    }

    /// Records that a list or watch failed. Returns whether the error is new.
    pub(super) fn record_error(&self, error: WatchError) -> bool {
        self.metrics.errors.inc();
        let mut state = self.write();
        let is_new = state.error.as_ref().is_none_or(|known| known.message != error.message);
        state.error = Some(error);
        is_new
    }

    /// Returns whether the cache is complete and up to date. It isn't ready before its first list.
    pub(crate) fn health(&self) -> ReadyState {
        let state = self.read();
        match (&state.error, state.synced) {
            // Without the CRD there are no Etcds to wait for.
            (Some(WatchError { message, is_crd_missing: true }), _) => ReadyState::Degraded(
                format!("there are no Etcds in this cluster, install the CRD: {message}").into(),
            ),
            (Some(error), false) => ReadyState::NotReady(error.message.clone().into()),
            (None, false) => {
                ReadyState::NotReady("the first list of all Etcds is under way".into())
            }
            (Some(error), true) => {
                ReadyState::Degraded(format!("the watch is interrupted: {}", error.message).into())
            }
            (None, true) if !state.kept.left_out.is_empty() => {
                ReadyState::Degraded(self.describe_full(&state.kept).into())
            }
            (None, true) => ReadyState::Good,
        }
    }

    /// Returns the first Etcd, apart from the named Etcd, whose backups are at a matching place.
    fn find_by_backups(
        &self,
        (namespace, name): (&str, &str),
        matches: impl Fn(&BackupPlace) -> bool,
    ) -> Option<String> {
        let state = self.read();
        let own = key(namespace, name);
        let others =
            state.kept.entries.iter().filter(|(key, entry)| {
                entry.backups.as_ref().is_some_and(&matches) && **key != own
            });
        others.map(|(key, _)| key).min().cloned()
    }

    fn describe_full(&self, kept: &CachedEtcds) -> String {
        format!(
            "{} Etcds are not kept: there is room for {} of {} MiB together",
            kept.left_out.len(),
            self.bounds.objects,
            self.bounds.bytes / 1024 / 1024
        )
    }

    fn update_metrics(&self, state: &CacheState) {
        let number = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
        self.metrics.synced.set(i64::from(state.synced));
        self.metrics.objects.set(number(state.kept.entries.len()));
        self.metrics.bytes.set(number(state.kept.bytes));
    }

    // No code that can panic runs while a lock is held.
    fn read(&self) -> RwLockReadGuard<'_, CacheState> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, CacheState> {
        self.state.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CachedEtcds {
    fn put(&mut self, watched: &WatchedEtcd, entry: CachedEtcd, bounds: CacheLimits) {
        let Some((namespace, name)) = watched.key() else {
            tracing::warn!("an Etcd without a readable name is passed over");
            return;
        };

        self.remove(watched);
        let bytes = entry.bytes();
        if self.entries.len() >= bounds.objects || self.bytes + bytes > bounds.bytes {
            if self.left_out.is_empty() {
                tracing::error!(
                    namespace,
                    name,
                    objects = self.entries.len(),
                    bytes = self.bytes,
                    "the cache of Etcds is full: Scales of this and further ones are rejected"
                );
            }

            self.left_out.insert(key(namespace, name));
            return;
        }

        self.bytes += bytes;
        if entry.join.is_some() {
            self.joiners.insert(key(namespace, name));
        }
        self.entries.insert(key(namespace, name), entry);
    }

    fn remove(&mut self, watched: &WatchedEtcd) {
        let Some((namespace, name)) = watched.key() else { return };
        let key = key(namespace, name);
        self.left_out.remove(&key);
        self.joiners.remove(&key);
        if let Some(entry) = self.entries.remove(&key) {
            self.bytes -= entry.bytes();
        }
    }
}

// Neither a namespace nor a name contains a slash.
fn key(namespace: &str, name: &str) -> String {
    format!("{namespace}/{name}")
}

impl Stored for Etcds {
    fn etcd(&self, asked: &Asked<'_>) -> Lookup {
        let state = self.read();
        if !state.synced {
            return Lookup::NotYet(
                "this server has not listed the Etcds of the cluster yet".to_owned(),
            );
        }
        let key = key(asked.namespace, asked.name);
        let entry = state.kept.entries.get(&key);
        if entry.is_none() && !state.kept.left_out.is_empty() {
            // The cache is full, so waiting for the Etcd may not help.
            return Lookup::NotYet(format!("{}, or {REMEDY}", self.describe_full(&state.kept)));
        }

        // A file never catches up with a review's resource version, so any version will do then.
        let is_from_file = self.is_from_file.load(Ordering::Relaxed);
        let version = if is_from_file { None } else { asked.resource_version };
        let why = match entry {
            None => "this server has not seen the Etcd yet",
            Some(entry) if asked.uid.is_some_and(|uid| uid != entry.uid) => {
                "this server has seen an earlier Etcd of that name only"
            }
            Some(entry) if version.is_none_or(|version| entry.has_reached(version)) => {
                return match &entry.json {
                    Some(json) => Lookup::Found(Arc::clone(json)),
                    None => {
                        Lookup::NotYet(format!("the Etcd is too long to be kept here, {REMEDY}"))
                    }
                };
            }
            Some(_) if state.error.is_some() => {
                "this server's watch is interrupted, and the Etcd has changed since"
            }
            Some(_) => "this server has not seen the Etcd's last change yet",
        };

        // The watch restarts if this version doesn't arrive soon.
        if let Some(version) = version {
            self.missed.send_replace(Some(MissedChange { key, version: version.to_owned() }));
        }
        Lookup::NotYet(why.to_owned())
    }

    fn with_backups_at(&self, place: &BackupPlace, except: (&str, &str)) -> Option<String> {
        self.find_by_backups(except, |other| other == place)
    }

    fn with_backups_near(&self, place: &BackupPlace, except: (&str, &str)) -> Option<String> {
        self.find_by_backups(except, |other| other.overlaps(place))
    }

    fn visit_joins(&self, visit: &mut dyn FnMut(&Join)) {
        let kept = &self.read().kept;
        kept.joiners.iter().filter_map(|key| kept.entries.get(key)?.join.as_ref()).for_each(visit);
    }

    fn is_hibernated(&self, namespace: &str, name: &str) -> bool {
        self.read().kept.entries.get(&key(namespace, name)).is_some_and(|it| it.is_hibernated)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: CacheLimits = CacheLimits { objects: 2, bytes: 1000, object_bytes: 300 };

    fn etcd(name: &str, uid: &str, version: &str, more: &str) -> WatchedEtcd {
        WatchedEtcd::from_json(&format!(
            r#"{{"metadata":{{"name":"{name}","namespace":"shop","uid":"{uid}","resourceVersion":"{version}"}},"spec":{{"storageClass":"{more}"}}}}"#
        ))
    }

    fn cache(listed: &[WatchedEtcd]) -> Etcds {
        let etcds = Etcds::bounded(Metrics::default(), SMALL);
        etcds.apply_event(Event::Init);
        for watched in listed {
            etcds.apply_event(Event::InitApply(watched.clone()));
        }

        etcds.apply_event(Event::InitDone);
        etcds
    }

    fn look_up(etcds: &Etcds, name: &str, uid: &str, version: &str) -> Result<Arc<str>, String> {
        let asked =
            Asked { namespace: "shop", name, uid: Some(uid), resource_version: Some(version) };
        match etcds.etcd(&asked) {
            Lookup::Found(json) => Ok(json),
            Lookup::NotYet(why) => Err(why),
        }
    }

    #[test]
    fn counts_follow_the_end_of_a_level_without_an_event() {
        let levels: crate::rules::Levels = "shop/main/references=warn@1980-01-01".parse().unwrap();
        let policy = Policy { levels: levels.at(SystemTime::UNIX_EPOCH), ..Policy::default() };
        let etcds = Etcds::scanning(Metrics::default(), policy);
        etcds.fill(vec![etcd("main", "u", "1", "No Name"), etcd("other", "v", "1", "No Name")]);

        for (time, expected) in [(SystemTime::UNIX_EPOCH, [1, 1]), (SystemTime::now(), [0, 2])] {
            let counts = etcds.count_findings(time).unwrap().by_rule;
            let count = |level| counts.get(&("references", level)).copied().unwrap_or_default();
            assert_eq!([RuleLevel::Warn, RuleLevel::Reject].map(count), expected);
        }
    }

    #[test]
    fn lookup_before_the_list_is_complete_fails() {
        let etcds = Etcds::new(Metrics::default());
        assert!(matches!(etcds.health(), ReadyState::NotReady(_)));
        etcds.apply_event(Event::Init);
        etcds.apply_event(Event::InitApply(etcd("main", "u", "1", "")));

        assert!(look_up(&etcds, "main", "u", "1").unwrap_err().contains("not listed"));
        etcds.apply_event(Event::InitDone);
        assert!(look_up(&etcds, "main", "u", "1").unwrap().contains("main"));
        assert_eq!(etcds.health(), ReadyState::Good);
    }

    #[test]
    fn lookup_of_a_deleted_or_recreated_etcd_fails() {
        let etcds = cache(&[etcd("main", "u", "1", "")]);
        assert!(look_up(&etcds, "main", "other", "9").unwrap_err().contains("earlier"));
        etcds.apply_event(Event::Delete(etcd("main", "u", "1", "")));
        assert!(look_up(&etcds, "main", "u", "1").unwrap_err().contains("not seen"));
        etcds.apply_event(Event::Apply(etcd("main", "other", "9", "new")));
        assert!(look_up(&etcds, "main", "other", "9").unwrap().contains("new"));
    }

    #[test]
    fn outdated_etcd_decides_no_scale() {
        let etcds = cache(&[etcd("main", "u", "1", "")]);
        assert!(look_up(&etcds, "main", "u", "0").is_ok());
        assert!(look_up(&etcds, "main", "u", "2").unwrap_err().contains("last change"));
        let away = || WatchError { message: "away".to_owned(), is_crd_missing: false };
        assert!(etcds.record_error(away()));
        assert!(!etcds.record_error(away()), "said once");
        assert_eq!(etcds.health(), ReadyState::Degraded("the watch is interrupted: away".into()));
        assert!(look_up(&etcds, "main", "u", "2").unwrap_err().contains("interrupted"));
        assert!(look_up(&etcds, "main", "u", "1").is_ok());

        // A list that has only begun doesn't prove that the watch works again.
        etcds.apply_event(Event::Init);
        assert!(look_up(&etcds, "main", "u", "2").is_err());

        etcds.apply_event(Event::InitApply(etcd("main", "u", "2", "")));
        etcds.apply_event(Event::InitDone);
        assert!(look_up(&etcds, "main", "u", "2").is_ok());
    }

    #[test]
    fn backups_at_a_place_belong_to_another_etcd() {
        let backed_up = |name: &str, prefix: &str| {
            format!(
                r#"{{"metadata":{{"name":"{name}","namespace":"shop"}},"spec":{{"backup":{{"store":{{"provider":"S3","container":"b","prefix":"{prefix}"}}}}}}}}"#
            )
        };
        let etcds = cache(&[
            WatchedEtcd::from_json(&backed_up("old", "x")),
            WatchedEtcd::from_json(&backed_up("new", "y")),
        ]);
        let other = |prefix: &str, name: &str| {
            let place = WatchedEtcd::from_json(&backed_up(name, prefix)).backup_place().unwrap();
            etcds.with_backups_at(&place, ("shop", name))
        };

        assert_eq!(other("x", "new").as_deref(), Some("shop/old"));
        assert_eq!(other("x", "old"), None);
        assert_eq!(other("z", "new"), None);

        etcds.apply_event(Event::Delete(WatchedEtcd::from_json(&backed_up("old", "x"))));
        assert_eq!(other("x", "new"), None);
    }

    #[test]
    fn health_without_the_crd_is_degraded() {
        let etcds = Etcds::new(Metrics::default());
        etcds.record_error(WatchError { message: "404".to_owned(), is_crd_missing: true });
        assert!(matches!(etcds.health(), ReadyState::Degraded(why) if why.contains("CRD")));
    }

    #[test]
    fn full_cache_leaves_out_new_etcds() {
        let etcds =
            cache(&[etcd("a", "u", "1", ""), etcd("b", "u", "1", ""), etcd("c", "u", "1", "")]);
        assert!(look_up(&etcds, "b", "u", "1").is_ok());
        assert!(
            look_up(&etcds, "c", "u", "1")
                .unwrap_err()
                .contains("spec.replicas of the Etcd itself")
        );
        let ReadyState::Degraded(why) = etcds.health() else { panic!("not degraded") };
        assert!(why.starts_with("1 Etcds are not kept"), "{why}");

        // An update of an Etcd without room doesn't make it two.
        etcds.apply_event(Event::Apply(etcd("c", "u", "2", "")));
        let ReadyState::Degraded(why) = etcds.health() else { panic!("not degraded") };
        assert!(why.starts_with("1 Etcds are not kept"), "{why}");

        // An Etcd that is already in the cache is updated, not left out.
        etcds.apply_event(Event::Apply(etcd("a", "u", "2", "changed")));
        assert!(look_up(&etcds, "a", "u", "2").unwrap().contains("changed"));

        etcds.apply_event(Event::Delete(etcd("c", "u", "2", "")));
        assert_eq!(etcds.health(), ReadyState::Good);
    }

    #[test]
    fn lookup_of_a_too_long_etcd_fails() {
        let etcds = cache(&[etcd("a", "u", "1", &"x".repeat(400))]);
        assert!(look_up(&etcds, "a", "u", "1").unwrap_err().contains("too long"));
    }

    #[test]
    fn metrics_follow_the_bytes_in_the_cache() {
        let etcds = cache(&[etcd("a", "u", "1", "")]);
        let before = etcds.metrics.bytes.get();
        etcds.apply_event(Event::Apply(etcd("a", "u", "2", &"x".repeat(50))));
        assert_eq!(etcds.metrics.bytes.get(), before + 50);
        etcds.apply_event(Event::Delete(etcd("a", "u", "2", "")));
        assert_eq!((etcds.metrics.bytes.get(), etcds.metrics.objects.get()), (0, 0));
    }
}
