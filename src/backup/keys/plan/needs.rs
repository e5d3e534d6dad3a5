//! Finds the objects that an object depends on, and checks that each dependency exists or is
//! written by the undo.
//!
//! `states.from` is the earlier moment, and `states.live` the running cluster. An *opaque* object
//! is encrypted or in CBOR, so it shows no UID and no owners.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use super::{KeyVerdict, Options, States, UndoSteps};
use crate::backup::keys::details::Details;
use crate::backup::keys::filter::Filter;
use crate::backup::keys::names::{
    ADDRESSES, CLAIMS, ENDPOINTS, LOGICAL_CLUSTERS, NAMESPACES, NODES, REPLICA_SETS, SERVICES,
    VOLUMES,
};
use crate::backup::keys::object::{Object, Owner};
use crate::backup::keys::place::ControlPlane;
use crate::backup::keys::state::{Version, objects};
use crate::base::text::printable;

pub(super) const DERIVED: &str = "its controller maintains it";

/// Whether Kubernetes would create an equivalent of an object, if an undo didn't restore the
/// object.
pub(super) fn is_replaceable(object: &Object) -> bool {
    match object.resource.as_str() {
        REPLICA_SETS | "controllerrevisions" => object.controller().is_some(),
        "configmaps" => object.name == "kube-root-ca.crt",
        other => other == ADDRESSES,
    }
}

pub(super) const RETAIN: &str = "Kubernetes could delete its disk. To keep that, create the PV \
                                 yourself with the reclaim policy Retain";

/// The kinds whose controllers adopt existing objects, each with the resource of the adopted
/// objects.
const ADOPTIONS: [(&str, &str); 4] = [
    ("Deployment", REPLICA_SETS),
    ("StatefulSet", "controllerrevisions"),
    ("StatefulSet", CLAIMS),
    ("DaemonSet", "controllerrevisions"),
];

/// A key that an object depends on.
#[derive(Clone, Debug)]
pub(crate) struct Prerequisite {
    pub(crate) key: Vec<u8>,
    pub(crate) role: Role,
}

/// What a needed key is to an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The object's namespace, CRD, node, Service, workspace or `APIBinding`, or a PVC of a
    /// StatefulSet. Any object of that name will do.
    Place,
    /// An owner, with its UID.
    Owner(String),
    /// An owner that is written later, and then adopts the object. If the owner came first, its
    /// controller would begin without the rollout history, or with empty PVCs.
    Adopter(String),
    /// The `IPAddress` of a Service.
    Address,
    /// The PVC of a PV, with its UID.
    Claim(String),
    /// The PV of a PVC. The PV is written after the PVC.
    Volume,
}

/// A UID or a name, which means something only in its control plane. A copy of a cluster has the
/// same UIDs.
type Scoped<'k> = (Option<&'k ControlPlane>, &'k str);

pub(super) const fn scoped<'k>(object: &'k Object, word: &'k str) -> Scoped<'k> {
    (object.plane.as_ref(), word)
}

/// Returns the API server and the resource of an object. The workspaces of kcp share their
/// encryption keys and API versions.
pub(super) fn storage(object: &Object) -> (Option<&str>, &str) {
    (object.plane.as_ref().map(|plane| &*plane.prefix), &object.resource)
}

/// The inputs of a plan, with lookup tables over the objects of all control planes.
pub(super) struct Cluster<'k> {
    pub(super) states: States<'k>,
    pub(super) options: &'k Options,
    /// The key of each UID, at the earlier moment or now.
    by_uid: HashMap<Scoped<'k>, &'k [u8]>,
    /// The opaque objects of both moments, by name.
    opaque: HashMap<Scoped<'k>, Vec<(&'k [u8], &'k Object)>>,
    /// The key of kcp's `APIBinding` for a resource, at the earlier moment or now.
    bindings: HashMap<Scoped<'k>, &'k [u8]>,
    /// For each [`storage`] of the running cluster, the encryption keys and the API versions that
    /// are in use.
    pub(super) formats: HashMap<(Option<&'k str>, &'k str), HashSet<String>>,
    /// For the UID of an owner, the key of a present dependent that no controller would replace.
    pub(super) live_dependents: HashMap<Scoped<'k>, &'k [u8]>,
    /// The UIDs that had dependents at the earlier moment.
    pub(super) former_owners: HashSet<Scoped<'k>>,
}

