//! `rotateCA`: new CAs succeed the present CAs, which lose their trust after an overlap.
//!
//! The stage says what `change::secrets` does. The members restart by a rollout whenever the
//! trusted CAs change.
//!
//! | stage | what happens |
//! |---|---|
//! | `Issue` | new CAs are created, and sign all certificates |
//! | `Overlap` | both CAs are trusted, while clients load their new certificates |
//! | `Retire` | the former CAs are removed |

use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;

use super::kind::{NOT_READY, Next, OperationError, OperationKind, StageEntry, check_alone};
use crate::base::pki::cluster::ClusterCa;
use crate::controller::etcd::Etcd;
use crate::controller::observe::secrets::{CERTIFICATE, Secrets, authority};
use crate::controller::observe::{Inputs, Observed};
use crate::etcd::desired::{CA_KEY, OwnSecret, Port};
use crate::etcd::operation::OpStage;
use crate::etcd::{ConditionStatus, ConditionType, Operation};

pub(super) const NAME: &str = "rotateCA";
/// The parameter with the end of the overlap.
const OVERLAP_ENDS: &str = "overlapEnds";

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RotateCa {
    /// How long clients have to take their new certificate.
    #[serde(default = "default_overlap")]
    overlap_seconds: u32,
}

/// Returns ten minutes, since a kubelet brings a changed Secret into its pods within minutes.
const fn default_overlap() -> u32 {
    600
}

/// What a rotation asks of the CAs.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CaRotation {
    /// Each CA must be from this time or later.
    Issue(Timestamp),
    Overlap,
    /// The former CAs are removed.
    Retire,
}

impl CaRotation {
    /// Returns the rotation that is under way according to the stored status.
    pub(crate) fn from_etcd(etcd: &Etcd) -> Option<Self> {
        let mut running =
            etcd.status.active_operations().filter(|operation| operation.kind == NAME);
        running.find_map(|operation| match operation.stage()? {
            OpStage::Issue => operation.started_at.as_ref()?.parse().ok().map(Self::Issue),
            OpStage::Retire => Some(Self::Retire),
            _ => Some(Self::Overlap),
        })
    }
}

impl OperationKind for RotateCa {
    fn describe(&self) -> String {
        format!(
            "new CAs issue all certificates, and the members restart. {} s later they stop \
             trusting the former CAs, and restart again",
            self.overlap_seconds
        )
    }

    fn admit(&self, etcd: &Etcd, _: u32) -> Result<(), OperationError> {
        if !Port::ALL.iter().any(|port| etcd.desired().uses_controller_ca(*port)) {
            let message = format!(
                "{} has no CA of the controller: \
                 `etcd-warden explain docs/tls.md#replace-your-own-ca` says how to replace \
                 another one",
                etcd.name
            );
            return Err(OperationError::new(NOT_READY, message));
        }
        check_alone(etcd, "which would be cut off: rotate after they have left")
    }

    fn committed(&self, operation: &Operation) -> Option<String> {
        (operation.stage() == Some(OpStage::Retire))
            .then(|| "the former CAs are being removed already".to_owned())
    }

    fn next(&self, observed: &Observed, operation: &Operation, earlier: &[Operation]) -> Next {
        if let Some(other) = earlier.iter().find(|other| other.is_active() && other.kind == NAME) {
            return Next::Waits(format!("waits: {} comes first", other.title()));
        }

        let stage = |name, message: &str| StageEntry::for_cluster(name, message.to_owned());
        let any_ca = |_: &ClusterCa| true;
        match operation.stage() {
            None => {
                enter_once_in_force(observed, stage(OpStage::Issue, "new CAs are created"), &any_ca)
            }
            Some(OpStage::Issue) => {
                let started = parse_time(operation.started_at.as_deref());
                let is_new = |ca: &ClusterCa| {
                    started.is_some_and(|since| ca.is_newer_than(since, observed.inputs.now))
                };
                let seconds =
                    u64::from(self.overlap_seconds) + u64::from(operation.timeout_seconds);
                let overlap = stage(OpStage::Overlap, "both CAs are trusted").within(seconds);
                enter_once_in_force(observed, overlap, &is_new)
            }
            Some(OpStage::Overlap)
                if let Some(wait) = await_overlap(&observed.inputs, operation) =>
            {
                wait
            }
            Some(OpStage::Overlap) => enter_once_in_force(
                observed,
                stage(OpStage::Retire, "the former CAs are removed"),
                &any_ca,
            ),
            // The remaining stage is `Retire`.
            Some(_) if is_in_force(observed, &|ca| ca.former.is_empty()) => {
                Next::Succeeded("only the new CAs are trusted".to_owned())
            }
            Some(_) => explain_wait(observed),
        }
    }
}

