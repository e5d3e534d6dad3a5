//! Keeps the present quota while the database doesn't fit a lower one, under which etcd would
//! reject all writes.

use super::{all_report, bytes, highest};
use crate::base::member::Usage;
use crate::controller::observe::Observed;
use crate::controller::way_out::{Edit, Stall, WayOut};
use crate::etcd::{IntOrText, Text};

const fn database(usage: &Usage) -> u64 {
    usage.database_bytes
}

/// Whether the largest database leaves a tenth of a quota free. A reported size is a little old.
fn fits(observed: &Observed, quota: u64) -> bool {
    highest(observed, database) <= quota - quota / 10
}

pub(super) fn shape(observed: &mut Observed) {
    let Some(wanted) = bytes(&observed.target.quota) else { return };
    let Some(config) = observed.inputs.config() else { return };

    let present = config.etcd.quota_bytes;
    let is_proved = all_report(observed, database) && fits(observed, wanted);
    if wanted < present && observed.has_members && !is_proved {
        observed.target.quota = IntOrText::Text(Text(present.to_string().into()));
        observed.target.postponed_quota = Some(wanted);
    }
}

pub(super) fn find_stall(observed: &Observed) -> Option<Stall> {
    let wanted = observed.target.postponed_quota?;
    if fits(observed, wanted) {
        return None;
    }

    let size = highest(observed, database);
    let cause = format!(
        "the database has {size} bytes, and leaves no room in a quota of {wanted}; until then the \
         present quota stays"
    );
    let raise = WayOut::edit(&observed.inputs.etcd, Edit::Correct("spec.etcd.quota"))
        .saying("Raise spec.etcd.quota, or delete keys and defragment");
    Some(Stall::new(cause, raise))
}
