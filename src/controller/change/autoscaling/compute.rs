//! Lets the requests for CPU and memory follow what the members use: up at once, and down by half
//! after a quiet day, in which the usage stayed below [`LOW_PERCENT`].

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as KubernetesQuantity;

use super::{all_report, highest};
use crate::base::member::Usage;
use crate::controller::observe::Observed;
use crate::controller::observe::quota::QuotaDemand;
use crate::controller::plan::Limit;
use crate::controller::render::etcd_container;
use crate::etcd::checks::Quantity;
use crate::etcd::desired::default_resources;
use crate::etcd::space::quantity;
use crate::etcd::{Autoscaled, ConditionType, IntOrText, OwnedCompute};

/// Above this share of its request, in percent, a member gets more.
const HIGH_PERCENT: u64 = 90;
/// Below this share, half the request is enough.
const LOW_PERCENT: u64 = 40;
/// The most changes within a day.
const CHANGES_MAX: usize = 4;
const HOUR: SignedDuration = SignedDuration::from_hours(1);
const DAY: SignedDuration = SignedDuration::from_hours(24);

/// How to read and store one resource. Its amounts are millicores for CPU, and bytes for memory.
struct ScaledResource {
    name: &'static str,
    read: fn(Quantity) -> Option<u64>,
    write: fn(u64) -> String,
    /// Each request is a multiple of this step.
    step: u64,
    used: fn(&Usage) -> u64,
    bound: fn(&OwnedCompute) -> Option<&IntOrText<'static>>,
    status: fn(&mut Autoscaled) -> StatusFields<'_>,
}

/// What the status stores about a resource.
struct StatusFields<'a> {
    /// The request that is in force.
    scaled: &'a mut Option<String>,
    /// When the usage was last above [`LOW_PERCENT`].
    busy_at: &'a mut Option<String>,
}

/// The request in the spec, and the lowest and the highest request that autoscaling may set.
struct RequestBounds {
    in_spec: u64,
    least: u64,
    most: u64,
}

const RESOURCES: [ScaledResource; 2] = [
    ScaledResource {
        name: "cpu",
        read: Quantity::thousandths,
        write: |thousandths| format!("{thousandths}m"),
        step: 10,
        used: |usage| usage.cpu_millicores,
        bound: |bounds| bounds.cpu.as_ref(),
        status: |status| StatusFields { scaled: &mut status.cpu, busy_at: &mut status.cpu_busy_at },
    },
    ScaledResource {
        name: "memory",
        read: Quantity::rounded_up,
        write: quantity,
        step: 16 << 20,
        used: |usage| usage.memory_bytes,
        bound: |bounds| bounds.memory.as_ref(),
        status: |status| StatusFields {
            scaled: &mut status.memory,
            busy_at: &mut status.memory_busy_at,
        },
    },
];

impl ScaledResource {
    fn amount(&self, text: &str) -> Option<u64> {
        (self.read)(Quantity::read(text)?)
    }

    /// Returns `None` if the spec doesn't scale this resource.
    fn bounds(&self, observed: &Observed) -> Option<RequestBounds> {
        let bounds = observed.inputs.etcd.spec.autoscaling.compute.as_ref()?;
        let bound = |allowed| self.amount(&(self.bound)(allowed)?.as_text());
        let resources =
            observed.inputs.etcd.spec.etcd.resources.clone().unwrap_or_else(default_resources);
        let [request, limit] =
            [resources.requests, resources.limits].map(|all| self.amount(&all?.get(self.name)?.0));
        let most = bound(&bounds.max_allowed)?.min(limit.unwrap_or(u64::MAX));
        let least = bound(&bounds.min_allowed).or(request).unwrap_or(self.step).min(most);
        Some(RequestBounds { in_spec: request.or(limit).unwrap_or(least), least, most })
    }

