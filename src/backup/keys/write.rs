//! Writes a plan to the running cluster, and checks that the restored objects stay.
//!
//! Each write is a transaction on the revisions that the plan saw: the key's own revision, and the
//! revisions of the key's dependencies.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{self, Write as _};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use jiff::Timestamp;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use super::edit::{as_update, scheduled_at, without_owners};
use super::live::{Progress, Running, Stage};
use super::names::NAMESPACES;
use super::plan::{KeyVerdict, Prerequisite, Role, UndoPlan, UndoStep};
use super::state::{Keys, KeysError, Values, Version};
use crate::base::text::printable;
use crate::etcd_client::Kind;
use crate::etcd_client::kv::{KeyValue, TxnCondition, WriteOp};

/// Time in which Kubernetes' controllers notice an object.
const NOTICE_TIME: Duration = Duration::from_secs(2);
/// How often an object is read again whose controller has just written its status.
const ATTEMPTS: usize = 5;
const TOO_LARGE_REASON: &str = "with its conditions, the write exceeds etcd's --max-request-bytes: \
                                pipe backup get --raw to etcdctl put";

/// Writes plans.
pub(crate) struct Writer<'a> {
    pub(crate) running: &'a Running,
    /// The state that the plan was made for.
    pub(crate) live: &'a Keys,
    pub(crate) values: &'a Values,
    /// Receives each value before the undo replaces the value.
    pub(crate) saved: Option<File>,
}

/// A key that this undo has written.
struct WrittenKey {
    create_revision: i64,
    /// The earliest time for writing the key's dependents, so that the garbage collector has seen
    /// the key by then. `None` if they needn't wait.
    ///
    /// If the collector meets a dependent first, it examines the unknown owner. It deletes that
    /// owner if it remembers the owner's own owner as deleted, and takes it for gone while its CRD
    /// isn't served.
    known_at: Option<Instant>,
}

