//! Defines what a member reports about itself, in one annotation on the member's pod. The agent
//! writes the report after each change, and renews the report every five minutes.

use crate::base::member::format::{decode, encode, known};
use crate::base::member::id::{ClusterId, MemberId};
use crate::base::member::security::SecurityReport;
use crate::base::member::stamp::Stamp;
use crate::base::member::starts::SeenStarts;
use crate::base::member::succession::LastEntry;
use crate::base::member::usage::Usage;
use crate::base::pb::etcdserverpb::Member;
use serde::{Deserialize, Deserializer, Serialize};

/// A member's report. If `security`, `usage` or `stamp` can't be parsed, only that part gets its
/// default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// UID of the Etcd that the member belongs to.
    pub etcd: String,
    /// When this agent started, in UTC (RFC 3339). A report from before the container's start is
    /// that of an earlier agent.
    pub started: String,
    /// Name of the member.
    pub name: String,
    /// Version of the etcd binary in the image, such as `3.6.16`. `None` until the agent has asked
    /// the binary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_version: Option<String>,
    /// Content of the volume.
    #[serde(deserialize_with = "volume")]
    pub volume: Volume,
    /// Index of a raft entry that the member is known to have committed. If a volume's WAL ends
    /// before this index, the volume was rolled back to an older state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub committed: Option<u64>,
    /// The member's id, once the member has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<MemberId>,
    /// The cluster that the member belongs to, or is about to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterId>,
    /// Role of the member in the cluster. `None` while etcd doesn't run or doesn't answer.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "known")]
    pub role: Option<Role>,
    /// Members of the cluster, from the last linearizable member list. Empty if there was none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<Listed>,
    /// Alarms that are raised in the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alarms: Vec<Alarm>,
    /// Token of the last permit to bootstrap a cluster that the pod has used. A permit is never
    /// used again.
    #[serde(default, rename = "took", skip_serializing_if = "Option::is_none")]
    pub used_permit: Option<String>,
    /// Whether a CA file has changed since etcd started. etcd reads these files only once, and must
    /// restart to trust the new content.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ca_changed: bool,
    /// The member's certificate that expires first, once two thirds of the lifetime are over. The
    /// certificate should have been renewed by then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiring: Option<Expiring>,
    /// How much of the quota the database uses, in percent: from 80 on, in steps of 5. `None`
    /// below 80.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_used: Option<u8>,
    /// Whether the WAL holds requests of the v2 API, which etcd 3.5 wrote, 3.6 reads and 3.7 can't
    /// read. `None` if unknown, and for all minor versions but 3.6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holds_v2: Option<bool>,
    /// Whether the member has left the cluster at the controller's request.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub left: bool,
    /// How far this member is with the removal of another member. `None` if the controller hasn't
    /// requested a removal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub eviction: Option<Eviction>,
    /// The result of the last task. Agents up to 0.8.0 list earlier results too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<TaskResult>,
    /// What the member waits for, if anything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<Waiting>,
    /// How far a learner has caught up. `None` for a voter, and if the leader's status isn't known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// The state of TLS and authentication.
    #[serde(default, skip_serializing_if = "SecurityReport::is_empty", deserialize_with = "known")]
    pub security: SecurityReport,
    /// How much disk, CPU and memory etcd takes.
    #[serde(default, skip_serializing_if = "Usage::is_empty", deserialize_with = "known")]
    pub usage: Usage,
    /// When the report was written, and the agent's further findings.
    #[serde(default, skip_serializing_if = "Stamp::is_empty", deserialize_with = "known")]
    pub stamp: Stamp,
}

/// A certificate that expires soon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Expiring {
    /// The certificate's file in the member's container.
    pub file: String,
    /// When the certificate expires, in UTC (RFC 3339).
    pub at: String,
}