/// Returns the keys that are restored together with an object, even if the filter doesn't select
/// these keys.
pub(super) fn companions(object: &Object, filter: &Filter) -> Vec<Vec<u8>> {
    let has_own_endpoints = matches!(object.details, Details::Service { has_selector: false, .. });
    // A CRD returns only with all of its objects. Otherwise the kind would seem fully restored.
    let takes_whole_kind = filter.namespaces.is_empty() && filter.prefix.is_empty();

    let mut keys = bound_keys(object);
    if has_own_endpoints {
        keys.push(object.key_with_same_name(ENDPOINTS));
    }
    if takes_whole_kind {
        keys.extend(object.definition());
    }
    keys
}

/// Returns the keys of a Service's addresses, or of a PVC's PV.
fn bound_keys(object: &Object) -> Vec<Vec<u8>> {
    match &object.details {
        Details::Service { addresses, .. } => {
            addresses.iter().map(|address| object.key_of(ADDRESSES, address)).collect()
        }
        Details::Claim { volume } if !volume.is_empty() => vec![object.key_of(VOLUMES, volume)],
        _ => Vec::new(),
    }
}

impl<'k> Cluster<'k> {
    pub(super) fn new(states: States<'k>, options: &'k Options) -> Self {
        let mut cluster = Self {
            states,
            options,
            by_uid: HashMap::new(),
            opaque: HashMap::new(),
            bindings: HashMap::new(),
            formats: HashMap::new(),
            live_dependents: HashMap::new(),
            former_owners: objects(states.from)
                .flat_map(|(_, object)| {
                    object.owners.iter().map(|owner| scoped(object, &owner.uid))
                })
                .collect(),
        };

        for (key, object) in objects(states.from).chain(objects(states.live)) {
            if let Some(uid) = &object.uid {
                cluster.by_uid.insert(scoped(object, uid), key);
            } else {
                let same_name = cluster.opaque.entry(scoped(object, &object.name));
                same_name.or_default().push((key, object));
            }
            if let Details::Binding { resources } = &object.details {
                let bound = resources.iter().map(|resource| (scoped(object, resource), key));
                cluster.bindings.extend(bound);
            }
        }

        for (key, object) in objects(states.live) {
            let format = object
                .encryption
                .as_ref()
                .map_or_else(|| object.api_version(), |encryption| encryption.key.clone());
            cluster.formats.entry(storage(object)).or_default().insert(format);
            let is_derived = matches!(object.details, Details::Pod { .. } | Details::Derived)
                || is_replaceable(object);
            if !object.is_terminating && !is_derived {
                let owners = object.owners.iter().map(|owner| (scoped(object, &owner.uid), key));
                cluster.live_dependents.extend(owners);
            }
        }

        cluster
    }

