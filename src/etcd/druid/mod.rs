//! etcd-druid's annotations, and the statements about its behaviour that our messages quote.
//!
//! The release of etcd-druid that runs a cluster isn't known. So a statement that isn't true for
//! all supported releases begins with the first release for which it is, as in "since 0.39, …".

pub(crate) mod crd;
pub(crate) mod defaults;

use std::fmt;

use crate::base::text::phrase::{Phrase, plain};

/// A minor release of etcd-druid: 39 is 0.39.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Release {
    pub(crate) minor: u8,
}

impl Release {
    /// The oldest release that is tested. It is the first that can join a cluster.
    pub(crate) const OLDEST: Self = Self { minor: 38 };
}

impl fmt::Display for Release {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "0.{}", self.minor)
    }
}

/// Finalizer of each Etcd that etcd-druid runs, and of its Secrets.
pub(crate) const FINALIZER: &str = "druid.gardener.cloud/etcd-druid";
/// Annotation that, with the value `reconcile`, makes etcd-druid apply the spec.
pub(crate) const OPERATION: &str = "druid.gardener.cloud/operation";
/// Gardener's name for [`OPERATION`], which etcd-druid reads too.
pub(crate) const GARDENER_OPERATION: &str = "gardener.cloud/operation";
/// Annotation that, with any value, keeps etcd-druid from applying the spec.
pub(crate) const SUSPEND: &str = "druid.gardener.cloud/suspend-etcd-spec-reconcile";
/// Annotation that, with any value, makes etcd-druid create no pods and Services.
pub(crate) const WITHOUT_RUNTIME: &str =
    "druid.gardener.cloud/disable-etcd-runtime-component-creation";
/// What etcd-druid puts before an Etcd's name in a label of its Role.
pub(crate) const ROLE_LABEL_PREFIX: &str = "druid.gardener.cloud-etcd-";

/// Something that etcd-druid does. Displays as a clause of a message. Some clauses are incomplete:
/// the message adds the subject, or the value that follows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fact {
    /// The first release that does it, or [`Release::OLDEST`].
    pub(crate) since: Release,
    clause: &'static str,
}

const fn always(clause: &'static str) -> Fact {
    Fact { since: Release::OLDEST, clause }
}

const fn since(minor: u8, clause: &'static str) -> Fact {
    Fact { since: Release { minor }, clause }
}

impl fmt::Display for Fact {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.since > Release::OLDEST {
            write!(formatter, "since {}, ", self.since)?;
        }
        formatter.write_str(self.clause)
    }
}

impl From<Fact> for Phrase {
    fn from(fact: Fact) -> Self {
        plain(fact)
    }
}

// Members.

/// etcd-druid then also prunes these members from the join's record,
/// `status.bootstrapWithExistingCluster`. Earlier releases remove no member, and never change the
/// record.
pub(crate) const REMOVES_SOURCE_MEMBERS: Fact =
    since(39, "etcd-druid removes the source members that the spec no longer lists");
/// Whenever etcd-druid removes a member, it removes all members that this Etcd's spec doesn't name.
pub(crate) const REMOVES_JOINED_MEMBERS: Fact =
    since(39, "etcd-druid also removes the members that have joined this Etcd");
/// Once etcd-druid has pruned the join's whole record, it writes a new record with the source
/// members that the spec lists.
pub(crate) const RECORDS_AGAIN: Fact =
    since(39, "etcd-druid would record a join that never happened");
/// Concerns members that run outside of pods. etcd-druid removes them at every reconciliation, for
/// as long as the quorum holds.
pub(crate) const REMOVES_EXTERNAL_MEMBERS: Fact =
    since(39, "etcd-druid removes a member whose address isn't listed, even if it runs");
/// An edit of the source restarts the pods, since the source's members are in etcd's configuration,
/// and its endpoints in the pods' flags.
pub(crate) const RESTARTS_FOR_SOURCE: Fact = always("etcd-druid restarts the pods");

// The status.

/// A new Etcd needs no annotation. `status.observedGeneration` is behind until the spec is applied.
pub(crate) const WAITS_FOR_ANNOTATION: Fact =
    always("by default, etcd-druid applies this only on request");
/// See [`SUSPEND`].
pub(crate) const WAITS_WHILE_SUSPENDED: Fact =
    always("etcd-druid doesn't apply this while the Etcd is suspended");
/// The message continues with a number of members. etcd-druid fills `status.members` from the
/// Leases of the members that the spec names, whether or not the spec is applied. So the list is
/// empty at 0 replicas, and too short during a scale-in.
pub(crate) const FORGETS_SIZE: Fact = always("etcd-druid forgets that the cluster has");

// Manifests that break a cluster.

pub(crate) const IGNORES_SECURITY: Fact =
    always("etcd-druid ignores spec.security, and runs the cluster without it");
/// The readiness probe asks the backup container with the scheme of `spec.backup.tls`.
pub(crate) const NEEDS_BACKUP_TLS: Fact =
    always("under etcd-druid, pods with clientUrlTls never become ready without spec.backup.tls");
pub(crate) const NEEDS_WRAPPER: Fact =
    always("under etcd-druid, an image of plain etcd doesn't start");
/// What etcd-druid does instead of restoring the moment that an annotation requests.
pub(crate) const RESTORES_NEWEST: Fact = always("it restores the newest backup, or begins empty");
/// Happens if one store prefix begins with another. The message continues with the other Etcd.
pub(crate) const CONFUSES_PREFIXES: Fact =
    always("under etcd-druid, a restore can pick a snapshot of");
/// The subject is `spec.storageCapacity`.
pub(crate) const KEEPS_CAPACITY: Fact =
    always("can't change in etcd-druid's StatefulSet, and blocks all later updates");
pub(crate) const KEEPS_SERVICE_NAME: Fact = always(
    "if the StatefulSet was created without runtime components, it can't get a serviceName, and \
     etcd-druid applies no further change",
);
pub(crate) const LACKS_WEEKDAY_7: Fact =
    always("etcd-druid's backup container doesn't know weekday 7 and rejects the schedule");
