//! Rejects by default what would leave an Etcd of our controller open or without backups. A cluster
//! that exists already is never kept from its Etcd.

use super::Request;
use crate::etcd::Operator;
use crate::rules::finding::{EffectiveLevels, FindingOrigin, Findings, RuleLevel};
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

    let is_creation = matches!(request, Request::Create(_));
    let is_restored = matches!(request, Request::Create(new) if new.is_restored());
    for finding in &mut found.all {
        if finding.is_inherited && is_creation {
            finding.origin = FindingOrigin::Warning;
            finding.level = RuleLevel::Warn;
        } else if finding.is_unsafe
            && !is_restored
            && levels.of_safe_default(finding.id) == Some(RuleLevel::Reject)
        {
            finding.origin = FindingOrigin::Rule;
            finding.level = RuleLevel::Reject;
        }
    }
}
