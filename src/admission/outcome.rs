//! Reviews for users of the library: adapters of [`reply`], with the default levels.

use std::time::Duration;

use super::reply::{Facts, Reply, reply, reply_too_late};
use super::review::NoReview;
use super::settings::{Audited, Enforcement, ReviewSettings};
use super::stored::Stored;
use crate::audit::{Decision, Record, Stage};
use crate::rules::{Settings, Warning};

/// The settings for reviews that users of the library choose.
#[derive(Clone, Copy, Debug)]
pub struct Policy<'a> {
    /// The administrator's settings for the rules.
    pub settings: &'a Settings,
    /// Which reviews get an audit record.
    pub audited: Audited,
    /// What happens to a request that violates a rule.
    pub enforcement: Enforcement,
    /// Provides the stored Etcds, for Scales and for rules about several Etcds. `None` if there is
    /// no cluster.
    pub stored: Option<&'a dyn Stored>,
    /// Address of the documentation for people whose request is rejected, without a slash at the
    /// end.
    pub docs_url: Option<&'a str>,
}

impl<'a> Policy<'a> {
    /// Creates a policy that rejects violations, and validates a Scale without its Etcd.
    pub fn new(settings: &'a Settings, audited: Audited) -> Self {
        Self { settings, audited, enforcement: Enforcement::Deny, stored: None, docs_url: None }
    }

    fn review_settings(&self) -> ReviewSettings {
        ReviewSettings {
            rules: self.settings.clone(),
            enforcement: self.enforcement,
            audited: self.audited,
            docs_url: self.docs_url.map(str::to_owned),
            ..ReviewSettings::default()
        }
    }
}

/// The result of a webhook call.
#[derive(Debug)]
pub struct Outcome {
    /// The body of the response: an AdmissionReview as JSON.
    pub body: Vec<u8>,
    /// Facts about the review, for metrics and the log line.
    pub facts: Facts,
    /// The audit record without time and duration. Present only if `audited` includes the decision.
    pub record: Option<Box<Record>>,
    /// All warnings, including the warnings that the response has no room for.
    pub warnings: Vec<Warning>,
}

impl Outcome {
    pub(crate) fn from_reply(Reply { body, facts, record, warnings, .. }: Reply) -> Self {
        Self { body, facts, record, warnings }
    }

    pub(crate) fn into_reply(self) -> Reply {
        let Self { body, facts, record, warnings } = self;
        Reply {
            body,
            counts_violations: facts.decision != Decision::Found,
            facts,
            record,
            warnings,
        }
    }
}

/// Answers a webhook call.
pub fn review(stage: Stage, body: &[u8], policy: &Policy<'_>) -> Result<Outcome, NoReview> {
    reply(stage, body, &policy.review_settings(), policy.stored).map(Outcome::from_reply)
}

/// Answers a review that wasn't validated in time: `/validate` rejects the request with code 504
/// and reason Timeout, `/mutate` allows the request without a patch.
pub fn timed_out(
    stage: Stage,
    body: &[u8],
    limit: Duration,
    policy: &Policy<'_>,
) -> Result<Outcome, NoReview> {
    reply_too_late(stage, body, limit, &policy.review_settings()).map(Outcome::from_reply)
}
