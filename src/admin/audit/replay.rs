//! Validates the reviews in the audit log again, with the current rules.

use std::cell::LazyCell;
use std::collections::HashSet;

use serde_json::{Value, json};

use crate::admin::audit::query::{Entry, Recorded};
use crate::base::util::credentials::{REMOVED, REMOVED_OLD};
use crate::base::util::tree::Tree;
use crate::etcd::Operator;
use crate::etcd::annotations::LAST_APPLIED;
use crate::etcd::raw::at;
use crate::rules::{
    BACKUP_STORE_SHARED, BARE_KEY, DRUID_PREFIX, ORPHAN_DELETE, RULES, RuleLevel, SHARED_CLUSTER,
    WILDCARD,
};
use crate::webhook::admission::{CheckError, EtcdRequest, Policy, check_review, rejecting_rules};
use crate::webhook::audit::{
    Decision, RecordedLevels, Redacted, Stage, is_removed_within, restored,
};

/// Where a review has its objects.
const OBJECTS: [&str; 2] = ["request.object", "request.oldObject"];

/// A verdict on a recorded review.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Replayed {
    /// The review violates no rule.
    Accepted,
    /// The review violates these rules, sorted and without duplicates.
    Rejected(Vec<String>),
    /// The record lacks something that the rules need.
    NotValidated(ReplayBlocker),
}

/// Why a record can't be validated again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum ReplayBlocker {
    /// The record has no manifest.
    Manifest,
    /// The record of an update lacks the stored object, because an earlier release didn't record
    /// stored objects.
    Stored,
    /// The record is about a Scale, and lacks the Scale's Etcd.
    ScaledEtcd,
    /// The review was rejected because of another Etcd, which the record doesn't contain.
    OtherEtcd,
    /// The review was rejected without a rule: the review timed out, came before the Etcd was
    /// known, or was sent because of a wrong webhook configuration.
    Rule,
}

impl ReplayBlocker {
    /// Returns the text after the number in a summary of `count` records: `N <words>`.
    pub(crate) const fn words(self, count: u64) -> &'static str {
        match self {
            Self::Manifest => "without a manifest",
            Self::Stored if count == 1 => {
                "update without what was stored (recorded by an earlier release)"
            }
            Self::Stored => "updates without what was stored (recorded by an earlier release)",
            Self::ScaledEtcd if count == 1 => "Scale (the Etcd behind it is not in its record)",
            Self::ScaledEtcd => "Scales (the Etcd behind one is not in its record)",
            Self::OtherEtcd => "rejected because of another Etcd (which is not in the record)",
            Self::Rule => {
                "rejected for no rule (a time-out, an incomplete review, or a wrong webhook \
                 configuration)"
            }
        }
    }

    /// Returns a short id for programs.
    pub(crate) const fn id(self) -> &'static str {
        match self {
            Self::Manifest => "manifest",
            Self::Stored => "stored",
            Self::ScaledEtcd => "scaledEtcd",
            Self::OtherEtcd => "otherEtcd",
            Self::Rule => "rule",
        }
    }
}

/// Returns the recorded decision without the rules that had the level `warn`. Under
/// `--enforcement warn`, a review that would have been rejected counts as rejected.
pub(crate) fn recorded_decision(entry: &Entry, levels: &RecordedLevels) -> Replayed {
    let rejects =
        |rule: &&str| levels.get(*rule).is_none_or(|level| level != RuleLevel::Warn.word());
    let rules: Vec<String> = entry.rules().into_iter().filter(rejects).map(str::to_owned).collect();
    match entry.decision {
        Decision::Allowed => Replayed::Accepted,
        _ if entry.violations.is_empty() => Replayed::NotValidated(ReplayBlocker::Rule),
        // Only a request that would have been rejected has a code.
        Decision::Warned if entry.code.is_none() && entry.enforcement.is_none() => {
            Replayed::Accepted
        }
        _ if rules.is_empty() => Replayed::Accepted,
        _ => Replayed::Rejected(rules),
    }
}

