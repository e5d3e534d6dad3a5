//! Objects that the controller reads by name, since no label finds them: Secrets, for example. The
//! controller remembers each answer for as long as an Etcd needs that answer, and watches only the
//! metadata of such a resource, to learn when an answer is outdated.
//!
//! A watch begins with the first lookup of its resource, and covers one namespace, or all. Until it
//! has listed its objects, every lookup is a request. The same holds after it fails, except for
//! a grace period after a passing error.

mod answers;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::ready;
use futures_util::stream::{BoxStream, poll_fn, select};
use futures_util::{Stream, StreamExt as _};
use kube::Client;
use kube::core::DynamicObject;
use kube::runtime::watcher::Event;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until};

use super::cache::{Name, name_of};
use super::client::Namespaced;
use super::watcher::Watcher;
use crate::base::kubernetes::{CallError, Target};
use crate::controller::kind::Resource;
use crate::etcd::namespaces::{Namespaces, WatchScope};
use answers::{CachedAnswer, LookupCache, Question};

/// How often Secrets are read while their watch doesn't work.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(45);
/// Delay between a change and the reconciliation that it triggers. People replace a Secret by
/// deleting it first, and change several in a row.
const WAKE_DELAY: Duration = Duration::from_secs(3);
/// A missing permission or CRD lasts, so the watch is tried less often by this factor.
const LASTING_FAILURE_BACKOFF_FACTOR: u32 = 10;

pub(super) struct Lookups {
    client: Client,
    namespaces: Namespaces,
    state: Mutex<LookupState>,
    /// The watches to start.
    new_watches: UnboundedSender<(Resource, WatchScope)>,
    /// The Etcds to reconcile, each at its time.
    wakes: UnboundedSender<(Instant, Name)>,
}

#[derive(Default)]
struct LookupState {
    answers: LookupCache,
    watches: HashMap<(Resource, WatchScope), LookupTrust>,
}

/// Whether the answers about a resource can be used.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LookupTrust {
    /// The watch works, and drops outdated answers.
    Watched,
    /// Without a watch, the answers expire at this time.
    Until(Instant),
}

impl Lookups {
    /// Creates the lookups, and a stream of the Etcds whose objects have changed. The watches run
    /// while that stream is polled.
    pub(super) fn start(
        client: Client,
        namespaces: Namespaces,
    ) -> (Arc<Self>, BoxStream<'static, Name>) {
        let (new_watches, wanted) = channel();
        let (wakes, woken) = channel();
        let lookups =
            Arc::new(Self { client, namespaces, state: Mutex::default(), new_watches, wakes });

        let shared = Arc::clone(&lookups);
        let watches =
            wanted.map(move |(resource, scope)| Arc::clone(&shared).watch(resource, scope));
        // This stream yields nothing. It only runs all watches concurrently while it is polled.
        let watches = watches.buffer_unordered(usize::MAX).filter_map(|()| ready(None));
        let woken = woken.then(|(time, etcd)| async move {
            sleep_until(time).await;
            etcd
        });
        (lookups, select(watches, woken).boxed())
    }

    /// Looks up an object for an Etcd.
    pub(super) async fn get(
        &self,
        etcd: &Name,
        resource: Resource,
        name: Name,
    ) -> Result<Option<DynamicObject>, CallError> {
        self.ask(etcd, Question::object(resource, name)).await
    }

    /// Looks up all objects in an Etcd's namespace. Changes of these objects come from other
    /// workloads, and trigger no reconciliation.
    pub(super) async fn list(
        &self,
        etcd: &Name,
        resource: Resource,
    ) -> Result<Vec<Value>, CallError> {
        let (namespace, _) = etcd;
        self.ask(etcd, Question::list(resource, namespace.clone())).await
    }

    /// Notes what a fresh read has found, so that no later lookup returns something older.
    pub(super) fn record_fresh_read(
        &self,
        resource: Resource,
        name: Name,
        found: Option<&DynamicObject>,
    ) {
        let version = found.and_then(|found| found.metadata.resource_version.as_deref());
        self.state().answers.drop_if_outdated(&Question::object(resource, name), version);
    }

    /// Drops an Etcd's answers about a resource to which the Etcd writes.
    pub(super) fn expire(&self, etcd: &Name, resource: Resource) {
        self.state().answers.expire(etcd, resource);
    }

    /// Drops the answers that an Etcd hasn't used since the last call, unless other Etcds need
    /// those answers.
    pub(super) fn release_unused(&self, etcd: &Name) {
        self.state().answers.release_unused(etcd);
    }

    pub(super) fn forget(&self, etcd: &Name) {
        self.state().answers.forget(etcd);
    }

    /// Whether an Etcd has Secrets whose changes no watch brings.
    pub(super) fn must_poll(&self, etcd: &Name) -> bool {
        let (namespace, _) = etcd;
        let state = self.state();
        let trust =
            state.watches.get(&(Resource::Secret, self.namespaces.watch_scope_of(namespace)));
        trust != Some(&LookupTrust::Watched) && state.answers.is_reader(etcd, Resource::Secret)
    }

