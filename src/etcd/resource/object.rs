//! The Etcd object: metadata and spec.
//!
//! A field is declared as `"jsonName" => rust_name: ParsedType as OwnedType = default`. `?` makes
//! it an `Option`, `#[effect(…)]` says what a change can cause, and `#[audit(…)]` which strings the
//! audit log may record. `read!` declares only the parsed struct, and `resource!` also the owned
//! struct and its description in the CRD. [`super`] explains the rest.

use super::backup::{Backup, OwnedBackup};
use super::config::{EtcdConfig, OwnedBootstrap, OwnedEtcdConfig};
use super::security::{OwnedSecurity, Security};
use super::status::Status;
use super::tuning::{Autoscaling, HealthCheck, OwnedAutoscaling, OwnedHealthCheck};
use super::window::{OwnedWindow, Window};
use crate::etcd::checks;
use crate::etcd::json::field::Field;
use crate::etcd::json::fields::{Visit, Walk, read, resource};
use crate::etcd::json::path::Path;
use crate::etcd::json::raw::Raw;
use crate::etcd::json::scalar::{Int32, Int64, IntOrText, StringMap, Text};
use crate::etcd::json::schema::Named;
use k8s_openapi::api::core::v1::{Affinity, Toleration, TopologySpreadConstraint, Volume};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use validator::Validate;

read! {
    impl 'a;
    /// An `Etcd`. The webhook also converts a `Scale` to an `Etcd` with only `spec.replicas`.
    pub struct Etcd<'a> = "an Etcd object" {
        /// Group and version: druid.gardener.cloud/v1alpha1.
        "apiVersion" => api_version: Text<'a>,
        /// Kind: Etcd.
        "kind" => kind: Text<'a>,
        /// Name, labels and annotations. Services, pods and their labels are named after the
        /// object, so that its name is a DNS-1035 label of at most 52 characters.
        "metadata" => metadata: Metadata<'a>,
        /// The cluster that you want.
        #[validate(nested)]
        "spec" => spec: Spec<'a>,
        /// The state of the cluster. Only the controller writes it.
        "status" => status: Status<'a>,
    }
}

read! {
    impl 'a;
    /// The part of the metadata that rules read.
    pub struct Metadata<'a> = "an object" {
        /// Name; absent where the API server is to make one from `generateName`.
        "name" => name: Text<'a>,
        /// Beginning of a name that the API server completes with five characters.
        "generateName" => generate_name: Text<'a>,
        /// Namespace.
        "namespace" => namespace: Text<'a>,
        /// Identity of the object, made by the API server.
        "uid" => uid: Text<'a>,
        /// Version of the object, made by the API server.
        "resourceVersion" => resource_version: Text<'a>,
        /// Number of changes of the spec so far.
        "generation" => generation: Int64,
        /// When deletion was asked for; its presence is what counts.
        "deletionTimestamp" => deletion_timestamp: Text<'a>,
        /// Labels.
        "labels" => labels: StringMap<'a>,
        /// Annotations.
        "annotations" => annotations: StringMap<'a>,
        /// What must be done before the object goes.
        "finalizers" => finalizers: Vec<Field<Text<'a>>>,
    }
}

