//! Decides a webhook call, and creates its response.

use super::answer::{Answer, Rejection, distinct, rule_ids};
use super::bare::bare_keys;
use super::case::{Case, Change, Target};
use super::hint::hint;
use super::manifest::Manifests;
use super::mutate::{Mutation, mutate};
use super::policy::{Audited, Enforcement, FullPolicy, Options, Policy};
use super::review::{NoReview, Request};
use super::stored::{look_up, validate_scale};
use crate::audit::{Decision, Record, Stage, User};
use crate::etcd::Operator;
use crate::rules::{self, Findings, NOT_VALIDATED, Settings, Verdict, View, Violation, Warning};
use crate::text::{escaped, shortened};
use std::cell::OnceCell;
use std::sync::Arc;
use std::time::Duration;

/// Maximum length of a text from the request in a log line, in characters.
const LOGGED_MAX: usize = 253;

/// The result of a webhook call.
#[derive(Debug)]
pub struct Outcome {
    /// The body of the response: an AdmissionReview as JSON.
    pub body: Vec<u8>,
    /// Facts about the review, for metrics and the log line.
    pub facts: Facts,
    /// The audit record without time and duration. Present only if `audited` includes the decision.
    pub record: Option<Box<Record>>,
    /// All warnings, including those that the response has no room for.
    pub warnings: Vec<Warning>,
}

/// Facts about a review. Each string is from a closed set of values or is only for the log.
#[derive(Clone, Debug)]
pub struct Facts {
    /// The webhook that was called.
    pub stage: Stage,
    /// `CREATE`, `UPDATE`, `DELETE`, or `other`.
    pub operation: &'static str,
    /// `etcds`, `etcds/status`, `etcds/scale`, or `other`.
    pub resource: &'static str,
    /// The decision.
    pub decision: Decision,
    /// The status code of the rejection: 400, 422, 503 or 504. 200 if the request was allowed.
    pub code: u16,
    /// The ids of the violated rules, sorted and without duplicates.
    pub rules: Vec<&'static str>,
    /// The ids of the warnings, sorted and without duplicates.
    pub warnings: Vec<&'static str>,
    /// `request.uid`, escaped and shortened for the log.
    pub uid: String,
    /// The object's namespace, escaped and shortened for the log.
    pub namespace: String,
    /// The object's name, escaped and shortened for the log.
    pub name: String,
    /// The user who sent the request, escaped and shortened for the log.
    pub user: String,
}

/// Answers a webhook call.
pub fn review(stage: Stage, body: &[u8], policy: &Policy<'_>) -> Result<Outcome, NoReview> {
    FullPolicy::from(*policy).review(stage, body)
}

/// Returns what `/validate` finds in a review, without a response and a record.
pub(crate) fn check_review(
    body: &[u8],
    settings: &Settings,
    options: &Options,
) -> Result<Validated, NoReview> {
    let (request, about) = About::read(Stage::Validate, body)?;
    let (audited, enforcement) = (Audited::Nothing, Enforcement::Deny);
    Ok(validate(
        request,
        &about,
        &FullPolicy { settings, options, audited, enforcement, stored: None, docs_url: None },
    ))
}

/// Answers a review that wasn't validated in time: `/validate` rejects it with code 504 and reason Timeout, `/mutate`
/// allows it without a patch.
pub fn timed_out(
    stage: Stage,
    body: &[u8],
    limit: Duration,
    policy: &Policy<'_>,
) -> Result<Outcome, NoReview> {
    FullPolicy::from(*policy).timed_out(stage, body, limit)
}

impl FullPolicy<'_> {
    /// Does what [`review`] describes.
    pub(crate) fn review(&self, stage: Stage, body: &[u8]) -> Result<Outcome, NoReview> {
        let (request, about) = About::read(stage, body)?;
        Ok(validate(request, &about, self).outcome(about, self))
    }

    /// Does what [`timed_out`] describes.
    pub(crate) fn timed_out(&self, stage: Stage, body: &[u8], limit: Duration) -> Result<Outcome, NoReview> {
        let (_, about) = About::read(stage, body)?;
        let message = format!(
            "the review was not validated within {} ms: the server is overloaded, try again",
            limit.as_millis()
        );
        Ok(Validated::rejected_at(stage, Rejection::new(504, "Timeout", message)).outcome(about, self))
    }
}

