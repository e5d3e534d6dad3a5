//! Finds out that no controller manages an Etcd, whose status may therefore be outdated.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};

use crate::base::kubernetes::Target;
use crate::controller::LEASE;
use crate::etcd::LastError;
use crate::etcd::namespaces::Namespaces;

/// Longer than a change of the active replica, and than clocks usually differ.
const RENEWAL_AGE_MAX: SignedDuration = SignedDuration::from_mins(2);

/// What the controller's Lease shows.
pub(crate) struct ControllerLease {
    renewed: Timestamp,
    namespace: String,
    pub(super) managed: Namespaces,
}

impl ControllerLease {
    /// Returns the Lease that was renewed last, or `None` if this person sees no Lease.
    pub(crate) async fn find(client: &Client) -> Option<Self> {
        let leases = Api::<Lease>::all(client.clone());
        let named = ListParams::default().fields(&format!("metadata.name={LEASE}"));
        let leases = Target::list("leases.coordination.k8s.io", None)
            .call(leases.list(&named))
            .await
            .ok()?;
        leases.items.into_iter().filter_map(Self::read).max_by_key(|lease| lease.renewed)
    }

    fn read(lease: Lease) -> Option<Self> {
        let listed = lease.annotations().get(Namespaces::ANNOTATION).map_or("", String::as_str);
        let managed = Namespaces::from_annotation(listed);
        Some(Self {
            renewed: lease.spec?.renew_time?.0,
            namespace: lease.metadata.namespace?,
            managed,
        })
    }

    /// Says why no controller manages the Etcds of a namespace. Returns `None` if a controller
    /// does.
    pub(crate) fn absence(&self, namespace: &str) -> Option<LastError> {
        let why = if !self.managed.contains(namespace) {
            format!(
                "the controller's --namespaces doesn't list {namespace}: see \
                 etcd-warden explain no-controller"
            )
        } else if Timestamp::now().duration_since(self.renewed) > RENEWAL_AGE_MAX {
            format!(
                "no controller renews the Lease {LEASE}: check kubectl get pods -n {}",
                self.namespace
            )
        } else {
            return None;
        };

        Some(LastError {
            code: "NoController".to_owned(),
            description: format!("the status may be outdated, because {why}"),
            observed_at: format!("{:.0}", self.renewed),
        })
    }
}
