//! The `CronJob` that verifies the backups: whether it has to be written, and what its last run shows.

use jiff::Timestamp;
use serde_json::Value;

use crate::controller::diff::with_hash;
use crate::controller::observe::namesake::was_created_for;
use crate::controller::observe::{Inputs, Observed};
use crate::controller::plan::{Plan, Progress, Write};
use crate::controller::render::{verification, verification_name};
use crate::etcd::raw::at;

/// The condition that an Etcd has for as long as it may have the `CronJob`.
pub(in crate::controller) const VERIFICATION_SCHEDULED: &str = "VerificationScheduled";

fn own_job(inputs: &Inputs) -> Option<&Value> {
    inputs.verification.as_ref().filter(|job| was_created_for(job, &inputs.etcd))
}

pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    let (name, own) = (verification_name(&observed.etcd.name), own_job(observed));
    let uid = own.and_then(|job| at(job, "metadata.uid").as_str()).map(str::to_owned);
    let pending =
        observed.verification_fault.clone().unwrap_or_else(|| format!("the CronJob {name} is being written"));
    let (write, wait) = match verification(&observed.installation, &observed.etcd, &observed.target) {
        None if own.is_none() && observed.verification_fault.is_none() => return Progress::Done,
        None => (uid.map(Write::DeleteJob), pending),
        Some(Err(why)) => (uid.map(Write::DeleteJob), why),
        Some(Ok(_)) if observed.verification.is_some() && own.is_none() => {
            (None, format!("the CronJob {name} exists and isn't this Etcd's: rename it, or delete it"))
        }
        Some(Ok(wanted)) => match own.filter(|job| observed.adjustments.is_applied(&wanted, job)) {
            None => (Some(Write::ApplyJob(with_hash(wanted), uid)), pending),
            Some(job) if at(job, "spec.suspend") == true => {
                (None, format!("the CronJob {name} is suspended"))
            }
            Some(_) => return Progress::Done,
        },
    };
    plan.write(write);
    Progress::Waits(wait)
}

pub(in crate::controller) fn is_verifying(inputs: &Inputs) -> bool {
    own_job(inputs).is_some_and(|job| job.pointer("/status/active/0").is_some())
}

/// Returns when the last run began, if it has failed.
pub(in crate::controller) fn failed_verification(inputs: &Inputs) -> Option<Timestamp> {
    let time = |field: &str| at(own_job(inputs)?, field).as_str()?.parse::<Timestamp>().ok();
    let began = time("status.lastScheduleTime");
    began.filter(|_| !is_verifying(inputs) && time("status.lastSuccessfulTime") < began)
}
