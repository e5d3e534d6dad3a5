//! The names of source members: RFC 1123 labels that no other member has.

use crate::base::text::phrase::{bare, phrase};
use crate::etcd::{Operator, is_rfc1123_label};
use crate::rules::common::url_syntax::explain_template;
use crate::rules::finding::{Report, duplicate, fingerprint, invalid, required};
use crate::rules::input::hash::HashMap;
use crate::rules::input::{BOOTSTRAP, MEMBER_NAME_PREFIX, Settings, View};

/// The fix for a stored name. After the join, `bootstrap-member-renamed` rejects another name.
const KEEP_NAME_FIX: &str = "leave it until that member leaves the cluster";

fn name_field(member: usize) -> String {
    format!("{BOOTSTRAP}.members[{member}].name")
}

/// Returns the index and the name of each source member that has a name.
fn source_names<'v>(view: &'v View<'_>) -> impl Iterator<Item = (usize, &'v str)> {
    view.members.iter().filter_map(|(index, member)| Some((*index, member.name.text()?)))
}

/// Checks that the name of each source member is an RFC 1123 label.
pub(super) fn bootstrap_member_name(view: &View<'_>, settings: &Settings, report: &mut Report) {
    for (index, member) in view.members.iter().filter(|(_, member)| member.name.is_absent()) {
        let fix = "write the name that etcd knows the member by (etcdctl member list)";
        report.add(required(name_field(*index)).fix(fix).depends_on(fingerprint(member)));
    }

    for (index, name) in source_names(view).filter(|(_, name)| !is_rfc1123_label(name)) {
        if let Some(mistake) = explain_template(name) {
            report.add(invalid(name_field(index), name).explain(mistake).if_kept(KEEP_NAME_FIX));
            continue;
        }

        let problem = "a member's name here is an RFC 1123 label: 1 to 63 characters of a-z, 0-9 \
                       and -, beginning and ending with a letter or a digit";
        let fix = if settings.operator() == Operator::Druid {
            "use the name that `etcdctl member list` shows. If that name breaks this rule, first \
             restart the member with another --name"
        } else {
            "use the name that `etcdctl member list` shows. If that name breaks this rule, write \
             any label: the controller recognises the member by its peer URLs"
        };
        report
            .add(invalid(name_field(index), name).because(problem).fix(fix).if_kept(KEEP_NAME_FIX));
    }
}

/// Checks that no source member is called `default`.
pub(super) fn bootstrap_member_name_default(
    view: &View<'_>,
    settings: &Settings,
    report: &mut Report,
) {
    for (index, name) in source_names(view).filter(|(_, name)| *name == "default") {
        let problem = "is etcd's name for a member that was started without one, so several \
                       members can have it";
        let fix = if settings.operator() == Operator::Druid {
            "restart the source member with its own --name, and write that"
        } else {
            "write any other label: the controller recognises the member by its peer URLs"
        };
        report
            .add(invalid(name_field(index), name).because(problem).fix(fix).if_kept(KEEP_NAME_FIX));
    }
}

/// Checks that no two source members have the same name.
pub(super) fn bootstrap_member_name_unique(
    view: &View<'_>,
    settings: &Settings,
    report: &mut Report,
) {
    let mut seen = HashMap::default();
    for (index, name) in source_names(view).filter(|(_, name)| !name.is_empty()) {
        let first = *seen.entry(name).or_insert(index);
        if first != index {
            let problem = phrase!("members[{}] already has this name", first);
            let fix = if settings.operator() == Operator::Druid {
                "write the name that each member has (etcdctl member list). If two members have \
                 the same, first restart one of them with another --name"
            } else {
                "write the name that each member has (etcdctl member list)"
            };
            report.add(
                duplicate(name_field(index), name).because(problem).fix(fix).if_kept(KEEP_NAME_FIX),
            );
        }
    }
}

/// Checks that no source member has a name that a member of this Etcd may get.
pub(super) fn bootstrap_member_name_collision(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(own) = view.member_names() else { return };
    for (index, name) in source_names(view).filter(|(_, name)| own.ordinal(name).is_some()) {
        let problem = phrase!(
            "is a name that this Etcd gives to its own members ({}-0, {}-1, …)",
            bare(own),
            bare(own)
        );
        let fix = "create the Etcd with another name, or with another spec.memberNamePrefix";
        report.add(
            invalid(name_field(index), name)
                .because(problem)
                .fix(fix)
                .depends_on(own)
                .related_to(MEMBER_NAME_PREFIX),
        );
    }
}
