//! Decides what an agent does next. The decision is a pure function: the first matching row of a table determines the
//! step. If no row matches, the agent waits.
//!
//! | file | what is in it |
//! |---|---|
//! | `facts` | everything that a decision depends on |
//! | `entry` | to which member an entry of the member list belongs |
//! | `acceptance` | whether etcd would accept a membership change now |
//! | `restored` | what takes the place of a start on a restored volume |

pub mod acceptance;
pub mod entry;
pub mod facts;
pub(in crate::agent) mod peer;
pub(in crate::agent) mod record;
pub(crate) mod restored;

use std::time::Duration;

use crate::member::{self, BootstrapPermit, ClusterId, MemberId, Volume, WaitReason, quorum};

use crate::agent::decide::record::{MembershipState, Record};
pub use acceptance::Blocked;
pub(crate) use acceptance::obstacles_to_add;
use acceptance::{blocker_of_add, blocker_of_replacement};
use facts::{Data, Facts, Live, Member, Sibling};

use crate::agent::decide::record::RecordState;

/// How long the API server must have failed to answer before the agent starts etcd on existing data without it. The API
/// server may need this very cluster.
pub const START_WITHOUT_API_SERVER: Duration = Duration::from_secs(10);

/// What an agent does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Do nothing, report why, and decide again.
    Wait(Blocked),
    /// Remove this member from the cluster for good, by this id.
    Leave(MemberId),
    /// Start etcd on the existing data.
    Start,
    /// Start etcd as a member that the list already has, with `initial-cluster-state` `existing`.
    StartExisting(MemberId),
    /// Rename the data directory, whose content is of no use any more.
    SetAside,
    /// Rename the data directory, if there is one, and delete the record: it is that of a start that never had a log,
    /// or of a member of an earlier Etcd that left.
    Forget,
    /// Remove this member's own entry by this id, to join again.
    RemoveOwn(MemberId),
    /// Remove a learner of this Etcd that no pod will ever run.
    RemoveStray(MemberId),
    /// Add this member to the cluster as a learner.
    Add,
    /// Start etcd with `initial-cluster-state` `new`, by this permit.
    Bootstrap(BootstrapPermit),
}

/// A row of the decision table: returns the step for these facts, or `None` if the row doesn't match.
pub type Row = fn(&Facts) -> Option<Step>;

/// The decision table. The first matching row wins.
///
/// | row | what the agent sees | what it does |
/// |---|---|---|
/// | `another_namespaces_data` | a record that was written in another namespace | waits, and contacts no cluster: etcd would act as the member of the original |
/// | `leave` | a removal request for its member, or a record that it has left | leaves, or stays down. If it is wanted again, it joins as a new member. While the cluster doesn't answer, it runs: the others may need it for a quorum |
/// | `took_a_removed_id` | data of an id that was removed before etcd ever ran for the new one | sets the data aside |
/// | `removed_as_planned` | data of a member that the list doesn't contain, and that wasn't wanted any more when it was removed | notes that it has left. If the list has this member by another id, it forgets the data instead, and leaves by that id |
/// | `rolled_back` | a volume that holds less than its member had: fewer starts of etcd, or a shorter log | sets the data aside and joins again, if the cluster would accept a replacement now; otherwise waits |
/// | `another_members_data` | data of another member: swapped or cloned volumes | waits, and names both |
/// | `removal_without_answer` | a learner that it was about to remove, to join again | removes it |
/// | `own_data` | data of this member, which the member list contains; or, without a list, a record that doesn't contradict the data | starts etcd |
/// | `removed_itself` | data of an id that it gave up to join again | sets the data aside |
/// | `removed_by_somebody` | data of a member that the list doesn't contain any more | waits: a person deletes the PVC, or every removal would undo itself |
/// | `another_clusters_data` | data of another cluster than the recorded one, the one at the endpoints, or another pod's | waits, and names both |
/// | `former_cluster` | data, and no cluster that answers | starts etcd if the volumes of a quorum are there; otherwise waits |
/// | `never_had_a_log` | a first start that left no log, and so has promised nothing | repeats it while its permit is valid, or begins afresh |
/// | `useless_data` | half a data directory, or a learner's unreadable copy, while the cluster answers | sets it aside |
/// | `unreadable` | data or a record that can't be read | waits, and names the PVC |
/// | `ending` | the Etcd is being deleted or gets fewer members, and this pod has no member yet | waits, and reports that it won't join: the controller counts on that |
/// | `form` | an unused permit, an empty volume, and no sign of another cluster | starts etcd with state `new` |
/// | `awaits_permit` | an empty volume, no source and no recorded cluster | waits for a permit |
/// | `unreachable` | no member list of the cluster that it belongs to | waits, and says what doesn't answer; never starts with state `new` |
/// | `another_cluster_answers` | another cluster than the recorded one at the endpoints | waits |
/// | `runs_elsewhere` | an empty volume, and a member with its name and URL that answers | waits: a namesake in another Kubernetes cluster runs it |
/// | `own_entry_prepared` | its own entry, for which etcd never ran | starts etcd with state `existing` |
/// | `own_entry_learner` | its own entry, a learner, and no data | removes it, to join again |
/// | `own_entry_voter` | its own entry, a voter, and no data: the disk was lost | removes it, to join again, if the cluster would accept a replacement now; otherwise waits |
/// | `collision` | another member's entry with its name or URL | waits, and names that member |
/// | `stray_learner` | a learner of this Etcd that no pod will ever be | removes it |
/// | `add_not_accepted` | a cluster that would reject an addition now | waits |
/// | `add` | no entry yet | checks everything that etcd would check too late, and adds itself as a learner |
pub const ROWS: &[(&str, Row)] = &[
    ("another_namespaces_data", another_namespaces_data),
    ("leave", leave),
    ("took_a_removed_id", took_a_removed_id),
    ("removed_as_planned", removed_as_planned),
    ("rolled_back", rolled_back),
    ("another_members_data", another_members_data),
    ("removal_without_answer", removal_without_answer),
    ("own_data", own_data),
    ("removed_itself", removed_itself),
    ("removed_by_somebody", removed_by_somebody),
    ("another_clusters_data", another_clusters_data),
    ("former_cluster", former_cluster),
    ("never_had_a_log", never_had_a_log),
    ("useless_data", useless_data),
    ("unreadable", unreadable),
    ("ending", ending),
    ("form", form),
    ("awaits_permit", awaits_permit),
    ("unreachable", unreachable),
    ("another_cluster_answers", another_cluster_answers),
    ("runs_elsewhere", runs_elsewhere),
    ("own_entry_prepared", own_entry_prepared),
    ("own_entry_learner", own_entry_learner),
    ("own_entry_voter", own_entry_voter),
    ("collision", collision),
    ("stray_learner", stray_learner),
    ("add_not_accepted", add_not_accepted),
    ("add", add),
];