    /// Returns the running cluster's objects of a resource, in the control plane of `object`, by
    /// the start of `NAMESPACE/NAME`.
    pub(super) fn live_objects(
        &self,
        object: &Object,
        resource: &str,
        start: &str,
    ) -> impl Iterator<Item = (&'k [u8], &'k Object)> + use<'k> {
        let prefix = object.key_of(resource, start);
        let later = self.states.live.range(prefix.clone()..);
        let found = later.take_while(move |(key, _)| key.starts_with(&prefix));
        found.filter_map(|(key, version)| Some((key.as_slice(), version.object.as_deref()?)))
    }

    /// Returns the key of an owner that existed at the earlier moment or exists now.
    pub(super) fn owner_key(&self, object: &Object, owner: &Owner) -> Option<&'k [u8]> {
        if let Some(key) = self.by_uid.get(&scoped(object, &owner.uid)) {
            return Some(key);
        }

        // An opaque object shows no UID, so its name, kind and namespace must do.
        let same_name = self.opaque.get(&scoped(object, &owner.name))?;
        let (key, _) = same_name.iter().find(|(_, other)| {
            other.is_called(&owner.kind) && ["", &object.namespace].contains(&&*other.namespace)
        })?;
        Some(key)
    }

    /// Returns an owner in the running cluster.
    pub(super) fn live_owner(&self, object: &Object, owner: &Owner) -> Option<&'k Version> {
        self.live_with_uid(self.owner_key(object, owner)?, &owner.uid)
    }

    /// Returns a key's present version, if that is the object with this UID. An opaque object
    /// counts as that object unless it was created again, with another value, since the earlier
    /// moment.
    fn live_with_uid(&self, key: &[u8], uid: &str) -> Option<&'k Version> {
        let live = self.states.live.get(key)?;
        let is_as_then =
            |old: &Version| old.create_revision == live.create_revision || old.has_value_of(live);
        live.uid()
            .map_or_else(|| self.states.from.get(key).is_none_or(is_as_then), |own| own == uid)
            .then_some(live)
    }

    /// Returns the keys that an object depends on.
    pub(super) fn needs(&self, object: &Object) -> Vec<Prerequisite> {
        let exists = |key: &Vec<u8>| {
            self.states.from.contains_key(key) || self.states.live.contains_key(key)
        };

        let mut places = vec![object.key_of(NAMESPACES, &object.namespace)];
        places.extend(object.definition());
        if object.resource == ENDPOINTS {
            places.push(object.key_with_same_name(SERVICES));
        }
        if object.resource != LOGICAL_CLUSTERS {
            places.extend(object.plane.as_ref().and_then(ControlPlane::logical_cluster));
        }
        places.extend(self.bindings.get(&scoped(object, &object.resource)).map(|key| key.to_vec()));

        // Some of these keys don't apply, such as the namespace of a cluster-scoped object.
        let mut needs: Vec<_> =
            places.into_iter().filter(exists).map(|key| (key, Role::Place)).collect();
        for owner in &object.owners {
            let Some(key) = self.owner_key(object, owner) else { continue };
            let former = self.states.from.get(key).and_then(|version| version.object.as_deref());
            // The owner is gone too, and is of the built-in kind, not a custom resource of that
            // name.
            let is_adopted = object.owners.len() == 1
                && ADOPTIONS.contains(&(&owner.kind, &object.resource))
                && self.live_with_uid(key, &owner.uid).is_none()
                && former.is_some_and(|owner| owner.custom().is_none());
            let role = if is_adopted { Role::Adopter } else { Role::Owner };
            needs.push((key.to_vec(), role(owner.uid.clone())));
        }

        let bound = bound_keys(object).into_iter();
        match &object.details {
            Details::Service { .. } => {
                needs.extend(bound.filter(exists).map(|key| (key, Role::Address)));
            }
            Details::Claim { .. } => needs.extend(bound.map(|key| (key, Role::Volume))),
            Details::Volume { claim: Some((name, uid)), is_retained: false, .. } => {
                needs.push((object.key_of(CLAIMS, name), Role::Claim(uid.clone())));
            }
            // Only a deleted StatefulSet needs its PVCs first.
            Details::Set { templates, ordinals, .. }
                if !self.states.live.contains_key(&object.key_with_same_name(&object.resource)) =>
            {
                let claims = templates
                    .iter()
                    .flat_map(|template| self.former_claims(object, template, ordinals));
                needs.extend(claims.map(|key| (key, Role::Place)));
            }
            Details::Pod { node, .. } if !node.is_empty() => {
                needs.push((object.key_of(NODES, node), Role::Place));
            }
            _ => {}
        }

        needs.into_iter().map(|(key, role)| Prerequisite { key, role }).collect()
    }

    /// Returns the earlier moment's PVCs of one template of a StatefulSet. They must be written
    /// first, or the StatefulSet would create empty ones. Leaves out a PVC that has several owners
    /// or a Pod as its owner, since it can only be written after the StatefulSet.
    fn former_claims(&self, set: &Object, template: &str, ordinals: &Range<u64>) -> Vec<Vec<u8>> {
        let prefix = set.key_of(CLAIMS, &format!("{}/{template}-{}-", set.namespace, set.name));
        let later = self.states.from.range(prefix.clone()..);
        let found =
            later.map_while(|(key, version)| Some((key, key.strip_prefix(&*prefix)?, version)));

        let used = found.filter_map(|(key, ordinal, version)| {
            let owners = &version.restorable().object.as_ref()?.owners;
            let comes_first = owners.len() <= 1 && owners.iter().all(|owner| owner.kind != "Pod");
            (comes_first && ordinals.contains(&str::from_utf8(ordinal).ok()?.parse().ok()?))
                .then(|| key.clone())
        });
        used.collect()
    }

    /// Returns the writes that lack a dependency, each with its verdict.
    pub(super) fn unmet(&self, steps: &UndoSteps<'_>) -> Vec<(Vec<u8>, KeyVerdict)> {
        let writes = || steps.values().filter(|step| step.verdict == KeyVerdict::Write);
        let needed: HashSet<&[u8]> =
            writes().flat_map(|step| &step.needs).map(|need| &*need.key).collect();
        let unmet = writes().filter_map(|step| {
            let key = step.change.key;
            let object = step.object()?;
            // An `IPAddress` is restored only for a Service that is restored too.
            if object.resource == ADDRESSES && !needed.contains(key) {
                return Some((key.to_vec(), KeyVerdict::LeftOut(DERIVED)));
            }

            let (need, what) = step
                .needs
                .iter()
                .find_map(|need| Some((need, self.describe_lack(object, need, steps)?)))?;
            let advice = if matches!(need.role, Role::Claim(_)) {
                format!(". Without it, {RETAIN}")
            } else {
                String::new()
            };
            let why = format!("needs {}, which {what}{advice}", printable(&need.key));
            Some((key.to_vec(), KeyVerdict::Refused(why)))
        });
        unmet.collect()
    }

    /// Says what is wrong with a key that `object` needs, as the end of "needs KEY, which …".
    /// Returns `None` if the need is met.
    fn describe_lack(
        &self,
        object: &Object,
        Prerequisite { key, role }: &Prerequisite,
        steps: &UndoSteps<'_>,
    ) -> Option<&'static str> {
        let old = self.states.from.get(key);
        let written = written(steps, key);
        // The version that the needed key has once the undo is written.
        let needed = match (written, self.states.live.get(key)) {
            (Some(written), _) => written,
            (None, Some(live)) if self.will_be_deleted(live, steps) => {
                return Some("is being deleted: run this again when it is gone");
            }
            (None, Some(live)) => live,
            (None, None) if steps.contains_key(&**key) => return Some("isn't brought back"),
            (None, None) if old.is_some() => return Some("is missing: select it too"),
            (None, None) => return Some("was already gone: choose an earlier --from"),
        };

        match (role, needed.details()) {
            (Role::Owner(uid) | Role::Adopter(uid), _)
                if written.map_or_else(
                    || self.live_with_uid(key, uid).is_none(),
                    |version| version.uid().is_some_and(|own| own != uid),
                ) =>
            {
                Some("has a new UID, so the garbage collector would delete this")
            }
            // The `IPAddress` was created again while this Service didn't exist.
            (Role::Address, _)
                if needed.uid() != old.and_then(Version::uid)
                    && !self.states.live.contains_key(&object.key_with_same_name(SERVICES)) =>
            {
                Some("was given away")
            }
            (Role::Claim(uid), _) if needed.uid() != Some(uid) => Some("has another UID"),
            (Role::Claim(_), Details::Claim { volume })
                if !["", &object.name].contains(&&**volume) =>
            {
                Some("is bound to another PV")
            }
            (Role::Volume, _) if needed.is_ending() => Some(
                "is about to lose its disk: give it the reclaim policy Retain now, and run this \
                 again",
            ),
            (Role::Volume, Details::Volume { claim: Some((_, uid)), .. })
                if Some(uid) != object.uid.as_ref() =>
            {
                Some("is bound to another PVC")
            }
            _ => None,
        }
    }

    /// Whether an object of the running cluster is being deleted: by itself, with its namespace, or
    /// with all of its owners.
    fn will_be_deleted(&self, version: &'k Version, steps: &UndoSteps<'_>) -> bool {
        // Walks up the owners. One chain of owners that stays is enough to keep the object.
        let mut open: Vec<&Object> = version.object.as_deref().into_iter().collect();
        let mut seen = HashSet::new();
        while let Some(object) = open.pop() {
            let namespace = self.states.live.get(&object.key_of(NAMESPACES, &object.namespace));
            if object.is_terminating || namespace.is_some_and(Version::is_terminating) {
                continue;
            }

            let is_restored = |owner| {
                self.owner_key(object, owner).is_some_and(|key| written(steps, key).is_some())
            };
            if object.owners.is_empty() || object.owners.iter().any(is_restored) {
                return false;
            }

            let owners = object.owners.iter().filter(|owner| seen.insert(&owner.uid));
            open.extend(
                owners.filter_map(|owner| self.live_owner(object, owner)?.object.as_deref()),
            );
        }

        // No chain stays. But Kubernetes deletes only objects, and no plain keys.
        version.object.is_some()
    }
}

/// Returns the version that a key is going to get.
fn written<'k>(steps: &UndoSteps<'k>, key: &[u8]) -> Option<&'k Version> {
    let step = steps.get(key).filter(|step| step.verdict == KeyVerdict::Write)?;
    step.change.before.map(Version::restorable)
}
