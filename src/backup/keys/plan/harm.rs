//! Finds the objects whose restoration would do harm, whatever else is written. An undo writes to
//! etcd directly, so neither the API server nor admission checks it.
//!
//! Each rule in [`Cluster::harm`] returns why it refuses a step, or `None`. `object` is the version
//! that the step would write. An *opaque* object is encrypted or in CBOR, so its fields are
//! unknown.

use super::needs::{Cluster, scoped, storage};
use super::{Later, UndoStep};
use crate::backup::keys::details::Details;
use crate::backup::keys::filter::Filter;
use crate::backup::keys::names::{
    API_SERVICES, CLAIMS, DEFINITIONS, LOGICAL_CLUSTERS, NAMESPACES, NODES, SERVICES, VOLUMES,
};
use crate::backup::keys::object::Object;
use crate::backup::keys::place::ControlPlane;
use crate::backup::keys::state::{Keys, Version};
use crate::base::text::{escaped, in_shell, printable};

/// Controllers write to the specs of these resources, and the API server forbids reverting such a
/// write.
const NEVER_REVERTED: [&str; 7] = ["pods", "jobs", "csinodes", NODES, VOLUMES, CLAIMS, DEFINITIONS];

const RESTART_ADVICE: &str = "restart kube-controller-manager, and add --controllers-restarted";

/// The earlier moment is too late: a namespace, a CRD or a workspace had already lost objects.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the {what} {} was already being deleted at that moment: {}", printable(.name.as_bytes()), match .began {
    Some(revision) => format!("use --from revision:{}", revision - 1),
    None => "choose an earlier --from".to_owned(),
})]
pub(crate) struct UndoBlocker {
    what: &'static str,
    name: String,
    /// The revision at which the deletion began. `None` if that revision is compacted.
    began: Option<i64>,
}

impl UndoBlocker {
    /// Returns a blocker if the version is of a namespace, CRD or workspace that is being deleted.
    fn from_version(version: &Version) -> Option<Self> {
        let object = version.object.as_deref().filter(|object| object.is_terminating)?;
        let (what, name) = match object.resource.as_str() {
            NAMESPACES => ("namespace", &object.name),
            DEFINITIONS => ("CRD", &object.name),
            LOGICAL_CLUSTERS => ("workspace", object.plane.as_ref()?.workspace.as_ref()?),
            _ => return None,
        };

        let intact = version.intact.as_deref().filter(|(intact, _)| !intact.is_terminating());
        Some(Self { what, name: name.clone(), began: intact.map(|(_, began)| *began) })
    }
}

/// Fails if a selected namespace was already being deleted at the earlier moment. The objects that
/// were gone by then would be missing from the plan unnoticed.
pub(super) fn check_moment(from: &Keys, filter: &Filter) -> Result<(), UndoBlocker> {
    from.values()
        .filter(|version| filter.selects_plane_of(version.object.as_deref()))
        .filter_map(UndoBlocker::from_version)
        .find(|late| filter.namespaces.contains(&late.name))
        .map_or(Ok(()), Err)
}

