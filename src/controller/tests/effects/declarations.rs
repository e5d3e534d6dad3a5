//! Holds the `#[effect(…)]` of each field against what changing that field has done.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::spec_values::fields_of_schema;
use super::{SINGLE_CHANGES, spec_schema};
use crate::etcd::json::path::is_within;
use crate::etcd::raw::at;
use crate::etcd::{Effect, declared};
use crate::long::is_short;

/// Returns the ids of the warnings that announce an effect.
const fn warnings(effect: Effect) -> &'static [&'static str] {
    match effect {
        Effect::Nothing
        | Effect::PerField
        | Effect::SameAsParent
        | Effect::Immutable
        | Effect::Ignored(_) => &[],
        Effect::Ineffective => &["change-ignored"],
        Effect::Restart
        | Effect::RestartWithBackups
        | Effect::RestartWithOthers
        | Effect::Resize
        | Effect::Autoscaling => &["restart"],
        Effect::MembersLeave => &["scale-in", "leave-source"],
        Effect::VolumesDeleted => &["volumes-replaced"],
        Effect::BackupsDeleted => &["backups-deleted"],
        Effect::BackupsInterrupted => &["backups-stop", "store-moved"],
        Effect::Downgrade => &["downgrade"],
        Effect::ClientAccess => &["client-access-changed"],
        Effect::PeerTrust => &["peer-ca-changed"],
        Effect::ProtectionLowered => &["protection-lowered"],
    }
}

#[test]
fn each_field_of_the_crd_declares_its_effects() {
    let mut undeclared = fields_of_schema(&spec_schema(), "spec");
    undeclared.retain(|path| {
        let nearest = declared().iter().rfind(|field| is_within(path, &field.path)).unwrap();
        // A few types have more fields in the CRD than in the view that rules read.
        nearest.effects.is_empty() || nearest.path != *path && nearest.effects == [Effect::PerField]
    });
    assert!(undeclared.is_empty(), "these fields need an #[effect(…)]: {undeclared:?}");
}

/// Whether a field itself differs. A block whose fields declare their own effects differs only by
/// its presence.
fn differs(path: &str, specs: &[Value; 2]) -> bool {
    let [old, new] =
        specs.each_ref().map(|spec| path.strip_prefix("spec.").map_or(spec, |path| at(spec, path)));
    let is_block = declared().iter().any(|field| {
        field.path != path
            && is_within(&field.path, path)
            && !matches!(field.effects, [Effect::SameAsParent | Effect::Ignored(_)])
    });
    if is_block { old.is_null() != new.is_null() } else { old != new }
}

#[test]
fn fields_declare_all_that_they_do_and_no_more() {
    let mut seen: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let mut findings = BTreeSet::new();
    for trial in SINGLE_CHANGES.iter() {
        let changed: Vec<_> =
            declared().iter().filter(|field| differs(&field.path, &trial.specs)).collect();
        let possible: Vec<_> = changed
            .iter()
            .flat_map(|field| field.effects)
            .flat_map(|effect| warnings(*effect))
            .collect();
        let paths: Vec<&str> = changed.iter().map(|field| field.path.as_str()).collect();
        findings.extend(
            trial
                .deserved
                .iter()
                .filter(|id| !possible.contains(id))
                .map(|id| format!("{paths:?} don't declare {id}")),
        );

        for path in paths {
            seen.entry(path).or_default().extend(&trial.deserved);
        }
    }

    // Only the changes of all fields show that an effect never occurs.
    let complete = if is_short() { &[] } else { declared() };
    for field in complete {
        let seen = seen.get(field.path.as_str());
        let is_true = |effect: &&Effect| match effect {
            Effect::PerField | Effect::SameAsParent => true,
            Effect::Immutable => seen.is_none(),
            // Autoscaling acts on the members' usage, later.
            Effect::Nothing | Effect::Ignored(_) | Effect::Autoscaling => seen.is_some(),
            _ => seen.is_some_and(|seen| warnings(**effect).iter().any(|id| seen.contains(id))),
        };
        let unproved = field.effects.iter().filter(|effect| !is_true(effect));
        findings
            .extend(unproved.map(|effect| format!("no value of {} shows {effect:?}", field.path)));
    }

    assert!(findings.is_empty(), "{findings:#?}");
}
