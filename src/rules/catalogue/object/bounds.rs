//! Checks the bounds in `spec.autoscaling`. If the controller may grow or replace the volumes, also
//! checks that `storageCapacity` is above etcd's quota.

use serde_json::Value;

use crate::base::text::phrase::{InputFinding, Phrase, bare, phrase, value};
use crate::etcd::checks::{QUOTA_MAX, Quantity, above_quota_max};
use crate::etcd::raw::at;
use crate::etcd::{Compute, ComputeBounds, Field, IntOrText, Operator, StorageBounds};
use crate::rules::finding::{Finding, Report, invalid, required};
use crate::rules::input::sizes::{CAPACITY, MAX_QUOTA, QUOTA, advised_capacity, capacity, quota};
use crate::rules::input::{Settings, View};

const COMPUTE_FIELD: &str = "spec.autoscaling.compute";

/// A size, as it is written and as a quantity.
struct WrittenSize {
    text: String,
    amount: Quantity,
}

impl WrittenSize {
    fn read(text: &str) -> Option<Self> {
        Some(Self { amount: Quantity::read(text)?, text: text.to_owned() })
    }
}

/// Checks that bounds don't contradict each other, and that volumes which the controller changes
/// have room for the quota.
pub(super) fn bounds(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(spec) = view.spec() else { return };
    let autoscaling = spec.autoscaling.get();
    let storage = autoscaling.and_then(|autoscaling| autoscaling.storage.get());
    if let Some(storage) = storage {
        check_storage(view, storage, report);
    }
    let may_change_volumes = storage.is_some() || spec.replace_volumes.is_true();
    if may_change_volumes {
        report.add(check_capacity_above_quota(view));
    }
    if let Some(compute) = autoscaling.and_then(|autoscaling| autoscaling.compute.get()) {
        check_compute(view, compute, report);
    }
}

/// Parses a bound. Reports a bound that isn't a valid size.
fn read_bound(
    path: &str,
    field: &Field<IntOrText<'_>>,
    example: Phrase,
    report: &mut Report,
) -> Option<WrittenSize> {
    let text = field.get()?.as_text();
    let size = WrittenSize::read(&text)
        .filter(|size| size.amount.is_positive() && size.amount < Quantity::TOO_MANY);
    if size.is_none() {
        report.add(
            invalid(path, &text)
                .fix(phrase!("write a quantity above 0, such as {}", value(example))),
        );
    }
    size
}

fn check_storage(view: &View<'_>, storage: &StorageBounds<'_>, report: &mut Report) {
    let quota = WrittenSize::read(&quota(view).text());
    // The example for `maxQuota` must not be below the present quota.
    let example = match &quota {
        Some(quota) if quota.amount > Quantity::gibibytes(8) => bare(&quota.text),
        _ => "8Gi".into(),
    };

    if storage.max_quota.is_absent() {
        report.add(
            required(MAX_QUOTA)
                .fix(phrase!("write the highest quota, such as {}", value(&example))),
        );
    }

    if let Some(most) = read_bound(MAX_QUOTA, &storage.max_quota, example, report) {
        if most.amount > QUOTA_MAX {
            report.add(invalid(MAX_QUOTA, &most.text).explain(above_quota_max()));
        }
        if let Some(quota) = quota
            && most.amount < quota.amount
        {
            let problem = phrase!("is below {} ({})", QUOTA, bare(quota.text));
            report.add(
                invalid(MAX_QUOTA, &most.text)
                    .because(problem)
                    .fix("write more, or lower that")
                    .with_input_fields(&["spec.etcd"]),
            );
        }
    }
}

fn check_capacity_above_quota(view: &View<'_>) -> Option<Finding> {
    let quota = WrittenSize::read(&quota(view).text())?;
    let capacity = WrittenSize::read(&capacity(view, Operator::Warden).text())?;
    if capacity.amount > quota.amount {
        return None;
    }

    let draft = invalid(CAPACITY, &capacity.text).because(phrase!(
        "has no room for {} ({}) on the volumes that the controller changes",
        QUOTA,
        bare(quota.text)
    ));
    let fix = phrase!("write {}, or lower the quota", value(advised_capacity(view, quota.amount)));
    Some(draft.fix(fix).with_input_fields(&[QUOTA]))
}

