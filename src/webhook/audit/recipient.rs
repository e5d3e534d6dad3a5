//! Audit records also go to two *recipients* apart from the audit log: ConfigMaps in the cluster,
//! and Events. This file has their trait, their error state and their queue.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Display;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use prometheus_client::metrics::counter::Counter;

use super::Record;

/// Gets a copy of each record that goes to the audit log.
pub trait Recipient: Send + Sync {
    /// Takes a record and its line of JSON. A review waits for this call, so it must do no I/O.
    fn receive(&self, record: &Record, line: &[u8]);
}

/// Whether a recipient's requests to the API server succeed.
#[derive(Debug, Default)]
pub(crate) struct Delivery {
    /// Requests that have failed.
    pub(crate) errors: Counter,
    failure: ArcSwapOption<String>,
}

impl Delivery {
    /// Returns why the last request has failed, if it has.
    pub(crate) fn failure(&self) -> Option<Arc<String>> {
        self.failure.load_full()
    }

    /// Counts a failure, and logs it with `message` unless it repeats the last error.
    pub(crate) fn fail(&self, message: &'static str, error: &dyn Display) {
        self.errors.inc();
        let error = Arc::new(error.to_string());
        if self.failure.swap(Some(Arc::clone(&error))).is_none_or(|last| last != error) {
            tracing::error!(%error, "{message}");
        }
    }

    pub(crate) fn succeed(&self) {
        self.failure.store(None);
    }
}

/// Items that wait by namespace, so that a flood from one namespace displaces only its own.
#[derive(Debug)]
pub(crate) struct FairQueue<T> {
    /// No queue is empty.
    queues: BTreeMap<String, VecDeque<T>>,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { queues: BTreeMap::new() }
    }
}

impl<T> FairQueue<T> {
    pub(crate) fn len(&self) -> usize {
        self.queues.values().map(VecDeque::len).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    pub(crate) fn push(&mut self, namespace: &str, item: T) {
        self.queues.entry(namespace.to_owned()).or_default().push_back(item);
    }

    /// Removes the oldest item of the namespace with the most items.
    pub(crate) fn pop_from_longest(&mut self) -> Option<T> {
        let (namespace, _) = self.queues.iter().max_by_key(|(_, queue)| queue.len())?;
        self.pop(&namespace.clone())
    }

    /// Removes the oldest item of the namespace with the fewest items.
    pub(crate) fn pop_from_shortest(&mut self) -> Option<T> {
        let (namespace, _) = self.queues.iter().min_by_key(|(_, queue)| queue.len())?;
        self.pop(&namespace.clone())
    }

    /// Returns all items: the oldest of each namespace, then the second oldest of each, and so on.
    pub(crate) fn into_turns(self) -> Vec<T> {
        let queues = self.queues.into_values();
        let mut items: Vec<(usize, T)> =
            queues.flat_map(|queue| queue.into_iter().enumerate()).collect();
        items.sort_by_key(|(turn, _)| *turn);
        items.into_iter().map(|(_, item)| item).collect()
    }

    fn pop(&mut self, namespace: &str) -> Option<T> {
        let queue = self.queues.get_mut(namespace)?;
        let item = queue.pop_front();
        if queue.is_empty() {
            self.queues.remove(namespace);
        }
        item
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue() -> FairQueue<&'static str> {
        let mut queue = FairQueue::default();
        for item in ["a1", "a2", "a3", "b1"] {
            queue.push(&item[..1], item);
        }
        queue
    }

    #[test]
    fn flood_loses_its_oldest_and_is_served_last() {
        let mut queue = queue();
        assert_eq!(queue.pop_from_longest(), Some("a1"));
        assert_eq!(queue.pop_from_shortest(), Some("b1"));
        assert_eq!(queue.pop_from_shortest(), Some("a2"));
        assert_eq!(queue.len(), 1);
    }

    #[test]
    fn namespaces_take_turns() {
        assert_eq!(queue().into_turns(), ["a1", "b1", "a2", "a3"]);
    }
}
