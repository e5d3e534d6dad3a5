//! Makes sure that no member's report in a file is ignored without a word.

use serde_json::{Value, json};

use crate::base::member::{MEMBER_REPORT, Report};
use crate::controller::apply::cache::Name;
use crate::controller::observe::{Inputs, ReportState};
use crate::controller::render::MANAGER;
use crate::etcd::desired::CONTAINER;
use crate::etcd::ordinal;
use crate::etcd::raw::{at, items_of};

/// A pod whose report the controller ignores.
#[derive(Debug, thiserror::Error)]
pub(crate) enum IgnoredReport {
    #[error(
        "the pod {pod} counts as no member: it needs the labels \
         app.kubernetes.io/managed-by={MANAGER} and app.kubernetes.io/part-of={etcd}, and no other \
         owner than the Etcd's StatefulSet"
    )]
    NoMember { pod: String, etcd: String },
    #[error(
        "the report of {pod} is ignored: status.containerStatuses doesn't show that the container \
         {CONTAINER} has been running since the report's time \"started\""
    )]
    Stale { pod: String },
    #[error("the report of {pod} is ignored: {why}")]
    Invalid { pod: String, why: String },
}

fn find_report(object: &Value) -> Option<&str> {
    if *at(object, "kind") != "Pod" {
        return None;
    }
    at(object, "metadata.annotations").get(MEMBER_REPORT)?.as_str()
}

/// Adds the container's status to a ready pod that has none. A kubelet always writes one, so a
/// person has written this pod, and means that its report is current.
pub(super) fn complete_pod(object: &mut Value) {
    let Some(report) = find_report(object) else { return };
    // The controller reads only a running container's report, and only then finds a mistake in it.
    let any_time = |_| jiff::Timestamp::UNIX_EPOCH.to_string();
    let started = Report::read(report).map_or_else(any_time, |report| report.started);
    let is_ready = items_of(at(object, "status.conditions"))
        .iter()
        .any(|condition| *at(condition, "type") == "Ready" && *at(condition, "status") == "True");
    let has_containers = !items_of(at(object, "status.containerStatuses")).is_empty();

    if is_ready && !has_containers && started.parse::<jiff::Timestamp>().is_ok() {
        let container = json!({"name": CONTAINER, "state": {"running": {"startedAt": started}}});
        json_patch::merge(object, &json!({"status": {"containerStatuses": [container]}}));
    }
}

/// Returns the names of the pods that have a report, and are named like the Etcd's.
pub(super) fn list_reporting_pods(objects: &[Value], (namespace, etcd): &Name) -> Vec<String> {
    let read_ordinal = |name: &str| ordinal(name.strip_prefix(etcd.as_str())?.strip_prefix('-')?);
    objects
        .iter()
        .filter(|pod| find_report(pod).is_some() && at(pod, "metadata.namespace") == namespace)
        .filter_map(|pod| at(pod, "metadata.name").as_str())
        .filter(|name| read_ordinal(name).is_some())
        .map(str::to_owned)
        .collect()
}

/// Says why the controller has no report of a pod, unless the pod doesn't run.
pub(super) fn explain_ignored_report(pod: String, inputs: &Inputs) -> Option<IgnoredReport> {
    let Some(read) = inputs.pods.iter().find(|read| read.name == pod) else {
        return Some(IgnoredReport::NoMember { pod, etcd: inputs.etcd.name.clone() });
    };
    match &read.report_state {
        ReportState::Invalid(why) => Some(IgnoredReport::Invalid { pod, why: why.clone() }),
        ReportState::Stale if read.trouble.is_none() => Some(IgnoredReport::Stale { pod }),
        _ => None,
    }
}
