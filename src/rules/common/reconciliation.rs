//! Says when etcd-druid applies an update.

use crate::base::text::phrase::phrase;
use crate::etcd::druid;
use crate::rules::finding::{WarningCollector, warning};
use crate::rules::input::{Change, View};

pub(crate) fn is_reconcile_requested(view: &View<'_>) -> bool {
    let operations = [druid::OPERATION, druid::GARDENER_OPERATION];
    operations.iter().any(|key| view.annotation(key) == Some("reconcile"))
}

pub(crate) fn is_suspended(view: &View<'_>) -> bool {
    view.annotation(druid::SUSPEND).is_some()
}

/// Adds to the announcement of an effect that etcd-druid doesn't begin by itself.
pub(crate) fn announce_wait_for_druid(
    change: &Change<'_>,
    field: &str,
    warnings: &mut WarningCollector,
) {
    if !change.is_run_by_druid() {
        return;
    }

    if is_suspended(change.new) {
        let fix = phrase!("remove the annotation {} when it is time", druid::SUSPEND);
        warnings.announce_with_advice(warning(field, druid::WAITS_WHILE_SUSPENDED).fix(fix));
    } else if !is_reconcile_requested(change.new) {
        let fix = phrase!("annotate the Etcd {}: reconcile", druid::OPERATION);
        warnings.announce_with_advice(warning(field, druid::WAITS_FOR_ANNOTATION).fix(fix));
    }
}