/// A container resource whose request the controller scales: CPU or memory.
struct ScaledResource {
    name: &'static str,
    /// Selects this resource in `minAllowed` or `maxAllowed`.
    bound: for<'b, 'a> fn(&'b Compute<'a>) -> &'b Field<IntOrText<'a>>,
    example: &'static str,
    /// The other fields that a finding about the upper bound depends on.
    input_fields: &'static [&'static str],
}

const SCALED_RESOURCES: [ScaledResource; 2] = [
    ScaledResource {
        name: "cpu",
        bound: |bounds| &bounds.cpu,
        example: "500m",
        input_fields: &["../../minAllowed.cpu"],
    },
    ScaledResource {
        name: "memory",
        bound: |bounds| &bounds.memory,
        example: "2Gi",
        input_fields: &["../../minAllowed.memory"],
    },
];

impl ScaledResource {
    fn bound_in<'b, 'a>(&self, bounds: &'b Field<Compute<'a>>) -> &'b Field<IntOrText<'a>> {
        bounds.get().map_or(&Field::Absent, self.bound)
    }
}

fn check_compute(view: &View<'_>, compute: &ComputeBounds<'_>, report: &mut Report) {
    if SCALED_RESOURCES.iter().all(|scaled| scaled.bound_in(&compute.max_allowed).is_absent()) {
        let fix = "write the highest request for cpu, memory or both";
        report.add(required(format_args!("{COMPUTE_FIELD}.maxAllowed")).fix(fix));
        return;
    }

    let resources = view.config().map_or(&Value::Null, |config| config.resources.value());
    for scaled in &SCALED_RESOURCES {
        let least_field = scaled.bound_in(&compute.min_allowed);
        let most_field = scaled.bound_in(&compute.max_allowed);
        let least_path = format!("{COMPUTE_FIELD}.minAllowed.{}", scaled.name);
        let most_path = format!("{COMPUTE_FIELD}.maxAllowed.{}", scaled.name);

        if most_field.is_absent() && !least_field.is_absent() {
            let draft = required(&most_path).because("only what has an upper bound is scaled");
            report.add(draft.fix("write one").with_input_fields(scaled.input_fields));
        }

        let least = read_bound(&least_path, least_field, scaled.example.into(), report);
        let Some(most) = read_bound(&most_path, most_field, scaled.example.into(), report) else {
            continue;
        };
        if let Some(why) = explain_upper_bound(scaled.name, least, most.amount, resources) {
            report.add(
                invalid(most_path, &most.text).explain(why).with_input_fields(scaled.input_fields),
            );
        }
    }
}

/// Explains what is wrong with `most`, the `maxAllowed` of a resource. `None` if it is valid.
/// `resources` is `spec.etcd.resources`.
fn explain_upper_bound(
    name: &'static str,
    least: Option<WrittenSize>,
    most: Quantity,
    resources: &Value,
) -> Option<InputFinding> {
    let request = Quantity::of_json(at(at(resources, "requests"), name));
    let limit = Quantity::of_json(at(at(resources, "limits"), name));
    if name == "memory" && most < Quantity::mebibytes(1) {
        return Some(InputFinding::new("is less than 1Mi", "write a unit such as Mi or Gi"));
    }

    match least {
        Some(least) if most < least.amount => {
            let problem = phrase!("is below minAllowed.{} ({})", name, bare(least.text));
            Some(InputFinding::new(problem, "write more, or lower that"))
        }
        // Without `minAllowed`, the container's request is the lower bound.
        None if request.is_some_and(|request| most < request) => {
            let problem = phrase!("is below spec.etcd.resources.requests.{}", name);
            Some(InputFinding::new(problem, phrase!("write more, or add minAllowed.{}", name)))
        }
        _ if limit.is_some_and(|limit| limit < most) => {
            let problem = phrase!(
                "is above spec.etcd.resources.limits.{}, which no request may exceed",
                name
            );
            Some(InputFinding::new(problem, "write less, or raise that"))
        }
        _ => None,
    }
}
