//! Decides which keys an undo skips. A *transient* key expires or is soon replaced, and is written
//! only on request. A *derived* object is computed by a controller of Kubernetes, which relies on
//! being its only writer.

use super::needs::{Cluster, DERIVED};
use crate::backup::keys::details::Details;
use crate::backup::keys::filter::ChangedKey;
use crate::backup::keys::names::{ENDPOINTS, REPLICA_SETS, SERVICES};
use crate::backup::keys::object::Object;
use crate::backup::keys::state::Version;

/// Names the objects of a resource for a message, if such objects are written all the time.
pub(super) fn short_lived(resource: &str) -> Option<&'static str> {
    match resource {
        "events" => Some("an Event"),
        "leases" | "masterleases" | "peerserverleases" => Some("a Lease"),
        _ => None,
    }
}

impl Cluster<'_> {
    /// Returns why a change is skipped. A skipped change is no failure.
    pub(super) fn left_out(&self, change: &ChangedKey<'_>) -> Option<&'static str> {
        let version = change.before.map(Version::restorable).or(change.after)?;
        let object = version.object.as_deref();
        // The API server's allocated IPs and ports, and the record of its last compaction.
        if object.is_some_and(|object| object.resource == "ranges")
            || change.key == b"compact_rev_key"
        {
            return Some("the API server maintains it");
        }

        let transient =
            object.and_then(transient).or_else(|| (version.lease != 0).then_some("it had a lease"));
        if transient.is_some() && !self.options.transient {
            return transient;
        }

        let is_only_status = match (change.before, change.after) {
            (Some(old), Some(new)) => old.has_intent_of(new),
            _ => false,
        };
        if self.is_derived(change, object?) {
            Some(DERIVED)
        } else {
            (is_only_status && !change.was_deleted()).then_some("only its status has changed")
        }
    }

    fn is_derived(&self, change: &ChangedKey<'_>, object: &Object) -> bool {
        match object.resource.as_str() {
            _ if object.details == Details::Derived => true,
            "volumeattachments" => true,
            // An encrypted slice doesn't show who wrote it, and nearly all are Kubernetes' own.
            "endpointslices" => object.is_opaque(),
            // Kubernetes writes them if they have a Service that may have a selector.
            ENDPOINTS => {
                let key = object.key_with_same_name(SERVICES);
                let mut services = [self.states.from, self.states.live]
                    .into_iter()
                    .filter_map(|keys| keys.get(&key));
                services.any(|service| {
                    !matches!(service.details(), Details::Service { has_selector: false, .. })
                })
            }
            // These objects are a history of rollouts, which is restored only together with its
            // controller.
            REPLICA_SETS | "controllerrevisions" => object.controller().is_some_and(|controller| {
                !change.was_deleted() || self.live_owner(object, controller).is_some()
            }),
            "pods" | "jobs" => object.controller().is_some() && !change.was_deleted(),
            _ => false,
        }
    }
}

/// Returns why an object is written only on request.
fn transient(object: &Object) -> Option<&'static str> {
    match (&object.details, object.controller()) {
        (Details::Pod { .. }, Some(_)) => Some("its controller creates a new Pod"),
        // Provisioners start such Pods to erase a disk, which must not happen again.
        (Details::Pod { runs_once: true, .. }, _) => Some("a Pod that runs once"),
        (Details::Job { .. }, Some(controller)) if controller.kind == "CronJob" => {
            Some("a Job of a CronJob")
        }
        (Details::Job { is_finished: true, expires: true }, _) => {
            Some("a finished Job that expires")
        }
        _ => short_lived(&object.resource),
    }
}
