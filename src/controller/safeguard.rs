//! The checks that the model switches off, one at a time, to show that the model finds the fault
//! which each check prevents.

/// A check that is always on in the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(test, derive(strum::EnumIter, strum::IntoStaticStr))]
pub(crate) enum Safeguard {
    /// A member is stopped for good only if the other voters are a quorum.
    CountVoters,
    /// All members of an Etcd stop only if the voters of others are a quorum.
    CountOtherVoters,
    /// A voter of another owner counts only while a report shows the voter.
    ProvePresence,
    /// A proposal waits only for the writes that the proposal needs.
    NeededWritesOnly,
    /// A takeover follows corrections of the spec.
    CorrectedTakeover,
    /// Only a change that needs a restart takes an Etcd out of the queue for an upgrade.
    UpgradeInTurn,
    /// An Etcd that can't restart a member leaves its turn to others.
    ReturnTurn,
    /// A change is complete once all members have returned.
    AwaitReturn,
    /// `True` and `Ready` need evidence from a member that works now.
    PresentEvidence,
    /// A write that meets a conflict at every attempt counts as failed.
    CountConflicts,
    /// A request that keeps failing isn't shown as made, and a deletion's deadline runs meanwhile.
    AdmitFailure,
    /// No downgrade begins without a snapshot.
    DowngradeSnapshot,
    /// A second member gets other TLS settings only after peer handshakes with the first member.
    PeerHandshake,
    /// No member restarts with a certificate whose CA the running members haven't read.
    TrustedCa,
    /// A pod is tried before it replaces another pod.
    TrySuccessor,
    /// A corrected spec reaches members that have no quorum.
    RepairWithoutQuorum,
    /// A pod that keeps a deleted PVC ends only if its data is elsewhere.
    KeepDeletedClaims,
    /// No voter leaves whose volume the cluster needs because other PVCs are deleted.
    KeepLastingVoters,
    /// No StatefulSet is scaled to 0 or deleted while the retention policy would delete the PVCs.
    RetainClaims,
    /// Another Etcd counts only while a member list connects that Etcd with this Etcd.
    ProveConnection,
    /// A report that isn't renewed doesn't count.
    ReportsExpire,
    /// The objects of an earlier Etcd of this name are adopted.
    Adopt,
    /// An Etcd without a status gets the recorded status.
    RecallStatus,
    /// A recreated StatefulSet has the template of the deleted StatefulSet.
    RecreateAsItWas,
    /// A source member leaves only once the other members are known to have its keys.
    CompareBeforeRemoval,
    /// No restart waits for the end of a pod on a lost node.
    SkipLostPods,
    /// No repair waits for a request that a broken member will never answer.
    SkipUnresponsive,
    /// Health and evictions depend on the links between members.
    CountLinks,
    /// The member that the agents have outvoted is named, and advised to be replaced.
    NameOutvoted,
    /// Members restart with the corruption check once their cluster is no longer shared.
    EnableHashCheck,
    /// The budget counts the voters that the cluster lists, and not those of the join.
    CountListedVoters,
    /// A version of etcd must fit all voters of the cluster, also those of other owners.
    JudgeAllVoters,
    /// A member id counts only in the cluster that it belongs to.
    MatchCluster,
    /// No restore, recovery or revert is accepted while another is queued or running.
    OneSuccession,
}

#[cfg(test)]
thread_local!(pub(crate) static OFF: std::cell::Cell<Option<Safeguard>> = const {
    std::cell::Cell::new(None)
});

impl Safeguard {
    #[cfg_attr(not(test), allow(clippy::unused_self, reason = "only tests switch one off"))]
    pub(super) fn is_on(self) -> bool {
        cfg_select! {
            test => OFF.get() != Some(self),
            _ => true,
        }
    }
}
