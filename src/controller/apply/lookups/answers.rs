//! Caches the API server's answers to lookups by name. A *question* is a get or a list, and its
//! *readers* are the Etcds that have asked it. An answer is kept while it has a reader, and until a
//! watch shows that the object has changed.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use serde_json::Value;
use zeroize::Zeroizing;

use crate::controller::apply::cache::Name;
use crate::controller::kind::Resource;
use crate::etcd::namespaces::WatchScope;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Question {
    pub(super) resource: Resource,
    pub(super) namespace: String,
    /// `None` for all objects of the namespace.
    pub(super) name: Option<String>,
}

impl Question {
    pub(super) fn object(resource: Resource, (namespace, name): Name) -> Self {
        Self { resource, namespace, name: Some(name) }
    }

    pub(super) const fn list(resource: Resource, namespace: String) -> Self {
        Self { resource, namespace, name: None }
    }
}

pub(super) struct CachedAnswer {
    /// The object's resource version. `None` if the object doesn't exist, and for a list.
    version: Option<String>,
    pub(super) json: Zeroizing<Box<str>>,
}

impl CachedAnswer {
    pub(super) fn new(version: Option<String>, content: &Value) -> Self {
        Self { version, json: Zeroizing::new(content.to_string().into()) }
    }
}

/// Identifies a request in flight. Its answer is stored only if the slot still has this ticket. A
/// watch event or a later request takes the ticket away, so that no outdated answer is stored.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Ticket(u64);

#[derive(Default)]
struct AnswerSlot {
    answer: Option<Arc<CachedAnswer>>,
    ticket: Option<Ticket>,
    readers: Vec<Name>,
    /// Whether the object was seen since the last list began.
    is_confirmed: bool,
}

impl AnswerSlot {
    fn expire(&mut self) {
        self.answer = None;
        self.ticket = None;
    }

    fn drop_if_outdated(&mut self, version: Option<&str>) {
        self.ticket = None;
        self.answer.take_if(|answer| answer.version.as_deref() != version);
    }

    /// Notes the object's version. Returns all readers: even if the answer is current, a reader may
    /// have read an earlier answer.
    fn observe(&mut self, version: Option<&str>) -> Vec<Name> {
        self.is_confirmed = true;
        self.drop_if_outdated(version);
        self.readers.clone()
    }
}

#[derive(Default)]
pub(super) struct LookupCache {
    entries: HashMap<Question, AnswerSlot>,
    /// The questions of each Etcd, and whether the Etcd has asked each question since the last call
    /// of `release_unused`.
    asked: HashMap<Name, HashMap<Question, bool>>,
    last_ticket: Ticket,
}

impl LookupCache {
    /// Makes an Etcd a reader. Returns the ticket for a request, and the answer if there is one.
    pub(super) fn ask(
        &mut self,
        etcd: &Name,
        question: &Question,
    ) -> (Ticket, Option<Arc<CachedAnswer>>) {
        let entry = self.entries.entry(question.clone()).or_default();
        let asked = self.asked.entry(etcd.clone()).or_default();
        let is_new_reader = asked.insert(question.clone(), true).is_none();
        if is_new_reader {
            entry.readers.push(etcd.clone());
        }

        self.last_ticket.0 += 1;
        entry.ticket = Some(self.last_ticket);
        (self.last_ticket, entry.answer.clone())
    }

    pub(super) fn store(&mut self, question: &Question, ticket: Ticket, answer: Arc<CachedAnswer>) {
        if let Some(entry) = self.entries.get_mut(question)
            && entry.ticket == Some(ticket)
        {
            entry.answer = Some(answer);
        }
    }

    /// Notes the version of an object, which is `None` for a deleted object. Returns the Etcds that
    /// read the object.
    pub(super) fn observe(
        &mut self,
        resource: Resource,
        name: Name,
        version: Option<&str>,
    ) -> Vec<Name> {
        let (namespace, _) = &name;
        // A change of any object outdates the list of its namespace.
        if let Some(list) = self.entries.get_mut(&Question::list(resource, namespace.clone())) {
            list.expire();
        }
        let entry = self.entries.get_mut(&Question::object(resource, name));
        entry.map_or_default(|entry| entry.observe(version))
    }

    /// Drops an answer unless it has the version that a fresh read has found.
    pub(super) fn drop_if_outdated(&mut self, question: &Question, version: Option<&str>) {
        if let Some(entry) = self.entries.get_mut(question) {
            entry.drop_if_outdated(version);
        }
    }

    /// Notes that a watch begins to list its objects, to find at `end_list` which are gone.
    pub(super) fn begin_list(&mut self, resource: Resource, scope: &WatchScope) {
        for (_, entry) in self.entries_in(resource, scope) {
            entry.is_confirmed = false;
        }
    }

    /// Counts the objects that the list lacked as deleted. Returns the Etcds that read those
    /// objects.
    pub(super) fn end_list(&mut self, resource: Resource, scope: &WatchScope) -> BTreeSet<Name> {
        let mut readers = BTreeSet::new();
        for (question, entry) in self.entries_in(resource, scope) {
            let is_list = question.name.is_none();
            if is_list {
                entry.expire();
            } else if !entry.is_confirmed {
                readers.extend(entry.observe(None));
            }
        }

        readers
    }

    pub(super) fn readers(&mut self, resource: Resource, scope: &WatchScope) -> BTreeSet<Name> {
        self.entries_in(resource, scope).flat_map(|(_, entry)| entry.readers.clone()).collect()
    }

