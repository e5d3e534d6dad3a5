//! Runs the rules on the request of a review.

use super::answer::Rejection;
use super::bare::bare_keys;
use super::call::Call;
use super::case::{Case, UpdatePair};
use super::context::ReviewContext;
use super::handwritten;
use super::mutate::{Rewrite, rewrite};
use super::ownership::move_ownership;
use super::policy::{Audited, Enforcement, Policy};
use super::prepare::{is_conflict, prepare};
use super::review::{Body, NoReview, Request};
use super::stored::{Stored, look_up_scaled_etcd, validate_scale, with_joins};
use crate::etcd::{LEAVE_FINALIZER, Operator};
use crate::rules::{self, EffectiveLevels, Finding, Findings, View};
use crate::webhook::audit::Stage;

/// Why the rules have not run on a body.
pub(crate) enum CheckError {
    NoReview(NoReview),
    /// The request is rejected before any rule runs, for example because it isn't about an Etcd.
    Rejected(Rejection),
}

/// Returns what a webhook finds in a review.
pub(crate) fn check_review(
    stage: Stage,
    body: &[u8],
    policy: &Policy,
    stored: Option<&dyn Stored>,
) -> Result<Findings, CheckError> {
    let body = Body::read(body).map_err(CheckError::NoReview)?;
    let (request, mut context) =
        ReviewContext::read(stage, &body, policy).map_err(CheckError::NoReview)?;
    validate(request, &mut context, policy, stored).map_err(CheckError::Rejected)
}

/// Mutates the object at `/mutate`, and validates the request.
pub(super) fn validate(
    request: Request<'_>,
    context: &mut ReviewContext<'_>,
    policy: &Policy,
    stored: Option<&dyn Stored>,
) -> Result<Findings, Rejection> {
    // The second entry of `/mutate` only changes the mark, which causes the next call.
    if context.call == Call::Second {
        return Ok(Findings::default());
    }

    let mut case = Case::from_request(request, context.target).map_err(Rejection::bad_request)?;
    if context.stage == Stage::Mutate {
        let Rewrite { patch, warnings, respelled_endpoints, .. } =
            mutate(&mut case, &context.levels);
        context.managed_fields_patch = move_ownership(context.body, &respelled_endpoints);
        context.patch = patch;
        context.patch_warnings = warnings;
        // The API server rejects an update of an outdated `resourceVersion` itself.
        if is_conflict(&case) {
            return Ok(Findings::default());
        }
        // Resets the fields that the API server resets before `/validate`, such as the status.
        prepare(&mut case);
    }
    if let Case::UpdateScale(change) = &case {
        context.scaled_etcd = look_up_scaled_etcd(change, &context.namespace, stored)?;
    }

    let mut found = run_rules(&case, context, policy, stored)?;
    let has_violation = found.violations().next().is_some();
    let decides_on_violation = context.call.decides() && has_violation;
    if context.stage == Stage::Mutate && !decides_on_violation {
        // Leaves the warnings and the overrides to a later call, so that each is reported once.
        found.all.retain(Finding::is_violation);
        found.overrides.clear();
        return Ok(found);
    }

    // A ratcheted violation is one that the stored object already has. It is worth a warning only
    // if the request changes the spec.
    if found.has_ratcheted() && context.keeps_spec() {
        found.remove_ratcheted();
    }
    if policy.enforcement == Enforcement::Deny {
        // If the request is rejected, this drops the warnings about effects that it won't have.
        found.prune_if_rejected();
    }

    // Warnings about the review itself come first: they may explain the other findings, and the
    // last warnings may find no room.
    found.all.splice(..0, handwritten::check(&case, context));
    Ok(found)
}

fn mutate(case: &mut Case<'_>, levels: &EffectiveLevels) -> Rewrite {
    match case {
        Case::Create(new) => rewrite(new, None, levels),
        Case::Update(UpdatePair { old, new }) => rewrite(new, Some(old), levels),
        Case::UpdateStatus(_) | Case::UpdateScale(_) | Case::Delete(_) => Rewrite::default(),
    }
}

fn run_rules(
    case: &Case<'_>,
    context: &ReviewContext<'_>,
    policy: &Policy,
    stored: Option<&dyn Stored>,
) -> Result<Findings, Rejection> {
    let view = |etcd| View::new(etcd, &context.namespace);
    let check =
        |request: &rules::Request<'_>| check_subresource_or_deletion(request, context, policy);

    Ok(match case {
        Case::Create(new) => check_write(view(new), None, context, policy, stored),
        Case::Update(UpdatePair { old, new }) => {
            let old = with_joins(view(old), stored);
            check_write(view(new), Some(&old), context, policy, stored)
        }
        Case::UpdateStatus(UpdatePair { old, new }) => {
            check(&rules::Request::UpdateStatus { old: &view(old), new: &view(new) })
        }
        Case::UpdateScale(change) => {
            let scaled_etcd = context.scaled_etcd.as_deref();
            validate_scale(change, &context.namespace, scaled_etcd, stored, check)?
        }
        Case::Delete(old) => {
            let old = View { is_orphaning: context.is_orphaning, ..view(old) };
            check(&rules::Request::Delete(&with_joins(old, stored)))
        }
    })
}

