//! Prints the plan of an undo, and its result.

use serde_json::json;

use super::print::{count_keys, keyed, kind, print_document, print_line, print_table};
use super::read::MomentName;
use crate::backup::keys::plan::{KeyVerdict, Later, UndoPlan, UndoStep};
use crate::base::member::ClusterId;
use crate::base::text::printable;
use crate::cli::CommandError;
use crate::cli::backup::damage::add_to_json;
use crate::cli::format::Output;

const OMITTED_REASON: &str = "was created after that moment, and then deleted";
const UNREADABLE_REASON: &str = "is in a lost part of the file, and was deleted since";

/// The moments of an undo. Without a later one, the undo reaches up to now.
type Interval<'a> = (&'a MomentName, Option<&'a MomentName>);

/// Returns the action for a key, and the reason.
fn describe_action<'s>(step: &'s UndoStep<'_>) -> (&'static str, &'s str) {
    match (&step.verdict, step.change.before, step.change.after) {
        (KeyVerdict::Write, _, None) => ("restore", ""),
        (KeyVerdict::Write, None, _) => ("delete", ""),
        (KeyVerdict::Write, ..) => ("revert", ""),
        (KeyVerdict::Done, ..) => ("done", ""),
        (KeyVerdict::LeftOut(why), ..) => ("skip", why),
        (KeyVerdict::Conflict(why), ..) => ("conflict", why),
        (KeyVerdict::Refused(why), ..) => ("refuse", why),
    }
}

