//! The two specs of an update, and the fields in which they differ.

use serde_json::Value;

use crate::etcd::Spec;
use crate::etcd::json::fields::{Path, Walk as _, is_within};

/// An edit of a spec. Most change few fields, so values are converted only on demand.
pub(crate) struct Edit<'a> {
    /// The old spec and the new one.
    pub(super) specs: [&'a Spec<'a>; 2],
    differences: Vec<String>,
}

impl<'a> Edit<'a> {
    /// Compares two specs. Returns `None` if they are the same.
    pub(crate) fn between(old: &'a Spec<'a>, new: &'a Spec<'a>) -> Option<Self> {
        let mut differences = Vec::new();
        old.find_differences(new, &Path::Field(&Path::Root, "spec"), &mut differences);
        (!differences.is_empty()).then_some(Self { specs: [old, new], differences })
    }

    /// Whether a field may have another value.
    pub(super) fn touches(&self, field: &str) -> bool {
        self.differences.iter().any(|path| is_within(path, field) || is_within(field, path))
    }

    /// Returns the old and the new value of a field, with the CRD's defaults.
    pub(super) fn values(&self, field: &str) -> [Value; 2] {
        self.specs.map(|spec| spec.at(field))
    }

    /// Returns what `read` makes of the old and the new value of a field, if the results differ.
    pub(super) fn change<T: PartialEq>(&self, field: &str, read: impl Fn(&Value) -> T) -> Option<[T; 2]> {
        self.touches(field).then(|| self.values(field).each_ref().map(read)).filter(|[old, new]| old != new)
    }

    /// Returns the new state of a boolean field, if it changes.
    pub(super) fn switch(&self, field: &str) -> Option<bool> {
        self.change(field, |value| value == true).map(|[_, new]| new)
    }

    pub(super) fn replicas(&self) -> [u64; 2] {
        self.specs
            .map(|spec| spec.replicas.number().and_then(|number| number.try_into().ok()).unwrap_or_default())
    }
}
