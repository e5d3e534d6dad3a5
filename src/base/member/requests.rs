//! Defines what the controller requests from a member's pod: to bootstrap a cluster, to leave one,
//! to remove another member, to carry out a task, and to back up at once.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use aws_lc_rs::digest;
use serde::{Deserialize, Serialize};

use crate::base::member::id::{ClusterId, MemberId};
use crate::base::member::security::PasswordRef;
use crate::base::text::hash_prefix;

/// Allows a pod to bootstrap a cluster. Each attempt has one permit. The controller grants the
/// permit to all pods, and each pod uses the permit once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapPermit {
    /// Names the attempt by the Etcd's UID and a number that increases. This is also etcd's
    /// `initial-cluster-token`, so that two attempts can never become one cluster.
    pub token: String,
    /// etcd's complete `initial-cluster`: `name=url,…`.
    pub initial_cluster: String,
    /// The backup that the cluster is restored from. `None` for an empty cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreRequest>,
}

/// Asks a member to restore a backup. The member does so alone, and the other members join
/// afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreRequest {
    /// URL of the store, in the form that `etcd-warden backup` takes.
    pub store: String,
    /// URL of the store's server. `None` for the provider's own server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint_url: Option<String>,
    /// Directory with the mounted credentials. `None` if the store needs none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<String>,
    /// The moment to recover: `latest`, a time, or the request before which the recovery stops.
    pub moment: String,
}

impl BootstrapPermit {
    /// Returns the token of an attempt.
    pub fn token(uid: &str, attempt: u32) -> String {
        format!("{uid}/{attempt}")
    }

    /// Returns the id that etcd gives to this permit's cluster, or `None` if the permit can't be
    /// read.
    pub fn cluster(&self) -> Option<ClusterId> {
        let mut ids = self.members()?.into_values().collect::<Vec<_>>();
        ids.sort_unstable();
        let bytes: Vec<u8> = ids.into_iter().flat_map(|MemberId(id)| id.to_be_bytes()).collect();
        Some(ClusterId(sha1_prefix(&bytes)))
    }

    /// Returns the id that etcd gives to a member of this permit's cluster, or `None` if the
    /// cluster has no such member.
    pub fn member(&self, name: &str) -> Option<MemberId> {
        self.members()?.get(name).copied()
    }

    /// Computes the members' ids from their sorted URLs and the token, as etcd 3.4 to 3.7 do
    /// (`computeMemberID`).
    fn members(&self) -> Option<BTreeMap<&str, MemberId>> {
        let mut urls: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for entry in self.initial_cluster.split(',') {
            let (name, url) = entry.split_once('=')?;
            urls.entry(name).or_default().push(url);
        }

        Some(urls.into_iter().map(|(name, urls)| (name, self.member_id(urls))).collect())
    }

    fn member_id(&self, mut urls: Vec<&str>) -> MemberId {
        urls.sort_unstable();
        MemberId(sha1_prefix((urls.concat() + &self.token).as_bytes()))
    }
}

/// Returns the first eight bytes of the SHA-1.
fn sha1_prefix(bytes: &[u8]) -> u64 {
    hash_prefix(&digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, bytes))
}

/// Asks a member to leave its cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RemovalRequest {
    /// The member that must remove itself. An agent ignores a request for any other member than its
    /// own.
    pub member: MemberId,
}

/// Asks a member to remove another member, which can't remove itself: that member belongs to the
/// source cluster, or doesn't run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EvictionRequest {
    /// The member to remove.
    pub member: MemberId,
    /// The member's name in the spec. A member that etcd lists under another name isn't removed,
    /// unless the spec needs an alias for that name, as for `default`.
    pub name: String,
    /// The peer URLs that the controller knows. A member that has none of these URLs isn't removed.
    pub peer_urls: Vec<String>,
}

/// Asks a member to do something once. An agent ignores a task that it doesn't know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskRequest {
    /// Identifies the request, for example by the time of a schedule. The member does nothing twice
    /// for the same id.
    #[serde(rename = "occasion")]
    pub request_id: String,
    /// What to do.
    pub task: Task,
}

/// Everything that a member can be asked to do once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all_fields = "camelCase")]
pub enum Task {
    /// Defragment the member's database, if there is something to gain.
    #[serde(rename = "defragment")]
    Defragment {
        /// Time limit in seconds.
        seconds: u64,
    },
    /// Take over leadership.
    #[serde(rename = "lead")]
    Lead,
    /// Drop the history of the cluster's keys.
    #[serde(rename = "compact")]
    Compact {
        /// The oldest revision that stays. `None` for the current revision.
        revision: Option<NonZeroU64>,
    },
    /// Check once that the voters have the same keys, before a member is taken away.
    #[serde(rename = "compare")]
    Compare {
        /// The member that isn't compared.
        without: MemberId,
    },
    /// Compare the keys of all voters while clients write. The report has the result for as long as
    /// the pod has the request.
    #[serde(rename = "compareMembers")]
    CompareMembers,
    /// Like `CompareMembers`, but also by etcd's `HashKV`, even if that pauses each member for a
    /// while.
    #[serde(rename = "hashMembers")]
    HashMembers,
    /// Clear the alarm `CORRUPT`, if all voters have the same keys.
    #[serde(rename = "clearCorruption")]
    ClearCorruption,
    /// Report the last entry of a cluster's WAL on this member's volume.
    #[serde(rename = "inspect")]
    Inspect {
        /// The present cluster, or a former one.
        cluster: ClusterId,
    },
    /// Create the data of a new cluster.
    #[serde(rename = "prepare")]
    Prepare(Box<Preparation>),
    /// Delete what the volume has of a former cluster.
    #[serde(rename = "discard")]
    Discard {
        /// The former cluster.
        cluster: ClusterId,
    },
    /// Give root and the user for applications these passwords, and enable authentication.
    #[serde(rename = "enableAuthentication")]
    EnableAuthentication {
        /// Where root's password is.
        root: PasswordRef,
        /// Where the password for applications is.
        application: PasswordRef,
    },
    /// Like `EnableAuthentication`, for the users in the members' ConfigMap. Also delete the users
    /// that are no longer declared.
    #[serde(rename = "syncUsers")]
    SyncUsers {
        /// The `revision` that `users.json` in the ConfigMap must have. It isn't a revision of
        /// etcd.
        revision: String,
    },
    /// Disable authentication. The users stay.
    #[serde(rename = "disableAuthentication")]
    DisableAuthentication,
    /// Enable etcd's downgrade, and wait until the data of every member can be read by the earlier
    /// minor.
    #[serde(rename = "enableDowngrade")]
    EnableDowngrade {
        /// The earlier minor, such as `3.5`.
        minor: String,
    },
    /// Cancel etcd's downgrade, if one is enabled.
    #[serde(rename = "cancelDowngrade")]
    CancelDowngrade,
}

