//! What the status says about members that are neither this Etcd's nor named in its join.

use crate::base::member::Listed;
use crate::controller::observe::Observed;
use crate::controller::observe::membership::unnamed_members;
use crate::controller::way_out::{Command, Stall, WayOut};

/// The type of the recommendation.
pub(crate) const UNNAMED_VOTER: &str = "UnnamedVoter";

/// The voters that no change of the spec removes.
pub(super) struct UnnamedVoters {
    pub(super) evidence: String,
    /// Removes the first voter. Members leave one at a time.
    pub(super) removal: WayOut,
    /// A learner holds up every other removal.
    has_learner: bool,
}

impl UnnamedVoters {
    pub(super) const ACTION: &str = "remove the source's further member yourself, while all other \
                                     voters are healthy";

    pub(super) fn find(observed: &Observed) -> Option<Self> {
        let voters = unnamed_members(observed);
        let removal = WayOut::run(&observed.inputs.etcd, Command::RemoveMember(voters.first()?.id));
        let titles: Vec<String> = voters.iter().copied().map(title).collect();
        let evidence = format!(
            "the controller removes only the source members that the join has named, and not {}",
            titles.join(", ")
        );
        Some(Self { evidence, removal, has_learner: voters.iter().any(|member| member.learner) })
    }

    /// Says why the source can't leave completely, if the spec asks for that. While members
    /// leave, those that the controller removes go first.
    pub(super) fn explain_stall(observed: &Observed, is_leaving: bool) -> Option<Stall> {
        let etcd = &observed.inputs.etcd;
        if etcd.spec.source().is_some() || etcd.is_terminating {
            return None;
        }
        let Self { evidence, removal, has_learner } = Self::find(observed)?;
        let removal = removal.saying(format!("To complete the migration, {}", Self::ACTION));
        (has_learner || !is_leaving).then(|| Stall::new(evidence, removal))
    }
}

fn title(member: &Listed) -> String {
    match member.name.as_str() {
        "" => format!("{}, which has never started", member.id),
        name => format!("{name} ({})", member.id),
    }
}