    /// Returns the lowest request or limit that etcd has in the present pods.
    fn in_pods(
        &self,
        observed: &Observed,
        select: fn(&ResourceRequirements) -> Option<&BTreeMap<String, KubernetesQuantity>>,
    ) -> Option<u64> {
        let containers = observed.inputs.pod_specs().into_iter().filter_map(etcd_container);
        let amounts =
            containers.filter_map(|etcd| select(etcd.resources.as_ref()?)?.get(self.name));
        amounts.filter_map(|amount| self.amount(&amount.0)).min()
    }

    /// Returns the highest request that the `ResourceQuotas` and the pods' limit allow for all
    /// members, and the name of that bound for a message.
    fn ceiling(&self, observed: &Observed) -> Option<(u64, String)> {
        let pods = observed.inputs.pod_specs();
        let name = format!("requests.{}", self.name);
        let present = self.in_pods(observed, |resources| resources.requests.as_ref())?;
        let pod_demand = pods.iter().map(|pod| QuotaDemand::from_pod(pod).get(&name)).min()?;
        // What each quota would leave without the present pods. Like `pod_demand`, it is in
        // thousandths, also for memory.
        let rooms = observed.inputs.expected_rooms(observed.inputs.template_spec()?, &pods);
        let quotas = rooms.into_iter().filter(|room| room.resource == name).map(|room| {
            let spare_thousandths =
                (room.free / u64::from(observed.target.pods.max(1))).saturating_sub(pod_demand);
            let most = present + self.amount(&format!("{spare_thousandths}m")).unwrap_or_default();
            (most / self.step * self.step, format!("the ResourceQuota {}", room.quota))
        });
        let limit = self
            .in_pods(observed, |resources| resources.limits.as_ref())
            .map(|limit| (limit, "the limit of the pods".to_owned()));
        quotas.chain(limit).min()
    }
}

/// Says why no pod can be created with the scaled requests. The requests then go back to the values
/// of the running pods.
fn blocker(observed: &Observed) -> Option<String> {
    if let Some(why) = &observed.template_blocker {
        return Some(why.to_string());
    }

    // A missing pod counts only once the Etcd is stalled: a ResourceQuota still counts a deleted
    // pod for a moment, and rejects its successor meanwhile.
    if !observed.inputs.etcd.status.holds(ConditionType::Stalled) {
        return None;
    }

    let missing = observed.inputs.etcd.pod_name(observed.missing_pod()?);
    observed.inputs.check_successor(&missing).err().map(|blocker| blocker.to_string())
}

/// Whether a time in the status lies at most `span` before `now`.
fn is_within(time: Option<&String>, span: SignedDuration, now: Timestamp) -> bool {
    let Some(time) = time else { return false };
    time.parse::<Timestamp>().is_ok_and(|time| now.duration_since(time) <= span)
}

