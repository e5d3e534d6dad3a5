//! The backup that a new cluster begins with.

use crate::base::text::phrase::{phrase, plain, removal, string};
use crate::etcd::annotations::{LATEST_OR_EMPTY, restored_moment};
use crate::etcd::{Field, RESTORE, RESTORE_PREFIX};
use crate::rules::finding::{Finding, Report, forbidden, invalid, required, unsupported};
use crate::rules::input::{RESTORE_FIELD, STORE, STORE_PROVIDER, Settings, View};

/// Checks that the backup is named, and in a store.
pub(super) fn restore(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(moment) = view.annotation(RESTORE) else { return };
    if let Err(how_to_write) = restored_moment(moment) {
        report.add(invalid(RESTORE_FIELD, moment).fix(plain(how_to_write)));
    }
    if moment == LATEST_OR_EMPTY && view.annotation(RESTORE_PREFIX).is_some() {
        let draft = invalid(RESTORE_FIELD, moment)
            .because(phrase!("with {}, the backup must exist", RESTORE_PREFIX));
        report.add(draft.fix(phrase!("write {}", string("latest"))));
    }

    if view.bootstrap().is_some() {
        let draft = forbidden(RESTORE_FIELD)
            .because("a cluster that joins another one gets the data of that one");
        // Removing the source is no fix: during a migration, its members would leave for good.
        report.add(draft.fix(phrase!("{}", removal("remove the annotation"))));
    } else if view.backup().is_some_and(|backup| backup.store.is_absent()) {
        report.add(
            required(STORE)
                .fix(phrase!("write where the backup is that the annotation {} asks for", RESTORE)),
        );
    } else {
        report.add(check_provider(view));
    }
}

fn check_provider(view: &View<'_>) -> Option<Finding> {
    let store = view.store()?;
    let draft = match &store.provider {
        Field::Absent => required(STORE_PROVIDER),
        Field::Set(name) if store.kind().is_some_and(|kind| !kind.is_supported()) => {
            unsupported(STORE_PROVIDER, name)
        }
        Field::Set(_) | Field::Wrong(_) => return None,
    };
    let problem = phrase!("the annotation {} needs a store of aws, azure, gcp or Local", RESTORE);
    Some(draft.because(problem).fix("write its provider"))
}

/// Checks that a new Etcd with the prefix of a backup also says which moment to restore.
pub(super) fn restore_prefix(view: &View<'_>, report: &mut Report) {
    if view.annotation(RESTORE_PREFIX).is_some() && view.annotation(RESTORE).is_none() {
        let draft = required(RESTORE_FIELD)
            .because(phrase!("with {} alone, the cluster begins empty", RESTORE_PREFIX));
        report.add(draft.fix(phrase!("write {} or a time", string("latest"))));
    }
}
