//! Learns from the objects in an etcd which API servers use that etcd, and assigns each object to
//! its control plane.
//!
//! An API server's prefix can have any number of segments. A readable value has its kind, namespace
//! and name, and so shows where the prefix ends in its key. The known prefixes then show how to
//! read the keys of *opaque* values, which are encrypted or in CBOR. To *place* an object is to set
//! its control plane, and what else only its key shows.
//!
//! | key | control plane |
//! |---|---|
//! | `/tenant-a/secrets/shop/db` | `/tenant-a`, the API server's `--etcd-prefix` |
//! | `/openshift.io/routes/shop/web` | `/kubernetes.io`, which has the built-in objects |
//! | `/garden/core.gardener.cloud/shoots/shop/a` | the only cluster, or the one with that group |
//! | `/registry/core/secrets/root/shop/db` | `/registry@root`, a workspace of kcp |
//!
//! kcp is an API server with many workspaces, each of which is a control plane.

use std::collections::{BTreeMap, BTreeSet};

use super::built_in::BuiltIn;
use super::details::Details;
use super::names::API_SERVICES;
use super::object::Object;
use super::place::{ControlPlane, Reading, name_custom, strip_object_name};
use super::state::{Keys, Version, objects};

/// The prefixes of the API servers.
#[derive(Debug, Default)]
pub(crate) struct Layout {
    kubernetes: BTreeSet<String>,
    kcp: BTreeSet<String>,
    /// The prefixes of aggregated API servers, which have no built-in objects. Each maps to the
    /// prefix of its cluster, if the cluster is certain.
    aggregated: BTreeMap<String, Option<String>>,
}

/// Whether a key is worth reading only to learn the layout. Every control plane has a Namespace,
/// and an `APIService` for each aggregated API server.
pub(super) fn shows_prefix(key: &[u8]) -> bool {
    key.split(|byte| *byte == b'/')
        .any(|segment| segment == b"namespaces" || segment == b"apiservices")
}

/// How to treat *copies*: Kubernetes objects that an application keeps as JSON, under keys that no
/// API server would choose.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Copies {
    AsObjects,
    AsPlainKeys,
}

impl Layout {
    /// Places the objects of all states by one layout.
    pub(crate) fn apply(states: &mut [&mut Keys], copies: Copies) {
        let layout = Self::learn(states.iter().flat_map(|keys| objects(keys)));
        for (key, version) in states.iter_mut().flat_map(|keys| keys.iter_mut()) {
            layout.place_version(key, version, copies);
        }
    }

    pub(super) fn learn<'k>(objects: impl Iterator<Item = (&'k [u8], &'k Object)>) -> Self {
        let mut layout = Self::default();
        // For each prefix, the API groups of its objects that aren't built in.
        let mut groups: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        // `(prefix, group)` for each group that an `APIService` hands to an aggregated API server.
        let mut delegated: BTreeSet<(&str, &str)> = BTreeSet::new();

        // For each directory of opaque values, one of its keys.
        let mut opaque: BTreeMap<&str, &str> = BTreeMap::new();
        for (key, object) in objects {
            match &object.plane {
                None if object.is_opaque() => {
                    let key = str::from_utf8(key).unwrap_or_default();
                    opaque.extend(key.rsplit_once('/').map(|(directory, _)| (directory, key)));
                }
                Some(plane) if BuiltIn::of_resource(&object.resource).is_some() => {
                    layout.add(&plane.prefix, plane.workspace.is_some());
                    if object.resource == API_SERVICES && object.details != Details::Derived {
                        delegated.extend(
                            object.name.split_once('.').map(|(_, group)| (&*plane.prefix, group)),
                        );
                    }
                }
                Some(ControlPlane { prefix, workspace: None }) => {
                    groups.entry(prefix).or_default().insert(&object.group);
                }
                _ => {}
            }
        }

