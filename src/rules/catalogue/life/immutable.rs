//! The immutable fields, from which the StatefulSet or the members' identities are created once.

use crate::base::text::phrase::{Phrase, phrase, quote, removal, value};
use crate::etcd::{Field, Operator, Spec, Text};
use crate::rules::finding::{Finding, Report, forbidden};
use crate::rules::input::{Change, MEMBER_NAME_PREFIX};

const REPLACE_VOLUMES: &str = "spec.replaceVolumes";
/// Adds nothing to the fix of [`check_immutable`]: the change can only be undone.
const NO_OTHER_WAY: &str = "";

/// Checks that `spec.memberNamePrefix` doesn't change.
pub(super) fn member_name_prefix_immutable(change: &Change<'_>, report: &mut Report) {
    report.add(check_immutable(
        change,
        MEMBER_NAME_PREFIX,
        |spec| &spec.member_name_prefix,
        NO_OTHER_WAY,
    ));
}

/// Checks that `spec.storageClass` doesn't change, unless volumes may be replaced.
pub(super) fn storage_class_immutable(change: &Change<'_>, report: &mut Report) {
    let replaces = change.new.spec().is_some_and(|spec| spec.replace_volumes.is_true());
    if replaces && !change.is_run_by_druid() {
        return;
    }

    let other_way = match change.settings.operator() {
        Operator::Warden => ", or set spec.replaceVolumes to move the members to new volumes",
        Operator::Druid => NO_OTHER_WAY,
    };

    if let Some(finding) =
        check_immutable(change, "spec.storageClass", |spec| &spec.storage_class, other_way)
    {
        report.add(finding.with_input_fields(&[REPLACE_VOLUMES]));
    }
}

/// Checks that `spec.volumeClaimTemplate` doesn't change.
pub(super) fn volume_claim_template_immutable(change: &Change<'_>, report: &mut Report) {
    report.add(check_immutable(
        change,
        "spec.volumeClaimTemplate",
        |spec| &spec.volume_claim_template,
        NO_OTHER_WAY,
    ));
}

/// Finds a change of an immutable field. `other_way` is appended to the fix.
fn check_immutable(
    change: &Change<'_>,
    field: &str,
    value_of: impl for<'s, 'a> Fn(&'s Spec<'a>) -> &'s Field<Text<'a>>,
    other_way: &'static str,
) -> Option<Finding> {
    let old = value_of(change.old.spec()?);
    let new = match change.new.spec() {
        Some(spec) => value_of(spec),
        // The rule `required` reports a missing spec, unless that rule is lowered.
        None if change.rejects("required") => return None,
        None => &Field::Absent,
    };

    if new.is_wrong() || old == new {
        return None;
    }

    let problem = phrase!(
        "is immutable: it was {} when the Etcd was created and can't become {}",
        show_value(old),
        show_value(new)
    );
    let undo = match old.text() {
        Some(old) => phrase!("write {} again", value(quote(old).if_removed("the stored value"))),
        None => removal("remove the field again"),
    };
    Some(forbidden(field).because(problem).fix(phrase!("{}{}", undo, other_way)))
}

fn show_value(field: &Field<Text<'_>>) -> Phrase {
    match field {
        Field::Set(text) => quote(text),
        Field::Absent => "absent".into(),
        Field::Wrong(wrong) => wrong.found.into(),
    }
}
