//! Hibernation, scale-in, deletion and the `leave` finalizer of an Etcd that shares its cluster.
//!
//! The other members belong to a source, or to a *joiner*: an Etcd that has joined this one.

use crate::base::text::counted;
use crate::base::text::phrase::{Phrase, bare, phrase, plain, string};
use crate::etcd::annotations::SOURCES_REMOVED;
use crate::etcd::{ALLOW_QUORUM_LOSS, LEAVE_FINALIZER, Operator, SOURCES_LEFT, druid};
use crate::rules::common::joiners::{list_joiners, removing_field};
use crate::rules::finding::{Report, forbidden};
use crate::rules::input::joins::are_sources_removed;
use crate::rules::input::replicas::{REPLICAS, is_size_frozen, replicas_changed};
use crate::rules::input::shared::{
    OtherVoters, SharedCluster, allows_quorum_loss, guarded_on_deletion,
};
use crate::rules::input::{Change, NAME, Settings, View};

const ALLOW_QUORUM_LOSS_FIELD: &str = "metadata.annotations[etcd-warden.dev/allow-quorum-loss]";
const SOURCES_REMOVED_FIELD: &str = "metadata.annotations[etcd-warden.dev/sources-removed]";

/// The users that delete the objects of a deleted namespace: with and without
/// `--use-service-account-credentials`.
const NAMESPACE_CONTROLLERS: [&str; 2] =
    ["system:serviceaccount:kube-system:namespace-controller", "system:kube-controller-manager"];

/// Rejects the removal of the controller's finalizer by other users while the Etcd has members in
/// the cluster.
pub(super) fn leave_finalizer_held(change: &Change<'_>, report: &mut Report) {
    let has_members = change.old.status().is_some_and(|status| status.member_count() > 0);
    let is_removed =
        change.old.has_finalizer(LEAVE_FINALIZER) && !change.new.has_finalizer(LEAVE_FINALIZER);
    let is_unreadable =
        change.new.etcd.metadata.get().is_none_or(|metadata| metadata.finalizers.is_wrong());
    let is_reported_by_other_rule = is_unreadable && !change.waives_object_rules();

    // Two empty names are no match: `--with-controller` leaves the controller's user empty, and a
    // manifest or an incomplete review has no user either.
    let is_by_controller =
        !change.user.is_empty() && change.settings.controller_user.as_deref() == Some(change.user);
    if !has_members
        || !is_removed
        || is_reported_by_other_rule
        || is_by_controller
        || allows_quorum_loss(change.new)
    {
        return;
    }

    let problem = phrase!(
        "{} can't be removed while status.members lists members: their cluster could lose its \
         quorum, or keep them as dead voters",
        LEAVE_FINALIZER
    );
    let fix = match change.settings.operator() {
        Operator::Warden => {
            "keep the finalizer: the controller removes it after the members, and the condition \
             Left says what it waits for"
                .into()
        }
        Operator::Druid => phrase!(
            "remove the members first (etcdctl member remove), and then {}",
            advise_allowing_loss(change.old)
        ),
    };
    report.add(
        forbidden("metadata.finalizers")
            .because(problem)
            .fix(fix)
            .with_input_fields(&[ALLOW_QUORUM_LOSS_FIELD]),
    );
}

/// Rejects the hibernation of a part of a shared cluster if the other members would lose their
/// quorum.
pub(super) fn joined_hibernate(change: &Change<'_>, report: &mut Report) {
    let hibernates = replicas_changed(change).is_some_and(|(old, new)| old > 0 && new == 0);
    if !hibernates || is_size_frozen(change) || allows_quorum_loss(change.new) {
        return;
    }
    let Some(shared) = SharedCluster::from_view(change.old).filter(|shared| shared.loses_quorum())
    else {
        return;
    };
    // `shared` is from the stored Etcd, but this update may add the annotation `sources-removed`.
    let is_alone = shared.others == OtherVoters::PerhapsRemoved && are_sources_removed(change.new);
    let are_others_hibernated = shared.running_others == 0;
    if is_alone || are_others_hibernated {
        return;
    }

    let problem = phrase!("can't become 0: {}", describe_loss(shared));
    let first = advise_first_step(
        change.old,
        shared,
        "keep it running until the source members have left the cluster".into(),
    );
    let fix = phrase!("{}, or {} if the cluster may stop", first, advise_allowing_loss(change.old));
    let finding = forbidden(REPLICAS).because(problem).fix(fix);
    report.add(finding.with_input_fields(&[ALLOW_QUORUM_LOSS_FIELD, SOURCES_REMOVED_FIELD]));
}

/// Rejects an update for which etcd-druid removes members, if other Etcds have joined the cluster.
pub(super) fn joined_scale_in(change: &Change<'_>, report: &mut Report) {
    let Some(joiners) = list_joiners(change.old.proved_joiners()) else { return };
    let Some(field) = removing_field(change) else { return };
    if is_size_frozen(change) || allows_quorum_loss(change.new) {
        return;
    }

    let problem =
        phrase!("can't remove members: {}, those of {}", druid::REMOVES_JOINED_MEMBERS, joiners);
    let fix = phrase!(
        "restore the stored value until the migration has ended, or {} if those members may be \
         lost",
        advise_allowing_loss(change.old)
    );
    report.add(
        forbidden(field).because(problem).fix(fix).with_input_fields(&[ALLOW_QUORUM_LOSS_FIELD]),
    );
}

