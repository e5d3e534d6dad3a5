//! Schedules. Each field's own check reports a text that isn't a cron expression.

use crate::base::text::phrase::{phrase, quote, string};
use crate::etcd::Operator;
use crate::etcd::checks::{Schedule, check_druid_schedule};
use crate::etcd::druid;
use crate::rules::finding::{Report, WarningCollector, field_warning, invalid};
use crate::rules::input::schedules::{self, druid_schedules};
use crate::rules::input::{Settings, View};

/// Checks that etcd-druid's CRD accepts the schedules, unless etcd-warden's controller runs the
/// cluster.
pub(super) fn schedules(view: &View<'_>, settings: &Settings, report: &mut Report) {
    if settings.operator() != Operator::Druid {
        return;
    }
    for (field, text) in druid_schedules(view) {
        let Err(problem) = check_druid_schedule(text) else { continue };
        if Schedule::read(text).is_none() {
            continue;
        }

        let fix = phrase!(
            "write minute, hour, day of month, month and day of week (1-7), each as *, a number, \
             a-b, a/step or */step, such as {}",
            string("0 */24 * * *")
        );
        report.add(invalid(field, text).because(phrase!("for etcd-druid, {}", problem)).fix(fix));
    }
}

pub(super) fn weekday_7(view: &View<'_>, warnings: &mut WarningCollector) {
    for (field, text) in druid_schedules(view) {
        if text.ends_with('7') && Schedule::read(text).is_some_and(|schedule| schedule.weekday_7) {
            let draft = field_warning(field, druid::LACKS_WEEKDAY_7);
            warnings.add(draft.showing(quote(text)).fix("write *, or 1 to 6"));
        }
    }
}

pub(super) fn schedule_never(view: &View<'_>, warnings: &mut WarningCollector) {
    for (field, text) in schedules::schedules(view) {
        if Schedule::read(text).is_some_and(|schedule| !schedule.is_ever_due()) {
            let draft = field_warning(field, "this time never comes").showing(quote(text));
            warnings.add(
                draft.fix("write a date that exists, and each range with its lower number first"),
            );
        }
    }
}
