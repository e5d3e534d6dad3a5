//! Deletes expired objects, in such an order that an interruption leaves no object that would be
//! misread.
//!
//! A store may refuse to delete any object, such as a locked one. The objects without which that
//! one would be misread then stay too, and all others are deleted.

use std::collections::BTreeMap;

use super::note::Note;
use super::object::Object;
use super::store::{Remaining, Store, StoreError};

/// Expired objects that are still in the store.
#[derive(Debug, thiserror::Error)]
#[error("{cause}; expired objects that stay: {count}")]
pub(crate) struct ExpiryError {
    count: usize,
    /// Why the first of them stays.
    cause: StoreError,
}

/// The kinds of objects, in the order of their deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// The JSON objects that make a full snapshot part of a timeline.
    Descriptions,
    Snapshots,
    /// The pieces of the uploaded WAL.
    Parts,
    /// Empty objects whose names state a fact about a timeline.
    Notes,
    /// These notes say what the other objects are, and which timeline replaces which.
    Lineage,
}

impl Stage {
    fn from_name(name: &str) -> Self {
        match Object::parse(name) {
            Some(Object::Full(..)) => Self::Descriptions,
            // Snapshots have etcd-backup-restore's names, which `Object` doesn't parse.
            None => Self::Snapshots,
            Some(Object::Part(..)) => Self::Parts,
            Some(Object::Note(_, note)) => match note {
                Note::Unmarked(_)
                | Note::Hash(_)
                | Note::FullWanted(_)
                | Note::Ended(_)
                | Note::Leads(_)
                | Note::Verified { .. } => Self::Notes,
                Note::TimelineOf(_)
                | Note::Imported
                | Note::Member(_)
                | Note::Parent(_)
                | Note::Replaces(_)
                | Note::Retires(_)
                | Note::Kept(_)
                | Note::Stored(..) => Self::Lineage,
            },
        }
    }
}

/// Whether an expired object that stays would be misread without the object of this name.
fn needs(staying: &Object, name: &str) -> bool {
    match (Object::parse(name), staying) {
        // A description needs its snapshot.
        (None, _) => staying.snapshot_name().is_some_and(|snapshot| snapshot == name),
        // This note says that the entries between the indexes `before` and `after` have no marks,
        // so their times are unknown. A part that begins at or before `after` needs the note.
        (Some(Object::Note(id, Note::Unmarked(unmarked))), Object::Part(of, part)) => {
            *of == id && part.first <= unmarked.after
        }
        // Any object needs the lineage notes of its timeline, and those that replace its timeline.
        (Some(Object::Note(id, note)), _) if Stage::from_name(name) == Stage::Lineage => {
            let replaced = note.replacement().map(|replacement| replacement.directory);
            [Some(id), replaced].contains(&Some(staying.directory()))
        }
        (Some(_), _) => false,
    }
}

/// Deletes as many of these objects as the store allows.
pub(super) async fn delete_expired(store: &Store, names: Vec<String>) -> Result<(), ExpiryError> {
    let mut stages = BTreeMap::<Stage, Vec<String>>::new();
    for name in names {
        stages.entry(Stage::from_name(&name)).or_default().push(name);
    }

    // Read the descriptions before they are deleted, to put one back if its snapshot stays.
    let mut descriptions = Vec::new();
    for name in stages.get(&Stage::Descriptions).into_iter().flatten() {
        if let (Some(object), Ok(content)) = (Object::parse(name), store.read(name).await) {
            descriptions.push((name.clone(), object, content));
        }
    }

    let mut remaining = Remaining::default();
    for (stage, names) in stages {
        let staying: Vec<Object> =
            remaining.names.iter().filter_map(|it| Object::parse(it)).collect();
        let (needed, free): (Vec<_>, _) =
            names.into_iter().partition(|name| staying.iter().any(|object| needs(object, name)));
        let Remaining { names: refused, error } = store.delete_many(free).await;

        // Put back the description of each snapshot that stays. Without it, the snapshot would
        // count as etcd-druid's, and never expire.
        if stage == Stage::Snapshots {
            for (name, object, content) in descriptions.drain(..) {
                if object.snapshot_name().is_some_and(|snapshot| refused.contains(&snapshot))
                    && store.create(&name, content).await.is_ok()
                {
                    remaining.names.push(name);
                }
            }
        }

        remaining.names.extend(needed.into_iter().chain(refused));
        remaining.error = remaining.error.or(error);
    }

    let count = remaining.names.len();
    remaining.error.map_or(Ok(()), |cause| Err(ExpiryError { count, cause }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::store::mock::{Mock, error, key};

    const DESCRIPTION: &str = "warden/7/full/1-1-1-100.json";
    const SNAPSHOT: &str = "v2/Full-00000000-00000001-100.gz";
    const EARLY: &str = "warden/7/log/0000000000000002-0000000000000010-200000.gz";
    const LATE: &str = "warden/7/log/0000000000000011-0000000000000020-300000.gz";
    const UNMARKED: &str = "warden/7/unmarked/3-8-110000-190000";
    const HASH: &str = "warden/7/hash/5-4-0-77";
    const TIMELINE: &str = "warden/7/note/timeline-of-5";
    const REPLACED: &str = "warden/8/note/replaces-7-20-300000-400";
    const OTHER: &str = "warden/9/note/replaces-8-5-500000-600";

    #[tokio::test(start_paused = true)]
    async fn locked_object_keeps_only_what_it_needs() {
        let all = [EARLY, LATE, DESCRIPTION, SNAPSHOT, UNMARKED, HASH, TIMELINE, REPLACED, OTHER];
        for (locked, needed) in [
            (EARLY, &[UNMARKED, TIMELINE, REPLACED][..]),
            (LATE, &[TIMELINE, REPLACED]),
            (DESCRIPTION, &[SNAPSHOT, TIMELINE, REPLACED]),
            (SNAPSHOT, &[DESCRIPTION, TIMELINE, REPLACED]),
            (HASH, &[TIMELINE, REPLACED]),
            (REPLACED, &[]),
        ] {
            let mock = Mock::with_keys(all);
            mock.set_rule(move |request| {
                let is_locked =
                    request.method() == "DELETE" && key(request).as_deref() == Some(locked);
                is_locked.then(|| error(403, "RetentionPolicyNotMet"))
            });
            let store = mock.open("gs://b");
            let error = delete_expired(&store, mock.keys()).await.unwrap_err();

            let mut expected = [needed, &[locked]].concat();
            expected.sort_unstable();
            assert_eq!(mock.keys(), expected, "{locked}");
            assert_eq!(error.count, expected.len(), "{locked}");
            assert!(error.to_string().contains(&format!("can't delete {locked}")), "{error}");

            mock.set_rule(|_| None);
            delete_expired(&store, mock.keys()).await.unwrap();
            assert_eq!(mock.keys(), [""; 0]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn many_locks_are_passed_but_not_many_denials() {
        for (code, expected) in [("RetentionPolicyNotMet", 1100), ("AccessDenied", 1200)] {
            let name = |index| format!("warden/7/log/{index:016}-{index:016}-1000.gz");
            let mock = Mock::with_keys((1..=1200).map(name));
            let last = format!("/b/{}", name(1100));
            mock.set_rule(move |request| {
                (*request.uri().path() <= *last).then(|| error(403, code))
            });

            delete_expired(&mock.open("s3://b"), mock.keys()).await.unwrap_err();
            assert_eq!(mock.keys().len(), expected, "{code}");
        }
    }
}
