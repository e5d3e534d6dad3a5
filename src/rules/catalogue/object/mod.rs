//! The tables of the rules and warnings about an Etcd's fields, apart from those about joins, the
//! cluster's size and life, and the status.
//!
//! A row has the id, the checks, and the summary for the manual. `Object`, `Created` and `Frozen`
//! say when a check runs, and `Field` stands for the checks of single fields in `etcd::checks`.
//! `beyond_crd` says why the CRD, the "it" of those texts, can't enforce the whole rule. A warning
//! with `On::Elsewhere` has no check in the table: other code reports it under this id.

mod advertised;
mod allowances;
mod annotations;
mod backup;
mod bare;
mod bounds;
mod compaction;
mod druid;
mod env;
mod etcd_settings;
mod external;
mod ineffective;
mod labels;
mod maintenance;
mod mounts;
mod names;
mod namespaces;
mod ports;
mod production;
mod quota;
mod references;
mod resources;
mod restore;
mod schedules;
mod scheduling;
mod schema;
mod security;
mod selectors;
mod unlikely;
mod users;
mod volumes;
mod weak_security;

pub(crate) use allowances::not_allowed;
pub(crate) use bare::bare_keys;
pub(crate) use druid::overlapping_prefix;
pub(crate) use namespaces::no_controller;

use super::row::Check::{Created, Field, Frozen, Object};
use super::row::{Group, Rule, WarningCheck as On, WarningRule, only_under, rule, warning};
use crate::etcd::Effect;
use crate::rules::common::effects::announce;

const GROUP: Group = Group::Object;

