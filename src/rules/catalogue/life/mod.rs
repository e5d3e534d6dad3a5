//! Size and life of the cluster: scaling, upgrades, hibernation and deletion.

mod deletion;
mod effects;
mod image;
mod immutable;
mod quorum;
mod replicas;
mod scale_conflict;
mod source;
mod takeover;

use super::row::Check::{Changed, Deleted, Frozen, Object};
use super::row::{Group, Rule, WarningCheck as On, WarningRule, rule, warning};
use crate::etcd::Effect;
use crate::rules::common::effects::announce;

pub(crate) use source::named_as_source;

const GROUP: Group = Group::Life;

pub(super) const RULES: &[Rule] = &[
    rule!(
        "replicas-range",
        &[Object(replicas::replicas_range)],
        "`replicas` must be set, from 0 to 99.",
    )
    .beyond_crd("it has no upper bound")
    .on_scale_too(),
    rule!(
        "replicas-no-shrink",
        &[Changed(replicas::replicas_no_shrink)],
        "`replicas` can only shrink if a controller takes members out of the cluster, or to 0. \
         After that, it must be at least the number of known members.",
    )
    .on_scale_too(),
    rule!(
        "scale-conflict",
        &[Changed(scale_conflict::scale_conflict)],
        "Under etcd-druid, an edit can't conflict with a running scale operation.",
    )
    .beyond_crd("CEL doesn't know which controller runs"),
    rule!(
        "image-minor-jump",
        &[Changed(image::image_minor_jump)],
        "etcd's minor version can rise by one, once a source has left. It can go back while a \
         voter runs the earlier one, or with `allowDowngrade`.",
    )
    .beyond_crd("it doesn't compare a later minor with the cluster's other voters"),
    rule!(
        "image-unusable",
        &[Object(image::image_unusable)],
        "With etcd-warden's controller, the image must have a release of etcd that members start \
         with.",
    )
    .beyond_crd("CEL doesn't know which controller runs"),
    rule!(
        "image-allowed",
        &[Object(image::image_allowed)],
        "If `--allowed-images` is set, each image must begin with one of its prefixes.",
    )
    .beyond_crd("the allowed prefixes are a flag of the server"),
    rule!(
        "leave-finalizer-held",
        &[Changed(quorum::leave_finalizer_held)],
        "Only the controller may remove the finalizer `etcd-warden.dev/leave` while the Etcd has \
         known members.",
    )
    .beyond_crd("CEL sees neither finalizers, annotations nor who asks"),
    rule!(
        "joined-hibernate",
        &[Changed(quorum::joined_hibernate)],
        "An Etcd in a shared cluster can't be hibernated if the remaining members would have no \
         quorum.",
    )
    .beyond_crd("CEL sees no annotations, so it can't know whether the quorum may be lost"),
    rule!(
        "joined-scale-in",
        &[Changed(quorum::joined_scale_in)],
        "Under etcd-druid, an Etcd that others have joined can't remove members.",
    )
    .beyond_crd("CEL sees only one object"),
    rule!(
        "joined-delete",
        &[Deleted(quorum::joined_delete)],
        "An Etcd in a shared cluster can't be deleted if the remaining members would have no \
         quorum.",
    )
    .beyond_crd("a CRD says nothing of deletion"),
    rule!(
        "deletion-protected",
        &[Deleted(deletion::deletion_protected)],
        "An Etcd with deletion protection can't be deleted.",
    )
    .beyond_crd("a CRD says nothing of deletion"),
    rule!(
        "orphan-delete",
        &[Deleted(deletion::orphan_delete)],
        "An Etcd whose members etcd-warden's controller runs can't be deleted with \
         `--cascade=orphan`.",
    )
    .beyond_crd("a CRD says nothing of deletion"),
    rule!(
        "member-name-prefix-immutable",
        &[Frozen(immutable::member_name_prefix_immutable)],
        "`memberNamePrefix` can't be changed, added or removed.",
    ),
    rule!(
        "storage-class-immutable",
        &[Frozen(immutable::storage_class_immutable)],
        "`storageClass` can't be changed, added or removed without `replaceVolumes`.",
    ),
    rule!(
        "volume-claim-template-immutable",
        &[Frozen(immutable::volume_claim_template_immutable)],
        "`volumeClaimTemplate` can't be changed, added or removed.",
    ),
    rule!(
        "takeover-frozen",
        &[Changed(takeover::takeover_frozen)],
        "`replicas`, ports, URLs, TLS and authentication can't change during a takeover.",
    )
    .beyond_crd("CEL can't read finalizers"),
];

pub(super) const WARNINGS: &[WarningRule] = &[
    warning!("even-replicas", On::Object(replicas::even_replicas), "`replicas` is an even number."),
    warning!(
        "image-version-unknown",
        On::Changed(image::image_version_unknown),
        "An image changes, and the old or the new tag isn't a version of etcd.",
    ),
    warning!(
        "leaving",
        On::Deleted(deletion::leaving),
        "The Etcd is deleted after its members have left the shared cluster one by one.",
    ),
    warning!(
        "dead-members-remain",
        On::Deleted(deletion::dead_members_remain),
        "An Etcd in a shared cluster is deleted, and its voters stay in the member list.",
    ),
    warning!(
        "deleted-mid-join",
        On::Deleted(deletion::deleted_mid_join),
        "An Etcd is deleted during its join, before its members have reported.",
    ),
    warning!(
        "named-as-source",
        On::Elsewhere,
        "Members stop or leave, and another Etcd may have joined them.",
    ),
    warning!(
        "volumes-not-ready",
        On::Deleted(deletion::volumes_not_ready),
        "An Etcd is deleted while its condition `DataVolumesReady` is `False`.",
    ),
    warning!(
        "scale-in",
        On::Changed(replicas::scale_in),
        "Members leave the cluster or stop, because `replicas` shrinks or an address is dropped."
    ),
    warning!(
        "restart",
        On::Changed(effects::restart),
        "etcd-warden's controller restarts or resizes the members."
    ),
    warning!(
        "quota-lowered",
        On::Changed(effects::quota_lowered),
        "The quota of a running cluster is lowered."
    ),
    warning!(
        "change-ignored",
        On::Changed(|change, warnings| announce(Effect::Ineffective, change, warnings)),
        "etcd-warden's controller can't carry out a change in a running cluster.",
    ),
    warning!(
        "volumes-replaced",
        On::Changed(|change, warnings| announce(Effect::VolumesDeleted, change, warnings)),
        "Members move to new volumes, and their PVCs are deleted."
    ),
    warning!(
        "downgrade",
        On::Changed(|change, warnings| announce(Effect::Downgrade, change, warnings)),
        "etcd goes back by a minor version."
    ),
    warning!(
        "backups-deleted",
        On::Changed(|change, warnings| announce(Effect::BackupsDeleted, change, warnings)),
        "Fewer backups are kept, so existing ones are deleted."
    ),
    warning!("backups-stop", On::Changed(effects::backups_stop), "No more backups are taken."),
    warning!(
        "store-moved",
        On::Changed(effects::store_moved),
        "The backup store changes, so a new backup history begins.",
    ),
    warning!(
        "restore-ignored",
        On::Changed(effects::restore_ignored),
        "A running cluster is asked to begin with a backup.",
    ),
];
