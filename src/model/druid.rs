//! etcd-druid in the model. It gets a cluster back and replaces its pods; then a person requests
//! the takeover again.

use std::rc::Rc;

use serde_json::{Value, json};

use super::kubernetes::Kubernetes;
use super::pod::ETCD;
use super::world::World;
use crate::base::member::Config;
use crate::controller::kind::{Kind, Resource};
use crate::controller::observe::Inventory;
use crate::controller::plan::MergePatch;
use crate::controller::render::{DRUID, MANAGED_BY, MANAGER, PART_OF, claim_name};
use crate::controller::sample::to_typed;
use crate::controller::takeover::{DRUID_CONFIG, DRUID_FINALIZER, TakeoverState};
use crate::etcd::annotations::{HAND_BACK, TAKEOVER};

impl Kubernetes {
    pub(super) fn changes_hands(&self) -> bool {
        self.etcd.annotations.contains_key(HAND_BACK)
            || TakeoverState::from_etcd(&self.etcd)
                .is_some_and(|state| state != TakeoverState::Complete)
    }

    pub(super) fn inventory(&self) -> Inventory {
        let claim = |(ordinal, volume): (&u32, &String)| {
            let manager = if self.of_druid.contains(volume) { DRUID } else { MANAGER };
            json!({
                "metadata": {
                    "name": claim_name(&self.etcd, &self.pod(*ordinal)),
                    "uid": volume,
                    "labels": {MANAGED_BY: manager}
                }
            })
        };
        let pods = self.pods.iter().map(|(ordinal, pod)| pod.whole(self.pod(*ordinal))).collect();
        Inventory {
            pods,
            claims: self.claims.iter().map(|it| to_typed(&claim(it))).collect(),
            druid: None,
        }
    }

    pub(super) fn hand_over(
        &mut self,
        MergePatch { resource, object, patch, .. }: &MergePatch,
    ) -> Option<()> {
        match resource {
            Resource::Object(kind) => {
                let live = Rc::make_mut(&mut self.objects)
                    .iter_mut()
                    .find(|live| live.kind == *kind && live.name == object.name)?;
                json_patch::merge(&mut live.json_mut(), patch);
            }
            Resource::Pod => json_patch::merge(
                self.change_pod(self.etcd.ordinal(&object.name)?)?.template_mut(),
                patch,
            ),
            Resource::Claim if patch["metadata"]["labels"][MANAGED_BY] == DRUID => {
                self.of_druid.insert(object.uid.clone());
            }
            Resource::Claim => drop(self.of_druid.remove(&object.uid)),
            Resource::Etcd => {
                self.etcd.finalizers =
                    serde_json::from_value(patch["metadata"]["finalizers"].clone()).unwrap();
            }
            other => panic!("the model doesn't hand over {other:?}"),
        }
        Some(())
    }

    /// Writes etcd-druid's configuration, with the settings that the controller's members had.
    fn write_config_of_druid(&mut self) {
        let name = Config::name(&self.etcd.name);
        let mut objects = Rc::make_mut(&mut self.objects).iter_mut();
        let live = objects.find(|live| live.kind == Kind::ConfigMap && live.name == name).unwrap();
        let settings = Config::read(live.entry(Config::KEY).unwrap()).unwrap().etcd;

        let config = json!({
            "auto-compaction-mode": settings.auto_compaction_mode,
            "auto-compaction-retention": settings.auto_compaction_retention,
            "quota-backend-bytes": settings.quota_bytes,
            "snapshot-count": settings.snapshot_count,
            "metrics": settings.metrics,
            "enable-grpc-gateway": settings.enable_grpc_gateway,
            "initial-advertise-peer-urls": {},
            "advertise-client-urls": {},
        });
        live.json_mut()["data"][DRUID_CONFIG] = config.to_string().into();
    }

    fn set_of_druid(&self) -> Value {
        let labels = json!({MANAGED_BY: DRUID, PART_OF: self.etcd.name});
        let claim = json!({
            "metadata": {"name": self.etcd.name},
            "spec": {"resources": {"requests": {"storage": "16Gi"}}}
        });
        let container = json!({
            "name": "etcd",
            "image": "etcd-wrapper:v3.6.16",
            "command": [],
            "volumeMounts": []
        });
        let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [container]}});
        json!({
            "metadata": {"labels": labels},
            "spec": {
                "replicas": self.etcd.spec.replicas,
                "template": template,
                "volumeClaimTemplates": [claim]
            }
        })
    }
}

impl World {
    pub(super) fn work_of_druid(&mut self, at: usize) {
        let site = &mut self.sites[at];
        if TakeoverState::from_etcd(&site.etcd) != Some(TakeoverState::ManagedByDruid)
            || !site.etcd.annotations.contains_key(HAND_BACK)
        {
            return;
        }

        if site.stateful_set().is_none() {
            site.apply(Kind::StatefulSet, &site.etcd.name.clone(), None, site.set_of_druid());
            site.etcd.finalizers.push(DRUID_FINALIZER.to_owned());
        }

        if site.pods.values().filter(|pod| pod.ready || pod.agent().is_some()).count()
            < site.etcd.spec.replicas as usize
        {
            return;
        }
        if let Some((&ordinal, _)) = site.pods.iter().rfind(|(_, pod)| pod.agent().is_some()) {
            site.delete_pod(ordinal);
            return self.event("etcd-druid replaces a pod");
        }

        let cluster = self.volumes[&site.claims[&0]].log.unwrap().cluster;
        site.write_config_of_druid();
        site.change(|etcd| {
            // The defragmentation isn't due while the model runs.
            etcd.spec.etcd.defragmentation_schedule.get_or_insert_with(|| "0 0 1 7 *".to_owned());
            let backup = &mut etcd.spec.backup;
            backup.full_snapshot_schedule.get_or_insert_with(|| "0 0 * * *".to_owned());
            backup.delta_snapshot_retention_period.get_or_insert_with(|| "48h".to_owned());

            etcd.annotations = [(TAKEOVER.to_owned(), cluster.to_string())].into();
            etcd.spec.etcd.image.get_or_insert_with(|| ETCD.to_owned());
            etcd.status.conditions.push(
                serde_json::from_value(json!({"type": "BackupReady", "status": "True"})).unwrap(),
            );
        });
        self.event("a person requests the takeover");
    }
}
