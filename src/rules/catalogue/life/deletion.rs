//! The protection from deletion, and what a deletion does.

use crate::base::text::phrase::{Phrase, bare, phrase, string};
use crate::etcd::{
    ALLOW_QUORUM_LOSS, DELETION_PROTECTION, GARDENER_CONFIRMATION, LEAVE_FINALIZER, Operator,
    Status,
};
use crate::rules::finding::{Report, WarningCollector, forbidden, warning};
use crate::rules::input::shared::{
    SharedCluster, guarded_on_deletion, is_protected, leaves_first, left_behind,
};
use crate::rules::input::{NAME, Settings, View, items};

const PROTECTION_FIELD: &str = "metadata.annotations[etcd-warden.dev/deletion-protection]";

/// Rejects the deletion of a protected Etcd.
pub(super) fn deletion_protected(
    view: &View<'_>,
    settings: &Settings,
    _: &str,
    report: &mut Report,
) {
    if view.is_terminating() || !is_protected(view, settings) {
        return;
    }

    let is_annotated = view.annotation(DELETION_PROTECTION).is_some();
    // Gardener's confirmation overrides the server's flag, but not the Etcd's own annotation.
    if !is_annotated && is_confirmed_by_gardener(view) {
        return;
    }

    let protector =
        if is_annotated { "its annotation" } else { "the server's --deletion-protection" };
    let fix = phrase!(
        "annotate the Etcd {}: {} first",
        DELETION_PROTECTION,
        string("false").at(PROTECTION_FIELD)
    );
    report.add(
        forbidden(NAME).because(phrase!("is protected from deletion by {}", protector)).fix(fix),
    );
}

/// Whether the Etcd has the annotation that Gardener writes just before deleting an object.
fn is_confirmed_by_gardener(view: &View<'_>) -> bool {
    view.annotation(GARDENER_CONFIRMATION) == Some("true")
}

/// Rejects `kubectl delete --cascade=orphan`. Its user wants the pods to keep running, but the
/// controller would stop them.
pub(super) fn orphan_delete(view: &View<'_>, settings: &Settings, _: &str, report: &mut Report) {
    let is_run_by_controller =
        settings.operator() == Operator::Warden && view.has_finalizer(LEAVE_FINALIZER);
    if view.is_orphaning
        && is_run_by_controller
        && !view.is_terminating()
        && view.replicas() != Some(0)
    {
        let draft = forbidden(NAME)
            .because("the controller stops the members, even with the propagation policy Orphan");
        report
            .add(draft.fix("keep the Etcd, or delete it without --cascade=orphan: its PVCs stay"));
    }
}

/// Announces that the controller removes the Etcd's members from the shared cluster first.
pub(super) fn leaving(view: &View<'_>, settings: &Settings, warnings: &mut WarningCollector) {
    let Some(shared) = SharedCluster::from_view(view) else { return };
    let own_members = shared.own_members;
    if own_members == 0 || !leaves_first(view, settings) {
        return;
    }

    let members = match own_members {
        1 => "its member leaves the shared cluster".into(),
        more => phrase!("its {} members leave the shared cluster one by one", more),
    };
    let if_stuck = match view.annotation(ALLOW_QUORUM_LOSS) {
        Some("true") => {
            "; one that can't is given up after a minute, and stays in the cluster's list as a \
             dead member"
        }
        _ => "",
    };
    warnings.announce(warning(NAME, phrase!("{} before the Etcd goes{}", members, if_stuck)));
}

pub(super) fn dead_members_remain(
    view: &View<'_>,
    settings: &Settings,
    warnings: &mut WarningCollector,
) {
    let Some(shared) = left_behind(view, settings) else { return };
    // `joined-delete` rejects a deletion that would cost the quorum.
    let is_rejected = guarded_on_deletion(view, settings).is_some_and(SharedCluster::loses_quorum);
    if view.is_terminating() || is_rejected {
        return;
    }

    let mut names: Vec<Phrase> = Vec::new();
    // Name the members only if the cluster's size is certain: else the status may lack some.
    if !shared.is_worst_case {
        let members = view.status().into_iter().flat_map(|status| items(&status.members));
        names.extend(members.filter_map(|(_, member)| member.name.text()).map(bare));
    }
    let (effect, them) = match names.len() {
        1 => ("a dead member remains in the shared cluster's list", "it"),
        _ => ("dead members remain in the shared cluster's list", "them"),
    };
    let fix = if names.is_empty() {
        "find them with etcdctl member list, and remove them with etcdctl member remove".into()
    } else {
        phrase!("remove {} with etcdctl member remove: {}", them, Phrase::list(names))
    };
    warnings.announce_with_advice(warning(NAME, effect).fix(fix));
}

pub(super) fn deleted_mid_join(view: &View<'_>, _: &Settings, warnings: &mut WarningCollector) {
    let has_reported = view.status().is_some_and(|status| status.member_count() > 0);
    // `replicas` can't return to 0 during a join, so 0 means that no member has ever started.
    let may_have_started = view.replicas() != Some(0);
    if view.is_joining() && may_have_started && !has_reported && !view.is_terminating() {
        let draft = warning(NAME, "deleted before the join is complete");
        let fix = "run etcdctl member list at the source, and etcdctl member remove for each \
                   learner of this Etcd";
        warnings.announce_with_advice(draft.fix(fix));
    }
}

pub(super) fn volumes_not_ready(view: &View<'_>, _: &Settings, warnings: &mut WarningCollector) {
    if view.status().is_some_and(Status::has_unready_volume) && !view.is_terminating() {
        let effect = "DataVolumesReady is False: if a PVC of this Etcd is being deleted, its data \
                      is lost with its pod";
        warnings.announce(warning(NAME, effect));
    }
}
