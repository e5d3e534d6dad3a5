//! The table of warnings, which are about valid but unwise values.

mod allowances;
mod bare;
mod druid;
mod effects;
mod joining;
mod life;
mod needs;
mod object;
mod security;
mod selectors;
mod values;

pub(crate) use allowances::not_allowed;
pub(crate) use bare::bare_keys;
pub(crate) use druid::overlapping_prefix;

use super::catalogue::Group;
use super::change::Change;
use super::report::{Warning, WarningCollector};
use super::settings::Settings;
use super::view::View;
use crate::etcd::{Effect, Operator};

/// One kind of warning.
#[derive(Debug)]
pub struct WarningRule {
    /// Stable id: at the end of the warning, in metrics and in documentation.
    pub id: &'static str,
    /// The chapter of the documentation.
    pub group: Group,
    /// What it checks.
    pub check: WarningCheck,
    /// When it is given, in one sentence.
    pub summary: &'static str,
    /// The page that explains it, in Markdown: `docs/rules/<id>.md`.
    pub page: &'static str,
}

impl WarningRule {
    /// Returns the operations that it is given on, in the notation of the documentation.
    pub const fn runs(&self) -> &'static str {
        match self.check {
            Object(_) => "CREATE, UPDATE",
            Changed(_) => "UPDATE",
            Deleted(_) => "DELETE",
            Elsewhere => "any",
        }
    }
}

