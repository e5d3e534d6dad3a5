//! The names that earlier releases had for flags, variables, JSON keys, metrics and annotations.
//! Each former name still works. `docs/upgrade-steps.md` lists the names.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

use crate::member::{BOOTSTRAP_PERMIT, MEMBER_REPORT, REMOVAL_REQUEST};

/// Pairs of a present name and a former one.
type RenamedNames = [(&'static str, &'static str)];

const FLAGS: &RenamedNames =
    &[("controller-user", "loop-user"), ("controller-lease", "loop-lease")];
const VARIABLES: &RenamedNames = &[
    ("ETCD_WARDEN_CONTROLLER_USER", "ETCD_WARDEN_LOOP_USER"),
    ("ETCD_WARDEN_CONTROLLER_LEASE", "ETCD_WARDEN_LOOP_LEASE"),
];
const JSON_KEYS: &RenamedNames = &[
    ("validated", "judged"),
    ("notValidated", "notJudged"),
    ("nowRejected", "nowRefused"),
    ("fixed", "mended"),
];
/// Families of metrics, without the `_total` of counters.
const METRICS: &RenamedNames = &[
    ("etcd_warden_reconciles", "etcd_warden_loop_looks"),
    ("etcd_warden_reconcile_writes", "etcd_warden_loop_writes"),
    ("etcd_warden_reconcile_failures", "etcd_warden_loop_failures"),
    ("etcd_warden_etcds", "etcd_warden_loop_etcds"),
    ("etcd_warden_etcds_without_quorum", "etcd_warden_loop_etcds_without_quorum"),
    ("etcd_warden_controller_leader", "etcd_warden_loop_leader"),
    ("etcd_warden_controller_leader_terms", "etcd_warden_loop_leader_terms"),
    ("etcd_warden_controller_lease_errors", "etcd_warden_loop_lease_errors"),
];
/// Labels of the former metrics.
const LABELS: &RenamedNames = &[
    ("phase=\"Bootstrapping\"", "phase=\"Forming\""),
    ("phase=\"Deleting\"", "phase=\"Leaving\""),
];
/// Annotations of a member's pod. Under the former names, their JSON has no `format`.
const ANNOTATIONS: &RenamedNames = &[
    (MEMBER_REPORT, "etcd-warden.dev/member"),
    (BOOTSTRAP_PERMIT, "etcd-warden.dev/form"),
    (REMOVAL_REQUEST, "etcd-warden.dev/leave"),
];

fn former_name(names: &RenamedNames, present: &str) -> Option<&'static str> {
    names.iter().find(|(name, _)| *name == present).map(|(_, former)| *former)
}

/// Adds a flag's former name as a hidden alias. Uses the former environment variable if only that
/// variable is set.
pub(crate) fn with_former_names(flag: clap::Arg) -> clap::Arg {
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let variable = flag.get_env().and_then(|name| name.to_str()).filter(|name| !is_set(name));
    let variable =
        variable.and_then(|name| former_name(VARIABLES, name)).filter(|name| is_set(name));
    let alias = flag.get_long().and_then(|name| former_name(FLAGS, name));

    let flag = flag.aliases(alias);
    match variable {
        Some(variable) => flag.env(variable),
        None => flag,
    }
}

/// Returns the former name of a variable.
pub(crate) fn former_variable(present: &str) -> Option<&'static str> {
    former_name(VARIABLES, present)
}

/// A JSON object, followed by the renamed fields under the former keys.
#[derive(Serialize)]
pub(crate) struct WithFormerKeys<T> {
    #[serde(flatten)]
    object: T,
    #[serde(flatten)]
    former: BTreeMap<&'static str, Value>,
}

impl<T: Serialize> WithFormerKeys<T> {
    pub(crate) fn new(object: T) -> Self {
        let fields = serde_json::to_value(&object).unwrap_or_default();
        let former =
            JSON_KEYS.iter().filter_map(|(key, former)| Some((*former, fields.get(key)?.clone())));
        Self { former: former.collect(), object }
    }
}

/// Repeats the renamed metrics of an `OpenMetrics` text under their former names.
pub(crate) fn with_former_metrics(text: &str) -> String {
    const END_MARKER: &str = "# EOF\n";

    let mut all = text.strip_suffix(END_MARKER).unwrap_or(text).to_owned();
    for (name, former) in METRICS {
        let help = format!("# HELP {name} ");
        let mut family = text.split_inclusive('\n').skip_while(|line| !line.starts_with(&help));
        if family.next().is_none() {
            continue;
        }

        all.extend(["# HELP ", former, " Deprecated: the former name of ", name, ".\n"]);
        for line in family.take_while(|line| !line.starts_with("# HELP ") && *line != END_MARKER) {
            let line = line.replacen(name, former, 1);
            all += &LABELS.iter().fold(line, |line, (label, former)| line.replace(label, former));
        }
    }

    all + END_MARKER
}

/// Returns an annotation of a member's pod, by the present name or else by the former name.
pub(crate) fn annotation<'a>(
    all: Option<&'a BTreeMap<String, String>>,
    name: &str,
) -> Option<&'a str> {
    let all = all?;
    all.get(name).or_else(|| all.get(former_annotation(name)?)).map(String::as_str)
}

/// Returns the former name of an annotation of a member's pod.
pub(crate) fn former_annotation(present: &str) -> Option<&'static str> {
    former_name(ANNOTATIONS, present)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renamed_metrics_are_repeated_before_the_end() {
        let own = "# HELP etcd_warden_etcds Etcds.\n# TYPE etcd_warden_etcds gauge\n\
                   etcd_warden_etcds{phase=\"Deleting\"} 2\n# HELP other Other.\nother 1\n";
        let former = "# HELP etcd_warden_loop_etcds Deprecated: the former name of \
                      etcd_warden_etcds.\n\
                      # TYPE etcd_warden_loop_etcds gauge\n\
                      etcd_warden_loop_etcds{phase=\"Leaving\"} 2\n";
        assert_eq!(with_former_metrics(&format!("{own}# EOF\n")), format!("{own}{former}# EOF\n"));
    }
}
