//! Stops a source member by its StatefulSet, before it is removed from the cluster.

use serde_json::json;

use super::departure::{Helpless, helpless};
use crate::controller::kind::{Kind, Resource};
use crate::controller::observe::Observed;
use crate::controller::observe::membership::has_quorum;
use crate::controller::observe::source_set::{REPLACED_BY, place};
use crate::controller::plan::{Cost, Mechanism, MergePatch, Plan, Priority, Progress, Proposal, Write};
use crate::etcd::OwnedSourceMember;

pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    if let Some(why) = stopped_too_early(observed) {
        return Progress::Stalled(why);
    }
    let helpless = helpless(observed).unwrap_or_default();
    let is_asked = |helpless: &Helpless| {
        observed.pods.iter().any(|pod| pod.eviction_requested == Some(helpless.request.member))
    };
    let running = helpless.first().filter(|first| !first.is_dead && !helpless.iter().any(is_asked));
    let Some(set) = running.and_then(|first| observed.source_set(&first.request.name)) else {
        return Progress::Done;
    };
    let (etcd, member, title) = (&observed.etcd, &set.member, set.title());
    let is_later = |other: &&OwnedSourceMember| {
        place(other).is_some_and(|(namespace, name, ordinal)| {
            format!("{name} -n {namespace}") == title && ordinal > set.ordinal
        })
    };
    let stopping = format!("{member} is being stopped");
    match etcd.spec.source().into_iter().flat_map(|source| &source.members).find(is_later) {
        _ if set.has_dropped() => Progress::Waits(stopping),
        _ if !set.is_replaced_by(etcd) && !set.rejoins() => Progress::Done,
        _ if !set.is_replaced_by(etcd) => Progress::Stalled(format!(
            "{member} would add itself again after its removal. Let the controller stop it first: kubectl annotate \
             statefulset {title} {REPLACED_BY}={}/{}",
            etcd.namespace, etcd.name
        )),
        Some(later) => Progress::Stalled(format!(
            "its StatefulSet can't stop {member} before {}: remove that from the spec, too",
            later.name
        )),
        None => {
            let patch = MergePatch::of(
                Resource::Object(Kind::StatefulSet),
                &set.object,
                json!({"spec": {"replicas": set.ordinal}}),
            );
            let proposal =
                Proposal::new(Write::StopSource(member.clone(), patch), Cost::Voter, Priority::Departure);
            plan.propose(
                Mechanism::SourceStop,
                Proposal { preface: format!("{member} isn't stopped yet: "), ..proposal },
                stopping,
            )
        }
    }
}

/// Says how to start a stopped voter again, without which there is no quorum.
fn stopped_too_early(observed: &Observed) -> Option<String> {
    let voters =
        observed.source_sets.iter().filter(|set| observed.etcd.status.other_voters.contains(&set.member));
    let set =
        voters.filter(|set| set.has_dropped() && !has_quorum(observed)).max_by_key(|set| set.ordinal)?;
    Some(format!(
        "{} is stopped, and the quorum needs its vote: kubectl scale statefulset {} --replicas={}",
        set.member,
        set.title(),
        set.ordinal + 1
    ))
}
