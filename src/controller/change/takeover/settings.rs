//! Keeps a cluster's settings and URLs when it changes hands. The two operators have different
//! defaults, so the spec must state what the members run with.
//!
//! etcd-druid's release isn't known. Its ConfigMap and its StatefulSet show what it has applied.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde_json::{Value, json};

use super::{DRUID_CONFIG, Takeover, has_agent};
use crate::base::member::Config;
use crate::controller::kind::Kind;
use crate::controller::observe::LiveObject;
use crate::controller::render::Destination;
use crate::controller::typed::PodLike as _;
use crate::etcd::checks::Quantity;
use crate::etcd::crd::spec_schema;
use crate::etcd::desired::{DEFAULT_COMPACTION_RETENTION, DEFAULT_WAL_RETENTION, Port};
use crate::etcd::druid::defaults;
use crate::etcd::raw::at;

const COMPACTION_RETENTION: &str = "spec.sharedConfig.autoCompactionRetention";
const FULL_SNAPSHOT_SCHEDULE: &str = "spec.backup.fullSnapshotSchedule";
const DELTA_SNAPSHOT_RETENTION: &str = "spec.backup.deltaSnapshotRetentionPeriod";

/// The schedule that is closest to the controller's default, a snapshot every 24 hours.
const DAILY: &str = "0 0 * * *";

/// A value that the members run with, and its field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeptSetting {
    field: &'static str,
    value: Value,
}

impl KeptSetting {
    fn new(field: &'static str, value: impl Into<Value>) -> Self {
        Self { field, value: value.into() }
    }

    /// Adds the setting to a merge patch of the Etcd.
    pub(crate) fn add_to(&self, patch: &mut Value) {
        let nested =
            self.field.rsplit('.').fold(self.value.clone(), |inner, name| json!({name: inner}));
        json_patch::merge(patch, &nested);
    }
}

impl fmt::Display for KeptSetting {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.field, self.value)
    }
}

/// The configuration that etcd-druid has written for etcd.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct DruidConfig {
    auto_compaction_mode: String,
    auto_compaction_retention: String,
    quota_backend_bytes: u64,
    snapshot_count: u64,
    metrics: String,
    /// Absent in releases that have no field for it.
    enable_grpc_gateway: Option<bool>,
    /// Absent without the feature gate `UpgradeEtcdVersion`.
    backend_bbolt_freelist_type: Option<String>,
    initial_advertise_peer_urls: BTreeMap<String, Vec<String>>,
    advertise_client_urls: BTreeMap<String, Vec<String>>,
}

impl<'a> Takeover<'a> {
    fn druid_config(self) -> Option<DruidConfig> {
        let config_map =
            self.observed.inputs.object(Kind::ConfigMap, &Config::name(&self.etcd.name))?;
        serde_saphyr::from_str(config_map.entry(DRUID_CONFIG)?).ok()
    }

