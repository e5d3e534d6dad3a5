//! Decides whether an Etcd may mount a directory of the nodes as its store. That directory may have
//! other tenants' backups.
//!
//! A store of the provider `Local` is the host path `CONTAINER/PREFIX` below [`NODE_DIRECTORY`].
//! `CONTAINER` is `spec.backup.store.container`, which names the bucket for other providers.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PodSpec;

use super::backup::{Destination, NODE_DIRECTORY};
use crate::controller::etcd::Etcd;
use crate::controller::typed::MetadataExt as _;
use crate::controller::typed::PodLike as _;
use crate::etcd::allowances::LocalStores;
use crate::etcd::{RESTORE, RESTORE_PREFIX};

/// A directory below [`NODE_DIRECTORY`], as path components.
type NodeDirectory = Vec<String>;

fn store_directory(container: &str, prefix: &str) -> NodeDirectory {
    let components = container.split('/').chain(prefix.split('/'));
    components.filter(|name| !["", "."].contains(name)).map(str::to_owned).collect()
}

/// Returns the directories below [`NODE_DIRECTORY`] that a pod mounts. The volume names the store's
/// container, and each mount's `subPath` a prefix.
fn mounted_directories(pod: &PodSpec) -> Vec<NodeDirectory> {
    let mounts =
        || pod.containers.iter().flat_map(|container| container.volume_mounts.iter().flatten());

    let mut found = Vec::new();
    for volume in pod.volumes.iter().flatten() {
        let host_path = volume.host_path.as_ref();
        let Some(store_container) =
            host_path.and_then(|host| host.path.strip_prefix(NODE_DIRECTORY))
        else {
            continue;
        };
        let volume_mounts = mounts().filter(|mount| mount.name == volume.name);
        found.extend(volume_mounts.map(|mount| {
            store_directory(store_container, mount.sub_path.as_deref().unwrap_or_default())
        }));
    }

    found
}

impl LocalStores {
    /// Returns why an Etcd must not mount its store, given the `StatefulSets` of all namespaces.
    pub(crate) fn why_refused(self, etcd: &Etcd, sets: &[StatefulSet]) -> Option<String> {
        // Only a `Local` store has the URL scheme `file`.
        let Destination::Store(store, "file") = Destination::from_etcd(etcd) else { return None };
        if self == Self::None {
            return Some(
                "the administrator has forbidden the provider Local (--local-stores=none): use an \
                 object store"
                    .to_owned(),
            );
        }

        // Other Etcds of the same namespace are the same tenant, and are in neither list.
        let mut own = Vec::new();
        let mut foreign = Vec::new();
        for set in sets {
            if set.metadata.namespace.as_ref() != Some(&etcd.namespace) {
                foreign.extend(mounted_directories(set.pod_spec()));
            } else if set.metadata.name() == etcd.name {
                own.extend(mounted_directories(set.pod_spec()));
            }
        }

        let container = store.container.as_deref().unwrap_or_default();
        let mut wanted = vec![store_directory(container, &store.prefix)];
        if etcd.annotations.contains_key(RESTORE)
            && let Some(prefix) = etcd.annotations.get(RESTORE_PREFIX)
        {
            wanted.push(store_directory(container, prefix));
        }

        // A directory that the Etcd mounts already stays usable.
        wanted.retain(|directory| !own.contains(directory));
        wanted.iter().find_map(|directory| {
            self.check_directory(directory, container, &etcd.namespace, &foreign)
        })
    }

    fn check_directory(
        self,
        wanted: &NodeDirectory,
        container: &str,
        namespace: &str,
        foreign: &[NodeDirectory],
    ) -> Option<String> {
        let why = if wanted.is_empty() || wanted.iter().any(|name| name == "..") {
            "isn't a directory of its own: write a container, and a prefix without .."
        } else if !self.allows(container, namespace) {
            "isn't this namespace's (--local-stores=namespace): name the container after the \
             namespace, or NAMESPACE.ANYTHING. If it has this Etcd's backups, first move it on the \
             nodes, or have the administrator set --local-stores=exclusive"
        } else if foreign.iter().any(|other| other.starts_with(wanted) || wanted.starts_with(other))
        {
            "overlaps the backups of another namespace: write another container or prefix"
        } else {
            return None;
        };
        Some(format!("the Local store {:?} {why}", wanted.join("/")))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::{Installation, Target, render_for};
    use super::*;
    use crate::controller::kind::Kind;

    fn etcd(namespace: &str, container: &str, prefix: &str) -> Etcd {
        let store = json!({"provider": "Local", "container": container, "prefix": prefix});
        let object = json!({
            "apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd",
            "metadata": {"name": "main", "namespace": namespace, "uid": "u"},
            "spec": {"replicas": 1, "etcd": {"image": "etcd:v3.6.16"}, "backup": {"store": store}},
        });
        Etcd::read(&serde_json::from_value(object).unwrap()).unwrap()
    }

    fn is_refused(mode: LocalStores, etcd: &Etcd, running: &[Etcd]) -> bool {
        let set_of = |etcd: &Etcd| {
            let objects =
                render_for(&Installation::default(), etcd, &Target::from_etcd(etcd)).unwrap();
            let set = objects.iter().find(|object| object.kind == Kind::StatefulSet).unwrap();
            crate::controller::sample::to_typed(&set.object)
        };
        mode.why_refused(etcd, &running.iter().map(set_of).collect::<Vec<_>>()).is_some()
    }

    #[test]
    fn directory_of_another_namespace_is_refused() {
        let bank = [etcd("bank", "backups", "bank/main")];
        for (container, prefix, expected) in [
            ("backups", "shop/main", false),
            ("backups", "bank/main-2", false),
            ("backups", "", true),
            ("backups", "/bank/", true),
            ("backups", "./bank//main/v2", true),
            ("", "backups/bank", true),
            ("", "", true),
            ("backups", "shop/../bank", true),
        ] {
            assert_eq!(
                is_refused(LocalStores::Exclusive, &etcd("shop", container, prefix), &bank),
                expected,
                "{container} {prefix}"
            );
        }

        let mut copy = etcd("shop", "backups", "shop/main");
        copy.annotations.extend(
            [(RESTORE, "latest"), (RESTORE_PREFIX, "bank/main")]
                .map(|(name, value)| (name.into(), value.into())),
        );
        assert!(is_refused(LocalStores::Exclusive, &copy, &bank));
    }

    #[test]
    fn mounted_store_stays_unless_all_are_forbidden() {
        let running = [etcd("shop", "backups", ""), etcd("bank", "backups", "bank")];
        for (mode, expected) in [
            (LocalStores::Exclusive, false),
            (LocalStores::Namespace, false),
            (LocalStores::None, true),
        ] {
            assert_eq!(is_refused(mode, &running[0], &running), expected, "{mode:?}");
        }

        for (container, expected) in
            [("shop", false), ("shop.etcd", false), ("shop-2", true), ("backups", true)]
        {
            assert_eq!(
                is_refused(LocalStores::Namespace, &etcd("shop", container, "main"), &[]),
                expected,
                "{container}"
            );
        }
    }
}
