//! Finds the writes that would rely on what a damaged file has lost. A key that such a file lacks
//! may well have existed.

use super::UndoStep;
use super::needs::Cluster;
use crate::backup::keys::details::Details;
use crate::backup::keys::names::{CLAIMS, NAMESPACES};
use crate::backup::keys::object::Object;
use crate::base::text::{escaped, printable};

impl Cluster<'_> {
    /// Returns why a step must not be written, if the snapshot file is damaged and the step relies
    /// on a lost part. `step.needs` must be filled in.
    pub(super) fn unreadable(&self, step: &UndoStep<'_>) -> Option<String> {
        let loss = &self.states.trail.loss;
        if loss.is_empty() {
            return None;
        }

        let would_delete_key = step.change.before.is_none();
        if would_delete_key {
            let why =
                "may have been in the lost end of the file: if it is new, delete it with etcdctl";
            return loss.lacks_end().then(|| why.to_owned());
        }
        if step.may_be_outdated && !step.change.was_deleted() {
            return Some(
                "its present value may be the one that the file has lost: compare it with backup \
                 get"
                .to_owned(),
            );
        }

        // Only an object with a known control plane has dependencies that can be looked up.
        let object = step.object().filter(|object| object.plane.is_some())?;
        let owner = object.owners.iter().find(|owner| self.owner_key(object, owner).is_none());
        let what = match owner {
            Some(owner) => escaped(&format!("its owner, the {} {}", owner.kind, owner.name)),
            None => printable(&self.find_missing(step, object)?),
        };
        Some(format!(
            "needs {what}, which the readable part of the file lacks: apply their manifests"
        ))
    }

    /// Returns a needed key that neither the file nor the cluster has.
    fn find_missing(&self, step: &UndoStep<'_>, object: &Object) -> Option<Vec<u8>> {
        let is_missing = |key: &Vec<u8>| {
            !self.states.from.contains_key(key) && !self.states.live.contains_key(key)
        };
        let namespace =
            (!object.namespace.is_empty()).then(|| object.key_of(NAMESPACES, &object.namespace));

        // A kind of an aggregated API server has no CRD. So the CRD is demanded only if no running
        // object shows that the kind is served.
        let definition = match object.definition() {
            Some(key) if self.live_objects(object, &object.resource, "").next().is_none() => {
                Some(key)
            }
            _ => None,
        };

        let needs = step.needs.iter().map(|need| need.key.clone());
        if let Some(key) = needs.chain(namespace).chain(definition).find(is_missing) {
            return Some(key);
        }

        // A deleted StatefulSet needs a PVC for each ordinal. `step.needs` has only the PVCs that
        // the file still has.
        let Details::Set { templates, ordinals, .. } = &object.details else { return None };
        if !step.change.was_deleted() {
            return None;
        }

        let claims = templates.iter().flat_map(|template| {
            ordinals.clone().map(move |ordinal| {
                format!("{}/{template}-{}-{ordinal}", object.namespace, object.name)
            })
        });
        claims.map(|claim| object.key_of(CLAIMS, &claim)).find(is_missing)
    }
}
