//! Watches all Etcds, and keeps a row for each in the overview table of the web page.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kube::api::ListParams;
use kube::core::DynamicObject;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use super::PageError;
use crate::admin::overview::row::{Row, ranked};
use crate::admin::remote::{ControllerLease, RemoteError};
use crate::base::kubernetes::{Target, WatchStream};
use crate::controller::etcds;
use crate::etcd::DEFINITION;

const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Rows by namespace and name.
type Rows = BTreeMap<(String, String), Row>;

enum FleetRows {
    /// The first list isn't complete yet.
    Pending,
    Current(Rows),
    /// The watch has failed, and no list has completed since.
    Failed(Arc<watcher::Error>),
}

pub(crate) struct Fleet {
    api: Api<DynamicObject>,
    namespace: Option<String>,
    rows: Mutex<FleetRows>,
}

impl Fleet {
    pub(crate) fn new(client: Client, namespace: Option<&str>) -> Self {
        let api = match namespace {
            Some(namespace) => Api::namespaced_with(client, namespace, &etcds()),
            None => Api::all_with(client, &etcds()),
        };
        Self { api, namespace: namespace.map(str::to_owned), rows: Mutex::new(FleetRows::Pending) }
    }

    fn rows(&self) -> MutexGuard<'_, FleetRows> {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Watches the Etcds, and never returns. Lists again after a failure, since only a list shows
    /// that the rows are current.
    pub(super) async fn watch(&self) {
        let api = self.api.clone();
        let mut events =
            WatchStream::new(move || watcher::watcher(api.clone(), watcher::Config::default()));
        let mut listed = Rows::new();

        loop {
            match events.next().await {
                Ok(event) => self.apply_event(event, &mut listed),
                Err(error) => {
                    *self.rows() = FleetRows::Failed(Arc::new(error));
                    listed.clear();
                    events.relist();
                    events.pause(RETRY_DELAY);
                }
            }
        }
    }

    /// Updates the rows. `listed` collects the rows of a list until that list is complete.
    fn apply_event(&self, event: Event<DynamicObject>, listed: &mut Rows) {
        let mut rows = self.rows();
        match (event, &mut *rows) {
            (Event::InitApply(object), _) => {
                listed.insert(row_key(&object), Row::read(&object));
            }
            (Event::InitDone, rows) => *rows = FleetRows::Current(std::mem::take(listed)),
            (Event::Apply(object), FleetRows::Current(rows)) => {
                rows.insert(row_key(&object), Row::read(&object));
            }
            (Event::Delete(object), FleetRows::Current(rows)) => {
                rows.remove(&row_key(&object));
            }
            _ => {}
        }
    }

    /// Returns the rows, the troubled ones first, or `null` while they are being listed.
    pub(super) async fn to_json(&self) -> Result<Value, PageError> {
        // List one object only to fail if the API server doesn't answer. The watch notices a dead
        // connection only after minutes, and the page would show stale rows until then.
        let target = Target::list(DEFINITION, self.namespace.as_deref());
        target
            .call(self.api.list_metadata(&ListParams::default().limit(1)))
            .await
            .map_err(RemoteError::from)?;

        let lease = ControllerLease::find(&self.api.clone().into_client()).await;
        match &*self.rows() {
            FleetRows::Pending => Ok(Value::Null),
            FleetRows::Current(rows) => {
                let missing_controller = |namespace: &str| lease.as_ref()?.absence(namespace);
                Ok(json!(ranked(rows.values().cloned(), missing_controller)))
            }
            FleetRows::Failed(error) => Err(Arc::clone(error).into()),
        }
    }
}

fn row_key(object: &DynamicObject) -> (String, String) {
    (object.namespace().unwrap_or_default(), object.name_any())
}
