//! The warning about what this installation's controller leaves out.

use std::collections::HashSet;

use crate::base::text::phrase::{Phrase, phrase, removal};
use crate::etcd::allowances::{Allowances, LocalStores};
use crate::etcd::extras::malformed_volume;
use crate::etcd::{Operator, StoreType};
use crate::rules::finding::{Finding, warning};
use crate::rules::input::embedded::volumes;
use crate::rules::input::{NAME, NAMESPACE, STORE, Settings, View};

const WARNING_ID: &str = "not-allowed";

/// Returns a warning for each thing that an object newly asks for, and the administrator doesn't
/// allow.
pub(crate) fn not_allowed(
    new: &View<'_>,
    old: Option<&View<'_>>,
    settings: &Settings,
    allowances: &Allowances,
) -> Vec<Finding> {
    if settings.operator() != Operator::Warden {
        return Vec::new();
    }

    let mut warnings = find_disallowed(new, allowances);
    if let Some(old) = old
        && !warnings.is_empty()
    {
        let old_warnings = find_disallowed(old, allowances);
        let before: HashSet<_> = old_warnings.iter().map(Finding::warning_key).collect();
        warnings.retain(|new| !before.contains(&new.warning_key()));
    }
    warnings
}

fn find_disallowed(view: &View<'_>, allowances: &Allowances) -> Vec<Finding> {
    let mut found = Vec::from_iter(check_account(view, allowances));
    for volume in volumes(view).items() {
        let Some(problem) = allowances.refuse_volume(volume.value) else { continue };
        // The rule `volumes` reports a mistyped source.
        if malformed_volume(volume.value).is_none() {
            found.push(
                warning(volume.path, problem)
                    .fix(or_ask_administrator("remove the volume and its mounts"))
                    .reads(&["./**"]),
            );
        }
    }

    found.extend(check_local_store(view, allowances));
    found.into_iter().map(|finding| finding.with_id(WARNING_ID)).collect()
}

fn check_account(view: &View<'_>, allowances: &Allowances) -> Option<Finding> {
    let account = view.spec()?.service_account_name.text().filter(|name| !name.is_empty())?;
    let problem = allowances.refuse_account(view.namespace, view.name(), account)?;
    Some(
        warning("spec.serviceAccountName", problem)
            .fix(or_ask_administrator(removal("remove the field")))
            .reads(&[NAME, NAMESPACE]),
    )
}

fn check_local_store(view: &View<'_>, allowances: &Allowances) -> Option<Finding> {
    let store = view.store().filter(|store| store.kind() == Some(StoreType::Local))?;
    let is_decided = !view.namespace.is_empty() || allowances.local_stores == LocalStores::None;
    if !is_decided
        || allowances
            .local_stores
            .allows(store.container.text().unwrap_or_default(), view.namespace)
    {
        return None;
    }

    let problem = "spec.backup.store is a Local store outside the controller's --local-stores: no \
                   backups are taken";
    let finding = warning(STORE, problem).fix(or_ask_administrator("write an object store"));
    Some(finding.reads(&["./**"]).unsafe_if(true))
}

fn or_ask_administrator(fix: impl Into<Phrase>) -> Phrase {
    phrase!("{}, or ask the administrator", fix.into())
}
