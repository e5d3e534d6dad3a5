//! The table of rules. A rule is registered only here; everything that lists rules reads this table.

use super::change::Change;
use super::report::Report;
use super::settings::Settings;
use super::view::View;
use super::{
    advertise, annotations, backup, druid_fields, embedded, end, freeze, image, immutable, object, pod,
    ports, production, references, resources, scheduling, secrets, security, size, source, source_names,
    source_urls, status, tuning,
};

/// One rule.
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    /// Stable id: in messages, metrics, audit records and documentation.
    pub id: &'static str,
    /// The chapter of the documentation.
    pub group: Group,
    /// What it checks. A rule has several checks if its parts are of different kinds.
    pub checks: &'static [Check],
    /// Whether it also runs on an `autoscaling/v1` Scale, of which only `replicas` is known.
    pub scale: bool,
    /// What it requires, in one sentence.
    pub summary: &'static str,
    /// What the CRD can't enforce of it and why, in half a sentence. `None` if the CRD enforces all of it.
    pub beyond_crd: Option<&'static str>,
    /// The page that explains it, in Markdown: `docs/rules/<id>.md`.
    pub page: &'static str,
}

/// What a rule checks, and the function that does it.
#[derive(Clone, Copy, Debug)]
pub enum Check {
    /// The value of one field: on CREATE and UPDATE. The resource's own validation runs the check, see
    /// [`crate::etcd::checks`].
    Field,
    /// The object: on CREATE and, with ratcheting, on UPDATE.
    Object(fn(&View<'_>, &Settings, &mut Report)),
    /// The object: on CREATE only.
    Created(fn(&View<'_>, &mut Report)),
    /// The change: on UPDATE.
    Changed(fn(&Change<'_>, &mut Report)),
    /// The change of an immutable value: on UPDATE, like [`Check::Changed`]. Other violations of the same value aren't
    /// reported.
    Frozen(fn(&Change<'_>, &mut Report)),
    /// The change of the status: on UPDATE of `etcds/status`.
    Status(fn(&Change<'_>, &mut Report)),
    /// The object that is deleted: on DELETE.
    Deleted(fn(&View<'_>, &Settings, &mut Report)),
}

/// The chapters of the catalogue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Group {
    /// Joining an existing cluster.
    Joining,
    /// Size and life of the cluster.
    Life,
    /// The rest of the object.
    Object,
    /// Status subresource.
    Status,
    /// Files and their text: findings of `lint` that aren't rules.
    Files,
}

impl Group {
    /// All chapters, in the order of the documentation.
    pub const ALL: [Self; 5] = [Self::Joining, Self::Life, Self::Object, Self::Status, Self::Files];

    /// Returns the chapter's title.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Joining => "Joining an existing cluster",
            Self::Life => "Size and life of the cluster",
            Self::Object => "The rest of the object",
            Self::Status => "Status subresource",
            Self::Files => "Files (lint alone)",
        }
    }
}

impl Rule {
    const fn on_scale_too(self) -> Self {
        Self { scale: true, ..self }
    }

    /// Marks a rule that the CRD doesn't enforce, or not completely.
    const fn beyond_crd(self, why: &'static str) -> Self {
        Self { beyond_crd: Some(why), ..self }
    }

    /// Returns the operations that the rule runs on, in the notation of the documentation.
    pub fn runs(&self) -> String {
        let mut names: Vec<&str> = Vec::new();
        for check in self.checks {
            let runs: &[&str] = match check {
                Field | Object(_) => &["CREATE", "UPDATE"],
                Created(_) => &["CREATE"],
                Changed(_) | Frozen(_) => &["UPDATE"],
                Status(_) => &["UPDATE status"],
                Deleted(_) => &["DELETE"],
            };
            names.extend(runs.iter().filter(|run| !names.contains(run)).copied().collect::<Vec<_>>());
        }
        if self.scale {
            names.push("UPDATE scale");
        }
        names.join(", ")
    }
}

/// Declares a row of the table. A rule without its page doesn't compile.
macro_rules! rule {
    ($id:literal, $group:expr, $checks:expr, $summary:literal $(,)?) => {
        Rule {
            id: $id,
            group: $group,
            checks: $checks,
            scale: false,
            summary: $summary,
            beyond_crd: None,
            page: page!($id),
        }
    };
}

use Check::{Changed, Created, Deleted, Field, Frozen, Object, Status};
use Group::{Joining, Life, Object as Rest, Status as OfStatus};

/// Id of the rule about two Etcds.
pub(crate) const BACKUP_STORE_SHARED: &str = "backup-store-shared";

/// Every rule, in the order in which the documentation lists them.
pub const RULES: &[Rule] = &[
    rule!(
        "type",
        Rest,
        &[Object(object::type_), Object(embedded::type_)],
        "Each value must have the JSON type of its field."
    )
    .on_scale_too(),
    rule!(
        "required",
        Rest,
        &[Object(object::required), Object(embedded::required)],
        "`spec`, `spec.etcd` and `spec.backup` must be set, and so must the fields that Kubernetes requires in its own types."
    ),
    rule!(
        "bootstrap-create-only",
        Joining,
        &[Frozen(freeze::bootstrap_create_only)],
        "An Etcd can only join an existing cluster when it is created.",
    ),
    rule!(
        "bootstrap-frozen",
        Joining,
        &[Frozen(freeze::bootstrap_frozen)],
        "`members` and `clientEndpoints` can't change until the join is complete.",
    ),
    rule!(
        "bootstrap-no-removal",
        Joining,
        &[Frozen(freeze::bootstrap_no_removal)],
        "The existing cluster can't be removed from the spec until the join is complete.",
    ),
    rule!(
        "bootstrap-members",
        Joining,
        &[Object(source::bootstrap_members)],
        "An Etcd that joins names 1 to 10 source members."
    ),
    rule!(
        "bootstrap-member-name",
        Joining,
        &[Object(source_names::bootstrap_member_name)],
        "A source member's name must be an RFC 1123 label.",
    ),
    rule!(
        "bootstrap-member-name-default",
        Joining,
        &[Object(source_names::bootstrap_member_name_default)],
        "A source member can't be named `default`, since etcd gives that name to every member without one.",
    ),
    rule!(
        "bootstrap-member-name-unique",
        Joining,
        &[Object(source_names::bootstrap_member_name_unique)],
        "Source members must have different names.",
    ),
    rule!(
        "bootstrap-member-name-collision",
        Joining,
        &[Object(source_names::bootstrap_member_name_collision)],
        "A source member can't have a name that a member of this Etcd may get.",
    ),
    rule!(
        "bootstrap-peer-urls",
        Joining,
        &[Object(source::bootstrap_peer_urls)],
        "A source member has 1 to 5 peer URLs.",
    ),
    rule!(
        "bootstrap-peer-url-syntax",
        Joining,
        &[Object(|view, _, report| source_urls::syntax(&view.peer_urls, report))],
        "A peer URL must consist of scheme, host and port.",
    ),
    rule!(
        "bootstrap-peer-url-scheme",
        Joining,
        &[Object(source_urls::bootstrap_peer_url_scheme)],
        "A peer URL must use `https` if peers use TLS, and `http` otherwise.",
    ),
    rule!(
        "bootstrap-peer-url-unique",
        Joining,
        &[Object(|view, _, report| source_urls::unique(&view.peer_urls, report))],
        "All peer URLs must be different.",
    )
    .beyond_crd(
        "two spellings of one IPv6 address are not compared: the cost of 50 URLs with each other is bounded",
    ),
    rule!(
        "bootstrap-peer-url-host",
        Joining,
        &[Object(|view, _, report| source_urls::host(&view.peer_urls, report))],
        "Other pods must be able to reach the host of a peer URL.",
    ),
    rule!(
        "bootstrap-peer-url-own",
        Joining,
        &[Object(source_urls::bootstrap_peer_url_own)],
        "A source member's peer URL can't be an address of this Etcd.",
    )
    .beyond_crd("CEL sees no namespace: own names followed by one are not recognized"),
    rule!(
        "bootstrap-client-endpoints",
        Joining,
        &[Object(source::bootstrap_client_endpoints)],
        "An Etcd that joins names 1 to 10 client endpoints.",
    ),
    rule!(
        "bootstrap-client-endpoint-syntax",
        Joining,
        &[Object(|view, _, report| source_urls::syntax(&view.client_endpoints, report))],
        "A client endpoint must consist of scheme, host and optionally a port.",
    ),
    rule!(
        "bootstrap-client-endpoint-scheme",
        Joining,
        &[Object(source_urls::bootstrap_client_endpoint_scheme)],
        "A client endpoint must use `https` if clients use TLS, and `http` otherwise.",
    ),
    rule!(
        "bootstrap-client-endpoint-unique",
        Joining,
        &[Object(|view, _, report| source_urls::unique(&view.client_endpoints, report))],
        "All client endpoints must be different.",
    ),
    rule!(
        "bootstrap-client-endpoint-host",
        Joining,
        &[Object(|view, _, report| source_urls::host(&view.client_endpoints, report))],
        "Other pods must be able to reach the host of a client endpoint.",
    ),
    rule!(
        "bootstrap-client-endpoint-own",
        Joining,
        &[Object(source_urls::bootstrap_client_endpoint_own)],
        "A client endpoint can't be an address of this Etcd.",
    )
    .beyond_crd("CEL sees no namespace: own names followed by one are not recognized"),
    rule!(
        "bootstrap-replicas-frozen",
        Joining,
        &[Frozen(freeze::bootstrap_replicas_frozen)],
        "Until the join is complete, `replicas` can only change from 0 to the first number of members.",
    ),
    rule!(
        "bootstrap-settings-frozen",
        Joining,
        &[Frozen(freeze::bootstrap_settings_frozen)],
        "Ports, TLS and advertised peer URLs can't change until the join is complete.",
    ),
    rule!(
        "bootstrap-member-renamed",
        Joining,
        &[Changed(freeze::bootstrap_member_renamed)],
        "After the join, a source member's peer URL can't get another name.",
    )
    .beyond_crd("the cost of comparing all stored URLs with all new ones is bounded"),
    rule!(
        "replicas-range",
        Life,
        &[Object(size::replicas_range)],
        "`replicas` must be set, from 0 to 99.",
    )
    .beyond_crd("it has no upper bound")
    .on_scale_too(),
    rule!(
        "replicas-no-shrink",
        Life,
        &[Changed(size::replicas_no_shrink)],
        "`replicas` can only shrink if a controller takes members out of the cluster, or to 0. After that, it must be at least \
         the number of known members.",
    )
    .on_scale_too(),
    rule!(
        "image-minor-jump",
        Life,
        &[Changed(image::image_minor_jump)],
        "etcd's version can only stay in its minor or move to the next one, or go back by one with `allowDowngrade`.",
    ),
    rule!(
        "image-unusable",
        Life,
        &[Object(image::image_unusable)],
        "With etcd-warden's controller, the image must have a release of etcd that members start with.",
    )
    .beyond_crd("CEL doesn't know which controller runs"),
    rule!(
        "image-allowed",
        Life,
        &[Object(image::image_allowed)],
        "If `--allowed-images` is set, each image must begin with one of its prefixes.",
    )
    .beyond_crd("the allowed prefixes are a flag of the server"),
    rule!(
        "leave-finalizer-held",
        Life,
        &[Changed(end::leave_finalizer_held)],
        "Only the controller may remove the finalizer `etcd-warden.dev/leave` while the Etcd has known members.",
    )
    .beyond_crd("CEL sees neither finalizers, annotations nor who asks"),
    rule!(
        "joined-hibernate",
        Life,
        &[Changed(end::joined_hibernate)],
        "An Etcd in a combined cluster can't be hibernated if the remaining members would have no quorum.",
    )
    .beyond_crd("CEL sees no annotations, so it can't know whether the quorum may be lost"),
    rule!(
        "joined-delete",
        Life,
        &[Deleted(end::joined_delete)],
        "An Etcd in a combined cluster can't be deleted if the remaining members would have no quorum.",
    )
    .beyond_crd("a CRD says nothing of deletion"),
    rule!(
        "deletion-protected",
        Life,
        &[Deleted(end::deletion_protected)],
        "An Etcd with deletion protection can't be deleted.",
    )
    .beyond_crd("a CRD says nothing of deletion"),
    rule!(
        "member-name-prefix-immutable",
        Life,
        &[Frozen(immutable::member_name_prefix_immutable)],
        "`memberNamePrefix` can't be changed, added or removed.",
    ),
    rule!(
        "storage-class-immutable",
        Life,
        &[Frozen(immutable::storage_class_immutable)],
        "`storageClass` can't be changed, added or removed without `replaceVolumes`.",
    ),
    rule!(
        "volume-claim-template-immutable",
        Life,
        &[Frozen(immutable::volume_claim_template_immutable)],
        "`volumeClaimTemplate` can't be changed, added or removed.",
    ),
    rule!(
        "takeover-frozen",
        Life,
        &[Changed(super::takeover::takeover_frozen)],
        "`replicas`, ports, TLS and authentication can't change during a takeover.",
    )
    .beyond_crd("CEL can't read finalizers"),
    rule!(
        "name",
        Rest,
        &[Created(object::name)],
        "`metadata.name` must be a DNS-1035 label of at most 52 characters.",
    ),
    rule!(
        "long-name",
        Rest,
        &[Object(object::long_name)],
        "For etcd-druid, `metadata.name` can have at most 37 characters.",
    )
    .beyond_crd("CEL doesn't know which controller runs"),
    rule!(
        "member-name-prefix",
        Rest,
        &[Object(object::member_name_prefix)],
        "`memberNamePrefix` must be an RFC 1123 label, and short enough that members' names have at most 63 characters.",
    ),
    rule!(
        "labels",
        Rest,
        &[Object(object::labels)],
        "Labels must have valid keys and values. For etcd-druid, `labels` must be set."
    ),
    rule!(
        "tls-secret-refs",
        Rest,
        &[Object(secrets::tls_secret_refs)],
        "References to Secrets must be complete, and can't lead to another namespace.",
    )
    .beyond_crd("CEL sees no namespace, so it can't recognize another one"),
    rule!(
        "security",
        Rest,
        &[Object(security::security)],
        "Certificates must be possible to issue, and a joined cluster must be able to accept them and the password.",
    )
    .beyond_crd("it checks only that an issuer has a name"),
    rule!(
        "users",
        Rest,
        &[Object(security::declared_users)],
        "Each declared user needs a name of its own that isn't reserved, and usable prefixes.",
    )
    .beyond_crd("the controller makes the same checks before it changes a user"),
    rule!(
        "etcd-settings",
        Rest,
        &[Object(tuning::etcd_settings)],
        "Each further setting must be one that the image's etcd has, within its range. So must those of the health check.",
    )
    .beyond_crd("it checks only that the settings are an object"),
    rule!(
        "bounds",
        Rest,
        &[Object(tuning::bounds)],
        "Bounds of autoscaling must not contradict each other, and volumes that change must have room for the quota.",
    )
    .beyond_crd("it doesn't compare quantities"),
    rule!(
        "maintenance",
        Rest,
        &[Object(tuning::maintenance)],
        "A maintenance window must open, and a downgrade needs a backup store.",
    )
    .beyond_crd("it doesn't read these fields"),
    rule!(
        "ports",
        Rest,
        &[Field, Object(ports::ports)],
        "Ports must be 1 to 65535, all different, and not that of etcd's metrics."
    ),
    rule!("quantities", Rest, &[Field], "Quantities must be valid, and of a size with which etcd runs.")
    .beyond_crd("it checks the size only of a number without a unit"),
    rule!(
        "resources",
        Rest,
        &[Object(resources::resources)],
        "Requests and limits must be those of a pod that can start."
    )
    .beyond_crd("it checks only the form of each quantity"),
    rule!(
        "scheduling",
        Rest,
        &[Object(scheduling::scheduling)],
        "Affinity, spread constraints and tolerations must be valid for a pod.",
    )
    .beyond_crd("these lists have no bound, which CEL needs"),
    rule!(
        "references",
        Rest,
        &[Object(references::references)],
        "Names of classes, Secrets, keys, images and the volume must be valid.",
    )
    .beyond_crd("most of these texts have no bound, which CEL needs"),
    rule!(
        "annotations",
        Rest,
        &[Object(annotations::annotations), Object(pod::pod_annotations)],
        "Each annotation of `etcd-warden.dev` must exist, have a valid value, and be in `metadata`. Those that Kubernetes reads must be valid for the pods.",
    )
    .beyond_crd("it can't see annotations"),
    rule!("numbers", Rest, &[Field], "Counts must be above 0."),
    rule!(
        "durations",
        Rest,
        &[Field],
        "Durations must be valid and above 0. Some can be 0, which switches a feature off.",
    ),
    rule!(
        "schedules",
        Rest,
        &[Field, Object(druid_fields::schedules)],
        "Schedules must be cron expressions. Next to etcd-druid, they must be those that its CRD accepts."
    ),
    rule!("enums", Rest, &[Field], "The value must be one that the field allows."),
    rule!(
        "auto-compaction",
        Rest,
        &[Object(backup::auto_compaction)],
        "`autoCompactionRetention` must match `autoCompactionMode`.",
    ),
    rule!(
        "backup-periods",
        Rest,
        &[Object(backup::backup_periods)],
        "`deltaSnapshotPeriod` must be shorter than `garbageCollectionPeriod`.",
    ),
    rule!(
        "backup-store",
        Rest,
        &[Field, Object(backup::backup_store)],
        "The store must have a prefix, and a valid provider, container and endpoint.",
    ),
    rule!(
        "backup-store-shared",
        Rest,
        &[Object(backup::backup_store_shared)],
        "Two Etcds can't have their backups at the same place.",
    )
    .beyond_crd("CEL sees only one object"),
    rule!(
        "restore",
        Rest,
        &[Object(backup::restore), Created(backup::restore_prefix)],
        "The backup that a new cluster begins with must be named, and in the store.",
    )
    .beyond_crd("it can't see annotations"),
    rule!(
        "advertise-peer-urls",
        Rest,
        &[Object(advertise::advertise_peer_urls)],
        "Advertised peer URLs must be valid, and belong to members of this Etcd.",
    ),
    rule!(
        "advertised-urls",
        Rest,
        &[Object(druid_fields::advertised_urls)],
        "The URLs in `additionalAdvertisedURLs` must be valid, and belong to members of this Etcd.",
    )
    .beyond_crd("only etcd-druid acts on the field, and has its own CRD"),
    rule!(
        "env",
        Rest,
        &[Object(pod::env)],
        "Further variables must be valid for a pod, and etcd must start with them."
    )
    .beyond_crd("the CRD doesn't describe these types of Kubernetes"),
    rule!(
        "volumes",
        Rest,
        &[Object(pod::volumes)],
        "The sources of further volumes must be valid for a pod."
    )
    .beyond_crd("the CRD doesn't describe these types of Kubernetes"),
    rule!(
        "volume-mounts",
        Rest,
        &[Object(pod::volume_mounts)],
        "Further volumes must have valid and different names, and each mount must be valid for a container.",
    )
    .beyond_crd("the CRD doesn't describe these types of Kubernetes"),
    rule!(
        "external-members",
        Rest,
        &[Object(druid_fields::external_members)],
        "Members outside of pods need etcd-druid, and one host name or IP address each.",
    )
    .beyond_crd("only etcd-druid acts on the field, and has its own CRD"),
    rule!(
        "require-tls",
        Rest,
        &[Object(production::require_tls)],
        "Off by default. Peers and clients must use TLS with certificates that authenticate them."
    )
    .beyond_crd("its level is a flag of the server"),
    rule!(
        "require-authentication",
        Rest,
        &[Object(production::require_authentication)],
        "Off by default. Clients must authenticate."
    )
    .beyond_crd("its level is a flag of the server"),
    rule!(
        "require-backup",
        Rest,
        &[Object(production::require_backup)],
        "Off by default. The Etcd must have a backup store."
    )
    .beyond_crd("its level is a flag of the server"),
    rule!(
        "status-snapshot-write-once",
        OfStatus,
        &[Status(status::status_snapshot_write_once)],
        "`status.bootstrapWithExistingCluster` can't be changed, except that etcd-druid prunes the members that have left.",
    ),
    rule!(
        "status-bootstrap-sticky",
        OfStatus,
        &[Status(status::status_bootstrap_sticky)],
        "The condition `BootstrappedWithExistingCluster` must stay `True` while `status.bootstrapWithExistingCluster` exists.",
    ),
];
