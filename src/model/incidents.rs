//! What other people and tools do to the objects around an Etcd. The match is exhaustive, so a new
//! kind of object needs its place here.

use std::rc::Rc;

use strum::IntoEnumIterator;

use super::kubernetes::Kubernetes;
use super::world::World;
use crate::controller::Kind;
use crate::controller::kind::Resource;
use crate::controller::observe::LiveObject;
use crate::etcd::OwnedStatus;

/// The finalizer that holds an object.
pub(super) const FINALIZER: &str = "example.com/keep";

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumIter)]
pub(super) enum Act {
    Delete,
    /// It is deleted, and a finalizer holds it.
    Hold,
    /// It is deleted without what it owns.
    Orphan,
    /// It is created again from a backup, with another UID.
    Recreate,
    /// It is copied into another namespace, with the Etcd and its volumes.
    Copy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Incident {
    /// It hits all objects of a kind.
    Object(Resource, Act),
    /// Only the first member's PVC is deleted.
    OneClaim,
    /// All PVCs are deleted, and their finalizers are removed.
    ClaimsGone,
    /// A mutating webhook gives the StatefulSet a retention policy that deletes PVCs.
    CostPolicy,
    /// All objects are restored without pods and status: over the volumes, or over empty ones.
    RestoreNamespace {
        has_data: bool,
    },
    /// All objects are copied into another namespace.
    CopyNamespace,
    DeleteNamespace,
    /// The Secret with the CAs is overwritten with that of an earlier Etcd.
    OtherCa,
    /// No agent reaches the API server.
    Mute,
    /// Another tenant creates an Etcd with the manifest that this one began with.
    Stranger,
}

impl Incident {
    pub(super) fn all() -> Vec<Self> {
        let acts = Resource::all()
            .flat_map(|resource| Act::iter().map(move |act| Self::Object(resource, act)));
        let restores = [true, false].map(|has_data| Self::RestoreNamespace { has_data });
        let others = [
            Self::OneClaim,
            Self::ClaimsGone,
            Self::CostPolicy,
            Self::CopyNamespace,
            Self::DeleteNamespace,
            Self::OtherCa,
            Self::Mute,
            Self::Stranger,
        ];
        acts.chain(restores).chain(others).collect()
    }

    /// Whether Kubernetes ends pods for it.
    pub(super) const fn ends_pods(self) -> bool {
        matches!(
            self,
            Self::RestoreNamespace { .. }
                | Self::Object(
                    Resource::Pod | Resource::Object(Kind::StatefulSet),
                    Act::Delete | Act::Hold
                )
                | Self::Object(Resource::Pod, Act::Orphan | Act::Recreate)
        )
    }

