//! Checks that need only one field's value. The resource's [`validator::Validate`] implementations
//! call these functions. A function is named after its rule, or after its field if several fields
//! share a rule. The error's code is the rule's id.

mod druid_schedule;
mod duration;
mod enums;
mod quantity;
mod schedule;
mod store;

pub(crate) use druid_schedule::check_druid_schedule;
pub(super) use druid_schedule::schedule_pattern;
pub(super) use duration::durations_with_days;
pub(crate) use duration::{Duration, Zero, durations, durations_or_off, go_duration};
pub(crate) use enums::words;
pub(super) use enums::{
    auto_compaction_mode, compression_policy, freelist_type, garbage_collection_policy, metrics,
    traffic_distribution,
};
pub(crate) use quantity::{QUOTA_MAX, Quantity, above_quota_max, quantities};
pub(super) use quantity::{quota, storage_capacity};
pub(super) use schedule::own_schedule_pattern;
/// The same check for a field that only etcd-warden has, which etcd-druid's narrower syntax never
/// limits.
pub(super) use schedule::schedules as own_schedules;
pub(crate) use schedule::{Schedule, schedules};
pub(super) use store::{container, endpoint_override, provider};

use super::json::field::Field;
use super::json::scalar::{Int, Int32};
use crate::base::text::phrase::{InputFinding, Phrase, phrase, plain, removal, value};
use serde_json::Value;
use std::borrow::Cow;
use validator::ValidationError;

/// The parameter of a [`ValidationError`] that holds the cause type.
pub(crate) const CAUSE: &str = "cause";

/// The parameter that holds problem and fix as JSON text, which is much cheaper than a tree.
const FINDING: &str = "finding";

/// The result of a check.
type CheckResult = Result<(), ValidationError>;

/// Creates the error for a value that violates a rule. `why` doesn't repeat the value.
fn reject(rule: &'static str, cause: &'static str, why: &InputFinding) -> ValidationError {
    let mut error = ValidationError::new(rule).with_message(why.to_string().into());
    error.params.insert(Cow::Borrowed(FINDING), serde_json::to_string(why).ok().into());
    error.params.insert(Cow::Borrowed(CAUSE), cause.into());
    error
}

fn invalid(
    rule: &'static str,
    problem: impl Into<Phrase>,
    fix: impl Into<Phrase>,
) -> ValidationError {
    reject(rule, "FieldValueInvalid", &InputFinding::new(problem, fix))
}

/// Returns problem and fix of an error that one of these checks has created.
pub(crate) fn finding_of(error: &ValidationError) -> InputFinding {
    let json = error.params.get(FINDING).and_then(Value::as_str);
    let why = json.and_then(|json| serde_json::from_str(json).ok());
    why.unwrap_or_else(|| InputFinding::new("", plain(error)))
}

fn advise_default() -> Phrase {
    removal("remove the field for the default")
}

/// Checks that a port is 1 to 65535.
pub(super) fn ports(port: &Field<Int32>) -> CheckResult {
    match port.number() {
        Some(number) if !(1..=65535).contains(&number) => Err(invalid(
            "ports",
            "a port is 1 to 65535",
            phrase!("write one, or {}", advise_default()),
        )),
        _ => Ok(()),
    }
}

/// Checks that a count is above 0.
pub(super) fn numbers<const BITS: u32>(count: &Field<Int<BITS>>) -> CheckResult {
    match count.number() {
        Some(number) if number < 1 => Err(invalid(
            "numbers",
            "must be above 0",
            phrase!("{}, or write {} or more", advise_default(), value("1")),
        )),
        _ => Ok(()),
    }
}
