//! Looks up stored Etcds: those that have joined an Etcd, and the one that a Scale belongs to. A
//! Scale is validated as an update of that Etcd.

use std::cell::LazyCell;
use std::fmt::Debug;
use std::sync::Arc;

use super::answer::Rejection;
use super::case::UpdatePair;
use super::review::DEPTH_MAX;
use super::shape::shape;
use crate::etcd::{BackupPlace, Etcd, Field, Int32, LEAVE_FINALIZER, Spec};
use crate::rules::input::Join;
use crate::rules::{
    Findings, Joiner, PeerUrls, REPLICAS, Request, RuleLevel, SCALE_UNCHECKED, View, source_peers,
    warning,
};

/// Provides the stored Etcds that this process knows.
pub trait Stored: Debug + Send + Sync {
    /// Returns the Etcd as JSON, with all fields that rules read.
    fn etcd(&self, asked: &Asked<'_>) -> Lookup;

    /// Returns namespace and name of an Etcd that has its backups at a place, apart from the one
    /// with this namespace and name. Returns `None` if this process knows of none.
    fn with_backups_at(&self, place: &BackupPlace, except: (&str, &str)) -> Option<String>;

    /// Like [`Self::with_backups_at`], but for backups at a place that
    /// [overlaps](BackupPlace::overlaps) the given place.
    fn with_backups_near(&self, _place: &BackupPlace, _except: (&str, &str)) -> Option<String> {
        None
    }

    /// Calls `visit` with the join of each Etcd that names a source.
    fn visit_joins(&self, _visit: &mut dyn FnMut(&Join)) {}

    /// Whether an Etcd is stored with 0 replicas.
    fn is_hibernated(&self, _namespace: &str, _name: &str) -> bool {
        false
    }
}

/// Adds to an Etcd's view what only the other stored Etcds show: which of them have joined this
/// one, and how many of its source members belong to a hibernated Etcd.
pub(super) fn with_joins<'a>(mut view: View<'a>, stored: Option<&dyn Stored>) -> View<'a> {
    let Some(stored) = stored else { return view };
    // Only our own controller sets this finalizer. It reports the cluster's real member list in the
    // status, so the rules needn't infer anything from other Etcds.
    let is_run_by_our_controller = view.has_finalizer(LEAVE_FINALIZER);
    if is_run_by_our_controller {
        return view;
    }

    // The URLs are computed only if some Etcd names a source, which is rare.
    let urls = LazyCell::new(|| PeerUrls::from_view(&view));
    let mut joiners: Vec<Joiner> = Vec::new();
    stored.visit_joins(&mut |join| joiners.extend(join.as_joiner_of(&urls)));

    let sources = source_peers(&view);
    let source_etcds = sources.iter().filter_map(|peer| peer.etcd());
    view.hibernated_sources =
        source_etcds.filter(|(namespace, name)| stored.is_hibernated(namespace, name)).count();
    view.joiners = joiners;
    view
}

/// The Etcd to look up.
#[derive(Clone, Copy, Debug)]
pub struct Asked<'a> {
    /// The Etcd's namespace.
    pub namespace: &'a str,
    /// The Etcd's name.
    pub name: &'a str,
    /// The Etcd's UID. An Etcd with the same name and another UID is a different one.
    pub uid: Option<&'a str>,
    /// The resource version that the review is about.
    pub resource_version: Option<&'a str>,
}

/// The result of a lookup.
#[derive(Clone, Debug)]
pub enum Lookup {
    /// The object as JSON.
    Found(Arc<str>),
    /// The Etcd isn't known yet, and why.
    NotYet(String),
}