impl Writer<'_> {
    /// Writes a plan, and gives each step its final verdict. Each key gets its own transaction,
    /// since Kubernetes' watches rely on a separate revision for each object.
    pub(crate) async fn write(
        &self,
        plan: &mut UndoPlan<'_>,
        progress: Progress<'_>,
    ) -> Result<(), KeysError> {
        let mut pending: HashSet<&[u8]> = plan.writes().map(|step| step.change.key).collect();
        let count = pending.len() as u64;
        let mut written: HashMap<&[u8], WrittenKey> = HashMap::new();

        // An adopter is an owner that is written after its dependents, such as a Deployment. For
        // each, the time by which its controller has seen the objects to adopt.
        let mut adoptable: HashMap<Vec<u8>, Instant> = HashMap::new();
        for step in plan.steps.iter_mut().filter(|step| step.verdict == KeyVerdict::Write) {
            progress(Stage::Writes, count - pending.len() as u64, count);
            let key = step.change.key;

            // A needed key that is written later, such as a namespace or an owner in a cycle, gets
            // no condition. A PV's PVC always gets one, so that a PV is never written without it.
            let needs = || {
                step.needs.iter().filter(|need| {
                    matches!(need.role, Role::Claim(_)) || !pending.contains(&*need.key)
                })
            };

            let owners = needs().filter(|need| matches!(need.role, Role::Owner(_)));
            let known = owners.filter_map(|need| written.get(&*need.key)?.known_at);
            if let Some(time) = known.chain(adoptable.remove(key)).max() {
                sleep_until(time).await;
            }

            let conditions: Option<Vec<_>> =
                needs().map(|need| self.guard(need, &written)).collect();
            let result = match conditions {
                Some(conditions) => self.write_step(step, &conditions.concat()).await,
                // A needed key is missing, which counts like a failed condition.
                None => Ok(None),
            };
            pending.remove(key);
            adoptable.extend(
                step.adopter().map(|adopter| (adopter.to_vec(), Instant::now() + NOTICE_TIME)),
            );

            step.verdict = match result {
                Ok(Some(revision)) => {
                    let needs_time = step.change.object().is_some_and(|object| {
                        !object.owners.is_empty() || object.custom().is_some()
                    });
                    let create_revision =
                        self.live.get(key).map_or(revision, |live| live.create_revision);
                    let known_at = needs_time.then(|| Instant::now() + NOTICE_TIME);
                    written.insert(key, WrittenKey { create_revision, known_at });
                    KeyVerdict::Done
                }
                Ok(None) => step
                    .overtaken("it, or a key that it needs, was written after the plan was made"),
                Err(KeysError::Etcd(error)) if error.is(Kind::RequestTooLarge) => {
                    KeyVerdict::Refused(TOO_LARGE_REASON.to_owned())
                }
                Err(error) => return Err(error),
            };
        }

        self.check_objects_stay(plan, &written).await
    }

    /// Finds the objects that Kubernetes has deleted again, for a reason that the plan couldn't
    /// see.
    async fn check_objects_stay(
        &self,
        plan: &mut UndoPlan<'_>,
        written: &HashMap<&[u8], WrittenKey>,
    ) -> Result<(), KeysError> {
        let objects = plan.steps.iter_mut().filter(|step| step.change.object().is_some());
        let objects: Vec<_> =
            objects.filter_map(|step| Some((written.get(step.change.key)?, step))).collect();
        if !objects.is_empty() {
            sleep(NOTICE_TIME).await;
        }

        for (written, step) in objects {
            let now = self.running.endpoint.get(step.change.key).await?;
            let now = now.map(|pair| Version::from_pair((&pair).into()));
            if now.is_none_or(|now| {
                now.create_revision != written.create_revision || now.is_terminating()
            }) {
                step.verdict = step.overtaken(
                    "was written, and Kubernetes has deleted it again: select its owner or its \
                     ServiceAccount too",
                );
            }
        }

        Ok(())
    }

    /// Returns the conditions that a needed key is still the same object. `None` if the key neither
    /// existed when the plan was made, nor has been written since.
    fn guard(
        &self,
        Prerequisite { key, role }: &Prerequisite,
        written: &HashMap<&[u8], WrittenKey>,
    ) -> Option<Vec<TxnCondition>> {
        match written.get(&**key) {
            // No condition: the API server may delete an `IPAddress` while the Service is missing,
            // and then creates the address again.
            Some(_) if *role == Role::Address => return Some(Vec::new()),
            Some(written) => {
                return Some(vec![TxnCondition::created_at(key, written.create_revision)]);
            }
            None => {}
        }

        let live = self.live.get(key)?;
        // A PV's PVC and a namespace must be unmodified, since any write may be the start of their
        // deletion. Any other key only must not have been created again: an owner, for example,
        // gets many harmless writes to its status.
        let must_be_unmodified = matches!(role, Role::Claim(_))
            || live.object.as_ref().is_some_and(|object| object.resource == NAMESPACES);

        Some(vec![if must_be_unmodified {
            TxnCondition::modified_at(key, live.mod_revision)
        } else {
            TxnCondition::created_at(key, live.create_revision)
        }])
    }

    /// Returns the revision of the write, or `None` if a condition has failed.
    async fn write_step(
        &self,
        step: &UndoStep<'_>,
        conditions: &[TxnCondition],
    ) -> Result<Option<i64>, KeysError> {
        let key = step.change.key;
        let endpoint = &self.running.endpoint;
        let Some(planned) = self.live.get(key) else {
            return self.write_over(step, None, conditions).await;
        };

        for _ in 0..ATTEMPTS {
            let is_as_planned = |pair: &KeyValue| Version::from_pair(pair.into()).is_still(planned);
            let Some(present) = endpoint.get(key).await?.filter(is_as_planned) else { break };
            self.save(&present)?;
            if let Some(revision) = self.write_over(step, Some(&present), conditions).await? {
                return Ok(Some(revision));
            }
        }

        Ok(None)
    }

    /// Writes a step's key if the key is still `present`, and the conditions hold. Returns the
    /// revision of the write.
    async fn write_over(
        &self,
        step: &UndoStep<'_>,
        present: Option<&KeyValue>,
        conditions: &[TxnCondition],
    ) -> Result<Option<i64>, KeysError> {
        let own =
            TxnCondition::modified_at(step.change.key, present.map_or(0, |pair| pair.mod_revision));
        let request = self.request(step, present)?;
        Ok(self.running.endpoint.write_if([conditions, &[own]].concat(), request).await?)
    }

    fn request(&self, step: &UndoStep<'_>, present: Option<&KeyValue>) -> io::Result<WriteOp> {
        let key = step.change.key;
        let Some(old) = step.change.before.map(Version::restorable) else {
            return Ok(WriteOp::delete(key));
        };
        let value = self.values.get(old)?;
        let value = match (old.object.as_deref().filter(|object| !object.is_opaque()), present) {
            (Some(object), Some(present)) => as_update(object, &value, &present.value),
            (Some(_), None) if step.skips_missed_runs() => scheduled_at(&value, Timestamp::now()),
            _ => value,
        };
        // The garbage collector would delete an object whose owner is only written later.
        Ok(WriteOp::put(key, if step.adopter().is_some() { without_owners(&value) } else { value }))
    }

    fn save(&self, pair: &KeyValue) -> io::Result<()> {
        let mut file = self
            .saved
            .as_ref()
            .ok_or_else(|| io::Error::other("there is no file for replaced values"))?;
        let line = json!({
            "key": printable(&pair.key), "keyBase64": BASE64_STANDARD.encode(&pair.key),
            "valueBase64": BASE64_STANDARD.encode(&pair.value), "modRevision": pair.mod_revision,
        });
        file.write_all(format!("{line}\n").as_bytes())?;
        file.sync_data()
    }
}