pub(super) const RULES: &[Rule] = &[
    rule!("type", &[Object(schema::type_)], "Each value must have the JSON type of its field.")
        .on_scale_too(),
    rule!(
        "required",
        &[Object(schema::required_)],
        "`spec` must be set, and so must the fields that Kubernetes requires in its own types. For \
         etcd-druid, `spec.etcd` and `spec.backup` must be set too."
    ),
    rule!(
        "name",
        &[Created(names::name)],
        "`metadata.name` must be a DNS-1035 label of at most 52 characters.",
    ),
    rule!(
        "long-name",
        &[Object(names::long_name)],
        "For etcd-druid, `metadata.name` can have at most 37 characters.",
    )
    .beyond_crd("CEL doesn't know which controller runs"),
    rule!(
        "member-name-prefix",
        &[Object(names::member_name_prefix)],
        "`memberNamePrefix` must be an RFC 1123 label, and short enough that members' names have \
         at most 63 characters.",
    ),
    rule!(
        "labels",
        &[Object(labels::labels)],
        "Labels must have valid keys and values. For etcd-druid, `labels` must be set."
    ),
    rule!(
        "tls-secret-refs",
        &[Object(references::tls_secret_refs)],
        "References to Secrets must be complete, and can't lead to another namespace.",
    )
    .beyond_crd("CEL sees no namespace, so it can't recognize another one"),
    rule!(
        "security",
        &[Object(security::security)],
        "Certificates must be possible to issue, and a joined cluster must be able to accept them \
         and the password.",
    )
    .beyond_crd("it checks only that an issuer has a name"),
    rule!(
        "users",
        &[Object(users::users_)],
        "Each declared user needs a name of its own that isn't reserved, and usable prefixes.",
    )
    .beyond_crd("the controller makes the same checks before it changes a user"),
    rule!(
        "etcd-settings",
        &[Object(etcd_settings::etcd_settings)],
        "Each further setting must be one that the image's etcd has, within its range. So must \
         those of the health check.",
    )
    .beyond_crd("it checks only that the settings are an object"),
    rule!(
        "bounds",
        &[Object(bounds::bounds)],
        "Bounds of autoscaling must not contradict each other, and if the controller may grow or \
         replace the volumes, `storageCapacity` must exceed the quota.",
    )
    .beyond_crd("it doesn't compare quantities"),
    rule!(
        "maintenance",
        &[Object(maintenance::maintenance)],
        "A maintenance window must open, and a downgrade needs a backup store.",
    )
    .beyond_crd("it doesn't read these fields"),
    rule!(
        "ports",
        &[Field, Object(ports::ports)],
        "Ports must be 1 to 65535, all different, and not that of etcd's metrics."
    ),
    rule!("quantities", &[Field], "Quantities must be valid, and of a size with which etcd runs.")
        .beyond_crd("it checks the size only of a number without a unit"),
    rule!(
        "resources",
        &[Object(resources::resources)],
        "Requests and limits must be those of a pod that can start."
    )
    .beyond_crd("it checks only the form of each quantity"),
    rule!(
        "scheduling",
        &[Object(scheduling::scheduling)],
        "Affinity, spread constraints and tolerations must be valid for a pod.",
    )
    .beyond_crd("these lists have no bound, which CEL needs"),
    rule!(
        "references",
        &[Object(references::references)],
        "Names of classes, Secrets, keys, images and the volume must be valid.",
    )
    .beyond_crd("most of these texts have no bound, which CEL needs"),
    rule!(
        "annotations",
        &[Object(annotations::annotations)],
        "Each annotation of `etcd-warden.dev` must exist, have a valid value, and be in \
         `metadata`. Those that Kubernetes reads must be valid for the pods.",
    )
    .beyond_crd("it can't see annotations"),
    rule!("numbers", &[Field], "Counts must be above 0."),
    rule!(
        "durations",
        &[Field],
        "Durations must be valid and above 0. Some can be 0, which switches a feature off.",
    ),
    rule!(
        "schedules",
        &[Field, Object(schedules::schedules)],
        "Schedules must be cron expressions. Next to etcd-druid, they must be those that its CRD \
         accepts."
    ),
    rule!("enums", &[Field], "The value must be one that the field allows."),
    rule!(
        "auto-compaction",
        &[Object(compaction::auto_compaction)],
        "`autoCompactionRetention` must match `autoCompactionMode`.",
    ),
    rule!(
        "backup-periods",
        &[Object(backup::backup_periods)],
        "`deltaSnapshotPeriod` must be shorter than `garbageCollectionPeriod`.",
    ),
    rule!(
        "backup-store",
        &[Field, Object(backup::backup_store)],
        "The store must have a prefix, and a valid provider, container and endpoint.",
    ),
    rule!(
        "backup-store-shared",
        &[Object(backup::backup_store_shared)],
        "Two Etcds can't have their backups at the same place.",
    )
    .beyond_crd("CEL sees only one object"),
    rule!(
        "restore",
        &[Object(restore::restore), Created(restore::restore_prefix)],
        "The backup that a new cluster begins with must be named, and in the store.",
    )
    .beyond_crd("it can't see annotations"),
    rule!(
        "advertise-peer-urls",
        &[Object(advertised::advertise_peer_urls)],
        "Advertised peer URLs must be valid, and belong to members of this Etcd.",
    ),
    rule!(
        "advertised-urls",
        &[Object(advertised::advertised_urls)],
        "The URLs in `additionalAdvertisedURLs` must be valid, and belong to members of this Etcd.",
    )
    .beyond_crd("it only limits the lengths in this field"),
    rule!(
        "env",
        &[Object(env::env)],
        "Further variables must be valid for a pod, and etcd must start with them."
    )
    .beyond_crd("the CRD doesn't describe these types of Kubernetes"),
    rule!(
        "volumes",
        &[Object(volumes::volumes)],
        "The sources of further volumes must be valid for a pod."
    )
    .beyond_crd("the CRD doesn't describe these types of Kubernetes"),
    rule!(
        "volume-mounts",
        &[Object(mounts::volume_mounts)],
        "Further volumes must have valid and different names, and each mount must be valid for a \
         container.",
    )
    .beyond_crd("the CRD doesn't describe these types of Kubernetes"),
    rule!(
        "external-members",
        &[Object(external::external_members), Frozen(external::external_members_frozen)],
        "Members outside of pods need etcd-druid, and one host name or IP address each. Only a new \
         Etcd can get them.",
    )
    .beyond_crd("only etcd-druid acts on the field, and has its own CRD"),
    rule!(
        "require-tls",
        &[Object(production::require_tls)],
        "Peers and clients must use TLS with certificates that authenticate them. Off by default \
         next to etcd-druid."
    )
    .beyond_crd("its level is a flag of the server"),
    rule!(
        "require-authentication",
        &[Object(production::require_authentication)],
        "Off by default. Clients must authenticate."
    )
    .beyond_crd("its level is a flag of the server"),
    rule!(
        "require-backup",
        &[Object(production::require_backup)],
        "Off by default. The Etcd must have a backup store."
    )
    .beyond_crd("its level is a flag of the server"),
];

