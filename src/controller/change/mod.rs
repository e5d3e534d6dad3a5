//! The mechanisms that change a cluster, each in a file of its name. `shape` says what the objects are to be for now. `next` adds
//! writes and proposals to the plan, and returns how far the mechanism is. [`Mechanism`] describes them.
//!
//! | further file | what is in it |
//! |---|---|
//! | `size` | how many pods are needed while members leave |
//! | `record` | which cluster is recorded as the Etcd's |
//! | `restart` | which pod restarts next, and what that costs |
//! | `revocation` | which requests to members are of no use any more |

pub(super) mod autoscaling;
pub(super) mod bootstrap;
mod client_ca;
pub(super) mod deletion;
mod departure;
pub(super) mod growth;
mod image;
mod objects;
pub(crate) mod operation;
pub(super) mod record;
mod restart;
mod returning;
mod revocation;
mod rollout;
pub(super) mod secrets;
mod size;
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
use super::plan::{Mechanism, Plan, Progress};

/// Each builds on the earlier ones. Those after `objects` hold back a part of what it has rendered.
const SHAPES: [fn(&mut Observed); 11] = [
    operation::shape,
    autoscaling::shape,
    snapshot_first::shape,
    size::shape,
    image::shape,
    timing::shape,
    tls::shape,
    operation::shape_users,
    objects::shape,
    upgrade::shape,
    template::shape,
];

/// Works out the target, and renders it.
pub(super) fn shape(observed: &mut Observed) {
    for shape in SHAPES {
        shape(observed);
    }
}

/// Lets each mechanism decide what is next.
pub(super) fn plan(observed: &Observed) -> Plan {
    let mut plan = Plan::new(observed);
    for mechanism in Mechanism::iter() {
        let progress = next(mechanism, observed, &mut plan);
        plan.note(mechanism, progress);
    }
    plan
}

fn next(mechanism: Mechanism, observed: &Observed, plan: &mut Plan) -> Progress {
    match mechanism {
        // Members need valid certificates to leave, too.
        Mechanism::Secrets => secrets::next(observed, plan),
        Mechanism::Deletion => deletion::next(observed, plan),
        // It is the last that proposes anything.
        Mechanism::Operation => {
            operation::advance(observed, plan);
            revocation::of_snapshots(observed, plan);
            if !observed.etcd.is_terminating {
                revocation::of_members(observed, plan);
                plan.grant(observed);
            }
            operation::progress(plan)
        }
        _ if observed.etcd.is_terminating => Progress::Done,
        Mechanism::Takeover => Progress::Done,
        Mechanism::Objects => objects::next(observed, plan),
        Mechanism::Template => template::next(observed, plan),
        Mechanism::Bootstrap => bootstrap::next(observed, plan),
        Mechanism::Rollout => rollout::next(observed, plan),
        Mechanism::SnapshotFirst => snapshot_first::next(observed, plan),
        Mechanism::Image => image::next(observed),
        Mechanism::Timing => timing::next(observed),
        Mechanism::Tls => tls::next(observed),
        Mechanism::SourceStop => source_stop::next(observed, plan),
        Mechanism::Departure => departure::next(observed, plan),
        Mechanism::Replacement => operation::replacement(observed, plan),
        Mechanism::Authentication => operation::authentication(observed),
        Mechanism::Return => returning::next(observed),
        Mechanism::Growth => growth::next(observed, plan),
        Mechanism::Autoscaling => autoscaling::next(observed, plan),
        Mechanism::Upgrade => upgrade::next(observed, plan),
        Mechanism::Verification => verification::next(observed, plan),
    }
}