/// Reads the content of the volume. A kind that only a later release knows counts as unreadable.
fn volume<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Volume, D::Error> {
    let found = serde_json::Value::deserialize(deserializer)?;
    let unknown = |error| {
        Volume::Unreadable(format!("its agent reports what this release can't read: {error}"))
    };
    Ok(serde_json::from_value(found).unwrap_or_else(unknown))
}

/// An alarm of etcd. The cluster rejects writes until the alarm is disarmed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Alarm {
    /// etcd's name for the kind of alarm: `NOSPACE` or `CORRUPT`.
    pub kind: String,
    /// The member that raised the alarm.
    pub member: MemberId,
}

impl Alarm {
    /// Names the alarm and its member. etcd raises an alarm for the id 0 if it can't tell the
    /// member.
    pub(crate) fn describe(&self, members: &[Member]) -> String {
        let Self { kind, member } = self;
        match members.iter().find(|listed| listed.id == member.0) {
            Some(listed) => format!("{kind} at {}", listed.name),
            None if member.0 == 0 => kind.clone(),
            None => format!("{kind} at member {member}"),
        }
    }
}

/// The removal of another member, at the controller's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Eviction {
    /// The member to remove.
    pub member: MemberId,
    /// Message for a person: why the member isn't removed yet. `None` once the member is no longer
    /// listed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
}

/// The result of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TaskResult {
    /// The kind of task.
    pub kind: String,
    /// The id of the request.
    #[serde(rename = "occasion")]
    pub request_id: String,
    /// What was done, or why the task failed. For a person.
    pub message: String,
    /// Whether the task failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub failed: bool,
    /// Where the WAL ends, for the task `inspect`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "known")]
    pub last_entry: Option<LastEntry>,
}

/// How far a learner has caught up with the leader, according to the status of both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// Revision of the learner's key space.
    pub revision: u64,
    /// Revision of the leader's key space.
    pub leader_revision: u64,
    /// Size of the learner's database, in bytes.
    pub bytes: u64,
    /// Size of the leader's database, in bytes.
    pub leader_bytes: u64,
}

/// Content of a member's volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all_fields = "camelCase")]
pub enum Volume {
    /// There is no data, and no record of an earlier start. Also reported while etcd starts for the
    /// first time and creates its data.
    #[serde(rename = "empty")]
    Empty,
    /// There is a member's data.
    #[serde(rename = "data")]
    Data {
        /// Id of the member, from the WAL.
        member: MemberId,
        /// Id of the cluster, from the WAL.
        cluster: ClusterId,
        /// How often etcd was started on this volume.
        starts: u64,
    },
    /// There is something that can't be read. No new cluster is ever formed on such a volume.
    #[serde(rename = "unreadable")]
    Unreadable(String),
}

/// Whether a report proves that its member can't help to form a quorum: it has left or was removed,
/// or its data is missing, lost or rolled back. To vote, it must first join a cluster that has a
/// quorum.
pub(crate) fn has_no_vote(
    volume: Option<&Volume>,
    why: Option<WaitReason>,
    has_left: bool,
) -> bool {
    has_left
        || matches!(
            (volume, why),
            (Some(Volume::Empty), _)
                | (Some(Volume::Unreadable(_)), Some(WaitReason::DataLost))
                | (_, Some(WaitReason::RolledBack | WaitReason::Removed))
        )
}

/// Role of a member in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// The member replicates the Raft log, but has no vote.
    #[serde(rename = "learner")]
    Learner,
    /// The member votes.
    #[serde(rename = "voter")]
    Voter,
    /// The member votes, and leads the cluster.
    #[serde(rename = "leader")]
    Leader,
}

/// One member of the member list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Listed {
    /// Id of the member.
    pub id: MemberId,
    /// Name of the member. Empty if the member's etcd has never started.
    pub name: String,
    /// Whether the member is a learner, which has no vote.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub learner: bool,
    /// Whether the reporting member finds this member unreachable or unhealthy. The field is stored
    /// as `unwell`, since the controller of an earlier release would ignore another name, and take
    /// the member for healthy.
    #[serde(default, rename = "unwell", skip_serializing_if = "std::ops::Not::not")]
    pub unhealthy: bool,
}

