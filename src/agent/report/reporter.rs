//! Creates a member's report from what the agent knows, and writes the report after a change, or
//! when a renewal is due.
//!
//! The report is an annotation on the agent's pod, which the controller reads. Its `stamp` has the
//! time of the write, and further observations about the volume, the keys and the cluster. A
//! *renewal* writes the same report with a new time, to show that the agent is alive.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use jiff::Timestamp;

use crate::base::member;
use crate::base::member::{
    Listed, MemberId, Progress, Report, Role, SecurityReport, Usage, Waiting,
};

use crate::agent::decide::Blocker;
use crate::agent::decide::facts::{Data, Member};
use crate::agent::report::api::{ApiError, ApiServer, OwnPod};
use crate::agent::volume::record::{MembershipState, RecordState};
use crate::base::member::stamp::{REPORT_RENEW_INTERVAL, Stamp};
use crate::base::pb::etcdserverpb;
use crate::base::pb::etcdserverpb::StatusResponse;
use crate::etcd::source_names::{needs_alias, url_checksum};

/// Creates and writes the report.
pub(crate) struct Reporter {
    api: ApiServer,
    /// The next report.
    report: Report,
    /// The report that the API server has, and when it was first written. `None` if unknown.
    written: Option<(Report, Instant)>,
    /// When the annotation was last written, if only as a renewal.
    renewed: Instant,
}

/// What the API server must check before storing a report.
#[derive(Clone, Copy)]
enum Precondition<'a> {
    None,
    /// The pod hasn't changed since this read.
    Unchanged(&'a OwnPod),
}

/// Time between two writes that differ only in the message of a wait. Endpoints that fail in turn
/// must not cause a write each time.
const MESSAGE_INTERVAL: Duration = Duration::from_secs(30);

/// Time between two writes that differ only in the progress of a learner or a restore. That is
/// often enough for a person who watches it.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Time between two writes that differ only in the committed index, while etcd runs. When etcd
/// exits, the last index is written at once.
const COMMIT_INTERVAL: Duration = Duration::from_mins(10);
/// Number of entries that must have been committed by then. Without writes to the cluster, there
/// are no writes of the report either.
const COMMIT_ENTRIES_MIN: u64 = 100;
/// Replaces `COMMIT_INTERVAL` while a voter is unhealthy. The reported index later reveals a volume
/// that was rolled back, which matters most while a write is on no more volumes than a quorum.
const DEGRADED_COMMIT_INTERVAL: Duration = Duration::from_secs(5);

impl Reporter {
    /// Creates the reporter of a member that has just started. `etcd` is the Etcd's UID.
    pub(crate) fn new(api: ApiServer, etcd: String, name: String) -> Self {
        Self { api, report: Report::new(etcd, now(), name), written: None, renewed: Instant::now() }
    }

    /// Returns the part of the next report about security, for changes.
    pub(crate) const fn security(&mut self) -> &mut SecurityReport {
        &mut self.report.security
    }

    /// Returns the part of the next report about usage, for changes.
    pub(crate) const fn usage(&mut self) -> &mut Usage {
        &mut self.report.usage
    }

    /// Returns the stamp of the next report, for changes. Each write sets the stamp's time.
    pub(crate) const fn stamp(&mut self) -> &mut Stamp {
        &mut self.report.stamp
    }

    /// Returns the next report, for changes.
    pub(crate) const fn report(&mut self) -> &mut Report {
        &mut self.report
    }

    /// Sets what is in the volume, and which member the data belongs to: see [`describe_volume`].
    pub(crate) fn set_volume(
        &mut self,
        pod: &str,
        data: &Data,
        noted: &RecordState,
        is_first_start: bool,
    ) {
        describe_volume(&mut self.report, pod, data, noted, is_first_start);
    }

    /// Sets the members from an observed cluster.
    pub(crate) fn set_members(&mut self, members: &[Member]) {
        self.replace_members(members.iter().map(Listed::from));
        for member in members {
            self.note_urls(member.id, &member.name, &member.peer_urls);
        }
    }

