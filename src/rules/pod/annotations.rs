//! Checks the annotations of pods that the API server validates itself. It rejects the StatefulSet because of them.

use crate::etcd::desired::{BACKUP_CONTAINER, CONTAINER, COPY_AGENT};
use crate::etcd::{Operator, StoreType};
use crate::rules::{Report, Settings, View};

const APP_ARMOR: &str = "container.apparmor.security.beta.kubernetes.io/";
const SECCOMP: [&str; 2] =
    ["seccomp.security.alpha.kubernetes.io/pod", "container.seccomp.security.alpha.kubernetes.io/"];
const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
const MIRROR: &str = "kubernetes.io/config.mirror";

/// Checks `spec.annotations`.
pub(in crate::rules) fn pod_annotations(view: &View<'_>, settings: &Settings, report: &mut Report) {
    for (key, value) in view.spec().and_then(|spec| spec.annotations.get()).into_iter().flat_map(|map| &map.0)
    {
        let (field, value) = (format_args!("spec.annotations[{key}]"), value.text());
        let is_profile = |value: &str, more: &[&str]| {
            ["runtime/default", "unconfined"].contains(&value)
                || more.contains(&value)
                || value.starts_with("localhost/")
        };
        let container = key.strip_prefix(APP_ARMOR);
        if let Some(name) = container.filter(|name| !containers(view, settings).contains(name)) {
            let known = containers(view, settings).join(", ");
            report.invalid(
                field,
                name,
                format_args!("the pods have no such container; write one of {known}"),
            );
        } else if let Some(value) = value.filter(|value| {
            container.is_some() && !is_profile(value, &[""])
                || (key == SECCOMP[0] || key.starts_with(SECCOMP[1]))
                    && !is_profile(value, &["docker/default"])
        }) {
            report.not_supported(
                field,
                value,
                "write runtime/default, unconfined, or localhost/ with the name of a profile",
            );
        } else if let Some(cost) = value.filter(|cost| key == DELETION_COST && !is_cost(cost)) {
            report.invalid(
                field,
                cost,
                "write a whole number that fits 32 bits, without + and leading zeros",
            );
        } else if key == MIRROR {
            report.forbidden(field, "only a kubelet's static pods can have it; remove it");
        }
    }
}

fn is_cost(text: &str) -> bool {
    text.parse::<i32>().is_ok() && (text == "0" || !text.starts_with(['+', '0']))
}

/// Returns the names of the containers that the operator gives each pod.
fn containers(view: &View<'_>, settings: &Settings) -> Vec<&'static str> {
    let store = view.store_type();
    let runs_as_root = view.spec().is_some_and(|spec| spec.run_as_root.is_true());
    let more = match settings.operator() {
        Operator::Warden => {
            [Some(COPY_AGENT), store.filter(|kind| kind.is_supported()).map(|_| BACKUP_CONTAINER)]
        }
        Operator::Druid => [
            Some(BACKUP_CONTAINER),
            (store == Some(StoreType::Local) && !runs_as_root).then_some("change-backup-bucket-permissions"),
        ],
    };
    [CONTAINER].into_iter().chain(more.into_iter().flatten()).collect()
}
