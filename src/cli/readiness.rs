//! What the background tasks contribute to `/readyz`.

use std::sync::Arc;
use std::time::SystemTime;

use tokio::sync::watch;

use crate::controller;
use crate::kubernetes::{Etcds, Health};
use crate::pki::managed::{self, Status};
use crate::server::{Condition, State};

pub(super) struct Cache(pub(super) Arc<Etcds>);

impl Condition for Cache {
    fn name(&self) -> &'static str {
        "etcds"
    }

    fn state(&self, _: SystemTime) -> State {
        match self.0.health() {
            Health::Good => State::Good,
            Health::Degraded(why) => State::Degraded(why.into()),
            Health::Waiting(why) => State::Failed(why.into()),
        }
    }
}

pub(super) struct Authority(pub(super) Arc<Status>);

impl Condition for Authority {
    fn name(&self) -> &'static str {
        "certificate-authority"
    }

    fn state(&self, _: SystemTime) -> State {
        match self.0.state() {
            managed::State::Good => State::Good,
            managed::State::Degraded(why) => State::Degraded(why.into()),
            managed::State::Waiting(why) => State::Failed(why.into()),
        }
    }
}

/// Reports a controller that can't watch the cluster as degraded: it waits, but admission still works.
pub(super) struct Watching(pub(super) Arc<controller::Health>);

impl Condition for Watching {
    fn name(&self) -> &'static str {
        "controller"
    }

    fn state(&self, _: SystemTime) -> State {
        self.0.fault().map_or(State::Good, |why| State::Degraded(why.into()))
    }
}

/// Reports a replica that can't take part in a leader election.
pub(super) struct LeaseAccess {
    pub(super) name: &'static str,
    pub(super) fault: watch::Receiver<Option<String>>,
    /// An admission server stays ready: without it, no Etcd could be changed.
    pub(super) answers_reviews: bool,
}

impl Condition for LeaseAccess {
    fn name(&self) -> &'static str {
        self.name
    }

    fn state(&self, _: SystemTime) -> State {
        match self.fault.borrow().clone() {
            None => State::Good,
            Some(why) if self.answers_reviews => State::Degraded(why.into()),
            Some(why) => State::Failed(why.into()),
        }
    }
}
