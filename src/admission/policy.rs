//! Reviews for users of the library, with the default levels.

use std::time::Duration;

use super::outcome::{Outcome, reply, reply_too_late};
use super::review::NoReview;
use super::settings::{Audited, Enforcement, ReviewSettings};
use super::stored::Stored;
use crate::audit::Stage;
use crate::rules::Settings;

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

/// Answers a webhook call.
pub fn review(stage: Stage, body: &[u8], policy: &Policy<'_>) -> Result<Outcome, NoReview> {
    reply(stage, body, &policy.review_settings(), policy.stored)
}

/// Answers a review that wasn't validated in time: `/validate` rejects the request with code 504
/// and reason Timeout, `/mutate` allows the request without a patch.
pub fn timed_out(
    stage: Stage,
    body: &[u8],
    limit: Duration,
    policy: &Policy<'_>,
) -> Result<Outcome, NoReview> {
    reply_too_late(stage, body, limit, &policy.review_settings())
}
