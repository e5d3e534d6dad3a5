//! The declared users.

use crate::base::text::phrase::{bare, phrase, plain, quote};
use crate::etcd::users::{self, USERS};
use crate::etcd::{EtcdFix, Release};
use crate::rules::finding::{Report, WarningCollector, invalid, warning};
use crate::rules::input::{IMAGE, Settings, View};

/// Checks that the declared users can be created.
pub(super) fn users_(view: &View<'_>, _: &Settings, report: &mut Report) {
    for found in users::check_users(&users::read(&view.users())) {
        let finding = invalid(found.field, &found.value).explain(found.why);
        report.add(finding.with_input_fields(&[
            "./read",
            "./readWrite",
            "../read",
            "../readWrite",
        ]));
    }
}

pub(super) fn users_overlap(view: &View<'_>, warnings: &mut WarningCollector) {
    let all = users::read(&view.users());
    if !users::are_valid(&all) {
        return;
    }

    for (index, user) in all.iter().enumerate() {
        for earlier in all.iter().take(index) {
            let Some(prefix) = user.overlap(earlier).or_else(|| earlier.overlap(user)) else {
                continue;
            };
            let problem = phrase!(
                "the users {} and {} both reach the keys under {}",
                bare(&earlier.name),
                bare(&user.name),
                quote(prefix)
            );

            let fix = "to keep them apart, give each a prefix of its own that ends with /";
            warnings.add(warning(format_args!("{USERS}[{index}]"), problem).fix(fix));
            break;
        }
    }
}

pub(super) fn users_not_isolated(view: &View<'_>, warnings: &mut WarningCollector) {
    let users = view.security().and_then(|security| security.authentication.get()?.users.get());
    if users.is_none_or(Vec::is_empty) {
        return;
    }
    let Some(release) = view.image().and_then(Release::of_image) else { return };
    let Some(fixed) = release.next_with(EtcdFix::IsolatesUsers) else { return };

    let problem =
        phrase!("etcd {} lets a declared user reach keys outside of its prefixes", plain(release));
    warnings
        .add(warning(IMAGE, problem).fix(phrase!("write an image of {} or newer", plain(fixed))));
}
