//! Warnings about the quota.

use crate::base::text::phrase::{bare, phrase, value};
use crate::etcd::checks::Quantity;
use crate::rules::finding::{WarningCollector, field_warning, warning};
use crate::rules::input::View;
use crate::rules::input::sizes::{
    CAPACITY, MAX_QUOTA, QUOTA, advised_capacity, capacity, has_fixed_capacity, quota, wal_bytes,
};

/// The largest quota that etcd's documentation advises.
const ADVISED_QUOTA_MAX: Quantity = Quantity::gibibytes(8);

pub(super) fn large_quota(view: &View<'_>, warnings: &mut WarningCollector) {
    let quota = quota(view);
    let max_quota =
        view.spec().and_then(|spec| spec.autoscaling.get()?.storage.get()?.max_quota.get());
    let (field, shown) = if quota.amount() > Some(ADVISED_QUOTA_MAX) {
        (QUOTA, bare(quota))
    } else if let Some(max_quota) = max_quota
        && Quantity::read(&max_quota.as_text()) > Some(ADVISED_QUOTA_MAX)
    {
        (MAX_QUOTA, bare(max_quota.as_text()))
    } else {
        return;
    };
    let draft = field_warning(field, "etcd's own advice is 8Gi at most").showing(shown);
    warnings.add(draft.fix(phrase!("write {}, unless the database is larger", value("8Gi"))));
}

/// Warns if a volume has no room for the WAL next to a database that has reached its quota.
pub(super) fn quota_above_storage(view: &View<'_>, warnings: &mut WarningCollector) {
    let quota = quota(view);
    let capacity = capacity(view, warnings.operator);
    let Some(quota_amount) = quota.amount() else { return };
    let Some(capacity_amount) = capacity.amount() else { return };

    let wal_mebibytes = wal_bytes(view) >> 20;
    let capacity_bytes = capacity_amount.rounded_up().unwrap_or(u64::MAX);
    let room_mebibytes =
        capacity_bytes.saturating_sub(quota_amount.rounded_up().unwrap_or_default()) >> 20;

    let fix = if has_fixed_capacity(view, warnings.operator) {
        "lower the quota if the database is smaller, or expand the PVCs themselves".into()
    } else {
        phrase!(
            "raise the capacity to {}, or lower the quota if the database is smaller",
            advised_capacity(view, quota_amount)
        )
    };
    let finding = if quota_amount >= capacity_amount {
        let problem = phrase!(
            "{} ({}) isn't below {} ({}): the disk is full first",
            QUOTA,
            bare(quota),
            CAPACITY,
            bare(capacity)
        );
        warning(QUOTA, problem).fix(fix)
    } else if room_mebibytes < wal_mebibytes {
        let problem = phrase!(
            "{} ({}) leaves {}Mi of {} ({}), and the WAL takes {}Mi: the disk is full first",
            QUOTA,
            bare(quota),
            room_mebibytes,
            CAPACITY,
            bare(capacity),
            wal_mebibytes
        );
        warning(QUOTA, problem).fix(fix)
    } else {
        return;
    };
    warnings.add(finding.with_input_fields(&["spec.etcd.settings[max-wals]"]));
}
