//! Where the backups of an Etcd are, and whether another Etcd has its backups there.

use super::resource::object::Etcd;
use super::resource::status::Status;
use super::store_type::StoreType;

/// The place of an Etcd's backups. Equal values certainly mean the same place.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BackupPlace {
    store: StoreType,
    endpoint: String,
    /// Namespace and name of the Secret with the credentials, which decide the account or server.
    /// `None` if the other fields alone identify the bucket.
    secret: Option<(String, String)>,
    container: String,
    prefix: String,
}

impl BackupPlace {
    /// Returns the place of an Etcd's backups. `None` if the Etcd has no store, or shares its
    /// cluster with another Etcd: both back up the same data then, and may use the same place.
    pub fn of(etcd: &Etcd<'_>, namespace: &str) -> Option<Self> {
        let spec = etcd.spec.get()?;
        let store = spec.backup.get()?.store.get()?;
        let kind = store.kind()?;
        if shares_its_cluster(etcd) {
            return None;
        }

        let secret = match kind {
            // Names of Google's buckets are unique in the world, and a directory has no account.
            StoreType::Google | StoreType::Local => None,
            _ => store.secret_ref.get().and_then(|secret| secret.name.text()),
        };
        Some(Self {
            store: kind,
            endpoint: store
                .endpoint_override
                .text()
                .unwrap_or_default()
                .trim_end_matches('/')
                .to_owned(),
            secret: secret.map(|name| (namespace.to_owned(), name.to_owned())),
            container: store.container.text()?.to_owned(),
            prefix: clean_prefix(store.prefix.text()?),
        })
    }

    /// Whether both places are in one bucket, and one prefix begins with the other, as `main` and
    /// `main2` do. etcd-backup-restore then lists the snapshots of both, except in a `Local` store,
    /// whose prefixes are directories. Equal places don't count as overlapping.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.bucket() == other.bucket()
            && self.store != StoreType::Local
            && self.prefix != other.prefix
            && (self.prefix.starts_with(&other.prefix) || other.prefix.starts_with(&self.prefix))
    }

    /// Returns what identifies the bucket: all fields but the prefix.
    pub(crate) fn bucket(&self) -> (StoreType, &str, Option<&(String, String)>, &str) {
        (self.store, &self.endpoint, self.secret.as_ref(), &self.container)
    }

    pub(crate) fn prefix(&self) -> &str {
        &self.prefix
    }
}

/// Returns the path that a prefix means. etcd-backup-restore resolves it in the same way.
pub(crate) fn clean_prefix(prefix: &str) -> String {
    let mut segments = Vec::new();
    for segment in prefix.split('/') {
        match segment {
            "" | "." => {}
            ".." => _ = segments.pop(),
            _ => segments.push(segment),
        }
    }
    segments.join("/")
}

/// Whether an Etcd joins another cluster, or has joined such a cluster and the other members are
/// still there.
fn shares_its_cluster(etcd: &Etcd<'_>) -> bool {
    let config = etcd.spec.get().and_then(|spec| spec.etcd.get());
    let joins = config.is_some_and(|config| !config.bootstrap_with_existing_cluster.is_absent());
    let status = etcd.status.get();
    let has_joined =
        status.is_some_and(|status| !status.bootstrap_with_existing_cluster.is_absent());
    let has_others = status
        .and_then(|status| status.other_voters.get())
        .is_some_and(|voters| !voters.is_empty());

    has_others || ((joins || has_joined) && !status.is_some_and(Status::sources_left))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::etcd::Field;

    fn place(namespace: &str, store: &Value, more: &Value) -> Option<BackupPlace> {
        let mut etcd = json!({"spec": {"backup": {"store": store}, "etcd": {}}});
        json_patch::merge(&mut etcd, more);
        let text = etcd.to_string();
        match Etcd::read(&text) {
            Ok(Field::Set(etcd)) => BackupPlace::of(&etcd, namespace),
            other => panic!("{other:?}"),
        }
    }

    fn of_store(namespace: &str, store: &Value) -> BackupPlace {
        place(namespace, store, &json!({})).unwrap()
    }

    #[test]
    fn equal_places_are_certainly_the_same() {
        let store = json!({
            "provider": "aws",
            "container": "b",
            "prefix": "a/b",
            "secretRef": {"name": "s"}
        });
        let store_with = |changes: Value| {
            let mut store = store.clone();
            json_patch::merge(&mut store, &changes);
            store
        };

        let first = of_store("shop", &store);
        for same in [
            json!({"provider": "S3"}),
            json!({"prefix": "/a/b/"}),
            json!({"prefix": "./a//b"}),
            json!({"endpointOverride": ""}),
        ] {
            assert_eq!(of_store("shop", &store_with(same.clone())), first, "{same}");
        }

        for other in [
            json!({"provider": "gcp"}),
            json!({"container": "c"}),
            json!({"prefix": "a"}),
            json!({"endpointOverride": "https://minio.example"}),
            json!({"secretRef": {"name": "t"}}),
        ] {
            assert_ne!(of_store("shop", &store_with(other.clone())), first, "{other}");
        }

        // Two Secrets may name different accounts, except where a name is unique in the world.
        assert_ne!(of_store("bank", &store), first);
        let google = store_with(json!({"provider": "gcp"}));
        assert_eq!(of_store("bank", &google), of_store("shop", &google));
    }

    #[test]
    fn etcds_of_one_cluster_may_share_their_place() {
        let store = json!({"provider": "aws", "container": "b", "prefix": ""});
        let joins = json!({"spec": {"etcd": {"bootstrapWithExistingCluster": {}}}});
        assert_eq!(place("shop", &store, &joins), None);
        assert_eq!(place("shop", &store, &json!({"status": {"otherVoters": ["a"]}})), None);
        assert_eq!(
            place("shop", &store, &json!({"status": {"bootstrapWithExistingCluster": {}}})),
            None
        );

        let alone = json!({"status": {
            "bootstrapWithExistingCluster": {},
            "otherVoters": [],
            "conditions": [{"type": "SourcesLeft", "status": "True"}],
        }});

        assert!(place("shop", &store, &alone).is_some());
        assert_eq!(place("shop", &json!({"prefix": "a"}), &json!({})), None);
    }
}