/// Stores the next requests in `status`. Returns what keeps a request from rising as needed.
pub(super) fn scale(observed: &Observed, status: &mut Autoscaled) -> Vec<Limit> {
    let inputs = &observed.inputs;
    let now = inputs.now;
    let now_text = format!("{:.0}", inputs.now);

    let has_vertical_autoscaler = inputs.pods.iter().any(|pod| pod.has_vertical_autoscaler);
    let changes_within_day =
        status.compute_changes.iter().filter(|time| is_within(Some(time), DAY, now)).count();
    let blocker = blocker(observed);
    let may_rise =
        changes_within_day < CHANGES_MAX && !is_within(status.lowered_at.as_ref(), HOUR, now);
    let may_fall = changes_within_day == 0
        && inputs.is_maintenance_time()
        && inputs.etcd.status.ready == Some(true);
    let mut limits = Vec::new();
    let mut reasons = Vec::new();
    let mut has_fallen = false;

    for resource in &RESOURCES {
        let name = resource.name;
        let StatusFields { scaled, busy_at } = (resource.status)(status);
        let bounds = if has_vertical_autoscaler { None } else { resource.bounds(observed) };
        let Some(RequestBounds { in_spec, least, most }) = bounds else {
            *scaled = None;
            *busy_at = None;
            continue;
        };

        let request = scaled
            .as_ref()
            .and_then(|scaled| resource.amount(scaled))
            .unwrap_or(in_spec)
            .clamp(least, most);
        let used = highest(observed, resource.used);
        let is_known = all_report(observed, resource.used);
        let exceeds = |percent: u64| used.saturating_mul(100) > request.saturating_mul(percent);
        let may_be_busy = exceeds(LOW_PERCENT) || !is_known;

        // `busy_at` begins the quiet day. Only time counts in which a lower request was possible,
        // and known to be enough. It is updated at most once an hour, so a decrease waits for a day
        // and an hour.
        if request == least {
            *busy_at = None;
        } else if busy_at.is_none() || (may_be_busy && !is_within(busy_at.as_ref(), HOUR, now)) {
            *busy_at = Some(now_text.clone());
        }

        let rounded = |amount: u64| {
            amount.div_ceil(resource.step).saturating_mul(resource.step).clamp(least, most)
        };
        let (ceiling, ceiling_name) =
            resource.ceiling(observed).unwrap_or((u64::MAX, String::new()));
        let next = if blocker.is_some() {
            resource
                .in_pods(observed, |resources| resources.requests.as_ref())
                .unwrap_or(in_spec)
                .clamp(least, most)
        } else if exceeds(HIGH_PERCENT) && may_rise {
            rounded(used.saturating_mul(3) / 2).min(ceiling.max(request))
        } else if may_fall && is_known && !is_within(busy_at.as_ref(), DAY + HOUR, now) {
            rounded(request / 2).min(request)
        } else {
            request
        };

        *scaled = Some((resource.write)(next));
        if next != request {
            let used = (resource.write)(used.div_ceil(resource.step) * resource.step);
            let request = (resource.write)(request);
            let next = (resource.write)(next);
            let cause = blocker.clone().unwrap_or_else(|| format!("a member used {used}"));
            reasons.push(format!("{name} {request} became {next}, since {cause}"));
        } else if exceeds(HIGH_PERCENT) && request == most {
            limits.push(Limit::UpperBound(format!(
                "a member uses over {HIGH_PERCENT} % of its {name}, and {} is the upper bound: \
                 raise spec.autoscaling.compute.maxAllowed.{name}",
                (resource.write)(most)
            )));
        } else if exceeds(HIGH_PERCENT) && request >= ceiling {
            let request = (resource.write)(request);
            limits.push(Limit::Namespace(format!(
                "a member uses over {HIGH_PERCENT} % of its {name}, and {ceiling_name} allows no \
                 more than {request}"
            )));
        } else if exceeds(HIGH_PERCENT) && !may_rise {
            limits.push(Limit::Rate(format!(
                "a member uses over {HIGH_PERCENT} % of its {name}, and the request changes at \
                 most {CHANGES_MAX} times a day, and not within an hour after it was lowered"
            )));
        }

        has_fallen |= next < request;
    }

    if !reasons.is_empty() {
        status.compute_reason = Some(reasons.join("; "));
        status.lowered_at = has_fallen.then(|| now_text.clone());
        status.compute_changes.push(now_text);
        status.compute_changes.drain(..status.compute_changes.len().saturating_sub(CHANGES_MAX));
    } else if status.cpu.is_none() && status.memory.is_none() {
        status.compute_reason = None;
        status.lowered_at = None;
        status.compute_changes.clear();
    }

    if has_vertical_autoscaler && inputs.etcd.spec.autoscaling.compute.is_some() {
        let message =
            "a VerticalPodAutoscaler decides the requests: remove it, or spec.autoscaling.compute";
        limits.push(Limit::OtherAutoscaler(message.to_owned()));
    }
    limits
}