/// Runs the rules on a deletion, or on an update of a subresource.
fn check_subresource_or_deletion(
    request: &rules::Request<'_>,
    context: &ReviewContext<'_>,
    policy: &Policy,
) -> Findings {
    let warnings = Vec::from_iter(check_namespace(request, policy));
    run_catalogue(request, &context.levels, &context.user.name, policy, warnings)
}

/// Runs the catalogue. If there is an audit log, also looks for *overrides*: the annotations and
/// the exemptions in `--rule-levels` that let the request pass a rule.
fn run_catalogue(
    request: &rules::Request<'_>,
    levels: &EffectiveLevels,
    user: &str,
    policy: &Policy,
    more_warnings: Vec<Finding>,
) -> Findings {
    let find_at = |levels, warnings| rules::find(request, &policy.rules, user, levels, warnings);
    if policy.audited == Audited::Nothing {
        return find_at(levels, more_warnings);
    }

    // A second run without the exemptions shows which rules they have kept from rejecting.
    let strict_levels = levels.without_exemptions();
    let strict_findings = strict_levels.map(|strict| find_at(strict, more_warnings.clone()));
    let mut found = find_at(levels, more_warnings);
    if let Some(strict_findings) = strict_findings {
        let exempted = rules::find_exempted(&found, &strict_findings);
        found.overrides.extend(exempted);
    }
    found.overrides.extend(rules::find_overrides(request, &policy.rules, user, levels));
    found
}

/// Runs the rules on a created or updated Etcd, and adds the warnings that need the other Etcds or
/// the review's body.
fn check_write(
    mut new: View<'_>,
    old: Option<&View<'_>>,
    context: &ReviewContext<'_>,
    policy: &Policy,
    stored: Option<&dyn Stored>,
) -> Findings {
    let overlap = stored.and_then(|stored| find_other_backups(&mut new, old, stored, policy));
    let keys_without_value = bare_keys(context.body);
    let more_warnings = overlap.into_iter().chain(keys_without_value).collect();
    run_catalogue_on_write(&new, old, &context.levels, &context.user.name, policy, more_warnings)
}

/// Validates an Etcd that `user` creates, or that replaces `old`. `more_warnings` are the warnings
/// that need more than the two objects.
pub(crate) fn validate_write(
    new: &View<'_>,
    old: Option<&View<'_>>,
    user: &str,
    policy: &Policy,
    more_warnings: Vec<Finding>,
) -> Findings {
    let levels = policy.levels.of_etcd(new.namespace, new.name());
    run_catalogue_on_write(new, old, &levels, user, policy, more_warnings)
}

fn run_catalogue_on_write(
    new: &View<'_>,
    old: Option<&View<'_>>,
    levels: &EffectiveLevels,
    user: &str,
    policy: &Policy,
    more_warnings: Vec<Finding>,
) -> Findings {
    let request = match old {
        Some(old) => rules::Request::Update { old, new },
        None => rules::Request::Create(new),
    };
    let mut warnings = rules::not_allowed(new, old, &policy.rules, &policy.allowances);
    warnings.extend(check_namespace(&request, policy));
    warnings.extend(more_warnings);
    run_catalogue(&request, levels, user, policy, warnings)
}

/// Warns if no controller watches the namespace, and the request needs one: a creation, a change of
/// the spec, or a deletion that waits for the controller's finalizer.
fn check_namespace(request: &rules::Request<'_>, policy: &Policy) -> Option<Finding> {
    use rules::Request::{Create, Delete, Update, UpdateScale, UpdateStatus};

    let warn = |view| rules::no_controller(view, &policy.rules, &policy.allowances.namespaces);
    match *request {
        Create(new) => warn(new),
        Update { old, new } | UpdateScale { old, new } => {
            let warning = warn(new)?;
            (old.spec() != new.spec()).then_some(warning)
        }
        Delete(old) if old.has_finalizer(LEAVE_FINALIZER) => warn(old),
        Delete(_) | UpdateStatus { .. } => None,
    }
}

/// Looks for another Etcd with backups at the place that `new` asks for, and notes that Etcd in the
/// view. Returns a warning if etcd-druid would confuse the backups with those under an overlapping
/// prefix.
fn find_other_backups(
    new: &mut View<'_>,
    old: Option<&View<'_>>,
    stored: &dyn Stored,
    policy: &Policy,
) -> Option<Finding> {
    let place = new.new_backup_place(old)?;
    let own = (new.namespace, new.name());
    new.backup_place_of = stored.with_backups_at(&place, own);
    if policy.rules.operator() == Operator::Warden {
        return None;
    }
    stored.with_backups_near(&place, own).map(|near| rules::overlapping_prefix(&near))
}
