//! The stages of a takeover from etcd-druid. *Old* pods are etcd-druid's, and *new* pods have an
//! agent. Old pods keep their configuration and their permissions until the last old pod is gone.

use serde_json::json;

use super::{
    DRUID_CONFIG, DRUID_FINALIZER, Takeover, TakeoverStage, hand_over, has_agent,
    has_druid_finalizer, interim_role, relabel,
};
use crate::base::member::ClusterId;
use crate::controller::change::restart::{NEW_TEMPLATE, propose};
use crate::controller::change::returning::progress_of_member;
use crate::controller::kind::{Kind, Resource};
use crate::controller::observe::Pod;
use crate::controller::plan::{Cost, MergePatch, Plan, Priority, Progress, Proposal, Write};
use crate::controller::render::{Hold, MANAGED_BY, MANAGER, Rendered, Target, render_for};
use crate::controller::safeguard::Safeguard;
use crate::controller::typed::object_name;
use crate::controller::way_out::{Cause, Edit, Stall, WayOut};
use crate::etcd::annotations::TAKEOVER;
use crate::etcd::desired::{COMPONENT, MEMBERS};
use crate::etcd::raw::{at, items_of};

impl Takeover<'_> {
    /// Returns the recorded cluster id, or else the id in the annotation.
    pub(super) fn cluster(self) -> Option<ClusterId> {
        self.observed.cluster().or_else(|| self.etcd.annotations.get(TAKEOVER)?.parse().ok())
    }

    /// Returns the first stage that isn't done.
    pub(super) fn forward(self, cluster: ClusterId, plan: &mut Plan) -> Option<TakeoverStage> {
        let mut target = Target {
            has_voter: true,
            refused_store: self.observed.inputs.refused_store.clone(),
            ..Target::from_etcd(self.etcd)
        };
        let existing = &self.observed.target;
        target.storage.clone_from(&existing.storage);
        target.storage_class.clone_from(&existing.storage_class);
        target.resize(existing.pods);

        let rendered = match render_for(&self.observed.inputs.installation, self.etcd, &target) {
            Ok(rendered) => rendered,
            Err(error) => {
                let correct = WayOut::edit(self.etcd, Edit::Correct("the spec"));
                let stall = Stall::new(format!("waits: {error}"), correct);
                return Some(TakeoverStage::without_writes(stall.into()));
            }
        };
        let (sets, others): (Vec<Rendered>, Vec<Rendered>) =
            rendered.into_iter().partition(|object| object.kind == Kind::StatefulSet);

        self.record_cluster(cluster)
            .or_else(|| self.share_objects(&others))
            .or_else(|| self.orphan_old_pods())
            .or_else(|| self.relabel_pods())
            .or_else(|| self.adopt_pods(sets))
            .or_else(|| self.replace_pod(cluster, plan).map(TakeoverStage::without_writes))
            .or_else(|| self.narrow_objects(&others))
            .or_else(|| {
                TakeoverStage::writing(
                    "what is left of etcd-druid is removed",
                    self.leftovers(&others),
                )
            })
    }

    fn record_cluster(self, cluster: ClusterId) -> Option<TakeoverStage> {
        let mut writes = Vec::new();
        if !self.etcd.has_finalizer() {
            writes.push(Write::AddFinalizer);
        }
        if self.record().is_none() {
            writes.push(Write::RecordCluster(cluster));
        }
        TakeoverStage::writing(&format!("cluster {cluster} is recorded"), writes)
    }

    fn share_objects(self, objects: &[Rendered]) -> Option<TakeoverStage> {
        // `stateful_set` only finds the controller's own StatefulSet. Once that has only new pods,
        // sharing the objects would undo `narrow_objects`.
        if self.observed.inputs.stateful_set().is_some() && self.pods().all(has_agent) {
            return None;
        }
        let shared = objects.iter().filter_map(|object| self.shared(object.clone()));
        TakeoverStage::writing(
            "Services, budget and configuration serve old and new pods",
            self.apply(shared),
        )
    }

    /// Deletes etcd-druid's StatefulSet without its pods, unless the controller's has taken its
    /// place.
    fn orphan_old_pods(self) -> Option<TakeoverStage> {
        if self.observed.inputs.stateful_set().is_some() {
            return None;
        }
        self.observed.inputs.object(Kind::StatefulSet, &self.etcd.name).map(Self::orphan)
    }

    fn relabel_pods(self) -> Option<TakeoverStage> {
        TakeoverStage::writing(
            "the pods get their new label",
            relabel(Resource::Pod, self.pods(), MANAGER),
        )
    }

    /// Applies the controller's StatefulSet, also if it exists: a corrected spec must reach the
    /// pods.
    fn adopt_pods(self, sets: Vec<Rendered>) -> Option<TakeoverStage> {
        let exists = self.observed.inputs.object(Kind::StatefulSet, &self.etcd.name).is_some();
        if exists && !Safeguard::CorrectedTakeover.is_on() {
            return None;
        }
        TakeoverStage::writing("a new StatefulSet adopts the pods", self.apply(sets.into_iter()))
    }

    fn narrow_objects(self, objects: &[Rendered]) -> Option<TakeoverStage> {
        TakeoverStage::writing(
            "the objects serve the new pods alone",
            self.apply(objects.iter().cloned()),
        )
    }

    /// Returns the form of an object that serves both old and new pods. `None` if etcd-druid's
    /// object already serves both.
    fn shared(self, mut wanted: Rendered) -> Option<Rendered> {
        let role = interim_role(&self.etcd.name);
        let change = match wanted.kind {
            Kind::ServiceAccount => return None,
            Kind::Role => json!({"metadata": {"name": role}}),
            Kind::RoleBinding => json!({"metadata": {"name": role}, "roleRef": {"name": role}}),
            Kind::Service => json!({"spec": {"selector": {MANAGED_BY: null}}}),
            Kind::PodDisruptionBudget => {
                Hold::Own.apply(&mut wanted, self.observed.target.pods);
                json!({
                    "spec": {"selector": {"matchLabels": {MANAGED_BY: null, COMPONENT: MEMBERS}}}
                })
            }
            Kind::ConfigMap | Kind::StatefulSet => json!({}),
        };

        json_patch::merge(&mut wanted.object, &change);
        object_name(&wanted.object).clone_into(&mut wanted.name);
        Some(wanted)
    }

    /// Applies the objects that differ, also over etcd-druid's objects.
    fn apply(self, all: impl Iterator<Item = Rendered>) -> Vec<Write> {
        all.filter(|wanted| self.may_change(wanted))
            .filter_map(|wanted| Write::apply(&self.observed.inputs, &wanted))
            .collect()
    }

    fn may_change(self, wanted: &Rendered) -> bool {
        let Some(live) = self.observed.inputs.object(wanted.kind, &wanted.name) else {
            return true;
        };
        live.belongs_to(&self.etcd.uid) || self.is_druids(live)
    }

    /// Whether the status shows a member as the leader.
    fn is_leader(self, ordinal: u32) -> bool {
        let name = self.etcd.member(ordinal);
        self.etcd
            .status
            .members
            .iter()
            .any(|member| member.name == name && member.role.as_deref() == Some("Leader"))
    }

    /// Replaces the next old pod, or returns `None` if none is left. Pods go from the lowest
    /// ordinal up, since after a hand-back etcd-druid's rollout repairs them from the highest down.
    /// The leader comes last. Before all that, a new pod that isn't ready is replaced if the spec
    /// was corrected.
    fn replace_pod(self, cluster: ClusterId, plan: &mut Plan) -> Option<Progress> {
        let etcd = self.etcd;
        let observed = self.observed;
        let all = 0..self.observed.target.pods;
        let is_old = |ordinal: &u32| self.pod(*ordinal).is_some_and(|pod| !has_agent(pod));
        let replaced = all.clone().filter(|ordinal| !is_old(ordinal)).count();
        let preface = format!("{replaced} of {} pods are replaced; ", all.len());

        let is_broken = |pod: &&Pod| {
            !is_old(&pod.ordinal)
                && pod.outdated_object.is_some()
                && !pod.is_ready
                && !pod.is_terminating
        };
        let (pod, proposal) = if let Some(pod) = observed.inputs.pods.iter().find(is_broken) {
            (pod, propose(observed, pod, Write::restart(pod, NEW_TEMPLATE), Priority::Repair))
        } else if let Some(wait) =
            all.clone().find_map(|ordinal| self.why_unconfirmed(ordinal, cluster))
        {
            return Some(wait.with_preface(&format!("{preface}waits: ")));
        } else {
            let next =
                all.filter(is_old).min_by_key(|ordinal| (self.is_leader(*ordinal), *ordinal))?;
            let pod = observed.inputs.pod(next)?;
            // An Etcd that is being deleted needs no quorum.
            let cost = if etcd.is_terminating { Cost::Nothing } else { Cost::Voter };
            (pod, Proposal::new(Write::restart(pod, "it is taken over"), cost, Priority::Rollout))
        };

        let progress =
            match plan.pass(observed, Proposal { preface: "waits: ".to_owned(), ..proposal }) {
                Ok(()) => Progress::Working(format!("{} is next", pod.name)),
                Err(wait) => wait,
            };
        Some(progress.with_preface(&preface))
    }

    /// Says why a pod isn't adopted yet, or why a new pod doesn't confirm the requested cluster.
    fn why_unconfirmed(self, ordinal: u32, cluster: ClusterId) -> Option<Progress> {
        let name = self.etcd.pod_name(ordinal);
        let observed = self.observed;
        // `self.pod` finds a pod of either manager, and `inputs.pod` only one that the controller's
        // StatefulSet has adopted.
        let pod =
            if observed.inputs.revision().is_some() { observed.inputs.pod(ordinal) } else { None };
        if pod.is_none() && self.pod(ordinal).is_some() {
            return Some(Progress::Waits(format!("the StatefulSet hasn't adopted {name} yet")));
        }
        // An old pod has no agent that could confirm anything, and a deletion needs no
        // confirmation.
        if self.etcd.is_terminating || self.pod(ordinal).is_some_and(|pod| !has_agent(pod)) {
            return None;
        }
        let Some(report) = pod.filter(|pod| pod.proves_quorum()).and_then(Pod::report) else {
            return progress_of_member(observed, ordinal)
                .or_else(|| Some(Progress::Waits(format!("{name} is not ready"))));
        };

        let why = if report.cluster != Some(cluster) {
            format!("{name} doesn't vote in cluster {cluster}")
        } else if let Some(alarm) = report.alarms.first() {
            format!("the alarm {} is raised", alarm.kind)
        } else if u32::try_from(report.members.len()) != Ok(observed.target.pods) {
            format!("{name} lists {} members", report.members.len())
        } else {
            return None;
        };
        let steps = || Stall::new(&why, WayOut::repair(Cause::Manual("takeover.md")));
        Some(Stall::find_alarm(observed, &why).unwrap_or_else(steps).into())
    }

    /// Removes what is left of etcd-druid and of the takeover: the PVCs' label, the interim Role
    /// and its binding, the finalizer, and the fields that an apply leaves because etcd-druid
    /// manages them.
    fn leftovers(self, rendered: &[Rendered]) -> Vec<Write> {
        let etcd = self.etcd;
        let mut writes = relabel(Resource::Claim, self.claims(), MANAGER);
        for wanted in rendered {
            let Some(live) = self.observed.inputs.own_object(wanted.kind, &wanted.name) else {
                continue;
            };
            let ports = |object| at(object, "spec.ports");
            let patch = if live.metadata().owner_references.is_some() && !wanted.has_owner() {
                json!({"metadata": {"ownerReferences": null}})
            } else if live.entry(DRUID_CONFIG).is_some() {
                json!({"data": {DRUID_CONFIG: null}})
            } else if items_of(ports(live.json())).len() > items_of(ports(&wanted.object)).len() {
                json!({"spec": {"ports": ports(&wanted.object)}})
            } else {
                continue;
            };
            writes.push(hand_over(live, patch));
        }

        let interim = [Kind::RoleBinding, Kind::Role]
            .map(|kind| self.observed.inputs.own_object(kind, &interim_role(&etcd.name)));
        writes.extend(interim.into_iter().flatten().map(Write::delete));
        if has_druid_finalizer(etcd) {
            let others: Vec<&String> =
                etcd.finalizers.iter().filter(|finalizer| *finalizer != DRUID_FINALIZER).collect();
            let patch = json!({"metadata": {"finalizers": others}});
            let namespace = etcd.namespace.clone();
            let patch =
                MergePatch { resource: Resource::Etcd, namespace, object: etcd.into(), patch };
            writes.push(Write::HandOver(patch));
        }

        writes
    }
}
