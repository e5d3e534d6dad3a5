//! The `CronJob` that verifies the backups: whether it has to be written, and what its last run shows.

use jiff::Timestamp;
use serde_json::Value;

use crate::controller::diff::{difference, with_hash};
use crate::controller::observe::{MoreFacts, Observed};
use crate::controller::render::{BELONGS_TO, verification, verification_name};

/// The condition that an Etcd has for as long as it may have the `CronJob`.
pub(in crate::controller) const VERIFICATION_SCHEDULED: &str = "VerificationScheduled";

/// A write of the `CronJob`.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::controller) enum JobWrite {
    /// The object is applied. An existing one has this UID.
    Apply(Value, Option<String>),
    /// The one with this UID is deleted.
    Delete(String),
}

#[derive(Debug, Default)]
pub(in crate::controller) struct VerificationPlan {
    pub(in crate::controller) write: Option<JobWrite>,
    /// The name of the `CronJob`, or why it isn't as wanted. `None` if there is none, and none is wanted.
    pub(in crate::controller) scheduled: Option<Result<String, String>>,
    /// When the last run began, if it has failed.
    pub(in crate::controller) failed: Option<Timestamp>,
    pub(in crate::controller) is_running: bool,
}

pub(super) fn plan(observed: &Observed<'_>, more: &MoreFacts) -> VerificationPlan {
    let (etcd, live) = (observed.etcd, more.verification.as_ref());
    let name = verification_name(&etcd.name);
    let text = |job: &Value, path: &str| job.pointer(path)?.as_str().map(str::to_owned);
    let is_own = |job: &&Value| {
        job.pointer("/metadata/annotations")
            .and_then(|all| all.get(BELONGS_TO))
            .is_some_and(|uid| *uid == *etcd.uid)
    };
    let own = live.filter(is_own);
    let uid = own.and_then(|job| text(job, "/metadata/uid"));
    let wanted = verification(&observed.installation, etcd, observed.settings, &observed.render_inputs);
    let pending =
        || more.verification_fault.clone().unwrap_or_else(|| format!("the CronJob {name} is being written"));
    let (write, scheduled) = match wanted.map(|wanted| wanted.map(with_hash)) {
        None => (
            uid.map(JobWrite::Delete),
            (own.is_some() || more.verification_fault.is_some()).then(|| Err(pending())),
        ),
        Some(Err(why)) => (uid.map(JobWrite::Delete), Some(Err(why))),
        Some(Ok(_)) if live.is_some() && own.is_none() => (
            None,
            Some(Err(format!("the CronJob {name} exists and isn't this Etcd's: rename it, or delete it"))),
        ),
        Some(Ok(wanted)) => match own.filter(|job| difference(&wanted, job).is_none()) {
            None => (Some(JobWrite::Apply(wanted, uid)), Some(Err(pending()))),
            Some(job) if job.pointer("/spec/suspend").is_some_and(|suspend| suspend == true) => {
                (None, Some(Err(format!("the CronJob {name} is suspended"))))
            }
            Some(_) => (None, Some(Ok(name))),
        },
    };
    let time = |field: &str| text(own?, field)?.parse::<Timestamp>().ok();
    let is_running = own.is_some_and(|job| job.pointer("/status/active/0").is_some());
    let began = time("/status/lastScheduleTime");
    let failed = began.filter(|_| !is_running && time("/status/lastSuccessfulTime") < began);
    VerificationPlan { write, scheduled, failed, is_running }
}