resource! {
    impl 'a;
    /// `spec`.
    pub struct Spec<'a>, OwnedSpec = "an object" {
        /// Prefix of the members' names: with the prefix "p", the members of the Etcd "main" are
        /// p-main-0, p-main-1 and so on. An RFC 1123 label. Immutable.
        #[effect(Immutable)]
        #[audit(OBJECT_NAME)]
        "memberNamePrefix" => member_name_prefix: Text<'a>?,
        /// Labels of the pods. The controller adds its own.
        #[effect(Restart)]
        #[audit(LABEL_VALUE)]
        "labels" => labels: StringMap<'a>,
        /// Annotations of the pods.
        #[effect(Restart)]
        #[audit(ANNOTATIONS)]
        "annotations" => annotations: StringMap<'a>,
        /// Settings of etcd.
        #[effect(PerField)]
        #[validate(nested)]
        "etcd" => etcd: EtcdConfig<'a> as OwnedEtcdConfig,
        /// Settings for backups. Default: no backups.
        #[effect(PerField)]
        #[validate(nested)]
        "backup" => backup: Backup<'a> as OwnedBackup,
        /// TLS and authentication. Default: neither, so every client that reaches the port can read
        /// and write all data.
        #[effect(PerField)]
        #[validate(nested)]
        "security" => security: Security<'a> as OwnedSecurity,
        /// Settings that etcd and the backup process share.
        #[effect(PerField)]
        #[validate(nested)]
        "sharedConfig" => shared_config: SharedConfig<'a> as OwnedSharedConfig,
        /// Number of members: 0 to 99, usually 1, 3 or 5. 0 hibernates the cluster: it deletes the
        /// pods and keeps the data.
        #[effect(MembersLeave)]
        "replicas" => replicas: Int32 as u32,
        /// Storage class of the members' volumes. The default is that of the Kubernetes cluster. It
        /// can only change with replaceVolumes.
        #[effect(VolumesDeleted, Ineffective)]
        #[audit(OBJECT_NAME)]
        "storageClass" => storage_class: Text<'a>?,
        /// Size of each member's volume, such as 32Gi. Choose three times the quota, so that there
        /// is room for a restore. Without it, a new Etcd gets 24Gi (16Gi under etcd-druid), and
        /// existing volumes keep their size.
        #[effect(VolumesDeleted, Ineffective)]
        #[validate(custom(function = checks::storage_capacity))]
        "storageCapacity" => storage_capacity: IntOrText<'a>?,
        /// Lets the controller move members to new volumes when storageClass changes or
        /// storageCapacity is lowered. It deletes the former PVCs.
        #[effect(VolumesDeleted)]
        "replaceVolumes" => replace_volumes: bool,
        /// Lets quota, volumes, CPU and memory follow the load. status.autoscaling has the values
        /// in force. Default: off.
        #[effect(PerField)]
        "autoscaling" => autoscaling: Autoscaling<'a> as OwnedAutoscaling,
        /// How a member's readiness is checked.
        #[effect(PerField)]
        "healthCheck" => health_check: HealthCheck as OwnedHealthCheck,
        /// When disruptions may begin that nobody has requested and that can wait. Default: at any
        /// time.
        #[effect(Nothing)]
        "maintenanceWindow" => maintenance_window: Window<'a>? as OwnedWindow,
        /// Name of the volume claim template. The default is the name of the Etcd. A PVC is named
        /// <template>-<pod>. Immutable.
        #[effect(Immutable)]
        #[audit(OBJECT_NAME)]
        "volumeClaimTemplate" => volume_claim_template: Text<'a>?,
        /// Deprecated, has no effect.
        #[effect(Ignored("pods are selected by labels of the controller's own"))]
        "selector" => selector: Raw? as LabelSelector,
        /// Where the pods can run. Default: a new cluster prefers different nodes and zones.
        #[effect(PerField)]
        "schedulingConstraints" => scheduling_constraints: SchedulingConstraints<'a> as OwnedSchedulingConstraints,
        /// Priority class of the pods, such as system-cluster-critical.
        #[effect(Restart)]
        #[audit(OBJECT_NAME)]
        "priorityClassName" => priority_class_name: Text<'a>?,
        /// Runs the containers as root. Otherwise they run as user and group 65532.
        #[effect(Restart, ProtectionLowered)]
        "runAsRoot" => run_as_root: bool = false,
        /// ServiceAccount of the pods, if the administrator allows it (--service-accounts).
        /// Default: one with the Etcd's name.
        #[effect(Restart)]
        #[audit(OBJECT_NAME)]
        "serviceAccountName" => service_account_name: Text<'a>?,
        /// Secrets with which the nodes pull the images.
        #[effect(Restart)]
        "imagePullSecrets" => image_pull_secrets: [PullSecret<'a>] as [OwnedPullSecret],
        /// More volumes of the pods, as in a pod's spec. The administrator allows their types
        /// (--volume-types).
        #[effect(Restart)]
        "volumes" => volumes: Raw as [Named<Volume>],
        /// Host names or IP addresses of members that run outside of the Etcd's pods, one for each
        /// replica.
        #[effect(Ignored("members run in the controller's own pods"))]
        #[audit(HOST)]
        "externallyManagedMemberAddresses" => externally_managed_member_addresses: [Text<'a>],
    }
}

resource! {
    impl 'a;
    /// `spec.schedulingConstraints`.
    pub struct SchedulingConstraints<'a>, OwnedSchedulingConstraints = "an object" {
        /// Nodes and pods that the pods prefer or avoid.
        #[effect(Restart)]
        "affinity" => affinity: Raw? as Affinity,
        /// How the pods spread over zones and nodes. With a constraint on kubernetes.io/hostname,
        /// you don't lose two members with one node.
        #[effect(Restart)]
        "topologySpreadConstraints" => topology_spread_constraints: Raw as [TopologySpreadConstraint],
        /// Taints of nodes that the pods tolerate.
        #[effect(Restart)]
        "tolerations" => tolerations: Raw as [Toleration],
        /// Labels that a node must have.
        #[effect(Restart)]
        #[audit(LABEL_VALUE)]
        "nodeSelector" => node_selector: StringMap<'a>,
    }
}

