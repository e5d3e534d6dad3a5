//! The warning about what this installation's controller leaves out.

use std::collections::HashSet;

use super::super::embedded::volumes;
use super::super::report::Warning;
use super::super::settings::Settings;
use super::super::view::View;
use super::STORE;
use crate::etcd::allowances::{Allowances, LocalStores};
use crate::etcd::extras::malformed_volume;
use crate::etcd::{Operator, StoreType};

const ID: &str = "not-allowed";

/// Returns a warning for each thing that an object newly asks for, and the administrator doesn't allow.
pub(crate) fn not_allowed(
    new: &View<'_>,
    old: Option<&View<'_>>,
    settings: &Settings,
    allowances: &Allowances,
) -> Vec<Warning> {
    let mut warnings =
        if settings.operator() == Operator::Warden { refusals(new, allowances) } else { Vec::new() };
    if let Some(old) = old.filter(|_| !warnings.is_empty()) {
        let before: HashSet<String> =
            refusals(old, allowances).into_iter().map(|warning| warning.text).collect();
        warnings.retain(|warning| !before.contains(&warning.text));
    }
    warnings
}

fn refusals(view: &View<'_>, allowances: &Allowances) -> Vec<Warning> {
    let account =
        view.spec().and_then(|spec| spec.service_account_name.text()).filter(|name| !name.is_empty());
    let account = account.and_then(|account| allowances.refuse_account(view.namespace, view.name(), account));
    let mut warnings = Vec::from_iter(account.map(|why| Warning::new(ID, why).at("spec.serviceAccountName")));
    // The rule `volumes` reports a mistyped source.
    for volume in volumes(view).items() {
        let why = allowances.refuse_volume(volume.value).filter(|_| malformed_volume(volume.value).is_none());
        warnings.extend(why.map(|why| Warning::new(ID, why).at(volume.path)));
    }
    let local = view.store().filter(|store| store.kind() == Some(StoreType::Local));
    let is_decided = !view.namespace.is_empty() || allowances.local_stores == LocalStores::None;
    if is_decided
        && local.is_some_and(|store| {
            !allowances.local_stores.allows(store.container.text().unwrap_or_default(), view.namespace)
        })
    {
        let why = "spec.backup.store: no backups are taken, since the controller's --local-stores doesn't allow this Local store";
        warnings.push(Warning::new(ID, why).at(STORE));
    }
    warnings
}
