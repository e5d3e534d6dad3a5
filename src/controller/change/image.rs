//! Keeps the present image although the spec names another:
//!
//! - An image that the kubelet can't parse never replaces the present image.
//! - Another minor version must fit all voters, also those of other owners. It doesn't rise while
//!   a source member votes.
//! - etcd 3.7 waits until no WAL has entries of 3.5. It would exit at once, and the image can't be
//!   changed back, so a cluster of one member would be lost.
//! - An earlier minor version waits for etcd's downgrade.
//! - Each change of the minor version waits for a full snapshot.

use super::minor::{MinorStays, downgrade_target, why_minor_stays, write_image_of};
use super::snapshot_first::{awaited_snapshot, unreadable_log};
use crate::controller::observe::Observed;
use crate::controller::plan::Progress;
use crate::controller::way_out::{Edit, Stall, WayOut};
use crate::etcd::Minor;
use crate::etcd::image::ImageError;
use crate::etcd::operation::{OpStage, OpState};

/// The kind of operation.
pub(crate) const DOWNGRADE: &str = "downgrade";

pub(super) fn shape(observed: &mut Observed) {
    let stays = why_image_stays(observed).is_some();
    let image = if stays { observed.inputs.present_image() } else { observed.wanted_image() };
    // The target only has an image that overrides the spec's, or the administrator's default.
    let configured = observed.inputs.installation.image(&observed.inputs.etcd);
    let overriding = image.filter(|image| Some(*image) != configured);
    observed.target.image = overriding.map(str::to_owned);
}

pub(super) fn next(observed: &Observed) -> Progress {
    why_image_stays(observed).unwrap_or(Progress::Done)
}

/// Says why the present image stays. Returns `None` if the wanted image may be used.
fn why_image_stays(observed: &Observed) -> Option<Progress> {
    let current = observed.inputs.present_image()?;
    if let Some(error) = observed.refused_image() {
        return Some(explain_invalid(observed, error, &format!("{current} stays")).into());
    }

    let before = Minor::of_image(current)?;
    let after = Minor::of_image(observed.wanted_image()?)?;
    if after == before {
        return None;
    }

    let explain = |why: String| format!("{why}; until then {current} stays");
    let stays = |why: String| Some(Progress::Waits(explain(why)));

    match why_minor_stays(observed, before, after) {
        Some(MinorStays::Waits(why)) => return stays(why),
        Some(MinorStays::Misfit { why, fitting }) => {
            return Some(Stall::new(explain(why), write_image_of(observed, fitting)).into());
        }
        None => {}
    }
    if observed.has_members
        && let Some(why) = unreadable_log(observed, before, after)
    {
        return stays(why);
    }

    if observed.has_members && downgrade_target(observed).is_some() {
        let title = format!("the downgrade to etcd {after}");
        match observed.inputs.etcd.status.latest_operation(DOWNGRADE) {
            // The members have converted their data, and the downgrade waits for the earlier image.
            Some(last) if last.is_active() && last.is_at(&[OpStage::Replace]) => {}
            Some(last) if last.is_active() => {
                return stays(format!("{title}: {}", last.message));
            }
            Some(last) if !last.is(OpState::Succeeded) => {
                let take_back =
                    WayOut::edit(&observed.inputs.etcd, Edit::Correct("spec.etcd.image"))
                        .saying("Correct that, or write the former image");
                let cause = explain(format!("{title}: {}", last.message));
                return Some(Stall::new(cause, take_back).into());
            }
            _ => return stays(format!("{title} is about to begin")),
        }
    }

    awaited_snapshot(observed).and_then(stays)
}

/// Returns the stall for an image that the kubelet can't parse. It doesn't quote the image, which
/// may have a login.
pub(super) fn explain_invalid(observed: &Observed, error: ImageError, consequence: &str) -> Stall {
    let why = format!("the kubelet can't parse spec.etcd.image, so {consequence}: {error}");
    Stall::new(why, WayOut::edit(&observed.inputs.etcd, Edit::Correct("spec.etcd.image")))
}
