//! Logs one line per decision: at info level if the request was rejected or would have been,
//! otherwise at debug level. Never logs a whole object.

use std::time::Duration;

use crate::webhook::admission::Facts;
use crate::webhook::audit::Decision;

/// Logs a decision. The texts in `facts` are already escaped and shortened.
pub(super) fn decision(facts: &Facts, duration: Duration) {
    let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
    match facts.decision {
        Decision::Rejected => tracing::info!(
            uid = %facts.uid, operation = facts.operation, resource = facts.resource,
            namespace = %facts.namespace, name = %facts.name, user = %facts.user,
            code = facts.code, rules = %facts.rules.join(","), micros, "rejected"
        ),
        Decision::Warned => tracing::info!(
            uid = %facts.uid, operation = facts.operation, resource = facts.resource,
            namespace = %facts.namespace, name = %facts.name, user = %facts.user,
            rules = %facts.rules.join(","), warnings = %facts.warnings.join(","), micros,
            "allowed with warnings: would be rejected without --enforcement warn or --rule-levels"
        ),
        Decision::Allowed | Decision::Found => tracing::debug!(
            uid = %facts.uid, operation = facts.operation, resource = facts.resource,
            namespace = %facts.namespace, name = %facts.name, user = %facts.user,
            rules = %facts.rules.join(","), warnings = %facts.warnings.join(","), micros, "allowed"
        ),
    }
}
