//! A member's volume, as a directory on its node, for tests that restore or damage it. A running
//! pod keeps the directory with which it was started, even if that is moved.

use serde_json::json;

use super::{Bed, Etcd, Namespace};

/// The directory of one volume.
pub struct Volume<'a> {
    bed: &'a Bed,
    path: String,
}

impl<'a> Volume<'a> {
    /// Returns the volume of one of an Etcd's members.
    #[track_caller]
    pub fn for_member(etcd: &Etcd<'a>, ordinal: u32) -> Self {
        let claim = etcd.claim(ordinal);
        let name =
            etcd.shop.kubectl(&["get", "pvc", &claim, "--output=jsonpath={.spec.volumeName}"]).ok();
        let bed = etcd.shop.bed;
        let path =
            bed.kubectl(&["get", "pv", &name, "--output=jsonpath={.spec.hostPath.path}"]).ok();
        assert!(path.starts_with("/tmp/hostpath_pv/"), "{claim} is at {path:?}");
        Self { bed, path }
    }

    #[track_caller]
    fn run(&self, script: &str, argument: &str) -> String {
        self.bed.exec(&["bash", "-euc", script, "bash", &self.path, argument]).ok()
    }

    /// Changes the value `count=1000` to `count=9000` in the database.
    #[track_caller]
    pub fn falsify_count(&self) {
        self.run(
            r#"LC_ALL=C sed -i "$2" "$1/new.etcd/member/snap/db""#,
            "s/count=1000/count=9000/g",
        );
    }

    /// Creates a PVC on a file system of its own, with so many mebibytes.
    #[track_caller]
    pub fn with_size(shop: &Namespace<'a>, claim: &str, size: u32) -> Self {
        let volume =
            Self { bed: shop.bed, path: format!("/tmp/hostpath_pv/{}-{claim}", shop.name) };
        volume.run(r#"mkdir "$1" && mount -t tmpfs -o "size=$2m" volume "$1""#, &size.to_string());
        volume.bind(shop, claim);
        volume
    }

    /// Creates a PVC for it.
    #[track_caller]
    pub fn bind(&self, shop: &Namespace<'_>, claim: &str) {
        self.provide(&shop.name, claim);
        let spec = json!({
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
            "volumeName": format!("{}-{claim}", shop.name),
        });
        shop.apply(
            &json!({
                "apiVersion": "v1",
                "kind": "PersistentVolumeClaim",
                "metadata": {"name": claim},
                "spec": spec
            })
            .to_string(),
        );
    }

    /// Changes the options of its own file system. A process that is exiting may still hold a file.
    #[track_caller]
    pub fn remount(&self, options: &str) {
        self.run(
            r#"for _ in {1..50}; do mount -o "remount,$2" "$1" && exit; sleep 0.2; done; exit 1"#,
            options,
        );
    }

    /// Uses all free space of its own file system.
    #[track_caller]
    pub fn fill(&self) {
        self.run(r#"mountpoint -q "$1" && ! cat /dev/zero >"$1/filler""#, "");
    }

    /// Exchanges the contents of two volumes.
    #[track_caller]
    pub fn swap(&self, other: &Self) {
        self.run(r#"mv "$1" "$1.swapped" && mv "$2" "$1" && mv "$1.swapped" "$2""#, &other.path);
    }

    /// Moves the content away, for [`Self::put_back`].
    #[track_caller]
    pub fn empty(&self) {
        self.run(r#"mv "$1" "$1.aside" && mkdir -m 0750 "$1""#, "");
    }

    /// Copies the current content, for [`Self::put_back`]. etcd's log is mostly zeros, which take
    /// no memory in a sparse copy.
    #[track_caller]
    pub fn copy(&self) {
        self.run(r#"cp -a --sparse=always "$1" "$1.aside""#, "");
    }

    /// Replaces the current content by the one that was moved away or copied.
    #[track_caller]
    pub fn put_back(&self) {
        // A pod may still use the current directory, so this moves it instead of deleting it.
        self.run(r#"rm -rf "$1.before" && mv "$1" "$1.before" && mv "$1.aside" "$1""#, "");
    }

    /// Replaces the content by a copy of another volume's, as a clone has it.
    #[track_caller]
    pub fn clone_from_volume(&self, original: &Self) {
        // The WAL is copied again last, so that it isn't older than the database.
        let script = r#"find "$1" -mindepth 1 -delete
            for part in . new.etcd/member/wal; do cp -a --sparse=always "$2/$part/." "$1/$part"; done"#;
        self.run(script, &original.path);
    }

    /// Takes a snapshot, which outlives the volume.
    #[track_caller]
    pub fn snapshot(&self) -> Self {
        let snapshot = Self { bed: self.bed, path: format!("{}.snapshot", self.path) };
        snapshot.run(r#"mkdir -p "$1""#, "");
        snapshot.clone_from_volume(self);
        snapshot
    }

    /// Makes a snapshot's database list a member as a learner, as it does for the few seconds
    /// before the promotion.
    #[track_caller]
    pub fn list_as_learner(&self, member: &str) {
        // Both texts have the same length.
        let edit =
            format!(r#"s|"{member}","clientURLs":\["http://|"{member}","isLearner":true,"":["|g"#);
        self.run(r#"LC_ALL=C sed -i "$2" "$1/new.etcd/member/snap/db""#, &edit);
    }

    /// Offers it as a `PersistentVolume` to a PVC that may not exist yet. Its name is
    /// `NAMESPACE-CLAIM`.
    #[track_caller]
    pub fn provide(&self, namespace: &str, claim: &str) {
        let name = format!("{namespace}-{claim}");
        let spec = json!({
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "1Gi"},
            "storageClassName": "standard",
            "hostPath": {"path": self.path}, "claimRef": {"namespace": namespace, "name": claim},
        });
        self.bed.apply(
            &json!({
                "apiVersion": "v1",
                "kind": "PersistentVolume",
                "metadata": {"name": name},
                "spec": spec
            })
            .to_string(),
        );
    }

    /// Changes owner and group of all files in the volume.
    #[track_caller]
    pub fn give_to(&self, owner: &str) {
        self.run(r#"chown -R "$2" "$1""#, owner);
    }

    /// Returns the names of the files in it.
    #[track_caller]
    pub fn holds(&self) -> Vec<String> {
        self.run(r#"ls -A "$1""#, "").lines().map(str::to_owned).collect()
    }
}