/// Returns the name of the first matching row, and its step.
pub fn decide(facts: &Facts) -> (&'static str, Step) {
    decide_by(ROWS, facts)
}

/// Decides like [`decide`], but by other rows. Tests leave out single rows to show what each of them prevents.
pub fn decide_by<'a>(
    rows: impl IntoIterator<Item = &'a (&'static str, Row)>,
    facts: &Facts,
) -> (&'static str, Step) {
    let matched = rows.into_iter().find_map(|(name, row)| Some((*name, row(facts)?)));
    match (&facts.controller_view, matched) {
        (Err(fault), Some((_, Step::Start))) if facts.unanswered_for < START_WITHOUT_API_SERVER => {
            let message = format!(
                "{fault}; only the API server knows whether this volume was put back to an older state: etcd starts without \
                 its answer after {} s",
                START_WITHOUT_API_SERVER.as_secs()
            );
            ("api_server", wait(WaitReason::ApiServer, message))
        }
        (_, Some(row @ (_, Step::Start | Step::Wait(_)))) | (Ok(_), Some(row)) => row,
        // Only a start on existing data is safe without what the API server knows.
        (Err(fault), _) => ("api_server", wait(WaitReason::ApiServer, fault.clone())),
        (Ok(_), None) => ("no_row", no_row()),
    }
}

fn no_row() -> Step {
    wait(
        WaitReason::Configuration,
        "what is in the volume and what the cluster says don't go together: please report it",
    )
}

fn wait(why: WaitReason, message: impl Into<String>) -> Step {
    Step::Wait(Blocked::new(why, message))
}

/// Returns the ids of the log's member and cluster, or `None` if there is no readable log.
fn log(facts: &Facts) -> Option<(MemberId, ClusterId)> {
    match facts.data {
        Data::Log { member, cluster } => Some((member, cluster)),
        Data::None | Data::Half | Data::Unreadable(_) => None,
    }
}

/// Returns the log's member id and the running cluster, if the log belongs to that cluster.
fn own_cluster(facts: &Facts) -> Option<(MemberId, &Live)> {
    let (member, cluster) = log(facts)?;
    facts.live().filter(|live| live.cluster == cluster).map(|live| (member, live))
}

fn find(live: &Live, id: MemberId) -> Option<&Member> {
    live.members.iter().find(|member| member.id == id)
}

/// Returns text that names the pod's `PersistentVolumeClaim`, for messages.
fn claim(facts: &Facts) -> String {
    format!("the PVC of pod {}", facts.pod())
}

