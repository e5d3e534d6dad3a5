//! Holds what admission announces about a change against what the controller then does, for every
//! field of the CRD.
//!
//! The tests change each field of a running Etcd alone, and several fields at random. They compare
//! admission's warnings and the declared effects with the controller's writes.
//! `ETCD_WARDEN_DEEP=1 cargo test --lib controller::tests::effects` tries all cases.

mod client_ca;
mod cluster;
mod declarations;
pub(crate) mod issuers;
mod outcome;
#[path = "../../../../tests/support/spec_values.rs"]
pub(crate) mod spec_values;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use proptest::prelude::*;
use proptest::sample::Index;

use super::*;
use crate::etcd::Field;
use crate::etcd::crd::{self, Cel, Strength};
use crate::rules::{self, View, Warning};
use cluster::Cluster;
use spec_values::{Sample, samples, spec_with};

/// The values of each field, with the one that the field has otherwise.
static CHOICES: LazyLock<Vec<Vec<Sample>>> = LazyLock::new(|| {
    let mut all = samples(|group| &group.values);
    for values in &mut all {
        values.push(values[0].unchanged());
    }
    all
});

/// Each accepted change of a field from one of its values to another.
static SINGLE_CHANGES: LazyLock<Vec<Trial>> = LazyLock::new(|| {
    let mut trials = Vec::new();
    for values in CHOICES.iter().step_by(stride(25)) {
        let specs: Vec<Value> = values.iter().map(|sample| spec_with([sample])).collect();
        for old in &specs {
            let cluster = Cluster::at_rest(old);
            trials.extend(
                specs
                    .iter()
                    .filter(|new| *new != old)
                    .filter_map(|new| Trial::run(&cluster, old, new)),
            );
        }
    }

    trials
});

fn spec_schema() -> Value {
    let mut definition = crd::definition(Strength::Structural, Cel::Omitted).unwrap();
    definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"].take()
}

/// Returns the warnings about a change or a creation, or `None` if it is rejected.
fn review(old: Option<(&Value, &World)>, new: &Value) -> Option<Vec<Warning>> {
    let text = |spec: &Value| {
        let metadata = json!({
            "name": "main", "namespace": "shop", "finalizers": [LEAVE_FINALIZER],
            "annotations": {"etcd-warden.dev/allow-insecure": "true"},
        });
        json!({
            "metadata": metadata,
            "spec": spec,
            "status": old.map(|(_, world)| &world.etcd.status)
        })
        .to_string()
    };
    let texts = [text(old.map_or(new, |(old, _)| old)), text(new)];
    let [Field::Set(before), Field::Set(after)] =
        texts.each_ref().map(|text| crate::etcd::Etcd::read(text).unwrap())
    else {
        panic!("{texts:?}")
    };

    let settings =
        rules::Settings { controller_user: Some("controller".to_owned()), ..Default::default() };
    let (before, new) = (&View::new(&before, "shop"), &View::new(&after, "shop"));
    let request = if old.is_some() {
        rules::Request::Update { old: before, new }
    } else {
        rules::Request::Create(new)
    };
    let verdict = rules::validate(&request, &settings, "alice");
    verdict.violations.is_empty().then_some(verdict.warnings)
}

/// A change that admission has accepted, and the controller has carried out.
struct Trial {
    specs: [Value; 2],
    deserved: BTreeSet<&'static str>,
    findings: Vec<String>,
}

