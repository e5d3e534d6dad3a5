//! Reads the inputs of a takeover. A takeover is rare, so nothing comes from the watches.

use jiff::Timestamp;
use kube::api::ListParams;
use kube::core::DynamicObject;
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

use super::client::{CollectError, Namespaced};
use super::secrets::read_secrets;
use crate::base::kubernetes::{CallError, Target};
use crate::controller::change::takeover::{TakeoverPreview, object_names, preview};
use crate::controller::etcd::Etcd;
use crate::controller::kind::Resource;
use crate::controller::observe::{Inputs, Inventory, LiveObject};
use crate::controller::render::PART_OF;
use crate::controller::typed::{Whole, parse};
use crate::etcd::desired::{COMPONENT, MEMBERS};
use crate::etcd::namespaces::WatchScope;

/// Label of the pods of etcd-druid's controller.
const DRUID_POD_LABEL: &str = "gardener.cloud/role=etcd-druid";

impl Namespaced<'_> {
    /// Reads an Etcd's objects, pods and PVCs into `inputs`, whether etcd-druid or etcd-warden
    /// manages them. Also looks for etcd-druid's own pod in `scopes`.
    pub(super) async fn read_inventory(
        self,
        inputs: &mut Inputs,
        scopes: &[WatchScope],
    ) -> Result<(), CollectError> {
        for (kind, name) in object_names(&inputs.etcd.name) {
            if let Some(object) = self.get(Resource::Object(kind), &name).await? {
                inputs.objects.push(LiveObject::read(kind, json!(object))?);
            }
        }

        let own = format!("{PART_OF}={}", inputs.etcd.name);
        let pods = self.list(Resource::Pod, &format!("{own},{COMPONENT}={MEMBERS}")).await?;
        let claims = self.list(Resource::Claim, &own).await?;
        inputs.inventory = Some(Inventory {
            pods: pods.iter().map(Whole::from_json).collect::<Result<_, _>>()?,
            claims: claims.iter().map(parse).collect::<Result<_, _>>()?,
            druid: find_druid_pod(self.client, scopes).await?,
        });
        Ok(())
    }
}

/// Runs the controller's checks for the commands `takeover` and `hand-back`.
pub(crate) async fn preview_takeover(
    client: &Client,
    etcd: &Etcd,
) -> Result<TakeoverPreview, CollectError> {
    let api = Namespaced { client, namespace: &etcd.namespace };
    let get = |name: String| async move { api.get(Resource::Secret, &name).await };
    let secrets = Some(read_secrets(etcd, None, get).await?);
    let mut inputs =
        Inputs { etcd: etcd.clone(), secrets, now: Timestamp::now(), ..Inputs::default() };
    api.read_inventory(&mut inputs, &[WatchScope::All]).await?;
    Ok(preview(inputs))
}

/// Returns namespace and name of a pod of etcd-druid's controller that hasn't terminated.
pub(super) async fn find_druid_pod(
    client: &Client,
    scopes: &[WatchScope],
) -> Result<Option<String>, CallError> {
    let params = ListParams::default()
        .labels(DRUID_POD_LABEL)
        .fields("status.phase!=Failed,status.phase!=Succeeded")
        .match_any();

    for scope in scopes {
        let api: Api<DynamicObject> = Resource::Pod.api(client, scope);
        let listed =
            match Target::list("pods", scope.namespace()).call(api.list_metadata(&params)).await {
                // A namespace of `--namespaces` that doesn't exist answers with "forbidden".
                Err(error) if error.is_forbidden() && *scope != WatchScope::All => continue,
                listed => listed?,
            };

        if let Some(pod) = listed.items.first() {
            return Ok(Some(format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any())));
        }
    }

    Ok(None)
}
