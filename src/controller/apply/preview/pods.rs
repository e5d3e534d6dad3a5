//! Handles the pods in the files of `render`, which a person may have written. Adds the status that
//! a member's report needs to count, and explains each report that the controller still ignores.

use k8s_openapi::api::core::v1::Pod as KubernetesPod;
use serde_json::{Value, json};

use crate::base::member::{MEMBER_REPORT, Report};
use crate::controller::apply::cache::Name;
use crate::controller::observe::node::condition;
use crate::controller::observe::{Inputs, ReportState};
use crate::controller::render::MANAGER;
use crate::controller::typed::MetadataExt as _;
use crate::controller::typed::parse;
use crate::etcd::desired::CONTAINER;
use crate::etcd::ordinal;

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

/// Returns the parsed pod and the text of its report, or `None` for any other object.
fn as_reporting_pod(object: &Value) -> Option<(KubernetesPod, String)> {
    let pod: KubernetesPod = parse(object).ok()?;
    let report = pod.metadata.annotation(MEMBER_REPORT)?.to_owned();
    Some((pod, report))
}

/// Adds the container's status to a ready pod that has none. A kubelet always writes one, so a
/// person has written this pod, and means that its report is current.
pub(super) fn complete_pod(object: &mut Value) {
    let Some((pod, report)) = as_reporting_pod(object) else { return };
    // An unreadable report gets an arbitrary start time. The container then counts as running, so
    // the controller reads the report and says what is wrong with it.
    let any_time = |_| jiff::Timestamp::UNIX_EPOCH.to_string();
    let started = Report::read(&report).map_or_else(any_time, |report| report.started);
    let is_ready = condition(&pod, "Ready", "True").is_some();
    let has_containers =
        pod.status.and_then(|status| status.container_statuses).is_some_and(|all| !all.is_empty());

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
        .filter_map(as_reporting_pod)
        .filter(|(pod, _)| pod.metadata.namespace.as_ref() == Some(namespace))
        .filter_map(|(pod, _)| pod.metadata.name)
        .filter(|name| read_ordinal(name).is_some())
        .collect()
}

/// Returns why the controller ignores a pod's report. A stale report needs no explanation if the
/// pod's status already says why its container can't start.
pub(super) fn explain_ignored_report(pod: String, inputs: &Inputs) -> Option<IgnoredReport> {
    let Some(member) = inputs.pods.iter().find(|member| member.name == pod) else {
        return Some(IgnoredReport::NoMember { pod, etcd: inputs.etcd.name.clone() });
    };
    match &member.report_state {
        ReportState::Invalid(why) => Some(IgnoredReport::Invalid { pod, why: why.clone() }),
        ReportState::Stale if member.trouble.is_none() => Some(IgnoredReport::Stale { pod }),
        _ => None,
    }
}
