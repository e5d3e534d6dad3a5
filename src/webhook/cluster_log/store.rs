//! Reads and writes the ConfigMaps that keep audit records in the cluster, and caches them by
//! resource version. They are numbered, as in `etcd-warden-audit-07`, and each holds one segment.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use tokio::task::{JoinError, spawn_blocking};

use super::plan::Stored;
use super::segment::{SEGMENTS, Segment};
use crate::base::kubernetes::{CallError, Target};
use crate::base::member::format;

const NAME_PREFIX: &str = "etcd-warden-audit-";
const HEADER_KEY: &str = "header.json";
const RECORDS_KEY: &str = "records.jsonl.gz";

/// How long the log counts as full after a `ResourceQuota` has refused a further ConfigMap.
const QUOTA_RETRY: Duration = Duration::from_mins(10);

/// The labels of the ConfigMaps. They include none by which Helm, Argo CD or Flux would claim an
/// object, and then prune it.
const LABELS: [(&str, &str); 2] =
    [("app.kubernetes.io/name", "etcd-warden"), ("app.kubernetes.io/component", "audit-log")];

/// Why the log can't be read or written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StoreError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("can't compress the records: {0}")]
    Compression(#[from] std::io::Error),
    #[error("can't process the records: {0}")]
    Panic(#[from] JoinError),
    #[error("none of the ConfigMaps {NAME_PREFIX}* can take a record: delete them")]
    Unusable,
}

/// The log in one namespace.
pub(crate) struct Store {
    api: Api<ConfigMap>,
    namespace: String,
    objects: BTreeMap<usize, Cached>,
    /// Numbers whose creation failed with a conflict, and that no list has shown since. Such a
    /// ConfigMap exists, but may have lost its labels.
    unlisted: Vec<usize>,
    /// When a quota has last refused a further ConfigMap.
    quota_exceeded_at: Option<Instant>,
}

struct Cached {
    metadata: ObjectMeta,
    is_immutable: bool,
    /// The content, or why this release can't read it. Such a ConfigMap is never overwritten.
    segment: Result<Arc<Segment>, String>,
}

impl Store {
    pub(crate) fn new(client: Client, namespace: &str) -> Self {
        Self {
            api: Api::namespaced(client, namespace),
            namespace: namespace.to_owned(),
            objects: BTreeMap::new(),
            unlisted: Vec::new(),
            quota_exceeded_at: None,
        }
    }

    /// Whether the last refresh has found no ConfigMap.
    pub(crate) fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    pub(crate) fn segments(&self) -> impl Iterator<Item = &Segment> {
        self.objects.values().filter_map(|cached| cached.segment.as_deref().ok())
    }

    /// Returns the name of each ConfigMap that can't be read, and why.
    pub(crate) fn unreadable(&self) -> impl Iterator<Item = (String, &str)> {
        let objects = self.objects.iter();
        objects
            .filter_map(|(number, it)| Some((name(*number), it.segment.as_ref().err()?.as_str())))
    }

    /// Returns the names that are missing below the highest one. Servers use the numbers in order.
    pub(crate) fn missing(&self) -> Vec<String> {
        let highest = self.objects.keys().next_back().copied().unwrap_or_default();
        (0..highest).filter(|number| !self.objects.contains_key(number)).map(name).collect()
    }

    /// Returns what a write can use: the writable segments, and the number for a new one.
    pub(super) fn stored(&self) -> Stored {
        let mutable = self.objects.iter().filter(|(_, cached)| !cached.is_immutable);
        let readable = mutable.filter_map(|(number, cached)| {
            Some((*number, Arc::clone(cached.segment.as_ref().ok()?)))
        });
        let is_unused =
            |number: &usize| !self.objects.contains_key(number) && !self.unlisted.contains(number);
        let segments: BTreeMap<usize, Arc<Segment>> = readable.collect();

        let is_at_quota = self.quota_exceeded_at.is_some_and(|at| at.elapsed() < QUOTA_RETRY);
        // With no segment to reuse, creating one is tried despite the quota.
        let is_full = is_at_quota && !segments.is_empty();
        Stored { segments, unused: if is_full { None } else { (0..SEGMENTS).find(is_unused) } }
    }

    /// Reads what has changed since the last call.
    pub(crate) async fn refresh(&mut self) -> Result<(), StoreError> {
        let changed = if self.objects.is_empty() {
            let params = list_params();
            let all =
                Target::list("configmaps", Some(&self.namespace)).call(self.api.list(&params));
            all.await?.items
        } else {
            self.read_changed().await?
        };

        let decode_all = move || changed.into_iter().filter_map(decode).collect::<Vec<_>>();
        self.objects.extend(spawn_blocking(decode_all).await?);
        self.unlisted.retain(|number| !self.objects.contains_key(number));
        Ok(())
    }

    /// Forgets the ConfigMaps that were deleted, and returns those that have changed.
    async fn read_changed(&mut self) -> Result<Vec<ConfigMap>, CallError> {
        let list = Target::list("configmaps", Some(&self.namespace));
        let listed = list.call(self.api.list_metadata(&list_params())).await?;
        let versions: BTreeMap<usize, Option<String>> = listed
            .into_iter()
            .filter_map(|it| Some((number(&it.metadata)?, it.metadata.resource_version)))
            .collect();
        self.objects.retain(|number, _| versions.contains_key(number));

        let mut changed = Vec::new();
        for (number, version) in versions {
            let cached = self.objects.get(&number);
            if cached.is_none_or(|cached| cached.metadata.resource_version != version) {
                let name = name(number);
                changed.extend(self.target("get", &name).call(self.api.get_opt(&name)).await?);
            }
        }
        Ok(changed)
    }

    /// Writes a segment. Fails with a conflict if its ConfigMap has changed since the last refresh.
    pub(super) async fn write(&mut self, number: usize, segment: Segment) -> Result<(), CallError> {
        let name = name(number);
        let written = if let Some(cached) = self.objects.get(&number) {
            let object = encode(cached.metadata.clone(), &segment);
            let params =
                PostParams { field_manager: Some("etcd-warden".into()), ..PostParams::default() };
            self.target("update", &name).call(self.api.replace(&name, &params, &object)).await?
        } else {
            let created = self.create(&name, &segment).await;
            if created.as_ref().is_err_and(CallError::is_conflict) {
                self.unlisted.push(number);
            }
            if created.as_ref().is_err_and(exceeds_quota) {
                self.quota_exceeded_at = Some(Instant::now());
            }
            created?
        };

        let is_immutable = written.immutable == Some(true);
        let cached =
            Cached { metadata: written.metadata, is_immutable, segment: Ok(Arc::new(segment)) };
        self.objects.insert(number, cached);
        Ok(())
    }

    /// Creates a ConfigMap by server-side apply, since RBAC can't limit a POST to certain names.
    /// The field manager is random. So if the ConfigMap exists, the apply fails with a conflict
    /// instead of overwriting its records.
    async fn create(&self, name: &str, segment: &Segment) -> Result<ConfigMap, CallError> {
        let metadata = ObjectMeta {
            name: Some(name.to_owned()),
            labels: Some(LABELS.map(|(key, value)| (key.to_owned(), value.to_owned())).into()),
            ..ObjectMeta::default()
        };
        let patch = Patch::Apply(encode(metadata, segment));
        let params = PatchParams::apply(&format!("etcd-warden-{:016x}", fastrand::u64(..)));
        self.target("patch", name).call(self.api.patch(name, &params, &patch)).await
    }

    fn target(&self, verb: &'static str, name: &str) -> Target {
        Target::in_namespace(verb, "configmaps", &self.namespace, name)
    }
}

fn exceeds_quota(error: &CallError) -> bool {
    error.answer().is_some_and(|answer| answer.contains("exceeded quota"))
}

fn list_params() -> ListParams {
    ListParams::default().labels(&LABELS.map(|(key, value)| format!("{key}={value}")).join(","))
}

fn name(number: usize) -> String {
    format!("{NAME_PREFIX}{number:02}")
}

fn number(metadata: &ObjectMeta) -> Option<usize> {
    let given = metadata.name.as_deref()?;
    (0..SEGMENTS).find(|number| name(*number) == given)
}

fn encode(metadata: ObjectMeta, segment: &Segment) -> ConfigMap {
    let records = ByteString(segment.compressed.to_vec());
    ConfigMap {
        metadata,
        data: Some([(HEADER_KEY.to_owned(), format::encode(&segment.header))].into()),
        binary_data: Some([(RECORDS_KEY.to_owned(), records)].into()),
        immutable: None,
    }
}

fn decode(object: ConfigMap) -> Option<(usize, Cached)> {
    let number = number(&object.metadata)?;
    let header = object.data.unwrap_or_default().remove(HEADER_KEY);
    let records = object.binary_data.unwrap_or_default().remove(RECORDS_KEY);

    let segment = match (header, records) {
        (Some(header), Some(records)) => format::decode(&header).and_then(|header| {
            Segment::decode(header, records.0.into()).map_err(|error| error.to_string())
        }),
        _ => Err(format!("it lacks {HEADER_KEY} or {RECORDS_KEY}")),
    };
    let is_immutable = object.immutable == Some(true);
    Some((
        number,
        Cached { metadata: object.metadata, is_immutable, segment: segment.map(Arc::new) },
    ))
}
