//! The effects of a change, as admission announces them.

use std::ops::Range;

use crate::etcd::json::declaration::Effect;

/// The effects of a change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Effects {
    /// The source members that leave the cluster.
    pub(crate) leaving_sources: Vec<String>,
    /// The ordinals of the Etcd's own members that leave it.
    pub(crate) leaving_members: Range<u64>,
    /// The fields for which the members restart.
    pub(crate) restart: Vec<String>,
    /// The fields for which they get other CPU or memory.
    pub(crate) resize: Vec<String>,
    pub(crate) backups: Backups,
    /// All other effects.
    pub(crate) consequences: Vec<Consequence>,
}

/// An effect of a change, with the field that causes it and a sentence for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Consequence {
    pub(crate) effect: Effect,
    pub(crate) field: &'static str,
    pub(crate) sentence: String,
}

impl Effects {
    pub(super) fn add(&mut self, effect: Effect, field: &'static str, sentence: impl Into<String>) {
        self.consequences.push(Consequence { effect, field, sentence: sentence.into() });
    }

    pub(super) fn add_ineffective(&mut self, field: &'static str, why: &str) {
        self.add(Effect::Ineffective, field, format!("the change of {field} has no effect: {why}"));
    }

    pub(super) fn add_restart(&mut self, field: &str) {
        if self.restart.iter().all(|known| known != field) {
            self.restart.push(field.to_owned());
        }
    }
}

/// What becomes of the backups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Backups {
    /// They go on at the same place, or begin, or there are none.
    #[default]
    AsBefore,
    Stop,
    /// They go to another place, because these fields of the store differ.
    Move(Vec<&'static str>),
}
