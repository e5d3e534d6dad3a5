//! What can't change until the join is complete: the existing cluster, and all settings whose
//! change would move an address under a member that is joining.

use std::fmt::Display;

use crate::base::text::phrase::{Phrase, bare, phrase, value};
use crate::etcd::desired::Port;
use crate::etcd::{BEFORE_JOINED, Bootstrap, EtcdConfig, Field, UrlsOfMembers};
use crate::rules::common::lists::is_empty;
use crate::rules::finding::{Finding, Report, forbidden};
use crate::rules::input::ports::{ChangedPort, changed_ports};
use crate::rules::input::replicas::{REPLICAS, replicas_changed};
use crate::rules::input::security::TLS_FIELDS;
use crate::rules::input::shared::{SharedCluster, left_behind};
use crate::rules::input::source_edits::{
    describe_advertised_edit, describe_endpoints_edit, describe_members_edit, is_reordered,
};
use crate::rules::input::{ADDITIONAL_PEER_URLS, ADVERTISED, BOOTSTRAP, Change};

/// Rejects changes of the source members and client endpoints before the join is complete.
pub(super) fn bootstrap_frozen(change: &Change<'_>, report: &mut Report) {
    let Some(new) = change.new.bootstrap() else { return };
    // `bootstrap_no_removal` reports an emptied block.
    if !change.old.is_joining() || is_emptied(new) || change.old.bootstrap() == Some(new) {
        return;
    }

    if !is_reported_by_other_rule(change, "bootstrap-members", &new.members)
        && let Some(edit) = describe_members_edit(change)
    {
        report.add(forbid_list_edit(change, "members", edit));
    }

    if !is_reported_by_other_rule(change, "bootstrap-client-endpoints", &new.client_endpoints)
        && let Some(edit) = describe_endpoints_edit(change)
    {
        report.add(forbid_list_edit(change, "clientEndpoints", edit));
    }
}

/// Whether another rule already reports a list: the rule `type` reports a list of the wrong type,
/// and `rule` an empty list.
fn is_reported_by_other_rule<T>(change: &Change<'_>, rule: &str, list: &Field<Vec<T>>) -> bool {
    list.is_wrong() || (is_empty(list) && change.rejects(rule))
}

fn forbid_list_edit(change: &Change<'_>, list: &str, edit: Phrase) -> Finding {
    let field = format!("{BOOTSTRAP}.{list}");
    let fix = if list == "members" && is_reordered(change) {
        let stored = change.old.members.iter().filter_map(|(_, member)| member.name.text());
        phrase!("restore the stored order: {}", Phrase::list(stored.map(bare)))
    } else if are_votes_needed(change) {
        "restore the stored value, and let the join complete: the existing cluster already needs \
         this Etcd's votes"
            .into()
    } else if change.was_wrong(&field) {
        "delete the Etcd and create it again, since the stored value breaks a rule itself".into()
    } else if let Some(rule) = change.broken_rule(&field) {
        phrase!("restore the stored value: the new one also breaks the rule {}", rule)
    } else {
        "restore the stored value, or delete the Etcd and create it again with the new one".into()
    };
    forbidden(field).because(phrase!("can't be changed {}: {}", BEFORE_JOINED, edit)).fix(fix)
}

/// Whether deleting the Etcd would cost the existing cluster its quorum.
fn are_votes_needed(change: &Change<'_>) -> bool {
    left_behind(change.old, change.settings).is_some_and(SharedCluster::loses_quorum)
}

/// Rejects removing the existing cluster before the join is complete.
pub(super) fn bootstrap_no_removal(change: &Change<'_>, report: &mut Report) {
    if !change.old.is_joining() || !is_source_removed(change) {
        return;
    }

    let problem = phrase!(
        "can't be removed or emptied {}: members may already be learners of the existing cluster",
        BEFORE_JOINED
    );
    let fix = if are_votes_needed(change) {
        "put the field back, and let the join complete: the existing cluster already needs this \
         Etcd's votes"
    } else {
        "put the field back, or delete the Etcd to cancel the join"
    };
    report.add(forbidden(BOOTSTRAP).because(problem).fix(fix));
}

