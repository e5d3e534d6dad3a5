//! Probes the voters outside this Etcd, such as those of a source, while this member doesn't serve.
//!
//! The operation `recover` forms a new cluster without these voters, and so needs the proof that
//! none of them runs. Only a member's pod is sure to reach them. Their peer and client URLs are
//! probed until the new cluster's data is ready.

use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use jiff::Timestamp;
use tokio_util::task::AbortOnDropHandle;

use super::contact::AtClientPort;
use super::peer::{PeerMember, may_run_at};
use super::tls::Mounted;
use crate::agent::volume::Volume;
use crate::base::member::stamp::VoterProbe;
use crate::base::member::{self, ClusterId, Config, MemberId, Report, Role, WaitReason};
use crate::base::pb::etcdserverpb;

/// The time between two probes, and before the first. An ordinary start takes less, and so causes
/// no probe.
const INTERVAL: Duration = Duration::from_secs(5);

/// Runs one probe at a time in the background, since the probe of a lost machine takes a timeout.
#[derive(Default)]
pub(crate) struct Prober {
    running: Option<AbortOnDropHandle<VoterProbe>>,
    /// When the next probe begins. `None` while the member needs no probe.
    due: Option<Instant>,
}

impl Prober {
    /// Puts the result of a finished probe into the report, and begins the next probe if it is due.
    pub(crate) fn update(
        &mut self,
        report: &mut Report,
        config: &Config,
        volume: &Volume,
        mounted: &Mounted,
    ) {
        let Some((own, cluster)) = member_that_probes(report) else {
            return self.reset(report);
        };

        if let Some(running) = self.running.take_if(|running| running.is_finished())
            && let Some(Ok(probe)) = running.now_or_never()
        {
            let reported = &mut report.stamp.cluster.probe;
            if reported.as_ref().is_none_or(|earlier| probe.supersedes(earlier, Timestamp::now())) {
                *reported = Some(probe);
            }
        }

        let due = *self.due.get_or_insert_with(|| Instant::now() + INTERVAL);
        if self.running.is_some() || Instant::now() < due {
            return;
        }
        self.due = Some(Instant::now() + INTERVAL);

        // A database that can't be read shows nothing about the other voters.
        let members = volume.stored_cluster().members;
        if members.is_empty() {
            return;
        }
        let is_voter = members.iter().any(|member| member.id == own.0 && !member.learner);

        // The database may have missed a promotion, so only a learner that has never started is
        // known to have no vote.
        let mut voters = members;
        voters.retain(|member| !member.learner || !member.name.is_empty());
        voters.retain(|voter| voter.id != own.0 && config.ordinal_of(&voter.name).is_none());

        let probe = probe_voters(mounted.clone(), cluster, voters, is_voter);
        self.running = Some(AbortOnDropHandle::new(tokio::spawn(probe)));
    }

    /// Forgets all probes, so that the next result is of a probe that begins later.
    pub(crate) fn reset(&mut self, report: &mut Report) {
        *self = Self::default();
        report.stamp.cluster.probe = None;
    }
}

/// Returns the ids of this pod's member if it has to probe: it has data and waits, so it may lack a
/// quorum. A learner that is catching up doesn't probe. Nor does a pod whose data isn't that of a
/// member of this Etcd's cluster, since it must not contact the voters in that data.
pub(crate) fn member_that_probes(report: &Report) -> Option<(MemberId, ClusterId)> {
    let why = report.waiting.as_ref()?.why;
    let member::Volume::Data { member, cluster, .. } = report.volume else { return None };

    let observations = &report.stamp.volume;
    let is_outside = report.left
        || observations.is_foreign
        || observations.copied_from.is_some()
        || matches!(why, WaitReason::Removed | WaitReason::ForeignData);
    let is_copying = report.role == Some(Role::Learner) && why == WaitReason::CatchingUp;
    (!is_outside && !is_copying).then_some((member, cluster))
}

/// Sorts the voters into answering and silent ones. `is_voter` is about this pod's own member, and
/// is only passed on to the report.
async fn probe_voters(
    mounted: Mounted,
    cluster: ClusterId,
    voters: Vec<PeerMember>,
    is_voter: bool,
) -> VoterProbe {
    let mut probe =
        VoterProbe { at: format!("{:.0}", Timestamp::now()), is_voter, ..VoterProbe::default() };
    let answers = join_all(voters.iter().map(|voter| may_run(&mounted, cluster, voter))).await;

    for (voter, may_run) in voters.into_iter().zip(answers) {
        let name = if voter.name.is_empty() { MemberId(voter.id).to_string() } else { voter.name };
        let names = if may_run { &mut probe.answering } else { &mut probe.silent };
        names.push(name);
    }
    probe
}

/// Asks both ports: a voter whose peer port is cut off may still serve clients.
async fn may_run(mounted: &Mounted, cluster: ClusterId, voter: &PeerMember) -> bool {
    let listed = etcdserverpb::Member {
        id: voter.id,
        name: voter.name.clone(),
        client_urls: voter.client_urls.clone(),
        ..etcdserverpb::Member::default()
    };
    let (at_peer_urls, at_client_url) = tokio::join!(
        join_all(voter.peer_urls.iter().map(|url| may_run_at(mounted, url, cluster))),
        AtClientPort::find(mounted, cluster, &listed, &[]),
    );
    at_peer_urls.contains(&true) || at_client_url.is_ok()
}
