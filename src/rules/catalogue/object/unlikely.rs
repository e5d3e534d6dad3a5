//! The warning about values that are valid, but probably not what was meant.

use crate::base::text::phrase::{InputFinding, phrase, plain, quote, value};
use crate::etcd::checks::Quantity;
use crate::etcd::ciphers::OF_HTTP2;
use crate::etcd::desired::{Port, TlsSource};
use crate::etcd::raw::at;
use crate::etcd::settings::{CIPHERS, REQUEST_BYTES};
use crate::etcd::{Compute, Field, IntOrText, Path};
use crate::rules::finding::{WarningCollector, field_warning, warning};
use crate::rules::input::embedded::{RESOURCES, VARIABLES, nodes, parse_go_bytes, volumes};
use crate::rules::input::etcd_settings::{SETTINGS, cipher_suites, setting};
use crate::rules::input::node::JsonNode;
use crate::rules::input::ports::{PodPort, etcd_ports};
use crate::rules::input::replicas::REPLICAS;
use crate::rules::input::schedules::schedules;
use crate::rules::input::sizes::{
    CAPACITY, QUOTA, ResourceAmount, SizeField, capacity, has_fixed_capacity, quota,
    visit_resources,
};
use crate::rules::input::{BOOTSTRAP, View};

/// The most members that etcd's documentation advises.
const MEMBERS_MAX: i64 = 7;
/// The largest request that etcd's documentation advises.
const REQUEST_BYTES_MAX: u64 = 10 << 20;
/// Lower ports are reserved for root.
const FIRST_UNPRIVILEGED_PORT: i64 = 1024;

pub(super) fn unlikely_value(view: &View<'_>, warnings: &mut WarningCollector) {
    if is_below_mebibytes(quota(view), 32) {
        let draft = field_warning(QUOTA, "is less than 32Mi: etcd soon rejects all writes");
        warnings.add(draft.fix("did you mean Gi?"));
    }

    if is_below_mebibytes(capacity(view, warnings.operator), 192) {
        let draft = field_warning(CAPACITY, "is less than 192Mi, which etcd's WAL alone takes");
        let is_fixed = has_fixed_capacity(view, warnings.operator);
        let fix = if is_fixed { "expand the PVCs themselves" } else { "did you mean Gi?" };
        warnings.add(draft.fix(fix));
    }

    if let Some(replicas) = view.replicas()
        && replicas > MEMBERS_MAX
        && view.bootstrap().is_none()
    {
        let draft =
            field_warning(REPLICAS, phrase!("more than {} members slow each write", MEMBERS_MAX));
        warnings.add(
            draft
                .showing(replicas)
                .fix(phrase!("write at most {}", MEMBERS_MAX))
                .with_input_fields(&[BOOTSTRAP]),
        );
    }

    check_resources(view, warnings);
    check_settings(view, warnings);
    check_variables(view, warnings);
    for volume in volumes(view).items() {
        check_volume(&volume, warnings);
    }

    check_schedules(view, warnings);
    check_ports(view, warnings);
}

/// Whether a size is below `mebibytes`. A size below a megabyte doesn't count, since the rule
/// `quantities` rejects it.
fn is_below_mebibytes(size: SizeField<'_>, mebibytes: i128) -> bool {
    let small = Quantity::units(1_000_000)..Quantity::mebibytes(mebibytes);
    size.amount().is_some_and(|amount| small.contains(&amount))
}

fn check_resources(view: &View<'_>, warnings: &mut WarningCollector) {
    for resources in nodes(RESOURCES, view) {
        visit_resources(&resources, |resource| check_resource(&resource, warnings));
    }
    if let Some(compute) = view.spec().and_then(|spec| spec.autoscaling.get()?.compute.get()) {
        check_bounds("spec.autoscaling.compute.minAllowed", &compute.min_allowed, warnings);
        check_bounds("spec.autoscaling.compute.maxAllowed", &compute.max_allowed, warnings);
    }
}

fn check_bounds(path: &'static str, bounds: &Field<Compute<'_>>, warnings: &mut WarningCollector) {
    let Some(bounds) = bounds.get() else { return };
    let path = Path::Field(&Path::Root, path);
    for (name, bound) in [("cpu", &bounds.cpu), ("memory", &bounds.memory)] {
        let Some(text) = bound.get().map(IntOrText::as_text) else { continue };
        let amount = Quantity::read(&text);
        check_resource(
            &ResourceAmount {
                field: Path::Field(&path, name),
                is_limit: false,
                name,
                text,
                amount,
            },
            warnings,
        );
    }
}

fn check_resource(resource: &ResourceAmount<'_>, warnings: &mut WarningCollector) {
    let Some(amount) = resource.amount.filter(|amount| amount.is_positive()) else { return };
    // The rule `resources` rejects a limit below 16Mi.
    let tight = Quantity::mebibytes(16)..Quantity::mebibytes(64);
    let InputFinding { problem, fix } = match resource.name {
        "cpu" if amount >= Quantity::units(100) => {
            InputFinding::new("is 100 CPUs or more", "did you mean thousandths (m)?")
        }
        "memory" if !resource.is_limit && amount < Quantity::mebibytes(1) => {
            InputFinding::new("is less than 1Mi", "did you mean Mi or Gi?")
        }
        "memory" if resource.is_limit && tight.contains(&amount) => {
            InputFinding::new("is less than 64Mi: the container is soon killed", "write more")
        }
        _ => return,
    };
    warnings.add(
        field_warning(resource.field, phrase!("{} {}", quote(&resource.text), problem)).fix(fix),
    );
}

