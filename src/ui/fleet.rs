//! Watches all Etcds, and keeps one row for each.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::StreamExt as _;
use kube::api::ListParams;
use kube::core::DynamicObject;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use super::PageError;
use crate::controller::etcds;
use crate::etcd::DEFINITION;
use crate::kubernetes::Target;
use crate::overview::row::{Row, ranked};
use crate::remote::{ControllerLease, RemoteError};

type Rows = BTreeMap<(String, String), Row>;

pub(crate) struct Fleet {
    api: Api<DynamicObject>,
    namespace: Option<String>,
    /// `None` until the first list is complete. An error stays until the next one is.
    rows: Mutex<Result<Option<Rows>, String>>,
}

impl Fleet {
    pub(crate) fn new(client: Client, namespace: Option<&str>) -> Self {
        let api = match namespace {
            Some(namespace) => Api::namespaced_with(client, namespace, &etcds()),
            None => Api::all_with(client, &etcds()),
        };
        Self { api, namespace: namespace.map(str::to_owned), rows: Mutex::new(Ok(None)) }
    }

    fn rows(&self) -> MutexGuard<'_, Result<Option<Rows>, String>> {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Never returns. After an error it lists again, since only that shows that the rows are current.
    pub(super) async fn watch(&self) {
        loop {
            let (mut events, mut listed) =
                (pin!(watcher::watcher(self.api.clone(), watcher::Config::default())), Rows::new());
            while let Some(event) = events.next().await {
                let mut rows = self.rows();
                match (event, &mut *rows) {
                    (Ok(Event::InitApply(object)), _) => {
                        listed.insert(name(&object), Row::read(&object));
                    }
                    (Ok(Event::InitDone), rows) => *rows = Ok(Some(std::mem::take(&mut listed))),
                    (Ok(Event::Apply(object)), Ok(Some(rows))) => {
                        rows.insert(name(&object), Row::read(&object));
                    }
                    (Ok(Event::Delete(object)), Ok(Some(rows))) => drop(rows.remove(&name(&object))),
                    (Ok(_), _) => {}
                    (Err(error), rows) => {
                        *rows = Err(error.to_string());
                        break;
                    }
                }
            }

            tokio::time::sleep(Duration::from_secs(2)).await;
        }
    }

    /// Returns the rows, the troubled ones first, or `null` while they are being listed.
    pub(super) async fn to_json(&self) -> Result<Value, PageError> {
        // A watch notices a dead connection only after minutes.
        let target = Target::list(DEFINITION, self.namespace.as_deref());
        target
            .call(self.api.list_metadata(&ListParams::default().limit(1)))
            .await
            .map_err(RemoteError::from)?;

        let lease = ControllerLease::find(&self.api.clone().into_client()).await;
        let rows = self.rows();
        let rows = rows.as_ref().map_err(String::clone)?;
        Ok(json!(
            rows.as_ref()
                .map(|rows| ranked(rows.values().cloned(), |namespace| lease.as_ref()?.absence(namespace)))
        ))
    }
}

fn name(object: &DynamicObject) -> (String, String) {
    (object.namespace().unwrap_or_default(), object.name_any())
}
