//! Decides a webhook call, and prints its findings as the response and the audit record.

use std::time::Duration;

use super::about::About;
use super::answer::{Answer, Printed, Rejection, distinct, rejecting_rules};
use super::hint::hint;
use super::record::{Said, record};
use super::reinvocation::{Duty, advance, duty_without_marks};
use super::review::NoReview;
use super::settings::{Audited, Enforcement, ReviewSettings};
use super::stored::Stored;
use super::validate::validate;
use crate::audit::{Decision, FullRecord, Stage};
use crate::rules::{Finding, Findings, NOT_VALIDATED, TYPE, Warning, warning};
use crate::text::{ONLY_A_WARNING, WOULD_BE_REJECTED, escaped, shortened};

/// Maximum length of a text from the request in a log line, in characters.
const LOGGED_MAX: usize = 253;

/// All that the server does with a webhook call.
pub(crate) struct Reply {
    /// The body of the response: an AdmissionReview as JSON.
    pub(crate) body: Vec<u8>,
    pub(crate) facts: Facts,
    /// Whether the metrics count the violations. Of the calls for one request, only one does.
    pub(crate) counts_violations: bool,
    /// The audit record without time and duration, if the decision gets one.
    pub(crate) record: Option<Box<FullRecord>>,
    /// All warnings, including those that the response has no room for.
    pub(crate) warnings: Vec<Warning>,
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

/// Answers a webhook call. `stored` is `None` if there is no cluster.
pub(crate) fn reply(
    stage: Stage,
    body: &[u8],
    settings: &ReviewSettings,
    stored: Option<&dyn Stored>,
) -> Result<Reply, NoReview> {
    let (request, mut about) = About::read(stage, body)?;
    let result = validate(request, &mut about, settings, stored);
    Ok(print(result, about, settings))
}

/// Answers a review that wasn't validated within `limit`.
pub(crate) fn reply_too_late(
    stage: Stage,
    body: &[u8],
    limit: Duration,
    settings: &ReviewSettings,
) -> Result<Reply, NoReview> {
    let (_, about) = About::read(stage, body)?;
    Ok(print(Err(Rejection::timed_out(limit)), about, settings))
}

fn print(result: Result<Findings, Rejection>, about: About<'_>, settings: &ReviewSettings) -> Reply {
    let (found, rejection) = match result {
        Ok(found) => (found, None),
        // `/mutate` allows what it can't validate, because only `/validate` decides.
        Err(_) if about.stage == Stage::Mutate => (Findings::default(), None),
        Err(rejection) => (Findings::default(), Some(rejection)),
    };
    let is_invalid = rejection.is_some() || found.rejects();
    let decision = match about.stage {
        _ if !is_invalid && found.tolerated().next().is_none() => Decision::Allowed,
        Stage::Mutate => Decision::Found,
        Stage::Validate if is_invalid && settings.enforcement == Enforcement::Deny => Decision::Rejected,
        Stage::Validate => Decision::Warned,
    };
    let not_validated =
        rejection.as_ref().map(|it| warning("", "").explain(it.why.clone()).with_id(NOT_VALIDATED));
    let as_warnings = list_warnings(&found, not_validated.as_ref(), decision);
    let warnings: Vec<Warning> =
        as_warnings.iter().map(|(finding, prefix)| Warning::of(finding, prefix)).collect();
    let violations: Vec<Printed<'_>> = found.violations().map(Printed::of).collect();

    let (duty, mark) = if settings.audits_after_mutation && about.has_metadata {
        advance(about.stage, decision, about.body)
    } else {
        (duty_without_marks(about.stage), None)
    };
    let patch: Vec<_> = about.patch.iter().cloned().chain(mark).collect();

    let answer = match (decision, &rejection) {
        (Decision::Rejected, Some(rejection)) => Answer::rejected(&about.name, rejection),
        (Decision::Rejected, None) => Answer::invalid(&about.name, &found, &violations),
        _ => Answer::allowed(&patch),
    };
    let reported = if duty == Duty::Defer { Decision::Allowed } else { decision };
    let facts = Facts::of(&about, reported, answer.code(), &found, &warnings);
    let hint = hint(decision, &rejecting_rules(&found), settings.docs_url.as_deref());
    let body = answer.into_body(&about.uid, &warnings, hint);

    let is_audited = match settings.audited {
        _ if duty == Duty::Defer => false,
        Audited::Nothing => false,
        Audited::Rejections => decision != Decision::Allowed,
        Audited::All => true,
    };
    let said = Said {
        decision,
        is_provisional: decision == Decision::Found && duty == Duty::RecordProvisionally,
        is_invalid,
        rejection,
        violations,
        left_out: found.left_out,
        as_warnings,
        warnings: &warnings,
    };
    let record = is_audited.then(|| Box::new(record(about, said, &settings.levels)));
    Reply { body, facts, counts_violations: duty == Duty::RecordAndCount, record, warnings }
}

/// Lists what the user gets as warnings, each with its prefix. Those that replace a rejection come first, because the
/// last ones are omitted first.
fn list_warnings<'f>(
    found: &'f Findings,
    not_validated: Option<&'f Finding>,
    decision: Decision,
) -> Vec<(&'f Finding, &'static str)> {
    let mut list = Vec::new();
    if decision == Decision::Warned {
        list.extend(not_validated.map(|finding| (finding, "")));
        list.extend(found.rejecting().map(|finding| (finding, WOULD_BE_REJECTED)));
    }
    if decision != Decision::Found {
        list.extend(found.tolerated().map(|finding| (finding, ONLY_A_WARNING)));
    }
    list.extend(found.warnings().map(|finding| (finding, "")));
    if decision == Decision::Found {
        // A value of the wrong type never gets to `/validate`, and the API server's own message has no fix.
        list.extend(found.violations().filter(|finding| finding.id == TYPE).map(|finding| (finding, "")));
    }
    list
}

impl Facts {
    fn of(about: &About<'_>, decision: Decision, code: u16, found: &Findings, warnings: &[Warning]) -> Self {
        let logged = |text: &str| shortened(&escaped(text), LOGGED_MAX);
        Self {
            stage: about.stage,
            operation: about.target.operation,
            resource: about.target.resource,
            decision,
            code,
            rules: distinct(found.violations().map(|finding| finding.id)),
            warnings: distinct(warnings.iter().map(|warning| warning.id)),
            uid: logged(&about.uid),
            namespace: logged(&about.namespace),
            name: logged(&about.name),
            user: logged(&about.user.name),
        }
    }
}