/// What a member waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Waiting {
    /// Kind of the reason.
    pub why: WaitReason,
    /// Message for a person: the address or the member that this member waits for, what is wrong
    /// there, and the remedy.
    pub message: String,
    /// Since when the member has waited, in UTC (RFC 3339).
    pub since: String,
}

impl Waiting {
    /// How the message begins if only etcd was killed, and its agent wasn't. Under cgroup v1, the
    /// OOM killer does that.
    pub(crate) const KILLED: &str = "etcd was killed (signal 9)";

    pub(crate) fn was_killed(&self) -> bool {
        self.message.starts_with(Self::KILLED)
    }
}

/// Why a member waits. The set is closed, so that conditions and metrics have a bounded number of
/// reasons. The aliases are the names that older releases wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
pub enum WaitReason {
    /// The controller has not started the bootstrap yet.
    #[serde(rename = "AwaitingBootstrap", alias = "NoWord")]
    #[strum(serialize = "AwaitingBootstrap")]
    AwaitingBootstrap,
    /// The API server doesn't answer, or the answer lacks what the agent needs.
    #[serde(rename = "ApiServer")]
    #[strum(serialize = "ApiServer")]
    ApiServer,
    /// The cluster that the member belongs to or joins answers at none of its endpoints.
    #[serde(rename = "Unreachable")]
    #[strum(serialize = "Unreachable")]
    Unreachable,
    /// This member or a peer rejects a certificate.
    #[serde(rename = "Certificate")]
    #[strum(serialize = "Certificate")]
    Certificate,
    /// The cluster requires a user with a password, and the agent has none.
    #[serde(rename = "Authentication")]
    #[strum(serialize = "Authentication")]
    Authentication,
    /// The source members in the spec and in the live cluster differ, or the data of the source
    /// can't be copied.
    #[serde(rename = "SourceMismatch", alias = "SourceDiffers")]
    #[strum(serialize = "SourceMismatch")]
    SourceMismatch,
    /// A voter of the cluster is unhealthy, or an alarm is raised.
    #[serde(rename = "Unhealthy")]
    #[strum(serialize = "Unhealthy")]
    Unhealthy,
    /// Another member is a learner. Members join one at a time.
    #[serde(rename = "OtherLearner")]
    #[strum(serialize = "OtherLearner")]
    OtherLearner,
    /// The version of this etcd isn't compatible with the cluster's.
    #[serde(rename = "Version")]
    #[strum(serialize = "Version")]
    Version,
    /// The volume or the quota is too small for the cluster's database.
    #[serde(rename = "Space")]
    #[strum(serialize = "Space")]
    Space,
    /// The volume holds data of another cluster or another member. A person must decide what
    /// happens to the data.
    #[serde(rename = "ForeignData")]
    #[strum(serialize = "ForeignData")]
    ForeignData,
    /// The volume was rolled back, emptied or damaged.
    #[serde(rename = "DataLost", alias = "LostData")]
    #[strum(serialize = "DataLost")]
    DataLost,
    /// Another member has this member's name or one of this member's URLs.
    #[serde(rename = "Collision")]
    #[strum(serialize = "Collision")]
    Collision,
    /// The member was removed from the cluster.
    #[serde(rename = "Removed")]
    #[strum(serialize = "Removed")]
    Removed,
    /// The member has not caught up enough to be promoted.
    #[serde(rename = "CatchingUp")]
    #[strum(serialize = "CatchingUp")]
    CatchingUp,
    /// etcd exits again and again.
    #[serde(rename = "EtcdCrashLooping", alias = "EtcdEnds")]
    #[strum(serialize = "EtcdCrashLooping")]
    EtcdCrashLooping,
    /// The image or the configuration can't be used.
    #[serde(rename = "Configuration")]
    #[strum(serialize = "Configuration")]
    Configuration,
    /// The Etcd is being deleted, or scaled in below this pod. The pod has no member yet, and
    /// doesn't join any more.
    #[serde(rename = "Terminating", alias = "Ending")]
    #[strum(serialize = "Terminating")]
    Terminating,
    /// The volume was rolled back to an older state, so the member has forgotten acknowledged
    /// entries.
    #[serde(rename = "RolledBack")]
    #[strum(serialize = "RolledBack")]
    RolledBack,
    /// The member is still recovering the backup that the cluster is restored from.
    #[serde(rename = "Restoring")]
    #[strum(serialize = "Restoring")]
    Restoring,
    /// The backup that the cluster is restored from can't be recovered.
    #[serde(rename = "RestoreFailed")]
    #[strum(serialize = "RestoreFailed")]
    RestoreFailed,
    /// A reason that only a later release knows. The message has the explanation.
    #[serde(rename = "Other", other)]
    #[strum(serialize = "Other")]
    Other,
}