/// The object of a review, and the user who sent the request.
pub(super) struct About<'a> {
    pub(super) body: &'a str,
    /// The whole objects, which most reviews don't need.
    pub(super) manifests: OnceCell<Manifests<'a>>,
    pub(super) stage: Stage,
    target: Target,
    pub(super) operation: String,
    pub(super) subresource: Option<String>,
    pub(super) uid: String,
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) user: User,
    pub(super) dry_run: bool,
    pub(super) object_uid: Option<String>,
    pub(super) generation: Option<i64>,
}

impl<'a> About<'a> {
    fn read(stage: Stage, body: &'a [u8]) -> Result<(Request<'a>, Self), NoReview> {
        let (request, body) = Request::read(body)?;
        let object = if request.object.is_set() { request.object.get() } else { request.old_object.get() };
        let metadata = object.and_then(|object| object.metadata.get());
        let user = request.user_info.get();
        let first = |texts: [Option<&str>; 3]| {
            texts.into_iter().flatten().find(|text| !text.is_empty()).unwrap_or_default().to_owned()
        };
        let about = Self {
            body,
            manifests: OnceCell::new(),
            stage,
            target: Target::of(&request),
            operation: request.operation.text().unwrap_or_default().to_owned(),
            subresource: request.subresource.text().filter(|text| !text.is_empty()).map(str::to_owned),
            uid: request.uid.text().unwrap_or_default().to_owned(),
            namespace: first([request.namespace.text(), metadata.and_then(|m| m.namespace.text()), None]),
            name: first([
                request.name.text(),
                metadata.and_then(|m| m.name.text()),
                metadata.and_then(|m| m.generate_name.text()),
            ]),
            user: User {
                name: user.and_then(|user| user.username.text()).unwrap_or_default().to_owned(),
                groups: user
                    .and_then(|user| user.groups.get())
                    .into_iter()
                    .flatten()
                    .filter_map(|group| group.text().map(str::to_owned))
                    .collect(),
            },
            dry_run: request.dry_run.get() == Some(&true),
            object_uid: metadata.and_then(|m| m.uid.text()).map(str::to_owned),
            generation: metadata.and_then(|m| m.generation.number()),
        };
        Ok((request, about))
    }
}

/// The result of validation and mutation.
#[derive(Default)]
pub(crate) struct Validated {
    /// The violations that reject.
    pub(crate) violations: Vec<Violation>,
    pub(crate) more_violations: usize,
    /// The violations of the rules with the level `warn`.
    pub(crate) tolerated: Vec<Violation>,
    pub(crate) warnings: Vec<Warning>,
    pub(super) mutation: Mutation,
    pub(super) rejection: Option<Rejection>,
    /// The stored Etcd that a Scale belongs to, as JSON.
    pub(super) scaled: Option<Arc<str>>,
}

impl Validated {
    /// Says why the request is rejected without a rule.
    pub(crate) fn not_validated(&self) -> Option<&str> {
        self.rejection.as_ref().map(|rejection| rejection.message.as_str())
    }

    /// Whether the request is rejected, unless the whole server only warns.
    pub(super) fn is_invalid(&self) -> bool {
        self.rejection.is_some() || !self.violations.is_empty()
    }

    /// Rejects a request at `/validate` only. `/mutate` allows what it can't validate, because only `/validate`
    /// decides.
    fn rejected_at(stage: Stage, rejection: Rejection) -> Self {
        Self { rejection: (stage == Stage::Validate).then_some(rejection), ..Self::default() }
    }
}