impl Task {
    /// Whether the task reports a `Comparison` in the report's `stamp`, for as long as the pod has
    /// the request. `Compare` doesn't: it has a `TaskResult`.
    pub(crate) const fn reports_in_stamp(&self) -> bool {
        matches!(self, Self::CompareMembers | Self::HashMembers)
    }

    /// Returns the name of this kind of task.
    pub(crate) const fn kind(&self) -> &'static str {
        match self {
            Self::Defragment { .. } => "defragment",
            Self::Lead => "lead",
            Self::Compact { .. } => "compact",
            Self::Compare { .. } => "compare",
            Self::CompareMembers => "compareMembers",
            Self::HashMembers => "hashMembers",
            Self::ClearCorruption => "clearCorruption",
            Self::Inspect { .. } => "inspect",
            Self::Prepare(_) => "prepare",
            Self::Discard { .. } => "discard",
            Self::SyncUsers { .. } => "syncUsers",
            Self::EnableAuthentication { .. } => "enableAuthentication",
            Self::DisableAuthentication => "disableAuthentication",
            Self::EnableDowngrade { .. } => "enableDowngrade",
            Self::CancelDowngrade => "cancelDowngrade",
        }
    }

    /// Whether the task only needs the volume, and is also carried out while etcd doesn't run.
    pub(crate) const fn is_about_volume(&self) -> bool {
        matches!(self, Self::Inspect { .. } | Self::Prepare(_) | Self::Discard { .. })
    }
}

/// Asks the backup process of a member's pod for a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotRequest {
    /// Identifies the request. The process takes no second snapshot for the same id.
    #[serde(rename = "occasion")]
    pub request_id: String,
    /// Whether a full snapshot is wanted. Otherwise, the process uploads the changes that the store
    /// doesn't contain yet.
    pub full: bool,
}

/// Asks a member to create the data of a new cluster next to the present data, for a succession.
/// The member runs on the new data once the controller has recorded that cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preparation {
    /// The new cluster, which has this member alone. The keys come from the permit's backup, if the
    /// permit has one.
    pub permit: BootstrapPermit,
    /// The cluster whose data on the volume supplies the keys, if the permit has no backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<ClusterId>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::member::format::{decode, encode};

    #[test]
    fn incomplete_permit_is_rejected() {
        let permit = BootstrapPermit {
            token: BootstrapPermit::token("u", 2),
            initial_cluster: "a=http://a:2380".to_owned(),
            restore: None,
        };
        let json = encode(&permit);
        assert_eq!(json, r#"{"format":1,"token":"u/2","initialCluster":"a=http://a:2380"}"#);
        assert_eq!(decode(&json), Ok(permit));
        assert!(decode::<BootstrapPermit>(r#"{"token":"u/2"}"#).is_err());
        assert!(decode::<RemovalRequest>(r#"{"member":"zz"}"#).is_err());
    }

    #[test]
    fn first_tasks_keep_the_json_that_every_agent_reads() {
        for (task, json) in [
            (Task::Lead, r#""lead""#),
            (Task::Defragment { seconds: 5 }, r#"{"defragment":{"seconds":5}}"#),
        ] {
            let request = TaskRequest { request_id: "now".to_owned(), task };
            let text = format!(r#"{{"format":1,"occasion":"now","task":{json}}}"#);
            assert_eq!(encode(&request), text);
            assert_eq!(decode(&text), Ok(request));
        }
    }

    /// etcd logs these ids as its own if it starts without any flags.
    #[test]
    fn permit_ids_match_etcd() {
        let permit_for = |initial_cluster: &str| BootstrapPermit {
            token: "etcd-cluster".to_owned(),
            initial_cluster: initial_cluster.to_owned(),
            restore: None,
        };
        let default = permit_for("default=http://localhost:2380");
        assert_eq!(default.member("default"), Some(MemberId(0x8e9e_05c5_2164_694d)));
        assert_eq!(default.cluster(), Some(ClusterId(0xcdf8_1819_4e3a_8c32)));
        assert_eq!(default.member("another"), None);

        let turned = [
            permit_for("a=http://a:1,a=http://b:1,b=http://c:1"),
            permit_for("b=http://c:1,a=http://b:1,a=http://a:1"),
        ];
        assert_eq!(turned[0].cluster(), turned[1].cluster());
        assert_eq!(turned[0].member("a"), turned[1].member("a"));
        assert_eq!((permit_for("").cluster(), permit_for("a").member("a")), (None, None));
    }
}
