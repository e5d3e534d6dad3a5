//! Decides a webhook call, and turns its findings into the response and the audit record.

use std::time::Duration;

use super::answer::{Answer, PrintedViolation, Rejection, distinct, rejecting_rules};
use super::audit_step::{AuditAction, AuditStep};
use super::call::Call;
use super::context::ReviewContext;
use super::hint::hint;
use super::policy::{Audited, Enforcement, Policy};
use super::record::{DecidedReview, PrefixedFinding, record};
use super::review::{Body, NoReview};
use super::stored::Stored;
use super::validate::validate;
use crate::base::text::{ONLY_A_WARNING, WOULD_BE_REJECTED, escaped, shortened};
use crate::etcd::json::audit::content::ANY;
use crate::rules::{Finding, Findings, NOT_VALIDATED, WARNING_MAX, Warning, warning};
use crate::webhook::audit::{Decision, Record, Stage};

/// Maximum length of a text from the request in a log line, in characters.
const LOGGED_MAX: usize = 253;

/// The result of a webhook call.
#[derive(Debug)]
pub struct Outcome {
    /// The body of the response: an AdmissionReview as JSON.
    pub body: Vec<u8>,
    /// Facts about the review, for metrics and the log line.
    pub facts: Facts,
    /// Whether the metrics count the violations. Of the calls for one request, only one does.
    pub counts_violations: bool,
    /// The audit record without time and duration, if the decision is [audited](Audited).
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
    /// Whether the request is a dry run.
    pub dry_run: bool,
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

/// Answers a webhook call. `body` is an AdmissionReview as JSON.
///
/// The function knows no other Etcds: it validates a Scale without its Etcd, and finds no shared
/// backup store.
pub fn review(stage: Stage, body: &[u8], policy: &Policy) -> Result<Outcome, NoReview> {
    review_with_stored(stage, body, policy, None)
}

/// Answers a webhook call, and looks up other Etcds in `stored`, which is `None` if there is no
/// cluster.
pub fn review_with_stored(
    stage: Stage,
    body: &[u8],
    policy: &Policy,
    stored: Option<&dyn Stored>,
) -> Result<Outcome, NoReview> {
    let body = Body::read(body)?;
    let (request, mut context) = ReviewContext::read(stage, &body, policy)?;
    let result = validate(request, &mut context, policy, stored);
    Ok(build_outcome(result, context, policy))
}

/// Answers a review that wasn't validated within `limit`: `/validate` rejects the request with code
/// 504 and reason Timeout, `/mutate` allows the request without a patch.
pub fn timed_out(
    stage: Stage,
    body: &[u8],
    limit: Duration,
    policy: &Policy,
) -> Result<Outcome, NoReview> {
    let body = Body::read(body)?;
    let (_, context) = ReviewContext::read(stage, &body, policy)?;
    Ok(build_outcome(Err(Rejection::timed_out(limit)), context, policy))
}

fn build_outcome(
    result: Result<Findings, Rejection>,
    mut context: ReviewContext<'_>,
    policy: &Policy,
) -> Outcome {
    let mut findings = Findings::default();
    // A rejection that no rule has caused, such as a timeout.
    let mut rejection = None;
    match result {
        Ok(of_rules) => findings = of_rules,
        // `/mutate` allows what it can't validate, and leaves that request to `/validate`.
        Err(_) if context.stage == Stage::Mutate => {}
        Err(error) => rejection = Some(error),
    }

    let is_invalid = rejection.is_some() || findings.rejects();
    let decision = decide(context.call, is_invalid, &findings, policy.enforcement);
    let audit = AuditStep::choose(&context, decision, &findings, policy);
    if decision != Decision::Allowed {
        // Removes credentials from the name. An invalid name can be any text, and the response and
        // the log line repeat it.
        context.name = ANY.show(&context.name).into_owned();
    }
    if let Call::First { .. } = context.call {
        // The first call reports nothing, since a later webhook may repair the mistakes.
        findings.all.clear();
    }

    let not_validated = rejection.as_ref().map(not_validated_warning);
    let patch_warnings = std::mem::take(&mut context.patch_warnings);
    let mut to_warn_of = list_warnings(&findings, not_validated.as_ref(), decision, policy);
    to_warn_of.extend(patch_warnings.iter().map(unprefixed));
    let (warned_findings, warnings) = print_warnings(to_warn_of);
    let violations: Vec<PrintedViolation<'_>> =
        findings.violations().map(PrintedViolation::from_finding).collect();

    let mut patch = context.whole_patch();
    patch.extend(audit.patch);
    let answer = match (decision, &rejection) {
        (Decision::Rejected, Some(rejection)) => Answer::rejected(&context.name, rejection),
        (Decision::Rejected, None) => Answer::invalid(&context.name, &findings, &violations),
        _ => Answer::allowed(&patch),
    };

    let mut facts = Facts::new(&context, decision, answer.code(), &findings, &warnings);
    if context.stage == Stage::Mutate && decision != Decision::Rejected {
        // The request goes on to `/validate`, which logs and counts the final decision and the
        // rules' warnings. This call counts only the warnings about its own patch.
        facts.decision = if facts.rules.is_empty() { Decision::Allowed } else { Decision::Found };
        facts.warnings = distinct(patch_warnings.iter().map(|warning| warning.id));
    }
    let hint = hint(decision, &rejecting_rules(&findings), policy.docs_url.as_deref());
    let body = answer.into_body(&context.uid, &warnings, hint);

    let recorded_decision =
        if audit.action == AuditAction::RecordAsFound { Decision::Found } else { decision };
    let decided = DecidedReview {
        decision: recorded_decision,
        // Unlike with `RecordAsFound`, another mutating webhook may still follow this call.
        is_provisional: decision == Decision::Found,
        is_invalid,
        rejection,
        violations,
        left_out: findings.left_out,
        overrides: &findings.overrides,
        warned_findings,
        warnings: &warnings,
    };
    let record = if audit.action != AuditAction::Skip && is_audited(&decided, policy.audited) {
        Some(Box::new(record(context, decided)))
    } else {
        None
    };
    Outcome {
        body,
        facts,
        counts_violations: audit.action == AuditAction::Record,
        record,
        warnings,
    }
}

fn decide(call: Call, is_invalid: bool, findings: &Findings, enforcement: Enforcement) -> Decision {
    let violates_warn_only_rule = || findings.tolerated().next().is_some();
    if !is_invalid && !violates_warn_only_rule() {
        Decision::Allowed
    } else if !call.decides() {
        // Another mutating webhook may still repair the object.
        Decision::Found
    } else if is_invalid && enforcement == Enforcement::Deny {
        Decision::Rejected
    } else {
        Decision::Warned
    }
}

fn is_audited(decided: &DecidedReview<'_>, audited: Audited) -> bool {
    match audited {
        Audited::Nothing => false,
        Audited::Rejections => {
            decided.decision != Decision::Allowed || !decided.overrides.is_empty()
        }
        Audited::All => true,
    }
}

/// Returns the warning that replaces a rejection under `--enforcement warn`.
fn not_validated_warning(rejection: &Rejection) -> Finding {
    warning("", "").explain(rejection.why.clone()).with_id(NOT_VALIDATED)
}

/// Lists what the user gets as warnings, each with its prefix. Warnings that replace a rejection
/// come first, because a response without room for all warnings omits the last ones.
///
/// The prefixes don't depend on the webhook. So if `/mutate` and `/validate` both warn of a
/// violation, the texts are equal, and the API server shows only one.
fn list_warnings<'f>(
    findings: &'f Findings,
    not_validated: Option<&'f Finding>,
    decision: Decision,
    policy: &Policy,
) -> Vec<PrefixedFinding<'f>> {
    let mut list = Vec::new();
    if decision != Decision::Rejected {
        let prefix = match policy.enforcement {
            Enforcement::Warn => WOULD_BE_REJECTED,
            Enforcement::Deny => "",
        };
        list.extend(not_validated.map(unprefixed));
        list.extend(findings.rejecting().map(|finding| PrefixedFinding { finding, prefix }));
    }

    list.extend(
        findings.tolerated().map(|finding| PrefixedFinding { finding, prefix: ONLY_A_WARNING }),
    );
    list.extend(findings.warnings().map(unprefixed));
    list
}

