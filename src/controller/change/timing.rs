//! The heartbeat interval and the election timeout of the next pods. While members restart one by one, each one's election
//! timeout must last five heartbeats of every other, or it would keep calling elections. So a large change takes two rounds.

use serde_json::Value;

use crate::controller::observe::Derived;
use crate::controller::plan::Progress;
use crate::controller::render::{current_revision, settings_of_pod};
use crate::etcd::settings::{HEARTBEATS, times};

pub(super) fn shape(observed: &mut Derived) {
    observed.target.times = intermediate(observed);
}

pub(super) fn next(observed: &Derived) -> Progress {
    let why = "heartbeat-interval and election-timeout change one after the other";
    observed.target.times.map_or(Progress::Done, |_| Progress::Waits(why.to_owned()))
}

/// Returns both for the next pod template, if they differ from the spec's.
fn intermediate(observed: &Derived) -> Option<[u64; 2]> {
    let set = &observed.stateful_set().filter(|_| !observed.pods.is_empty())?.object;
    let of = |pod: &Value| times(&settings_of_pod(pod));
    let (template, wanted) = (of(set.pointer("/spec/template")?), times(&observed.etcd.desired().settings()));
    // Without the revision it isn't known which pods are outdated.
    let next = if current_revision(set).is_some() {
        step(template, wanted, observed.pods.iter().filter_map(|pod| pod.outdated.as_ref()).map(of))
    } else {
        template
    };
    (next != wanted).then_some(next)
}

fn step(template: [u64; 2], wanted: [u64; 2], pods: impl Iterator<Item = [u64; 2]>) -> [u64; 2] {
    let [slowest, shortest] = pods.fold(template, |all, pod| [all[0].max(pod[0]), all[1].min(pod[1])]);
    [
        if HEARTBEATS * wanted[0] <= shortest { wanted[0] } else { template[0] },
        if HEARTBEATS * slowest <= wanted[1] { wanted[1] } else { template[1] },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_change_ends_and_all_members_always_fit() {
        let all = [[10, 100], [100, 500], [100, 1000], [200, 1000], [500, 5000], [2000, 10_000]];
        for (first, second, third) in
            all.into_iter().flat_map(|a| all.map(|b| all.map(|c| (a, b, c)))).flatten()
        {
            let (mut template, mut pods) = (first, [first; 3]);
            // The spec changes again after two restarts.
            for wanted in [second; 2].into_iter().chain([third; 9]) {
                template = step(template, wanted, pods.into_iter());
                pods.iter_mut().filter(|pod| **pod != template).take(1).for_each(|pod| *pod = template);
                assert!(pods.iter().all(|one| pods.iter().all(|other| 5 * one[0] <= other[1])), "{pods:?}");
            }
            assert_eq!(pods, [third; 3], "{first:?} {second:?}");
        }
    }
}