    /// Sets the members from etcd's member list, and marks the unhealthy voters.
    pub(crate) fn listed(
        &mut self,
        members: &[etcdserverpb::Member],
        unhealthy: &BTreeSet<MemberId>,
    ) {
        self.replace_members(members.iter().map(|member| Listed {
            id: MemberId(member.id),
            name: member.name.clone(),
            learner: member.is_learner,
            unhealthy: unhealthy.contains(&MemberId(member.id)),
        }));
        for member in members {
            self.note_urls(MemberId(member.id), &member.name, &member.peer_urls);
        }
    }

    /// Reports checksums of a member's peer URLs if the spec can't hold the member's name, such as
    /// `default`. The spec then has an alias, and the controller matches the member by its URLs.
    fn note_urls(&mut self, id: MemberId, name: &str, peer_urls: &[String]) {
        if needs_alias(name) {
            let checksums = peer_urls.iter().map(|url| url_checksum(url)).collect();
            self.report.stamp.cluster.peer_checksums.insert(id, checksums);
        }
    }

    /// Replaces the reported members, and updates the parts of the stamp that depend on them.
    fn replace_members(&mut self, members: impl Iterator<Item = Listed>) {
        self.report.members = members.collect();
        self.report.members.sort_by_key(|member| member.id);
        let Stamp { cluster, keys, .. } = &mut self.report.stamp;
        cluster.peer_checksums.clear();
        cluster.others.clear();

        let mut before = std::mem::take(&mut cluster.unhealthy_since);
        for member in self.report.members.iter().filter(|member| member.unhealthy) {
            cluster
                .unhealthy_since
                .insert(member.id, before.remove(&member.id).unwrap_or_else(now));
        }

        // What is left of `before` was unhealthy, and isn't any more. Such a voter may be back with
        // other data, so no report may show it as both healthy and compared.
        let no_longer_unhealthy = before;
        if self.report.members.iter().any(|member| no_longer_unhealthy.contains_key(&member.id)) {
            // Drop the result of a comparison that the controller has requested.
            keys.comparison.take_if(|comparison| comparison.request_id.is_some());
            // Keep the result from this member's join, but without that voter: later learners skip
            // the members that it lists as equal.
            for group in keys.comparison.iter_mut().flat_map(|comparison| &mut comparison.groups) {
                group.retain(|id| !no_longer_unhealthy.contains_key(id));
            }
        }
    }

    /// Sets the voters that are healthy, and whose peer port can't be reached.
    pub(crate) fn set_unreached(&mut self, voters: impl Iterator<Item = MemberId>) {
        let mut before = std::mem::take(&mut self.report.stamp.cluster.unreached_since);
        self.report.stamp.cluster.unreached_since =
            voters.map(|id| (id, before.remove(&id).unwrap_or_else(now))).collect();
    }

    /// Sets the member's role, which is `None` while etcd doesn't run.
    pub(crate) fn set_role(&mut self, role: Option<Role>) {
        self.report.role = role;
        if role.is_none() {
            self.report.stamp.cluster.unreached_since.clear();
        }
        if role != Some(Role::Leader) {
            self.report.stamp.cluster.term = None;
        }
        if role != Some(Role::Learner) {
            self.report.progress = None;
        }
    }

    /// Sets how far a learner has caught up with the leader. Voters have no progress, nor have
    /// learners without a known leader.
    pub(crate) fn progress(&mut self, learner: &StatusResponse, leader: Option<&StatusResponse>) {
        if !learner.is_learner {
            self.report.progress = None;
            return;
        }
        self.report.progress = leader.map(|leader| Progress {
            revision: revision(learner),
            leader_revision: revision(leader),
            bytes: learner.db_size.unsigned_abs(),
            leader_bytes: leader.db_size.unsigned_abs(),
        });
    }

    /// Sets what the member waits for, or `None`. The start of the wait only changes with the
    /// reason, since the message often has a number that changes.
    pub(crate) fn set_waiting(&mut self, blocker: Option<&Blocker>) {
        let before = self.report.waiting.take();
        let Some(blocker) = blocker else { return };
        let since = match before {
            Some(before) if before.why == blocker.why => before.since,
            _ => now(),
        };
        self.report.waiting =
            Some(Waiting { why: blocker.why, message: blocker.message.clone(), since });
    }