pub(super) const WARNINGS: &[WarningRule] = &[
    warning!("large-quota", On::Object(quota::large_quota), "`quota` or `maxQuota` is above 8Gi."),
    warning!(
        "quota-above-storage",
        On::Object(quota::quota_above_storage),
        "`storageCapacity` has no room for `quota` and the WAL.",
    ),
    warning!(
        "backup-part-off",
        On::Object(backup::backup_part_off),
        "`deltaSnapshotPeriod` or `garbageCollectionPeriod` is 0, which switches that part of \
         backups off.",
    ),
    warning!(
        "weekday-7",
        On::Object(only_under!(Druid, schedules::weekday_7)),
        "A schedule has weekday 7, which etcd-backup-restore doesn't accept.",
    ),
    warning!(
        "compaction-off",
        On::Object(compaction::compaction_off),
        "`autoCompactionRetention` is 0, which switches compaction off.",
    ),
    warning!(
        "unlikely-value",
        On::Object(unlikely::unlikely_value),
        "A size, a number, a port or a setting is valid, but probably a slip."
    ),
    warning!(
        "schedule-never",
        On::Object(schedules::schedule_never),
        "The time of a schedule never comes."
    ),
    warning!(
        "store-without-provider",
        On::Object(backup::store_without_provider),
        "The store has no provider, so no backups are taken. With the controller, that is rejected.",
    ),
    warning!(
        "field-ignored",
        On::Object(only_under!(Warden, ineffective::field_ignored)),
        "etcd-warden's controller doesn't act on a field. A store's provider that it doesn't \
         support is rejected."
    ),
    warning!(
        "not-allowed",
        On::Elsewhere,
        "The controller leaves out a volume, a ServiceAccount or a store that its flags don't \
         allow."
    ),
    warning!(
        "no-controller",
        On::Elsewhere,
        "The Etcd is in a namespace that the controller doesn't manage."
    ),
    warning!(
        "needs-field",
        On::Object(only_under!(Warden, ineffective::needs_field)),
        "A field has no effect without another one."
    ),
    warning!(
        "bare-key",
        On::Elsewhere,
        "A key that would switch something on has no value. With the controller, that is rejected \
         for TLS and authentication."
    ),
    warning!(
        "selector-unmatched",
        On::Object(selectors::selector_unmatched),
        "No anti-affinity and no spread constraint selects the members."
    ),
    warning!(
        "weak-security",
        On::Object(weak_security::weak_security),
        "A setting of `spec.security` protects less than it seems to."
    ),
    warning!(
        "users-overlap",
        On::Object(users::users_overlap),
        "Two declared users reach the same keys."
    ),
    warning!(
        "users-not-isolated",
        On::Object(only_under!(Warden, users::users_not_isolated)),
        "The image has a release of etcd that doesn't keep declared users apart.",
    ),
    warning!(
        "client-access-changed",
        On::Changed(|change, warnings| announce(Effect::ClientAccess, change, warnings)),
        "Clients need another scheme, port, CA or user, or no user any more.",
    ),
    warning!(
        "protection-lowered",
        On::Changed(weak_security::protection_lowered),
        "TLS or another safeguard is switched off or weakened."
    ),
    warning!(
        "peer-ca-changed",
        On::Changed(|change, warnings| announce(Effect::PeerTrust, change, warnings)),
        "The members get certificates of another CA."
    ),
    warning!(
        "druid-security",
        On::Object(only_under!(Druid, druid::druid_security)),
        "Under etcd-druid, an Etcd has `spec.security`."
    ),
    warning!(
        "druid-probe-tls",
        On::Object(only_under!(Druid, druid::druid_probe_tls)),
        "Under etcd-druid, `clientUrlTls` is set without `backup.tls`.",
    ),
    warning!(
        "druid-image",
        On::Object(only_under!(Druid, druid::druid_image)),
        "Under etcd-druid, the image is one of plain etcd."
    ),
    warning!(
        "druid-restore",
        On::Object(only_under!(Druid, druid::druid_restore)),
        "Under etcd-druid, an Etcd asks to be restored from a backup."
    ),
    warning!(
        "druid-prefix",
        On::Elsewhere,
        "Under etcd-druid, the prefix of a store begins with that of another."
    ),
    warning!(
        "druid-hibernation",
        On::Changed(only_under!(Druid, druid::druid_hibernation)),
        "Under etcd-druid, the size of a hibernated cluster isn't on record.",
    ),
    warning!(
        "druid-statefulset",
        On::Changed(only_under!(Druid, druid::druid_statefulset)),
        "Under etcd-druid, an edit changes an immutable field of the StatefulSet.",
    ),
    warning!(
        "review-incomplete",
        On::Elsewhere,
        "A review that you wrote lacks a field that can change the verdict."
    ),
    warning!(
        "review-typo",
        On::Elsewhere,
        "A field in a review that you wrote is misspelt, or in the wrong place."
    ),
    warning!(
        "scale-unchecked",
        On::Elsewhere,
        "The server can't read the Etcd of a Scale, so most rules didn't run.",
    ),
    warning!(
        "not-judged",
        On::Elsewhere,
        "With `--enforcement warn`: the review couldn't be validated. Without it, the request \
         would be rejected.",
    ),
    warning!("more-warnings", On::Elsewhere, "The response had no room for all warnings."),
];
