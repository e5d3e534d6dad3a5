//! The heartbeat interval and the election timeout of the next pods. While members restart one by
//! one, each member's election timeout must last five heartbeats of every other member, or the
//! member would keep calling elections. So a large change takes two rounds.
//!
//! Each `[u64; 2]` here is `[heartbeat interval, election timeout]`, in milliseconds.

use k8s_openapi::api::core::v1::PodSpec;

use crate::controller::observe::{Inputs, Observed};
use crate::controller::plan::Progress;
use crate::controller::render::{current_revision, settings_of_pod};
use crate::controller::typed::PodLike as _;
use crate::etcd::settings::{HEARTBEATS, times};

pub(super) fn shape(observed: &mut Observed) {
    observed.target.times = intermediate_times(&observed.inputs);
}

pub(super) fn next(observed: &Observed) -> Progress {
    if observed.target.times.is_none() {
        return Progress::Done;
    }
    Progress::Waits("heartbeat-interval and election-timeout change one after the other".to_owned())
}

/// Returns the heartbeat interval and the election timeout for the next pod template, if they
/// differ from the spec's.
fn intermediate_times(inputs: &Inputs) -> Option<[u64; 2]> {
    if inputs.pods.is_empty() {
        return None;
    }

    let set = inputs.typed_set()?;
    let times_of_pod = |pod: &PodSpec| times(&settings_of_pod(pod));
    let template = times_of_pod(set.pod_spec());
    let wanted = times(&inputs.etcd.desired().settings());

    // Keep the template's times until the StatefulSet has a revision: only the revision shows which
    // pods are outdated.
    let next = if current_revision(set).is_some() {
        next_times(
            template,
            wanted,
            inputs
                .pods
                .iter()
                .filter_map(|pod| Some(pod.outdated_object.as_ref()?.pod_spec()))
                .map(times_of_pod),
        )
    } else {
        template
    };
    (next != wanted).then_some(next)
}

/// Returns the wanted value for each time that is safe next to the template and all `pods`, and
/// otherwise the template's value.
fn next_times(
    template: [u64; 2],
    wanted: [u64; 2],
    pods: impl Iterator<Item = [u64; 2]>,
) -> [u64; 2] {
    let [mut slowest_heartbeat, mut shortest_timeout] = template;
    for [heartbeat, timeout] in pods {
        slowest_heartbeat = slowest_heartbeat.max(heartbeat);
        shortest_timeout = shortest_timeout.min(timeout);
    }

    let [wanted_heartbeat, wanted_timeout] = wanted;
    let [mut heartbeat, mut timeout] = template;
    if HEARTBEATS * wanted_heartbeat <= shortest_timeout {
        heartbeat = wanted_heartbeat;
    }
    if HEARTBEATS * slowest_heartbeat <= wanted_timeout {
        timeout = wanted_timeout;
    }

    [heartbeat, timeout]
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
            let mut template = first;
            let mut pods = [first; 3];

            // The spec changes again after two restarts.
            for wanted in [second; 2].into_iter().chain([third; 9]) {
                template = next_times(template, wanted, pods.into_iter());
                pods.iter_mut()
                    .filter(|pod| **pod != template)
                    .take(1)
                    .for_each(|pod| *pod = template);
                assert!(
                    pods.iter().all(|one| pods.iter().all(|other| 5 * one[0] <= other[1])),
                    "{pods:?}"
                );
            }
            assert_eq!(pods, [third; 3], "{first:?} {second:?}");
        }
    }
}