impl Trial {
    fn run(before: &Cluster, old: &Value, new: &Value) -> Option<Self> {
        let warnings = review(Some((old, &before.world)), new)?;
        println!("{old} -> {new}");
        let mut after = before.clone();
        // Admission doesn't see the PVCs, so it has to announce the worst case.
        let ends_growth =
            old["autoscaling"]["storage"].is_object() && new["autoscaling"]["storage"].is_null();
        if new["replaceVolumes"] == true && (old["replaceVolumes"] != true || ends_growth) {
            after.set_volumes("1Ti");
        }
        let begins_to_replace = new["replaceVolumes"] == true && old["replaceVolumes"] != true;
        if begins_to_replace && new["storageClass"].as_str().is_some_and(|it| !it.is_empty()) {
            after.set_class("former");
        }
        (after.world.etcd.spec, after.world.etcd.generation) = (etcd(new).spec, 3);
        after.run();

        let outcome = outcome::deserved_warnings(before, &after);
        let said = |id: &str| -> String {
            warnings
                .iter()
                .filter(|warning| warning.id == id)
                .flat_map(|warning| [&warning.text, " "])
                .collect()
        };
        // These changes take effect later: when members are busy or trust both CAs, when the
        // source has left, or when autoscaling has chosen a size.
        let is_shared = before.members.iter().any(|name| name.starts_with("src"));
        let is_about_users = |id| {
            ["authentication is", "password", "the user "]
                .iter()
                .any(|word| said(id).contains(word))
        };
        let awaits_scaled_size =
            new["storageCapacity"].is_null() && new["autoscaling"]["storage"].is_object();
        let is_due_later = |id| {
            id == "restart" && said(id).contains("may be")
                || id == "volumes-replaced" && awaits_scaled_size
                || after.refuses_peer_ca()
                || is_shared && (is_about_users(id) || !said("downgrade").is_empty())
        };
        let mut findings: Vec<String> = outcome
            .iter()
            .filter_map(|(id, is_deserved)| match (is_deserved, said(id).is_empty()) {
                (true, true) => Some(format!("{id} isn't announced")),
                (false, false) if !is_due_later(*id) => Some(format!("{id} doesn't happen")),
                _ => None,
            })
            .collect();

        let mut expect =
            |holds: bool, what: &str| findings.extend((!holds).then(|| what.to_owned()));
        let is_resize = said("restart").contains("other CPU or memory");
        expect(
            !outcome["restart"]
                || is_due_later("restart")
                || is_resize != outcome::restarts(before, &after),
            "resize or restart",
        );
        let named = |id| before.members.iter().filter(move |name| said(id).contains(*name));
        let own = named("scale-in")
            .min()
            .zip(named("scale-in").max())
            .map(|(first, last)| before.members.range::<String, _>(first..=last));
        expect(
            own.into_iter()
                .flatten()
                .chain(named("leave-source"))
                .eq(before.members.difference(&after.members)),
            "who leaves",
        );
        expect(
            said("edit-after-join").is_empty() || !outcome["leave-source"],
            "an edit after the join has an effect",
        );
        let ignored = warnings
            .iter()
            .filter(|warning| warning.id == "change-ignored")
            .filter_map(|warning| warning.field.as_deref());
        // The condition has one name for all fields that decide about the peers' scheme.
        let ignored = ignored.map(|field| {
            if field.starts_with("spec.security") { "spec.etcd.peerUrlTls" } else { field }
        });
        let ignored = ignored.map(outcome::one_name_for_peer_urls);
        expect(
            ignored.collect::<BTreeSet<_>>() == after.kept_fields(),
            "which changes are ignored",
        );

        let findings =
            findings.iter().map(|finding| format!("{finding}: {old} -> {new}")).collect();
        let deserved =
            outcome.into_iter().filter_map(|(id, is_deserved)| is_deserved.then_some(id)).collect();
        Some(Self { specs: [old.clone(), new.clone()], deserved, findings })
    }
}

#[test]
fn each_field_of_the_crd_has_values() {
    spec_values::assert_each_field_has_values(&spec_schema());
}

#[test]
fn every_change_of_one_field_does_what_is_announced() {
    let findings: Vec<&str> =
        SINGLE_CHANGES.iter().flat_map(|trial| &trial.findings).map(String::as_str).collect();
    assert!(
        findings.is_empty(),
        "{} findings in {} changes:\n{}",
        findings.len(),
        SINGLE_CHANGES.len(),
        findings.join("\n")
    );
    assert!(SINGLE_CHANGES.len() > by_depth(5, 400, 400), "{}", SINGLE_CHANGES.len());
}

#[test]
fn downgrade_needs_a_store_that_gets_snapshots() {
    for (provider, is_accepted) in [(Some("aws"), true), (Some("Swift"), false), (None, false)] {
        let store = json!({"container": "all", "prefix": "a", "provider": provider});
        let mut spec = spec_with([]);
        json_patch::merge(
            &mut spec,
            &json!({"backup": {"store": store}, "etcd": {"allowDowngrade": true}}),
        );
        assert_eq!(review(None, &spec).is_some(), is_accepted, "{provider:?}");
    }
}

/// Adds each sample that admission accepts together with the earlier ones.
fn extend(all: &mut Vec<&'static Sample>, further: impl Iterator<Item = &'static Sample>) {
    for sample in further {
        all.push(sample);
        let spec = spec_with(all.iter().copied());
        // What a change does to a hibernated cluster shows only when it wakes.
        if spec["replicas"] == 0 || review(None, &spec).is_none() {
            all.pop();
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(by_depth(4, 256, 10_000)))]
    #[test]
    fn any_change_does_what_is_announced(
        kept in prop::collection::vec(any::<[Index; 2]>(), 0..16),
        changed in prop::collection::vec(any::<[Index; 3]>(), 1..6),
    ) {
        let pick = |field: &Index, value: &Index| value.get(field.get(&CHOICES).as_slice());
        let mut samples = Vec::new();
        extend(&mut samples, kept.iter().map(|[field, value]| pick(field, value)));
        let [old, new] = [1, 2].map(|side| {
            extend(&mut samples, changed.iter().map(|picks| pick(&picks[0], &picks[side])));
            spec_with(samples.iter().copied())
        });
        if let Some(trial) = Trial::run(&Cluster::at_rest(&old), &old, &new) {
            prop_assert!(trial.findings.is_empty(), "{}", trial.findings.join("\n"));
        }
    }
}