fn validate(request: Request<'_>, about: &About<'_>, policy: &FullPolicy<'_>) -> Validated {
    let stage = about.stage;
    let mut case = match Case::of(request, about.target) {
        Ok(case) => case,
        Err(message) => return Validated::rejected_at(stage, Rejection::new(400, "BadRequest", message)),
    };
    let mutation = if stage == Stage::Mutate { mutation(&mut case) } else { Mutation::default() };
    let scaled = match &case {
        Case::UpdateScale(change) => look_up(change, &about.namespace, policy.stored),
        _ => Ok(None),
    };
    let scaled = match scaled {
        Ok(scaled) => scaled,
        Err(why) => return Validated::rejected_at(stage, Rejection::not_yet(&why)),
    };
    match verdict(&case, scaled.as_deref(), policy, about) {
        Ok(Findings { mut verdict, tolerated }) => {
            if policy.enforcement == Enforcement::Deny {
                verdict.enforce();
            }
            let Verdict { violations, more_violations, warnings, .. } = verdict;
            // Only `/validate`, which decides, returns these warnings, so that each is given once. A value of the wrong type never gets
            // there, and the API server's own message has no fix.
            let mistyped = violations
                .iter()
                .chain(&tolerated)
                .filter(|violation| violation.rule == "type")
                .map(Violation::as_advice);
            let warnings = if stage == Stage::Validate { warnings } else { mistyped.collect() };
            Validated { violations, more_violations, tolerated, warnings, mutation, rejection: None, scaled }
        }
        Err(why) => Validated::rejected_at(stage, Rejection::not_yet(&why)),
    }
}

fn mutation(case: &mut Case<'_>) -> Mutation {
    match case {
        Case::Create(new) => mutate(new, None),
        Case::Update(Change { old, new }) => mutate(new, Some(old)),
        Case::UpdateStatus(_) | Case::UpdateScale(_) | Case::Delete(_) => Mutation::default(),
    }
}

/// Validates the request. Returns an error if it can't be validated yet.
fn verdict(
    case: &Case<'_>,
    scaled: Option<&str>,
    policy: &FullPolicy<'_>,
    about: &About<'_>,
) -> Result<Findings, String> {
    let (FullPolicy { settings, options, .. }, user) = (*policy, about.user.name.as_str());
    let levels = options.levels.in_namespace(&about.namespace);
    let view = |etcd| View::new(etcd, &about.namespace);
    let validate = |request: &rules::Request<'_>| rules::find(request, settings, user, levels, Vec::new());
    let write = |new, old: Option<&View<'_>>| {
        let mut new = view(new);
        let more =
            find_other_backups(&mut new, old, policy).into_iter().chain(bare_keys(about.body)).collect();
        with_ratcheted(validate_write(&new, old, user, (settings, options), more), about)
    };
    Ok(match case {
        Case::Create(new) => write(new, None),
        Case::Update(Change { old, new }) => write(new, Some(&view(old))),
        Case::UpdateStatus(Change { old, new }) => {
            validate(&rules::Request::UpdateStatus { old: &view(old), new: &view(new) })
        }
        Case::UpdateScale(change) => {
            with_ratcheted(validate_scale(change, &about.namespace, scaled, validate)?, about)
        }
        Case::Delete(old) => validate(&rules::Request::Delete(&view(old))),
    })
}

/// Validates an Etcd that `user` creates, or that replaces `old`. `more_warnings` are those that need more than the two.
pub(crate) fn validate_write(
    new: &View<'_>,
    old: Option<&View<'_>>,
    user: &str,
    (settings, options): (&Settings, &Options),
    more_warnings: Vec<Warning>,
) -> Findings {
    let request = old.map_or(rules::Request::Create(new), |old| rules::Request::Update { old, new });
    let mut warnings = rules::not_allowed(new, old, settings, &options.allowances);
    warnings.extend(more_warnings);
    rules::find(&request, settings, user, options.levels.in_namespace(new.namespace), warnings)
}

