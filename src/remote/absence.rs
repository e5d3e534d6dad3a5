//! Finds out that no controller runs, and that the status of every Etcd may therefore be outdated.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::ListParams;
use kube::{Api, Client};

use crate::controller::LEASE;
use crate::etcd::LastError;
use crate::kubernetes::Target;

/// Longer than a change of the active replica, and than clocks usually differ.
const SILENCE: SignedDuration = SignedDuration::from_mins(2);

/// Says since when no controller has renewed its Lease. Returns `None` if one has, or if this person sees no such Lease.
pub(crate) async fn absent_controller(client: &Client) -> Option<LastError> {
    let leases = Api::<Lease>::all(client.clone());
    let named = ListParams::default().fields(&format!("metadata.name={LEASE}"));
    let leases = Target::list("leases.coordination.k8s.io", None).call(leases.list(&named)).await.ok()?;
    let renewals =
        leases.items.into_iter().filter_map(|it| Some((it.spec?.renew_time?.0, it.metadata.namespace?)));
    let (renewed, namespace) =
        renewals.max().filter(|(at, _)| Timestamp::now().duration_since(*at) > SILENCE)?;
    Some(LastError {
        code: "NoController".to_owned(),
        description: format!(
            "the status may be outdated, because no controller renews the Lease {LEASE}: check kubectl get pods -n {namespace}"
        ),
        observed_at: format!("{renewed:.0}"),
    })
}
