//! The store of backups, and their periods.

use crate::base::text::phrase::{bare, phrase, quote, removal, string, value};
use crate::etcd::checks::Duration;
use crate::etcd::{Field, Operator, StoreType, Text};
use crate::rules::finding::{Report, WarningCollector, field_warning, invalid, required};
use crate::rules::input::{STORE, STORE_PREFIX, Settings, View};

const DELTA_PERIOD: &str = "spec.backup.deltaSnapshotPeriod";
const GARBAGE_PERIOD: &str = "spec.backup.garbageCollectionPeriod";

/// Checks that delta snapshots are taken more often than old snapshots are removed.
pub(super) fn backup_periods(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(backup) = view.backup() else { return };
    let Some(delta_text) = backup.delta_snapshot_period.text() else { return };
    let Some(garbage_text) = backup.garbage_collection_period.text() else { return };
    let Some(delta) = Duration::read(delta_text) else { return };
    let Some(garbage) = Duration::read(garbage_text) else { return };

    // A period of 0 switches garbage collection off. etcd-druid's CRD makes no exception for that.
    let is_too_short = !garbage.is_zero() && garbage <= delta;
    let is_too_short_for_druid = garbage.whole_seconds() <= delta.whole_seconds();
    let why = if is_too_short {
        "or snapshots would be deleted too early"
    } else if is_too_short_for_druid && settings.operator() == Operator::Druid {
        "in whole seconds, for etcd-druid's CRD"
    } else {
        return;
    };

    let problem = phrase!("must be longer than {} ({}), {}", DELTA_PERIOD, quote(delta_text), why);
    let fix = if garbage.is_zero() {
        let remove = removal("remove deltaSnapshotPeriod").at(DELTA_PERIOD);
        phrase!("write a longer period here, or {}", remove)
    } else {
        "write a longer period here or a shorter one there".into()
    };
    let finding = invalid(GARBAGE_PERIOD, garbage_text).because(problem).fix(fix);
    report.add(finding.depends_on(delta_text));
}

/// Checks that the store has a prefix and a container. The store's other fields are checked one by
/// one in `etcd::checks`.
pub(super) fn backup_store(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(store) = view.store() else { return };
    if store.prefix.is_absent() {
        let fix = phrase!(
            "write the path of this cluster's backups in the container, or {} for its root",
            string("")
        );
        report.add(required(STORE_PREFIX).fix(fix));
    }

    if let Some(prefix) = store.prefix.text()
        && prefix.split('/').any(|part| part == "..")
    {
        report.add(
            invalid(STORE_PREFIX, prefix)
                .because("a path in a store has no \"..\"")
                .fix("remove that part"),
        );
    }

    if store.kind().is_some_and(|kind| kind != StoreType::Local) && store.container.is_absent() {
        report.add(required("spec.backup.store.container").fix("write the bucket of the backups"));
    }
}

/// Checks that no other Etcd has its backups at the same place.
pub(super) fn backup_store_shared(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(other_etcd) = &view.backup_place_of else { return };
    let prefix = view.store().and_then(|store| store.prefix.text()).unwrap_or_default();
    let suggested_prefix = format!("{}/{}", view.namespace, view.name());
    let has_full_name = !view.namespace.is_empty() && !view.name().is_empty();
    let fix = if has_full_name && suggested_prefix != prefix.trim_matches('/') {
        let example = value(quote(&suggested_prefix).if_removed("NAMESPACE/NAME"));
        phrase!("write another prefix, such as {}", example)
    } else {
        "write another prefix".into()
    };

    let draft = invalid(STORE_PREFIX, prefix)
        .because(phrase!("the backups of {} are there already", bare(other_etcd)));
    report.add(draft.fix(fix).with_input_fields(&["spec.backup.store.**"]));
}

/// Warns if a period of 0 switches delta snapshots or garbage collection off.
pub(super) fn backup_part_off(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(backup) = view.backup() else { return };

    if is_zero_period(&backup.delta_snapshot_period) {
        let draft =
            field_warning(DELTA_PERIOD, "is 0: changes between full snapshots are not saved");
        warnings.add(draft.fix(removal("remove the field for the default")));
    }

    if is_zero_period(&backup.garbage_collection_period) {
        let draft = field_warning(GARBAGE_PERIOD, "is 0: old snapshots are never removed");
        warnings.add(draft.fix(removal("remove the field if they may be deleted")));
    }
}

fn is_zero_period(period: &Field<Text<'_>>) -> bool {
    period.text().and_then(Duration::read).is_some_and(Duration::is_zero)
}

pub(super) fn store_without_provider(view: &View<'_>, warnings: &mut WarningCollector) {
    if view.store().is_some_and(|store| store.provider.is_absent()) {
        let draft = field_warning(STORE, "has no provider: no backups are taken");
        let finding = draft.fix("write its provider, such as \"aws\", and its container");
        // Under etcd-warden's controller, an unsafe warning rejects the Etcd by default.
        warnings.add(finding.rejects_under_controller_if(true));
    }
}