fn check_settings(view: &View<'_>, warnings: &mut WarningCollector) {
    let request_bytes = setting(view, REQUEST_BYTES).and_then(|bytes| bytes.parse::<u64>().ok());
    if request_bytes > Some(REQUEST_BYTES_MAX) {
        let problem = "max-request-bytes is above etcd's advice of 10 MiB: one such request delays \
                       all others, and can cause an election";
        let draft = warning(format_args!("{SETTINGS}[{REQUEST_BYTES}]"), problem);
        warnings.add(draft.fix(phrase!("write at most {}", value(REQUEST_BYTES_MAX))));
    }

    let has_ecdsa_keys =
        matches!(view.tls(Port::Clients).source, Some(TlsSource::Automatic | TlsSource::Issued));
    if has_ecdsa_keys && cipher_suites(view).is_some_and(|suites| !suites.contains("ECDSA")) {
        let [with_ecdsa, _] = OF_HTTP2;
        let problem = "no cipher suite fits the members' ECDSA certificates, so only clients with \
                       TLS 1.3 can connect";
        let draft = warning(format_args!("{SETTINGS}[{CIPHERS}]"), problem);
        warnings.add(
            draft
                .fix(phrase!("add {}", with_ecdsa))
                .with_input_fields(&["./**", "../tls-min-version"]),
        );
    }
}

fn check_variables(view: &View<'_>, warnings: &mut WarningCollector) {
    for list in nodes(VARIABLES, view) {
        for variable in
            list.items().filter(|variable| variable.field("name").text() == "GOMEMLIMIT")
        {
            let is_small = parse_go_bytes(variable.field("value").text())
                .is_some_and(|bytes| bytes < 16 << 20);
            let divisor =
                Quantity::of_json(at(variable.value, "valueFrom.resourceFieldRef.divisor"));
            // With the divisor 1Mi, a memory limit of 2Gi sets the variable to 2048.
            let is_divided = divisor > Some(Quantity::units(1));
            if is_small || is_divided {
                let problem =
                    "GOMEMLIMIT counts bytes, and with so few Go collects garbage all the time";
                warnings.add(
                    warning(variable.path, problem).fix("write a unit such as MiB, and no divisor"),
                );
            }
        }
    }
}

fn check_volume(volume: &JsonNode<'_, '_>, warnings: &mut WarningCollector) {
    if volume.set_fields().eq(["name"]) {
        let draft = field_warning(volume.path, "has no source, so it is an empty directory");
        let directory = value("{}").at(format!("{}.emptyDir", volume.path));
        warnings.add(draft.fix(phrase!("write a source, or emptyDir: {}", directory)));
    }

    let size_limit = Quantity::of_json(at(volume.value, "emptyDir.sizeLimit"));
    if size_limit.is_some_and(|size| size.is_positive() && size < Quantity::units(4096)) {
        let field = format_args!("{}.emptyDir.sizeLimit", volume.path);
        let draft = field_warning(field, "is less than 4Ki, and a pod that exceeds it is evicted");
        warnings.add(draft.fix("did you mean Mi or Gi?"));
    }

    for kind in ["secret", "configMap", "projected", "downwardAPI"] {
        let source = volume.field(kind);
        check_mode(&source.field("defaultMode"), warnings);
        for file in source.field("items").items() {
            check_mode(&file.field("mode"), warnings);
        }
    }
}

/// Warns of a usual file mode that lacks its leading 0, such as 440 for 0440. The rule `volumes`
/// rejects such a slip above 511, such as 644.
fn check_mode(mode: &JsonNode<'_, '_>, warnings: &mut WarningCollector) {
    if let Some(number @ (400 | 440 | 444 | 500)) = mode.value.as_i64() {
        let problem =
            phrase!("{} is decimal, and means 0{}", number, plain(format_args!("{number:o}")));
        let fix = phrase!("did you mean {}?", value(phrase!("0{}", number)));
        warnings.add(field_warning(mode.path, problem).fix(fix));
    }
}

fn check_schedules(view: &View<'_>, warnings: &mut WarningCollector) {
    for (field, text) in schedules(view) {
        // `* 2 * * *` is due sixty times from 2:00 on. With five stars, every minute is meant.
        if text.starts_with("* ") && text != "* * * * *" {
            let draft =
                field_warning(field, phrase!("{} is due every minute of its hours", quote(text)));
            warnings.add(draft.fix("did you mean 0 as the minute?"));
        }
    }
}

fn check_ports(view: &View<'_>, warnings: &mut WarningCollector) {
    if view.spec().is_some_and(|spec| spec.run_as_root.is_true()) {
        return;
    }
    for PodPort { field, number, .. } in etcd_ports(view) {
        if let Some(port @ 1..FIRST_UNPRIVILEGED_PORT) = number {
            let draft =
                field_warning(field, "on many nodes only root can listen there").showing(port);
            warnings.add(
                draft
                    .fix(phrase!("write {} or more", FIRST_UNPRIVILEGED_PORT))
                    .with_input_fields(&["spec.runAsRoot"]),
            );
        }
    }
}
