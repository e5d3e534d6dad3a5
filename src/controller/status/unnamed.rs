//! What the status says about voters that are neither this Etcd's nor named in its join.

use crate::controller::observe::Derived;
use crate::controller::observe::membership::unnamed_voters;

/// The voters that no change of the spec removes.
pub(super) struct UnnamedVoters {
    pub(super) evidence: String,
    /// Removes the first voter. Members leave one at a time.
    pub(super) command: String,
}

impl UnnamedVoters {
    pub(super) const ACTION: &str = "once its keys aren't needed and all other voters are healthy, \
                                     remove such a member yourself";

    pub(super) fn find(observed: &Derived) -> Option<Self> {
        let voters = unnamed_voters(observed);
        let command = format!("etcdctl member remove {}", voters.first()?.id);
        let titles: Vec<String> =
            voters.iter().map(|voter| format!("{} ({})", voter.name, voter.id)).collect();
        let evidence = format!(
            "the controller removes only the source members that the join has named, and not {}",
            titles.join(", ")
        );
        Some(Self { evidence, command })
    }

    /// Says why the source can't leave completely, if the spec asks for that.
    pub(super) fn explain_stall(observed: &Derived) -> Option<String> {
        let etcd = &observed.etcd;
        if etcd.spec.source().is_some() || etcd.is_terminating {
            return None;
        }
        let Self { evidence, command } = Self::find(observed)?;
        Some(format!("{evidence}: {}: {command}", Self::ACTION))
    }
}
