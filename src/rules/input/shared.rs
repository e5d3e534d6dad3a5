//! The shared cluster that an Etcd is part of, and how a deletion affects that cluster.
//!
//! An Etcd shares its cluster if it has joined a source, or if other Etcds, its *joiners*, have
//! joined it. The *record* of a join is `status.bootstrapWithExistingCluster`, which lists the
//! source's members.

use super::joins::{are_sources_removed, source_peers};
use super::replicas::known_size;
use super::settings::Settings;
use super::view::{View, items};
use crate::etcd::{
    ALLOW_QUORUM_LOSS, DELETION_PROTECTION, Field, LEAVE_FINALIZER, Operator, Snapshot, Status,
    Text,
};

/// The numbers of voters in a shared cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SharedCluster {
    /// Number of other members that aren't known to be stopped: a source's, and also the joiners'.
    pub(crate) running_others: usize,
    /// Number of other members whose Etcds are hibernated. They still count in the quorum.
    pub(crate) stopped: usize,
    /// Number of this Etcd's own members.
    pub(crate) own_members: usize,
    /// Whom the other members belong to.
    pub(crate) others: OtherVoters,
    /// Whether the real numbers are uncertain, and these are the worst case for the quorum.
    pub(crate) is_worst_case: bool,
}

/// Whose members vote next to this Etcd's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OtherVoters {
    /// The members of the source cluster that this Etcd has joined.
    Joined,
    /// Source members that no controller reports. Only the record of the join lists these members,
    /// and nothing updates that record, so the annotation `sources-removed` overrides it.
    PerhapsRemoved,
    /// The members of other Etcds that have joined this Etcd's cluster.
    Joiners,
    /// Both the members of a source and those of Etcds that have joined.
    Both,
}

impl SharedCluster {
    /// Returns the shared cluster that an Etcd is part of, or may be part of while its join isn't
    /// complete.
    pub(crate) fn from_view(view: &View<'_>) -> Option<Self> {
        let own_join = Self::from_status(view).or_else(|| Self::while_joining(view));
        let mut shared = if view.proved_joiners().next().is_some() {
            Self::with_joiners(own_join, view)
        } else {
            own_join?
        };

        // The source's members whose Etcd is hibernated move from `running_others` to `stopped`.
        let hibernated = if own_join.is_some() { view.hibernated_sources } else { 0 };
        shared.stopped += hibernated.min(shared.running_others);
        shared.running_others = shared.running_others.saturating_sub(hibernated);
        Some(shared)
    }

    fn with_joiners(own_join: Option<Self>, view: &View<'_>) -> Self {
        let mut shared = match own_join {
            Some(own_join) => Self { others: OtherVoters::Both, ..own_join },
            None => Self::new(view, 0, OtherVoters::Joiners),
        };

        let own_sources = if own_join.is_some() { source_peers(view) } else { Vec::new() };
        for joiner in view.proved_joiners() {
            // After a migration there and back, a joiner may also be this Etcd's source. Its
            // members must not count twice.
            let etcd = Some((joiner.namespace.as_str(), joiner.name.as_str()));
            let already_counted = own_sources.iter().filter(|peer| peer.etcd() == etcd).count();
            let voters = joiner.voters.saturating_sub(already_counted);
            if joiner.is_hibernated {
                shared.stopped += voters;
            } else {
                shared.running_others += voters;
            }

            // If the joiner lists fewer source members than this Etcd has, the others have left the
            // cluster, or were added after the join. Which of the two isn't known.
            shared.is_worst_case |= joiner.named_members < shared.own_members;
        }
        shared
    }

    fn new(view: &View<'_>, running_others: usize, others: OtherVoters) -> Self {
        // After a scale-in or a hibernation, members keep their votes until they have left the
        // cluster.
        let replicas = usize::try_from(view.replicas().unwrap_or(0)).unwrap_or(0);
        let listed = replicas.max(view.status().map_or(0, Status::member_count));

        // Until etcd-druid has applied the spec, both of those numbers may be too low.
        let earlier_size = if view.awaits_druid() { known_size(view).members } else { 0 };
        let own_members = listed.max(usize::try_from(earlier_size).unwrap_or(0));
        Self {
            running_others,
            stopped: 0,
            own_members,
            others,
            is_worst_case: own_members > listed,
        }
    }

    /// Returns the shared cluster of an Etcd that has joined a source, or that other Etcds have
    /// joined. The other members are the voters that the controller sees (`status.otherVoters`).
    /// Without a controller, the record of the join counts until the source members have left, even
    /// if the condition of a complete join is missing.
    fn from_status(view: &View<'_>) -> Option<Self> {
        let status = view.status()?;
        let record = status.bootstrap_with_existing_cluster.get();
        // `while_joining` covers this case.
        if record.is_none() && view.is_joining() {
            return None;
        }

        let have_left = status.sources_left() || are_sources_removed(view);
        let running_others = match status.other_voters.get() {
            Some(voters) => voters.len(),
            None if have_left => 0,
            None => record.and_then(|record| record.members.get()).map_or(0, Vec::len),
        };

        let rests_on_record_alone =
            status.other_voters.is_absent() && Self::while_joining(view).is_none();
        let others = match status.other_voters.get() {
            Some(voters) if !voters.iter().all(|voter| is_recorded_source(record, voter)) => {
                OtherVoters::Joiners
            }
            _ if rests_on_record_alone => OtherVoters::PerhapsRemoved,
            _ => OtherVoters::Joined,
        };
        if running_others == 0 {
            return None;
        }

        let shared = Self::new(view, running_others, others);
        if shared.loses_quorum() || !view.awaits_druid() {
            return Some(shared);
        }

        // etcd-druid may be removing the source members that the spec no longer lists, and prunes
        // the record only after the last one. So as few as the spec lists may be left.
        let staying = view.members.len().clamp(1, running_others);
        let during_removal = Self { running_others: staying, is_worst_case: true, ..shared };
        Some(if during_removal.loses_quorum() { during_removal } else { shared })
    }

