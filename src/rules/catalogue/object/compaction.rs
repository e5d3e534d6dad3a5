//! Automatic compaction.

use crate::base::text::phrase::{Phrase, phrase, plain, removal, string};
use crate::etcd::checks::Duration;
use crate::etcd::desired::DEFAULT_COMPACTION_RETENTION;
use crate::etcd::druid::defaults::{COMPACTION_RETENTION, COMPACTION_RETENTION_SINCE};
use crate::etcd::{Field, Operator};
use crate::rules::finding::{Finding, Report, WarningCollector, field_warning, invalid, required};
use crate::rules::input::compaction::{CompactionMode, RETENTION};
use crate::rules::input::{Settings, View};

/// Checks that the retention is valid in the compaction mode.
pub(super) fn auto_compaction(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(shared) = view.spec().and_then(|spec| spec.shared_config.get()) else { return };
    let Some(mode) = CompactionMode::from_config(shared) else { return };
    match (&shared.auto_compaction_retention, mode) {
        (Field::Absent, CompactionMode::Revision) => {
            let problem = phrase!(
                "the default, {}, is no number of revisions, and etcd would never compact",
                default_retention(settings.operator())
            );
            let fix = phrase!("write how many revisions to keep, such as {}", string("1000"));
            report.add(required(RETENTION).because(problem).fix(fix));
        }
        (Field::Set(retention), CompactionMode::Periodic) => report.add(check_period(retention)),
        (Field::Set(retention), CompactionMode::Revision) if !is_whole_number(retention) => {
            let problem =
                "in mode revision, etcd reads a duration as a huge number, and never compacts";
            let fix = phrase!(
                "write a number of revisions such as {}, or set autoCompactionMode: periodic",
                string("1000")
            );
            report.add(
                invalid(RETENTION, retention).because(problem).fix(fix).depends_on("revision"),
            );
        }
        _ => {}
    }
}

fn default_retention(operator: Operator) -> Phrase {
    match operator {
        Operator::Warden => plain(DEFAULT_COMPACTION_RETENTION),
        Operator::Druid => plain(format_args!(
            "{COMPACTION_RETENTION} since etcd-druid {COMPACTION_RETENTION_SINCE}"
        )),
    }
}

fn check_period(retention: &str) -> Option<Finding> {
    let is_period = is_period(retention);
    if is_period && is_usable_period(retention) {
        return None;
    }

    let finding = if is_period {
        let draft = invalid(RETENTION, retention)
            .because("must be at least 1s and below 1000000h, or etcd can crash");
        draft.fix(phrase!("write a duration such as {}", string("30m")))
    } else {
        let fix = phrase!(
            "write a duration such as {}, or whole hours such as {}",
            string("30m"),
            string("1")
        );
        invalid(RETENTION, retention).because("is no period, which mode periodic needs").fix(fix)
    };
    // With the mode in the finding, ratcheting tolerates a stored value only in the same mode.
    Some(finding.depends_on("periodic"))
}

/// Whether a text is a whole number of hours, or a duration with a unit.
fn is_period(text: &str) -> bool {
    is_whole_number(text) || Duration::read(text).is_some()
}

/// Whether a text is a whole number that etcd can parse: at most 63 bits.
fn is_whole_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit()) && text.parse::<i64>().is_ok()
}

/// Whether etcd's compactor can calculate with a period: the compactor divides by a tenth of the
/// period, and counts in 63 bits. A period of 0 switches compaction off.
fn is_usable_period(retention: &str) -> bool {
    const SECOND: Duration = Duration { nanoseconds: 1_000_000_000 };
    let period = Duration::read(retention).or_else(|| Duration::read(&format!("{retention}h")));
    period.is_some_and(|period| period.is_zero() || (SECOND..Duration::TOO_LONG).contains(&period))
}

pub(super) fn compaction_off(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(shared) = view.spec().and_then(|spec| spec.shared_config.get()) else { return };
    let Some(retention) = shared.auto_compaction_retention.text() else { return };
    let Some(mode) = CompactionMode::from_config(shared) else { return };

    let is_zero = is_whole_number(retention) && retention.bytes().all(|byte| byte == b'0');
    if is_zero || Duration::read(retention).is_some_and(Duration::is_zero) {
        let fix = match mode {
            // During a migration, a new member that became the leader would compact the source
            // cluster's history.
            _ if view.bootstrap().is_some() => "turn it on once the source has left".into(),
            CompactionMode::Periodic => removal("remove the field for the default"),
            CompactionMode::Revision => {
                phrase!("write how many revisions to keep, such as {}", string("1000"))
            }
        };
        warnings.add(
            field_warning(RETENTION, "is 0: etcd never compacts, and grows to its quota").fix(fix),
        );
    }
}
