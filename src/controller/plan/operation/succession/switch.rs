//! The stages from the end of the former cluster's pods until all members have joined the new one.

use jiff::Timestamp;

use super::ANSWER;
use crate::controller::observe::succession::{JOIN, PREPARE, START, SWITCH, Succession};
use crate::controller::observe::{Observed, Pod};
use crate::controller::plan::operation::kind::{Next, Stage, why_no_voter};
use crate::controller::render::current_revision;
use crate::etcd::Operation;
use crate::member::WaitReason;

/// Waits until no pod can run the former cluster, and until the new one is recorded.
pub(super) fn switch<'a>(observed: &Observed<'a>, operation: &Operation) -> Next<'a> {
    let cluster = operation.cluster_id.as_deref().unwrap_or_default();
    let set = observed.stateful_set().map(|set| &set.object);
    let is_off =
        |set| current_revision(set).is_some() && set.pointer("/spec/replicas").is_some_and(|pods| pods == 0);
    if set.is_some_and(is_off) && observed.pods.is_empty() {
        let (stage, what) = if observed.is_new { (START, "starts") } else { (SWITCH, "is being recorded") };
        return Next::Enter(Stage::new(stage, None, format!("cluster {cluster} {what}")), None);
    }
    let names: Vec<&str> = observed.pods.iter().map(|pod| pod.name.as_str()).collect();
    let deadline = operation.deadline.as_ref().and_then(|time| time.parse::<Timestamp>().ok());
    let waited = deadline.map(|deadline| {
        i64::from(operation.timeout_seconds) - deadline.duration_since(observed.now).as_secs()
    });
    Next::Waits(if waited.is_some_and(|waited| waited > ANSWER.as_secs()) {
        format!(
            "the pods {} don't end. If their node is lost, delete it, or taint it out-of-service",
            names.join(", ")
        )
    } else {
        "all members stop".to_owned()
    })
}

pub(super) fn start<'a>(observed: &Observed<'a>, operation: &Operation) -> Next<'a> {
    let cluster = operation.cluster_id.as_deref().unwrap_or_default();
    let votes = |member: &str| {
        let pod = observed.pod_of(member).filter(|pod| pod.proves_quorum());
        pod.and_then(Pod::report)
            .and_then(|report| report.cluster)
            .is_some_and(|of| of.to_string() == cluster)
    };
    if (Succession { operation }).is_at(&[START]) {
        let first = operation.results_of(PREPARE).next().map_or("", |result| &result.member);
        if !votes(first) {
            return Next::Waits(format!("cluster {cluster} starts: {}", progress_of(observed, first)));
        }
        return Next::Enter(Stage::new(JOIN, None, format!("cluster {cluster} serves")), None);
    }
    match (0..observed.wanted).map(|ordinal| observed.etcd.member(ordinal)).find(|member| !votes(member)) {
        Some(member) => {
            let message = format!(
                "cluster {cluster} serves, and the others join it: {}",
                progress_of(observed, &member)
            );
            Next::Enter(Stage::new(JOIN, Some(member), message), None)
        }
        None => Next::Succeeded(format!("cluster {cluster} runs with all members")),
    }
}

/// Says what a member waits for, unless that is part of every start. Until the new cluster answers, an empty volume looks lost.
fn progress_of(observed: &Observed<'_>, member: &str) -> String {
    let is_usual = |pod: &Pod| {
        pod.trouble.is_none()
            && matches!(pod.wait_reason(), None | Some(WaitReason::CatchingUp | WaitReason::DataLost))
    };
    if observed.pod_of(member).is_some_and(is_usual) {
        format!("{member} is next")
    } else {
        why_no_voter(observed, member)
    }
}
