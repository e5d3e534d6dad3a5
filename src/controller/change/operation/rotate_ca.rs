//! `rotateCA`: new CAs succeed the present ones, which are trusted no more after an overlap.
//!
//! The stage says what `change::secrets` does. The members restart by a rollout whenever the trusted CAs change.

use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;

use super::kind::{Entry, Fault, Kind, NOT_READY, Next, check_alone};
use crate::controller::etcd::Etcd;
use crate::controller::observe::Observed;
use crate::controller::observe::secrets::{CERTIFICATE, Secrets, authority};
use crate::etcd::Operation;
use crate::etcd::desired::{CA_KEY, OwnSecret, Port};
use crate::etcd::operation::Stage;
use crate::pki::cluster::Authority;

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

/// A kubelet brings a changed Secret into its pods within minutes.
const fn default_overlap() -> u32 {
    600
}

/// What a rotation asks of the CAs.
#[derive(Clone, Copy, Debug)]
pub(in crate::controller::change) enum Rotation {
    /// Each must be from this time or later.
    Issue(Timestamp),
    Overlap,
    /// The former ones go.
    Retire,
}

impl Rotation {
    /// Returns the one that is under way, by the stored status.
    pub(in crate::controller::change) fn of(etcd: &Etcd) -> Option<Self> {
        let mut running = etcd.status.active_operations().filter(|operation| operation.kind == NAME);
        running.find_map(|operation| match operation.stage()? {
            Stage::Issue => operation.started_at.as_ref()?.parse().ok().map(Self::Issue),
            Stage::Retire => Some(Self::Retire),
            _ => Some(Self::Overlap),
        })
    }
}

impl Kind for RotateCa {
    fn describe(&self) -> String {
        format!(
            "new CAs issue all certificates, and the members restart. {} s later they stop trusting the former CAs, and restart again",
            self.overlap_seconds
        )
    }

    fn admit(&self, etcd: &Etcd, _: u32) -> Result<(), Fault> {
        if !Port::ALL.iter().any(|port| etcd.desired().has_own_ca(*port)) {
            let message = format!(
                "{} has no CA of the controller: `etcd-warden explain docs/rotate-ca.md#replace-your-own-ca` says how to replace another one",
                etcd.name
            );
            return Err(Fault::new(NOT_READY, message));
        }
        check_alone(etcd, "which would be cut off: rotate after they have left")
    }

    fn committed(&self, operation: &Operation) -> Option<String> {
        (operation.stage() == Some(Stage::Retire))
            .then(|| "the former CAs are being removed already".to_owned())
    }

    fn next(&self, observed: &Observed, operation: &Operation, earlier: &[Operation]) -> Next {
        if let Some(other) = earlier.iter().find(|other| other.is_active() && other.kind == NAME) {
            return Next::Waits(format!("waits: {} comes first", other.title()));
        }
        let (overlap, slack) =
            (u64::from(self.overlap_seconds), SignedDuration::from_secs(operation.timeout_seconds.into()));
        let time = |time: &Option<String>| time.as_ref().and_then(|time| time.parse::<Timestamp>().ok());
        let enter = |name, message: &str| Entry::new(name, None, message.to_owned());
        let (is_done, stage): (&dyn Fn(&Authority) -> bool, _) = match operation.stage() {
            None => (&|_| true, enter(Stage::Issue, "new CAs are created")),
            Some(Stage::Issue) => (
                &|ca| time(&operation.started_at).is_some_and(|since| ca.is_newer_than(since)),
                enter(Stage::Overlap, "both CAs are trusted")
                    .within(overlap + u64::from(operation.timeout_seconds)),
            ),
            Some(Stage::Overlap) => {
                match time(&operation.parameter(OVERLAP_ENDS)) {
                    // The stage has begun with this deadline.
                    None if let Some(end) =
                        time(&operation.deadline).and_then(|deadline| deadline.checked_sub(slack).ok()) =>
                    {
                        return Next::Remember(OVERLAP_ENDS, end.to_string());
                    }
                    Some(end) if observed.now < end => {
                        return Next::Waits(format!(
                            "clients have until {end} to take their new certificate"
                        ));
                    }
                    _ => (&|_| true, enter(Stage::Retire, "the former CAs are removed")),
                }
            }
            Some(_) if is_in_force(observed, &|ca| ca.former.is_empty()) => {
                return Next::Succeeded("only the new CAs are trusted".to_owned());
            }
            Some(_) => return waits(observed),
        };
        if is_in_force(observed, is_done) { Next::Enter(stage, None) } else { waits(observed) }
    }
}

fn waits(observed: &Observed) -> Next {
    let rollout =
        observed.etcd.status.condition("AllMembersUpdated").filter(|condition| condition.status == "False");
    let fault = observed.security.faults.first().or(observed.secrets_fault.as_ref());
    let why = fault.or_else(|| Some(&rollout?.message)).cloned();
    Next::Waits(why.unwrap_or_else(|| "waits until all members run with the present CAs".to_owned()))
}

/// Whether each CA is as it should be, has signed all certificates, and all members run with it.
fn is_in_force(observed: &Observed, is_done: &dyn Fn(&Authority) -> bool) -> bool {
    let (etcd, security) = (&observed.etcd, &observed.security);
    let Some(secrets) = Secrets::of(observed) else { return false };
    let is_used = |port: Port| {
        let ca = authority(secrets.find(&etcd.desired().ca_secret())?, port).filter(is_done)?;
        let names = security.next.side(port).secrets().filter(|_| !security.is_switching(port))?;
        let binding = (port == Port::Clients).then(|| OwnSecret::Binding.name(&etcd.name));
        let mut all =
            [&names.server].into_iter().chain(&names.client).chain(&binding).map(|name| secrets.find(name));
        Some(all.all(|secret| {
            secret.is_some_and(|secret| {
                secret.text(CA_KEY) == ca.bundle() && ca.has_signed(secret.text(CERTIFICATE))
            })
        }))
    };
    let mut own = Port::ALL.into_iter().filter(|port| etcd.desired().has_own_ca(*port));
    security.is_rolled_out && !security.changes_client_ca() && own.all(|port| is_used(port) == Some(true))
}
