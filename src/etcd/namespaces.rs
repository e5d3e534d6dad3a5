//! The namespaces whose Etcds the controller manages.

use std::collections::BTreeSet;

/// The value of `--namespaces`. The empty set, which is the default, stands for all namespaces.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Namespaces(BTreeSet<String>);

impl Namespaces {
    /// The annotation of the controller's Lease that lists the namespaces. From it, CLI commands
    /// learn that the controller doesn't update the status of Etcds in other namespaces.
    pub(crate) const ANNOTATION: &str = "etcd-warden.dev/namespaces";

    /// Creates the set. An empty list of names stands for all namespaces.
    pub(crate) fn new(names: impl IntoIterator<Item = String>) -> Self {
        Self(names.into_iter().collect())
    }

    pub(crate) fn from_annotation(text: &str) -> Self {
        Self::new(text.split_terminator(',').map(str::to_owned))
    }

    pub(crate) fn to_annotation(&self) -> Option<String> {
        let names: Vec<&str> = self.0.iter().map(String::as_str).collect();
        self.is_limited().then(|| names.join(","))
    }

    pub(crate) fn is_limited(&self) -> bool {
        !self.0.is_empty()
    }

    pub(crate) fn contains(&self, namespace: &str) -> bool {
        !self.is_limited() || self.0.contains(namespace)
    }

    /// Returns the scopes to list or watch: one for each namespace, or a single cluster-wide one.
    pub(crate) fn watch_scopes(&self) -> Vec<WatchScope> {
        if self.is_limited() {
            self.0.iter().cloned().map(WatchScope::Namespace).collect()
        } else {
            vec![WatchScope::All]
        }
    }

    /// Returns the scope whose list or watch covers a managed namespace.
    pub(crate) fn watch_scope_of(&self, namespace: &str) -> WatchScope {
        if self.is_limited() {
            WatchScope::Namespace(namespace.to_owned())
        } else {
            WatchScope::All
        }
    }
}

/// What one list or watch covers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum WatchScope {
    All,
    Namespace(String),
}

impl WatchScope {
    pub(crate) fn namespace(&self) -> Option<&str> {
        match self {
            Self::All => None,
            Self::Namespace(name) => Some(name),
        }
    }

    pub(crate) fn contains(&self, namespace: &str) -> bool {
        self.namespace().is_none_or(|own| own == namespace)
    }
}