    /// Writes the report after a change, or when a renewal is due.
    pub(crate) async fn write(&mut self) -> Result<(), ApiError> {
        let Some((written, at)) = &self.written else { return self.write_at_once().await };
        if is_news(written, &self.report, at.elapsed()) {
            return self.write_at_once().await;
        }

        if self.renewed.elapsed() >= REPORT_RENEW_INTERVAL.unsigned_abs() {
            // Renew the old report, without the deferred changes. Newer numbers would make the
            // controller write too.
            self.send(written, Precondition::None).await?;
            self.renewed = Instant::now();
        }
        Ok(())
    }

    /// Writes the report without deferring any change. This is for a message that would be replaced
    /// before [`Self::write`] sends it, such as why etcd has exited.
    pub(crate) async fn write_at_once(&mut self) -> Result<(), ApiError> {
        self.write_if(Precondition::None).await
    }

    /// Marks the bootstrap permit with this token as used. The write fails if the pod has changed
    /// since `pod` was read. The report no longer shows a wait, since the member waited for this
    /// permit.
    pub(crate) async fn take(&mut self, pod: &OwnPod, token: &str) -> Result<(), ApiError> {
        let new =
            Report { used_permit: Some(token.to_owned()), waiting: None, ..self.report.clone() };
        let before = std::mem::replace(&mut self.report, new);
        let written = self.write_if(Precondition::Unchanged(pod)).await;
        if written.is_err() {
            self.report = before;
        }
        written
    }

    async fn send(&self, report: &Report, precondition: Precondition<'_>) -> Result<(), ApiError> {
        let mut stamped = report.clone();
        stamped.stamp.written = Some(now());
        let annotation = stamped.annotation().map_err(ApiError::TooLong)?;
        let pod = match precondition {
            Precondition::None => None,
            Precondition::Unchanged(pod) => Some(pod),
        };
        self.api.report(&annotation, pod).await
    }

    async fn write_if(&mut self, precondition: Precondition<'_>) -> Result<(), ApiError> {
        // Forget the last report first: a write without an answer may have been stored.
        self.written = None;
        self.send(&self.report, precondition).await?;

        self.renewed = Instant::now();
        self.written = Some((self.report.clone(), self.renewed));
        Ok(())
    }
}

/// Whether a report has changed enough to be written, `since` after the last write.
fn is_news(written: &Report, report: &Report, since: Duration) -> bool {
    !written.says_the_same_as(&without_deferred_changes(written, report, since))
}

/// Returns the report, but with the written value for each field whose change isn't due yet.
fn without_deferred_changes(written: &Report, report: &Report, since: Duration) -> Report {
    let mut due = report.clone();
    if let Some(new) = &mut due.waiting
        && let Some(old) = &written.waiting
        && new.why == old.why
        && since < MESSAGE_INTERVAL
    {
        new.message.clone_from(&old.message);
    }

    if let Some(new) = &mut due.progress
        && let Some(old) = written.progress
        && since < PROGRESS_INTERVAL
    {
        *new = old;
    }

    if let Some(new) = &mut due.stamp.volume.preparing
        && let Some(old) = &written.stamp.volume.preparing
        && since < PROGRESS_INTERVAL
    {
        new.clone_from(old);
    }

    if !due.usage.is_news(&written.usage) {
        due.usage = written.usage;
    }

    let new_index = due.committed.unwrap_or_default();
    let old_index = written.committed.unwrap_or_default();
    let lacks_voter = report.members.iter().any(|member| member.unhealthy);
    let interval = if lacks_voter { DEGRADED_COMMIT_INTERVAL } else { COMMIT_INTERVAL };
    let entries_min = if lacks_voter { 1 } else { COMMIT_ENTRIES_MIN };

    if since < interval || new_index < old_index.saturating_add(entries_min) {
        due.committed = written.committed;
    }
    due
}

fn revision(status: &StatusResponse) -> u64 {
    status.header.as_ref().map_or(0, |header| header.revision.unsigned_abs())
}

impl From<&Member> for Listed {
    fn from(member: &Member) -> Self {
        Self {
            id: member.id,
            name: member.name.clone(),
            learner: member.learner,
            unhealthy: !member.learner && member.healthy_for.is_none(),
        }
    }
}