/// Rejects the deletion of a part of a shared cluster if the other members would lose their
/// quorum.
pub(super) fn joined_delete(view: &View<'_>, settings: &Settings, user: &str, report: &mut Report) {
    // Allow the deletion of the whole namespace: Kubernetes stops at the first rejection, and would
    // never get to a joiner in the same namespace. That is safe while the controller's finalizer
    // holds the Etcd, since the members keep running for as long as their votes are needed.
    let is_held_by_controller =
        settings.operator() == Operator::Warden && view.has_finalizer(LEAVE_FINALIZER);
    let is_namespace_deleted = NAMESPACE_CONTROLLERS.contains(&user);
    if is_held_by_controller && view.replicas() > Some(0) && is_namespace_deleted {
        return;
    }

    let mut shared = guarded_on_deletion(view, settings);
    if is_namespace_deleted {
        // The other members in this namespace are deleted too, so only those outside need a quorum.
        shared = shared.and_then(|shared| shared.without_namespace(view));
    }
    let Some(shared) = shared.filter(|shared| shared.loses_quorum()) else { return };

    let lacks_controller =
        settings.operator() == Operator::Druid && view.has_finalizer(LEAVE_FINALIZER);
    let condition = if lacks_controller { " without etcd-warden's controller" } else { "" };
    let problem = phrase!("can't be deleted{}: {}", condition, describe_loss(shared));

    // No status shows that members were removed by hand, so the deletion needs the annotation even
    // then.
    let remove = phrase!(
        "remove this Etcd's members from the cluster (etcdctl member remove), and then {}",
        advise_allowing_loss(view)
    );
    let fix = match shared.others {
        OtherVoters::Joined | OtherVoters::PerhapsRemoved => {
            advise_first_step(view, shared, remove)
        }
        OtherVoters::Joiners | OtherVoters::Both => {
            phrase!(
                "{}, or {} if the cluster may be lost",
                advise_ending_join(view),
                advise_allowing_loss(view)
            )
        }
    };
    report.add(forbidden(NAME).because(problem).fix(fix));
}

fn describe_loss(shared: SharedCluster) -> Phrase {
    let others = match shared.others {
        OtherVoters::Joined | OtherVoters::PerhapsRemoved => "source",
        OtherVoters::Joiners => "joined",
        OtherVoters::Both => "other",
    };
    let remaining = match (shared.running_others, shared.stopped) {
        (1, 0) | (0, 1) => phrase!("the {} member alone is less", others),
        (_, 0) | (0, _) => phrase!("the {} members alone are fewer", others),
        (running, _) => phrase!("the running ones, {}, are fewer", running),
    };
    phrase!(
        "the cluster of this Etcd {} {} {} and {}, and {} than its quorum of {}",
        if shared.is_worst_case { "may have" } else { "has" },
        shared.running_others + shared.stopped,
        others,
        plain(counted(shared.own_members, "own member")),
        remaining,
        shared.quorum()
    )
}

/// Returns how an Etcd stops sharing its cluster with the Etcds that have joined it.
fn advise_ending_join(view: &View<'_>) -> Phrase {
    let Some(joiner) = view.proved_joiners().next() else {
        return "let the joined members leave first: delete the Etcds that they belong to \
                (status.otherVoters)"
            .into();
    };
    if joiner.is_run_by_controller {
        return phrase!(
            "end the migration first: remove bootstrapWithExistingCluster from {}, and wait until \
             its condition {} is True",
            bare(joiner),
            SOURCES_LEFT
        );
    }

    phrase!(
        "end the migration first: {} needs a spec without bootstrapWithExistingCluster and the \
         annotation {}: reconcile (before etcd-druid {}: etcdctl member remove, and the annotation \
         {}: \"true\"). Wait until this Etcd's members have left",
        bare(joiner),
        druid::OPERATION,
        plain(druid::REMOVES_SOURCE_MEMBERS.since),
        SOURCES_REMOVED
    )
}

/// Returns what to do before the Etcd can be hibernated or deleted. `if_joined` is the advice for
/// an Etcd that shares its cluster only with a source.
fn advise_first_step(view: &View<'_>, shared: SharedCluster, if_joined: Phrase) -> Phrase {
    match shared.others {
        OtherVoters::Joined => if_joined,
        OtherVoters::PerhapsRemoved => phrase!(
            "if you have removed the source members, annotate the Etcd {}: {}. Otherwise {}",
            SOURCES_REMOVED,
            string("true").at(SOURCES_REMOVED_FIELD),
            if_joined
        ),
        OtherVoters::Joiners | OtherVoters::Both => advise_ending_join(view),
    }
}

fn advise_allowing_loss(view: &View<'_>) -> Phrase {
    // Write "this Etcd" if the rest of the fix may name a joiner, so that it is clear which one.
    let this = if view.joiners.is_empty() { "the" } else { "this" };
    phrase!(
        "annotate {} Etcd {}: {}",
        this,
        ALLOW_QUORUM_LOSS,
        string("true").at(ALLOW_QUORUM_LOSS_FIELD)
    )
}
