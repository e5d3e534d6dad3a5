//! Remembers which objects `/mutate` has already logged.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use super::Record;

/// A controller retries a rejected manifest within minutes. After an hour, the object is logged
/// again.
const REMEMBERED_FOR: Duration = Duration::from_hours(1);

/// Maximum number of objects that are remembered; 1,024 keys take about 200 KiB.
const REMEMBERED_AT_MOST: usize = 1024;

/// Length of the longest name that Kubernetes allows.
const NAME_MAX: usize = 253;

/// Remembers objects, so that repeated `/mutate` calls for one manifest (retries, reinvocation, a
/// tool that applies the manifest every minute) leave one record in the log.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    since: HashMap<Key, Instant>,
    order: VecDeque<(Instant, Key)>,
}

/// Identifies the object of a record. A dry run and a real request have different keys, so that the
/// dry run doesn't suppress the record of the real request. The requests of different users have
/// different keys, too.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Key {
    namespace: String,
    name: String,
    uid: Option<String>,
    generation: Option<i64>,
    hash: String,
    dry_run: bool,
    user: String,
}

impl Seen {
    /// Whether the object was not seen within the hour before `now`. Marks the object as seen.
    pub(crate) fn is_new(&mut self, key: &Key, now: Instant) -> bool {
        self.forget_older(now);
        if self.since.contains_key(key) {
            return false;
        }
        self.remember(key.clone(), now);
        true
    }

    /// Forgets an object whose record was lost, so that the object's next record is logged.
    pub(crate) fn forget(&mut self, key: &Key) {
        self.since.remove(key);
        self.order.retain(|(_, remembered)| remembered != key);
    }

    fn remember(&mut self, key: Key, now: Instant) {
        if self.order.len() >= REMEMBERED_AT_MOST {
            self.forget_first();
        }
        self.since.insert(key.clone(), now);
        self.order.push_back((now, key));
    }

    fn forget_older(&mut self, now: Instant) {
        while self
            .order
            .front()
            .is_some_and(|(since, _)| now.duration_since(*since) >= REMEMBERED_FOR)
        {
            self.forget_first();
        }
    }

    fn forget_first(&mut self) {
        if let Some((_, key)) = self.order.pop_front() {
            self.since.remove(&key);
        }
    }
}

impl Key {
    /// Returns the key of a record. Truncates names longer than Kubernetes allows; the
    /// hash still distinguishes such objects.
    pub(crate) fn from_record(record: &Record) -> Self {
        let Record { object, user, .. } = record;
        let cut = |name: &str| name.chars().take(NAME_MAX).collect::<String>();
        Self {
            namespace: cut(&object.namespace),
            name: cut(&object.name),
            uid: object.uid.as_deref().map(cut),
            generation: object.generation,
            hash: object.hash.clone(),
            dry_run: record.dry_run,
            user: cut(&user.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::webhook::audit::record::tests::record;

    fn named(name: &str) -> Record {
        let mut record = record();
        name.clone_into(&mut record.object.name);
        record
    }

    fn key(name: &str) -> Key {
        Key::from_record(&named(name))
    }

    #[test]
    fn forgotten_key_is_new_again() {
        let (mut seen, now) = (Seen::default(), Instant::now());
        assert!(seen.is_new(&key("main"), now));
        seen.forget(&key("main"));
        assert!(seen.is_new(&key("main"), now));
        assert_eq!((seen.since.len(), seen.order.len()), (1, 1));
    }

    #[test]
    fn key_is_new_again_after_an_hour() {
        let (mut seen, start) = (Seen::default(), Instant::now());
        assert!(seen.is_new(&key("main"), start));
        assert!(!seen.is_new(&key("main"), start + Duration::from_mins(59)));
        assert!(seen.is_new(&key("main"), start + REMEMBERED_FOR));
    }

    #[test]
    fn key_with_any_other_field_is_new() {
        let (mut seen, now) = (Seen::default(), Instant::now());
        assert!(seen.is_new(&key("main"), now));
        let changes: [fn(&mut Record); 6] = [
            |r| r.object.namespace.push('x'),
            |r| r.object.name.push('x'),
            |r| r.object.uid = Some("other".into()),
            |r| r.object.generation = Some(77),
            |r| r.object.hash.push('0'),
            |r| r.dry_run = true,
        ];

        for change in changes {
            let mut other = named("main");
            change(&mut other);
            assert!(seen.is_new(&Key::from_record(&other), now), "{other:?}");
        }
    }

    #[test]
    fn full_memory_forgets_the_oldest_key() {
        let (mut seen, now) = (Seen::default(), Instant::now());
        for number in 0..=REMEMBERED_AT_MOST {
            assert!(seen.is_new(&key(&format!("etcd-{number}")), now));
        }

        assert_eq!((seen.since.len(), seen.order.len()), (REMEMBERED_AT_MOST, REMEMBERED_AT_MOST));
        assert!(!seen.is_new(&key("etcd-1"), now));
        assert!(seen.is_new(&key("etcd-0"), now), "the first was forgotten");
    }
}
