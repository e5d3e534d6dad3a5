//! The released validator, as an adapter with the default levels and limits.
#![deprecated = "use `etcd-warden serve`, or call `admission::review` in your own `Validator`"]

use std::sync::Arc;
use std::time::Duration;

use super::decide::Validator;
use crate::admission::{self, Audited, Enforcement, NoReview, Outcome, Policy, Stored};
use crate::audit::Stage;
use crate::rules::Settings;

/// Validates reviews with the catalogue of rules, through [`admission`].
#[derive(Clone, Debug)]
pub struct Rules {
    /// The administrator's settings for the rules.
    pub settings: Settings,
    /// Which decisions get an audit record.
    pub audited: Audited,
    /// Whether violations reject a request or only cause warnings.
    pub enforcement: Enforcement,
    /// Provides the stored Etcds, for Scales and for rules about several Etcds. `None` if there is
    /// no cluster.
    pub stored: Option<Arc<dyn Stored>>,
    /// Address of the documentation for people whose request is rejected, without a slash at the
    /// end.
    pub docs_url: Option<String>,
}

impl Rules {
    /// Creates a validator that rejects violations, and validates a Scale without its Etcd.
    pub fn new(settings: Settings, audited: Audited) -> Self {
        Self { settings, audited, enforcement: Enforcement::Deny, stored: None, docs_url: None }
    }

    fn policy(&self) -> Policy<'_> {
        Policy {
            settings: &self.settings,
            audited: self.audited,
            enforcement: self.enforcement,
            stored: self.stored.as_deref(),
            docs_url: self.docs_url.as_deref(),
        }
    }
}

impl Validator for Rules {
    fn review(&self, stage: Stage, body: &[u8]) -> Result<Outcome, NoReview> {
        admission::review(stage, body, &self.policy())
    }

    fn timed_out(&self, stage: Stage, body: &[u8], limit: Duration) -> Result<Outcome, NoReview> {
        admission::timed_out(stage, body, limit, &self.policy())
    }
}
