//! Only a new Etcd can join an existing cluster.

use crate::base::text::phrase::{phrase, removal};
use crate::rules::finding::{Report, forbidden};
use crate::rules::input::{BOOTSTRAP, Change};

/// Rejects adding an existing cluster after the Etcd was created.
pub(super) fn bootstrap_create_only(change: &Change<'_>, report: &mut Report) {
    if change.old.bootstrap().is_some() || change.new.bootstrap().is_none() {
        return;
    }

    let problem = "an existing cluster can be named only when the Etcd is created: this one has \
                   its own cluster, or has left the one that it joined";
    let fix = phrase!("{}, or create another Etcd with it", removal("remove the field"));
    report.add(forbidden(BOOTSTRAP).because(problem).fix(fix));
}
