//! Reads the running cluster, and writes a plan to it.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{self, Write as _};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::json;

use super::object::NAMESPACES;
use super::plan::{Plan, Step, Verdict};
use super::state::{Keys, Values, Version};
use crate::etcd_client::kv::{Condition, Write};
use crate::etcd_client::{Endpoint, Fault};
use crate::text::printable;

/// Reads the keys with a prefix, page by page. It needs no single revision, since each write has its own conditions.
pub(crate) async fn read(
    endpoint: &Endpoint,
    prefix: &[u8],
    progress: &dyn Fn(u64, u64),
) -> Result<Keys, Fault> {
    let (mut keys, mut next) = (Keys::new(), prefix.to_vec());
    loop {
        let page = endpoint.page(&next, prefix).await?;
        progress(keys.len() as u64, (keys.len() as u64).saturating_add_signed(page.count));
        keys.extend(page.pairs.iter().map(|pair| (pair.key.clone(), Version::of(pair))));
        match page.pairs.last().filter(|_| page.more) {
            Some(last) => next = [&last.key[..], &[0]].concat(),
            None => return Ok(keys),
        }
    }
}

/// Why an undo has stopped.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UndoError {
    #[error(transparent)]
    Etcd(#[from] Fault),
    #[error(transparent)]
    File(#[from] io::Error),
}

/// Writes plans.
pub(crate) struct Undo<'a> {
    pub(crate) endpoint: &'a Endpoint,
    /// The state that the plan was made for.
    pub(crate) live: &'a Keys,
    pub(crate) values: &'a Values,
    /// Gets each value before that is replaced.
    pub(crate) saved: Option<File>,
}

impl Undo<'_> {
    /// Writes one key at a time: Kubernetes' watches rely on a revision for each object. A step ends as done, or as a conflict.
    pub(crate) async fn write(
        &self,
        plan: &mut Plan<'_>,
        progress: &dyn Fn(u64, u64),
    ) -> Result<(), UndoError> {
        let mut pending: HashSet<&[u8]> = plan
            .steps
            .iter()
            .filter(|step| step.verdict == Verdict::Write)
            .map(|step| step.change.key)
            .collect();
        let (count, mut created) = (pending.len() as u64, HashMap::new());
        for step in plan.steps.iter_mut().filter(|step| step.verdict == Verdict::Write) {
            progress(count - pending.len() as u64, count);
            let key = step.change.key;
            pending.remove(key);
            let needs = step.needs.iter().filter(|needed| !pending.contains(*needed));
            let conditions: Option<Vec<Condition>> =
                needs.map(|needed| self.guard(needed, &created)).collect();
            let revision = match conditions {
                Some(conditions) => self.write_step(step, conditions).await?,
                None => None,
            };
            step.verdict = match revision {
                Some(revision) => {
                    created.insert(key, self.live.get(key).map_or(revision, |live| live.create_revision));
                    Verdict::Done
                }
                None => Verdict::Conflict(
                    "it, or a key that it needs, was written after the plan was made".to_owned(),
                ),
            };
        }
        Ok(())
    }

    /// Returns the condition that a needed key is still the same object. `None` if its own write has failed.
    fn guard(&self, key: &[u8], created: &HashMap<&[u8], i64>) -> Option<Condition> {
        if let Some(revision) = created.get(key) {
            return Some(Condition::created_at(key, *revision));
        }
        let live = self.live.get(key)?;
        // The deletion of a namespace begins with a write. Owners have many others, to their status.
        let is_namespace = live.object.as_ref().is_some_and(|object| object.resource == NAMESPACES);
        Some(if is_namespace {
            Condition::modified_at(key, live.mod_revision)
        } else {
            Condition::created_at(key, live.create_revision)
        })
    }

    /// Returns the revision of the write, or `None` if a condition has failed.
    async fn write_step(
        &self,
        step: &Step<'_>,
        mut conditions: Vec<Condition>,
    ) -> Result<Option<i64>, UndoError> {
        let key = step.change.key;
        let expected = self.live.get(key).map_or(0, |live| live.mod_revision);
        conditions.push(Condition::modified_at(key, expected));
        if expected != 0 {
            let Some(pair) = self.endpoint.get(key).await?.filter(|pair| pair.mod_revision == expected)
            else {
                return Ok(None);
            };
            let mut file = self
                .saved
                .as_ref()
                .ok_or_else(|| io::Error::other("there is no file for replaced values"))?;
            let line = json!({
                "key": printable(key), "keyBase64": BASE64_STANDARD.encode(key),
                "valueBase64": BASE64_STANDARD.encode(&pair.value), "modRevision": expected,
            });
            file.write_all(format!("{line}\n").as_bytes())?;
            file.sync_data()?;
        }
        let write = match step.change.before {
            Some(old) => Write::put(key, self.values.get(old.restorable())?),
            None => Write::delete(key),
        };
        Ok(self.endpoint.write_if(conditions, write).await?)
    }
}
