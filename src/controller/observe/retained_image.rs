//! The image that stays although the spec names a later one: etcd 3.7 ends at once on a log that holds what 3.5 wrote, no
//! image goes back, and a cluster of one would be lost. Any other minor waits for a full snapshot, and an earlier one also for
//! etcd's downgrade.

use super::facts::Facts;
use super::pod::Pod;
use super::snapshot_first::{Change, SnapshotFirst};
use crate::controller::render::image;
use crate::etcd::Minor;
use crate::etcd::operation::State;
use crate::member::Volume;

/// The kind of operation.
pub(in crate::controller) const DOWNGRADE: &str = "downgrade";
/// Its stage in which the members get the earlier image.
pub(in crate::controller) const REPLACE: &str = "Replace";

/// Returns the earlier minor that the spec wants, while the pod template has the later one.
pub(in crate::controller) fn downgrade_target(facts: &Facts<'_>) -> Option<Minor> {
    let before = Minor::of_image(facts.stateful_set().and_then(|set| image(&set.object))?)?;
    let after = Minor::of_image(facts.settings.image(facts.etcd)?)?;
    // While a voter has the earlier minor, so has the cluster: an update is only taken back.
    let is_there = facts.pods.iter().any(|pod| pod.proves_quorum() && pod.minor() == Some(after));
    (facts.etcd.spec.etcd.allow_downgrade && before.can_go_back_to(after) && !is_there).then_some(after)
}

/// Says why the members can't get the image of an earlier minor yet.
fn awaits_downgrade(facts: &Facts<'_>) -> Option<String> {
    let minor = downgrade_target(facts)?;
    let all = || facts.etcd.status.operations.iter().filter(|operation| operation.kind == DOWNGRADE);
    match all().find(|operation| operation.is_active()).or_else(|| all().next_back()) {
        Some(last) if last.is_active() && last.stage.as_deref() == Some(REPLACE) => None,
        Some(last) if !last.is(State::Succeeded) => {
            Some(format!("the downgrade to etcd {minor}: {}", last.message))
        }
        _ => Some(format!("the downgrade to etcd {minor} is about to begin")),
    }
}

/// An image that stays for now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::controller) struct RetainedImage {
    /// The image of the existing StatefulSet.
    pub(in crate::controller) image: String,
    /// For a person: why it stays, and until when.
    pub(in crate::controller) why: String,
}

/// Returns the image that stays until every member has reported that the wanted etcd can read its log, and a full snapshot is taken.
pub(super) fn retained_image(
    facts: &Facts<'_>,
    has_members: bool,
    first: Option<&SnapshotFirst>,
) -> Option<RetainedImage> {
    let current = facts.stateful_set().and_then(|set| image(&set.object))?;
    let wanted = facts.settings.image(facts.etcd)?;
    let (before, after) = (Minor::of_image(current)?, Minor::of_image(wanted)?);
    let is_update = |first: &&SnapshotFirst| matches!(first.change, Change::Update(_));
    let why = if has_members {
        unreadable_log(facts, before, after).or_else(|| awaits_downgrade(facts))
    } else {
        None
    };
    let why = why.or_else(|| first.filter(is_update)?.why())?;
    Some(RetainedImage { image: current.to_owned(), why: format!("{why}; until then {current} stays") })
}

/// Names a member whose log etcd of the minor `after` can't read, or may not be able to read.
pub(super) fn unreadable_log(facts: &Facts<'_>, before: Minor, after: Minor) -> Option<String> {
    if !before.reads_v2() || after.reads_v2() {
        return None;
    }
    if facts.etcd.spec.replicas == 0 {
        return Some(
            "no member runs that could say whether its log can be read: set spec.replicas to the number of members"
                .to_owned(),
        );
    }
    (0..facts.etcd.spec.replicas).find_map(|ordinal| {
        let name = format!("{}-{ordinal}", facts.etcd.name);
        match facts.pod(ordinal).and_then(Pod::report) {
            // A member that joins again begins with a log that the others can read.
            Some(report) if report.volume == Volume::Empty || report.holds_v2 == Some(false) => None,
            Some(report) if report.holds_v2 == Some(true) => Some(format!(
                "the log of {name} holds what etcd 3.5 wrote, and etcd {} can't read that: the next snapshot takes its \
                 place, some {} writes (spec.etcd.snapshotCount) after etcd's last start or snapshot",
                Minor::WITHOUT_V2,
                facts.etcd.spec.etcd.snapshot_count,
            )),
            _ => Some(format!("{name} has not reported yet whether etcd {} can read its log", Minor::WITHOUT_V2)),
        }
    })
}
