//! Decides whether a member is removed at the controller's request. A stopped etcd's agent follows
//! these requests in the same way.
//!
//! There are two kinds of request. A *removal* asks the agent's own member to leave. An *eviction*
//! names any member by id, name and URLs, such as one of the source. It has nothing to do with the
//! eviction of a pod.

use std::time::Duration;

use super::{MemberList, RunningFacts, RunningStep};
use crate::agent::decide::facts::{Live, Member, describe_awaited};
use crate::agent::decide::{Blocker, entry};
use crate::base::member::{EvictionRequest, MemberId, WaitReason, quorum};
use crate::etcd::source_names::needs_alias;

/// What an agent does about a request to remove a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum EvictionStep {
    /// The member is no longer listed.
    Done,
    /// Remove the member with the request's id.
    Remove { name: String },
    /// Report why the member is still listed.
    Wait(String),
    /// Report that the id belongs to another member than the request describes.
    Reject(String),
}

/// Removes the agent's own member on request, if the other voters can spare it.
pub(super) fn leave(facts: &RunningFacts<'_>) -> Option<RunningStep> {
    if facts.requests?.removal != Some(facts.own) {
        return None;
    }

    facts.with_members(|members| {
        let live = members.ok()?;
        blocker_of_leave(&live, facts.own).is_none().then_some(RunningStep::Leave(live.cluster))
    })
}

/// Reports why the agent's own member can't leave yet. The earlier row `leave` has already asked
/// for the member list.
pub(super) fn await_departure(facts: &RunningFacts<'_>) -> Option<RunningStep> {
    if facts.requests?.removal != Some(facts.own) {
        return None;
    }

    let blocker = match facts.members? {
        Ok(live) => blocker_of_leave(&live, facts.own)?,
        Err(error) => Blocker::new(error.why, format!("is to leave; {}", error.message)),
    };
    Some(RunningStep::AwaitDeparture(blocker))
}

pub(super) fn evict(facts: &RunningFacts<'_>) -> Option<RunningStep> {
    let request = facts.requests?.eviction.as_ref()?;
    facts.with_members(|members| Some(RunningStep::Evict(decide_eviction(request, members))))
}

/// Returns the step for a request to remove a member.
pub(crate) fn decide_eviction(request: &EvictionRequest, members: MemberList<'_>) -> EvictionStep {
    let live = match members {
        Ok(live) => live,
        Err(error) => return EvictionStep::Wait(error.message.clone()),
    };
    let member = match evicted(&live, request) {
        Ok(Some(member)) => member,
        Ok(None) => return EvictionStep::Done,
        Err(message) => return EvictionStep::Reject(message),
    };

    match blocker_of_leave(&live, member.id) {
        Some(blocker) => EvictionStep::Wait(format!("{} {}", member.name, blocker.message)),
        None => EvictionStep::Remove { name: member.name.clone() },
    }
}

/// Returns the member that this agent is asked to remove, or `None` if its id is no longer listed.
/// Fails if the member with that id has another name or other peer URLs than the request. The name
/// alone isn't enough, since a member of an Etcd that joined later may have the same name.
pub(crate) fn evicted<'a>(
    live: &'a Live,
    request: &EvictionRequest,
) -> Result<Option<&'a Member>, String> {
    let Some(member) = live.member(request.member) else {
        return Ok(None);
    };

    let shares_url = !entry::urls_ignoring_scheme(&member.peer_urls)
        .is_disjoint(&entry::urls_ignoring_scheme(&request.peer_urls));
    // The request has an alias in place of a name that the spec can't hold, such as `default`.
    let name_matches = member.name == request.name || needs_alias(&member.name);
    if name_matches && shares_url {
        return Ok(Some(member));
    }

    Err(format!(
        "{} isn't removed, since it should be {} at {}: if it can go, remove it: \
         etcdctl member remove {}",
        member.title(),
        request.name,
        request.peer_urls.join(" "),
        member.id
    ))
}

/// Returns why a member can't leave now, or `None`. Nothing blocks a learner or an unlisted member.
/// A voter may leave only while the others keep quorum.
pub(crate) fn blocker_of_leave(live: &Live, id: MemberId) -> Option<Blocker> {
    let leaving = live.member(id).filter(|member| !member.learner)?;
    let remaining: Vec<&Member> = live.voters().filter(|voter| voter.id != leaving.id).collect();
    let healthy = remaining.iter().filter(|voter| voter.healthy_for.is_some()).count();
    if remaining.is_empty() {
        let message = "is to leave, and is the only voter: the cluster would end with it";
        return Some(Blocker::new(WaitReason::Unhealthy, message));
    }

    let needed = quorum(remaining.len());
    if healthy >= needed {
        return None;
    }

    let message = format!(
        "is to leave; {healthy} of the {} other voters are healthy, and {needed} must be: waits \
         for {}",
        remaining.len(),
        describe_awaited(&remaining, Duration::ZERO)
    );
    Some(Blocker::new(WaitReason::Unhealthy, message))
}
