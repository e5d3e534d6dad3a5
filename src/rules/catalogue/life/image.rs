//! The image of etcd.

use crate::base::text::phrase::{Mistake, Phrase, phrase, plain, quote};
use crate::base::text::quoted;
use crate::etcd::{Minor, Operator, Release, StoreType};
use crate::rules::finding::{Report, WarningCollector, forbidden, invalid, unsupported, warning};
use crate::rules::input::{Change, IMAGE, Settings, View};

const ALLOW_DOWNGRADE: &str = "spec.etcd.allowDowngrade";

/// Checks that the minor version stays or rises by one.
pub(super) fn image_minor_jump(change: &Change<'_>, report: &mut Report) {
    let Some(image) = change.new.image() else { return };
    let Some(new) = Minor::of_image(image) else { return };
    let Some(old) = change.old.image().and_then(Minor::of_image) else { return };

    let allows_downgrade =
        change.new.config().is_some_and(|config| config.allow_downgrade.is_true());
    let is_allowed_downgrade =
        allows_downgrade && old.can_go_back_to(new) && !change.is_run_by_druid();
    if old.may_become(new) || is_allowed_downgrade {
        return;
    }

    let Mistake { problem, fix } = explain_jump(old, new, change);
    let problem = phrase!("{} can't follow etcd {}: {}", quote(image), plain(old), problem);
    report.add(forbidden(IMAGE).because(problem).fix(fix).reads(&[ALLOW_DOWNGRADE]));
}

fn explain_jump(old: Minor, new: Minor, change: &Change<'_>) -> Mistake {
    if old.can_go_back_to(new) && change.settings.operator() == Operator::Warden {
        let has_store = change.new.store_type().is_some_and(StoreType::is_supported);
        let and_store = if has_store { "" } else { " and spec.backup.store" };
        let fix = phrase!(
            "set {}{}, or write an image of etcd {}",
            ALLOW_DOWNGRADE,
            and_store,
            plain(old)
        );
        Mistake::new("etcd needs a downgrade first", fix)
    } else if new < old {
        let fix = phrase!("write an image of etcd {}", plain(old));
        Mistake::new("etcd can't read the data of a later minor", fix)
    } else {
        let fix = phrase!("write an image of etcd {} first", plain(old.next()));
        Mistake::new("skipping a minor version destroys the cluster", fix)
    }
}

/// Checks that the agent starts the release in the image's tag.
pub(super) fn image_unusable(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(image) = view.image() else { return };
    if settings.operator() != Operator::Warden {
        return;
    }

    let tls = view.config().and_then(|config| config.peer_url_tls.get());
    let skips_san_verification = tls.is_some_and(|tls| tls.skip_client_san_verification.is_true());
    if Release::of_image(image).is_some_and(Release::loses_promotions) {
        let problem = "releases of 3.5 before 3.5.20 lose promotions, and the controller starts no \
                       member with them";
        report.add(invalid(IMAGE, image).because(problem).fix("write 3.5.33 or newer"));
    } else if skips_san_verification
        && Minor::of_image(image).is_some_and(|minor| !minor.can_skip_client_san_verification())
    {
        let problem = "the controller can't give this release peerUrlTls.skipClientSANVerification";
        report.add(
            invalid(IMAGE, image).because(problem).fix("write 3.6 or newer, or remove that field"),
        );
    }
}

/// Checks that each image begins with one of the prefixes that the administrator allows.
pub(super) fn image_allowed(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let allowed = &settings.allowed_images;
    if allowed.is_empty() {
        return;
    }

    let backup_image = view.backup().and_then(|backup| backup.image.text());
    for (field, image) in [(IMAGE, view.image()), ("spec.backup.image", backup_image)] {
        let Some(image) = image else { continue };
        if allowed.iter().any(|prefix| image.starts_with(prefix.as_str())) {
            continue;
        }

        let prefixes = Phrase::list(allowed.iter().map(|prefix| plain(quoted(prefix))));
        let draft =
            unsupported(field, image).because("the server's --allowed-images doesn't allow it");
        report.add(draft.fix(phrase!("write an image that begins with one of {}", prefixes)));
    }
}

fn has_version(image: Option<&str>) -> bool {
    image.and_then(Minor::of_image).is_some()
}

pub(super) fn image_version_unknown(change: &Change<'_>, warnings: &mut WarningCollector) {
    let old = change.old.image();
    let new = change.new.image();
    let is_unreadable = change.new.config().is_none_or(|config| config.image.is_wrong());
    if old == new || is_unreadable {
        return;
    }

    let Some(unknown) = [old, new].into_iter().find(|image| !has_version(*image)) else { return };
    let shown = unknown.map_or_else(|| "the default image".into(), quote);
    let draft = warning(IMAGE, phrase!("no etcd version in the tag of {}", shown));
    warnings.announce_with_advice(draft.fix("make sure that the minor rises by one at most"));
}
