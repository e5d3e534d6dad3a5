//! The effects of a change, which admission announces.

use std::ops::Range;

use crate::base::text::phrase::{Phrase, phrase};
use crate::etcd::json::declaration::Effect;

/// The effects of a change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Effects {
    /// The source members that leave the cluster.
    pub(crate) leaving_sources: Vec<String>,
    /// The ordinals of the Etcd's own members that leave the cluster.
    pub(crate) leaving_members: Range<u64>,
    /// The fields for which the members restart.
    pub(crate) restart: Vec<String>,
    /// The fields for which the members get other CPU or memory.
    pub(crate) resize: Vec<String>,
    pub(crate) backups: BackupEffect,
    /// All other effects.
    pub(crate) consequences: Vec<Consequence>,
}

/// An effect of a change, with the field that causes the effect and a sentence for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Consequence {
    pub(crate) effect: Effect,
    pub(crate) field: &'static str,
    pub(crate) sentence: Phrase,
    /// How to prepare for the effect. Mostly empty.
    pub(crate) advice: &'static str,
}

impl Effects {
    pub(super) fn add(&mut self, effect: Effect, field: &'static str, sentence: impl Into<Phrase>) {
        self.add_with_advice(effect, field, sentence, "");
    }

    pub(super) fn add_with_advice(
        &mut self,
        effect: Effect,
        field: &'static str,
        sentence: impl Into<Phrase>,
        advice: &'static str,
    ) {
        self.consequences.push(Consequence { effect, field, sentence: sentence.into(), advice });
    }

    pub(super) fn add_ineffective(&mut self, field: &'static str, why: impl Into<Phrase>) {
        self.add(
            Effect::Ineffective,
            field,
            phrase!("the change of {} has no effect: {}", field, why.into()),
        );
    }

    pub(super) fn add_restart(&mut self, field: &str) {
        if self.restart.iter().all(|known| known != field) {
            self.restart.push(field.to_owned());
        }
    }
}

/// What becomes of the backups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum BackupEffect {
    /// Backups continue at the same place, begin, or stay off.
    #[default]
    AsBefore,
    Stop,
    /// Backups go to another place, because these fields of the store differ.
    Move(Vec<&'static str>),
}
