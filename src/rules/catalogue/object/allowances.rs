//! The warning about a volume, a service account or a `Local` store that the controller leaves out,
//! because the administrator's flags don't allow it.

use std::collections::HashSet;

use crate::base::text::phrase::{Phrase, phrase, removal};
use crate::etcd::allowances::{Allowances, LocalStores};
use crate::etcd::extras::malformed_volume;
use crate::etcd::{Operator, StoreType};
use crate::rules::finding::{Finding, warning};
use crate::rules::input::embedded::volumes;
use crate::rules::input::{NAME, NAMESPACE, STORE, Settings, View};

const WARNING_ID: &str = "not-allowed";
/// Tells `with_input_fields` that a finding depends on every field below its own. `lint` withholds
/// the finding if one of these fields has a placeholder.
const ALL_NESTED_FIELDS: &[&str] = &["./**"];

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
        // Skip a malformed volume, which the rule `volumes` reports.
        if malformed_volume(volume.value).is_none() {
            found.push(
                warning(volume.path, problem)
                    .fix(or_ask_administrator("remove the volume and its mounts"))
                    .with_input_fields(ALL_NESTED_FIELDS),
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
            .with_input_fields(&[NAME, NAMESPACE]),
    )
}

fn check_local_store(view: &View<'_>, allowances: &Allowances) -> Option<Finding> {
    let store = view.store().filter(|store| store.kind() == Some(StoreType::Local))?;
    // A manifest may name no namespace. Its store may then be allowed, unless none is at all.
    let is_namespace_unknown = view.namespace.is_empty();
    if is_namespace_unknown && allowances.local_stores != LocalStores::None {
        return None;
    }
    let container = store.container.text().unwrap_or_default();
    if allowances.local_stores.allows(container, view.namespace) {
        return None;
    }

    let problem = "spec.backup.store is a Local store outside the controller's --local-stores: no \
                   backups are taken";
    let finding = warning(STORE, problem).fix(or_ask_administrator("write an object store"));
    // The cluster would run without backups. So this warning is marked unsafe, which rejects the
    // Etcd unless the administrator has given `not-allowed` a level.
    let loses_backups = true;
    Some(finding.with_input_fields(ALL_NESTED_FIELDS).rejects_under_controller_if(loses_backups))
}

fn or_ask_administrator(fix: impl Into<Phrase>) -> Phrase {
    phrase!("{}, or ask the administrator", fix.into())
}