    async fn ask<T: DeserializeOwned>(
        &self,
        etcd: &Name,
        question: Question,
    ) -> Result<T, CallError> {
        let is_trusted = self.is_trusted(&question);
        let (ticket, known) = self.state().answers.ask(etcd, &question);
        let answer = match known {
            Some(answer) if is_trusted => answer,
            _ => {
                let answer = Arc::new(self.request(&question).await?);
                self.state().answers.store(&question, ticket, Arc::clone(&answer));
                answer
            }
        };
        serde_json::from_str(&answer.json).map_err(|_| {
            Target::all("get", question.resource.name())
                .unexpected_answer("the answer can't be parsed")
        })
    }

    async fn request(
        &self,
        Question { resource, namespace, name }: &Question,
    ) -> Result<CachedAnswer, CallError> {
        let api = Namespaced { client: &self.client, namespace };
        let Some(name) = name else {
            return Ok(CachedAnswer::new(None, &api.list(*resource, "").await?.into()));
        };
        let Some(mut object) = api.get(*resource, name).await? else {
            return Ok(CachedAnswer::new(None, &Value::Null));
        };

        object.metadata.managed_fields = None;
        Ok(CachedAnswer::new(object.metadata.resource_version.clone(), &json!(object)))
    }

    /// Whether a remembered answer to a question can be used. Starts the watch for the question,
    /// unless one exists.
    fn is_trusted(&self, question: &Question) -> bool {
        let watch = (question.resource, self.namespaces.watch_scope_of(&question.namespace));
        let trust = *self.state().watches.entry(watch).or_insert_with_key(|watch| {
            // This fails only while the controller stops.
            let _ = self.new_watches.send(watch.clone());
            // Nothing is trusted before the watch has listed its objects.
            LookupTrust::Until(Instant::now())
        });

        match trust {
            LookupTrust::Watched => true,
            LookupTrust::Until(end) => Instant::now() < end,
        }
    }

    /// Follows a watch until the future is dropped.
    async fn watch(self: Arc<Self>, resource: Resource, scope: WatchScope) {
        let mut watcher = Watcher::for_metadata(&self.client, resource, scope.clone());
        let mut has_warned = false;
        loop {
            let error = match watcher.next().await {
                Ok(event) => {
                    self.apply_event(resource, &scope, event);
                    continue;
                }
                Err(error) => error,
            };

            watcher.relist();
            if error.is_final() {
                watcher.extend_backoff(LASTING_FAILURE_BACKOFF_FACTOR);
            }

            if error.is_final() && !has_warned {
                has_warned = true;
                tracing::warn!(%error, "the controller polls these objects instead of watching them");
            } else {
                tracing::debug!(%error, "a watch has failed");
            }

            // After a passing error, keep using the answers for a while, so that a restarting API
            // server doesn't get the requests of all Etcds at once.
            let grace = if error.is_final() { Duration::ZERO } else { POLL_INTERVAL };
            self.fall_back_to_polling(resource, &scope, grace);
        }
    }

    fn apply_event(&self, resource: Resource, scope: &WatchScope, event: Event<DynamicObject>) {
        let mut state = self.state();
        match event {
            Event::Init => state.answers.begin_list(resource, scope),
            Event::Apply(object) | Event::InitApply(object) => {
                let version = object.metadata.resource_version.as_deref();
                self.wake(state.answers.observe(resource, name_of(&object), version));
            }
            Event::Delete(object) => {
                self.wake(state.answers.observe(resource, name_of(&object), None));
            }
            Event::InitDone => {
                state.watches.insert((resource, scope.clone()), LookupTrust::Watched);
                self.wake(state.answers.end_list(resource, scope));
            }
        }
    }

    /// Lets the answers of a failed watch expire after `grace`, and requeues the Etcds that read
    /// them, so that those begin to poll.
    fn fall_back_to_polling(&self, resource: Resource, scope: &WatchScope, grace: Duration) {
        let mut state = self.state();
        if let Some(trust @ LookupTrust::Watched) =
            state.watches.get_mut(&(resource, scope.clone()))
        {
            *trust = LookupTrust::Until(Instant::now() + grace);
            self.wake(state.answers.readers(resource, scope));
        }
    }

    fn wake(&self, etcds: impl IntoIterator<Item = Name>) {
        for etcd in etcds {
            // This fails only while the controller stops.
            let _ = self.wakes.send((Instant::now() + WAKE_DELAY, etcd));
        }
    }

    fn state(&self) -> MutexGuard<'_, LookupState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn channel<T>() -> (UnboundedSender<T>, impl Stream<Item = T>) {
    let (sender, mut receiver) = unbounded_channel();
    (sender, poll_fn(move |context| receiver.poll_recv(context)))
}
