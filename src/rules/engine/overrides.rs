//! Finds a request's *overrides*, for the audit log: the rules that it passes only because of an
//! annotation such as `allow-quorum-loss`, or because of an exemption in `--rule-levels`. To write
//! such an annotation is an override too.
//!
//! No rule has to report its own override: the catalogue runs again without the annotations or the
//! exemptions.

use std::collections::BTreeSet;

use super::{Request, find};
use crate::etcd::annotations::{ANNOTATIONS, Annotation};
use crate::etcd::{Etcd, Field};
use crate::rules::finding::{EffectiveLevels, Findings, Override};
use crate::rules::input::{Settings, View};

/// Returns the annotations with which a request lifts a safeguard, and the rules that it passes only
/// because of them.
pub(crate) fn find_overrides(
    request: &Request<'_>,
    settings: &Settings,
    user: &str,
    levels: &EffectiveLevels,
) -> Vec<Override> {
    let (old, new) = match *request {
        Request::Create(new) => (None, new),
        Request::Update { old, new } => (Some(old), new),
        Request::Delete(old) => (Some(old), old),
        // No rule about these reads an annotation.
        Request::UpdateStatus { .. } | Request::UpdateScale { .. } => return Vec::new(),
    };
    let lifts = |view: &View<'_>, annotation: &Annotation| {
        view.annotation(annotation.name).is_some_and(annotation.lifts_safeguard)
    };
    // Some rules read the stored object's annotation, which the same request may remove.
    let present: Vec<&Annotation> = ANNOTATIONS
        .iter()
        .filter(|annotation| {
            lifts(new, annotation) || old.is_some_and(|old| lifts(old, annotation))
        })
        .collect();
    if present.is_empty() {
        return Vec::new();
    }

    // Validates the request without the annotations in `present`, except for `kept`.
    let rules_rejecting_with_only = |kept: Option<&str>| {
        let removed = |key: &str| Some(key) != kept && present.iter().any(|it| it.name == key);
        let old_etcd = old.map(|old| without_annotations(old.etcd, removed));
        let new_etcd = without_annotations(new.etcd, removed);
        let old = old.zip(old_etcd.as_ref()).map(|(view, etcd)| view.with_etcd(etcd));
        let new = &new.with_etcd(&new_etcd);

        let request = match (request, &old) {
            (Request::Delete(_), _) => Request::Delete(new),
            (_, Some(old)) => Request::Update { old, new },
            (_, None) => Request::Create(new),
        };
        let found = find(&request, settings, user, levels, Vec::new());
        let mut rules: Vec<&'static str> = found.rejecting().map(|finding| finding.id).collect();
        rules.sort_unstable();
        rules.dedup();
        rules
    };

    let rejecting_without_any = rules_rejecting_with_only(None);
    let mut overrides = Vec::new();
    for annotation in &present {
        let name = annotation.name;
        // The rules that this annotation alone gets the request past.
        let mut passed = rejecting_without_any.clone();
        if !passed.is_empty() {
            let remaining = rules_rejecting_with_only(Some(name));
            passed.retain(|rule| !remaining.contains(rule));
        }

        let is_newly_written = lifts(new, annotation)
            && old.and_then(|old| old.annotation(name)) != new.annotation(name);
        if passed.is_empty() && is_newly_written {
            overrides.push(Override { annotation: Some(name), rule: None });
        }
        for rule in passed {
            overrides.push(Override { annotation: Some(name), rule: Some(rule) });
        }
    }
    overrides
}

/// Returns the rules that would reject a request without the exemptions. `strict` has the findings
/// for that case. Omits a rule that has a violation in `found`, which the audit record shows
/// anyway.
pub(crate) fn find_exempted(found: &Findings, strict: &Findings) -> Vec<Override> {
    let mut rules: BTreeSet<&'static str> = strict.rejecting().map(|finding| finding.id).collect();
    for violation in found.violations() {
        rules.remove(violation.id);
    }
    rules.into_iter().map(|rule| Override { annotation: None, rule: Some(rule) }).collect()
}

fn without_annotations<'a>(etcd: &Etcd<'a>, is_removed: impl Fn(&str) -> bool) -> Etcd<'a> {
    let mut etcd = etcd.clone();
    if let Some(metadata) = etcd.metadata.get_mut()
        && let Field::Set(annotations) = &mut metadata.annotations
    {
        annotations.0.retain(|(key, _)| !is_removed(key));
    }
    etcd
}