        // These prefixes are provisional, so that `learn_from_keys` can read keys below them.
        // `find_clusters` keeps only those without built-in objects.
        layout.aggregated = groups.keys().map(|prefix| ((*prefix).to_owned(), None)).collect();
        layout.learn_from_keys(opaque.into_values());
        layout.find_clusters(&groups, &delegated);
        layout
    }

    fn add(&mut self, prefix: &str, is_kcp: bool) {
        let prefixes = if is_kcp { &mut self.kcp } else { &mut self.kubernetes };
        if !prefixes.contains(prefix) {
            prefixes.insert(prefix.to_owned());
        }
    }

    /// Guesses the prefixes that only opaque values have, from a built-in resource in their keys.
    /// The shortest come first, and a guess is dropped if a known prefix explains its key: once
    /// `PREFIX` is known, `PREFIX/example.com/jobs/` has custom resources, and no Jobs.
    fn learn_from_keys<'k>(&mut self, keys: impl Iterator<Item = &'k str>) {
        let guess = |key| {
            Some((key, Reading::all(key, |_, _| true).find(|reading| reading.built_in.is_some())?))
        };
        let mut guesses: Vec<_> = keys.filter_map(guess).collect();
        guesses.sort_by_key(|(_, guess)| guess.prefix.len());
        for (key, guess) in guesses {
            if self.read(key).is_none_or(|known| known.prefix == guess.prefix) {
                self.add(guess.prefix, guess.workspace.is_some());
            }
        }
    }

    /// Finds the cluster of each aggregated API server: the only cluster, or the only cluster with
    /// an `APIService` for the server's groups.
    fn find_clusters(
        &mut self,
        groups: &BTreeMap<&str, BTreeSet<&str>>,
        delegated: &BTreeSet<(&str, &str)>,
    ) {
        self.aggregated.clear();
        for (prefix, groups) in
            groups.iter().filter(|(prefix, _)| !self.kubernetes.contains(**prefix))
        {
            let clusters = self.kubernetes.iter().map(String::as_str).filter(|cluster| {
                self.kubernetes.len() == 1
                    || groups.iter().any(|group| delegated.contains(&(cluster, group)))
            });
            let cluster = match clusters.collect::<Vec<_>>().as_slice() {
                [only] => Some(*only),
                // The aggregated API server is the only user of this etcd.
                [] if self.kubernetes.is_empty() && self.kcp.is_empty() => Some(*prefix),
                _ => None,
            };
            self.aggregated.insert((*prefix).to_owned(), cluster.map(str::to_owned));
        }

        // OpenShift can encrypt every object below `openshift.io`, so that no value shows this
        // prefix. But it is always next to `kubernetes.io`.
        for cluster in &self.kubernetes {
            let openshift = cluster
                .strip_suffix("/kubernetes.io")
                .map(|parent| format!("{parent}/openshift.io"));
            let openshift = openshift.filter(|prefix| !self.kubernetes.contains(prefix));
            self.aggregated.extend(openshift.map(|prefix| (prefix, Some(cluster.clone()))));
        }
    }

    /// Reads a key without its value. One prefix can begin with another, so a built-in resource
    /// wins, and then the longer prefix.
    fn read<'k>(&self, key: &'k str) -> Option<Reading<'k>> {
        Reading::all(key, |prefix, is_kcp| self.has_prefix(prefix, is_kcp))
            .max_by_key(|reading| (reading.built_in.is_some(), reading.prefix.len()))
    }

    fn has_prefix(&self, prefix: &str, is_kcp: bool) -> bool {
        if is_kcp {
            self.kcp.contains(prefix)
        } else {
            self.kubernetes.contains(prefix) || self.aggregated.contains_key(prefix)
        }
    }

    fn place_version(&self, key: &[u8], version: &mut Version, copies: Copies) {
        let Some(object) = &mut version.object else { return };
        self.place(key, object);
        if copies == Copies::AsPlainKeys && self.is_copy(key, object) {
            version.object = None;
            version.intact = None;
        }
        // The version from before a deletion began, which an undo would write.
        if let Some(intact) = &mut version.intact {
            self.place_version(key, &mut intact.0, copies);
        }
    }

    fn is_copy(&self, key: &[u8], object: &Object) -> bool {
        let is_below = |prefix: &String| {
            key.strip_prefix(prefix.as_bytes()).is_some_and(|rest| rest.starts_with(b"/"))
        };
        object.may_be_copy(key)
            && !self.kubernetes.iter().chain(&self.kcp).chain(self.aggregated.keys()).any(is_below)
    }

    /// Completes what [`Object::read`] has found.
    pub(super) fn place(&self, key: &[u8], object: &mut Object) {
        let key = str::from_utf8(key).unwrap_or_default();
        if object.is_opaque() {
            self.place_opaque(key, object);
        } else if object.plane.is_none() {
            self.place_irregular(key, object);
        }

        object.plane =
            object.plane.take().and_then(|plane| match self.aggregated.get(&plane.prefix) {
                // A key that looks like kcp's counts only below a known prefix of kcp.
                _ if plane.workspace.is_some() => self.kcp.contains(&plane.prefix).then_some(plane),
                // An aggregated API server's object belongs to its cluster, if that is certain.
                Some(cluster) => Some(ControlPlane::new(cluster.as_ref()?, None)),
                None => Some(plane),
            });
    }

    fn place_opaque(&self, key: &str, object: &mut Object) {
        let Some(Reading { prefix, workspace, resource, built_in, namespace }) = self.read(key)
        else {
            return;
        };

        let plural = resource.rsplit('/').next().unwrap_or_default();
        built_in.map_or(plural, |row| row.kind).clone_into(&mut object.kind);
        built_in.map_or("", |row| row.group).clone_into(&mut object.group);
        namespace.clone_into(&mut object.namespace);
        object.plane = Some(ControlPlane::new(prefix, workspace));
        object.resource = resource;
    }

    /// Places a readable object whose directory isn't named after its kind. An aggregated API
    /// server names its directories freely, such as `useridentities` for the kind Identity.
    fn place_irregular(&self, key: &str, object: &mut Object) {
        let has_unknown_directory = object.resource.is_empty()
            && strip_object_name(key, &object.namespace, &object.name).is_some();
        if has_unknown_directory
            && let Some(reading) = self.read(key)
            && self.aggregated.contains_key(reading.prefix)
            && reading.namespace == object.namespace
        {
            let plural = reading.resource.rsplit('/').next().unwrap_or_default();
            object.resource = name_custom(&object.group, plural);
            object.plane = Some(ControlPlane::new(reading.prefix, None));
        }
    }
}