/// Prevents a copy of a volume from running. etcd takes its peers from its data, so it would act as the original's member.
fn another_namespaces_data(facts: &Facts) -> Option<Step> {
    let member::Owner { name, namespace, .. } = &facts.config.owner;
    let origin = facts.record.copied_from(namespace)?;
    let message = format!(
        "{} is a copy from the namespace {origin}, and must not contact the cluster there. To make it a cluster of its own: \
         etcd-warden recover {name} -n {namespace}",
        claim(facts)
    );
    Some(wait(WaitReason::ForeignData, message))
}

fn leave(facts: &Facts) -> Option<Step> {
    if let Some(MembershipState::Left { id, .. }) = facts.own_record().map(|record| &record.membership) {
        return Some(left(facts, *id));
    }
    let request = facts.controller_view()?.removal_request.as_ref()?;
    let Some((member, _)) = log(facts) else {
        let in_list = facts.live().and_then(|live| entry::own(facts, live)).map(|member| member.id);
        let is_own = [facts.recorded_id(), in_list].contains(&Some(request.member));
        return is_own.then_some(Step::Leave(request.member));
    };
    if is_member_of_another_etcd(facts, member) {
        return None;
    }
    // A cluster that doesn't answer may have no quorum without this very member. So it runs until the others can do without it.
    (member == request.member && facts.live().is_some()).then(|| leave_with_data(facts, member))
}

/// Whether the volume is that of another Etcd, whose member the cluster still has. The controller takes the id in a removal
/// request from the volume, so following it would remove that member.
fn is_member_of_another_etcd(facts: &Facts, member: MemberId) -> bool {
    let Some(written) = facts.record().and_then(|record| record.config.as_ref()) else { return false };
    let is_listed = facts.live().is_some_and(|live| find(live, member).is_some());
    is_listed && written.owner.name != facts.config.owner.name
}

/// Leaves the cluster by the id on the volume. If the volume was exchanged, the list may have this member by another id, too.
/// Then it only forgets the one that is out, and leaves by the other one next.
fn leave_with_data(facts: &Facts, member: MemberId) -> Step {
    let has_another_id = own_cluster(facts).is_some_and(|(_, live)| {
        let is_out = find(live, member).is_none();
        is_out && live.members.iter().any(|other| entry::is_of(&facts.config, facts.ordinal, other))
    });
    if has_another_id { Step::Forget } else { Step::Leave(member) }
}

/// Notes that a member has left which wasn't wanted at that time. Another member has removed it, or its agent was stopped
/// before it could note that itself.
fn removed_as_planned(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    let is_planned =
        !facts.config.wants(facts.ordinal) || facts.config.departed.get(&facts.pod()) == Some(&member);
    (is_planned && find(live, member).is_none()).then(|| leave_with_data(facts, member))
}

/// Decides for a member that has left its cluster: it stays down. If it is wanted again, or if a new Etcd of the same name
/// got its `PersistentVolumeClaim`, the pod starts over once the member list shows that the member is gone.
fn left(facts: &Facts, id: MemberId) -> Step {
    let is_of_this_etcd = facts.own_record().is_some_and(|record| record.etcd == facts.config.owner.uid);
    let may_join = is_of_this_etcd || facts.config.source.is_some();
    match &facts.cluster {
        _ if is_of_this_etcd && !facts.config.wants(facts.ordinal) => {
            wait(WaitReason::Removed, format!("member {id} left the cluster, and stays down"))
        }
        Err(unseen) if may_join => wait(unseen.why, unseen.message.clone()),
        Ok(live) if may_join && find(live, id).is_none() => Step::Forget,
        _ if is_of_this_etcd => {
            wait(WaitReason::Removed, format!("member {id} left the cluster, whose list still has it"))
        }
        _ => {
            let message = format!(
                "{} is that of member {id}, which left its cluster with an earlier Etcd of this name: if nobody needs its \
                 data, delete the PVC and the pod",
                claim(facts)
            );
            wait(WaitReason::Removed, message)
        }
    }
}

/// Prevents a member from running on an older copy of its volume: it has forgotten what it acknowledged, and could help
/// to lose an acknowledged write. A record that is missing or can't be read proves nothing, but the log itself does.
fn rolled_back(facts: &Facts) -> Option<Step> {
    let (member, _) = log(facts)?;
    let is_recorded = || {
        let is_of_this_etcd = |record: &&Record| record.etcd == facts.config.owner.uid;
        facts.own_record().filter(is_of_this_etcd).is_some_and(|record| record.rolled_back == Some(member))
    };
    let proof = proof_of_rollback(facts, member)
        .or_else(|| is_recorded().then(|| "that was found before".to_owned()))?;
    let age = format!("{} was put back to an older state: {proof}", claim(facts));
    let Some((_, live)) = own_cluster(facts) else {
        return Some(wait(WaitReason::RolledBack, format!("{age}; {}", rollback_remedy(facts))));
    };
    replace_data(facts, live, member, &age)
}

