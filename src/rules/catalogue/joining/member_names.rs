//! The names of source members: RFC 1123 labels that no other member has.

use crate::base::text::phrase::{bare, phrase, quote, removal};
use crate::etcd::desired::Port;
use crate::etcd::source_names::takes_pod_name;
use crate::etcd::{Operator, is_rfc1123_label};
use crate::rules::common::names::own_member_names;
use crate::rules::common::url_syntax::explain_template;
use crate::rules::finding::{
    Report, WarningCollector, duplicate, fingerprint, forbidden, invalid, required, warning,
};
use crate::rules::input::hash::map_with_capacity;
use crate::rules::input::replicas::REPLICAS;
use crate::rules::input::{
    ADDITIONAL_URLS, ADVERTISED, BOOTSTRAP, MEMBER_NAME_PREFIX, NAME, Settings, View, items,
};

/// The fix for a wrong name that is already stored, which `if_kept` sets. The usual fix would fail:
/// after the join, `bootstrap-member-renamed` rejects another name.
const KEEP_NAME_FIX: &str = "leave it until that member leaves the cluster";

/// Returns the fix for a source member whose name collides with those of the Etcd's own members.
/// `memberNamePrefix` renames members but not pods, so it doesn't help if the pods collide too.
fn other_name_fix(view: &View<'_>) -> &'static str {
    let namespace = Some(view.namespace).filter(|namespace| !namespace.is_empty());
    if view.peer_urls.iter().any(|url| takes_pod_name(url.text, view.name(), namespace)) {
        "create the Etcd with another name"
    } else {
        "create the Etcd with another name, or with another spec.memberNamePrefix"
    }
}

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
        if let Some(why) = explain_template(name) {
            report.add(invalid(name_field(index), name).explain(why).if_kept(KEEP_NAME_FIX));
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

/// Warns of the only source member that is called `default`. A second one is a duplicate, which
/// another rule rejects.
pub(super) fn bootstrap_member_name_default(view: &View<'_>, warnings: &mut WarningCollector) {
    let mut named = source_names(view).filter(|(_, name)| *name == "default");
    let (Some((index, _)), None) = (named.next(), named.next()) else { return };

    let problem = "\"default\" is etcd's name for every member that was started without one";
    let fix = match warnings.operator {
        Operator::Druid => {
            "if a second member has it (etcdctl member list), restart that one with its own --name"
        }
        Operator::Warden => {
            "list every member (etcdctl member list), and write another label for each further one"
        }
    };
    warnings.add(warning(name_field(index), problem).fix(fix));
}

/// Checks that no two source members have the same name.
pub(super) fn bootstrap_member_name_unique(
    view: &View<'_>,
    settings: &Settings,
    report: &mut Report,
) {
    let mut seen = map_with_capacity(view.members.len());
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
    let Some(own) = own_member_names(view, report) else { return };
    for (index, name) in source_names(view).filter(|(_, name)| own.ordinal(name).is_some()) {
        let problem = if view.has_external_members() {
            "begins like the names of this Etcd's own members".into()
        } else {
            phrase!(
                "is a name that this Etcd gives to its own members ({}-0, {}-1, …)",
                bare(own),
                bare(own)
            )
        };
        report.add(
            invalid(name_field(index), name)
                .because(problem)
                .fix(other_name_fix(view))
                .depends_on(own)
                .related_to(MEMBER_NAME_PREFIX),
        );
    }
}

/// Checks the members' names that only etcd-druid's CRD rejects.
pub(super) fn druid_member_name(view: &View<'_>, settings: &Settings, report: &mut Report) {
    if settings.operator() != Operator::Druid {
        return;
    }
    check_name_stems(view, report);
    check_advertised_at_zero(view, report);
}

/// Rejects a source member whose name begins like those of the Etcd's own members, such as
/// `main-old` next to `main-0`.
fn check_name_stems(view: &View<'_>, report: &mut Report) {
    let Some(own) = own_member_names(view, report) else { return };
    let stem = format!("{own}-");
    for (index, name) in source_names(view).filter(|(_, name)| name.starts_with(&stem)) {
        let is_left_to_other_rule = (!is_rfc1123_label(name)
            && report.rejects("bootstrap-member-name"))
            || (own.ordinal(name).is_some() && report.rejects("bootstrap-member-name-collision"));
        if is_left_to_other_rule {
            continue;
        }

        let problem =
            phrase!("etcd-druid's CRD rejects a source member that begins with {}", quote(&stem));
        let finding = invalid(name_field(index), name).because(problem).fix(other_name_fix(view));
        let finding = finding.if_kept(KEEP_NAME_FIX).depends_on(own);
        report.add(
            finding.related_to(MEMBER_NAME_PREFIX).with_input_fields(&[NAME, MEMBER_NAME_PREFIX]),
        );
    }
}

/// Rejects additional URLs for any member at 0 replicas. etcd-druid's CRD demands that each named
/// member's ordinal is below `replicas`, even if the Etcd is hibernated.
fn check_advertised_at_zero(view: &View<'_>, report: &mut Report) {
    let Some(config) = view.config() else { return };
    if view.replicas() != Some(0) {
        return;
    }

    let has_entries = items(&config.additional_advertise_peer_urls).next().is_some();
    let blocks = Port::ALL.into_iter().filter_map(|port| view.additional_block(port));
    let has_members = blocks.flat_map(|block| items(&block.members)).next().is_some();
    for (field, names_members) in [(ADVERTISED, has_entries), (ADDITIONAL_URLS, has_members)] {
        if names_members {
            let problem = "etcd-druid's CRD rejects the name of any member here at 0 replicas";
            let fix = phrase!("keep spec.replicas above 0, or {}", removal("remove the field"));
            let finding = forbidden(field).because(problem).fix(fix);
            report.add(finding.related_to(REPLICAS).with_input_fields(&[REPLICAS]));
        }
    }
}
