//! The table of the annotations of an Etcd. Admission checks names and values by this table, which
//! also generates the reference.

use jiff::Timestamp;

use super::json::audit::{Content, content};
use super::{
    ALLOW_QUORUM_LOSS, DEFRAGMENT, DELETION_PROTECTION, LEAD, RESTART, RESTORE, RESTORE_PREFIX,
    is_key,
};
use crate::base::text::typos::is_similar;
use crate::base::util::moment::{Moment, ParseMomentError};

/// Beginning of the name of each annotation of this program.
pub(crate) const PREFIX: &str = "etcd-warden.dev/";
/// The value of [`RESTORE`] that restores the latest backup, or starts empty if there is none.
pub(crate) const LATEST_OR_EMPTY: &str = "latest-or-empty";
/// Annotation with the number of members of a cluster that etcd-druid hibernates or scales in.
/// The status loses that number.
pub(crate) const HIBERNATED_REPLICAS: &str = "etcd-warden.dev/hibernated-replicas";
/// Annotation that, with the value `"true"`, says that the members of the source cluster were
/// removed by hand.
pub(crate) const SOURCES_REMOVED: &str = "etcd-warden.dev/sources-removed";
/// Annotation with the source members that may leave although nothing proves that the other members
/// have the same data.
pub(crate) const ALLOW_SOURCE_REMOVAL: &str = "etcd-warden.dev/allow-source-removal";

/// Annotation that, with the value `"true"`, says that the Etcd lacks TLS on purpose.
pub(crate) const ALLOW_INSECURE: &str = "etcd-warden.dev/allow-insecure";

/// Parses the value of [`ALLOW_SOURCE_REMOVAL`].
pub(crate) fn member_names(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim)
}

/// Annotation that requests a comparison of all voters.
pub(crate) const COMPARE: &str = "etcd-warden.dev/compare";
/// The value of [`COMPARE`] that accepts a pause of each member.
pub(crate) const ALLOW_PAUSE: &str = "allow-pause";

/// Annotation with the id of the cluster that the controller is to take over from etcd-druid.
pub(crate) const TAKEOVER: &str = "etcd-warden.dev/takeover";
/// Annotation that, with the value `"true"`, leaves the cluster to etcd-druid.
pub(crate) const HAND_BACK: &str = "etcd-warden.dev/hand-back";
/// Annotation with the `spec.etcd.image` from before a takeover.
pub(crate) const FORMER_IMAGE: &str = "etcd-warden.dev/former-image";

/// Annotation with the time that clients have to change over to certificates of another source.
pub(crate) const CLIENT_CA_OVERLAP: &str = "etcd-warden.dev/client-ca-overlap";

/// Parses the value of [`CLIENT_CA_OVERLAP`] into seconds. Returns `None` above 30 days.
pub(crate) fn overlap_seconds(value: &str) -> Option<u64> {
    let time = super::checks::Duration::read_with_days(value)?;
    // `seconds` returns `None` for 0, which is valid here.
    if time.is_zero() { Some(0) } else { time.seconds().filter(|seconds| *seconds <= 30 * 86_400) }
}

/// Whether a key has the domain of this program's annotations, or a similar one.
pub(crate) fn has_similar_domain(key: &str) -> bool {
    // A longer key is invalid anyway, and isn't compared.
    const KEY_MAX: usize = 317;

    if key.len() > KEY_MAX || !key.starts_with(['e', 'E']) {
        return false;
    }

    let Some((domain, _)) = key.split_once('/') else { return false };
    is_similar(&domain.to_ascii_lowercase(), PREFIX.trim_end_matches('/'))
}

/// Annotation in which kubectl stores a second copy of the manifest.
pub(crate) const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The API server's limit for all annotations of an object, in bytes.
pub(crate) const ANNOTATION_BYTES_MAX: usize = 256 * 1024;