/// Sets a listed member's data aside, as soon as the cluster would accept its replacement.
fn replace_data(facts: &Facts, live: &Live, member: MemberId, why: &str) -> Option<Step> {
    let blocker = blocker_of_replacement(facts, live, find(live, member)?);
    Some(blocker.map_or(Step::SetAside, |blocker| wait(blocker.why, format!("{why}; {}", blocker.message))))
}

/// Returns what proves that a volume holds less than its member had: fewer starts of etcd, or a shorter log. Returns
/// `None` if nothing does.
fn proof_of_rollback(facts: &Facts, member: MemberId) -> Option<String> {
    let seen = facts.seen(member)?;
    if let Some(starts) = facts.record().map(|record| record.starts).filter(|starts| *starts < seen.starts) {
        return Some(format!("etcd was started {starts} times on it, and {} times in all", seen.starts));
    }
    let last = facts.last_entry.filter(|last| *last < seen.committed)?;
    Some(format!("its log ends at entry {last}, and this member had committed entry {}", seen.committed))
}

/// Returns the volume's record with a note that the volume was rolled back. Nothing else shows it if the API server
/// doesn't answer later. Returns `None` if the volume wasn't rolled back, or has no record or already this note.
pub fn note_of_rollback(facts: &Facts) -> Option<Record> {
    let (member, _) = log(facts)?;
    let record = facts.own_record().filter(|record| record.rolled_back != Some(member))?;
    proof_of_rollback(facts, member)?;
    Some(Record { rolled_back: Some(member), ..record.clone() })
}

/// Returns what a person can do about a rolled-back volume while its cluster doesn't answer.
fn rollback_remedy(facts: &Facts) -> String {
    let Some(view) = facts.controller_view() else { return String::new() };
    let is_too = |sibling: &Sibling| match &sibling.volume {
        Some(Volume::Data { .. }) => sibling.why == Some(WaitReason::RolledBack),
        Some(Volume::Empty) => true,
        Some(Volume::Unreadable(_)) | None => false,
    };
    let member::Owner { name, namespace, .. } = &facts.config.owner;
    if view.siblings.iter().all(is_too) {
        return format!(
            "so are all volumes of this Etcd, as after a restore. To go on with what they hold, delete the Etcd and create \
             it again from its manifest: kubectl delete etcd {name} -n {namespace} keeps the PVCs. What was written later \
             is lost then. If other Etcds share the cluster, do that only if all their volumes were restored too"
        );
    }
    format!(
        "it waits until the others have a quorum, and then joins again: with what it has forgotten, it must not vote. If \
         half of the volumes are older or lost: etcd-warden recover {name} -n {namespace}"
    )
}

fn another_members_data(facts: &Facts) -> Option<Step> {
    let (member, _) = log(facts)?;
    let by_record =
        facts.record().filter(|record| record.pod != facts.pod()).map(|record| record.pod.clone());
    let by_list = || {
        let (_, live) = own_cluster(facts)?;
        let entry = find(live, member)?;
        let collides = entry.name == facts.name();
        let own = facts.own_record().is_some() || entry::own(facts, live).map(|own| own.id) == Some(member);
        (!own && !entry.name.is_empty() && !collides).then(|| entry.name.clone())
    };
    let by_sibling = || {
        let cloned = facts.sibling_data().find(|(_, sibling, _)| *sibling == member)?;
        facts.own_record().is_none().then(|| cloned.0.pod.clone())
    };
    let other = by_record.or_else(by_list).or_else(by_sibling)?;
    let claim = claim(facts);
    let is_removed = own_cluster(facts).is_some_and(|(_, live)| find(live, member).is_none());
    let message = if is_removed {
        format!(
            "{claim} holds the data of {other}, whose member {member} was removed from the cluster: delete the PVC and \
             the pod, and a new member joins"
        )
    } else {
        format!(
            "{claim} holds the data of {other} (member {member}): give each pod its own PVC again; nothing was changed"
        )
    };
    Some(wait(WaitReason::ForeignData, message))
}

/// Repeats a removal that etcd has not answered. This member's join had failed and it was removing itself, but the list
/// still has it as a learner. If it started instead, the old request could still take effect afterwards.
fn removal_without_answer(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    let gives_up =
        matches!(facts.own_record()?.membership, MembershipState::Rejoining { id, .. } if id == member);
    (gives_up && find(live, member)?.learner).then_some(Step::RemoveOwn(member))
}

