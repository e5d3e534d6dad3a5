//! Rules about the etcd image.

use super::change::Change;
use super::report::Report;
use super::settings::Settings;
use super::view::View;
use crate::etcd::{Minor, Operator, Release};
use crate::text::quoted;

const FIELD: &str = "spec.etcd.image";

/// Returns the image as written. Returns `None` if it is absent or has the wrong type.
pub(super) fn image<'a>(view: &View<'a>) -> Option<&'a str> {
    view.config().and_then(|config| config.image.text())
}

/// Checks that the minor version stays or rises by one.
pub(super) fn image_minor_jump(change: &Change<'_>, report: &mut Report) {
    let minor = |view: &View<'_>| image(view).and_then(Minor::of_image);
    let (Some(old), Some(new)) = (minor(change.old), minor(change.new)) else { return };
    let is_allowed = change.new.config().is_some_and(|config| config.allow_downgrade.is_true());
    if old.may_become(new) || is_allowed && old.can_go_back_to(new) && !change.is_run_by_druid() {
        return;
    }
    let why = if old.can_go_back_to(new) && change.settings.operator() == Operator::Warden {
        format!("etcd needs a downgrade first. Set spec.etcd.allowDowngrade, or write an image of etcd {old}")
    } else if new < old {
        format!("etcd can't read the data of a later minor. Write an image of etcd {old}")
    } else {
        format!("skipping a minor version destroys the cluster. Write an image of etcd {} first", old.next())
    };
    let detail = format!("{} can't follow etcd {old}: {why}", quoted(image(change.new).unwrap_or_default()));
    report.forbidden(FIELD, detail);
}

/// Checks that the agent starts the release in the image's tag.
pub(super) fn image_unusable(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(image) = image(view).filter(|_| settings.operator() == Operator::Warden) else { return };
    let tls = view.config().and_then(|config| config.peer_url_tls.get());
    let skips = tls.is_some_and(|tls| tls.skip_client_san_verification.is_true());
    if Release::of_image(image).is_some_and(Release::loses_promotions) {
        report.invalid(FIELD, image, "releases of 3.5 before 3.5.20 lose promotions, and members don't start with them; write 3.5.33 or newer");
    } else if skips && Minor::of_image(image).is_some_and(|minor| !minor.can_skip_client_san_verification()) {
        report.invalid(FIELD, image, "this release can't be given peerUrlTls.skipClientSANVerification; write 3.6 or newer, or remove that field");
    }
}

/// Checks that each image begins with one of the prefixes that the administrator allows.
pub(super) fn image_allowed(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let allowed = &settings.allowed_images;
    if allowed.is_empty() {
        return;
    }
    let backup = view.backup().and_then(|backup| backup.image.text());
    for (field, image) in [(FIELD, image(view)), ("spec.backup.image", backup)] {
        let Some(image) = image else { continue };
        if allowed.iter().any(|prefix| image.starts_with(prefix.as_str())) {
            continue;
        }
        let listed: Vec<String> = allowed.iter().map(|prefix| quoted(prefix)).collect();
        let detail =
            format!("the image must begin with one of {} (the server's --allowed-images)", listed.join(", "));
        report.not_supported(field, image, detail);
    }
}
