//! The labels of the metrics. Every value is from a closed set.

use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue};

use crate::admission::Facts;
use crate::audit::{Decision, Stage};

pub(super) const CODES: [&str; 7] = ["200", "400", "408", "413", "415", "500", "503"];
pub(super) const OPERATIONS: [&str; 4] = ["CREATE", "UPDATE", "DELETE", "other"];
pub(super) const RESOURCES: [&str; 4] = ["etcds", "etcds/status", "etcds/scale", "other"];
pub(super) const STAGES: [Stage; 2] = [Stage::Validate, Stage::Mutate];

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct Webhook {
    pub(super) webhook: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct Answered {
    pub(super) webhook: &'static str,
    pub(super) code: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct Decided {
    pub(super) webhook: &'static str,
    pub(super) operation: &'static str,
    pub(super) resource: &'static str,
    pub(super) decision: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct Rule {
    pub(super) rule: &'static str,
}

/// Prometheus gives the label `namespace` to the server's own.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct RuleLevel {
    pub(super) rule: &'static str,
    pub(super) scope: String,
    pub(super) level: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct Warning {
    pub(super) id: &'static str,
}

/// Why a handshake failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelValue)]
#[allow(non_camel_case_types, reason = "the names are the metric's label values")]
pub(super) enum Handshake {
    /// It took too long.
    timeout,
    /// The client did not speak TLS, had no TLS version in common with the server, or had no accepted certificate.
    tls,
    /// The connection broke.
    io,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct HandshakeFailed {
    pub(super) reason: Handshake,
}

pub(super) fn path(stage: Stage) -> &'static str {
    match stage {
        Stage::Validate => "/validate",
        Stage::Mutate => "/mutate",
    }
}

pub(super) fn decided(facts: &Facts) -> Decided {
    let closed =
        |set: &[&'static str], value| set.iter().copied().find(|known| *known == value).unwrap_or("other");
    Decided {
        webhook: path(facts.stage),
        operation: closed(&OPERATIONS, facts.operation),
        resource: closed(&RESOURCES, facts.resource),
        decision: facts.decision.word(),
    }
}

pub(super) fn all_decisions() -> Vec<Decided> {
    let decisions = [
        (Stage::Validate, Decision::Allowed),
        (Stage::Validate, Decision::Rejected),
        (Stage::Validate, Decision::Warned),
        (Stage::Mutate, Decision::Allowed),
        (Stage::Mutate, Decision::Found),
    ];

    let mut all = Vec::new();
    for (stage, decision) in decisions {
        for operation in OPERATIONS {
            for resource in RESOURCES {
                all.push(Decided { webhook: path(stage), operation, resource, decision: decision.word() });
            }
        }
    }

    all
}