/// Sets in a pod's report what is in the volume, and which member the data belongs to. `noted` is
/// the agent's own file on the volume. `is_first_start` is true while etcd creates its data.
pub(crate) fn describe_volume(
    report: &mut Report,
    pod: &str,
    data: &Data,
    noted: &RecordState,
    is_first_start: bool,
) {
    report.volume = volume_of(data, noted, is_first_start);
    // If the volume belonged to another pod before, that pod's record says nothing about this
    // member.
    let own = noted.readable().filter(|record| record.pod == pod).map(|record| &record.membership);
    report.left = matches!(own, Some(MembershipState::Left { .. }));

    // `add_observations` sets these while etcd doesn't run.
    report.stamp.volume.is_foreign = false;
    report.stamp.volume.source_left = false;
    report.stamp.cluster.misnames_source = false;

    let identity = data.identity().or_else(|| own?.identity());
    (report.id, report.cluster) =
        identity.map(|identity| identity.store(|id, cluster| (id, cluster))).unzip();

    // The WAL of another pod's member isn't this member's.
    if noted.readable().is_some() && own.is_none() {
        report.id = None;
    }
}

fn volume_of(data: &Data, noted: &RecordState, is_first_start: bool) -> member::Volume {
    let starts = noted.readable().map_or(0, |record| record.starts);
    match (data, noted) {
        (Data::Log(identity), _) => {
            identity.store(|member, cluster| member::Volume::Data { member, cluster, starts })
        }
        (Data::None, RecordState::None) => member::Volume::Empty,
        // A first start can't have lost data: etcd acknowledges nothing before writing a WAL.
        (Data::None | Data::WithoutLog, RecordState::Record(record))
            if is_first_start || record.membership.had_no_log() =>
        {
            member::Volume::Empty
        }
        (Data::None, RecordState::Record(_)) => {
            member::Volume::Unreadable("no data, and a record of an earlier life".to_owned())
        }
        (Data::None, RecordState::Unreadable(error)) | (Data::Unreadable(error), _) => {
            member::Volume::Unreadable(crate::base::text::tail(error))
        }
        (Data::WithoutLog, _) => {
            member::Volume::Unreadable("a data directory without a log".to_owned())
        }
    }
}