/// The decision on a record may depend on a value that was removed from the record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RemovedValueError;

/// Returns the decision of the current rules under a policy.
pub(crate) fn decide_again(
    recorded: &Recorded,
    policy: &Policy,
) -> Result<Replayed, RemovedValueError> {
    let entry = &recorded.entry;
    let mut sent = match recreate_review(recorded) {
        Ok(review) => review,
        Err(missing) => return Ok(Replayed::NotValidated(missing)),
    };
    // Only a call that decides is known to have prepared the object as the API server does.
    let stage = if entry.decision == Decision::Found { Stage::Validate } else { entry.stage };
    fill_in_labels(&mut sent, entry);
    let found = match check_review(stage, sent.to_string().as_bytes(), policy, None) {
        Ok(found) => found,
        Err(CheckError::Rejected(_)) => return Ok(Replayed::NotValidated(ReplayBlocker::Rule)),
        Err(CheckError::NoReview(_)) => return Ok(Replayed::NotValidated(ReplayBlocker::Manifest)),
    };

    let levels = policy.levels.of_etcd(&entry.object.namespace, &entry.object.name);
    let then: ViolatedFields<'_> =
        entry.violations.iter().map(|found| (&*found.rule, &*found.field)).collect();
    let now: ViolatedFields<'_> =
        found.violations().map(|found| (found.id, &*found.field)).collect();
    // Few records need their objects as they were recorded.
    let body = LazyCell::new(|| recreate_review(recorded).unwrap_or_default());
    let objects = LazyCell::new(|| OBJECTS.map(|object| Tree::from_value(at(&body, object))));
    // Any rule may read such a value, also for a violation at another field.
    let lacks_invalid_value = LazyCell::new(|| {
        let redact = |object| Redacted::new(Tree::from_value(at(&body, object)), None);
        OBJECTS.into_iter().any(|object| redact(object).lacks_invalid_value())
    });

    let may_reject =
        |rule: &str| levels.changed(rule).is_none_or(|level| level == RuleLevel::Reject);

    // Under etcd-druid, only the other stored Etcds show that one of them has joined this one.
    let needs_others =
        |&(rule, _): &(&str, &str)| SHARED_CLUSTER.contains(&rule) && may_reject(rule);
    if policy.rules.operator() == Operator::Druid && then.difference(&now).any(needs_others) {
        return Ok(Replayed::NotValidated(ReplayBlocker::OtherEtcd));
    }

    // No value matters for a mistake in a key that the record has whole.
    let at_keys = found.violations().filter(|it| it.is_at_key && !it.field.contains(REMOVED));
    let at_keys: ViolatedFields<'_> = at_keys.map(|found| (found.id, &*found.field)).collect();
    let changed = then.symmetric_difference(&now).filter(|violated| !at_keys.contains(*violated));
    for violated @ &(rule, field) in changed {
        let is_undecided = if rule == BARE_KEY {
            // kubectl keeps a key without a value only in the last-applied annotation.
            let level = levels.of_safe_default(rule).unwrap_or_else(|| levels.of_warning(rule));
            level == RuleLevel::Reject && then.contains(violated)
        } else {
            let is_removed = objects.iter().any(|object| is_removed_within(object, field));
            let is_left_out = then.contains(violated) && covers_last_applied(field);
            may_reject(rule) && (is_removed || is_left_out || *lacks_invalid_value)
        };
        if is_undecided {
            return Err(RemovedValueError);
        }
    }

    // A rule that was off has never read the removed values.
    let rules = rejecting_rules(&found);
    let recorded_levels = recorded.levels();
    let is_switched_on = |(rule, level): (&String, &String)| {
        if rule == WILDCARD {
            let ids = RULES.iter().map(|rule| rule.id);
            let mut were_off = ids.filter(|id| !recorded_levels.contains_key(*id));
            return were_off
                .any(|id| levels.of_rule(id) == RuleLevel::Reject && !rules.contains(&id));
        }
        level == RuleLevel::Off.word() && may_reject(rule) && !rules.contains(&rule.as_str())
    };
    if recorded_levels.iter().any(is_switched_on)
        && objects.iter().any(|object| is_removed_within(object, ""))
    {
        return Err(RemovedValueError);
    }

    if rules.is_empty() {
        return Ok(Replayed::Accepted);
    }
    Ok(Replayed::Rejected(rules.into_iter().map(str::to_owned).collect()))
}