impl WaitReason {
    /// All reasons.
    pub(crate) const ALL: [Self; 22] = [
        Self::AwaitingBootstrap,
        Self::ApiServer,
        Self::Unreachable,
        Self::Certificate,
        Self::Authentication,
        Self::SourceMismatch,
        Self::Unhealthy,
        Self::OtherLearner,
        Self::Version,
        Self::Space,
        Self::ForeignData,
        Self::DataLost,
        Self::Collision,
        Self::Removed,
        Self::CatchingUp,
        Self::EtcdCrashLooping,
        Self::Configuration,
        Self::Terminating,
        Self::RolledBack,
        Self::Restoring,
        Self::RestoreFailed,
        Self::Other,
    ];

    /// Whether etcd can't run in the pod for this reason. A restart of the pod then costs the
    /// cluster nothing more.
    pub(crate) const fn prevents_etcd(self) -> bool {
        match self {
            Self::Configuration | Self::EtcdCrashLooping | Self::Version | Self::Space => true,
            Self::AwaitingBootstrap
            | Self::ApiServer
            | Self::Unreachable
            | Self::Certificate
            | Self::Authentication
            | Self::SourceMismatch
            | Self::Unhealthy
            | Self::OtherLearner
            | Self::ForeignData
            | Self::DataLost
            | Self::Collision
            | Self::Removed
            | Self::CatchingUp
            | Self::Terminating
            | Self::RolledBack
            | Self::Restoring
            | Self::RestoreFailed
            | Self::Other => false,
        }
    }

    /// Whether the member waits for the rest of its cluster, which may be gone for good.
    pub(crate) const fn is_about_the_cluster(self) -> bool {
        match self {
            Self::Unreachable | Self::Unhealthy => true,
            Self::AwaitingBootstrap
            | Self::ApiServer
            | Self::Certificate
            | Self::Authentication
            | Self::SourceMismatch
            | Self::OtherLearner
            | Self::Version
            | Self::Space
            | Self::ForeignData
            | Self::DataLost
            | Self::Collision
            | Self::Removed
            | Self::CatchingUp
            | Self::EtcdCrashLooping
            | Self::Configuration
            | Self::Terminating
            | Self::RolledBack
            | Self::Restoring
            | Self::RestoreFailed
            | Self::Other => false,
        }
    }
}

/// Error for a report that is too long for the annotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the report has {0} bytes; at most {max} are read", max = Report::BYTES_MAX)]
pub struct ReportSizeError(usize);

impl Report {
    /// Longest report that is read, in bytes.
    pub(crate) const BYTES_MAX: usize = 4096;

    /// Creates the report of a member that has just started. Nothing is known about the member yet,
    /// and the volume counts as empty.
    pub fn new(etcd: String, started: String, name: String) -> Self {
        Self {
            etcd,
            started,
            name,
            etcd_version: None,
            volume: Volume::Empty,
            committed: None,
            id: None,
            cluster: None,
            role: None,
            members: Vec::new(),
            alarms: Vec::new(),
            used_permit: None,
            ca_changed: false,
            expiring: None,
            quota_used: None,
            holds_v2: None,
            left: false,
            eviction: None,
            tasks: Vec::new(),
            waiting: None,
            progress: None,
            security: SecurityReport::default(),
            usage: Usage::default(),
            stamp: Stamp::default(),
        }
    }

