//! Checks names of objects, of keys in Secrets, and of the Etcd's own members.

use std::fmt::Display;

use crate::base::text::counted;
use crate::base::text::phrase::{InputFinding, bare, phrase, plain, quote, value};
use crate::etcd::{Field, MemberNames, Text, is_rfc1123_subdomain};
use crate::rules::finding::{Finding, Report, invalid, required};
use crate::rules::input::replicas::REPLICAS;
use crate::rules::input::{MEMBER_NAME_PREFIX, NAME, View};

/// Finds a name that no object can have.
pub(crate) fn check_object_name(field: impl Display, name: &str) -> Option<Finding> {
    if is_rfc1123_subdomain(name) {
        return None;
    }
    let draft = invalid(field, name).because("no object can have this name");
    Some(draft.fix("write a-z, 0-9, - and ., beginning and ending with a letter or a digit"))
}

/// Returns the names of the Etcd's members. An invalid prefix gives `None` if the rule
/// `member-name-prefix` rejects it. If that rule only warns or is off, the prefix counts as
/// written.
pub(crate) fn own_member_names<'a>(view: &View<'a>, report: &Report) -> Option<MemberNames<'a>> {
    let names = view.member_names();
    if names.is_some() || report.rejects("member-name-prefix") {
        return names;
    }
    view.written_member_names()
}

/// Finds an entry of advertised URLs whose member name is missing, isn't of the form that the
/// Etcd's members have, or has an ordinal beyond `spec.replicas`.
pub(crate) fn check_member_name(
    view: &View<'_>,
    field: impl Display,
    name: &Field<Text<'_>>,
    report: &Report,
) -> Option<Finding> {
    let own = own_member_names(view, report);
    if name.is_absent() {
        let fix = match own {
            Some(own) if !view.has_external_members() => phrase!(
                "write which member the URLs belong to, such as {}",
                value(quote(&format!("{own}-0")))
            ),
            _ => "write which member the URLs belong to".into(),
        };
        return Some(required(field).fix(fix).with_input_fields(&[NAME]));
    }

    let own = own?;
    let name = name.text()?;
    let replicas = view.replicas().unwrap_or(0);
    // Externally managed members are named after their addresses, so advice about ordinals would
    // mislead.
    let adapt_to_external = |why: InputFinding| {
        if view.has_external_members() {
            return InputFinding::new(
                "can't name an externally managed member",
                "remove the entry",
            );
        }
        why
    };

    let Some(ordinal) = own.ordinal(name) else {
        let why = explain_unknown_member(own, replicas);
        let finding = invalid(field, name).explain(adapt_to_external(why));
        return Some(
            finding.depends_on(own).related_to(MEMBER_NAME_PREFIX).with_input_fields(&[NAME]),
        );
    };
    // A hibernated Etcd has 0 replicas, and keeps the entries of its members.
    if replicas <= 0 || ordinal < replicas.unsigned_abs() {
        return None;
    }

    let problem = phrase!(
        "is beyond the last member: with {} that is {}-{}",
        plain(counted(replicas, "replica")),
        bare(own),
        replicas - 1
    );
    let why = InputFinding::new(problem, "remove the entry, or raise spec.replicas");
    let finding = invalid(field, name).explain(adapt_to_external(why));
    Some(finding.depends_on(replicas).related_to(REPLICAS).with_input_fields(&[NAME]))
}

fn explain_unknown_member(own: MemberNames<'_>, replicas: i64) -> InputFinding {
    let member = |ordinal: i64| phrase!("{}-{}", bare(own), ordinal);
    let members = match replicas {
        ..=0 => phrase!("they will be called {} and so on", member(0)),
        1 => phrase!("its only member is {}", member(0)),
        2 => phrase!("they are called {} and {}", member(0), member(1)),
        _ => phrase!("they are called {} to {}", member(0), member(replicas - 1)),
    };
    let names = if replicas == 1 { "that name" } else { "one of these names" };
    InputFinding::new(
        phrase!("is no member of this Etcd: {}", members),
        phrase!("write {}, or remove the entry", names),
    )
}