/// Whether a field is or contains the last-applied annotation, which no record has.
fn covers_last_applied(field: &str) -> bool {
    field == "metadata.annotations" || field.contains(LAST_APPLIED)
}

/// Gives valid values to the labels, selectors and tolerations that have lost theirs. A mark is an
/// invalid value, and so stays only in a label that had a violation.
fn fill_in_labels(value: &mut Value, entry: &Entry) {
    let fill_in = |value: &mut Value| {
        // `Lt` and `Gt` need numbers.
        if *value == REMOVED {
            *value = "0".into();
        } else if *value == REMOVED_OLD {
            *value = "1".into();
        }
    };

    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| fill_in_labels(item, entry)),
        Value::Object(fields) => {
            let has_key = fields.contains_key("key") || fields.contains_key("operator");
            for (name, field) in fields {
                match (name.as_str(), field) {
                    ("labels" | "matchLabels" | "nodeSelector", Value::Object(labels)) => {
                        for (key, label) in labels {
                            let end = format!(".{name}[{key}]");
                            if !entry.violations.iter().any(|it| it.field.ends_with(&end)) {
                                fill_in(label);
                            }
                        }
                    }
                    ("values", Value::Array(values)) => values.iter_mut().for_each(fill_in),
                    ("value", field) if has_key => fill_in(field),
                    (_, field) => fill_in_labels(field, entry),
                }
            }
        }
        _ => {}
    }
}

/// The rule and the field of each violation.
type ViolatedFields<'v> = HashSet<(&'v str, &'v str)>;

/// Recreates the AdmissionReview of a record.
fn recreate_review(recorded: &Recorded) -> Result<Value, ReplayBlocker> {
    let entry = &recorded.entry;
    let subresource = entry.subresource.as_deref();
    if subresource == Some("scale") {
        return Err(ReplayBlocker::ScaledEtcd);
    }
    if recorded_decision(entry, &RecordedLevels::new())
        == Replayed::NotValidated(ReplayBlocker::Rule)
    {
        return Err(ReplayBlocker::Rule);
    }
    if entry.rules().iter().any(|rule| [BACKUP_STORE_SHARED, DRUID_PREFIX].contains(rule)) {
        return Err(ReplayBlocker::OtherEtcd);
    }

    let evidence = recorded.evidence();
    let manifest = evidence.manifest.ok_or(ReplayBlocker::Manifest)?;
    let (object, old_object) = match entry.operation.as_str() {
        "CREATE" => (manifest, Value::Null),
        "DELETE" => (Value::Null, manifest),
        _ => {
            let before = evidence.before.ok_or(ReplayBlocker::Stored)?;
            let old = restored(manifest.clone(), &before).ok_or(ReplayBlocker::Stored)?;
            (manifest, old)
        }
    };

    let request = EtcdRequest {
        // The recorded uid may be longer than the limit for reviews.
        uid: "replayed",
        operation: &entry.operation,
        subresource,
        namespace: &entry.object.namespace,
        name: &entry.object.name,
        user: &entry.user.name,
        object,
        old_object,
    };
    let mut review = request.into_review();

    // A record has no options, but only this policy breaks that rule.
    if entry.rules().contains(&ORPHAN_DELETE) {
        let options = json!({"request": {"options": {"propagationPolicy": "Orphan"}}});
        json_patch::merge(&mut review, &options);
    }
    Ok(review)
}
