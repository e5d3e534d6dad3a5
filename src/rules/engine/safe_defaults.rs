//! Rejects by default what would leave an Etcd of our controller open or without backups. A cluster
//! that exists already is never kept from its Etcd.

use super::Request;
use crate::base::text::phrase::phrase;
use crate::etcd::Operator;
use crate::etcd::annotations::ALLOW_INSECURE;
use crate::rules::finding::{EffectiveLevels, FindingOrigin, Findings, REQUIRE_TLS, RuleLevel};
use crate::rules::input::Settings;

pub(super) fn apply(
    found: &mut Findings,
    request: &Request<'_>,
    settings: &Settings,
    levels: &EffectiveLevels,
) {
    if settings.operator() != Operator::Warden {
        return;
    }

    // The stored Etcd's violations count in any case, so that it may lose the annotation again.
    if let Request::Create(new) | Request::Update { new, .. } = request
        && new.annotation(ALLOW_INSECURE) == Some("true")
        && levels.of_safe_default(REQUIRE_TLS).is_some()
    {
        found.all.retain(|finding| finding.id != REQUIRE_TLS);
    }

    let is_restored = matches!(request, Request::Create(new) if new.is_restored());
    for finding in &mut found.all {
        let Some(level) = levels.of_safe_default(finding.id) else { continue };
        if finding.is_inherited || (is_restored && finding.id == REQUIRE_TLS) {
            finding.origin = FindingOrigin::Warning;
            finding.level = RuleLevel::Warn;
        } else if finding.is_unsafe && !is_restored && level == RuleLevel::Reject {
            finding.origin = FindingOrigin::Rule;
            finding.level = RuleLevel::Reject;
            finding.problem = phrase!("{}, which the controller doesn't allow", &finding.problem);
        }
    }

    // Each port has its own violation, so that they can be closed one by one. If both are open,
    // they read the same.
    found.all.dedup_by(|one, other| {
        one.id == REQUIRE_TLS && one.origin == other.origin && one.problem == other.problem
    });
}
