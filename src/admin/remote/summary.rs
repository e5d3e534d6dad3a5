//! Reads an Etcd with its pods and events.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod as KubernetesPod;
use k8s_openapi::api::events::v1::Event;
use kube::Api;
use kube::api::ListParams;
use serde_json::json;

use super::{ControllerLease, RemoteError, RemoteEtcd};
use crate::admin::overview::Summary;
use crate::base::kubernetes::Target;
use crate::controller::observe::Pod;
use crate::controller::observe::source_set::{SourcePod, find_pod};
use crate::controller::typed::Whole;
use crate::controller::{Etcd, render};
use crate::etcd::{KIND, OwnedSourceMember};

impl RemoteEtcd {
    /// Reads all that `status` shows.
    pub(crate) async fn summary(&self) -> Result<Summary, RemoteError> {
        self.observe().await?.ok_or_else(|| self.missing())
    }

    /// Reads the Etcd, its pods and its events. Returns `None` if the Etcd doesn't exist.
    pub(crate) async fn observe(&self) -> Result<Option<Summary>, RemoteError> {
        let Some(found) = self.find().await? else { return Ok(None) };
        let etcd = Etcd::read(&found)?;

        let set_uid = self.stateful_set_uid().await?;
        let pods = match &set_uid {
            Some(set_uid) => self.pods(&etcd, set_uid).await?,
            None => Vec::new(),
        };

        let events = self.events(&event_selectors(&etcd, set_uid.as_deref(), &pods)).await?;
        let join = etcd.status.bootstrap_with_existing_cluster.clone();
        let mut summary = Summary::new(etcd, &pods, events.as_deref());
        if let Some(join) = join
            && let Some(migration) = &mut summary.migration
            && migration.has_just_ended(jiff::Timestamp::now())
        {
            migration.is_source_gone = self.are_pods_gone(&join.members).await;
        }

        // Put the absence of a controller first among the errors. Without a phase, the summary
        // already asks whether the controller runs, so only an unmanaged namespace is news.
        if let Some(lease) = ControllerLease::find(&self.cluster.client).await
            && (summary.phase.is_some() || !lease.managed.contains(&self.namespace))
        {
            summary.errors.splice(..0, lease.absence(&self.namespace));
        }
        Ok(Some(summary))
    }

    /// Whether each of these members has the URL of a pod that doesn't exist. A pod that this user
    /// may not read may still exist.
    async fn are_pods_gone(&self, members: &[OwnedSourceMember]) -> bool {
        for member in members {
            let Some(SourcePod { namespace, set, ordinal }) = find_pod(member) else {
                return false;
            };

            let name = format!("{set}-{ordinal}");
            let pods = Api::<KubernetesPod>::namespaced(self.cluster.client.clone(), &namespace);
            let target = Target::in_namespace("get", "pods", &namespace, &name);
            if !matches!(target.call(pods.get_opt(&name)).await, Ok(None)) {
                return false;
            }
        }
        true
    }

    /// Returns the UID of the StatefulSet, or `None` if there is none.
    async fn stateful_set_uid(&self) -> Result<Option<String>, RemoteError> {
        let sets = self.objects::<StatefulSet>();
        let set = self.target("get", "statefulsets.apps").call(sets.get_opt(&self.name)).await?;
        Ok(set.and_then(|set| set.metadata.uid))
    }

    async fn pods(&self, etcd: &Etcd, set_uid: &str) -> Result<Vec<Pod>, RemoteError> {
        let pods = self.objects::<KubernetesPod>();
        let labelled = ListParams::default().labels(&render::selector(&etcd.name));
        let pods = Target::list("pods", Some(&self.namespace)).call(pods.list(&labelled)).await?;
        let mut pods: Vec<Pod> = pods
            .items
            .iter()
            .filter_map(|pod| Pod::read(Whole::from_json(&json!(pod)).ok()?, etcd, set_uid))
            .collect();
        for pod in &mut pods {
            pod.expire_report(jiff::Timestamp::now());
        }

        Ok(pods)
    }

    /// Lists events. Returns `None` if the user may not list events, because the rest of the
    /// summary is still useful.
    async fn events(&self, selectors: &[String]) -> Result<Option<Vec<Event>>, RemoteError> {
        let events = self.objects::<Event>();
        let mut all = Vec::new();
        for selector in selectors {
            let params = ListParams::default().fields(selector);
            match Target::list("events.events.k8s.io", Some(&self.namespace))
                .call(events.list(&params))
                .await
            {
                Ok(listed) => all.extend(listed.items),
                Err(error) if error.is_forbidden() => return Ok(None),
                Err(error) => return Err(error.into()),
            }
        }

        Ok(Some(all))
    }
}

/// Returns field selectors for the relevant events. These are the events of the Etcd, and warnings
/// about its StatefulSet and pods while no agent runs that could report the problem: a pod that may
/// not be created, or a missing Secret.
fn event_selectors(etcd: &Etcd, set_uid: Option<&str>, pods: &[Pod]) -> Vec<String> {
    let selector = |kind: &str, uid: &str| format!("regarding.kind={kind},regarding.uid={uid}");
    let warnings = |kind, uid| selector(kind, uid) + ",type=Warning";

    let mut selectors = vec![selector(KIND, &etcd.uid)];
    let lacks_pods = usize::try_from(etcd.spec.replicas).is_ok_and(|wanted| pods.len() < wanted);
    if lacks_pods && let Some(uid) = set_uid {
        selectors.push(warnings("StatefulSet", uid));
    }
    selectors
        .extend(pods.iter().filter(|pod| !pod.is_running).map(|pod| warnings("Pod", &pod.uid)));
    selectors
}