fn own_data(facts: &Facts) -> Option<Step> {
    let (member, cluster) = log(facts)?;
    if facts.controller_view().and_then(|view| view.formed).is_some_and(|formed| formed != cluster) {
        return None;
    }
    let recorded = || {
        facts.own_record().is_some_and(|record| {
            let ids = (record.membership.id(), record.membership.cluster());
            let forming = matches!(record.membership, MembershipState::Bootstrapping { .. });
            record.etcd == facts.config.owner.uid && (forming || ids == (Some(member), Some(cluster)))
        })
    };
    // If there is no record, the API server knows whose data it is.
    let is_formed = || facts.controller_view().is_some_and(|view| view.formed == Some(cluster));
    let known = || facts.record().is_none() && is_formed() && facts.seen(member).is_some();
    let own = match &facts.cluster {
        Ok(live) => live.cluster == cluster && find(live, member).is_some(),
        Err(_) => recorded() || known(),
    };
    own.then_some(Step::Start)
}

fn removed_itself(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    let record = facts.own_record()?;
    let gives_up = matches!(record.membership, MembershipState::Rejoining { id, .. } if id == member);
    let gave_up = gives_up || record.given_up == Some(member);
    (gave_up && find(live, member).is_none()).then_some(Step::SetAside)
}

/// Sets aside a log with the id of a removed entry. etcd was started for the entry that was added last, but took the id
/// of the one that was removed before, because the peer that it asked lagged behind. No member owns that log, and the
/// new entry has never been used.
fn took_a_removed_id(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    let added = facts.recorded_id().filter(|id| *id != member)?;
    let is_learner = find(live, added).is_some_and(|entry| entry.learner);
    (is_learner && find(live, member).is_none()).then_some(Step::SetAside)
}

fn removed_by_somebody(facts: &Facts) -> Option<Step> {
    let (member, live) = own_cluster(facts)?;
    let message = format!(
        "member {member} was removed from cluster {}: delete {} and the pod to join again",
        live.cluster,
        claim(facts)
    );
    find(live, member).is_none().then(|| wait(WaitReason::Removed, message))
}

fn another_clusters_data(facts: &Facts) -> Option<Step> {
    let (member, cluster) = log(facts)?;
    let formed = facts.controller_view().and_then(|view| view.formed);
    let live = facts.live().map(|live| live.cluster);
    let sibling = facts.sibling_data().map(|(_, _, cluster)| cluster);
    let other = formed.into_iter().chain(live).chain(sibling).find(|other| *other != cluster)?;
    // A restored Etcd begins with one replica, so only the first pod can have restored data.
    let may_be_restored = facts.config.source.is_none() && facts.ordinal == 0;
    let restored =
        "; if it was restored, delete the Etcd, keep the PVC, and create it again with one replica";
    let message = format!(
        "{} holds data of member {member} of cluster {cluster}, and this is cluster {other}: if nobody needs that data, \
         delete the PVC and the pod{}; nothing was changed",
        claim(facts),
        if may_be_restored { restored } else { "" }
    );
    Some(wait(WaitReason::ForeignData, message))
}

fn former_cluster(facts: &Facts) -> Option<Step> {
    let (member, cluster) = log(facts)?;
    let unseen = facts.cluster.as_ref().err()?;
    let view = facts.controller_view()?;
    // The cluster may have no quorum without this very member, so one peer that lists it is proof enough.
    if facts.came_from_elsewhere()
        && facts.peers.iter().any(|peer| peer.cluster == cluster && peer.lists(member))
    {
        return Some(Step::Start);
    }
    if facts.config.source.is_some() {
        let message = format!(
            "{}; {} holds member {member} of cluster {cluster} already: it is started once another member of that cluster \
             answers at its peer URL",
            unseen.message,
            claim(facts)
        );
        return Some(wait(unseen.why, message));
    }
    let needed = quorum(usize::try_from(facts.config.replicas).unwrap_or(usize::MAX));
    let volumes = 1 + facts.sibling_data().filter(|(_, _, of)| *of == cluster).count();
    let unknown: Vec<&str> =
        view.siblings.iter().filter(|pod| pod.volume.is_none()).map(|pod| pod.pod.as_str()).collect();
    let next = if unknown.is_empty() {
        ": if that cluster had another number of members, create the Etcd again with that, over its PVCs; if their volumes \
         are lost, restore a backup"
            .to_owned()
    } else {
        format!(", {} not heard of yet", unknown.join(", "))
    };
    let message = format!(
        "{} holds member {member} of a former cluster {cluster}; {volumes} of {needed} volumes that a quorum needs are \
         there{next}",
        claim(facts)
    );
    Some(if volumes >= needed { Step::Start } else { wait(WaitReason::DataLost, message) })
}

