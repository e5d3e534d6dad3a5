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

use super::observe::Observed;
use super::plan::{Draft, Mechanism, Plan, Progress};

/// Computes the target, and renders the objects. Each step builds on the earlier steps.
pub(super) fn shape(mut observed: Observed) -> Observed {
    operation::shape(&mut observed);
    autoscaling::shape(&mut observed);
    hibernation::shape(&mut observed);
    size::shape(&mut observed);
    needed_claims::shape(&mut observed);
    image::shape(&mut observed);
    timing::shape(&mut observed);
    let mut security = tls::shape(&mut observed);
    operation::shape_users(&mut observed, &mut security);

    let mut rendered = objects::render(&observed, &observed.target);
    let mut upgrade = observed.inputs.etcd.status.upgrade.clone();
    let mut pending = template::PendingTemplate::default();
    if let Ok(all) = &mut rendered {
        // An upgrade and a refused template each hold back a part of the rendered objects.
        upgrade = upgrade::shape(&observed, all);
        pending = template::shape(&observed, all).unwrap_or_default();
    }

    Observed {
        security,
        rendered,
        next_template: pending.template,
        template_blocker: pending.blocker,
        upgrade,
        ..observed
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
        Mechanism::Secrets => {
            BeforeGate(|observed, draft| secrets::next(observed, &mut draft.plan))
        }
        Mechanism::Rescue => AfterGate(|observed, plan| operation::rescue(observed, plan)),
        Mechanism::Objects => {
            BeforeGate(|observed, draft| objects::next(observed, &mut draft.plan))
        }
        Mechanism::Template => BeforeGate(|observed, draft| template::next(observed, &draft.plan)),
        Mechanism::Bootstrap => {
            BeforeGate(|observed, draft| bootstrap::next(observed, &mut draft.plan))
        }
        Mechanism::Rollout => BeforeGate(rollout::next),
        Mechanism::SnapshotFirst => {
            BeforeGate(|observed, draft| snapshot_first::next(observed, &mut draft.plan))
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
        Mechanism::MemberStart => AfterGate(|observed, _| returning::next(observed)),
        Mechanism::Growth => AfterGate(growth::next),
        Mechanism::Autoscaling => AfterGate(autoscaling::next),
        Mechanism::Upgrade => AfterGate(upgrade::next),
        Mechanism::Verification => AfterGate(verification::next),
        Mechanism::Deletion => AfterGate(deletion::next),
    }
}

/// Lets each mechanism decide what is next, and the gate grant one proposal.
pub(super) fn plan(observed: &Observed) -> Plan {
    let acts = |mechanism: &Mechanism| {
        !observed.inputs.etcd.is_terminating || acts_during_deletion(*mechanism)
    };

    let mut draft = Draft::new(observed);
    for mechanism in Mechanism::iter().filter(acts) {
        if let Decider::BeforeGate(next) = decider(mechanism) {
            let progress = next(observed, &mut draft);
            draft.plan.note(mechanism, progress);
        }
    }

    operation::advance(observed, &mut draft);
    revocation::revoke_snapshot_requests(&observed.inputs, &mut draft.plan);
    if !observed.inputs.etcd.is_terminating {
        revocation::revoke_member_requests(observed, &mut draft.plan);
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
