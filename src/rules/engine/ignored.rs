//! The fields that only etcd-warden's CRD has, and that etcd-druid ignores. If etcd-druid runs the
//! cluster, the rest of the Etcd is validated without them: `spec.security.tls`, for example, then
//! doesn't make an `https` URL valid.

use crate::base::text::phrase::{phrase, plain};
use crate::etcd::json::path::is_within;
use crate::etcd::{Etcd, Field};
use crate::rules::finding::Findings;
use crate::rules::input::View;
use crate::rules::input::hash::HashSet;

/// A field with its accessors. Both return `None` if a parent of the field isn't set.
struct IgnoredField {
    path: &'static str,
    is_present: fn(&Etcd<'_>) -> Option<bool>,
    remove: fn(&mut Etcd<'_>) -> Option<()>,
}

macro_rules! ignored {
    ($path:literal, $($field:ident).+) => {
        IgnoredField {
            path: $path,
            is_present: |etcd| Some(!etcd.spec$(.get()?.$field)+.is_absent()),
            remove: |etcd| {
                etcd.spec$(.get_mut()?.$field)+ = Field::Absent;
                Some(())
            },
        }
    };
}

/// A property test derives these fields from the CRD.
const IGNORED_FIELDS: [IgnoredField; 11] = [
    ignored!("spec.autoscaling", autoscaling),
    ignored!("spec.backup.verificationSchedule", backup.verification_schedule),
    ignored!("spec.etcd.allowDowngrade", etcd.allow_downgrade),
    ignored!("spec.etcd.settings", etcd.settings),
    ignored!("spec.healthCheck", health_check),
    ignored!("spec.imagePullSecrets", image_pull_secrets),
    ignored!("spec.maintenanceWindow", maintenance_window),
    ignored!("spec.replaceVolumes", replace_volumes),
    ignored!("spec.schedulingConstraints.nodeSelector", scheduling_constraints.node_selector),
    ignored!("spec.security", security),
    ignored!("spec.serviceAccountName", service_account_name),
];

pub(super) fn is_ignored(path: &str) -> bool {
    IGNORED_FIELDS.iter().any(|field| is_within(path, field.path))
}

pub(super) fn list_ignored_fields(view: &View<'_>) -> Vec<&'static str> {
    let present = IGNORED_FIELDS.iter().filter(|field| (field.is_present)(view.etcd) == Some(true));
    present.map(|field| field.path).collect()
}

/// Names the ignored fields in each violation that those fields would have prevented.
/// `with_ignored` has the findings for the Etcd as it is written.
pub(super) fn explain_violations(found: &mut Findings, with_ignored: &Findings, ignored: &[&str]) {
    let found_as_written: HashSet<_> =
        with_ignored.all.iter().map(|finding| (finding.id, finding.field.as_str())).collect();
    for finding in found.all.iter_mut().filter(|finding| finding.is_violation()) {
        if !ignored.is_empty() && !found_as_written.contains(&(finding.id, finding.field.as_str()))
        {
            finding.problem =
                phrase!("{} (etcd-druid ignores {})", &finding.problem, plain(ignored.join(", ")));
        }
    }
}

/// Returns the Etcd as etcd-druid sees it.
pub(super) fn without_ignored_fields<'a>(view: &View<'a>) -> Etcd<'a> {
    let mut etcd = view.etcd.clone();
    for field in &IGNORED_FIELDS {
        (field.remove)(&mut etcd);
    }
    etcd
}