impl Cluster<'_> {
    /// Returns why an object must not be written. The first rule that applies gives the reason.
    pub(super) fn harm(&self, step: &UndoStep<'_>, object: &Object) -> Option<String> {
        let rules = [
            Self::unknown_place,
            Self::lost_encryption_key,
            Self::late_moment,
            Self::unreadable_version,
            Self::unchecked_change,
            Self::taken_address,
            Self::endangered_disk,
            Self::repeated_work,
            Self::missing_owner,
            Self::remembered_deletion,
        ];
        rules.iter().find_map(|rule| rule(self, step, object)).map(|why| escaped(&why))
    }

    /// Refuses an object without a control plane, since every other rule looks at the objects of
    /// the same control plane.
    #[allow(clippy::unused_self, reason = "it is a row of the table")]
    fn unknown_place(&self, _: &UndoStep<'_>, object: &Object) -> Option<String> {
        object.plane.is_none().then(|| {
            "its key doesn't show to which control plane it belongs, so its namespace, owners and \
             disks can't be checked: create it from its manifest"
                .to_owned()
        })
    }

    /// Whether a running object of the same resource uses an encryption key or an API version. That
    /// shows that the API server can read this format.
    fn is_in_use(&self, object: &Object, format: &str) -> bool {
        self.formats.get(&storage(object)).is_some_and(|formats| formats.contains(format))
    }

    /// Refuses an object whose encryption key the API server may no longer have.
    fn lost_encryption_key(&self, _: &UndoStep<'_>, object: &Object) -> Option<String> {
        let encryption = object.encryption.as_ref()?;
        let is_known = self.options.encryption_keys.iter().any(|name| encryption.is_called(name))
            || self.is_in_use(object, &encryption.key);
        (!is_known).then(|| format!(
            "no running object of its kind uses its encryption key, and without that key all lists \
             of them fail: if the API server still has it, add --api-server-key {}",
            in_shell(encryption.name())
        ))
    }

    /// Refuses an object whose namespace, CRD or workspace was already being deleted at the earlier
    /// moment, and such a namespace, CRD or workspace itself.
    fn late_moment(&self, step: &UndoStep<'_>, object: &Object) -> Option<String> {
        let keys = [object.key_of(NAMESPACES, &object.namespace), step.change.key.to_vec()];
        let late = keys
            .into_iter()
            .chain(object.definition())
            .chain(object.plane.as_ref().and_then(ControlPlane::logical_cluster))
            .find_map(|key| UndoBlocker::from_version(self.states.from.get(&key)?));
        late.map(|late| late.to_string())
    }

    /// Refuses an object in an API version that the API server may no longer read. One object that
    /// it can't decode fails every list of its kind.
    fn unreadable_version(&self, _: &UndoStep<'_>, object: &Object) -> Option<String> {
        // An opaque object shows no version.
        let version = &object.version;
        if version.is_empty() {
            return None;
        }

        let definition = object
            .definition()
            .and_then(|key| self.states.live.get(&key).or_else(|| self.states.from.get(&key)));
        if let Some(definition) = definition {
            let is_gone = matches!(definition.details(), Details::Definition { versions, .. } if !versions.contains(version));
            return is_gone.then(|| {
                format!(
                    "it is stored as {version}, which its CRD no longer has: create it from its \
                     manifest"
                )
            });
        }

        let api = object.api_version();
        // Kubernetes stores these two resources as v1beta1 long after it has stopped serving
        // v1beta1.
        let is_stable = [DEFINITIONS, API_SERVICES].contains(&&*object.resource)
            || !(version.contains("alpha") || version.contains("beta"));
        let is_known =
            is_stable || self.options.api_versions.contains(&api) || self.is_in_use(object, &api);

        (!is_known).then(|| format!(
            "no running object of its kind is stored as {api}, and if that version was removed, \
             all lists of them fail: create it from its manifest, or if the API server still has \
             that version, add --api-server-version {}",
            in_shell(&api)
        ))
    }

    /// Refuses to overwrite an existing object if only the API server can make that change, or if
    /// the present status can't be copied into the earlier value.
    fn unchecked_change(&self, step: &UndoStep<'_>, object: &Object) -> Option<String> {
        let live = self.states.live.get(step.change.key)?.object.as_deref();
        let has_same_uid_and_format = live.is_some_and(|live| {
            (&live.uid, &live.version, live.is_json)
                == (&object.uid, &object.version, object.is_json)
        });
        let why = match object.resource.as_str() {
            // Secrets and ConfigMaps have no status or generation to keep, so they may be opaque.
            "secrets" | "configmaps" if has_same_uid_and_format || object.is_opaque() => {
                return None;
            }
            resource if NEVER_REVERTED.contains(&resource) => {
                "the API server must check such a change"
            }
            _ if !has_same_uid_and_format || object.is_opaque() => {
                "it is encrypted or in another format, so its status can't be kept"
            }
            _ => return None,
        };
        Some(format!("{why}: change it with kubectl"))
    }

    /// Refuses a Service whose cluster IP or node port another Service has now, or may have.
    fn taken_address(&self, step: &UndoStep<'_>, object: &Object) -> Option<String> {
        let mut others =
            self.live_objects(object, SERVICES, "").filter(|(key, _)| *key != step.change.key);
        let unknown = || "Services are encrypted, so its address can't be checked".to_owned();
        let why = match &object.details {
            Details::Service { addresses, node_ports, .. } => others.find_map(|(_, other)| {
                let Details::Service { addresses: used, node_ports: open, .. } = &other.details
                else {
                    return Some(unknown());
                };

                let address = addresses.iter().find(|address| used.contains(address));
                let port = node_ports.iter().find(|port| open.contains(port));
                let taken = match address {
                    Some(address) => format!("address {address}"),
                    None => format!("node port {}", port?),
                };
                Some(format!("the Service {}/{} has its {taken} now", other.namespace, other.name))
            }),
            _ => (object.resource == SERVICES).then(unknown),
        };
        Some(format!("{}: create it from its manifest", why?))
    }

    /// Refuses a PV or a StatefulSet whose restoration could make Kubernetes delete a disk.
    fn endangered_disk(&self, step: &UndoStep<'_>, object: &Object) -> Option<String> {
        let why = match &object.details {
            Details::None if object.resource == VOLUMES => {
                "it is encrypted, so its PVC can't be checked"
            }
            // The PV may have been written, and so bound, between this version and its deletion.
            Details::Volume { claim: None, is_retained: false, .. }
                if step.later != Later::Nothing =>
            {
                "it was unbound, and may have been used since"
            }
            Details::Set { ordinals, prunes: true, .. } => {
                let start = format!("{}/{}-", object.namespace, object.name);
                let ordinal =
                    |pod: &Object| pod.name.get(object.name.len() + 1..)?.parse::<u64>().ok();
                let mut pods = self.live_objects(object, "pods", &start).map(|(_, pod)| pod);
                let pod = pods
                    .find(|pod| ordinal(pod).is_some_and(|ordinal| !ordinals.contains(&ordinal)))?;

                return Some(format!(
                    "it would scale in, and delete the PVCs of {}: apply its manifest instead",
                    pod.name
                ));
            }
            _ => return None,
        };
        Some(format!("{why}. {}", super::needs::RETAIN))
    }

    /// Refuses a Job or a Pod that would do its work a second time.
    fn repeated_work(&self, step: &UndoStep<'_>, object: &Object) -> Option<String> {
        // The object's last version before its deletion, if that is known.
        let last = self.states.trail.deleted.get(step.change.key);
        let last = last.filter(|last| last.uid() == object.uid.as_deref());
        let why = match last {
            _ if object.is_opaque() && ["jobs", "cronjobs"].contains(&&*object.resource) => {
                "it is encrypted, and may have finished"
            }
            _ if !object.details.is_unfinished() => return None,
            // It was deleted unfinished, in the very state that is restored.
            Some(last) if last.details().is_unfinished() && step.later == Later::Nothing => {
                return None;
            }
            Some(_) => "it has run on since that moment",
            None => "it may have finished since that moment",
        };
        Some(format!("{why}, and would run again: if you want that, create it from its manifest"))
    }

    /// Refuses an object with an owner that exists neither at the earlier moment nor now.
    fn missing_owner(&self, _: &UndoStep<'_>, object: &Object) -> Option<String> {
        let owner = object.owners.iter().find(|owner| self.owner_key(object, owner).is_none())?;
        Some(format!(
            "its owner, the {} {}, was already gone, so Kubernetes would delete it again: choose \
             an earlier --from",
            owner.kind, owner.name
        ))
    }

    /// Refuses an object if the garbage collector could delete it, or one of its dependents. The
    /// collector remembers deleted UIDs until kube-controller-manager restarts. Whenever it
    /// examines an object, an owner with such a UID counts as gone, even if it is restored. There
    /// are three cases:
    ///
    /// - The object was deleted, and the collector has yet to delete a dependent that no controller
    ///   would replace.
    /// - The object has several owners, of which one was deleted. The collector examines it when it
    ///   loses another owner.
    /// - The object is a custom resource with dependents, and its owner and its CRD were deleted.
    ///   Until the collector watches that kind again, a dependent makes it examine the object.
    fn remembered_deletion(&self, step: &UndoStep<'_>, object: &Object) -> Option<String> {
        if self.options.controllers_restarted {
            return None;
        }

        let uid = object.uid.as_deref()?;
        if step.change.was_deleted()
            && let Some(dependent) = self.live_dependents.get(&scoped(object, uid))
        {
            return Some(format!(
                "the garbage collector is about to delete {}, which it owns: run this again \
                 afterwards, or {RESTART_ADVICE}",
                printable(dependent)
            ));
        }

        let is_unwatched = self.former_owners.contains(&scoped(object, uid))
            && object.definition().is_some_and(|key| self.was_deleted(&key));
        let owner = object
            .owners
            .iter()
            .find(|owner| self.owner_key(object, owner).is_some_and(|key| self.was_deleted(key)))?;

        (object.owners.len() > 1 || is_unwatched).then(|| format!(
            "the garbage collector remembers its owner, the {} {}, as deleted, and could delete it \
             too: {RESTART_ADVICE}",
            owner.kind, owner.name
        ))
    }

    /// Whether a key of the earlier moment was deleted since, even if the key was created again.
    fn was_deleted(&self, key: &[u8]) -> bool {
        let then = self.states.from.get(key).map(|version| version.create_revision);
        let now = self.states.live.get(key).map(|version| version.create_revision);
        then.is_some() && then != now
    }
}
