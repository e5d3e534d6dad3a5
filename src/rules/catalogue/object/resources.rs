//! Requests and limits: the API server must accept the pod, and its processes must fit.

use serde_json::Value;

use crate::base::text::phrase::{InputFinding, bare, choice, phrase, plain, removal, string};
use crate::etcd::checks::Quantity;
use crate::etcd::is_qualified_name;
use crate::etcd::raw::at;
use crate::rules::finding::{Report, fingerprint, invalid};
use crate::rules::input::embedded::{RESOURCES, nodes};
use crate::rules::input::sizes::{HUGE_PAGES, ResourceAmount, STANDARD_RESOURCES, visit_resources};
use crate::rules::input::{Settings, View};

/// Below this limit of memory or disk, the container is killed before etcd has started.
const LIMIT_MIN: Quantity = Quantity::mebibytes(16);

/// Why a request or a limit is invalid. Ratcheting tolerates a value only while this reason stays
/// the same.
#[derive(Clone, Copy, Debug)]
enum ResourceFinding<'v> {
    UnknownName,
    HugePagesAlone,
    NotQuantity,
    LimitTooSmall,
    /// A request is above this limit.
    AboveLimit(&'v Value),
    /// The amount isn't a multiple of this unit: the size of a huge page, or else 1.
    NotMultipleOf(i128),
    /// Huge pages or an extended resource lack a limit that equals the request.
    LimitDiffers,
}

impl ResourceFinding<'_> {
    fn explain(self, name: &str) -> InputFinding {
        match self {
            Self::UnknownName => InputFinding::new(
                "a container has no such resource",
                "write cpu, memory, ephemeral-storage, hugepages-SIZE or DOMAIN/NAME",
            ),
            Self::HugePagesAlone => InputFinding::new(
                "huge pages need a request or a limit of cpu or memory",
                "add one",
            ),
            Self::NotQuantity => {
                let fix = if name == "cpu" {
                    phrase!(
                        "write a number of CPUs, such as {} or {}",
                        choice("\"2\""),
                        choice("\"100m\"")
                    )
                } else {
                    phrase!(
                        "write a number with a unit, such as {} or {}",
                        choice("\"2Gi\""),
                        choice("\"512Mi\"")
                    )
                };
                InputFinding::new("not a quantity of 0 or more", fix)
            }
            Self::LimitTooSmall => InputFinding::new(
                "is less than 16Mi, too little to start",
                phrase!("write more, such as {} (m is a thousandth)", string("512Mi")),
            ),
            Self::AboveLimit(limit) => InputFinding::new(
                phrase!("is above the limit of {}", bare(limit)),
                "write a lower request or a higher limit",
            ),
            Self::NotMultipleOf(unit) => InputFinding::new(
                phrase!("{} can't be divided", plain(name)),
                phrase!("write a multiple of {}", unit),
            ),
            Self::LimitDiffers => InputFinding::new(
                phrase!("{} needs a limit that equals its request", plain(name)),
                "write one",
            ),
        }
    }
}

/// Checks the `resources` of each container.
pub(super) fn resources(view: &View<'_>, _: &Settings, report: &mut Report) {
    for resources in nodes(RESOURCES, view) {
        visit_resources(&resources, |resource| {
            let why = check_name(resource.name, resources.value)
                .or_else(|| check_amount(&resource, resources.value));
            let Some(why) = why else { return };

            let finding =
                invalid(resource.field, &resource.text).explain(why.explain(resource.name));
            report.add(
                finding
                    .depends_on(fingerprint(&why))
                    .with_input_fields(fields_read_for(resource.name)),
            );
        });

        let claims = resources.field("claims");
        if claims.len() > 0 {
            report.add(
                claims
                    .forbidden()
                    .because("the pods have no resourceClaims")
                    .fix(removal("remove the field")),
            );
        }
    }
}

/// Lists the other fields that a finding about a resource depends on, relative to the finding's
/// field. A name with `/` is that of an extended resource.
fn fields_read_for(name: &str) -> &'static [&'static str] {
    if name.starts_with(HUGE_PAGES) {
        &["../../limits.**", "../../requests"]
    } else if name.contains('/') {
        &["../../limits.**"]
    } else {
        &[]
    }
}

fn check_name(name: &str, resources: &Value) -> Option<ResourceFinding<'static>> {
    // Such as `example.com/gpu`. Kubernetes reserves the prefix `requests.` for quotas.
    let is_extended =
        name.contains('/') && is_qualified_name(name) && !name.starts_with("requests.");
    if STANDARD_RESOURCES.contains(&name) || is_extended {
        return None;
    }
    let is_huge_pages = page_size(name).is_some();
    if !is_huge_pages {
        return Some(ResourceFinding::UnknownName);
    }

    if has_resource(resources, "cpu") || has_resource(resources, "memory") {
        return None;
    }
    Some(ResourceFinding::HugePagesAlone)
}

fn has_resource(resources: &Value, name: &str) -> bool {
    !at(at(resources, "requests"), name).is_null() || !at(at(resources, "limits"), name).is_null()
}

/// Returns the size of the huge pages that a resource counts, in bytes.
fn page_size(name: &str) -> Option<i128> {
    Quantity::read(name.strip_prefix(HUGE_PAGES)?)?.whole().filter(|bytes| *bytes > 0)
}

fn check_amount<'v>(
    resource: &ResourceAmount<'_>,
    resources: &'v Value,
) -> Option<ResourceFinding<'v>> {
    let name = resource.name;
    let valid = Quantity::units(0)..Quantity::TOO_MANY;
    let Some(amount) = resource.amount.filter(|amount| valid.contains(amount)) else {
        return Some(ResourceFinding::NotQuantity);
    };

    let written_limit = at(resources, "limits").get(name).unwrap_or(&Value::Null);
    let limit = Quantity::of_json(written_limit);
    if !STANDARD_RESOURCES.contains(&name) {
        return check_indivisible(name, amount, limit);
    }
    // A limit of 0 means no limit.
    let limits_bytes = resource.is_limit && name != "cpu" && amount.is_positive();
    if limits_bytes && amount < LIMIT_MIN {
        return Some(ResourceFinding::LimitTooSmall);
    }
    if limit.is_some_and(|limit| amount > limit) {
        return Some(ResourceFinding::AboveLimit(written_limit));
    }

    None
}

/// Checks huge pages or an extended resource.
fn check_indivisible(
    name: &str,
    amount: Quantity,
    limit: Option<Quantity>,
) -> Option<ResourceFinding<'static>> {
    let unit = page_size(name).unwrap_or(1);
    if amount.whole().is_none_or(|whole| whole % unit != 0) {
        Some(ResourceFinding::NotMultipleOf(unit))
    } else if limit == Some(amount) {
        None
    } else {
        Some(ResourceFinding::LimitDiffers)
    }
}