/// Repeats a bootstrap that left no log, whatever went wrong, while its permit is valid: etcd has acknowledged nothing.
/// If another pod had the volume before, removes the entry that it added and forgets its record.
fn never_had_a_log(facts: &Facts) -> Option<Step> {
    let record = facts.record().filter(|_| matches!(facts.data, Data::Half | Data::None))?;
    if record.pod != facts.pod() {
        let begun = record.membership.had_no_log();
        return begun.then(|| entry_of_another_pod(facts, record).unwrap_or(Step::Forget));
    }
    let MembershipState::Bootstrapping { token } = &record.membership else { return None };
    let view = facts.controller_view()?;
    let permit = view.permit.as_ref().filter(|permit| permit.token == *token && may_bootstrap(facts, permit));
    Some(permit.map_or(Step::Forget, |permit| Step::Bootstrap(permit.clone())))
}

/// Returns the step that removes the entry which another pod of this Etcd added, and for which etcd never ran. Only
/// this record shows which pod added it. If it stayed in the list, no other member could join.
fn entry_of_another_pod(facts: &Facts, record: &Record) -> Option<Step> {
    let (MembershipState::Asked { cluster } | MembershipState::Prepared { cluster, .. }) = record.membership
    else {
        return None;
    };
    let is_of_this_etcd = record.etcd == facts.config.owner.uid;
    let live = match &facts.cluster {
        Ok(live) => Some(live).filter(|live| is_of_this_etcd && live.cluster == cluster)?,
        Err(unseen) => return is_of_this_etcd.then(|| wait(unseen.why, unseen.message.clone())),
    };
    let added = |member: &&Member| match record.membership.id() {
        Some(id) => member.id == id,
        None => (0..facts.config.replicas).any(|ordinal| {
            facts.config.pod(ordinal) == record.pod && entry::is_of(&facts.config, ordinal, member)
        }),
    };
    live.members
        .iter()
        .filter(|member| member.never_started())
        .find(added)
        .map(|entry| Step::RemoveStray(entry.id))
}

/// Sets aside data that the cluster can do without, while the cluster answers: without a log, etcd has acknowledged
/// nothing, and a learner's data is a copy.
fn useless_data(facts: &Facts) -> Option<Step> {
    let without_log = facts.data == Data::Half;
    let of_learner = |live| entry::own(facts, live).is_some_and(|own| own.learner);
    match &facts.cluster {
        Ok(live) => {
            let useless = without_log || matches!(facts.data, Data::Unreadable(_)) && of_learner(live);
            useless.then_some(Step::SetAside)
        }
        Err(unseen) => {
            let may_turn_out = without_log && facts.own_record().is_some();
            may_turn_out.then(|| wait(unseen.why, unseen.message.clone()))
        }
    }
}

fn unreadable(facts: &Facts) -> Option<Step> {
    let fault = match (&facts.data, &facts.record) {
        (Data::Unreadable(fault), _) => fault.clone(),
        // If the cluster answers, an empty volume has lost its data, whatever its record contained.
        (Data::None, RecordState::Unreadable(fault)) if facts.live().is_none() => {
            let message = format!(
                "{} has no data, and its record can't be read ({fault}), so it may have been a member's: to begin with an \
                 empty volume, delete the PVC and the pod",
                claim(facts)
            );
            return Some(wait(WaitReason::DataLost, message));
        }
        (Data::Half, _) => "half a data directory, without a log".to_owned(),
        (Data::None | Data::Log { .. }, _) => return None,
    };
    let message = format!(
        "{} holds what can't be read ({fault}), and nothing was changed. While the other members have a quorum, delete the \
         PVC and the pod: the member joins again",
        claim(facts)
    );
    Some(wait(WaitReason::DataLost, message))
}

/// Whether this member has no data and belongs to a cluster: to the one that it is to join, or to one that is known to
/// be this Etcd's. A cluster that merely answers proves nothing.
fn belongs(facts: &Facts) -> bool {
    facts.data == Data::None && (facts.config.source.is_some() || facts.was_formed())
}

/// Prevents joins of members that aren't wanted any more. The controller relies on this: a member that reports this reason
/// has no entry in the member list and won't add itself later.
fn ending(facts: &Facts) -> Option<Step> {
    let own = |live| entry::own(facts, live).filter(|own| !answers_elsewhere(own));
    let has_entry =
        facts.live().is_some_and(|live| own(live).or_else(|| entry::added(facts, live)).is_some());
    let message = if facts.config.ending {
        "the Etcd is being deleted: no member joins any more".to_owned()
    } else {
        format!("the Etcd is reduced to {} members: this one doesn't join any more", facts.config.remaining())
    };
    let is_wanted = facts.config.wants(facts.ordinal);
    (!is_wanted && belongs(facts) && !has_entry).then(|| wait(WaitReason::Terminating, message))
}

