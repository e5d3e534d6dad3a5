//! CEL rules about the immutable parts of a completed join's status. These rules are at the root,
//! because there is no node for a status that is removed as a whole.

use super::fragments::{any_of, has};
use super::{Validation, literal};
use crate::etcd::BOOTSTRAPPED;

const SNAPSHOT: &str = "status.bootstrapWithExistingCluster";
const CONDITIONS: &str = "status.conditions";

pub(super) fn validations() -> Vec<Validation> {
    vec![status_snapshot_write_once(), status_bootstrap_sticky()]
}

fn status_snapshot_write_once() -> Validation {
    Validation::change(
        "status-snapshot-write-once",
        "",
        format!(
            "!{} || {} && self.{SNAPSHOT} == oldSelf.{SNAPSHOT}",
            has("oldSelf", SNAPSHOT),
            has("self", SNAPSHOT)
        ),
        literal(
            "can't be changed or removed: it records which cluster was joined, and deletion and \
             hibernation depend on it. Restore the stored value",
        ),
    )
    .with_field_path(".status.bootstrapWithExistingCluster")
}

fn status_bootstrap_sticky() -> Validation {
    let is_join = format!("c.type == '{BOOTSTRAPPED}'");
    let stays = format!("{} && self.{CONDITIONS}.exists(c, {is_join})", has("self", CONDITIONS));
    let was_open = format!("oldSelf.{CONDITIONS}.exists(c, {is_join} && c.status != 'True')");
    let is_true =
        format!("self.{CONDITIONS}.all(c, c.type != '{BOOTSTRAPPED}' || c.status == 'True')");
    Validation::change(
        "status-bootstrap-sticky",
        "",
        any_of(&[
            &format!("!{} || !{}", has("oldSelf", SNAPSHOT), has("oldSelf", CONDITIONS)),
            &format!("!oldSelf.{CONDITIONS}.exists(c, {is_join})"),
            &format!("{stays} && ({was_open} || {is_true})"),
        ]),
        literal(&format!(
            "{BOOTSTRAPPED} can't be removed and must stay True while \
             status.bootstrapWithExistingCluster is set: the members have joined. Keep the \
             condition, and say what is wrong in another one"
        )),
    )
    .with_field_path(".status.conditions")
}