    pub(super) fn is_reader(&self, etcd: &Name, resource: Resource) -> bool {
        self.asked
            .get(etcd)
            .is_some_and(|asked| asked.keys().any(|question| question.resource == resource))
    }

    pub(super) fn expire(&mut self, etcd: &Name, resource: Resource) {
        for question in self.asked.get(etcd).into_iter().flat_map(HashMap::keys) {
            if question.resource == resource
                && let Some(entry) = self.entries.get_mut(question)
            {
                entry.expire();
            }
        }
    }

    /// Removes an Etcd from the readers of each question that it hasn't asked since the last call.
    pub(super) fn release_unused(&mut self, etcd: &Name) {
        let Some(asked) = self.asked.get_mut(etcd) else { return };
        // `take` also resets the flags of the questions that stay.
        let unused: Vec<_> = asked.extract_if(|_, is_used| !std::mem::take(is_used)).collect();
        for (question, _) in unused {
            self.release(etcd, &question);
        }
    }

    pub(super) fn forget(&mut self, etcd: &Name) {
        for question in self.asked.remove(etcd).unwrap_or_default().keys() {
            self.release(etcd, question);
        }
    }

    fn release(&mut self, etcd: &Name, question: &Question) {
        let Some(entry) = self.entries.get_mut(question) else { return };
        entry.readers.retain(|reader| reader != etcd);
        if entry.readers.is_empty() {
            self.entries.remove(question);
        }
    }

    fn entries_in(
        &mut self,
        resource: Resource,
        scope: &WatchScope,
    ) -> impl Iterator<Item = (&Question, &mut AnswerSlot)> {
        self.entries.iter_mut().filter(move |(question, _)| {
            question.resource == resource && scope.contains(&question.namespace)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    const SECRET: Resource = Resource::Secret;

    fn name(name: &str) -> Name {
        ("shop".to_owned(), name.to_owned())
    }

    /// One Secret in an API server, its lagging watch, and two Etcds whose requests take time.
    #[derive(Default)]
    struct World {
        answers: LookupCache,
        stored: Option<String>,
        events: VecDeque<Option<String>>,
        requests: HashMap<Name, (Ticket, Option<String>)>,
        seen: HashMap<Name, Option<String>>,
        woken: BTreeSet<Name>,
    }

    impl World {
        fn change(&mut self, version: Option<String>) {
            self.stored.clone_from(&version);
            self.events.push_back(version);
        }

        fn deliver(&mut self) {
            if let Some(version) = self.events.pop_front() {
                self.woken.extend(self.answers.observe(SECRET, name("ca"), version.as_deref()));
            }
        }

        fn list_again(&mut self) {
            self.answers.begin_list(SECRET, &WatchScope::All);
            self.events = self.stored.iter().cloned().map(Some).collect();
            self.deliver();
            self.woken.extend(self.answers.end_list(SECRET, &WatchScope::All));
        }

        /// Begins or ends a lookup, if one is due.
        fn step(&mut self, etcd: &Name) {
            let question = Question::object(SECRET, name("ca"));
            if let Some((ticket, version)) = self.requests.remove(etcd) {
                self.answers.store(
                    &question,
                    ticket,
                    Arc::new(CachedAnswer::new(version.clone(), &Value::Null)),
                );
                self.seen.insert(etcd.clone(), version);
            } else if self.woken.remove(etcd) {
                match self.answers.ask(etcd, &question) {
                    (_, Some(answer)) => {
                        drop(self.seen.insert(etcd.clone(), answer.version.clone()));
                    }
                    (ticket, None) => {
                        drop(self.requests.insert(etcd.clone(), (ticket, self.stored.clone())));
                    }
                }
            }
        }
    }

    #[test]
    fn every_reader_ends_with_the_stored_version() {
        let etcds = [name("one"), name("two")];
        for seed in 0..5000 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut world = World { woken: etcds.clone().into(), ..World::default() };
            for time in 0..random.usize(..20) {
                let etcd = &etcds[random.usize(..2)];
                match random.u8(..8) {
                    0 => world.change(random.bool().then(|| time.to_string())),
                    1 => world.deliver(),
                    2 => world.list_again(),
                    3 if !world.requests.contains_key(etcd) => {
                        world.change(Some(time.to_string()));
                        world.answers.expire(etcd, SECRET);
                        world.woken.insert(etcd.clone());
                    }
                    _ => world.step(etcd),
                }
            }

            for etcd in etcds.iter().cycle().take(40) {
                world.deliver();
                world.step(etcd);
            }
            assert!(etcds.iter().all(|etcd| world.seen[etcd] == world.stored), "seed {seed}");
        }
    }

    #[test]
    fn only_what_an_etcd_needs_is_kept() {
        let mut answers = LookupCache::default();
        answers.observe(SECRET, name("unrelated"), Some("1"));
        for (etcd, secret) in [("one", "former"), ("one", "shared"), ("two", "shared")] {
            answers.ask(&name(etcd), &Question::object(SECRET, name(secret)));
        }

        answers.release_unused(&name("one"));
        assert_eq!(answers.entries.len(), 2);
        answers.release_unused(&name("one"));
        assert_eq!(
            answers.entries.keys().collect::<Vec<_>>(),
            [&Question::object(SECRET, name("shared"))]
        );

        answers.forget(&name("two"));
        assert!(answers.entries.is_empty());
    }
}
