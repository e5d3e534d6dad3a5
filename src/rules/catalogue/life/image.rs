//! The image of etcd. A tag is a version of etcd if it looks like `v3.5.21`, `3.6.1-0` or `3.6`.

use crate::base::text::phrase::{InputFinding, Phrase, phrase, plain, quote};
use crate::base::text::quoted;
use crate::etcd::{EtcdFix, Minor, Operator, Release, StoreType};
use crate::rules::finding::{Report, WarningCollector, forbidden, invalid, unsupported, warning};
use crate::rules::input::{Change, IMAGE, Settings, View};

const ALLOW_DOWNGRADE: &str = "spec.etcd.allowDowngrade";

/// Checks that the minor version stays, rises by one, or returns to one that fits the cluster.
pub(super) fn image_minor_jump(change: &Change<'_>, report: &mut Report) {
    let Some(image) = change.new.image() else { return };
    let Some(new) = Minor::of_image(image) else { return };
    let old = change.old.image().and_then(Minor::of_image);
    let may_be_upgrade = old.is_none_or(|old| old < new);
    if may_be_upgrade
        && change.old.image() != Some(image)
        && let Some(InputFinding { problem, fix }) = check_upgrade_against_voters(new, change)
    {
        let problem = phrase!("{} doesn't fit this cluster: {}", quote(image), problem);
        report.add(forbidden(IMAGE).because(problem).fix(fix));
        return;
    }
    let Some(old) = old else { return };

    let allows_downgrade =
        change.new.config().is_some_and(|config| config.allow_downgrade.is_true());
    let is_allowed_downgrade =
        allows_downgrade && old.can_go_back_to(new) && !change.is_run_by_druid();
    if old.may_become(new) || is_allowed_downgrade || reverts_unfinished_upgrade(old, new, change) {
        return;
    }

    let InputFinding { problem, fix } = explain_jump(old, new, change);
    let problem = phrase!("{} can't follow etcd {}: {}", quote(image), plain(old), problem);
    report.add(forbidden(IMAGE).because(problem).fix(fix).with_input_fields(&[ALLOW_DOWNGRADE]));
}

/// Returns the oldest minor that a voter runs, as etcd-warden's controller has seen it.
fn cluster_version(change: &Change<'_>) -> Option<Minor> {
    let status = change.old.status()?;
    if change.is_run_by_druid() || status.is_not_taken_over() {
        return None;
    }
    Minor::of_version(status.cluster_version.text()?)
}

/// Checks an upgrade against the oldest minor that a voter runs. That may be older than the stored
/// image: during a rollout, or if the voter belongs to a source.
fn check_upgrade_against_voters(new: Minor, change: &Change<'_>) -> Option<InputFinding> {
    let version = cluster_version(change)?;
    let old = change.old.image().and_then(Minor::of_image);
    if new > version.next() {
        let problem = phrase!("a voter still runs etcd {}", plain(version));
        let advised = match old {
            // Until the source has left, the minor must not rise above the stored one either.
            Some(old) if has_source(change) => old.min(version.next()),
            _ => version.next(),
        };
        let fix = phrase!("write an image of etcd {} until no voter does", plain(advised));
        return Some(InputFinding::new(problem, fix));
    }

    // Without a version in the stored tag, only the controller knows whether the minor changes.
    let old = old?;
    if new <= version || !has_source(change) {
        return None;
    }
    let fix = phrase!("write an image of etcd {}, and upgrade after the migration", plain(old));
    Some(InputFinding::new("the minor stays until the source has left", fix))
}

/// Whether the members share their cluster with a source that the new spec keeps.
fn has_source(change: &Change<'_>) -> bool {
    let Some(status) = change.old.status() else { return false };
    change.new.bootstrap().is_some() && status.member_count() > 0 && !status.sources_left()
}

/// Whether the image goes back to the minor of the oldest voter, or to the next one. No data has
/// the later format yet, so etcd needs no downgrade. Existing members can go back by only one minor
/// at a time, and only from 3.6 on.
fn reverts_unfinished_upgrade(old: Minor, new: Minor, change: &Change<'_>) -> bool {
    let fits = cluster_version(change).is_some_and(|version| version.may_become(new));
    let has_members = change.old.status().is_some_and(|status| status.member_count() > 0);
    fits && new < old && (old.can_go_back_to(new) || !has_members)
}

fn explain_jump(old: Minor, new: Minor, change: &Change<'_>) -> InputFinding {
    // In the first case the step back is too large, but a step of one minor would be allowed.
    if new < old
        && !old.can_go_back_to(new)
        && reverts_unfinished_upgrade(old, old.previous(), change)
    {
        let fix = phrase!("write an image of etcd {}", plain(old.previous()));
        InputFinding::new("members go back by one minor at a time", fix)
    } else if old.can_go_back_to(new) && change.settings.operator() == Operator::Warden {
        let has_store = change.new.store_type().is_some_and(StoreType::is_supported);
        let and_store = if has_store { "" } else { " and spec.backup.store" };
        let fix = phrase!(
            "set {}{}, or write an image of etcd {}",
            ALLOW_DOWNGRADE,
            and_store,
            plain(old)
        );
        InputFinding::new("etcd needs a downgrade first", fix)
    } else if new < old {
        let fix = phrase!("write an image of etcd {}", plain(old));
        InputFinding::new("etcd can't read the data of a later minor", fix)
    } else {
        let fix = phrase!("write an image of etcd {} first", plain(old.next()));
        InputFinding::new("skipping a minor version destroys the cluster", fix)
    }
}

/// Rejects an image whose release of etcd the controller can't run with this spec.
pub(super) fn image_unusable(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(image) = view.image() else { return };
    if settings.operator() != Operator::Warden {
        return;
    }

    let tls = view.config().and_then(|config| config.peer_url_tls.get());
    let skips_san_verification = tls.is_some_and(|tls| tls.skip_client_san_verification.is_true());
    if Release::of_image(image).is_some_and(Release::loses_promotions) {
        let problem = phrase!(
            "releases of 3.5 before {} lose promotions, and the controller starts no member with \
             them",
            plain(EtcdFix::StoresPromotions.oldest_release())
        );
        let [advised, ..] = Release::tested();
        let fix = phrase!("write {} or newer", plain(advised));
        report.add(invalid(IMAGE, image).because(problem).fix(fix));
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