/// An annotation of an Etcd.
#[derive(Clone, Copy, Debug)]
pub struct Annotation {
    /// The annotation's key.
    pub name: &'static str,
    /// The valid values, in words that follow "write".
    pub values: &'static str,
    /// What the annotation does, in Markdown.
    pub effect: &'static str,
    /// Whether only etcd-warden's controller acts on the annotation. Otherwise the admission server
    /// does.
    pub needs_controller: bool,
    /// Whether a value is valid.
    pub(crate) accepts: fn(&str) -> bool,
    /// Whether a value switches a protection off, such as that against deletion. The audit log
    /// records each request that writes such a value, or is admitted only because of it.
    pub(crate) lifts_safeguard: fn(&str) -> bool,
    /// Which values the audit log records.
    pub(crate) content: Content,
}

const SWITCH_VALUES: &str = "\"true\" or \"false\"";
const TIME_VALUES: &str = "a time such as \"2026-12-20T18:00:00Z\"";

fn is_switch(value: &str) -> bool {
    matches!(value, "true" | "false")
}

fn is_time(value: &str) -> bool {
    value.parse::<Timestamp>().is_ok()
}

/// All annotations that an Etcd can have.
pub const ANNOTATIONS: &[Annotation] = &[
    Annotation {
        name: DELETION_PROTECTION,
        values: SWITCH_VALUES,
        effect: "`\"true\"` [rejects the deletion](rules/deletion-protected.md) of the Etcd. \
                 `\"false\"` allows it, even with `--deletion-protection`.",
        needs_controller: false,
        accepts: is_switch,
        lifts_safeguard: |value| value == "false",
        content: content::ENUM,
    },
    Annotation {
        name: ALLOW_QUORUM_LOSS,
        values: SWITCH_VALUES,
        effect: "`\"true\"` lets you [hibernate or delete a joined \
                 Etcd](rule-details.md#hibernate-or-delete-a-joined-etcd), and remove its \
                 finalizer `etcd-warden.dev/leave`, although the shared cluster loses its \
                 quorum. The controller then stops members [whose votes others \
                 need](operate.md#stop-an-etcd-that-shares-its-cluster), and stops waiting for \
                 members that can't leave.",
        needs_controller: false,
        accepts: is_switch,
        lifts_safeguard: |value| value == "true",
        content: content::ENUM,
    },
    Annotation {
        name: ALLOW_INSECURE,
        values: SWITCH_VALUES,
        effect: "`\"true\"` admits an Etcd that [any pod can connect to](rules/require-tls.md), \
                 unless the administrator requires TLS.",
        needs_controller: false,
        accepts: is_switch,
        lifts_safeguard: |value| value == "true",
        content: content::ENUM,
    },
    Annotation {
        name: SOURCES_REMOVED,
        values: SWITCH_VALUES,
        effect: "`\"true\"` ends a migration under etcd-druid 0.38, after you have removed all \
                 members of the source cluster by hand. The Etcd then counts as alone in its \
                 cluster. etcd-warden's controller sees that by itself.",
        needs_controller: false,
        accepts: is_switch,
        lifts_safeguard: |value| value == "true",
        content: content::ENUM,
    },
    Annotation {
        name: ALLOW_SOURCE_REMOVAL,
        values: "names of source members, such as \"old-0,old-1\"",
        effect: "Lets these members leave once the spec no longer lists them, even if [their data \
                 differs, or can't be compared](migrate.md#members-differ).",
        needs_controller: true,
        // Each member must be named: neither "true" nor "*" stands for all.
        accepts: |value| {
            !is_switch(value) && member_names(value).all(|name| !name.is_empty() && name != "*")
        },
        lifts_safeguard: |_| true,
        content: Content::IfValid(|value| member_names(value).all(is_key)),
    },
    Annotation {
        name: COMPARE,
        values: "\"keys\" or \"allow-pause\"",
        effect: "[Compares all voters](migrate.md#request-a-comparison) of a joined Etcd, \
                 until its source has left. `\"allow-pause\"` adds etcd's own hash, during which \
                 each member in turn stops serving.",
        needs_controller: true,
        accepts: |value| value == "keys" || value == ALLOW_PAUSE,
        lifts_safeguard: |value| value == ALLOW_PAUSE,
        content: Content::IfValid(|value| value == ALLOW_PAUSE || content::is_word(value)),
    },
    Annotation {
        name: HIBERNATED_REPLICAS,
        values: "the number of members, such as \"3\"",
        effect: "`/mutate` writes it when you hibernate or scale in a cluster of etcd-druid. The \
                 cluster [can't wake](rules/replicas-no-shrink.md) with fewer members.",
        needs_controller: false,
        accepts: |value| value.parse::<u32>().is_ok(),
        lifts_safeguard: |_| false,
        content: content::INTEGER,
    },
    Annotation {
        name: RESTORE,
        values: "\"latest\", \"latest-or-empty\", a time, or a revision or an index with its \
                 cluster",
        effect: "A new cluster is [restored from this moment of its backup](recover.md#create-an-etcd-from-a-backup).",
        needs_controller: true,
        // The rule `restore` checks the value.
        accepts: |_| true,
        lifts_safeguard: |_| false,
        // A valid time can end in `[…]` with arbitrary text, which must not be recorded.
        content: Content::IfValid(|value| !value.contains('[') && restored_moment(value).is_ok()),
    },
    Annotation {
        name: RESTORE_PREFIX,
        values: "a path in the store's container, without \"..\"",
        effect: "With `etcd-warden.dev/restore`: the prefix of the backup, if it is that of \
                 another Etcd.",
        needs_controller: true,
        accepts: |value| value.split('/').all(|part| part != ".."),
        lifts_safeguard: |_| false,
        content: content::PATH,
    },
    Annotation {
        name: RESTART,
        values: TIME_VALUES,
        effect: "[Restarts](operate.md#run-an-operation) the members that are older than this time, one at a time.",
        needs_controller: true,
        accepts: is_time,
        lifts_safeguard: |_| false,
        content: content::TIME,
    },
    Annotation {
        name: DEFRAGMENT,
        values: TIME_VALUES,
        effect: "[Defragments](operate.md#defragment) all members, unless this time is over an \
                 hour ago.",
        needs_controller: true,
        accepts: is_time,
        lifts_safeguard: |_| false,
        content: content::TIME,
    },
    Annotation {
        name: LEAD,
        values: "a member and a time, such as \"main-0 2026-12-20T18:00:00Z\"",
        effect: "Makes this member the leader, unless this time is over an hour ago.",
        needs_controller: true,
        accepts: |value| value.split_once(' ').is_some_and(|(_, time)| is_time(time)),
        lifts_safeguard: |_| false,
        content: Content::IfValid(|value| {
            value.split_once(' ').is_some_and(|(name, time)| is_key(name) && content::is_time(time))
        }),
    },
    Annotation {
        name: CLIENT_CA_OVERLAP,
        values: "a duration of up to 30d, such as \"10m\"",
        effect: "How long clients have to [change over to another source of \
                 certificates](tls.md#change-the-source-of-client-certificates). Default: 1h.",
        needs_controller: true,
        accepts: |value| overlap_seconds(value).is_some(),
        lifts_safeguard: |_| false,
        content: Content::IfValid(|value| overlap_seconds(value).is_some()),
    },
    Annotation {
        name: TAKEOVER,
        values: "the id of the cluster, in hexadecimal",
        effect: "[Takes the cluster over](takeover.md) from etcd-druid. `etcd-warden takeover` \
                 writes it, after checks that the controller can't do.",
        needs_controller: true,
        accepts: |value| u64::from_str_radix(value, 16).is_ok(),
        lifts_safeguard: |_| false,
        content: Content::IfValid(|value| u64::from_str_radix(value, 16).is_ok()),
    },
    Annotation {
        name: HAND_BACK,
        values: SWITCH_VALUES,
        effect: "`\"true\"` [leaves the cluster to etcd-druid](takeover.md#hand-it-back). \
                 `etcd-warden hand-back` writes it.",
        needs_controller: true,
        accepts: is_switch,
        lifts_safeguard: |_| false,
        content: content::ENUM,
    },
    Annotation {
        name: FORMER_IMAGE,
        values: "an image",
        effect: "`etcd-warden takeover` keeps the former `spec.etcd.image` here, for `hand-back`.",
        needs_controller: true,
        accepts: |_| true,
        lifts_safeguard: |_| false,
        content: content::IMAGE,
    },
];

/// Returns the moment that a value of [`RESTORE`] asks for, if there is a backup.
pub(crate) fn restored_moment(value: &str) -> Result<Moment, ParseMomentError> {
    if value == LATEST_OR_EMPTY { "latest" } else { value }.parse()
}
