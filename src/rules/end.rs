//! Rules about hibernation, deletion and the `leave` finalizer, for single clusters and for parts of a combined
//! cluster.

use super::change::Change;
use super::report::Report;
use super::settings::Settings;
use super::size::{is_size_frozen, replicas_changed};
use super::view::View;
use crate::etcd::Operator;
use crate::etcd::annotations::SOURCES_REMOVED;
use crate::etcd::{ALLOW_QUORUM_LOSS, DELETION_PROTECTION, Field, LEAVE_FINALIZER, Status, Text};

/// The numbers of voters in a combined cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Combined {
    /// Number of members that don't belong to this Etcd.
    pub(super) sources: usize,
    /// Number of this Etcd's own members.
    pub(super) targets: usize,
    /// Whom the other members belong to.
    others: Others,
}

/// Whose members vote next to this Etcd's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Others {
    /// Those of the source cluster that this Etcd has joined.
    Joined,
    /// The same, by a record that nothing keeps up to date, and the spec no longer names them.
    PerhapsRemoved,
    /// Those of other Etcds that have joined this Etcd's cluster.
    Joiners,
}

impl Combined {
    /// Returns the combined cluster that an Etcd is part of after its join, or after others have joined it. Whom it counts
    /// are the voters that the controller sees (`status.otherVoters`). Without a controller it is the record of the join,
    /// until the source members have left. The record counts even if the condition of a complete join is missing.
    pub(super) fn of_status(view: &View<'_>) -> Option<Self> {
        let status = view.status()?;
        let joined = status.bootstrap_with_existing_cluster.get();
        if joined.is_none() && view.is_joining() {
            return None;
        }
        let recorded = joined.and_then(|snapshot| snapshot.members.get()).map_or(&[][..], Vec::as_slice);
        let is_source = |voter: &Field<Text<'_>>| {
            let mut members = recorded.iter().filter_map(Field::get);
            members.any(|member| member.name.text() == voter.text())
        };
        let (sources, are_sources) = match status.other_voters.get() {
            Some(voters) => (voters.len(), joined.is_some() && voters.iter().all(is_source)),
            None if status.sources_left() || view.annotation(SOURCES_REMOVED) == Some("true") => (0, true),
            None => (recorded.len(), true),
        };
        let others = match (are_sources, status.other_voters.is_absent() && view.bootstrap().is_none()) {
            (true, true) => Others::PerhapsRemoved,
            (true, false) => Others::Joined,
            (false, _) => Others::Joiners,
        };
        // After a scale-in or a hibernation, members keep their votes until they have left the cluster.
        let targets = replicas(view).max(status.member_count());
        (sources > 0).then_some(Self { sources, targets, others })
    }

    /// Returns the combined cluster that an Etcd may already be part of while its join isn't complete.
    pub(super) fn joining(view: &View<'_>) -> Option<Self> {
        let bootstrap = view.bootstrap().filter(|_| view.is_joining())?;
        let targets = view.status().map_or(0, Status::member_count);
        let sources = bootstrap.members.get().map_or(0, Vec::len);
        (targets > 0).then_some(Self { sources, targets, others: Others::Joined })
    }

    fn quorum(self) -> usize {
        usize::midpoint(self.sources, self.targets) + 1
    }

    /// Whether the other members alone would be fewer than the quorum of the combined cluster.
    pub(super) fn loses_quorum(self) -> bool {
        self.targets > 0 && self.sources < self.quorum()
    }

    fn why(self) -> String {
        let others = match self.others {
            Others::Joined | Others::PerhapsRemoved => "source",
            Others::Joiners => "joined",
        };
        format!(
            "the cluster of this Etcd has {} {others} and {} own members, and the {} {others} members alone are \
             fewer than its quorum of {}",
            self.sources,
            self.targets,
            self.sources,
            self.quorum()
        )
    }

    /// Returns what to do first: `if_joined` if this Etcd has joined a source cluster.
    fn remedy(self, if_joined: &'static str) -> &'static str {
        match self.others {
            Others::Joined => if_joined,
            Others::PerhapsRemoved => {
                "If you have removed the source members, annotate the Etcd etcd-warden.dev/sources-removed: \"true\". \
                 Otherwise remove them first (etcdctl member remove)"
            }
            Others::Joiners => {
                "Let the joined members leave first: delete the Etcds that they belong to (status.otherVoters)"
            }
        }
    }
}

fn replicas(view: &View<'_>) -> usize {
    usize::try_from(view.replicas().unwrap_or(0)).unwrap_or(0)
}

fn allows_quorum_loss(view: &View<'_>) -> bool {
    view.annotation(ALLOW_QUORUM_LOSS) == Some("true")
}

