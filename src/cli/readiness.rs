//! What the background tasks contribute to `/readyz`.

use std::sync::Arc;
use std::time::SystemTime;

use tokio::sync::watch;

use crate::base::pki::managed::Status;
use crate::base::text::escaped;
use crate::base::util::ready_state::ReadyState;
use crate::controller;
use crate::webhook::server::Condition;
use crate::webhook::stored_etcds::Etcds;

/// A condition with a name, whose state a function returns.
struct Check<F>(&'static str, F);

impl<F: Fn() -> ReadyState + Send + Sync + 'static> Condition for Check<F> {
    fn name(&self) -> &'static str {
        self.0
    }

    fn state(&self, _: SystemTime) -> ReadyState {
        (self.1)()
    }
}

/// Reports the cache of the stored Etcds.
pub(super) fn cache(etcds: Arc<Etcds>) -> impl Condition {
    Check("etcds", move || etcds.health())
}

/// Reports the self-managed certificates. `renaming` is a warning that the server's
/// `ServiceAccount` was renamed. As the likely cause, it precedes the reason for not being ready.
pub(super) fn authority(status: Arc<Status>, renaming: Option<String>) -> impl Condition {
    let cause = renaming.map_or_default(|renaming| format!("{renaming}; "));
    Check("certificate-authority", move || match status.state() {
        ReadyState::NotReady(why) => ReadyState::NotReady(format!("{cause}{why}").into()),
        ready => ready,
    })
}

/// Reports a controller that can't watch the cluster as degraded: the controller waits, but
/// admission still works.
pub(super) fn watching(health: Arc<controller::Health>) -> impl Condition {
    Check("controller", move || {
        health.error().map_or(ReadyState::Good, |why| ReadyState::Degraded(why.into()))
    })
}

/// Reports a task that copies audit records to the cluster as degraded while it can't write. The
/// server stays ready, since no admission decision depends on the task.
pub(super) fn delivery(
    name: &'static str,
    failure: impl Fn() -> Option<Arc<String>> + Send + Sync + 'static,
) -> impl Condition {
    Check(name, move || {
        failure().map_or(ReadyState::Good, |why| ReadyState::Degraded(escaped(&why).into()))
    })
}

/// Reports a replica that can't take part in a leader election.
pub(super) fn lease_access(
    name: &'static str,
    error: watch::Receiver<Option<String>>,
    answers_reviews: bool,
) -> impl Condition {
    Check(name, move || match error.borrow().clone() {
        None => ReadyState::Good,
        // An admission server stays ready, because no Etcd could be changed without an admission
        // server.
        Some(why) if answers_reviews => ReadyState::Degraded(why.into()),
        Some(why) => ReadyState::NotReady(why.into()),
    })
}