    /// Returns the member's number of starts and its committed index, which later reveal a
    /// rolled-back volume. Returns `None` if the volume is unreadable, or holds another member's
    /// data. Also returns `None` for a removed id, which must not replace the member's present id.
    pub fn seen_starts(&self) -> Option<SeenStarts> {
        let is_unlisted = !self.members.is_empty()
            && self.members.iter().all(|listed| Some(listed.id) != self.id);
        let has_foreign_data =
            self.waiting.as_ref().is_some_and(|waiting| waiting.why == WaitReason::ForeignData);
        if is_unlisted || has_foreign_data {
            return None;
        }

        let committed = self.committed.unwrap_or_default();
        match self.volume {
            Volume::Data { member, starts, .. } => {
                (self.id == Some(member)).then_some(SeenStarts { member, starts, committed })
            }
            Volume::Empty => self.id.map(|member| SeenStarts { member, starts: 0, committed }),
            Volume::Unreadable(_) => None,
        }
    }

    /// Returns the member id in the volume's data, or the reported id if there is no readable data.
    /// If the volumes of two pods were exchanged, that is the other pod's id.
    pub(crate) fn held_id(&self) -> Option<MemberId> {
        // The id in another cluster's data means nothing here, so the member list must show one.
        if self.stamp.volume.is_foreign {
            return self.members.iter().find(|listed| listed.name == self.name).map(|own| own.id);
        }

        match self.volume {
            Volume::Data { member, .. } => Some(member),
            Volume::Empty | Volume::Unreadable(_) => self.id,
        }
    }

    /// Returns the result of a task that the member has carried out.
    pub fn result_of(&self, request_id: &str) -> Option<&TaskResult> {
        self.tasks.iter().find(|result| result.request_id == request_id)
    }

    /// Reads an annotation. The error explains what is wrong with the text.
    pub fn read(annotation: &str) -> Result<Self, String> {
        if annotation.len() > Self::BYTES_MAX {
            return Err(ReportSizeError(annotation.len()).to_string());
        }

        let mut report: Self = decode(annotation)?;
        // Releases up to 0.7.0 report the WAL's last entry only in the text of the message.
        for result in report.tasks.iter_mut().filter(|result| result.last_entry.is_none()) {
            result.last_entry = LastEntry::from_stored_message(&result.message);
        }
        Ok(report)
    }

    /// Returns the annotation's text. If the text is too long, cuts the beginning of
    /// `waiting.message`, since the end of a program's output explains most. If that isn't enough,
    /// leaves out the member list.
    pub fn annotation(&self) -> Result<String, ReportSizeError> {
        let mut report = self.clone();
        let mut written = encode(&report);
        while written.len() > Self::BYTES_MAX && report.cut_message(written.len() - Self::BYTES_MAX)
        {
            written = encode(&report);
        }

        if written.len() > Self::BYTES_MAX {
            report.members.clear();
            written = encode(&report);
        }
        if written.len() <= Self::BYTES_MAX {
            Ok(written)
        } else {
            Err(ReportSizeError(written.len()))
        }
    }

    /// Cuts the beginning of `waiting.message`, given that the report has `excess` bytes too many.
    /// Returns whether there was anything to cut.
    fn cut_message(&mut self, excess: usize) -> bool {
        const MARK: char = '…';
        // One byte becomes at most six in JSON. So a sixth of the excess is the least that must go,
        // and the caller repeats the cut until the report fits.
        const ESCAPED_BYTES_MAX: usize = 6;

        let Some(waiting) = &mut self.waiting else { return false };
        let kept = waiting.message.trim_start_matches(MARK);
        if kept.is_empty() {
            return false;
        }

        let from = kept.ceil_char_boundary(excess.div_ceil(ESCAPED_BYTES_MAX));
        waiting.message = format!("{MARK}{}", kept.get(from..).unwrap_or_default());
        true
    }

