//! Publishes Kubernetes Events. Two events are merged into a series only if their text is the same.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::ObjectReference;
use kube::Client;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};

use crate::base::kubernetes::{Target, causes};
use crate::controller::etcd::Etcd;
use crate::controller::status::EtcdEvent;
use crate::etcd::{GROUP, KIND, VERSION};

/// How long repeats of an event are counted. kube's recorder forgets an event after the same time.
const REPEAT_WINDOW: Duration = Duration::from_mins(6);

/// Records events, with one of kube's recorders for each text. A single recorder counts events that
/// differ in nothing but their text as one, and keeps the text of the first event.
#[derive(Clone)]
pub(super) struct EventRecorder {
    client: Client,
    reporter: Reporter,
    recorders: Arc<Mutex<HashMap<String, CachedRecorder>>>,
}

struct CachedRecorder {
    recorder: Recorder,
    last_used: Instant,
}

impl EventRecorder {
    pub(super) fn new(client: Client, reporter: Reporter) -> Self {
        Self { client, reporter, recorders: Arc::default() }
    }

    pub(super) async fn publish(&self, etcd: &Etcd, events: &[EtcdEvent]) {
        let about = ObjectReference {
            api_version: Some(format!("{GROUP}/{VERSION}")),
            kind: Some(KIND.to_owned()),
            name: Some(etcd.name.clone()),
            namespace: Some(etcd.namespace.clone()),
            uid: Some(etcd.uid.clone()),
            ..ObjectReference::default()
        };
        for event in events {
            tracing::info!(namespace = %etcd.namespace, name = %etcd.name, reason = %event.reason, "{}", event.text);
            self.publish_about(
                &about,
                event,
                event.member.as_ref().map(|member| pod_reference(etcd, member)),
            )
            .await;
        }
    }

    /// Writes an event about any object, perhaps with a related object.
    pub(super) async fn publish_about(
        &self,
        about: &ObjectReference,
        event: &EtcdEvent,
        secondary: Option<ObjectReference>,
    ) {
        let published = Event {
            type_: if event.is_warning { EventType::Warning } else { EventType::Normal },
            reason: event.reason.clone(),
            note: Some(event.text.clone()),
            action: event.action.to_owned(),
            secondary,
        };

        let target = Target {
            namespace: about.namespace.clone(),
            ..Target::all("create", "events.events.k8s.io")
        };
        if let Err(error) =
            target.call(self.recorder_for(&event.text).publish(&published, about)).await
        {
            tracing::warn!(error = %causes(&error), "event not written");
        }
    }

    /// Returns the recorder of events with this text.
    fn recorder_for(&self, text: &str) -> Recorder {
        let now = Instant::now();
        let mut recorders = self.recorders.lock().unwrap_or_else(PoisonError::into_inner);
        recorders.retain(|_, cached| now.duration_since(cached.last_used) < REPEAT_WINDOW);

        let cached = recorders.entry(text.to_owned()).or_insert_with(|| CachedRecorder {
            recorder: Recorder::new(self.client.clone(), self.reporter.clone()),
            last_used: now,
        });
        cached.last_used = now;
        cached.recorder.clone()
    }
}

/// Refers to a member's pod. The member's name may have a prefix that the pod's name lacks.
fn pod_reference(etcd: &Etcd, member: &str) -> ObjectReference {
    let ordinal = member.rsplit('-').next().unwrap_or_default();
    ObjectReference {
        api_version: Some("v1".to_owned()),
        kind: Some("Pod".to_owned()),
        name: Some(format!("{}-{ordinal}", etcd.name)),
        namespace: Some(etcd.namespace.clone()),
        ..ObjectReference::default()
    }
}