    /// Returns the shared cluster of an incomplete join, once the Etcd's status lists members.
    fn while_joining(view: &View<'_>) -> Option<Self> {
        let own_members = view.status().map_or(0, Status::member_count);
        if !view.is_joining() || own_members == 0 {
            return None;
        }
        let running_others = view.bootstrap()?.members.get().map_or(0, Vec::len);
        let others = OtherVoters::Joined;
        Some(Self { running_others, stopped: 0, own_members, others, is_worst_case: false })
    }

    /// Returns the numbers for a deletion of the Etcd's whole namespace. The other members in that
    /// namespace are deleted too, and so count as `own_members`. Returns `None` if the whole
    /// cluster is in the namespace.
    pub(crate) fn without_namespace(self, view: &View<'_>) -> Option<Self> {
        // `status.otherVoters` has only names, which don't show a namespace.
        if view.status().is_some_and(|status| status.other_voters.is_set()) {
            return Some(self);
        }

        let mut inside = 0;
        if self.others != OtherVoters::Joiners {
            let peers = source_peers(view);
            let services = peers.iter().filter_map(|peer| peer.service.as_ref());
            inside += services.filter(|service| service.namespace == view.namespace).count();
        }
        let joiners = view.proved_joiners().filter(|joiner| joiner.namespace == view.namespace);
        inside += joiners.map(|joiner| joiner.voters).sum::<usize>();

        let outside = (self.running_others + self.stopped).saturating_sub(inside);
        let running_others = self.running_others.saturating_sub(inside);
        let stopped = outside - running_others;
        (outside > 0).then_some(Self {
            running_others,
            stopped,
            own_members: self.own_members + inside,
            ..self
        })
    }

    /// Returns half of all voters, rounded down, plus one.
    pub(crate) fn quorum(self) -> usize {
        usize::midpoint(self.running_others + self.stopped, self.own_members) + 1
    }

    /// Whether the cluster keeps its quorum while one more member restarts.
    pub(crate) fn can_spare_a_voter(self) -> bool {
        self.running_others + self.own_members > self.quorum()
    }

    /// Whether the other members lose their quorum if this Etcd's members stop without leaving the
    /// cluster. If all others are hibernated, the question is whether they have a quorum on waking.
    pub(crate) fn loses_quorum(self) -> bool {
        let others = if self.running_others > 0 { self.running_others } else { self.stopped };
        self.own_members > 0 && others < self.quorum()
    }
}

fn is_recorded_source(record: Option<&Snapshot<'_>>, voter: &Field<Text<'_>>) -> bool {
    let Some(record) = record else { return false };
    items(&record.members).any(|(_, member)| member.name.text() == voter.text())
}

/// Whether the members of the source have left after the join, whatever the spec still lists. Under
/// etcd-druid, the annotation `sources-removed` can say so. etcd-warden's controller sees it by
/// itself, and ignores the annotation.
pub(crate) fn are_sources_gone(view: &View<'_>, operator: Operator) -> bool {
    let is_annotated =
        operator == Operator::Druid && view.is_join_complete() && are_sources_removed(view);
    is_annotated || view.status().is_some_and(Status::sources_left)
}

pub(crate) fn allows_quorum_loss(view: &View<'_>) -> bool {
    view.annotation(ALLOW_QUORUM_LOSS) == Some("true")
}

/// Returns the shared cluster whose quorum the Etcd's deletion must keep. Returns `None` if an
/// annotation allows the loss, or if the Etcd is terminating already.
pub(crate) fn guarded_on_deletion(view: &View<'_>, settings: &Settings) -> Option<SharedCluster> {
    if view.is_terminating() || allows_quorum_loss(view) {
        return None;
    }
    left_behind(view, settings)
}

/// Returns the shared cluster whose member list would keep the Etcd's members after its deletion.
pub(crate) fn left_behind(view: &View<'_>, settings: &Settings) -> Option<SharedCluster> {
    if leaves_first(view, settings) { None } else { SharedCluster::from_view(view) }
}

/// Whether the controller removes the Etcd's members from the cluster before the Etcd is deleted.
/// It does that only for an Etcd that joins or has joined a source, and not for the source itself.
pub(crate) fn leaves_first(view: &View<'_>, settings: &Settings) -> bool {
    settings.operator() == Operator::Warden
        && view.has_finalizer(LEAVE_FINALIZER)
        && is_target(view)
}

/// Whether the Etcd is joining a source cluster, or has joined a source whose members haven't left.
fn is_target(view: &View<'_>) -> bool {
    match view.status() {
        Some(status) if status.bootstrap_with_existing_cluster.is_set() => !status.sources_left(),
        _ => view.is_joining(),
    }
}

/// Whether an Etcd is protected from deletion.
pub(crate) fn is_protected(view: &View<'_>, settings: &Settings) -> bool {
    // Every value but "false" protects, since one such as "True" may have been stored before a rule
    // checked this annotation.
    view.annotation(DELETION_PROTECTION)
        .map_or(settings.deletion_protection, |value| value != "false")
}
