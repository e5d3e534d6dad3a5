//! Reads the facts of a takeover, and carries out its writes. It is rare, so nothing comes from the watches.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::ListParams;
use kube::core::{ApiResource, DynamicObject};
use kube::runtime::controller::Action;
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

use super::collect::live_object;
use super::reconciler::{ReconcileError, Reconciler};
use super::secrets::read_secrets;
use super::watches::pods;
use crate::controller::etcd::Etcd;
use crate::controller::render::{COMPONENT, MEMBERS, PART_OF};
use crate::controller::status::EtcdEvent;
use crate::controller::takeover::{
    Inventory, Next, State, TAKEN_OVER, Takeover, Write, may_concern, object_names,
};
use crate::kubernetes::{CallError, Target};

/// Label of the pods of etcd-druid's controller.
const DRUID_PODS: &str = "gardener.cloud/role=etcd-druid";
/// Objects of etcd-druid aren't watched.
const AT_WORK: Duration = Duration::from_secs(1);
const BLOCKED: Duration = Duration::from_secs(15);
const LEFT_ALONE: Duration = Duration::from_mins(2);

/// Reads what exists for an Etcd, whoever manages it.
pub(crate) async fn inventory(client: &Client, etcd: &Etcd) -> Result<Inventory, CallError> {
    let namespace = etcd.namespace.as_str();
    let api =
        |resource: &ApiResource| Api::<DynamicObject>::namespaced_with(client.clone(), namespace, resource);
    let mut objects = Vec::new();
    for (kind, name) in object_names(&etcd.name) {
        let target = Target::in_namespace("get", kind.resource(), namespace, &name);
        let found = target.call(api(&kind.api_resource()).get_opt(&name)).await?;
        objects.extend(found.map(|object| live_object(kind, &name, object)));
    }
    let list = async |resource: ApiResource, title, labels: String| {
        let target = Target { namespace: Some(namespace.to_owned()), ..Target::all("list", title) };
        let listed = target.call(api(&resource).list(&ListParams::default().labels(&labels))).await?;
        Ok::<_, CallError>(listed.items.iter().map(|object| json!(object)).collect())
    };
    let own = format!("{PART_OF}={}", etcd.name);
    Ok(Inventory {
        objects,
        pods: list(pods(), "pods", format!("{own},{COMPONENT}={MEMBERS}")).await?,
        claims: list(ApiResource::erase::<PersistentVolumeClaim>(&()), "persistentvolumeclaims", own).await?,
        secrets: read_secrets(client, etcd, None).await?,
        druid: running_druid(client).await?,
    })
}

async fn running_druid(client: &Client) -> Result<Option<String>, CallError> {
    let api: Api<DynamicObject> = Api::all_with(client.clone(), &pods());
    let params = ListParams::default()
        .labels(DRUID_PODS)
        .fields("status.phase!=Failed,status.phase!=Succeeded")
        .match_any();
    let listed = Target::all("list", "pods").call(api.list_metadata(&params)).await?;
    Ok(listed.items.first().map(|pod| format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any())))
}

impl Reconciler {
    /// Reconciles an Etcd that is etcd-druid's, or on its way from or to it. Returns `None` for any other.
    pub(super) async fn reconcile_takeover(&self, etcd: &Etcd) -> Result<Option<Action>, ReconcileError> {
        if !may_concern(etcd) {
            return Ok(None);
        }
        let Some(etcd) = &self.etcd_now(etcd).await? else { return Ok(Some(Action::await_change())) };
        let (inventory, installation) = (inventory(&self.client, etcd).await?, self.installation_for(etcd));
        let takeover = Takeover {
            etcd,
            inventory: &inventory,
            settings: &self.settings,
            installation: &installation,
            now: Timestamp::now(),
        };
        let Some(next) = takeover.next() else { return Ok(None) };
        // A state is stored before its first write. So is each message, which changes the Etcd's version.
        let is_told = |message: &str| message.split(FAILED).next() == Some(&next.message);
        let before = etcd
            .status
            .condition(TAKEN_OVER)
            .filter(|before| !next.writes.is_empty() && is_told(&before.message));
        let status = takeover.status(&next);
        if before.is_none() && status != etcd.status {
            self.write_status(etcd, &status).await?;
            self.publish(etcd, &[EtcdEvent::new(&next.state.reason(), "Takeover", next.message)]).await;
            return Ok(Some(Action::requeue(AT_WORK)));
        }
        if let Err(error) = self.write_takeover(etcd, &next.writes).await {
            if !error.is_conflict() {
                let message = format!("{}{FAILED}{error}", next.message);
                let status = takeover.status(&Next { message, ..next });
                if status != etcd.status {
                    self.write_status(etcd, &status).await?;
                }
            }
            return Err(error.into());
        }
        Ok(match next.state {
            State::Complete | State::HandBackWaits => None,
            State::ManagedByDruid => Some(Action::requeue(LEFT_ALONE)),
            State::ChecksFailed => Some(Action::requeue(BLOCKED)),
            State::InProgress | State::HandingBack => Some(Action::requeue(AT_WORK)),
        })
    }

    async fn write_takeover(&self, etcd: &Etcd, writes: &[Write]) -> Result<(), CallError> {
        for write in writes {
            match write {
                Write::Step(step) => self.step(etcd, step).await?,
                Write::Patch(patch) => self.merge(patch).await?,
                Write::Orphan(uid) => self.orphan_pods(etcd, uid).await?,
            }
        }
        Ok(())
    }
}

/// Stands between the message of a stage and the error of its write.
const FAILED: &str = ". That fails, and is tried again: ";
