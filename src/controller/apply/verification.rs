//! Reads and writes the `CronJob` that verifies an Etcd's backups. Few Etcds have one, so they aren't watched.

use k8s_openapi::api::batch::v1::CronJob;
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams, Preconditions};
use serde_json::{Value, json};

use super::reconciler::Reconciler;
use crate::controller::etcd::Etcd;
use crate::controller::plan::{JobWrite, VERIFICATION_SCHEDULED};
use crate::controller::render::{MANAGER, verification_name};
use crate::kubernetes::{CallError, Target};

const RESOURCE: &str = "cronjobs.batch";

impl Reconciler {
    /// Reads it, if the Etcd wants one or may still have one.
    pub(super) async fn verification(&self, etcd: &Etcd) -> Result<Option<Value>, CallError> {
        if etcd.spec.backup.verification_schedule.is_none()
            && etcd.status.condition(VERIFICATION_SCHEDULED).is_none()
        {
            return Ok(None);
        }
        let (api, name) = self.cron_job(etcd);
        let found =
            Target::in_namespace("get", RESOURCE, &etcd.namespace, &name).call(api.get_opt(&name)).await?;
        Ok(found.map(|job| json!(job)))
    }

    pub(super) async fn write_verification(&self, etcd: &Etcd, write: &JobWrite) -> Result<(), CallError> {
        self.health.metrics.writes.inc();
        let (api, name) = self.cron_job(etcd);
        let target = |verb| Target::in_namespace(verb, RESOURCE, &etcd.namespace, &name);
        match write {
            JobWrite::Apply(object, uid) => {
                // Another owner's object that was created in between is a conflict.
                let params = PatchParams { force: uid.is_some(), ..PatchParams::apply(MANAGER) };
                target("patch").call(api.patch(&name, &params, &Patch::Apply(object))).await.map(drop)
            }
            JobWrite::Delete(uid) => {
                let preconditions = Preconditions { uid: Some(uid.clone()), resource_version: None };
                let params = DeleteParams::background().preconditions(preconditions);
                target("delete").call(api.delete(&name, &params)).await.map(drop)
            }
        }
    }

    fn cron_job(&self, etcd: &Etcd) -> (Api<CronJob>, String) {
        (Api::namespaced(self.client.clone(), &etcd.namespace), verification_name(&etcd.name))
    }
}