/// Returns the current time in the format of reports.
pub(crate) fn now() -> String {
    Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::record;
    use crate::base::member::{ClusterId, Identity, WaitReason};

    fn report(why: WaitReason, message: &str) -> Report {
        let waiting = Waiting { why, message: message.to_owned(), since: String::new() };
        let report = Report::new("uid-1".to_owned(), String::new(), "main-0".to_owned());
        Report { waiting: Some(waiting), ..report }
    }

    #[test]
    fn reworded_wait_is_written_only_after_a_while() {
        let (written, reworded) =
            (report(WaitReason::Unreachable, "a"), report(WaitReason::Unreachable, "b"));
        assert!(!is_news(&written, &reworded, MESSAGE_INTERVAL / 2));
        assert!(is_news(&written, &reworded, MESSAGE_INTERVAL));
        assert!(is_news(&written, &report(WaitReason::Certificate, "a"), Duration::ZERO));
        assert!(!is_news(&written, &written, MESSAGE_INTERVAL));
    }

    #[test]
    fn progress_is_written_every_few_seconds() {
        let at_revision = |revision| {
            let progress = Progress { revision, leader_revision: 9, bytes: 0, leader_bytes: 0 };
            Report { progress: Some(progress), ..report(WaitReason::CatchingUp, "") }
        };

        assert!(!is_news(&at_revision(1), &at_revision(2), PROGRESS_INTERVAL / 2));
        assert!(is_news(&at_revision(1), &at_revision(2), PROGRESS_INTERVAL));
        assert!(is_news(&report(WaitReason::CatchingUp, ""), &at_revision(1), Duration::ZERO));
    }

    #[test]
    fn progress_of_a_restore_is_written_every_few_seconds() {
        let at_step = |step: &str| {
            let mut report = report(WaitReason::Unhealthy, "");
            report.stamp.volume.preparing = Some(step.to_owned());
            report
        };

        assert!(!is_news(&at_step("1 MiB"), &at_step("2 MiB"), PROGRESS_INTERVAL / 2));
        assert!(is_news(&at_step("1 MiB"), &at_step("2 MiB"), PROGRESS_INTERVAL));
    }

    #[test]
    fn small_change_of_the_usage_is_not_written() {
        let using = |mebibytes: u64| {
            let mut report = report(WaitReason::CatchingUp, "");
            report.usage.memory_bytes = mebibytes << 20;
            report
        };
        assert!(!is_news(&using(100), &using(101), COMMIT_INTERVAL));
        assert!(is_news(&using(100), &using(200), Duration::ZERO));
    }

    #[test]
    fn committed_index_is_written_rarely() {
        let committed_up_to =
            |committed| Report { committed: Some(committed), ..report(WaitReason::CatchingUp, "") };
        assert!(!is_news(&committed_up_to(5), &committed_up_to(500), COMMIT_INTERVAL / 2));
        assert!(is_news(&committed_up_to(5), &committed_up_to(500), COMMIT_INTERVAL));
        assert!(!is_news(&committed_up_to(5), &committed_up_to(50), COMMIT_INTERVAL * 9));
    }

    #[test]
    fn committed_index_is_written_soon_without_a_voter() {
        let members = vec![Listed {
            id: MemberId(7),
            name: "main-1".to_owned(),
            learner: false,
            unhealthy: true,
        }];
        let committed_up_to = |index| Report {
            committed: Some(index),
            members: members.clone(),
            ..report(WaitReason::CatchingUp, "")
        };

        assert!(is_news(&committed_up_to(5), &committed_up_to(6), DEGRADED_COMMIT_INTERVAL));
        assert!(!is_news(&committed_up_to(5), &committed_up_to(6), DEGRADED_COMMIT_INTERVAL / 2));
        assert!(!is_news(&committed_up_to(5), &committed_up_to(5), COMMIT_INTERVAL));
    }

    #[test]
    fn volume_with_a_record_is_not_empty() {
        let (member, cluster) = (MemberId(7), ClusterId(9));
        let noted =
            RecordState::Record(Box::new(record(MembershipState::Running { id: member, cluster })));
        assert_eq!(volume_of(&Data::None, &RecordState::None, false), member::Volume::Empty);
        assert!(matches!(volume_of(&Data::None, &noted, false), member::Volume::Unreadable(_)));
        assert!(matches!(
            volume_of(&Data::WithoutLog, &RecordState::None, false),
            member::Volume::Unreadable(_)
        ));

        let data = member::Volume::Data { member, cluster, starts: 3 };
        assert_eq!(volume_of(&Data::Log(Identity::new(member, cluster)), &noted, false), data);
    }

    #[test]
    fn record_of_another_pod_gives_no_member_id() {
        let (id, cluster) = (MemberId(7), ClusterId(9));
        let noted =
            RecordState::Record(Box::new(record(MembershipState::Rejoining { id, cluster })));
        let mut described = report(WaitReason::Unreachable, "");
        for (pod, ids) in [("main-0", (Some(id), Some(cluster))), ("main-1", (None, None))] {
            describe_volume(&mut described, pod, &Data::None, &noted, false);
            assert_eq!((described.id, described.cluster), ids, "{pod}");
        }

        // The log of another pod's member shows the cluster, but not who this member is.
        for (pod, expected) in [("main-0", Some(id)), ("main-1", None)] {
            describe_volume(
                &mut described,
                pod,
                &Data::Log(Identity::new(id, cluster)),
                &noted,
                false,
            );
            assert_eq!((described.id, described.held_id()), (expected, Some(id)), "{pod}");
        }
    }

    #[test]
    fn volume_without_log_at_first_start_is_empty() {
        let (id, cluster) = (MemberId(7), ClusterId(9));
        let noted = |state| RecordState::Record(Box::new(record(state)));
        assert_eq!(
            volume_of(&Data::None, &noted(MembershipState::Prepared { id, cluster }), false),
            member::Volume::Empty
        );

        for data in [Data::None, Data::WithoutLog] {
            assert_eq!(
                volume_of(&data, &noted(MembershipState::Running { id, cluster }), true),
                member::Volume::Empty
            );
            for state in [
                MembershipState::Bootstrapping { token: "1".to_owned() },
                MembershipState::Asked { cluster },
            ] {
                assert_eq!(volume_of(&data, &noted(state), false), member::Volume::Empty);
            }
        }

        let broken = Data::Unreadable("half a record".to_owned());
        let running = noted(MembershipState::Running { id, cluster });
        assert!(matches!(volume_of(&broken, &running, true), member::Volume::Unreadable(_)));
    }
}