    /// Returns the value of a flag of etcd-druid's sidecar.
    fn druid_flag(self, name: &str) -> Option<&'a str> {
        let set = self.observed.inputs.object(Kind::StatefulSet, &self.etcd.name);
        let containers = set.and_then(LiveObject::as_set)?.pod_spec().containers.iter();
        let mut arguments = containers.flat_map(|container| container.args.iter().flatten());
        arguments.find_map(|argument| argument.strip_prefix(name)?.strip_prefix('='))
    }

    fn has_store(self) -> bool {
        matches!(Destination::from_etcd(self.etcd), Destination::Store(..))
    }

    /// Drops the settings for which a person has chosen a value. The CRD's defaults don't count.
    fn without_chosen_settings(self, mut settings: Vec<KeptSetting>) -> Vec<KeptSetting> {
        let object = json!({"spec": self.etcd.spec});
        settings.retain(|KeptSetting { field, .. }| {
            let written = at(&object, field);
            written.is_null() || written == at(spec_schema(field), "default")
        });
        settings
    }

    /// Says which settings a takeover would change, or that etcd-druid's settings can't be read.
    /// Returns `None` if the takeover keeps all settings.
    pub(super) fn changed_setting(self) -> Option<String> {
        if self.druid_config().is_none() {
            return Some(format!(
                "the ConfigMap {} has no readable {DRUID_CONFIG}: let etcd-druid reconcile \
                 the Etcd first",
                Config::name(&self.etcd.name)
            ));
        }

        let kept: Vec<String> = self.kept_in_takeover().iter().map(ToString::to_string).collect();
        if kept.is_empty() {
            return None;
        }
        Some(format!(
            "etcd-warden has other defaults: run etcd-warden takeover, or write {}",
            kept.join(", ")
        ))
    }

    /// Lists the settings of etcd-druid's members that the spec lacks.
    pub(super) fn kept_in_takeover(self) -> Vec<KeptSetting> {
        let Some(running) = self.druid_config() else { return Vec::new() };
        let Ok(Config { etcd: ours, .. }) = self.config() else { return Vec::new() };

        let mut differing = Vec::new();
        let mut compare = |field, running: Value, ours: Value| {
            if !running.is_null() && running != ours {
                differing.push(KeptSetting::new(field, running));
            }
        };
        compare(
            "spec.sharedConfig.autoCompactionMode",
            running.auto_compaction_mode.into(),
            ours.auto_compaction_mode.into(),
        );
        compare(
            COMPACTION_RETENTION,
            running.auto_compaction_retention.into(),
            ours.auto_compaction_retention.into(),
        );
        compare(
            "spec.etcd.quota",
            running.quota_backend_bytes.to_string().into(),
            ours.quota_bytes.to_string().into(),
        );
        compare(
            "spec.etcd.snapshotCount",
            running.snapshot_count.into(),
            ours.snapshot_count.into(),
        );
        compare("spec.etcd.metrics", running.metrics.into(), ours.metrics.into());
        compare(
            "spec.etcd.enableGRPCGateway",
            running.enable_grpc_gateway.into(),
            ours.enable_grpc_gateway.into(),
        );
        compare(
            "spec.etcd.backendBboltFreelistType",
            running.backend_bbolt_freelist_type.into(),
            ours.freelist_type.into(),
        );

        // The schedule isn't compared: it is kept whenever the spec states none.
        let schedule = self.druid_flag("--defragmentation-schedule");
        let schedule = schedule.unwrap_or(defaults::DEFRAGMENTATION_SCHEDULE);
        differing.push(KeptSetting::new("spec.etcd.defragmentationSchedule", schedule));
        if self.has_store() {
            differing.extend(self.backup_settings_of_druid());
        }
        self.without_chosen_settings(differing)
    }

    /// Lists the backup settings of etcd-druid's sidecar. The garbage collection's two settings are
    /// listed only if they differ from the spec.
    fn backup_settings_of_druid(self) -> Vec<KeptSetting> {
        let backup = &self.etcd.spec.backup;
        let schedule = self.druid_flag("--schedule").unwrap_or(defaults::FULL_SNAPSHOT_SCHEDULE);
        let retention = self.druid_flag("--delta-snapshot-retention-period");
        let retention = retention.unwrap_or(defaults::DELTA_SNAPSHOT_RETENTION);
        let mut differing = vec![
            KeptSetting::new(FULL_SNAPSHOT_SCHEDULE, schedule),
            KeptSetting::new(DELTA_SNAPSHOT_RETENTION, retention),
        ];

        if let Some(period) = self.druid_flag("--delta-snapshot-period") {
            differing.push(KeptSetting::new("spec.backup.deltaSnapshotPeriod", period));
        }
        if let Some(policy) = self.druid_flag("--garbage-collection-policy")
            && policy != backup.garbage_collection_policy
        {
            differing.push(KeptSetting::new("spec.backup.garbageCollectionPolicy", policy));
        }
        if let Some(Ok(limit)) = self.druid_flag("--max-backups").map(str::parse::<i32>)
            && limit != backup.max_backups_limit_based_gc
        {
            differing.push(KeptSetting::new("spec.backup.maxBackupsLimitBasedGC", limit));
        }
        differing
    }

    /// Names a URL that a member advertises under etcd-druid, and would lose.
    pub(super) fn lost_url(self) -> Option<String> {
        let running = self.druid_config()?;
        let config = self.config().ok()?;
        for ordinal in 0..config.replicas {
            let member = config.member(ordinal);
            for (port, advertised, kept) in [
                (Port::Peers, &running.initial_advertise_peer_urls, config.peer_urls(ordinal)),
                (Port::Clients, &running.advertise_client_urls, config.client_urls(ordinal)),
            ] {
                let mut urls = advertised.get(&member).into_iter().flatten();
                if let Some(url) = urls.find(|url| !kept.contains(url)) {
                    return Some(format!(
                        "{member} would stop advertising {url}: write it into {}, or let \
                         etcd-druid apply the spec first",
                        port.urls_field()
                    ));
                }
            }
        }

        None
    }

    /// Lists the settings of the controller's members that etcd-druid would change.
    pub(super) fn kept_on_way_back(self) -> Vec<KeptSetting> {
        let set = self.observed.inputs.object(Kind::StatefulSet, &self.etcd.name);
        let is_partly_druids =
            set.is_some_and(|set| self.is_druids(set)) || !self.pods().all(has_agent);
        if is_partly_druids {
            return Vec::new();
        }

        let mut settings =
            vec![KeptSetting::new(COMPACTION_RETENTION, DEFAULT_COMPACTION_RETENTION)];
        if self.has_store() {
            settings.push(KeptSetting::new(FULL_SNAPSHOT_SCHEDULE, DAILY));
            settings.push(KeptSetting::new(DELTA_SNAPSHOT_RETENTION, DEFAULT_WAL_RETENTION));
        }
        if let Some(size) = self.smallest_claim()
            && Quantity::read(size) > Quantity::read(defaults::STORAGE_CAPACITY)
        {
            settings.push(KeptSetting::new("spec.storageCapacity", size));
        }

        // Copy the additional peer URLs from their older field to the newer one. Each release of
        // etcd-druid reads only one of the two fields.
        let entries = self.etcd.spec.etcd.additional_advertise_peer_urls.iter();
        let members: Vec<Value> =
            entries.map(|entry| json!({"name": entry.member_name, "urls": entry.urls})).collect();
        if !members.is_empty() {
            settings.push(KeptSetting::new(Port::Peers.urls_field(), json!({"members": members})));
        }
        self.without_chosen_settings(settings)
    }

    /// Returns the size that the smallest PVC requests.
    fn smallest_claim(self) -> Option<&'a str> {
        let sizes = self.claims().filter_map(|claim| {
            let requests = claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?;
            Some(requests.get("storage")?.0.as_str())
        });
        sizes.min_by_key(|size| Quantity::read(size))
    }
}
