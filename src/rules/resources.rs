//! The rule about requests and limits: the API server must accept the pod, and its processes must fit.

use std::borrow::Cow;

use serde_json::Value;

use super::embedded;
use super::node::Node;
use super::report::Report;
use super::settings::Settings;
use super::view::View;
use crate::etcd::checks::Quantity;
use crate::etcd::raw::at;
use crate::etcd::{Path, is_qualified_name};

/// The resources of which a container can be limited to more than it requests.
pub(super) const USUAL: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];
pub(super) const HUGE_PAGES: &str = "hugepages-";
/// Below this limit of memory or disk, the container is killed before etcd has started.
const LIMIT_MIN: Quantity = Quantity::mebibytes(16);

/// One request or limit.
pub(super) struct Size<'v> {
    pub(super) field: Path<'v>,
    pub(super) is_limit: bool,
    pub(super) name: &'v str,
    pub(super) text: Cow<'v, str>,
    pub(super) amount: Option<Quantity>,
}

/// Visits the requests and limits in `resources`, without those of the wrong type.
pub(super) fn visit_sizes(resources: &Node<'_, '_>, mut visit: impl FnMut(Size<'_>)) {
    for kind in ["requests", "limits"] {
        for (name, Node { path, value }) in resources.field(kind).entries() {
            if value.is_string() || value.is_i64() {
                let text = value.as_str().map_or_else(|| value.to_string().into(), Cow::Borrowed);
                visit(Size {
                    field: path,
                    is_limit: kind == "limits",
                    name,
                    text,
                    amount: Quantity::of_json(value),
                });
            }
        }
    }
}

/// Checks the `resources` of each container.
pub(super) fn resources(view: &View<'_>, _: &Settings, report: &mut Report) {
    for resources in embedded::nodes(embedded::RESOURCES, view) {
        visit_sizes(&resources, |size| {
            if let Some(fault) =
                name_fault(size.name, resources.value).or_else(|| amount_fault(&size, resources.value))
            {
                report.invalid(size.field, &size.text, &fault).with(&fault);
            }
        });
        let claims = resources.field("claims");
        claims.forbid_if(
            claims.items().count() > 0,
            "the pods have no resourceClaims; remove the field",
            report,
        );
    }
}

fn name_fault(name: &str, resources: &Value) -> Option<String> {
    let has = |name: &str| {
        ["requests", "limits"]
            .iter()
            .any(|kind| at(resources, kind).get(name).is_some_and(|size| !size.is_null()))
    };
    let is_extended = name.contains('/') && is_qualified_name(name) && !name.starts_with("requests.");
    let fault = match name.strip_prefix(HUGE_PAGES) {
        _ if USUAL.contains(&name) || is_extended => return None,
        Some(size) if page_size(size).is_some() && (has("cpu") || has("memory")) => return None,
        Some(size) if page_size(size).is_some() => {
            "huge pages need a request or a limit of cpu or memory; add one"
        }
        _ => {
            "a container has no such resource; write cpu, memory, ephemeral-storage, hugepages-SIZE or DOMAIN/NAME"
        }
    };
    Some(fault.to_owned())
}

fn page_size(text: &str) -> Option<i128> {
    Quantity::read(text)?.whole().filter(|bytes| *bytes > 0)
}

fn amount_fault(size: &Size<'_>, resources: &Value) -> Option<String> {
    let Some(amount) = size.amount.filter(|amount| (Quantity::units(0)..Quantity::TOO_MANY).contains(amount))
    else {
        return Some(
            "not a quantity of 0 or more: write a number with a unit, such as \"512Mi\" or \"100m\""
                .to_owned(),
        );
    };
    let (name, written) = (size.name, at(resources, "limits").get(size.name).unwrap_or(&Value::Null));
    let limit = Quantity::of_json(written);
    if USUAL.contains(&name) {
        let is_tiny = size.is_limit && name != "cpu" && amount.is_positive() && amount < LIMIT_MIN;
        return match limit {
            _ if is_tiny => Some(
                "is less than 16Mi, too little to start; write more, such as \"512Mi\" (m is a thousandth)"
                    .to_owned(),
            ),
            Some(limit) if amount > limit => {
                Some(format!("is above the limit of {written}; write a lower request or a higher limit"))
            }
            _ => None,
        };
    }
    let unit = name.strip_prefix(HUGE_PAGES).and_then(page_size).unwrap_or(1);
    if amount.whole().is_none_or(|whole| whole % unit != 0) {
        Some(format!("{name} can't be divided; write a multiple of {unit}"))
    } else {
        (limit != Some(amount)).then(|| format!("{name} needs a limit that equals its request; write one"))
    }
}
