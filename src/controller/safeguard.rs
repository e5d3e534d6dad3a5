//! The checks that the model switches off, one at a time, to show that the model finds the fault
//! which each check prevents.

/// A check that is always on in the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(test, derive(strum::EnumIter, strum::IntoStaticStr))]
pub(crate) enum Safeguard {
    /// A member is stopped for good only if the other voters are a quorum.
    CountVoters,
    /// In a shared cluster, all members of an Etcd stop only if the remaining voters are a quorum.
    CountOtherVoters,
    /// A voter of another owner counts only while a report shows the voter.
    ProvePresence,
    /// A disruption that is proposed to the gate waits only for the writes that it needs.
    NeededWritesOnly,
    /// A takeover follows corrections of the spec.
    CorrectedTakeover,
    /// After an upgrade of etcd-warden, Etcds queue to restart their members. Only a change that
    /// needs a restart anyway skips that queue.
    UpgradeInTurn,
    /// An Etcd that can't restart a member gives up its turn in that queue.
    ReturnTurn,
    /// A change is complete only once all members have started in their new pods.
    AwaitReturn,
    /// `BackupReady` and `DataVolumesReady` are `True` only on the report of a member that works
    /// now, and `status.health` isn't `Ready` while etcd rejects writes.
    PresentEvidence,
    /// A write that meets a conflict at every attempt counts as failed.
    CountConflicts,
    /// The status shows a write that keeps failing with its error, and not as done. A deletion's
    /// deadline runs meanwhile.
    AdmitFailure,
    /// No downgrade begins without a snapshot.
    DowngradeSnapshot,
    /// A second member gets other TLS settings only after peer handshakes with the first member.
    PeerHandshake,
    /// No member restarts with a certificate whose CA the running members haven't read.
    TrustedCa,
    /// A pod is deleted only after a dry run has shown that its replacement can be created.
    TrySuccessor,
    /// A corrected spec reaches members that have no quorum.
    RepairWithoutQuorum,
    /// A pod whose PVC is being deleted is stopped only if its data exists elsewhere.
    KeepDeletedClaims,
    /// While PVCs are being deleted, a voter with an intact PVC stays if the cluster needs it.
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
    /// The status names a member whose data differs from the majority's, and advises to replace it.
    NameOutvoted,
    /// Members restart with the corruption check once their cluster is no longer shared.
    EnableHashCheck,
    /// The `PodDisruptionBudget` counts the voters in the member list, not those at the join.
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
