//! What must hold before a takeover from etcd-druid begins, or the *way back*, which returns the
//! cluster to etcd-druid. The commands print the same list.

use super::{DRUID_FINALIZER, Takeover, has_agent, has_druid_finalizer, is_ready};
use crate::base::member::{Config, TlsFiles};
use crate::controller::etcd::Etcd;
use crate::controller::kind::Kind;
use crate::controller::observe::LiveObject;
use crate::controller::observe::secrets::Secrets;
use crate::controller::render::protection::Protection;
use crate::controller::render::{Destination, RenderError, Target, claim_template, config};
use crate::controller::render::{first_claim, mount_at};
use crate::controller::typed::MetadataExt as _;
use crate::controller::typed::PodLike as _;
use crate::etcd::annotations::PREFIX;
use crate::etcd::desired::Port;
use crate::etcd::image::check_image;
use crate::etcd::{ConditionStatus, ConditionType, Minor, OwnedSecurity};

/// What is checked, and the blocker if the check fails.
pub(crate) type TakeoverCheck = (&'static str, Option<String>);

pub(super) fn first_blocker(checks: Vec<TakeoverCheck>) -> Option<String> {
    checks.into_iter().find_map(|(_, blocker)| blocker)
}

fn blocker_unless(holds: bool, blocker: &str) -> Option<String> {
    (!holds).then(|| blocker.to_owned())
}

/// Returns a failed check if the members run outside of pods. The advice of every other check would
/// be wrong then.
pub(crate) fn check_external_members(etcd: &Etcd) -> Option<TakeoverCheck> {
    if !etcd.spec.has_external_members() {
        return None;
    }
    let blocker = "externally managed members can't be taken over: move the cluster by a join \
                 (etcd-warden explain docs/migrate.md)";
    Some(("the members run in etcd-druid's pods", Some(blocker.to_owned())))
}

impl Takeover<'_> {
    /// Returns the configuration that the agents will have.
    pub(super) fn config(self) -> Result<Config, RenderError> {
        config(self.etcd, &Target::from_etcd(self.etcd))
    }

    /// Runs the checks before a takeover, as far as the API server's objects allow. Each check
    /// returns its blocker, or `None` if it passes.
    pub(super) fn checks(self) -> Vec<TakeoverCheck> {
        if let Some(check) = check_external_members(self.etcd) {
            return vec![check];
        }

        let spec = &self.etcd.spec;
        let mut objects = self.observed.inputs.objects.iter();
        let foreign =
            objects.find(|object| !self.is_druids(object) && !object.belongs_to(&self.etcd.uid));
        let foreign = foreign.map(|object| {
            format!("the {} {} has another owner: rename it", object.kind.name(), object.name)
        });
        // Anyone can give a pod etcd-druid's label, so it counts only with etcd-druid's finalizer.
        let druid_pod =
            if has_druid_finalizer(self.etcd) { self.inventory.druid.as_ref() } else { None };
        let druid = druid_pod.map(|pod| {
            format!(
                "the pod {pod} runs: scale etcd-druid's Deployment to 0. If that pod isn't \
                 etcd-druid, remove the finalizer {DRUID_FINALIZER}"
            )
        });
        let join = blocker_unless(
            spec.source().is_none(),
            "the spec names members of others: end the join, and remove them from the spec",
        );

        vec![
            ("etcd-druid is stopped", druid),
            ("all objects are etcd-druid's", foreign),
            ("all pods are ready", self.unready()),
            ("the pods are as the spec says", self.unapplied()),
            ("no join is under way", join),
            ("the spec can be carried out", self.unsupported()),
            ("the settings stay", self.changed_setting()),
            ("the members keep their URLs", self.lost_url()),
            ("the certificates fit", self.unfit_certificate()),
            ("backups work, and go on", self.no_backup()),
        ]
    }

    fn unready(self) -> Option<String> {
        if self.etcd.spec.replicas == 0 {
            return Some("the cluster is hibernated: let etcd-druid wake it first".to_owned());
        }

        for ordinal in 0..self.etcd.spec.replicas {
            let name = self.etcd.pod_name(ordinal);
            let Some(pod) = self.pod(ordinal).filter(|pod| is_ready(pod)) else {
                return Some(format!("{name} is not ready: let etcd-druid repair it first"));
            };

            // These annotations may hold a forged request to an agent: the admission policies don't
            // protect etcd-druid's pods.
            let mut annotations = pod.metadata.annotations.iter().flatten();
            if has_agent(pod) || annotations.any(|(key, _)| key.starts_with(PREFIX)) {
                return Some(format!(
                    "{name} has an agent or annotations of etcd-warden: let etcd-druid replace it \
                     first"
                ));
            }
        }

        None
    }

    /// Names a field that etcd-druid hasn't applied. etcd-druid applies a change only on request.
    fn unapplied(self) -> Option<String> {
        let Some(set) = self
            .observed
            .inputs
            .object(Kind::StatefulSet, &self.etcd.name)
            .and_then(LiveObject::as_set)
        else {
            return Some("there is no StatefulSet: let etcd-druid create it first".to_owned());
        };

        let spec = &self.etcd.spec;
        let pod = set.pod_spec();
        let mounts = |files: TlsFiles| mount_at(pod, files.server).is_some();
        let replicas = set.spec.as_ref().and_then(|spec| u32::try_from(spec.replicas?).ok());
        let template = first_claim(set).map(|claim| claim.metadata.name());
        let user = pod.security_context.as_ref().and_then(|context| context.run_as_user);
        let fields = [
            ("replicas", replicas == Some(spec.replicas)),
            ("volumeClaimTemplate", template == Some(claim_template(self.etcd))),
            ("runAsRoot", (user == Some(0)) == spec.run_as_root),
            ("etcd.peerUrlTls", mounts(TlsFiles::PEER) == spec.etcd.peer_url_tls.is_some()),
            ("etcd.clientUrlTls", mounts(TlsFiles::CLIENT) == spec.etcd.client_url_tls.is_some()),
        ];

        let (field, _) = fields.into_iter().find(|(_, is_applied)| !is_applied)?;
        Some(format!(
            "spec.{field} differs from the StatefulSet: change it back, or let etcd-druid apply it \
             first"
        ))
    }

    fn has_own_security(self) -> bool {
        self.etcd.spec.security != OwnedSecurity::default()
            || self.etcd.spec.etcd.auth_secret_ref.is_some()
    }

    /// Says what in the spec or the annotation etcd-warden can't carry out.
    fn unsupported(self) -> Option<String> {
        if let Some(Err(error)) = self.etcd.spec.etcd.image.as_deref().map(check_image) {
            return Some(format!("the kubelet can't parse spec.etcd.image: {error}"));
        }

        let skips_san_verification = self.etcd.desired().skips_san_verification();
        let Some(minor) = self.etcd.spec.etcd.image.as_deref().and_then(Minor::of_image) else {
            let blocker = "spec.etcd.image must name plain etcd of the running minor, with the \
                         version in its tag";
            return Some(blocker.to_owned());
        };

        let blocker = if self.cluster().is_none() {
            "the annotation etcd-warden.dev/takeover must have the cluster's id"
        } else if minor < Minor::new(3, 5) {
            "etcd 3.4 isn't supported: let etcd-druid update it to 3.5 first"
        } else if self.has_own_security() {
            "remove spec.security and spec.etcd.authSecretRef until the takeover is complete"
        } else if skips_san_verification && !minor.can_skip_client_san_verification() {
            "plain etcd has skipClientSANVerification from 3.6 on: move this cluster by a join"
        } else if let Some(field) = self.etcd.unknown.first() {
            return Some(format!("{field} isn't known to this version: remove it"));
        } else {
            return self.config().err().map(|error| error.to_string());
        };
        Some(blocker.to_owned())
    }

    fn unfit_certificate(self) -> Option<String> {
        let secrets = Secrets::from_inputs(&self.observed.inputs)?;
        let wanted = Protection::wanted(self.etcd);
        let config = self.config().ok()?;

        let error = Port::ALL
            .into_iter()
            .find_map(|port| secrets.check(port, wanted.side(port).secrets()?, &config).err())?;
        Some(error.to_string())
    }

    /// Says why the configured backups don't work, or wouldn't go on. An Etcd without a store
    /// passes.
    fn no_backup(self) -> Option<String> {
        match Destination::from_etcd(self.etcd) {
            Destination::None => None,
            Destination::Unsupported(provider) => {
                Some(format!("etcd-warden takes no backups to {provider}: change the store first"))
            }
            Destination::Store(..) => self.observed.inputs.refused_store.clone().or_else(|| {
                let works = self.etcd.status.holds(ConditionType::BackupReady);
                blocker_unless(
                    works,
                    "BackupReady isn't True: let etcd-druid take a snapshot first",
                )
            }),
        }
    }

    /// Checks that etcd-druid can run the cluster.
    pub(super) fn checks_of_way_back(self) -> Vec<TakeoverCheck> {
        let others = blocker_unless(
            self.etcd.status.other_voters.is_empty(),
            "let the other members leave first",
        );
        vec![
            ("etcd-druid knows the spec", self.unknown_to_druid().map(str::to_owned)),
            ("the cluster has no members of others", others),
            ("nothing else is under way", self.unfinished_change()),
            ("a rollout keeps the quorum", self.unsafe_rollout()),
        ]
    }

    fn unknown_to_druid(self) -> Option<&'static str> {
        let status = &self.etcd.status;
        if self.has_own_security() || status.authentication_revision.is_some() {
            Some(
                "etcd-druid has neither spec.security nor authentication: remove them, and wait \
                 until that is done",
            )
        } else if self.etcd.spec.backup.verification_schedule.is_some() {
            Some("remove spec.backup.verificationSchedule")
        } else if status.autoscaling.as_ref().is_some_and(|scaled| scaled.quota.is_some()) {
            Some("write the quota of status.autoscaling into spec.etcd.quota")
        } else {
            None
        }
    }

    fn unfinished_change(self) -> Option<String> {
        let status = &self.etcd.status;
        if let Some(operation) = status.active_operations().next() {
            return Some(format!("{} hasn't ended", operation.title()));
        }
        let is_idle = status
            .find(ConditionType::Reconciling)
            .is_none_or(|condition| condition.status == ConditionStatus::False);
        blocker_unless(is_idle, "a change of the spec is being carried out")
    }

    /// Names an unready pod that makes etcd-druid's rollout unsafe. That rollout begins with the
    /// last pod that has an agent, whatever the state of the pods before it. If it stops a ready
    /// pod while an earlier pod is down, two members are down.
    fn unsafe_rollout(self) -> Option<String> {
        let replicas = self.etcd.spec.replicas;
        let down = (0..replicas).find(|ordinal| !self.pod(*ordinal).is_some_and(is_ready))?;
        let mut later = (down..replicas).filter_map(|ordinal| self.pod(ordinal));
        let stops_another = later.any(|pod| is_ready(pod) && has_agent(pod));
        stops_another.then(|| format!("{} is not ready: repair it first", self.etcd.pod_name(down)))
    }
}
