//! Warnings about fields that have no effect: the controller ignores the field, or the field needs
//! another field.

use std::collections::BTreeSet;
use std::fmt::Display;

use serde_json::Value;

use crate::base::text::phrase::{Phrase, phrase, plain, quote, removal};
use crate::etcd::StoreType;
use crate::etcd::desired::Port;
use crate::etcd::effects::ignored_fields;
use crate::etcd::extras::{reserved_name, reserved_path};
use crate::etcd::fields::Walk;
use crate::etcd::raw::items_of;
use crate::etcd::settings::{CIPHERS, HASH_CHECK, TLS_MINIMUM};
use crate::rules::finding::{Finding, WarningCollector, field_warning, warning};
use crate::rules::input::embedded::{EmbeddedField, MOUNTS, VARIABLES, nodes, volumes};
use crate::rules::input::etcd_settings::{SETTINGS, setting};
use crate::rules::input::schedules::VERIFICATION;
use crate::rules::input::security::{ISSUED, TLS_FIELDS};
use crate::rules::input::{STORE, STORE_PROVIDER, View};

pub(super) fn field_ignored(view: &View<'_>, warnings: &mut WarningCollector) {
    let provider = view.store().and_then(|store| store.provider.text());
    for (field, why) in ignored_fields(|names| written_value(view, names), provider) {
        // Without a supported provider no backups are taken, so this warning rejects by default.
        let is_unsupported_provider = field == STORE_PROVIDER;
        let fix = if is_unsupported_provider {
            "write aws, azure, gcp or Local".into()
        } else {
            removal("remove the field")
        };
        warnings.add(
            warn_of_ignored(field, why, fix).rejects_under_controller_if(is_unsupported_provider),
        );
    }

    check_reserved(view, VARIABLES, "name", reserved_name, warnings);
    check_reserved(view, MOUNTS, "mountPath", reserved_path, warnings);
}

/// Returns the value that a sequence of JSON names leads to in the Etcd, or `null`.
fn written_value(view: &View<'_>, names: &[&str]) -> Value {
    let field = names.iter().try_fold(view.etcd as &dyn Walk, |parent, name| parent.field(name));
    field.map_or_default(Walk::json)
}

/// Warns of the variables or mounts that the controller leaves out because their field `key`, such
/// as `mountPath`, has a reserved value.
fn check_reserved(
    view: &View<'_>,
    lists: &'static [EmbeddedField],
    key: &'static str,
    why_reserved: fn(&Value) -> Option<Phrase>,
    warnings: &mut WarningCollector,
) {
    for list in nodes(lists, view) {
        // Rules reject the entries without that field.
        for entry in list.items().filter(|entry| !entry.field(key).text().is_empty()) {
            if let Some(why) = why_reserved(entry.value) {
                warnings.add(warn_of_ignored(
                    entry.path,
                    why,
                    phrase!("remove the entry, or write another {}", key),
                ));
            }
        }
    }
}

fn warn_of_ignored(field: impl Display, why: Phrase, fix: Phrase) -> Finding {
    warning(&field, phrase!("the controller ignores {}: {}", plain(&field), why)).fix(fix)
}

/// Warns of fields that have no effect because another field is missing or takes precedence.
pub(super) fn needs_field(view: &View<'_>, warnings: &mut WarningCollector) {
    check_backups(view, warnings);
    check_certificates(view, warnings);
    check_settings(view, warnings);
    check_volumes(view, warnings);
}

fn check_backups(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(backup) = view.backup() else { return };
    let dependent_fields = [
        (VERIFICATION, backup.verification_schedule.is_set()),
        ("spec.backup.fullSnapshotSchedule", backup.full_snapshot_schedule.is_set()),
        ("spec.backup.deltaSnapshotPeriod", backup.delta_snapshot_period.is_set()),
        ("spec.backup.env", !items_of(backup.env.value()).is_empty()),
        ("spec.backup.volumeMounts", !items_of(backup.volume_mounts.value()).is_empty()),
    ];

    if backup.store.is_absent()
        && let Some((field, _)) = dependent_fields.iter().find(|(_, is_set)| *is_set)
    {
        warnings.add(
            field_warning(field, "has no effect: no backups are taken")
                .fix(phrase!("write {}", STORE)),
        );
    }

    if backup.verification_schedule.is_set() && view.store_type() == Some(StoreType::Local) {
        let draft = field_warning(VERIFICATION, "has no effect: a job can't read a Local store");
        warnings.add(draft.fix("write an object store"));
    }
}

fn check_certificates(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(tls) = view.security().and_then(|security| security.tls.get()) else { return };
    for (name, is_set, port) in [
        ("issuerRef", tls.issuer_ref.is_set(), Port::Clients),
        ("extraNames", tls.extra_names.get().is_some_and(|names| !names.is_empty()), Port::Clients),
        ("peerIssuerRef", tls.peer_issuer_ref.is_set(), Port::Peers),
    ] {
        if is_set && !view.is_issued(port) {
            let problem = phrase!("has no effect: {} takes precedence", view.tls(port).field());
            warnings.add(
                field_warning(format_args!("{ISSUED}.{name}"), problem)
                    .fix(removal("remove one of the two")),
            );
        }
    }
}

fn check_settings(view: &View<'_>, warnings: &mut WarningCollector) {
    let has_no_tls = Port::ALL.into_iter().all(|port| view.tls(port).is_on == Some(false));
    if has_no_tls {
        // `ISSUED` is `spec.security.tls`, which switches TLS on for both ports.
        warn_if_set_without(view, CIPHERS, ISSUED, TLS_FIELDS, warnings);
        warn_if_set_without(view, TLS_MINIMUM, ISSUED, TLS_FIELDS, warnings);
    }

    if setting(view, HASH_CHECK).is_some_and(|enabled| enabled == "false") {
        warn_if_set_without(
            view,
            "compact-hash-check-time",
            HASH_CHECK,
            &["../compact-hash-check-enabled"],
            warnings,
        );
    }
}

/// Warns if the setting `name` is present. The caller has found that the setting or field `needed`
/// is off. `input_fields` lists the fields that decide that.
fn warn_if_set_without(
    view: &View<'_>,
    name: &'static str,
    needed: &'static str,
    input_fields: &'static [&'static str],
    warnings: &mut WarningCollector,
) {
    if setting(view, name).is_some() {
        let problem = phrase!("the setting {} has no effect alone", name);
        let draft = warning(format_args!("{SETTINGS}[{name}]"), problem);
        warnings.add(draft.fix(phrase!("set {}", needed)).with_input_fields(input_fields));
    }
}

fn check_volumes(view: &View<'_>, warnings: &mut WarningCollector) {
    let mounts = nodes(MOUNTS, view).flat_map(|list| items_of(list.value));
    let mounted: BTreeSet<&str> = mounts.filter_map(|mount| mount["name"].as_str()).collect();
    for volume in volumes(view).named_items() {
        let name = volume.field("name").text();
        if !mounted.contains(name) {
            let draft =
                warning(volume.path, phrase!("no container mounts the volume {}", quote(name)));
            let finding = draft.fix("add it to spec.etcd.volumeMounts or spec.backup.volumeMounts");
            warnings.add(finding.with_input_fields(&["spec.*.volumeMounts[*].name", "./name"]));
        }
    }
}