/// What a warning checks, and the function that does it.
#[derive(Clone, Copy, Debug)]
pub enum WarningCheck {
    /// The object: on CREATE, and on UPDATE unless the warning applied to the old object already.
    Object(fn(&View<'_>, &mut WarningCollector)),
    /// The change: on UPDATE.
    Changed(fn(&Change<'_>, &mut WarningCollector)),
    /// The object that is deleted: on DELETE.
    Deleted(fn(&View<'_>, &Settings, &mut WarningCollector)),
    /// Nothing here: mutation gives the warning, it is about several Etcds, or it summarizes others.
    Elsewhere,
}

/// Declares a row of the table. A warning without its page doesn't compile.
macro_rules! warning {
    ($id:literal, $group:expr, $check:expr, $summary:literal $(,)?) => {
        WarningRule { id: $id, group: $group, check: $check, summary: $summary, page: page!($id) }
    };
}

/// Limits a check to the clusters of one operator.
macro_rules! under {
    ($operator:ident, $check:path) => {
        |subject, warnings| {
            if warnings.operator == Operator::$operator {
                $check(subject, warnings);
            }
        }
    };
}

use Group::{Joining, Life, Object as Rest};
use WarningCheck::{Changed, Deleted, Elsewhere, Object};

/// Field paths that several warnings use.
const REPLICAS: &str = "spec.replicas";
const NAME: &str = "metadata.name";
const STORE: &str = "spec.backup.store";
const QUOTA: &str = "spec.etcd.quota";

/// Id of the warning that mutation gives for each URL whose spelling it changes.
pub const CANONICAL_URL: &str = "canonical-url";
/// Id of the warning about a key without a value, which only kubectl's copy of the manifest may show.
pub(crate) const BARE_KEY: &str = "bare-key";
/// Id of the warning about the prefixes of two Etcds.
pub(crate) const DRUID_PREFIX: &str = "druid-prefix";
/// Id of the warning that counts the omitted warnings.
pub const MORE_WARNINGS: &str = "more-warnings";
/// Id of the warning that replaces a rejection without a rule under `--enforcement warn`.
pub const NOT_VALIDATED: &str = "not-judged";

/// Ids of the warnings that only announce what an ordinary change is meant to do.
pub(crate) const ANNOUNCEMENTS: [&str; 2] = ["restart", "scale-in"];

/// Every warning, in the order in which they are given.
pub const WARNINGS: &[WarningRule] = &[
    warning!(
        "even-voters",
        Joining,
        Object(joining::even_voters),
        "The combined cluster will have an even number of voters.",
    ),
    warning!(
        "many-voters",
        Joining,
        Object(joining::many_voters),
        "The combined cluster will have more than 7 voters."
    ),
    warning!(
        "nothing-joins-yet",
        Joining,
        Object(joining::nothing_joins_yet),
        "An Etcd that joins a cluster has 0 replicas.",
    ),
    warning!(
        "backup-not-restored",
        Joining,
        Object(joining::backup_not_restored),
        "An Etcd that joins a cluster has a backup store. Its backups aren't restored.",
    ),
    warning!(
        "url-peer-and-client",
        Joining,
        Object(joining::url_peer_and_client),
        "A URL is both a peer URL and a client endpoint.",
    ),
    warning!(
        "endpoint-without-port",
        Joining,
        Object(joining::endpoint_without_port),
        "A client endpoint has no port.",
    ),
    warning!(
        "edit-after-join",
        Joining,
        Changed(joining::edit_after_join),
        "`members` or `clientEndpoints` change after the join, which has no effect, except that members can be removed.",
    ),
    warning!(
        "leave-source",
        Joining,
        Changed(joining::leave_source),
        "The existing cluster, or a member of it, is removed from the spec after the join.",
    ),
    warning!("canonical-url", Joining, Elsewhere, "The mutating webhook changed the spelling of a URL."),
    warning!("even-replicas", Life, Object(life::even_replicas), "`replicas` is an even number."),
    warning!(
        "image-version-unknown",
        Life,
        Changed(life::image_version_unknown),
        "An image changes, and the old or the new tag isn't a version of etcd.",
    ),
    warning!(
        "leaving",
        Life,
        Deleted(life::leaving),
        "The Etcd is deleted after its members have left the combined cluster one by one.",
    ),
    warning!(
        "dead-members-remain",
        Life,
        Deleted(life::dead_members_remain),
        "An Etcd in a combined cluster is deleted, and its voters stay in the member list.",
    ),
    warning!(
        "deleted-mid-join",
        Life,
        Deleted(life::deleted_mid_join),
        "An Etcd is deleted during its join, before its members have reported.",
    ),
    warning!(
        "volumes-not-ready",
        Life,
        Deleted(life::volumes_not_ready),
        "An Etcd is deleted while its condition `DataVolumesReady` is `False`.",
    ),
    warning!(
        "scale-in",
        Life,
        Changed(effects::scale_in),
        "Members leave the cluster or stop, because `replicas` shrinks."
    ),
    warning!(
        "restart",
        Life,
        Changed(effects::restart),
        "etcd-warden's controller restarts or resizes the members."
    ),
    warning!(
        "quota-lowered",
        Life,
        Changed(effects::quota_lowered),
        "The quota of a running cluster is lowered."
    ),
    warning!(
        "change-ignored",
        Life,
        Changed(|change, warnings| effects::announce(Effect::Ineffective, change, warnings)),
        "etcd-warden's controller can't carry out a change in a running cluster.",
    ),
    warning!(
        "volumes-replaced",
        Life,
        Changed(|change, warnings| effects::announce(Effect::VolumesDeleted, change, warnings)),
        "Members move to new volumes, and their PVCs are deleted."
    ),
    warning!(
        "downgrade",
        Life,
        Changed(|change, warnings| effects::announce(Effect::Downgrade, change, warnings)),
        "etcd goes back by a minor version."
    ),
    warning!(
        "backups-deleted",
        Life,
        Changed(|change, warnings| effects::announce(Effect::BackupsDeleted, change, warnings)),
        "Fewer backups are kept, so existing ones are deleted."
    ),
    warning!("backups-stop", Life, Changed(effects::backups_stop), "No more backups are taken."),
    warning!(
        "store-moved",
        Life,
        Changed(effects::store_moved),
        "The backup store changes, so a new backup history begins.",
    ),
    warning!(
        "restore-ignored",
        Life,
        Changed(life::restore_ignored),
        "A running cluster is asked to begin with a backup.",
    ),
    warning!("large-quota", Rest, Object(object::large_quota), "`quota` or `maxQuota` is above 8Gi."),
    warning!(
        "quota-above-storage",
        Rest,
        Object(object::quota_above_storage),
        "`storageCapacity` has no room for `quota` and the WAL.",
    ),
    warning!(
        "backup-part-off",
        Rest,
        Object(object::backup_part_off),
        "`deltaSnapshotPeriod` or `garbageCollectionPeriod` is 0, which switches that part of backups off.",
    ),
    warning!(
        "weekday-7",
        Rest,
        Object(under!(Druid, object::weekday_7)),
        "A schedule has weekday 7, which etcd-backup-restore doesn't accept.",
    ),
    warning!(
        "compaction-off",
        Rest,
        Object(object::compaction_off),
        "`autoCompactionRetention` is 0, which switches compaction off.",
    ),
    warning!(
        "unlikely-value",
        Rest,
        Object(values::unlikely_value),
        "A size, a number, a port or a setting is valid, but probably a slip."
    ),
    warning!("schedule-never", Rest, Object(values::schedule_never), "The time of a schedule never comes."),
    warning!(
        "schedule-differs",
        Rest,
        Object(under!(Warden, values::schedule_differs)),
        "With etcd-warden's controller, a schedule is due on other days than in a CronJob or under etcd-druid.",
    ),
    warning!(
        "store-without-provider",
        Rest,
        Object(values::store_without_provider),
        "The store has no provider, so no backups are taken.",
    ),
    warning!(
        "field-ignored",
        Rest,
        Object(under!(Warden, effects::field_ignored)),
        "etcd-warden's controller doesn't act on a field."
    ),
    warning!(
        "not-allowed",
        Rest,
        Elsewhere,
        "The controller leaves out a volume, a ServiceAccount or a store that its flags don't allow."
    ),
    warning!(
        "needs-field",
        Rest,
        Object(under!(Warden, needs::needs_field)),
        "A field has no effect without another one."
    ),
    warning!("bare-key", Rest, Elsewhere, "A key that would switch something on has no value."),
    warning!(
        "selector-unmatched",
        Rest,
        Object(selectors::selector_unmatched),
        "No anti-affinity and no spread constraint selects the members."
    ),
    warning!(
        "weak-security",
        Rest,
        Object(security::weak),
        "A setting of `spec.security` protects less than it seems to."
    ),
    warning!(
        "users-overlap",
        Rest,
        Object(security::users_overlap),
        "Two declared users reach the same keys."
    ),
    warning!(
        "users-not-isolated",
        Rest,
        Object(under!(Warden, security::users_not_isolated)),
        "The image has a release of etcd that doesn't keep declared users apart.",
    ),
    warning!(
        "client-access-changed",
        Rest,
        Changed(|change, warnings| effects::announce(Effect::ClientAccess, change, warnings)),
        "Clients need another scheme, port, CA or user, or no user any more.",
    ),
    warning!(
        "protection-lowered",
        Rest,
        Changed(effects::protection_lowered),
        "TLS or another safeguard is switched off or weakened."
    ),
    warning!(
        "peer-ca-changed",
        Rest,
        Changed(|change, warnings| effects::announce(Effect::PeerTrust, change, warnings)),
        "The members get certificates of another CA."
    ),
    warning!(
        "druid-security",
        Rest,
        Object(under!(Druid, security::under_druid)),
        "Under etcd-druid, an Etcd has `spec.security`."
    ),
    warning!(
        "druid-probe-tls",
        Rest,
        Object(under!(Druid, druid::probe_tls)),
        "Under etcd-druid, `clientUrlTls` is set without `backup.tls`.",
    ),
    warning!(
        "druid-image",
        Rest,
        Object(under!(Druid, druid::plain_image)),
        "Under etcd-druid, the image is one of plain etcd."
    ),
    warning!(
        "druid-restore",
        Rest,
        Object(under!(Druid, druid::restore)),
        "Under etcd-druid, an Etcd asks to be restored from a backup."
    ),
    warning!(
        "druid-prefix",
        Rest,
        Elsewhere,
        "Under etcd-druid, the prefix of a store begins with that of another."
    ),
    warning!(
        "druid-hibernation",
        Rest,
        Changed(under!(Druid, druid::hibernation)),
        "Under etcd-druid, the size of a hibernated cluster isn't on record.",
    ),
    warning!(
        "not-judged",
        Rest,
        Elsewhere,
        "With `--enforcement warn`: the review couldn't be validated. Without it, the request would be rejected.",
    ),
    warning!("more-warnings", Rest, Elsewhere, "The response had no room for all warnings."),
];

/// Returns the warnings about an object.
pub(super) fn of_object(view: &View<'_>, settings: &Settings) -> Vec<Warning> {
    collect_warnings(settings, |check, warnings| {
        if let Object(function) = check {
            function(view, warnings);
        }
    })
}

/// Returns those warnings about an object that have the id of one of `others`.
pub(super) fn of_object_among(others: &[Warning], view: &View<'_>, settings: &Settings) -> Vec<Warning> {
    collect_warnings(settings, |check, warnings| {
        if let Object(function) = check
            && others.iter().any(|other| other.id == warnings.id)
        {
            function(view, warnings);
        }
    })
}

/// Returns the warnings about a change.
pub(super) fn of_change(change: &Change<'_>) -> Vec<Warning> {
    collect_warnings(change.settings, |check, warnings| {
        if let Changed(function) = check {
            function(change, warnings);
        }
    })
}

/// Returns the warnings about a deletion.
pub(super) fn of_deletion(view: &View<'_>, settings: &Settings) -> Vec<Warning> {
    collect_warnings(settings, |check, warnings| {
        if let Deleted(function) = check {
            function(view, settings, warnings);
        }
    })
}

/// Whether a warning says what happens if a change is stored, or an object is deleted.
pub(super) fn is_about_effects(id: &str) -> bool {
    WARNINGS.iter().any(|rule| rule.id == id && matches!(rule.check, Changed(_) | Deleted(_)))
}

fn collect_warnings(
    settings: &Settings,
    mut run_check: impl FnMut(WarningCheck, &mut WarningCollector),
) -> Vec<Warning> {
    let mut collector = WarningCollector { operator: settings.operator(), ..Default::default() };
    for rule in WARNINGS {
        collector.begin(rule.id);
        run_check(rule.check, &mut collector);
    }
    collector.warnings
}
