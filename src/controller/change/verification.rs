//! Writes the `CronJob` that verifies the backups, and reads the result of the last run.

use jiff::Timestamp;
use k8s_openapi::api::batch::v1::CronJob;

use crate::controller::diff::with_hash;
use crate::controller::observe::earlier_etcd::was_created_for;
use crate::controller::observe::{Inputs, Observed};
use crate::controller::plan::{Plan, Progress, Write};
use crate::controller::render::{verification, verification_name};
use crate::controller::typed::Whole;
use crate::controller::way_out::WayOut;

fn own_job(inputs: &Inputs) -> Option<&Whole<CronJob>> {
    inputs.verification.as_ref().filter(|job| was_created_for(&job.metadata, &inputs.etcd))
}

pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    let inputs = &observed.inputs;
    let name = verification_name(&inputs.etcd.name);
    let own = own_job(inputs);
    let uid = own.and_then(|job| job.metadata.uid.clone());
    let pending_message = inputs
        .verification_error
        .clone()
        .unwrap_or_else(|| format!("the CronJob {name} is being written"));
    let wanted = match verification(&inputs.installation, &inputs.etcd, &observed.target) {
        Some(Ok(wanted)) => wanted,
        // The spec has a schedule, but no job can be rendered for it.
        Some(Err(why)) => {
            plan.write(uid.map(Write::DeleteJob));
            return Progress::Waits(why.to_string());
        }
        // The spec has no schedule. That is done once the job is known to be gone.
        None if own.is_none() && inputs.verification_error.is_none() => {
            return Progress::Done;
        }
        None => {
            plan.write(uid.map(Write::DeleteJob));
            return Progress::Waits(pending_message);
        }
    };

    if inputs.verification.is_some() && own.is_none() {
        let way_out = WayOut::for_foreign_object(observed, "CronJob", &name);
        return Progress::Waits(format!(
            "the CronJob {name} exists and isn't this Etcd's. {way_out}"
        ));
    }
    let Some(job) = own.filter(|job| inputs.adjustments.is_applied(&wanted, &job.to_json())) else {
        plan.write([Write::ApplyJob(with_hash(wanted), uid)]);
        return Progress::Waits(pending_message);
    };
    if job.spec.as_ref().is_some_and(|spec| spec.suspend == Some(true)) {
        return Progress::Waits(format!("the CronJob {name} is suspended"));
    }

    Progress::Done
}

pub(crate) fn is_verifying(inputs: &Inputs) -> bool {
    own_job(inputs).and_then(|job| job.status.as_ref()?.active.as_ref()?.first()).is_some()
}

/// Returns when the last run began, if that run has failed.
pub(crate) fn failed_verification(inputs: &Inputs) -> Option<Timestamp> {
    let status = own_job(inputs)?.status.as_ref()?;
    let began = status.last_schedule_time.as_ref()?.0;
    let has_succeeded =
        status.last_successful_time.as_ref().is_some_and(|succeeded| succeeded.0 >= began);
    if is_verifying(inputs) || has_succeeded { None } else { Some(began) }
}
