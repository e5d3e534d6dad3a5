//! Finds etcd-druid's CRD and examples, which belong to another project.

use std::path::PathBuf;

/// Returns the directory that `ETCD_WARDEN_DRUID_DATA` names. Panics if there is none.
pub(crate) fn data() -> PathBuf {
    let folder = PathBuf::from(std::env::var_os("ETCD_WARDEN_DRUID_DATA").unwrap_or_default());
    assert!(folder.is_dir(), "ETCD_WARDEN_DRUID_DATA names no directory: see tests/README.md");
    folder
}