/// Enters `stage` once [`is_in_force`] holds, and waits until then.
fn enter_once_in_force(
    observed: &Observed,
    stage: StageEntry,
    is_done: &dyn Fn(&ClusterCa) -> bool,
) -> Next {
    if is_in_force(observed, is_done) { Next::Enter(stage) } else { explain_wait(observed) }
}

/// Records when the overlap ends, and waits until then.
fn await_overlap(inputs: &Inputs, operation: &Operation) -> Option<Next> {
    let Some(end) = parse_time(operation.parameter(OVERLAP_ENDS).as_deref()) else {
        // The stage's deadline was set to the end of the overlap plus the operation's timeout.
        let deadline = parse_time(operation.deadline.as_deref())?;
        let end = deadline
            .checked_sub(SignedDuration::from_secs(operation.timeout_seconds.into()))
            .ok()?;
        return Some(Next::Remember(OVERLAP_ENDS, end.to_string()));
    };
    if inputs.now >= end {
        return None;
    }

    Some(Next::Waits(format!("clients have until {end} to take their new certificate")))
}

fn parse_time(time: Option<&str>) -> Option<Timestamp> {
    time?.parse().ok()
}

fn explain_wait(observed: &Observed) -> Next {
    if let Some(error) = observed.security.errors.first().or(observed.inputs.secrets_error.as_ref())
    {
        return Next::Waits(error.clone());
    }
    match observed.inputs.etcd.status.find(ConditionType::AllMembersUpdated) {
        Some(rollout) if rollout.status == ConditionStatus::False => {
            Next::Waits(rollout.message.clone())
        }
        _ => Next::Waits("waits until all members run with the present CAs".to_owned()),
    }
}

/// Whether each CA satisfies `is_done` and has signed all certificates, and all members run with
/// the CAs.
fn is_in_force(observed: &Observed, is_done: &dyn Fn(&ClusterCa) -> bool) -> bool {
    let etcd = &observed.inputs.etcd;
    let security = &observed.security;
    let Some(secrets) = Secrets::from_inputs(&observed.inputs) else { return false };
    if !security.is_rolled_out || security.changes_client_ca() {
        return false;
    }

    let mut own = Port::ALL.into_iter().filter(|port| etcd.desired().uses_controller_ca(*port));
    own.all(|port| {
        let ca =
            secrets.find(&etcd.desired().ca_secret()).and_then(|secret| authority(secret, port));
        ca.is_some_and(|ca| is_done(&ca) && has_signed_all(observed, secrets, port, &ca))
    })
}

/// Whether each Secret of a port has this CA, and a certificate that the CA has signed.
fn has_signed_all(observed: &Observed, secrets: Secrets<'_>, port: Port, ca: &ClusterCa) -> bool {
    let Some(names) = observed.security.next.side(port).secrets() else { return false };
    if observed.security.is_switching(port) {
        return false;
    }

    // The applications' certificate is in the binding.
    let binding =
        (port == Port::Clients).then(|| OwnSecret::Binding.name(&observed.inputs.etcd.name));
    let mut all = [&names.server].into_iter().chain(&names.client).chain(&binding);
    all.all(|name| has_signed(secrets, name, ca))
}

fn has_signed(secrets: Secrets<'_>, name: &str, ca: &ClusterCa) -> bool {
    let Some(secret) = secrets.find(name) else { return false };
    secret.text(CA_KEY) == ca.bundle() && ca.has_signed(secret.text(CERTIFICATE))
}
