//! The labels of the metrics. Every value is from a closed or a bounded set.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue};

use crate::etcd::is_rfc1123_label;
use crate::webhook::admission::Facts;
use crate::webhook::audit::{Decision, Stage};

pub(super) const CODES: [&str; 7] = ["200", "400", "408", "413", "415", "500", "503"];
pub(super) const OPERATIONS: [&str; 4] = ["CREATE", "UPDATE", "DELETE", "other"];
pub(super) const RESOURCES: [&str; 4] = ["etcds", "etcds/status", "etcds/scale", "other"];
pub(super) const STAGES: [Stage; 2] = [Stage::Validate, Stage::Mutate];

/// Maximum number of namespaces in a label.
const NAMESPACES_MAX: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct WebhookLabels {
    pub(super) webhook: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct ResponseLabels {
    pub(super) webhook: &'static str,
    pub(super) code: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct DecisionLabels {
    pub(super) webhook: &'static str,
    pub(super) operation: &'static str,
    pub(super) resource: &'static str,
    pub(super) decision: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct RuleLabels {
    pub(super) rule: &'static str,
}

/// The labels of an entry of `--rule-levels`. `scope` is a namespace, or a namespace and a name. It
/// isn't called `namespace`, since Prometheus sets that label to the namespace of the server's pod.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct RuleLevelLabels {
    pub(super) rule: &'static str,
    pub(super) scope: String,
    pub(super) level: &'static str,
}

/// The namespace of a rejected request. This label is meant to replace the label `namespace` that
/// Prometheus adds for the server's pod.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct NamespaceLabels {
    namespace: String,
}

/// The namespaces that have their own series: the first [`NAMESPACES_MAX`] that occur.
#[derive(Debug, Default)]
pub(super) struct LabelledNamespaces(Mutex<BTreeSet<String>>);

impl NamespaceLabels {
    /// Returns the labels of all namespaces without their own series.
    pub(super) fn others() -> Self {
        Self { namespace: "(others)".to_owned() }
    }
}

impl LabelledNamespaces {
    /// Returns the labels for a namespace. While there is room, a valid one gets its own series.
    pub(super) fn labels(&self, namespace: &str) -> NamespaceLabels {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known.len() < NAMESPACES_MAX && is_rfc1123_label(namespace) {
            known.insert(namespace.to_owned());
        }
        known
            .get(namespace)
            .map_or_else(NamespaceLabels::others, |it| NamespaceLabels { namespace: it.clone() })
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct WarningLabels {
    pub(super) id: &'static str,
}

/// Why a handshake failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelValue)]
#[allow(non_camel_case_types, reason = "the names are the metric's label values")]
pub(super) enum HandshakeError {
    /// The handshake took too long.
    timeout,
    /// The client did not speak TLS, had no TLS version in common with the server, or had no
    /// accepted certificate.
    tls,
    /// The connection broke.
    io,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct HandshakeLabels {
    pub(super) reason: HandshakeError,
}

pub(super) fn decision_labels(facts: &Facts) -> DecisionLabels {
    DecisionLabels {
        webhook: facts.stage.path(),
        operation: known_or_other(&OPERATIONS, facts.operation),
        resource: known_or_other(&RESOURCES, facts.resource),
        decision: facts.decision.word(),
    }
}

/// Keeps a label's values within a closed set.
fn known_or_other(known: &[&'static str], value: &str) -> &'static str {
    known.iter().copied().find(|known| *known == value).unwrap_or("other")
}

/// Lists every combination of labels that a decision can have, so that each series starts at zero.
pub(super) fn all_decisions() -> Vec<DecisionLabels> {
    let decisions = [
        (Stage::Validate, Decision::Allowed),
        (Stage::Validate, Decision::Rejected),
        (Stage::Validate, Decision::Warned),
        (Stage::Mutate, Decision::Allowed),
        (Stage::Mutate, Decision::Rejected),
        (Stage::Mutate, Decision::Found),
    ];

    let mut all = Vec::new();
    for (stage, decision) in decisions {
        for operation in OPERATIONS {
            for resource in RESOURCES {
                all.push(DecisionLabels {
                    webhook: stage.path(),
                    operation,
                    resource,
                    decision: decision.word(),
                });
            }
        }
    }

    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespaces_beyond_the_bound_share_a_series() {
        let namespaces = LabelledNamespaces::default();
        assert_eq!(namespaces.labels("a\"b"), NamespaceLabels::others());

        let labels: BTreeSet<String> =
            (0..1000).map(|number| namespaces.labels(&format!("n{number}")).namespace).collect();
        assert_eq!(labels.len(), NAMESPACES_MAX + 1);
        assert_eq!(namespaces.labels("n0").namespace, "n0");
    }
}
