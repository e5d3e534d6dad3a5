//! Renders the `PodDisruptionBudget`. The budget never allows so many evictions that the cluster,
//! including its source members, loses quorum.

use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use serde_json::json;

use crate::base::member::quorum;
use crate::controller::render::{Kind, ObjectPart, Others, Render, Rendered, common_labels};
use crate::controller::typed::MetadataExt as _;
use crate::etcd::raw::at;

/// Annotation of a budget that allows no eviction for now, with the reason.
const HELD_ANNOTATION: &str = "etcd-warden.dev/evictions-held";

/// Whether a budget forbids all evictions for now, because the controller is itself stopping or
/// removing a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hold {
    /// The budget allows as many evictions as the cluster survives.
    None,
    /// Evictions wait for a voter of another Etcd in the same cluster.
    ForNeighbour,
    /// Evictions wait for a voter of this Etcd.
    Own,
}

impl Hold {
    const REASONS: [(Self, &str); 2] =
        [(Self::Own, "own-member"), (Self::ForNeighbour, "member-of-another-etcd")];

    /// Reads the hold from a budget's annotation.
    pub(crate) fn from_budget(budget: &PodDisruptionBudget) -> Self {
        let reason = budget.metadata.annotation(HELD_ANNOTATION);
        Self::REASONS
            .iter()
            .find(|(_, text)| Some(*text) == reason)
            .map_or(Self::None, |(hold, _)| *hold)
    }

    /// Writes the hold into a rendered budget for `replicas` pods.
    pub(crate) fn apply(self, budget: &mut Rendered, replicas: u32) {
        let Some((_, reason)) = Self::REASONS.iter().find(|(hold, _)| *hold == self) else {
            return;
        };

        let change = json!({
            "metadata": {"annotations": {HELD_ANNOTATION: reason}},
            "spec": {"minAvailable": replicas}
        });
        // `build` gives a budget of 0 the policy `AlwaysAllow`, under which an unready pod could be
        // evicted despite the hold.
        if at(&budget.object, "spec.minAvailable") == 0 {
            json_patch::merge(
                &mut budget.object,
                &json!({"spec": {"unhealthyPodEvictionPolicy": "IfHealthyBudget"}}),
            );
        }

        json_patch::merge(&mut budget.object, &change);
    }
}

pub(super) fn build(render: Render<'_>) -> ObjectPart {
    let least =
        min_available(render.target.pods, render.target.others, render.etcd.source_member_count());
    // Members without a vote can be evicted at any time, since the quorum doesn't need them. Under
    // `IfHealthyBudget`, a budget of 0 would allow the eviction of a ready pod, and forbid the
    // eviction of an unready pod.
    let unhealthy =
        if render.target.has_voter && least > 0 { "IfHealthyBudget" } else { "AlwaysAllow" };
    let content = json!({"spec": {
        "minAvailable": least,
        "unhealthyPodEvictionPolicy": unhealthy,
        "selector": {"matchLabels": common_labels(&render.etcd.name)},
    }});
    ObjectPart::new(Kind::PodDisruptionBudget, &render.etcd.name, "etcd-pdb", content).owned()
}

/// Returns how many of this Etcd's `own` members must stay available. In a shared cluster, the
/// voters of other owners have their own budget, and both budgets draw on one fault tolerance. A
/// voter that doesn't answer counts as evicted.
fn min_available(own: u32, others: Others, sources_at_join: usize) -> usize {
    let own = usize::try_from(own).unwrap_or(usize::MAX);
    let all = own.saturating_add(others.voters);
    if all < 2 || own == 0 {
        return 0;
    }

    let tolerated_losses = fault_tolerance(all).saturating_sub(others.dead);

    // The others' budget is computed as if they were alone. After some have left, it may still be
    // the budget for all members that the source had at the join.
    let budgeted_others = others.voters.max(sources_at_join);
    let evictions_of_others =
        fault_tolerance(budgeted_others).min(others.voters).saturating_sub(others.dead);

    // Allow one eviction whenever the cluster survives it, or a node could never be drained.
    let own_evictions_min = tolerated_losses.min(1);
    let own_evictions = tolerated_losses.saturating_sub(evictions_of_others).max(own_evictions_min);
    own.saturating_sub(own_evictions)
}

/// Returns how many members a cluster can lose without losing quorum.
fn fault_tolerance(members: usize) -> usize {
    members.saturating_sub(quorum(members))
}

#[cfg(test)]
mod tests {
    use crate::controller::render::disruption_budget::{Others, fault_tolerance, min_available};

    #[test]
    fn both_budgets_together_keep_the_quorum_of_all() {
        for (own, sources, expected) in [
            (0, 0, 0),
            (1, 0, 0),
            (3, 0, 2),
            (5, 0, 3),
            (3, 3, 2),
            (3, 1, 2),
            (1, 3, 0),
            (5, 3, 3),
            (0, 3, 0),
            (1, 1, 1),
        ] {
            assert_eq!(
                min_available(own, Others { voters: sources, dead: 0 }, sources),
                expected,
                "{own} own, {sources} sources"
            );
        }
    }

    #[test]
    fn source_of_three_that_has_shrunk_may_still_allow_an_eviction() {
        for (own, voters, dead, expected) in
            [(3, 2, 0, 2), (3, 1, 0, 2), (3, 1, 1, 3), (1, 1, 0, 1)]
        {
            let least = min_available(own, Others { voters, dead }, 3);
            assert_eq!(least, expected, "{own} own, {dead} of {voters} others dead");
        }
    }

    #[test]
    fn a_dead_voter_counts_as_gone() {
        for (own, voters, dead, expected) in
            [(3, 1, 1, 3), (3, 3, 1, 2), (3, 3, 2, 3), (5, 1, 1, 4), (3, 0, 0, 2)]
        {
            let least = min_available(own, Others { voters, dead }, voters);
            assert_eq!(least, expected, "{own} own, {dead} of {voters} others dead");
            let gone = own as usize - least + dead;
            assert!(
                gone <= fault_tolerance(own as usize + voters),
                "{own} own, {dead} of {voters} others dead"
            );
        }
    }
}