/// Adds warnings about the violations that ratcheting tolerates, if the request changes `spec`.
fn with_ratcheted(mut found: Findings, about: &About<'_>) -> Findings {
    let ratcheted = std::mem::take(&mut found.verdict.ratcheted);
    if !ratcheted.is_empty() && !about.manifests.get_or_init(|| Manifests::of(about.body)).same_spec() {
        found.verdict.warnings.extend(ratcheted);
    }
    found
}

impl Validated {
    fn outcome(mut self, about: About<'_>, policy: &FullPolicy<'_>) -> Outcome {
        let decision = self.decision(about.stage, policy.enforcement);
        let warnings = self.take_warnings(decision);
        let answer = match (decision, &self.rejection) {
            (Decision::Rejected, Some(rejection)) => Answer::rejected(&about.name, rejection),
            (Decision::Rejected, None) => {
                Answer::invalid(&about.name, &self.violations, self.more_violations)
            }
            _ => Answer::allowed(&self.mutation.patch),
        };
        let broken = distinct(self.violations.iter().chain(&self.tolerated).map(|violation| violation.rule));
        let facts = about.facts(decision, answer.code(), broken, &warnings);
        let hint = hint(decision, &rule_ids(&self.violations), policy.docs_url);
        let body = answer.into_body(&about.uid, &warnings, hint);
        let wanted = match policy.audited {
            Audited::Nothing => false,
            Audited::Rejections => decision != Decision::Allowed,
            Audited::All => true,
        };
        let record = wanted.then(|| Box::new(self.record(about, decision, &warnings)));
        Outcome { body, facts, record, warnings }
    }

    fn decision(&self, stage: Stage, enforcement: Enforcement) -> Decision {
        match (stage, enforcement) {
            _ if !self.is_invalid() && self.tolerated.is_empty() => Decision::Allowed,
            (Stage::Mutate, _) => Decision::Found,
            (Stage::Validate, Enforcement::Deny) if self.is_invalid() => Decision::Rejected,
            (Stage::Validate, _) => Decision::Warned,
        }
    }

    /// Returns all warnings. Those that replace a rejection come first, because the last ones are omitted first.
    fn take_warnings(&mut self, decision: Decision) -> Vec<Warning> {
        let mut warnings = Vec::new();
        if decision == Decision::Warned {
            let not_validated =
                self.rejection.iter().map(|rejection| Warning::new(NOT_VALIDATED, &rejection.message));
            warnings.extend(not_validated);
            warnings.extend(self.violations.iter().map(Violation::as_warning));
        }
        if decision != Decision::Found {
            warnings.extend(self.tolerated.iter().map(Violation::as_tolerated));
        }
        warnings.append(&mut self.mutation.warnings);
        warnings.append(&mut self.warnings);
        warnings
    }
}

impl About<'_> {
    fn facts(&self, decision: Decision, code: u16, rules: Vec<&'static str>, warnings: &[Warning]) -> Facts {
        let logged = |text: &str| shortened(&escaped(text), LOGGED_MAX);
        Facts {
            stage: self.stage,
            operation: self.target.operation,
            resource: self.target.resource,
            decision,
            code,
            rules,
            warnings: distinct(warnings.iter().map(|warning| warning.id)),
            uid: logged(&self.uid),
            namespace: logged(&self.namespace),
            name: logged(&self.name),
            user: logged(&self.user.name),
        }
    }
}

/// Looks for another Etcd whose backups are where the new ones of this Etcd would be, and notes it in the view. Returns a
/// warning if etcd-druid would confuse them with those of one nearby.
fn find_other_backups(
    new: &mut View<'_>,
    old: Option<&View<'_>>,
    policy: &FullPolicy<'_>,
) -> Option<Warning> {
    let (stored, place, own) = (policy.stored?, new.new_backup_place(old)?, (new.namespace, new.name()));
    new.backup_place_of = stored.with_backups_at(&place, own);
    if policy.settings.operator() == Operator::Warden {
        return None;
    }
    stored.with_backups_near(&place, own).map(|near| rules::overlapping_prefix(&near))
}
