//! Reads a Lease, and replaces it by its resource version.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::api::PostParams;
use kube::{Api, Client};

use crate::base::kubernetes::{CallError, Target};

const RESOURCE: &str = "leases.coordination.k8s.io";

/// The content of a Lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// The identity of the holder; empty if there is none.
    pub holder: String,
    /// How long the Lease must be unchanged before another candidate may become the holder.
    pub duration: Duration,
    /// Since when the holder has had the Lease. This time is only shown to people.
    pub acquired: Option<Timestamp>,
    /// When the holder renewed the Lease. Changes with every renewal.
    pub renewed: Option<Timestamp>,
    /// How often the holder has changed.
    pub transitions: i32,
}

/// A record, and its resource version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stored {
    /// The content of the Lease.
    pub record: Record,
    /// The resource version. A write includes the version, and so can't replace a version that
    /// wasn't read.
    pub version: String,
}

/// Why a read or a write failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StoreError {
    /// Another version is stored.
    #[error("another replica was faster")]
    Conflict,
    /// The request failed, and its effect isn't known.
    #[error("{0}")]
    Failed(String),
}

/// Where a record is stored: a Lease, or a test double.
pub(crate) trait Store: Send + Sync + 'static {
    /// Returns the stored record, or `None` if there is no Lease yet.
    fn read(&self) -> impl Future<Output = Result<Option<Stored>, StoreError>> + Send;

    /// Replaces the version that was read, or creates the Lease if there was none.
    fn write(
        &self,
        record: Record,
        version: Option<String>,
    ) -> impl Future<Output = Result<Stored, StoreError>> + Send;
}

/// A Lease on the API server.
#[derive(Clone)]
pub(crate) struct KubernetesLease {
    api: Api<Lease>,
    namespace: String,
    name: String,
    /// Metadata that other clients have set, as of the last read. A write preserves this metadata.
    kept: Arc<Mutex<ObjectMeta>>,
    /// The key of an annotation that each write sets, and its value. Without a value, each write
    /// removes the annotation.
    annotation: Option<(&'static str, Option<String>)>,
}

impl KubernetesLease {
    /// Uses the Lease of this name, which need not exist yet.
    pub(crate) fn new(client: Client, namespace: &str, name: &str) -> Self {
        let api = Api::namespaced(client, namespace);
        Self {
            api,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            kept: Arc::default(),
            annotation: None,
        }
    }

    /// Sets an annotation with every write, or removes the annotation if `value` is `None`.
    pub(crate) fn with_annotation(self, key: &'static str, value: Option<String>) -> Self {
        Self { annotation: Some((key, value)), ..self }
    }

    /// Returns the record of a Lease, and remembers the metadata that the next write must preserve.
    fn read_record(&self, lease: Lease) -> Stored {
        let ObjectMeta { labels, annotations, finalizers, owner_references, .. } =
            lease.metadata.clone();
        *self.kept.lock().unwrap_or_else(PoisonError::into_inner) = ObjectMeta {
            labels,
            annotations,
            finalizers,
            owner_references,
            ..ObjectMeta::default()
        };
        lease.into()
    }

    fn target(&self, verb: &'static str) -> Target {
        Target::in_namespace(verb, RESOURCE, &self.namespace, &self.name)
    }
}

impl Store for KubernetesLease {
    async fn read(&self) -> Result<Option<Stored>, StoreError> {
        Ok(self
            .target("get")
            .call(self.api.get_opt(&self.name))
            .await?
            .map(|lease| self.read_record(lease)))
    }

    async fn write(&self, record: Record, version: Option<String>) -> Result<Stored, StoreError> {
        let creates = version.is_none();
        let kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut metadata =
            ObjectMeta { name: Some(self.name.clone()), resource_version: version, ..kept };
        if let Some((key, value)) = &self.annotation {
            let annotations = metadata.annotations.get_or_insert_default();
            match value {
                Some(value) => annotations.insert((*key).to_owned(), value.clone()),
                None => annotations.remove(*key),
            };
        }

        let lease = Lease { metadata, spec: Some(record.into()) };
        let params = PostParams::default();
        let written = if creates {
            self.target("create").call(self.api.create(&params, &lease)).await
        } else {
            self.target("update").call(self.api.replace(&self.name, &params, &lease)).await
        };

        match written {
            // A 404 for a creation means that the namespace is missing. `From<CallError>` would
            // take that for a conflict, but no other replica can create the Lease either.
            Err(error) if creates && error.is_not_found() => {
                Err(StoreError::Failed(error.to_string()))
            }
            written => Ok(self.read_record(written?)),
        }
    }
}

impl From<CallError> for StoreError {
    fn from(error: CallError) -> Self {
        // A Lease that was deleted in the meantime has changed as well.
        if error.is_conflict() || error.is_not_found() {
            Self::Conflict
        } else {
            Self::Failed(error.to_string())
        }
    }
}

impl From<Lease> for Stored {
    fn from(lease: Lease) -> Self {
        let spec = lease.spec.unwrap_or_default();
        let seconds =
            u64::try_from(spec.lease_duration_seconds.unwrap_or_default()).unwrap_or_default();
        let record = Record {
            holder: spec.holder_identity.unwrap_or_default(),
            duration: Duration::from_secs(seconds),
            acquired: spec.acquire_time.map(|time| time.0),
            renewed: spec.renew_time.map(|time| time.0),
            transitions: spec.lease_transitions.unwrap_or_default(),
        };
        Self { record, version: lease.metadata.resource_version.unwrap_or_default() }
    }
}

impl From<Record> for LeaseSpec {
    fn from(record: Record) -> Self {
        // The API server accepts only whole seconds, and at least 1.
        let seconds = i32::try_from(record.duration.as_secs()).unwrap_or(i32::MAX).max(1);
        Self {
            holder_identity: Some(record.holder),
            lease_duration_seconds: Some(seconds),
            acquire_time: record.acquired.map(MicroTime),
            renew_time: record.renewed.map(MicroTime),
            lease_transitions: Some(record.transitions),
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_json_round_trip_preserves_the_record() {
        let record = Record {
            holder: "me".into(),
            duration: Duration::from_secs(15),
            acquired: Some(Timestamp::from_microsecond(1_000_001).unwrap()),
            renewed: Some(Timestamp::from_microsecond(2_000_002).unwrap()),
            transitions: 3,
        };

        let metadata = ObjectMeta { resource_version: Some("7".into()), ..ObjectMeta::default() };
        let lease = Lease { metadata, spec: Some(record.clone().into()) };
        let json = serde_json::to_string(&lease).unwrap();
        let stored = Stored::from(serde_json::from_str::<Lease>(&json).unwrap());
        assert_eq!(stored, Stored { record, version: "7".into() });
    }

    #[test]
    fn empty_lease_has_no_holder() {
        assert_eq!(Stored::from(Lease::default()).record, Record::default());
    }
}