fn form(facts: &Facts) -> Option<Step> {
    let view = facts.controller_view()?;
    let permit = view.permit.as_ref()?;
    let untouched = facts.data == Data::None && facts.record == RecordState::None;
    let unused = view.used_permit.as_deref() != Some(&permit.token);
    (untouched && unused && may_bootstrap(facts, permit)).then(|| Step::Bootstrap(permit.clone()))
}

/// Whether this pod may bootstrap by this permit. A pod that sees the permit late finds others that have bootstrapped
/// by it already, or even serve. Their cluster must then be the only one, and must list this member with the id that
/// the permit gives it. Once a cluster is recorded, no permit is valid any more.
fn may_bootstrap(facts: &Facts, permit: &BootstrapPermit) -> bool {
    let never_formed =
        facts.config.source.is_none() && facts.controller_view().is_some_and(|view| view.formed.is_none());
    let ours = permit.token.strip_prefix(&facts.config.owner.uid).is_some_and(|rest| rest.starts_with('/'));
    let forms = |cluster| permit.cluster() == Some(cluster);
    let begun = facts.sibling_data().all(|(_, _, cluster)| forms(cluster));
    let is_as_formed = |own: &Member| !own.learner && permit.member(&facts.name()) == Some(own.id);
    let awaited = |live: &Live| forms(live.cluster) && entry::own(facts, live).is_some_and(is_as_formed);
    never_formed && ours && begun && facts.live().is_none_or(awaited)
}

/// Waits for a bootstrap permit. A pod with an empty volume needs one if there is no cluster to join and no cluster of
/// this Etcd is recorded yet.
fn awaits_permit(facts: &Facts) -> Option<Step> {
    let view = facts.controller_view()?;
    let is_new = facts.data == Data::None && facts.recorded_id().is_none();
    if !is_new || facts.config.source.is_some() || view.formed.is_some() {
        return None;
    }
    let is_own = |live: &&Live| match &view.permit {
        Some(permit) => permit.cluster() == Some(live.cluster),
        None => live.members.iter().any(|other| entry::is_sibling(&facts.config, other)),
    };
    let begun: Vec<&str> = facts.sibling_data().map(|(sibling, ..)| sibling.pod.as_str()).collect();
    let (name, namespace) = (&facts.config.owner.name, &facts.config.owner.namespace);
    Some(match facts.live() {
        Some(live) if begun.is_empty() && !is_own(&live) => wait(
            WaitReason::SourceMismatch,
            format!(
                "cluster {} answers at the Service {name}-client, and this Etcd has none yet: something of that name leads to \
                 another cluster, which is not joined. Rename or delete it: kubectl get service,endpointslices -n {namespace}",
                live.cluster
            ),
        ),
        _ if begun.is_empty() => wait(
            WaitReason::AwaitingBootstrap,
            "waits for the controller to start the cluster, which it does once every pod has reported",
        ),
        _ => wait(
            WaitReason::AwaitingBootstrap,
            format!(
                "{} has data already, and this volume is empty: waits for the controller to start this member, or for a \
                 quorum of the others, which replaces it",
                begun.join(", ")
            ),
        ),
    })
}

fn unreachable(facts: &Facts) -> Option<Step> {
    let unseen = facts.cluster.as_ref().err().filter(|_| belongs(facts))?;
    let view = facts.controller_view()?;
    let empty = |sibling: &Sibling| sibling.volume == Some(Volume::Empty);
    let all = view.siblings.len() + 1 == usize::try_from(facts.config.replicas).unwrap_or(usize::MAX);
    if facts.config.source.is_none() && all && view.siblings.iter().all(empty) {
        let message = "every member of this Etcd has lost its data. Unless an Etcd that joined its cluster still has it, \
                       restore a backup; or delete the Etcd and create it again, to start empty";
        return Some(wait(WaitReason::DataLost, message));
    }
    let lost = view.starts_seen.iter().max_by_key(|seen| seen.starts);
    let (Some(lost), None) = (lost, facts.recorded_id()) else {
        return Some(wait(unseen.why, unseen.message.clone()));
    };
    let member::Owner { name, namespace, .. } = &facts.config.owner;
    let remedy = if facts.sibling_data().next().is_some() {
        format!("restore a backup, or run etcd-warden recover {name} -n {namespace}")
    } else {
        "restore a backup".to_owned()
    };
    let message = format!(
        "{}; {} is empty, where member {} was: it joins again once the others have a quorum; if most volumes are lost, {remedy}",
        unseen.message,
        claim(facts),
        lost.member
    );
    Some(wait(WaitReason::DataLost, message))
}

fn another_cluster_answers(facts: &Facts) -> Option<Step> {
    let live = facts.live().filter(|_| belongs(facts))?;
    let formed = facts.controller_view()?.formed.or_else(|| facts.own_record()?.membership.cluster())?;
    let message = format!(
        "cluster {} answers at the endpoints, and the recorded one is {formed}: look where they lead to",
        live.cluster
    );
    (live.cluster != formed).then(|| wait(WaitReason::SourceMismatch, message))
}

