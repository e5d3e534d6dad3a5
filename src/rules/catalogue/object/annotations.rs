//! The annotations of this program, where a typo would silently do nothing, and the pod annotations
//! that the API server validates itself.

use std::borrow::Cow;
use std::fmt::Display;

use crate::base::text::phrase::{Phrase, choice, key, phrase, removal};
use crate::base::text::typos::rank_similar;
use crate::etcd::annotations::{PREFIX, has_similar_domain};
use crate::etcd::desired::{BACKUP_CONTAINER, CONTAINER, COPY_AGENT};
use crate::etcd::{ANNOTATIONS, Annotation, Field, Operator, RESTORE, StoreType, StringMap, Text};
use crate::rules::finding::{Finding, Report, forbidden, invalid, unsupported};
use crate::rules::input::{STORE, STORE_PROVIDER, Settings, View};

const APP_ARMOR: &str = "container.apparmor.security.beta.kubernetes.io/";
const POD_SECCOMP: &str = "seccomp.security.alpha.kubernetes.io/pod";
const CONTAINER_SECCOMP: &str = "container.seccomp.security.alpha.kubernetes.io/";
const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
const MIRROR: &str = "kubernetes.io/config.mirror";

/// Checks the names and values of the annotations, and that no annotation of this program is in
/// another map.
pub(super) fn annotations(view: &View<'_>, settings: &Settings, report: &mut Report) {
    if let Some(metadata) = view.etcd.metadata.get() {
        for (name, value) in entries(&metadata.annotations) {
            report.add(check_own_annotation(name, value.text(), view));
        }
        check_labels("metadata.labels", &metadata.labels, report);
    }

    let Some(spec) = view.spec() else { return };
    check_labels("spec.labels", &spec.labels, report);
    for (name, value) in entries(&spec.annotations) {
        report.add(check_pod_annotation(name, value.text(), view, settings));
    }
}

fn entries<'m, 'a>(map: &'m Field<StringMap<'a>>) -> &'m [(Cow<'a, str>, Field<Text<'a>>)] {
    map.get().map_or(&[], |StringMap(entries)| entries)
}

/// Checks an entry of `metadata.annotations`: the value if this program knows the name, and
/// otherwise whether the name is meant for this program.
fn check_own_annotation(name: &str, value: Option<&str>, view: &View<'_>) -> Option<Finding> {
    let field = format_args!("metadata.annotations[{name}]");
    if let Some(known) = ANNOTATIONS.iter().find(|known| known.name == name) {
        let value = value.filter(|value| !(known.accepts)(value))?;
        let draft = invalid(field, value).because("has no effect with this value");
        return Some(draft.fix(phrase!("write {}", known.values)));
    }

    let fix = match find_similar_annotation(name) {
        Some(meant) if meant.name == RESTORE && view.store().is_none() => {
            phrase!(
                "write \"{}\" and name its backup in {}, or {}",
                RESTORE,
                STORE,
                removal("remove the annotation")
            )
        }
        Some(meant) => phrase!("did you mean \"{}\"?", key(meant.name)),
        None if name.starts_with(PREFIX) => {
            let names = Phrase::list(ANNOTATIONS.iter().map(|known| short_name(known).into()));
            phrase!("write one of {}", names)
        }
        None => return None,
    };
    Some(invalid(field, name).because("there is no such annotation").fix(fix).at_key())
}

fn short_name(annotation: &Annotation) -> &'static str {
    annotation.name.trim_start_matches(PREFIX)
}

/// Returns the annotation whose domain and name are similar to a key's. Of two equally similar
/// ones, the later one wins.
fn find_similar_annotation(key: &str) -> Option<&'static Annotation> {
    if !has_similar_domain(key) {
        return None;
    }

    let (_, name) = key.split_once('/')?;
    let similar =
        rank_similar(&name.to_ascii_lowercase(), ANNOTATIONS.iter().rev().map(short_name));
    let best = *similar.first()?;
    ANNOTATIONS.iter().find(|known| short_name(known) == best)
}

fn check_labels(path: &str, labels: &Field<StringMap<'_>>, report: &mut Report) {
    for (name, _) in entries(labels) {
        if ANNOTATIONS.iter().any(|known| known.name == name) {
            report.add(misplaced(format_args!("{path}[{name}]"), name, "has no effect as a label"));
        }
    }
}

fn misplaced(field: impl Display, name: &str, problem: &'static str) -> Finding {
    invalid(field, name).because(problem).fix("write it in metadata.annotations").at_key()
}

/// Checks an entry of `spec.annotations`. The API server rejects the StatefulSet if a well-known
/// annotation is invalid.
fn check_pod_annotation(
    name: &str,
    value: Option<&str>,
    view: &View<'_>,
    settings: &Settings,
) -> Option<Finding> {
    let field = format_args!("spec.annotations[{name}]");
    if name.starts_with(PREFIX) {
        Some(misplaced(field, name, "these are the pods' annotations"))
    } else if let Some(container) = name.strip_prefix(APP_ARMOR) {
        let containers = container_names(view, settings);
        if containers.contains(&container) {
            let empty_profile = "";
            return check_profile(field, value?, empty_profile);
        }

        let fix =
            phrase!("write one of {}", Phrase::list(containers.into_iter().map(Phrase::from)));
        let finding = invalid(field, container)
            .because(phrase!("the pods of {} have no such container", settings.operator().name()))
            .fix(fix);
        // These two fields decide which containers the pods have.
        Some(finding.with_input_fields(&[STORE_PROVIDER, "spec.runAsRoot"]))
    } else if name == POD_SECCOMP || name.starts_with(CONTAINER_SECCOMP) {
        check_profile(field, value?, "docker/default")
    } else if name == DELETION_COST {
        let cost = value.filter(|cost| !is_deletion_cost(cost))?;
        Some(
            invalid(field, cost)
                .fix("write a whole number that fits 32 bits, without + and leading zeros"),
        )
    } else if name == MIRROR {
        Some(
            forbidden(field)
                .because("only a kubelet's static pods can have it")
                .fix(removal("remove it")),
        )
    } else {
        None
    }
}

/// Checks the name of a profile of `AppArmor` or seccomp. `also_valid` is the one name that
/// Kubernetes accepts only for this kind of profile.
fn check_profile(field: impl Display, profile: &str, also_valid: &str) -> Option<Finding> {
    if ["runtime/default", "unconfined", also_valid].contains(&profile)
        || profile.starts_with("localhost/")
    {
        return None;
    }

    let fix = phrase!(
        "write {}, {}, or localhost/ with the name of a profile",
        choice("runtime/default"),
        choice("unconfined")
    );
    Some(unsupported(field, profile).fix(fix))
}

fn is_deletion_cost(text: &str) -> bool {
    text.parse::<i32>().is_ok() && (text == "0" || !text.starts_with(['+', '0']))
}

/// Returns the names of the containers that the operator gives each pod.
fn container_names(view: &View<'_>, settings: &Settings) -> Vec<&'static str> {
    let store = view.store_type();
    let mut containers = vec![CONTAINER];
    match settings.operator() {
        Operator::Warden => {
            containers.push(COPY_AGENT);
            if store.is_some_and(StoreType::is_supported) {
                containers.push(BACKUP_CONTAINER);
            }
        }
        Operator::Druid => {
            containers.push(BACKUP_CONTAINER);
            let runs_as_root = view.spec().is_some_and(|spec| spec.run_as_root.is_true());
            if store == Some(StoreType::Local) && !runs_as_root {
                containers.push("change-backup-bucket-permissions");
            }
        }
    }

    containers
}
