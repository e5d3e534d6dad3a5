//! Carries out the writes by which members get other volumes.

use std::time::Duration;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Api;
use kube::api::PropagationPolicy;
use tokio::time::sleep;

use super::reconciler::Reconciler;
use super::requests::{delete_params, gone};
use crate::controller::etcd::Etcd;
use crate::controller::kind::Kind;
use crate::controller::plan::VolumeWrite;
use crate::kubernetes::{CallError, Target};

/// How often, and how far apart, the controller checks whether a StatefulSet has let go of its pods. If that takes longer, a
/// later reconciliation creates the new one.
const ORPHANED: (u32, Duration) = (50, Duration::from_millis(200));

impl Reconciler {
    /// Deletes the StatefulSet without its pods.
    pub(super) async fn orphan_pods(&self, etcd: &Etcd, uid: &str) -> Result<(), CallError> {
        let (kind, params) = (Kind::StatefulSet, delete_params(uid, None, Some(PropagationPolicy::Orphan)));
        let target = Target::in_namespace("delete", kind.resource(), &etcd.namespace, &etcd.name);
        target.call(self.objects(etcd, kind).delete(&etcd.name, &params)).await.map(drop)
    }

    pub(super) async fn write_volume(&self, etcd: &Etcd, write: &VolumeWrite) -> Result<(), CallError> {
        let (namespace, name, kind) = (&etcd.namespace, &etcd.name, Kind::StatefulSet);
        match write {
            VolumeWrite::RenewStatefulSet { uid, object } => {
                self.orphan_pods(etcd, uid).await?;
                for _ in 0..ORPHANED.0 {
                    sleep(ORPHANED.1).await;
                    if self.read(kind, namespace, name).await?.is_none() {
                        return self.apply_object(etcd, kind, name, None, object).await;
                    }
                }
                Ok(())
            }
            VolumeWrite::DeleteClaim { claim, pod } => {
                let api: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), namespace);
                let target = Target::in_namespace("delete", "persistentvolumeclaims", namespace, &claim.name);
                let params = delete_params(&claim.uid, Some(&claim.resource_version), None);
                gone(target.call(api.delete(&claim.name, &params)).await.map(drop))?;
                // Kubernetes keeps a claim while its pod exists.
                match pod {
                    Some(pod) => self.delete_pod(etcd, pod).await,
                    None => Ok(()),
                }
            }
        }
    }
}