/// Returns the cluster and this member's own entry in it, if the volume has no data.
fn entry_without_data(facts: &Facts) -> Option<(&Live, &Member)> {
    let live = facts.live().filter(|_| belongs(facts))?;
    Some((live, entry::own(facts, live)?))
}

/// Protects a member that answers, although this volume has no data: it belongs to a namesake, whose name and URL look like this
/// member's.
fn runs_elsewhere(facts: &Facts) -> Option<Step> {
    let (_, own) = entry_without_data(facts)?;
    let message = format!(
        "{} answers, and the volume of this pod is empty, so it runs elsewhere: in an Etcd of that name in another Kubernetes \
         cluster, mostly. If so, delete this one and create it under another name; nothing was changed",
        own.title()
    );
    answers_elsewhere(own).then(|| wait(WaitReason::Collision, message))
}

/// Whether a member runs that this pod, without data, can't be running.
const fn answers_elsewhere(own: &Member) -> bool {
    own.healthy_for.is_some() && !own.never_started()
}

/// Starts a member that was added and has never run. If its entry votes, or a start was observed, the member had data,
/// and the volume was rolled back to the moment before.
fn own_entry_prepared(facts: &Facts) -> Option<Step> {
    let (_, own) = entry_without_data(facts)?;
    let was_started = !own.learner || facts.seen(own.id).is_some_and(|seen| seen.starts > 0);
    (facts.is_prepared(own.id) && !was_started).then_some(Step::StartExisting(own.id))
}

fn own_entry_learner(facts: &Facts) -> Option<Step> {
    let (_, own) = entry_without_data(facts)?;
    let is_known = facts.recorded_id() == Some(own.id) || facts.seen(own.id).is_some();
    // A namesake in another Kubernetes cluster may have added it, and may still start it. So it doesn't become this member's id.
    let remove = || if is_known { Step::RemoveOwn(own.id) } else { Step::RemoveStray(own.id) };
    own.learner.then(remove)
}

fn own_entry_voter(facts: &Facts) -> Option<Step> {
    let (live, own) = entry_without_data(facts)?;
    let lost = |blocker: Blocked| wait(blocker.why, format!("its disk was lost; {}", blocker.message));
    Some(blocker_of_replacement(facts, live, own).map_or(Step::RemoveOwn(own.id), lost))
}

fn collision(facts: &Facts) -> Option<Step> {
    let live = facts.live().filter(|_| belongs(facts))?;
    let other = entry::collision(facts, live)?;
    Some(wait(WaitReason::Collision, format!("{}; nothing was changed", collides(facts, other))))
}

/// Explains a collision and how to resolve it. An Etcd's name can't be changed, and neither can the URLs that follow
/// from it.
fn collides(facts: &Facts, other: &Member) -> String {
    let (name, title) = (facts.name(), other.title());
    if other.never_started() && entry::is_of(&facts.config, facts.ordinal, other) {
        return format!(
            "{title} has this member's URL, and nothing shows who added it: an earlier pod whose volume is lost, or an Etcd \
             of that name in another Kubernetes cluster. It is removed if it hasn't started after {} s, and this member \
             joins then",
            facts.patience.as_secs()
        );
    }
    if entry::is_of(&facts.config, facts.ordinal, other) {
        return format!(
            "{title} has this member's name and URL, and nothing shows that it was this Etcd's: an Etcd of that name in \
             another Kubernetes cluster may have joined. If so, delete this one and create it under another name, since \
             memberNamePrefix leaves the URL as it is. If that member is gone for good, remove it: etcdctl member remove {}",
            other.id
        );
    }
    if other.name == name {
        return format!(
            "its name {name} is that of {title}, a member of another Etcd of that name, mostly: create one of the two \
             again, under another name or with memberNamePrefix"
        );
    }
    format!(
        "its peer URL {} is that of {title}: take it off that member (etcdctl member update {} --peer-urls=…), or give \
         this Etcd another name",
        facts.config.peer_urls(facts.ordinal).join(" or "),
        other.id
    )
}

fn stray_learner(facts: &Facts) -> Option<Step> {
    let live = facts.live().filter(|_| belongs(facts))?;
    entry::stray(facts, live).map(|stray| Step::RemoveStray(stray.id))
}

fn add_not_accepted(facts: &Facts) -> Option<Step> {
    let live = facts.live().filter(|_| belongs(facts))?;
    blocker_of_add(facts, live).map(Step::Wait)
}

fn add(facts: &Facts) -> Option<Step> {
    (facts.live().is_some() && belongs(facts)).then_some(Step::Add)
}

#[cfg(test)]
mod invariants;
#[cfg(test)]
mod tests;
