//! The sizes in a spec: the quota, the capacity of volumes, and requests and limits.

use std::borrow::Cow;
use std::fmt;

use super::etcd_settings::setting;
use super::node::JsonNode;
use super::view::View;
use crate::base::text::phrase::{Phrase, plain};
use crate::etcd::checks::Quantity;
use crate::etcd::settings::WALS;
use crate::etcd::space::{self, capacity_for, quantity};
use crate::etcd::{DEFAULT_CAPACITY, DEFAULT_QUOTA, Field, IntOrText, Operator, Path, druid};

pub(crate) const QUOTA: &str = "spec.etcd.quota";
pub(crate) const MAX_QUOTA: &str = "spec.autoscaling.storage.maxQuota";
pub(crate) const CAPACITY: &str = "spec.storageCapacity";

/// A container's standard resources. Unlike huge pages and extended resources, they may have a
/// limit above their request.
pub(crate) const STANDARD_RESOURCES: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];
pub(crate) const HUGE_PAGES: &str = "hugepages-";

/// A field with a size that has a default.
#[derive(Clone, Copy)]
pub(crate) struct SizeField<'a> {
    field: &'a Field<IntOrText<'a>>,
    default: &'static str,
}

impl<'a> SizeField<'a> {
    /// Returns the size as it is written, or the default.
    pub(crate) fn text(self) -> Cow<'a, str> {
        self.field.get().map_or(Cow::Borrowed(self.default), IntOrText::as_text)
    }

    /// Returns the size, or `None` if the value is invalid.
    pub(crate) fn amount(self) -> Option<Quantity> {
        if self.field.is_wrong() {
            return None;
        }
        Quantity::read(&self.text()).filter(|amount| amount.is_positive())
    }
}

impl fmt::Display for SizeField<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}", self.text(), if self.field.is_set() { "" } else { " by default" })
    }
}

pub(crate) fn quota<'a>(view: &View<'a>) -> SizeField<'a> {
    let field = view.config().map_or(&Field::Absent, |config| &config.quota);
    SizeField { field, default: DEFAULT_QUOTA }
}

pub(crate) fn capacity<'a>(view: &View<'a>, operator: Operator) -> SizeField<'a> {
    let field = view.spec().map_or(&Field::Absent, |spec| &spec.storage_capacity);
    let default = match operator {
        Operator::Warden => DEFAULT_CAPACITY,
        Operator::Druid => druid::defaults::STORAGE_CAPACITY,
    };
    SizeField { field, default }
}

/// Returns the bytes that a member's WAL takes.
pub(crate) fn wal_bytes(view: &View<'_>) -> u64 {
    let files = setting(view, WALS).and_then(|files| files.parse::<u16>().ok());
    space::wal_bytes(files.map(u64::from))
}

/// Returns the capacity to advise for a quota.
pub(crate) fn advised_capacity(view: &View<'_>, quota: Quantity) -> Phrase {
    plain(quantity(capacity_for(quota.rounded_up().unwrap_or_default(), wal_bytes(view))))
}

/// Whether `storageCapacity` can't change any more: etcd-druid already runs the Etcd, and has put
/// the capacity into an immutable field of the StatefulSet.
pub(crate) fn has_fixed_capacity(view: &View<'_>, operator: Operator) -> bool {
    operator == Operator::Druid && view.is_run_by_druid()
}

/// One request or limit.
pub(crate) struct ResourceAmount<'v> {
    pub(crate) field: Path<'v>,
    pub(crate) is_limit: bool,
    pub(crate) name: &'v str,
    pub(crate) text: Cow<'v, str>,
    pub(crate) amount: Option<Quantity>,
}

/// Visits the requests and limits in `resources`, except values of the wrong type.
pub(crate) fn visit_resources(
    resources: &JsonNode<'_, '_>,
    mut visit: impl FnMut(ResourceAmount<'_>),
) {
    for kind in ["requests", "limits"] {
        for (name, JsonNode { path, value }) in resources.field(kind).entries() {
            let text = match value.as_str() {
                Some(text) => Cow::Borrowed(text),
                None if value.is_i64() => Cow::Owned(value.to_string()),
                None => continue,
            };
            let amount = Quantity::of_json(value);
            visit(ResourceAmount { field: path, is_limit: kind == "limits", name, text, amount });
        }
    }
}