/// Rejects the removal of the controller's finalizer by other users while the Etcd has members in the cluster.
pub(super) fn leave_finalizer_held(change: &Change<'_>, report: &mut Report) {
    let has_members = change.old.status().is_some_and(|status| status.member_count() > 0);
    let removed = change.old.has_finalizer(LEAVE_FINALIZER) && !change.new.has_finalizer(LEAVE_FINALIZER);
    let is_unreadable = change.new.etcd.metadata.get().is_none_or(|metadata| metadata.finalizers.is_wrong());
    let is_applicable = !is_unreadable || change.waives_object_rules();
    let by_controller = change.settings.controller_user.as_deref() == Some(change.user);
    if !has_members || !removed || !is_applicable || by_controller || allows_quorum_loss(change.new) {
        return;
    }
    let remedy = match change.settings.operator() {
        Operator::Warden => {
            "The controller removes the members, and then the finalizer; the condition Left says what it \
                    waits for"
                .into()
        }
        Operator::Druid => format!(
            "Remove the members first (etcdctl member remove), and then annotate the Etcd {ALLOW_QUORUM_LOSS}: \
             \"true\""
        ),
    };
    report.forbidden(
        "metadata.finalizers",
        format!(
            "{LEAVE_FINALIZER} can't be removed while status.members lists members: their cluster could lose its \
             quorum, or keep them as dead voters. {remedy}"
        ),
    );
}

/// Rejects the hibernation of a part of a combined cluster if the other members would lose their quorum.
pub(super) fn joined_hibernate(change: &Change<'_>, report: &mut Report) {
    let hibernates = replicas_changed(change).is_some_and(|(old, new)| old > 0 && new == 0);
    if !hibernates || is_size_frozen(change) || allows_quorum_loss(change.new) {
        return;
    }
    let Some(combined) = combined(change.old).filter(|combined| combined.loses_quorum()) else {
        return;
    };
    report.forbidden(
        "spec.replicas",
        format!(
            "can't become 0: {}. {}, or annotate the Etcd {ALLOW_QUORUM_LOSS}: \"true\" if the cluster may stop",
            combined.why(),
            combined.remedy("Add members to the source first")
        ),
    );
}

/// Rejects the deletion of a part of a combined cluster if the other members would lose their quorum.
pub(super) fn joined_delete(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(combined) = quorum_lost_by_deletion(view, settings) else { return };
    report.forbidden(
        "metadata.name",
        format!(
            "can't be deleted: {}. {}, or annotate the Etcd {ALLOW_QUORUM_LOSS}: \"true\" if the cluster may be lost",
            combined.why(),
            combined.remedy("Remove its members from the cluster first (etcdctl member remove)")
        ),
    );
}

/// Whether the Etcd is joining a source cluster, or has joined one whose members haven't left.
fn is_target(view: &View<'_>) -> bool {
    match view.status().filter(|status| status.bootstrap_with_existing_cluster.get().is_some()) {
        Some(status) => !status.sources_left(),
        None => view.is_joining(),
    }
}

/// Returns the combined cluster that an Etcd is part of, or may be part of while its join isn't complete.
pub(super) fn combined(view: &View<'_>) -> Option<Combined> {
    Combined::of_status(view).or_else(|| Combined::joining(view))
}

/// Returns the combined cluster that would lose its quorum if the Etcd were deleted. Returns `None` if an annotation
/// allows that, or if the Etcd is terminating already.
pub(super) fn quorum_lost_by_deletion(view: &View<'_>, settings: &Settings) -> Option<Combined> {
    let allowed = view.is_terminating() || allows_quorum_loss(view);
    left_behind(view, settings).filter(|combined| !allowed && combined.loses_quorum())
}

/// Returns the combined cluster whose member list would keep the Etcd's members after its deletion.
pub(super) fn left_behind(view: &View<'_>, settings: &Settings) -> Option<Combined> {
    combined(view).filter(|_| !leaves_first(view, settings))
}

/// Whether the controller removes the members from the cluster before the Etcd is deleted. The members of a source stay.
pub(super) fn leaves_first(view: &View<'_>, settings: &Settings) -> bool {
    settings.operator() == Operator::Warden && view.has_finalizer(LEAVE_FINALIZER) && is_target(view)
}

/// Whether an Etcd is protected from deletion.
pub(super) fn is_protected(view: &View<'_>, settings: &Settings) -> bool {
    // A value such as "True" may have been stored before there was a rule about it.
    view.annotation(DELETION_PROTECTION).map_or(settings.deletion_protection, |value| value != "false")
}

/// Rejects the deletion of a protected Etcd.
pub(super) fn deletion_protected(view: &View<'_>, settings: &Settings, report: &mut Report) {
    if view.is_terminating() || !is_protected(view, settings) {
        return;
    }
    let by =
        if settings.deletion_protection { "the server's --deletion-protection" } else { "its annotation" };
    report.forbidden(
        "metadata.name",
        format!(
            "is protected from deletion by {by}. Annotate the Etcd {DELETION_PROTECTION}: \"false\" first"
        ),
    );
}
