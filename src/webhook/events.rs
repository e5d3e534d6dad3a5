//! Tells a tenant of a rejected request, by an Event in its namespace.
//!
//! Events are a courtesy: they are sent slowly, and one that fails isn't sent again.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::api::PostParams;
use kube::{Api, Client};
use prometheus_client::registry::Registry;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::base::kubernetes::Target;
use crate::base::text::{escaped, shortened};
use crate::etcd::{GROUP, KIND, VERSION, is_rfc1123_label};
use crate::webhook::audit::{Decision, Delivery, FairQueue, Recipient, Record, UNKNOWN_USER};

/// The pause after each Event. It limits how many pile up, since each is stored for an hour.
const INTERVAL: Duration = Duration::from_secs(1);

/// How long an equal rejection causes no further Event. Tools retry within seconds.
const REPEAT_AFTER: Duration = Duration::from_mins(5);

/// Maximum number of waiting Events.
const QUEUE_LENGTH: usize = 256;

/// The API server's limit for an Event's note.
const NOTE_BYTES: usize = 1024;

/// Maximum length of the names of an Etcd and of a user in an Event, in characters.
const NAME_MAX: usize = 253;

/// A server's Events about rejections.
#[derive(Debug, Default)]
pub struct RejectionEvents {
    waiting: Mutex<FairQueue<Notice>>,
    arrived: Notify,
    pub(crate) delivery: Delivery,
}

/// What an Event says.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Notice {
    namespace: String,
    name: String,
    /// The uid of the stored Etcd, by which `kubectl describe` finds the Event.
    uid: Option<String>,
    note: String,
}

impl Recipient for RejectionEvents {
    fn receive(&self, record: &Record, _: &[u8]) {
        let Some(notice) = Notice::from_record(record) else { return };

        let mut waiting = self.waiting();
        waiting.push(&record.object.namespace, notice);
        if waiting.len() > QUEUE_LENGTH {
            waiting.pop_from_longest();
        }
        self.arrived.notify_one();
    }
}

impl RejectionEvents {
    /// Registers the metric of the Events.
    pub fn register(&self, registry: &mut Registry) {
        registry.register(
            "etcd_warden_rejection_event_errors",
            "Events about rejections that the API server didn't accept",
            self.delivery.errors.clone(),
        );
    }

    /// Returns the Event that a server would send for a record now.
    pub fn preview(record: &Record) -> Option<Event> {
        Some(Notice::from_record(record)?.to_event("", Timestamp::now()))
    }

    /// Sends Events until `stop` is cancelled. `instance` names this server.
    pub(crate) async fn run(&self, client: Client, instance: String, stop: &CancellationToken) {
        let mut sent: HashMap<Notice, Instant> = HashMap::new();
        let send_all = async {
            loop {
                let notice = self.next().await;
                sent.retain(|_, at| at.elapsed() < REPEAT_AFTER);
                if sent.contains_key(&notice) {
                    continue;
                }

                if self.send(&client, notice.to_event(&instance, Timestamp::now())).await {
                    sent.insert(notice, Instant::now());
                }
                sleep(INTERVAL).await;
            }
        };
        stop.run_until_cancelled(send_all).await;
    }

    /// Waits for a notice. Namespaces with few rejections go first, so a flood doesn't delay them.
    async fn next(&self) -> Notice {
        loop {
            let next = self.waiting().pop_from_shortest();
            match next {
                Some(notice) => return notice,
                None => self.arrived.notified().await,
            }
        }
    }

    /// Returns whether the API server has stored the Event.
    async fn send(&self, client: &Client, event: Event) -> bool {
        let namespace = event.metadata.namespace.clone().unwrap_or_default();
        let api = Api::<Event>::namespaced(client.clone(), &namespace);
        let target = Target {
            verb: "create",
            resource: "events.events.k8s.io",
            namespace: Some(namespace),
            name: None,
        };

        let created = target.call(api.create(&PostParams::default(), &event)).await;
        match &created {
            Ok(_) => self.delivery.succeed(),
            Err(error) if error.is_forbidden() => {
                self.delivery.fail("rejections leave no Events", error);
            }
            // Only missing permissions count as a lasting failure. Other errors concern one Event,
            // for example in a namespace that is being deleted.
            Err(error) => {
                self.delivery.errors.inc();
                tracing::warn!(%error, "a rejection leaves no Event");
            }
        }
        created.is_ok()
    }