resource! {
    impl 'a;
    /// One of `spec.imagePullSecrets`.
    pub struct PullSecret<'a>, OwnedPullSecret = "an object" {
        /// Name of the Secret.
        #[effect(SameAsParent)]
        #[audit(OBJECT_NAME)]
        "name" => name: Text<'a>,
    }
}

resource! {
    impl 'a;
    /// `spec.sharedConfig`.
    pub struct SharedConfig<'a>, OwnedSharedConfig = "an object" {
        /// "periodic" (the default) keeps old revisions for some time, "revision" keeps a number of
        /// them.
        #[effect(Restart)]
        #[audit(ENUM)]
        #[validate(custom(function = checks::auto_compaction_mode))]
        "autoCompactionMode" => auto_compaction_mode: Text<'a>?,
        /// How much to keep. In mode periodic, a duration or a number of hours such as "1". In mode
        /// revision, a number of revisions such as "1000". "0" switches compaction off. Default:
        /// "30m", or "15m" under etcd-druid since 0.39.
        #[effect(Restart)]
        #[audit(ANY)]
        "autoCompactionRetention" => auto_compaction_retention: Text<'a>?,
    }
}

impl OwnedSpec {
    /// Returns the existing cluster that this Etcd is to join. Returns `None` if the spec names no
    /// source member.
    pub(crate) fn source(&self) -> Option<&OwnedBootstrap> {
        self.etcd
            .bootstrap_with_existing_cluster
            .as_ref()
            .filter(|source| !source.members.is_empty())
    }

    /// Whether either of etcd-druid's fields lists members that run outside of pods.
    pub(crate) fn has_external_members(&self) -> bool {
        let members = self.etcd.externally_managed_members.as_ref();
        members.is_some_and(|members| !members.addresses.is_empty())
            || !self.externally_managed_member_addresses.is_empty()
    }
}

impl<'a> Etcd<'a> {
    /// Parses an Etcd. Returns `None` if the text isn't a JSON object.
    pub fn parse(json: &'a str) -> Option<Self> {
        match Self::read(json) {
            Ok(Field::Set(etcd)) => Some(etcd),
            Ok(Field::Absent | Field::Wrong(_)) | Err(_) => None,
        }
    }

    /// Parses an object. Returns an error for invalid JSON only, not for values of the wrong type.
    pub fn read(json: &'a str) -> Result<Field<Self>, serde_json::Error> {
        serde_json::from_str(json)
    }

    /// Calls `visit` for each value of the wrong type in metadata and spec.
    pub(crate) fn wrong_types(&self, visit: &mut Visit<'_>) {
        self.metadata.walk(&Path::Field(&Path::Root, "metadata"), visit);
        self.spec.walk(&Path::Field(&Path::Root, "spec"), visit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_of_the_wrong_type_is_reported() {
        let json = r#"{"metadata": {"name": 7}, "spec": {"replicas": "3", "labels": {"a": 1, "b": "c"},
            "etcd": {"bootstrapWithExistingCluster": {"members": [null, {"name": "s", "peerUrls": "x"}]}}}}"#;
        let object = Etcd::read(json).unwrap();
        let mut wrong = Vec::new();
        object.get().unwrap().wrong_types(&mut |path, wrong_type| {
            wrong.push(format!("{path}: {} is {}", wrong_type.shown, wrong_type.found));
        });

        assert_eq!(
            wrong,
            [
                "metadata.name: 7 is a number",
                "spec.labels[a]: 1 is a number",
                "spec.etcd.bootstrapWithExistingCluster.members[0]: null is null",
                "spec.etcd.bootstrapWithExistingCluster.members[1].peerUrls: \"x\" is a string",
                "spec.replicas: \"3\" is a string",
            ]
        );
    }

    #[test]
    fn external_members_are_found_in_either_field() {
        for (spec, expected) in [
            (r#"{"externallyManagedMemberAddresses": ["a"]}"#, true),
            (r#"{"etcd": {"externallyManagedMembers": {"addresses": ["a"]}}}"#, true),
            (r#"{"etcd": {"externallyManagedMembers": {"endpointsDiscovery": {}}}}"#, false),
        ] {
            let read: OwnedSpec = serde_json::from_str(spec).unwrap();
            assert_eq!(read.has_external_members(), expected, "{spec}");
        }
    }

    #[test]
    fn list_is_wrong_and_null_is_absent() {
        assert!(Etcd::read("[]").unwrap().is_wrong());
        assert!(Etcd::read("null").unwrap().is_absent());
    }
}