/// Validates the update of a Scale as an update of the stored Etcd in which only `spec.replicas`
/// changes. Returns an error if the stored Etcd can't be parsed.
pub(super) fn validate_scale(
    change: &UpdatePair<'_>,
    namespace: &str,
    etcd_json: Option<&str>,
    stored: Option<&dyn Stored>,
    validate: impl Fn(&Request<'_>) -> Findings,
) -> Result<Findings, Rejection> {
    let (Some(etcd_json), Some(old_replicas), Some(new_replicas)) =
        (etcd_json, replicas(&change.old), replicas(&change.new))
    else {
        return Ok(validate_scale_alone(change, namespace, validate));
    };
    let Some(etcd) = parse_stored(etcd_json) else {
        let why =
            "the stored Etcd can't be read: scale it by changing spec.replicas of the Etcd itself";
        return Err(Rejection::not_yet(why.to_owned()));
    };

    let old_etcd = with_replicas(etcd.clone(), old_replicas);
    let new_etcd = with_replicas(etcd, new_replicas);
    let old = with_joins(View::new(&old_etcd, namespace), stored);
    let new = View::new(&new_etcd, namespace);

    let mut found = validate(&Request::Update { old: &old, new: &new });
    // Reports each rejection at `spec.replicas`, the only field of a Scale that the user can fix.
    for finding in found.all.iter_mut().filter(|finding| finding.level == RuleLevel::Reject) {
        finding.move_to(REPLICAS);
    }
    Ok(found)
}

/// Validates a Scale without its Etcd. Runs the few rules that need only the old and the new
/// replica count, and warns that the others haven't run.
fn validate_scale_alone(
    change: &UpdatePair<'_>,
    namespace: &str,
    validate: impl Fn(&Request<'_>) -> Findings,
) -> Findings {
    let old = View::new(&change.old, namespace);
    let new = View::new(&change.new, namespace);
    let mut found = validate(&Request::UpdateScale { old: &old, new: &new });

    if let (Some(before), Some(after)) = (old.replicas(), new.replicas())
        && before != after
    {
        let problem = "the server can't read the Etcd of this Scale, so it hasn't checked a join, \
                       a shared cluster or a hibernation";
        let fix = "change spec.replicas of the Etcd itself, or start the server with access to \
                   Kubernetes or with --stored-etcds";
        found.all.push(warning(REPLICAS, problem).fix(fix).with_id(SCALE_UNCHECKED));
    }
    found
}

fn replicas<'a>(scale: &Etcd<'a>) -> Option<Field<Int32>> {
    scale.spec.get().map(|spec: &Spec<'a>| spec.replicas.clone())
}

/// Returns the Etcd that a Scale belongs to, as JSON. Returns `None` if the server knows no stored
/// Etcds at all, or if the Scale's `spec` is malformed, and an error if the Etcd isn't known yet.
pub(super) fn look_up_scaled_etcd(
    change: &UpdatePair<'_>,
    namespace: &str,
    stored: Option<&dyn Stored>,
) -> Result<Option<Arc<str>>, Rejection> {
    let Some(stored) = stored else { return Ok(None) };
    if !change.old.spec.is_set() || !change.new.spec.is_set() {
        return Ok(None);
    }

    let metadata = change.old.metadata.get();
    let asked = Asked {
        namespace,
        name: metadata.and_then(|metadata| metadata.name.text()).unwrap_or_default(),
        uid: metadata.and_then(|metadata| metadata.uid.text()),
        resource_version: metadata.and_then(|metadata| metadata.resource_version.text()),
    };

    match stored.etcd(&asked) {
        Lookup::Found(json) => Ok(Some(json)),
        Lookup::NotYet(why) => Err(Rejection::not_yet(why)),
    }
}

fn parse_stored(json: &str) -> Option<Etcd<'_>> {
    if shape(json.as_bytes()).depth > DEPTH_MAX {
        return None;
    }
    Etcd::parse(json).filter(|etcd| etcd.spec.is_set())
}

fn with_replicas(mut etcd: Etcd<'_>, replicas: Field<Int32>) -> Etcd<'_> {
    if let Some(spec) = etcd.spec.get_mut() {
        spec.replicas = replicas;
    }
    etcd
}
