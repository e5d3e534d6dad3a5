//! The mechanisms that change a cluster, each in a module of its name. A mechanism's `shape`
//! adjusts the target from which the objects are rendered. Its `next` adds writes and proposals to
//! the plan, and returns its progress. [`Mechanism`] describes each mechanism.

pub(super) mod adoption;
pub(super) mod autoscaling;
pub(super) mod bootstrap;
mod client_ca;
mod comparison;
pub(super) mod deletion;
mod departure;
mod first_data;
mod first_volumes;
pub(super) mod growth;
mod hash_check;
mod hibernation;
mod image;
mod minor;
mod needed_claims;
mod objects;
pub(crate) mod operation;
pub(crate) mod record;
mod restart;
mod returning;
mod revocation;
mod rollout;
pub(super) mod secrets;
pub(super) mod size;
mod snapshot_first;
mod source_stop;
pub(crate) mod takeover;
mod template;
mod timing;
pub(super) mod tls;
pub(super) mod upgrade;
pub(super) mod verification;

use strum::IntoEnumIterator as _;

use super::observe::{Derived, Observed};
use super::plan::{Draft, Mechanism, Plan, Progress};

/// Computes the target, and renders the objects. Each step builds on the earlier steps.
pub(super) fn shape(mut derived: Derived) -> Observed {
    operation::shape(&mut derived);
    autoscaling::shape(&mut derived);
    hibernation::shape(&mut derived);
    size::shape(&mut derived);
    needed_claims::shape(&mut derived);
    image::shape(&mut derived);
    timing::shape(&mut derived);
    let mut security = tls::shape(&mut derived);
    operation::shape_users(&mut derived, &mut security);

    let mut rendered = objects::render(&derived, &derived.target);
    let mut upgrade = derived.etcd.status.upgrade.clone();
    let mut pending = template::PendingTemplate::default();
    if let Ok(all) = &mut rendered {
        // An upgrade and a refused template each hold back a part of the rendered objects.
        upgrade = upgrade::shape(&derived, all);
        pending = template::shape(&derived, all).unwrap_or_default();
    }

    Observed {
        derived,
        security,
        rendered,
        next_template: pending.template,
        refusal: pending.refusal,
        upgrade,
    }
}

/// When a mechanism decides, and by which function.
enum Decider {
    /// The mechanism may propose a disruption, or provides what a disruption needs.
    BeforeGate(fn(&Observed, &mut Draft) -> Progress),
    /// The mechanism knows what the gate has granted, and can't propose.
    AfterGate(fn(&Observed, &mut Plan) -> Progress),
}

fn decider(mechanism: Mechanism) -> Decider {
    use Decider::{AfterGate, BeforeGate};
    match mechanism {
        // A takeover has a plan of its own.
        Mechanism::Takeover => BeforeGate(|_, _| Progress::Done),
        Mechanism::Secrets => BeforeGate(|observed, draft| secrets::next(observed, draft)),
        Mechanism::Rescue => AfterGate(|observed, plan| operation::rescue(observed, plan)),
        Mechanism::Objects => BeforeGate(|observed, draft| objects::next(observed, draft)),
        Mechanism::Template => BeforeGate(|observed, draft| template::next(observed, draft)),
        Mechanism::Bootstrap => BeforeGate(|observed, draft| bootstrap::next(observed, draft)),
        Mechanism::Rollout => BeforeGate(rollout::next),
        Mechanism::SnapshotFirst => {
            BeforeGate(|observed, draft| snapshot_first::next(observed, draft))
        }
        Mechanism::Hibernation => BeforeGate(hibernation::next),
        Mechanism::Image => BeforeGate(|observed, _| image::next(observed)),
        Mechanism::Timing => BeforeGate(|observed, _| timing::next(observed)),
        Mechanism::Tls => BeforeGate(|observed, _| tls::next(observed)),
        Mechanism::SourceStop => BeforeGate(source_stop::next),
        Mechanism::Departure => BeforeGate(departure::next),
        Mechanism::Comparison => BeforeGate(comparison::next),
        Mechanism::Operation => AfterGate(|_, plan| operation::progress(plan)),
        Mechanism::Replacement => {
            AfterGate(|observed, plan| operation::replacement(observed, plan))
        }
        Mechanism::Authentication => AfterGate(|observed, _| operation::authentication(observed)),
        Mechanism::Return => AfterGate(|observed, _| returning::next(observed)),
        Mechanism::Growth => AfterGate(growth::next),
        Mechanism::Autoscaling => AfterGate(autoscaling::next),
        Mechanism::Upgrade => AfterGate(upgrade::next),
        Mechanism::Verification => AfterGate(verification::next),
        Mechanism::Deletion => AfterGate(deletion::next),
    }
}

/// Lets each mechanism decide what is next, and the gate grant one proposal.
pub(super) fn plan(observed: &Observed) -> Plan {
    let acts =
        |mechanism: &Mechanism| !observed.etcd.is_terminating || acts_during_deletion(*mechanism);

    let mut draft = Draft::new(observed);
    for mechanism in Mechanism::iter().filter(acts) {
        if let Decider::BeforeGate(next) = decider(mechanism) {
            let progress = next(observed, &mut draft);
            draft.note(mechanism, progress);
        }
    }

    operation::advance(observed, &mut draft);
    revocation::revoke_snapshot_requests(observed, &mut draft);
    if !observed.etcd.is_terminating {
        revocation::revoke_member_requests(observed, &mut draft);
    }

    let mut plan = draft.pass_gate(observed);
    for mechanism in Mechanism::iter().filter(acts) {
        if let Decider::AfterGate(next) = decider(mechanism) {
            let progress = next(observed, &mut plan);
            plan.note(mechanism, progress);
        }
    }
    plan
}

/// During a deletion, operations have to end, and members need valid certificates to leave.
const fn acts_during_deletion(mechanism: Mechanism) -> bool {
    matches!(mechanism, Mechanism::Secrets | Mechanism::Operation | Mechanism::Deletion)
}