fn is_source_removed(change: &Change<'_>) -> bool {
    // Without `spec.etcd` the source is gone too, but the rule `required` may report that already.
    let Some(config) = change.new.config() else { return !change.rejects("required") };
    match &config.bootstrap_with_existing_cluster {
        Field::Absent => true,
        Field::Wrong(_) => false,
        // A block that was already stored empty, before there were rules, isn't emptied now.
        Field::Set(bootstrap) => {
            is_emptied(bootstrap) && !change.old.bootstrap().is_some_and(is_emptied)
        }
    }
}

fn is_emptied(bootstrap: &Bootstrap<'_>) -> bool {
    is_empty(&bootstrap.members) && is_empty(&bootstrap.client_endpoints)
}

/// Rejects changes of the number of members before the join is complete, except from 0 to the first
/// size.
pub(super) fn bootstrap_replicas_frozen(change: &Change<'_>, report: &mut Report) {
    let Some((old, new)) = replicas_changed(change) else { return };
    if !change.old.is_joining() || old == 0 {
        return;
    }

    let problem = phrase!(
        "can't change from {} to {} {}: each new member changes the quorum of the existing cluster",
        old,
        new,
        BEFORE_JOINED
    );
    let fix = or_recreate(change, phrase!("write {}, and scale after the join", value(old)));
    report.add(forbidden(REPLICAS).because(problem).fix(fix));
}

/// Rejects changes of ports, TLS and advertised peer URLs before the join is complete.
pub(super) fn bootstrap_settings_frozen(change: &Change<'_>, report: &mut Report) {
    let Some(old) = change.old.config() else { return };
    let Some(new) = change.new.config() else { return };
    if !change.old.is_joining() {
        return;
    }

    for ChangedPort { field, old, new } in changed_ports(change) {
        let edit = phrase!("can't change from {} to {}", old, new);
        report.add(forbid_setting_edit(change, field, edit));
    }
    for port in Port::ALL {
        report.add(check_tls_switch(change, port));
    }

    if !new.additional_advertise_peer_urls.is_wrong()
        && new.additional_advertise_peer_urls != old.additional_advertise_peer_urls
        && let Some(edit) = describe_advertised_edit(change)
    {
        report.add(forbid_setting_edit(change, ADVERTISED, phrase!("can't change ({})", edit)));
    }

    if additional_peer_urls(old) != additional_peer_urls(new) {
        report.add(forbid_setting_edit(change, ADDITIONAL_PEER_URLS, "can't change".into()));
    }
}

/// Returns the peers' block of `additionalAdvertisedURLs`, with the CRD's default.
fn additional_peer_urls<'a>(config: &EtcdConfig<'a>) -> Option<UrlsOfMembers<'a>> {
    let mut block = config.additional_advertised_urls.get()?.peer_urls.get()?.clone();
    if block.override_default_url.is_absent() {
        block.override_default_url = Field::Set(false);
    }
    Some(block)
}

fn check_tls_switch(change: &Change<'_>, port: Port) -> Option<Finding> {
    let old = change.old.tls(port);
    let new = change.new.tls(port);
    let (field, edit) = match (old.is_on?, new.is_on?) {
        (false, true) => (new.field(), "TLS can't be switched on"),
        (true, false) => (old.field(), "TLS can't be switched off"),
        _ => return None,
    };
    Some(forbid_setting_edit(change, field, edit.into()).with_input_fields(TLS_FIELDS))
}

fn forbid_setting_edit(change: &Change<'_>, field: impl Display, edit: Phrase) -> Finding {
    let problem = phrase!(
        "{} {}: the existing cluster may already know members by these addresses",
        edit,
        BEFORE_JOINED
    );
    let fix = or_recreate(change, "restore the stored value, and change it after the join".into());
    forbidden(field).because(problem).fix(fix)
}

/// Adds to a fix the advice to delete the Etcd and create it again, unless the deletion would cost
/// the existing cluster its quorum.
fn or_recreate(change: &Change<'_>, fix: Phrase) -> Phrase {
    if are_votes_needed(change) {
        return fix;
    }
    phrase!("{}. If the join needs the new value, delete the Etcd and create it again", fix)
}
