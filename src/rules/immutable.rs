//! Rules about immutable fields, from which the StatefulSet or the members' identities are created once.

use super::change::Change;
use super::report::Report;
use crate::etcd::{Field, Operator, Spec, Text};
use crate::text::quoted;

/// Checks that `spec.memberNamePrefix` doesn't change.
pub(super) fn member_name_prefix_immutable(change: &Change<'_>, report: &mut Report) {
    check_immutable(change, report, "spec.memberNamePrefix", |spec| &spec.member_name_prefix, "");
}

/// Checks that `spec.storageClass` doesn't change, unless volumes may be replaced.
pub(super) fn storage_class_immutable(change: &Change<'_>, report: &mut Report) {
    let replaces = change.new.spec().is_some_and(|spec| spec.replace_volumes.is_true());
    if !replaces || change.is_run_by_druid() {
        let or = match change.settings.operator() {
            Operator::Warden => ", or set spec.replaceVolumes to move the members to new volumes",
            Operator::Druid => "",
        };
        check_immutable(change, report, "spec.storageClass", |spec| &spec.storage_class, or);
    }
}

/// Checks that `spec.volumeClaimTemplate` doesn't change.
pub(super) fn volume_claim_template_immutable(change: &Change<'_>, report: &mut Report) {
    check_immutable(change, report, "spec.volumeClaimTemplate", |spec| &spec.volume_claim_template, "");
}

/// `or` is a further way out, at the end of the message.
fn check_immutable(
    change: &Change<'_>,
    report: &mut Report,
    field: &str,
    value_of: impl for<'s, 'a> Fn(&'s Spec<'a>) -> &'s Field<Text<'a>>,
    or: &str,
) {
    let empty = Spec::default();
    let new = change.new.spec().or_else(|| (!change.rejects("required")).then_some(&empty));
    let (Some(old), Some(new)) = (change.old.spec(), new) else { return };
    let (old, new) = (value_of(old), value_of(new));
    if new.is_wrong() || old == new {
        return;
    }
    let shown = |value: &Field<Text<'_>>| match value {
        Field::Set(text) => quoted(text),
        Field::Absent => "absent".to_owned(),
        Field::Wrong(wrong) => wrong.found.to_owned(),
    };
    let remedy = match old.text() {
        Some(old) => format!("Write {} again", quoted(old)),
        None => "Remove the field again".to_owned(),
    };
    report.forbidden(
        field,
        format!(
            "is immutable: it was {} when the Etcd was created and can't become {}. {remedy}{or}",
            shown(old),
            shown(new)
        ),
    );
}