    /// Whether two reports have the same content. Since when a member has waited makes no
    /// difference.
    pub(crate) fn says_the_same_as(&self, other: &Self) -> bool {
        self.without_wait_time() == other.without_wait_time()
    }

    fn without_wait_time(&self) -> Self {
        let mut report = self.clone();
        if let Some(waiting) = &mut report.waiting {
            waiting.since.clear();
        }
        report
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report() -> Report {
        Report::new("5d1c".to_owned(), "2026-11-29T20:00:00Z".to_owned(), "main-0".to_owned())
    }

    fn waiting(message: &str, since: &str) -> Waiting {
        Waiting {
            why: WaitReason::Unreachable,
            message: message.to_owned(),
            since: since.to_owned(),
        }
    }

    #[test]
    fn read_returns_written_report() {
        let full = Report {
            etcd_version: Some("3.6.16".to_owned()),
            volume: Volume::Data { member: MemberId(7), cluster: ClusterId(9), starts: 2 },
            committed: Some(812),
            id: Some(MemberId(7)),
            cluster: Some(ClusterId(9)),
            alarms: vec![Alarm { kind: "NOSPACE".to_owned(), member: MemberId(7) }],
            role: Some(Role::Leader),
            members: vec![Listed {
                id: MemberId(7),
                name: "main-0".to_owned(),
                learner: false,
                unhealthy: true,
            }],
            used_permit: Some("5d1c/1".to_owned()),
            ca_changed: true,
            holds_v2: Some(true),
            eviction: Some(Eviction { member: MemberId(8), waiting: Some("not yet".to_owned()) }),
            tasks: vec![TaskResult {
                kind: "lead".to_owned(),
                request_id: "now".to_owned(),
                message: "done".to_owned(),
                failed: true,
                last_entry: Some(LastEntry { term: 2, index: 812 }),
            }],
            waiting: Some(waiting("\"quoted\"\n", "2026-11-29T20:00:00Z")),
            progress: Some(Progress {
                revision: 1,
                leader_revision: 20,
                bytes: 300,
                leader_bytes: 4000,
            }),
            ..report()
        };
        for report in [report(), full] {
            assert_eq!(Report::read(&report.annotation().unwrap()), Ok(report));
        }
    }

    /// It joined again, and then got its former volume back.
    #[test]
    fn removed_id_says_nothing_about_the_present_member() {
        let member = MemberId(7);
        let volume = Volume::Data { member, cluster: ClusterId(9), starts: 2 };
        let mut report = Report { id: Some(member), volume, ..report() };
        assert_eq!(report.seen_starts(), Some(SeenStarts { member, starts: 2, committed: 0 }));

        let listed =
            |id| Listed { id, name: "main-0".to_owned(), learner: false, unhealthy: false };
        report.members = vec![listed(MemberId(8))];
        assert_eq!(report.seen_starts(), None);

        report.members.push(listed(member));
        assert!(report.seen_starts().is_some());
    }

    #[test]
    fn wait_reason_is_stored_as_it_is_shown() {
        for why in WaitReason::ALL {
            assert_eq!(serde_json::to_value(why).unwrap(), why.to_string());
        }
    }

    #[test]
    fn all_wait_reasons_are_listed() {
        for (at, why) in WaitReason::ALL.into_iter().enumerate() {
            assert_eq!(why as usize, at, "{why:?}");
        }
        // `Other` is the last reason. A new one comes before it, and this test fails until the list
        // has it, too.
        assert_eq!(WaitReason::ALL.last(), Some(&WaitReason::Other));
    }

    #[test]
    fn read_ignores_unknown_parts_of_later_release() {
        let mut json: serde_json::Value =
            serde_json::from_str(&report().annotation().unwrap()).unwrap();
        json["more"] = 1.into();
        json["role"] = "NewRole".into();
        json["waiting"] =
            serde_json::json!({"why": "NewReason", "message": "m", "since": "", "more": 1});

        let waiting =
            Waiting { why: WaitReason::Other, message: "m".to_owned(), since: String::new() };
        assert_eq!(
            Report::read(&json.to_string()),
            Ok(Report { waiting: Some(waiting), ..report() })
        );
        json["volume"] = serde_json::json!({"encrypted": {}});
        let read = Report::read(&json.to_string()).unwrap();
        assert!(
            matches!(read.volume, Volume::Unreadable(_)),
            "never taken for an empty one: {read:?}"
        );
        assert!(Report::read(&" ".repeat(4097)).unwrap_err().contains("4097"));
    }

    #[test]
    fn unreadable_part_loses_only_itself() {
        let mut whole = report();
        whole.security.rejected = Some("another CA".to_owned());
        whole.usage.memory_bytes = 5;
        whole.stamp.volume.disk_fails = true;

        for (part, field, expected) in [
            (
                "security",
                "rejected",
                Report { security: SecurityReport::default(), ..whole.clone() },
            ),
            ("usage", "memoryBytes", Report { usage: Usage::default(), ..whole.clone() }),
            ("stamp", "term", Report { stamp: Stamp::default(), ..whole.clone() }),
        ] {
            let mut json = serde_json::to_value(&whole).unwrap();
            json[part]["more"] = 1.into();
            assert_eq!(Report::read(&json.to_string()).unwrap(), whole, "{part}");

            json[part][field] = serde_json::json!({"later": true});
            assert_eq!(Report::read(&json.to_string()).unwrap(), expected, "{part}");
        }
    }

    #[test]
    fn stamp_is_one_flat_object() {
        let stamp = serde_json::json!({
            "written": "2026-11-29T20:00:00Z",
            "storedReplicas": 3,
            "comparing": 40,
            "quotas": {MemberId(7).to_string(): u64::MAX},
            "rejectsEviction": true,
        });
        let mut json = serde_json::to_value(report()).unwrap();
        json["stamp"] = stamp;

        let read = Report::read(&json.to_string()).unwrap();
        assert_eq!(read.stamp.volume.stored_replicas, Some(3));
        assert_eq!(read.stamp.keys.comparing, Some(40));
        assert_eq!(read.stamp.cluster.quotas[&MemberId(7)], u64::MAX);
        assert_eq!(serde_json::to_value(&read).unwrap(), json);
    }

    #[test]
    fn long_message_keeps_its_end() {
        let long = format!("{}ä and the cause", "é\"".repeat(5000));
        let report = Report { waiting: Some(waiting(&long, "")), ..report() };
        let annotation = report.annotation().unwrap();
        assert!(annotation.len() <= Report::BYTES_MAX);

        let message = Report::read(&annotation).unwrap().waiting.unwrap().message;
        assert!(message.starts_with('…'), "{message}");
        assert!(message.ends_with("ä and the cause"), "{message}");
    }

    #[test]
    fn long_member_list_is_left_out() {
        let listed = |id| Listed {
            id: MemberId(id),
            name: "n".repeat(250),
            learner: false,
            unhealthy: false,
        };
        let report = Report { members: (0..20).map(listed).collect(), ..report() };
        assert!(Report::read(&report.annotation().unwrap()).unwrap().members.is_empty());
    }

    #[test]
    fn comparison_ignores_since_when_a_member_waits() {
        let (early, late) = (waiting("m", "1"), waiting("m", "2"));
        let report_waiting = |waiting| Report { waiting: Some(waiting), ..report() };
        assert!(report_waiting(early.clone()).says_the_same_as(&report_waiting(late)));
        assert!(!report_waiting(early).says_the_same_as(&report_waiting(waiting("n", "1"))));
    }
}
