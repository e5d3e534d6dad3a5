//! A random `backup undo`, and what it must at least mention.

use std::collections::BTreeMap;

use serde_json::Value;

use super::judge::DERIVED;
use super::plane::Plane;
use super::world::{CLAIMS, DEFINITIONS, VOLUMES, World};
use crate::harness::{Dice, Output};

/// Values of `--kind`, each with the resources that kubectl would list.
const KINDS: [(&str, &[&str]); 8] = [
    ("persistentvolumes", &[VOLUMES]),
    ("pv,pvc", &[VOLUMES, CLAIMS]),
    (
        "all",
        &["pods", "services", "deployments", "replicasets", "statefulsets", "jobs", "cronjobs"],
    ),
    ("replicasets,secrets", &["replicasets", "secrets"]),
    ("configmaps", &["configmaps"]),
    ("crd,wg", &[DEFINITIONS, "widgets"]),
    ("statefulsets.apps,pvc", &["statefulsets", CLAIMS]),
    ("jobs,cronjobs,services", &["jobs", "cronjobs", "services"]),
];

/// The revisions of a round.
#[derive(Clone, Copy)]
pub(super) struct Revisions {
    pub(super) start: usize,
    pub(super) built: usize,
    /// Before the mistakes.
    pub(super) before: usize,
    pub(super) after: usize,
}

/// A command, and what it selects.
#[derive(Clone)]
pub(super) struct Undo {
    pub(super) line: String,
    /// The keys of its moment, as etcd lists them.
    keys: BTreeMap<String, u64>,
    resources: Option<&'static [&'static str]>,
    is_in_namespace: bool,
}

impl Undo {
    /// Chooses the source, the moment and the options. That moment must not be compacted yet.
    fn choose(plane: &Plane, dice: &mut Dice, revisions: Revisions, mistake: &str) -> Self {
        let Revisions { start, built, before, after } = revisions;
        let from = [
            before,
            before,
            start + dice.below(before - start),
            before + dice.below(after - before),
        ][dice.below(4)];
        let (source, from) = match dice.below(6) {
            0 => ("built.db".to_owned(), built),
            1 => ("before.db".to_owned(), before),
            2 => (format!("after.db --from revision:{from}"), from),
            _ => (format!("./store --from revision:{from}"), from),
        };

        let values = if dice.one_in(2) { "--earlier-if-unknown" } else { "--earlier-values" };
        let odds = if mistake.contains("changes") { 1 } else { 3 };
        let changed = if dice.one_in(odds) { "--changed --to now" } else { "" };
        let line = format!("backup undo {source} {values} {changed} --yes --output=json");
        Self { line, keys: plane.keys(from), resources: None, is_in_namespace: false }
    }

    fn with(self, flags: &str, resources: Option<&'static [&'static str]>) -> Self {
        Self { line: format!("{} {flags}", self.line), resources, ..self }
    }

    fn with_kinds(self, (words, resources): (&str, &'static [&'static str])) -> Self {
        self.with(&format!("--kind {words}"), Some(resources))
    }

    pub(super) fn for_all(plane: &Plane, dice: &mut Dice, revisions: Revisions) -> Self {
        let undo = Self::choose(plane, dice, revisions, "");
        if dice.one_in(2) { undo.with_kinds(*dice.pick(&KINDS).unwrap()) } else { undo }
    }

    pub(super) fn for_one(
        world: &World<'_>,
        dice: &mut Dice,
        revisions: Revisions,
        mistake: &str,
    ) -> Self {
        let (name, prefix) = (&world.name, &world.plane.prefix);
        let undo = Self::choose(world.plane, dice, revisions, mistake)
            .with(&format!("--save {name}.jsonl"), None);
        let in_namespace = |undo| {
            Self { is_in_namespace: true, ..undo }.with(&format!("--in-namespace {name}"), None)
        };

        match dice.below(6) {
            1..4 if mistake.contains("persistentvolume") => {
                undo.with(&format!("--prefix {prefix}/{VOLUMES}/{name}-"), Some(&[VOLUMES]))
            }
            1..5 if mistake.contains("definitions") => {
                undo.with_kinds((&format!("widgets.{name}.example"), &["widgets"]))
            }
            0 => in_namespace(undo).with_kinds(*dice.pick(&KINDS[1..]).unwrap()),
            _ => in_namespace(undo),
        }
    }

    /// Runs it. If it asks for the control plane, it gets that as a person would add it. Returns
    /// also whether it has asked.
    pub(super) fn run(&self, plane: &Plane, flags: &str) -> (Output, bool) {
        let run = |more: &str| {
            Output::run(&mut plane.warden(&format!("{} {flags} {more}", self.line)), "")
        };
        match run("") {
            first if first.stderr.contains("add --control-plane") => {
                (run(&format!("--control-plane {}", plane.prefix)), true)
            }
            first => (first, false),
        }
    }

    /// Returns the deleted objects of a world that it selects, and that its result passes over.
    /// `live` has the keys just before it ran.
    pub(super) fn left_out(
        &self,
        world: &World<'_>,
        live: &BTreeMap<String, u64>,
        output: &Output,
    ) -> Vec<String> {
        // This rejection of the whole command names the moment that works.
        if output.stderr.contains("was already being deleted") {
            return Vec::new();
        }

        let result: Value = serde_json::from_str(&output.stdout).unwrap_or_default();
        let is_left_out = |key: &&String| {
            let Some((resource, name)) = world.identify(key) else { return false };
            let is_selected = self.resources.is_none_or(|resources| resources.contains(&resource))
                && !(self.is_in_namespace && [VOLUMES, DEFINITIONS].contains(&resource));
            let may_be_skipped = DERIVED.contains(&resource) || name.starts_with("yearly-");
            let item =
                result["keys"].as_array().into_iter().flatten().find(|item| item["key"] == **key);
            is_selected && item.is_none_or(|item| item["action"] == "skip" && !may_be_skipped)
        };
        let deleted = self.keys.keys().filter(|key| !live.contains_key(*key));
        deleted.filter(is_left_out).map(|key| format!("{key} was left out")).collect()
    }
}
