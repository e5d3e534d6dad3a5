//! The stages of a takeover. Old pods keep their configuration and their permissions until the last of them is gone.

use k8s_openapi::api::core::v1::Pod as KubernetesPod;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{
    DRUID_FINALIZER, Stage, Takeover, Write, delete, has_agent, has_druid_finalizer, interim_role, is_ready,
    relabel, stage,
};
use crate::controller::diff::{difference, marked};
use crate::controller::kind::Kind;
use crate::controller::observe::Pod;
use crate::controller::plan::{MergePatch, Patched, Step, VersionedRef};
use crate::controller::render::{
    COMPONENT, Hold, Installation, MANAGED_BY, MANAGER, MEMBERS, RenderInputs, Rendered, current_revision,
    render_for,
};
use crate::etcd::annotations::TAKEOVER;
use crate::etcd::raw::{at, items_of};
use crate::member::{ClusterId, ClusterRecord};

/// Key of etcd-druid's configuration, in the same ConfigMap as the agents'.
const DRUID_CONFIG: &str = "etcd.conf.yaml";

impl Takeover<'_> {
    /// Returns the id of the cluster: the recorded one, or else the requested one.
    pub(super) fn cluster(self) -> Option<ClusterId> {
        let recorded = self.record().and_then(|record| {
            let data = serde_json::from_value(at(&record.object, "data").clone()).ok();
            Some(ClusterRecord::read(data.as_ref()).ok()?.cluster)
        });
        recorded.or_else(|| self.etcd.annotations.get(TAKEOVER)?.parse().ok())
    }

    /// Returns the first stage that isn't done.
    pub(super) fn forward(self, cluster: ClusterId) -> Stage {
        let inputs = RenderInputs { has_voter: true, ..RenderInputs::default() };
        let installation = Installation { former_accounts: Vec::new(), ..self.installation.clone() };
        let rendered = match render_for(&installation, self.etcd, self.settings, &inputs) {
            Ok(rendered) => rendered,
            Err(error) => return Some((format!("waits: {error}"), Vec::new())),
        };
        let (sets, others): (Vec<Rendered>, Vec<Rendered>) =
            rendered.into_iter().partition(|object| object.kind == Kind::StatefulSet);
        let name = &self.etcd.name;
        let (set, own_set) = (self.object(Kind::StatefulSet, name), self.own(Kind::StatefulSet, name));
        let is_shared = own_set.is_none() || self.pods().any(|pod| !has_agent(pod));
        let first = [
            (!self.etcd.has_finalizer()).then_some(Step::AddFinalizer),
            self.record().is_none().then_some(Step::RecordCluster(cluster)),
        ];
        let shared = others.iter().filter(|_| is_shared).filter_map(|object| self.shared(object.clone()));
        stage(&format!("cluster {cluster} is recorded"), first.into_iter().flatten().map(Write::Step))
            .or_else(|| {
                stage("Services, budget and configuration serve old and new pods", self.apply(shared))
            })
            .or_else(|| set.filter(|_| own_set.is_none()).map(Self::orphan))
            .or_else(|| stage("the pods get their new label", relabel(Patched::Pod, self.pods(), MANAGER)))
            .or_else(|| {
                stage(
                    "a new StatefulSet adopts the pods",
                    self.apply(sets.into_iter().filter(|_| set.is_none())),
                )
            })
            .or_else(|| self.replace_pod(cluster))
            .or_else(|| stage("the objects serve the new pods alone", self.apply(others.iter().cloned())))
            .or_else(|| stage("what is left of etcd-druid is removed", self.leftovers(&others)))
    }

    /// Returns an object as it serves both kinds of pods. `None` if etcd-druid's does.
    fn shared(self, mut wanted: Rendered) -> Option<Rendered> {
        let role = interim_role(&self.etcd.name);
        let change = match wanted.kind {
            Kind::ServiceAccount => return None,
            Kind::Role => json!({"metadata": {"name": role}}),
            Kind::RoleBinding => json!({"metadata": {"name": role}, "roleRef": {"name": role}}),
            Kind::Service => json!({"spec": {"selector": {MANAGED_BY: null}}}),
            Kind::PodDisruptionBudget => {
                Hold::Own.apply(&mut wanted, self.etcd.spec.replicas);
                json!({"spec": {"selector": {"matchLabels": {MANAGED_BY: null, COMPONENT: MEMBERS}}}})
            }
            Kind::ConfigMap | Kind::StatefulSet => json!({}),
        };
        json_patch::merge(&mut wanted.object, &change);
        at(&wanted.object, "metadata.name").as_str()?.clone_into(&mut wanted.name);
        Some(wanted)
    }

    /// Applies the objects that differ, over those of etcd-druid.
    fn apply(self, all: impl Iterator<Item = Rendered>) -> Vec<Write> {
        let step = |wanted: Rendered| {
            let (object, live) = (marked(&wanted), self.object(wanted.kind, &wanted.name));
            let may_change = live.is_none_or(|live| live.belongs_to(&self.etcd.uid) || self.is_druids(live));
            let differs = live.is_none_or(|live| difference(&object, &live.object).is_some());
            let uid = live.map(|live| live.uid.clone());
            (may_change && differs).then_some(Write::Step(Step::Apply {
                kind: wanted.kind,
                name: wanted.name,
                uid,
                object,
            }))
        };
        all.filter_map(step).collect()
    }

    /// Replaces the next old pod: from the first, since etcd-druid's rollout repairs from the last. The leader comes at the end.
    fn replace_pod(self, cluster: ClusterId) -> Stage {
        let (etcd, all) = (self.etcd, 0..self.etcd.spec.replicas);
        let old: Vec<(u32, &Value)> = all
            .clone()
            .filter_map(|ordinal| Some((ordinal, self.pod(ordinal).filter(|pod| !has_agent(pod))?)))
            .collect();
        let done = format!("{} of {} pods are replaced", all.len() - old.len(), all.len());
        // An Etcd that is being deleted needs no quorum.
        let wait =
            all.filter(|_| !etcd.is_terminating).find_map(|ordinal| self.why_unhealthy(ordinal, cluster));
        if let Some(wait) = wait {
            return Some((format!("{done}; waits: {wait}"), Vec::new()));
        }
        let leads = |ordinal: u32| {
            let mut members = etcd.status.members.iter();
            members
                .any(|member| member.name == etcd.member(ordinal) && member.role.as_deref() == Some("Leader"))
        };
        let (_, pod) = old.into_iter().min_by_key(|(ordinal, _)| (leads(*ordinal), *ordinal))?;
        let pod: VersionedRef = MergePatch::of(Patched::Pod, pod, Value::Null).object;
        let message = format!("{done}; {} is next", pod.name);
        stage(&message, [Write::Step(Step::ReplacePod { pod, because: "it is taken over" })])
    }

    /// Says why the cluster can't do without another member now. Old pods show only whether they are ready, and new ones report
    /// on all members.
    fn why_unhealthy(self, ordinal: u32, cluster: ClusterId) -> Option<String> {
        let (etcd, name) = (self.etcd, self.pod_name(ordinal));
        let Some(whole) = self.pod(ordinal) else { return Some(format!("{name} has no pod")) };
        let set =
            self.own(Kind::StatefulSet, &etcd.name).filter(|set| current_revision(&set.object).is_some());
        let pod = set
            .zip(KubernetesPod::deserialize(whole).ok())
            .and_then(|(set, pod)| Pod::read(&pod, etcd, &set.uid));
        let Some(pod) = pod else { return Some(format!("the StatefulSet hasn't adopted {name} yet")) };
        let budget = self.object(Kind::PodDisruptionBudget, &etcd.name);
        if budget.is_some_and(|budget| at(&budget.object, "status.disruptedPods").get(&name).is_some()) {
            return Some(format!("{name} is being evicted"));
        }
        let unready = || (!is_ready(whole)).then(|| format!("{name} is not ready"));
        if !has_agent(whole) {
            return unready();
        }
        pod.waits_for().or_else(unready).or_else(|| {
            let report = pod.report()?;
            let troubled = report.members.iter().find(|member| member.unhealthy || member.learner);
            let is_whole = u32::try_from(report.members.len()) == Ok(etcd.spec.replicas);
            match (troubled, report.alarms.first()) {
                _ if report.cluster != Some(cluster) || !pod.is_voter() => {
                    Some(format!("{name} doesn't vote in cluster {cluster}"))
                }
                (Some(member), _) => Some(format!("{} is not healthy, as {name} sees it", member.name)),
                (_, Some(alarm)) => Some(format!("the alarm {} is raised", alarm.kind)),
                _ => (!is_whole).then(|| format!("{name} lists {} members", report.members.len())),
            }
        })
    }

    /// Removes what an apply leaves, since another manager has written it.
    fn leftovers(self, rendered: &[Rendered]) -> Vec<Write> {
        let etcd = self.etcd;
        let mut writes = relabel(Patched::Claim, self.claims(), MANAGER);
        for (wanted, live) in
            rendered.iter().filter_map(|wanted| Some((wanted, self.own(wanted.kind, &wanted.name)?)))
        {
            let has = |object: &Value, path| !at(object, path).is_null();
            let ports = |object| items_of(at(object, "spec.ports")).len();
            let patch = if has(&live.object, "metadata.ownerReferences")
                && !has(&wanted.object, "metadata.ownerReferences")
            {
                json!({"metadata": {"ownerReferences": null}})
            } else if at(&live.object, "data").get(DRUID_CONFIG).is_some() {
                json!({"data": {DRUID_CONFIG: null}})
            } else if ports(&live.object) > ports(&wanted.object) {
                json!({"spec": {"ports": at(&wanted.object, "spec.ports")}})
            } else {
                continue;
            };
            writes.push(Write::Patch(MergePatch::of(Patched::Object(live.kind), &live.object, patch)));
        }
        let interim = [Kind::RoleBinding, Kind::Role].map(|kind| self.own(kind, &interim_role(&etcd.name)));
        writes.extend(interim.into_iter().flatten().map(delete));
        writes.extend(has_druid_finalizer(etcd).then(|| {
            let others: Vec<&String> =
                etcd.finalizers.iter().filter(|finalizer| *finalizer != DRUID_FINALIZER).collect();
            let object = VersionedRef {
                name: etcd.name.clone(),
                uid: etcd.uid.clone(),
                resource_version: etcd.resource_version.clone(),
            };
            let patch = json!({"metadata": {"finalizers": others}});
            Write::Patch(MergePatch {
                resource: Patched::Etcd,
                namespace: etcd.namespace.clone(),
                object,
                patch,
            })
        }));
        writes
    }
}