    // A poisoned lock is safe to use: no code that can panic runs while the lock is held.
    fn waiting(&self) -> MutexGuard<'_, FairQueue<Notice>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Notice {
    /// Returns `None` unless the request was rejected, is no dry run, and has a valid namespace.
    fn from_record(record: &Record) -> Option<Self> {
        let object = &record.object;
        let is_rejected = record.decision == Decision::Rejected && !record.dry_run;
        if !is_rejected || !is_rfc1123_label(&object.namespace) {
            return None;
        }

        // A rejected creation leaves no object with this uid.
        let uid = if record.operation == "CREATE" { None } else { object.uid.as_deref() };
        Some(Self {
            namespace: object.namespace.clone(),
            name: shortened(&escaped(&object.name), NAME_MAX),
            uid: uid.map(|uid| shortened(uid, NAME_MAX)),
            note: write_note(record),
        })
    }

    fn to_event(&self, instance: &str, now: Timestamp) -> Event {
        let etcd = ObjectReference {
            api_version: Some(format!("{GROUP}/{VERSION}")),
            kind: Some(KIND.to_owned()),
            namespace: Some(self.namespace.clone()),
            name: Some(self.name.clone()),
            uid: self.uid.clone(),
            ..ObjectReference::default()
        };

        // The Etcd's name may be the mistake, so it can't be part of the Event's name.
        let metadata = ObjectMeta {
            namespace: Some(self.namespace.clone()),
            name: Some(format!("etcd-warden.{:x}", now.as_nanosecond())),
            ..ObjectMeta::default()
        };
        Event {
            metadata,
            event_time: Some(MicroTime(now)),
            type_: Some("Warning".to_owned()),
            reason: Some("AdmissionRejected".to_owned()),
            action: Some("Admit".to_owned()),
            regarding: Some(etcd),
            note: Some(self.note.clone()),
            reporting_controller: Some("etcd-warden".to_owned()),
            reporting_instance: Some(instance.to_owned()),
            ..Event::default()
        }
    }
}

/// Names the request, and as many whole violations as fit.
fn write_note(record: &Record) -> String {
    /// Room for the count of the violations that don't fit.
    const COUNT_BYTES: usize = 32;

    let user = if record.user.name.is_empty() { UNKNOWN_USER } else { &record.user.name };
    let user = shortened(&escaped(user), NAME_MAX);
    let mut note = format!("{} by {user} was rejected", escaped(&record.operation));

    let mut left_out = record.violations_left_out;
    let violations = record.violations.iter().map(|it| format!("{}: {}", it.field, it.message));
    for (index, reason) in record.message.iter().cloned().chain(violations).enumerate() {
        let is_first = index == 0;
        let separator = if is_first { ": " } else { "; " };
        let reason = format!("{separator}{}", escaped(&reason));
        // The first reason is always shown, and is cut below if it is too long.
        if is_first || note.len() + reason.len() + COUNT_BYTES <= NOTE_BYTES {
            note += &reason;
        } else {
            left_out += 1;
        }
    }

    note.truncate(note.floor_char_boundary(NOTE_BYTES - COUNT_BYTES));
    if left_out > 0 { format!("{note} (and {left_out} more)") } else { note }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::webhook::audit::Finding;
    use crate::webhook::audit::record::tests::record;

    #[test]
    fn only_a_real_rejection_has_a_notice() {
        assert!(Notice::from_record(&record()).is_some());
        assert_eq!(Notice::from_record(&Record { dry_run: true, ..record() }), None);
        for decision in [Decision::Allowed, Decision::Warned, Decision::Found] {
            assert_eq!(Notice::from_record(&Record { decision, ..record() }), None);
        }

        let mut odd = record();
        odd.object.namespace = "shop/secrets/x?".into();
        assert_eq!(Notice::from_record(&odd), None);
    }

    #[test]
    fn note_has_whole_violations_within_its_limit() {
        let message = format!("{} [ports]", "ä".repeat(150));
        let violation = Finding { field: "spec.x".into(), message, ..Finding::default() };
        let note = write_note(&Record { violations: vec![violation; 5], ..record() });

        assert!(note.len() <= NOTE_BYTES);
        assert!(note.starts_with("CREATE by alice was rejected: spec.x: ää"), "{note}");
        assert!(note.ends_with("ä [ports] (and 2 more)"), "{note}");
    }
}
