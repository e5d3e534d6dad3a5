//! The numbers of source members, peer URLs and client endpoints, and of the voters after the join.

use crate::base::text::phrase::{InputFinding, phrase};
use crate::etcd::Operator;
use crate::rules::common::lists::{ENTRIES_MAX, URLS_MAX, check_length, is_empty, longer_than};
use crate::rules::finding::{Report, WarningCollector, field_warning, required, too_many, warning};
use crate::rules::input::replicas::REPLICAS;
use crate::rules::input::shared::are_sources_gone;
use crate::rules::input::{BOOTSTRAP, Settings, View};

/// The most voters that etcd's documentation advises.
const VOTERS_MAX: usize = 7;

/// Checks that there are 1 to 10 source members.
pub(super) fn bootstrap_members(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(bootstrap) = view.bootstrap() else { return };
    let field = format_args!("{BOOTSTRAP}.members");
    if is_empty(&bootstrap.members) {
        let fix = "list all members of the existing cluster, 1 to 10, each with its name and its \
                   peerUrls: etcd refuses to join if one is missing";
        report.add(required(field).fix(fix));
    } else if let Some(members) = longer_than(&bootstrap.members, ENTRIES_MAX) {
        let problem = phrase!(
            "must have at most {} entries, and a join fails if a member is missing",
            ENTRIES_MAX
        );
        let fix = phrase!(
            "shrink the existing cluster to {} members first, then list them all",
            ENTRIES_MAX
        );
        report.add(too_many(field, members).because(problem).fix(fix));
    }
}

/// Checks that each source member has 1 to 5 peer URLs.
pub(super) fn bootstrap_peer_urls(view: &View<'_>, settings: &Settings, report: &mut Report) {
    for (index, member) in &view.members {
        let field = format_args!("{BOOTSTRAP}.members[{index}].peerUrls");
        if is_empty(&member.peer_urls) {
            let fix = "list all peer URLs of this member, 1 to 5, such as \"SCHEME://HOST:2380\": \
                       etcd compares them with those that the existing cluster knows";
            report.add(required(field).fix(fix).depends_on(member.name.text().unwrap_or_default()));
        } else if let Some(urls) = longer_than(&member.peer_urls, URLS_MAX) {
            report.add(
                too_many(field, urls).explain(explain_too_many_peer_urls(settings.operator())),
            );
        }
    }
}

fn explain_too_many_peer_urls(operator: Operator) -> InputFinding {
    match operator {
        Operator::Warden => InputFinding::new(
            phrase!("must have at most {} entries", URLS_MAX),
            "leave the others out: the agents read them from the member list",
        ),
        Operator::Druid => InputFinding::new(
            phrase!(
                "must have at most {} entries, and etcd-druid's join fails if a URL is missing",
                URLS_MAX
            ),
            phrase!(
                "give the member at most {} peer URLs first (etcdctl member update), then list \
                 them all",
                URLS_MAX
            ),
        ),
    }
}

/// Checks that there are 1 to 10 client endpoints.
pub(super) fn bootstrap_client_endpoints(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(bootstrap) = view.bootstrap() else { return };
    let field = format_args!("{BOOTSTRAP}.clientEndpoints");
    if is_empty(&bootstrap.client_endpoints) {
        let fix = "list 1 to 10 client URLs of the existing cluster, such as \
                   \"SCHEME://HOST:2379\": new members join through them";
        report.add(required(field).fix(fix));
    }
    report.add(check_length(field, &bootstrap.client_endpoints, ENTRIES_MAX));
}

/// The members of a shared cluster.
struct VoterCounts {
    sources: usize,
    own: usize,
}

impl VoterCounts {
    /// Returns `None` if the Etcd shares no existing cluster, or if either number is 0.
    fn from_view(view: &View<'_>, operator: Operator) -> Option<Self> {
        if are_sources_gone(view, operator) {
            return None;
        }

        let sources = view.bootstrap()?.members.get()?.len();
        let own = usize::try_from(view.replicas()?).ok()?;
        (sources > 0 && own > 0).then_some(Self { sources, own })
    }
}

pub(super) fn even_voters(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(VoterCounts { sources, own }) = VoterCounts::from_view(view, warnings.operator) else {
        return;
    };
    let voters = sources + own;
    if !voters.is_multiple_of(2) {
        return;
    }

    let problem = phrase!(
        "the cluster will have {} voters ({} of the source, {} new), which are no safer than {}",
        voters,
        sources,
        own,
        voters - 1
    );
    let is_new = view.status().is_none();
    let fix = if is_new {
        "change spec.replicas by one before you create the Etcd, or remove the source members soon \
         after the join"
    } else if view.is_joining() {
        "remove the source members soon after the join, or change spec.replicas by one then: it \
         is frozen during the join"
    } else {
        "remove the source members soon, or change spec.replicas by one"
    };
    warnings.add(warning(REPLICAS, problem).fix(fix));
}

pub(super) fn many_voters(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(VoterCounts { sources, own }) = VoterCounts::from_view(view, warnings.operator) else {
        return;
    };
    let voters = sources + own;
    if voters <= VOTERS_MAX {
        return;
    }

    let problem = phrase!(
        "the cluster will have {} voters ({} of the source, {} new): more than {} slow each write",
        voters,
        sources,
        own,
        VOTERS_MAX
    );
    let is_new = view.status().is_none();
    let fix = if is_new {
        "lower spec.replicas before you create the Etcd, or remove source members soon after the \
         join"
    } else if view.is_joining() {
        "remove source members soon after the join: spec.replicas is frozen until then"
    } else {
        "remove source members, or lower spec.replicas"
    };
    warnings.add(warning(REPLICAS, problem).fix(fix));
}

pub(super) fn nothing_joins_yet(view: &View<'_>, warnings: &mut WarningCollector) {
    if view.is_joining() && view.replicas() == Some(0) {
        let draft = field_warning(REPLICAS, "is 0: nothing joins the existing cluster");
        warnings.add(draft.fix("raise it to start the join"));
    }
}