/// Prints a row for each step, and then for each omitted key. An *omitted* key was deleted, but the
/// plan has no step that restores it; `omitted` has each with the reason.
fn print_steps(steps: &[&UndoStep<'_>], omitted: &[(&[u8], &str)]) -> Result<(), CommandError> {
    let rows = steps.iter().map(|step| {
        let (action, _) = describe_action(step);
        [
            action.to_owned(),
            kind(step.change.before.or(step.change.after)),
            printable(step.change.key),
        ]
    });

    let omitted_rows =
        omitted.iter().map(|(key, _)| ["omit".to_owned(), String::new(), printable(key)]);
    print_table(["ACTION", "KIND", "KEY"], rows.chain(omitted_rows), |at| {
        let lines = match steps.get(at) {
            Some(step) if step.verdict == KeyVerdict::Write => step.notes(),
            Some(step) => {
                let (_, reason) = describe_action(step);
                vec![reason.to_owned()]
            }
            None => omitted
                .get(at - steps.len())
                .map(|(_, why)| (*why).to_owned())
                .into_iter()
                .collect(),
        };
        Ok(lines.iter().flat_map(|line| ["  ", line, "\n"]).collect())
    })
}

pub(super) fn print_plan(
    plan: &UndoPlan<'_>,
    (from, to): Interval<'_>,
    running: ClusterId,
) -> Result<(), CommandError> {
    let to = to.map_or_else(|| "now".to_owned(), MomentName::to_string);
    print_line(&format!("Cluster {running}, from {from} to {to}.\n"))?;

    let writes: Vec<_> = plan.writes().collect();
    let failing: Vec<_> = plan.steps.iter().filter(|step| step.has_failed()).collect();
    let omitted: Vec<_> = plan
        .omitted
        .iter()
        .map(|&key| {
            (key, if existed_earlier(plan, key) { UNREADABLE_REASON } else { OMITTED_REASON })
        })
        .collect();
    print_steps(&[&writes[..], &failing].concat(), &omitted)?;

    print_line(&format!(
        "{} to write, {} in conflict or refused, {} undone already.",
        count_keys(writes.len()),
        failing.len(),
        plan.steps.iter().filter(|step| step.verdict == KeyVerdict::Done).count()
    ))?;

    let mut skipped = std::collections::BTreeMap::new();
    for step in &plan.steps {
        if let KeyVerdict::LeftOut(why) = &step.verdict {
            *skipped.entry(why).or_default() += 1;
        }
    }

    for (why, &count) in &skipped {
        print_line(&format!("Skipped, {why}: {}.", count_keys(count)))?;
    }

    if !skipped.is_empty() {
        print_line(
            "--output json lists skipped keys. --transient writes those that expire or are created \
             again.",
        )?;
    }

    if plan.kept > 0 {
        print_line(&format!(
            "Changed or created, and left as they are: {}. See --changed and --created.",
            count_keys(plan.kept)
        ))?;
    }

    let created_later = plan.omitted.iter().filter(|key| !existed_earlier(plan, key)).count();
    let get_older_value = writes.iter().filter(|step| step.is_outdated()).count();
    let lose_writes = get_older_value + created_later;
    if lose_writes > 0 {
        print_line(&format!(
            "Written between that moment and their deletion: {}. Those writes aren't restored.",
            count_keys(lose_writes)
        ))?;
    }

    // The trail is the history of the keys since the earlier moment, whose revision is `start`.
    let may_lose_writes = writes.iter().filter(|step| step.later == Later::Unknown).count();
    if plan.trail.has_gap {
        print_line(
            "Some later revisions are compacted or out of reach, so keys that were created and \
             deleted in them may be missing.",
        )?;
    }

    if plan.trail.has_gap && may_lose_writes > 0 {
        print_line(&format!(
            "Known only as of revision {}, although they may have been written since: {}.",
            plan.trail.start,
            count_keys(may_lose_writes)
        ))?;
    }
    plan.limits().into_iter().try_for_each(print_line)
}

/// Whether a deleted key already existed at the earlier moment.
fn existed_earlier(plan: &UndoPlan<'_>, key: &[u8]) -> bool {
    plan.trail.deleted.get(key).is_some_and(|last| last.create_revision <= plan.trail.start)
}

/// Prints the outcome of the writes. Writing has replaced the verdicts in `plan`, so `planned` has
/// each step's verdict from before.
pub(super) fn print_result(
    plan: &UndoPlan<'_>,
    planned: &[KeyVerdict],
) -> Result<(), CommandError> {
    let tried =
        plan.steps.iter().zip(planned).filter(|(_, planned)| **planned == KeyVerdict::Write);
    let (done, mut failing): (Vec<_>, Vec<_>) =
        tried.map(|(step, _)| step).partition(|step| step.verdict == KeyVerdict::Done);
    // A step that still says `Write` has no result, since an error stopped the undo.
    failing.retain(|step| step.verdict != KeyVerdict::Write);

    print_line("")?;
    print_steps(&failing, &[])?;
    print_line(&format!("Wrote {}.", count_keys(done.len())))
}

/// Prints the plan and its outcome as JSON or YAML. `planned` is as for [`print_result`].
pub(super) fn print_plan_json(
    output: Output,
    plan: &UndoPlan<'_>,
    planned: &[KeyVerdict],
    (from, to): Interval<'_>,
) -> Result<(), CommandError> {
    let head = json!({
        "from": from.to_json(),
        "to": to.map(MomentName::to_json),
        "kept": plan.kept,
        "historyComplete": !plan.trail.has_gap,
        "omitted": plan.omitted.iter().map(|key| keyed(key, json!({}))).collect::<Vec<_>>(),
    });

    let items = plan.steps.iter().zip(planned).map(|(step, planned)| {
        let (action, reason) = describe_action(step);
        let is_written = *planned == KeyVerdict::Write && step.verdict == KeyVerdict::Done;
        Ok(keyed(
            step.change.key,
            json!({
                "change": step.change.word(),
                "action": action,
                "reason": reason,
                "written": is_written,
                "notes": if *planned == KeyVerdict::Write { step.notes() } else { Vec::new() },
            }),
        ))
    });
    print_document(output, &add_to_json(head, &plan.trail.loss), items)
}
