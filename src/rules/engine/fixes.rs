//! Adapts the fixes of the rules about an object to a creation or an update. Such rules don't know
//! the request, and don't see the stored object.

use serde_json::Value;

use crate::base::text::phrase::{Phrase, bare, phrase, removal, value};
use crate::etcd::Operator;
use crate::etcd::desired::Port;
use crate::etcd::fields::Walk;
use crate::etcd::json::path::is_within;
use crate::rules::finding::{Cause, Finding, FindingOrigin, Findings};
use crate::rules::input::ports::etcd_ports;
use crate::rules::input::security::{AUTH_SECRET, CA_SECRET};
use crate::rules::input::{
    ADDITIONAL_PEER_URLS, ADVERTISED, BOOTSTRAP, Change, MEMBER_NAME_PREFIX, NAME, RESTORE_FIELD,
    View,
};

/// The fields that no update of a valid Etcd can correct.
const IMMUTABLE_FIELDS: [&str; 3] = [NAME, MEMBER_NAME_PREFIX, "spec.volumeClaimTemplate"];
/// The rules that reject an empty list of the source.
const SOURCE_LISTS: [&str; 2] = ["bootstrap-members", "bootstrap-client-endpoints"];
const STORAGE_CLASS: &str = "spec.storageClass";

/// Adds the advice to restore from a backup, if a new Etcd has both a source and a store. After a
/// disaster, its manifest may still name the source of a migration that has ended.
pub(super) fn adapt_to_creation(found: &mut Findings, new: &View<'_>) {
    if new.bootstrap().is_none() || new.store().is_none() {
        return;
    }
    for finding in found.all.iter_mut().filter(|finding| prepares_join(finding)) {
        finding.fix = phrase!(
            "{}. If the migration has ended, remove bootstrapWithExistingCluster and restore",
            &finding.fix
        );
    }
}

/// Whether a finding's fix is right only if the source still exists: it gives up the restore, or
/// adopts the source's URL scheme, password or CA.
fn prepares_join(finding: &Finding) -> bool {
    let field = finding.field.as_str();
    match finding.id {
        "backup-not-restored"
        | "bootstrap-peer-url-scheme"
        | "bootstrap-client-endpoint-scheme" => true,
        "security" => finding.cause == Cause::Required && [AUTH_SECRET, CA_SECRET].contains(&field),
        "restore" => finding.cause == Cause::Forbidden && field == RESTORE_FIELD,
        _ => false,
    }
}

/// Replaces the fixes that suit a new Etcd, but not the stored one.
pub(super) fn adapt_to_update(found: &mut Findings, change: &Change<'_>) {
    for finding in &mut found.all {
        let fix = if finding.origin == FindingOrigin::Ratcheted {
            fix_for_ratcheted(finding, change).map(Phrase::from)
        } else if finding.prefers_stored_value {
            advise_stored_value(&finding.field, change)
        } else if change.old.is_join_complete() && is_within(&finding.field, BOOTSTRAP) {
            fix_after_join(finding, change)
        } else {
            None
        };
        if let Some(fix) = fix {
            finding.fix = fix;
        }
    }
}

/// Returns the fix for a mistake in `bootstrapWithExistingCluster` once the join is complete.
/// Returns `None` if the rule's own fix, which is written for a join to come, still applies.
fn fix_after_join(finding: &Finding, change: &Change<'_>) -> Option<Phrase> {
    let remove_block = phrase!(
        "{} if all members of the source are to leave",
        removal(phrase!("remove the whole block {}", BOOTSTRAP)).at(BOOTSTRAP)
    );
    if finding.cause == Cause::Required && SOURCE_LISTS.contains(&finding.id) {
        return Some(phrase!("keep at least one entry, or {}", remove_block));
    }
    if finding.cause == Cause::TooMany || finding.id.starts_with("bootstrap-member-name") {
        return Some("undo this edit, since the join is complete".into());
    }

    let port = if finding.field.contains("clientEndpoints") { Port::Clients } else { Port::Peers };
    let has_tls = change.new.tls(port).is_on;
    let is_about_scheme = finding.id.ends_with("-scheme");
    let switches_tls = has_tls != change.old.tls(port).is_on;
    if !is_about_scheme || !switches_tls {
        return None;
    }

    let undo = Phrase::from("undo the change of TLS");
    // The choice that leaves the Etcd with TLS comes first.
    let (first, second) =
        if has_tls == Some(true) { (remove_block, undo) } else { (undo, remove_block) };
    Some(phrase!("{}, or {}. If the source has switched too, write its new scheme", first, second))
}

/// Returns another fix for a ratcheted violation, if a rule would reject the usual fix, or if the
/// usual fix would disturb a running cluster.
fn fix_for_ratcheted(finding: &Finding, change: &Change<'_>) -> Option<&'static str> {
    let field = finding.field.as_str();
    if IMMUTABLE_FIELDS.contains(&field) {
        Some("leave it, since no update can change it")
    } else if field == STORAGE_CLASS && change.settings.operator() == Operator::Warden {
        Some(
            "leave it, or correct it together with spec.replaceVolumes, which moves the members to \
             new volumes",
        )
    } else if field == STORAGE_CLASS {
        Some("leave it, since no update can change it")
    } else if change.old.is_joining() && is_frozen_by_join(field, change) {
        Some("leave it during the join, or create the Etcd again if the join fails")
    } else if change.old.is_joining() {
        // `fix_if_kept` is for a running cluster, which a joining Etcd doesn't have yet.
        None
    } else {
        finding.fix_if_kept
    }
}

fn is_frozen_by_join(field: &str, change: &Change<'_>) -> bool {
    let [peers, clients, _] = etcd_ports(change.new);
    let frozen = [BOOTSTRAP, ADVERTISED, ADDITIONAL_PEER_URLS, peers.field, clients.field];
    frozen.iter().any(|frozen| is_within(field, frozen))
}

/// Advises going back to the stored value, if the field had a usable one.
fn advise_stored_value(field: &str, change: &Change<'_>) -> Option<Phrase> {
    let stored = field
        .split('.')
        .try_fold(change.old.etcd as &dyn Walk, |parent, name| parent.field(name))?;
    match stored.json() {
        // Server-side apply sends null for a map that it has emptied. `/mutate` can't turn that
        // into `{}`, since a key whose block was deleted by mistake arrives as null too.
        Value::Object(fields) if field != "spec" && !fields.is_empty() => Some(
            "put the field back, with what it had. If your manifest has it as {}, keep one entry \
             in it: server-side apply turns a map that it empties into null"
                .into(),
        ),
        Value::Object(_) => Some("put the field back, with what it had".into()),
        Value::Number(number) if !change.was_wrong(field) => {
            Some(phrase!("write {} to keep the stored value", value(bare(number))))
        }
        _ => None,
    }
}