/// Formats findings as warnings. Returns two lists of equal length: the finding of each warning,
/// and the warnings. A long text is split into several warnings, each of which repeats the finding.
fn print_warnings(findings: Vec<PrefixedFinding<'_>>) -> (Vec<PrefixedFinding<'_>>, Vec<Warning>) {
    let mut warned_findings = Vec::new();
    let mut warnings = Vec::new();
    for PrefixedFinding { finding, prefix } in findings {
        let whole = Warning::from_finding(finding, prefix);
        if whole.text.len() <= WARNING_MAX {
            warned_findings.push(PrefixedFinding { finding, prefix });
            warnings.push(whole);
            continue;
        }

        for text in finding.split_warning(prefix) {
            warned_findings.push(PrefixedFinding { finding, prefix });
            warnings.push(Warning { text, ..whole.clone() });
        }
    }
    (warned_findings, warnings)
}

const fn unprefixed(finding: &Finding) -> PrefixedFinding<'_> {
    PrefixedFinding { finding, prefix: "" }
}

impl Facts {
    fn new(
        context: &ReviewContext<'_>,
        decision: Decision,
        code: u16,
        findings: &Findings,
        warnings: &[Warning],
    ) -> Self {
        let logged = |text: &str| {
            let text = escaped(text);
            if text.len() <= LOGGED_MAX { text } else { shortened(&text, LOGGED_MAX) }
        };
        Self {
            stage: context.stage,
            operation: context.target.operation,
            resource: context.target.resource,
            decision,
            dry_run: context.dry_run,
            code,
            rules: distinct(findings.violations().map(|finding| finding.id)),
            warnings: distinct(warnings.iter().map(|warning| warning.id)),
            uid: logged(&context.uid),
            namespace: logged(&context.namespace),
            name: logged(&context.name),
            user: logged(&context.user.name),
        }
    }
}