    pub(super) fn happen(self, world: &mut World) {
        world.event(format!("{self:?}"));
        let (now, site) = (world.time(), &mut world.sites[0]);
        site.next();
        match self {
            Self::Object(resource, Act::Copy) => {
                world.copy(|kind| Resource::Object(kind) == resource, resource == Resource::Secret);
            }
            Self::CopyNamespace => world.copy(|_| true, true),
            Self::Object(Resource::Object(kind), act) => site.change_objects(kind, act),
            // Kubernetes' own finalizer holds a PVC, so none can take its place yet.
            Self::Object(Resource::Claim, _) => site.claims.clear(),
            Self::OneClaim => drop(site.claims.remove(&0)),
            Self::ClaimsGone => {
                site.has_no_claim_finalizers = true;
                site.claims.clear();
            }
            Self::CostPolicy => {
                site.has_cost_policy = true;
                let set = site.object(Kind::StatefulSet, &site.etcd.name).unwrap().clone();
                site.apply(set.kind, &set.name, Some(&set.uid), set.json().clone());
            }
            // Their containers end either way, and the StatefulSet replaces them.
            Self::Object(Resource::Pod, _) => site.delete_pods(),
            // The controller reads these by name or by label, and a finalizer changes nothing about
            // them.
            Self::Object(
                Resource::Secret
                | Resource::Certificate
                | Resource::Job
                | Resource::Quota
                | Resource::Task,
                Act::Hold | Act::Recreate,
            ) => {}
            Self::Object(Resource::Secret, _) => site.secrets = Rc::default(),
            Self::Object(Resource::Certificate, _) => site.certificates.clear(),
            Self::Object(Resource::Job, _) => site.job = None,
            Self::Object(Resource::Quota, _) => site.quota = None,
            Self::Object(Resource::Task, _) => site.tasks.clear(),
            // Only the controller's finalizer holds an Etcd.
            Self::Object(Resource::Etcd, Act::Delete | Act::Hold) => drop(world.delete(0)),
            Self::Object(Resource::Etcd, Act::Orphan | Act::Recreate) => site.recreate_etcd(),
            Self::RestoreNamespace { has_data } => {
                site.delete_pods();
                site.last_reports.clear();
                site.recreate_etcd();
                for kind in Kind::ALL {
                    site.change_objects(kind, Act::Recreate);
                }
                if !has_data {
                    site.claims.clear();
                }
            }
            Self::DeleteNamespace => {
                site.is_namespace_terminating = true;
                world.delete(0);
            }
            Self::OtherCa => world.overwrite_cas(),
            Self::Mute => site.mute_since = Some(now),
            Self::Stranger => {
                let mut stranger = Kubernetes::new(0, "main", &world.spec).in_another_namespace();
                // Its own cluster would be a second one in this world.
                stranger.etcd.spec.replicas *= u32::from(stranger.etcd.spec.source().is_some());
                world.sites.push(stranger);
            }
        }
    }
}

impl Kubernetes {
    pub(super) fn delete_pods(&mut self) {
        for ordinal in self.pods.keys().copied().collect::<Vec<_>>() {
            self.delete_pod(ordinal);
        }
    }

    fn change_objects(&mut self, kind: Kind, act: Act) {
        let number = self.next();
        let all = Rc::make_mut(&mut self.objects);
        for live in all.iter_mut().filter(|live| live.kind == kind) {
            match act {
                Act::Hold => {
                    live.is_terminating = true;
                    live.json_mut()["metadata"]["finalizers"] = [FINALIZER].into();
                }
                Act::Recreate => live.uid = format!("{}-{number}", live.uid),
                Act::Delete | Act::Orphan | Act::Copy => {}
            }
        }

        if [Act::Delete, Act::Orphan].contains(&act) {
            all.retain(|live| live.kind != kind);
        }
        if (kind, act) == (Kind::StatefulSet, Act::Delete) {
            self.delete_pods();
        }
    }

    /// Removes the finalizer, after which its objects go. A StatefulSet takes its pods with it.
    pub(super) fn release_objects(&mut self) {
        let is_held = |live: &LiveObject| live.json()["metadata"]["finalizers"][0] == FINALIZER;
        for kind in self
            .objects
            .iter()
            .filter(|live| is_held(live))
            .map(|live| live.kind)
            .collect::<Vec<_>>()
        {
            self.change_objects(kind, Act::Delete);
        }
    }

    fn recreate_etcd(&mut self) {
        let number = self.next();
        (self.etcd.uid, self.etcd.resource_version) =
            (format!("restored-{number}"), number.to_string());
        (self.etcd.generation, self.etcd.status) = (1, OwnedStatus::default());
        self.tasks.clear();
    }
}

impl World {
    /// Copies the first Etcd and its volumes, with the objects of some kinds.
    fn copy(&mut self, is_copied: impl Fn(Kind) -> bool, with_secrets: bool) {
        let mut copy = self.sites[0].clone().in_another_namespace();
        copy.recreate_etcd();
        copy.pods.clear();
        copy.last_reports.clear();
        Rc::make_mut(&mut copy.objects).retain(|live| is_copied(live.kind));

        if !with_secrets {
            copy.secrets = Rc::default();
        }

        for volume in copy.claims.values_mut() {
            let name = format!("{volume}-copy");
            self.volumes.insert(name.clone(), self.volumes[volume].clone());
            let mut claim = copy.volumes[volume].clone();
            claim.uid.clone_from(&name);
            copy.volumes.insert(name.clone(), claim);
            self.damaged.insert(name.clone());
            *volume = name;
        }

        self.sites.push(copy);
    }
}
