//! `syncAuthentication`: gives the cluster the users and passwords in the Secrets, and enables or
//! disables authentication as the spec says.
//!
//! A *revision* here is no revision of etcd's keys, but a text that identifies the cluster and the
//! wanted passwords. `status.authenticationRevision` has the last one that was applied.

use serde::Deserialize;

use super::kind::{
    NOT_READY, Next, OperationError, OperationKind, StageEntry, available_pods, check_alone,
    end_with, follow_task,
};
use crate::base::member::security::{Logins, PASSWORD};
use crate::base::member::users::Users;
use crate::base::member::{Authentication, PasswordRef, Task};
use crate::controller::etcd::Etcd;
use crate::controller::observe::security::Security;
use crate::controller::observe::{Observed, Pod};
use crate::controller::plan::{Cost, Priority, Progress, Proposal, Write};
use crate::controller::render::protection::SECURITY_HASH;
use crate::controller::render::users::wanted_users;
use crate::controller::way_out::Stall;
use crate::etcd::Operation;
use crate::etcd::desired::OwnSecret;
use crate::etcd::operation::{OpStage, OpState};

pub(crate) const NAME: &str = "syncAuthentication";
/// Takes the place of a revision if authentication is to be disabled.
const DISABLED: &str = "disabled";

#[derive(Debug, Deserialize)]
pub(super) struct SyncAuthentication {}

/// Lists the wanted users for the agents, and finds the latest result of their logins.
pub(crate) fn shape_users(observed: &mut Observed, security: &mut Security) {
    let Some(wanted) = &security.wanted.authentication else { return };
    let Some(Ok(revision)) = &security.passwords else { return };
    // The users are listed in the ConfigMap only once an agent reports logins, and so can read the
    // list. Then the list stays: while the only member restarts, no pod reports, and its open task
    // still needs the list.
    let is_listed = observed.inputs.config_map().is_some_and(|map| map.entry(Users::KEY).is_some());
    if !is_listed && observed.inputs.pods.iter().all(|pod| logins(pod).is_none()) {
        return;
    }

    let users = wanted_users(&observed.inputs.etcd, &wanted.root)
        .ok()
        .map(|users| Users { revision: revision.clone(), ..users });
    let reported = observed.inputs.pods.iter().filter(|pod| pod.proves_quorum()).filter_map(logins);
    // etcd's `auth_revision` counts the changes to users. At the same count, a rejection wins.
    let latest = reported
        .filter(|logins| logins.revision == *revision)
        .max_by_key(|logins| (logins.auth_revision, logins.rejected.is_some()))
        .cloned();
    observed.target.users = users;
    security.logins = latest;
}

/// Returns the result of an agent's logins. `None` without a report, or for an agent of a release
/// that knows no declared users.
fn logins(pod: &Pod) -> Option<&Logins> {
    pod.security()?.logins.as_ref()
}

/// Returns the revision of the users that the cluster has yet to get. In a shared cluster, only the
/// cluster's owner changes users.
pub(crate) fn pending_authentication(observed: &Observed) -> Option<&str> {
    let security = &observed.security;
    let applied = observed.inputs.etcd.status.authentication_revision.as_ref();
    // `wanted` is what the spec asks for, and `next` what the pod template gets for now.
    if security.shares_users || security.next.authentication.is_none() {
        return None;
    }
    if security.wanted.authentication.is_none() {
        let is_enabled =
            applied.is_some() || security.authentication == Some(Authentication::Enabled);
        return is_enabled.then_some(DISABLED);
    }
    let Some(Ok(wanted)) = &security.passwords else { return None };

    let is_outdated =
        applied != Some(wanted) || security.authentication == Some(Authentication::Disabled);
    is_outdated.then_some(wanted)
}

pub(crate) fn authentication(observed: &Observed) -> Progress {
    if let Some(Err(why)) = &observed.security.passwords {
        return Stall::from_secret(why.to_string()).into();
    }
    if pending_authentication(observed).is_none() || observed.target.pods == 0 {
        return Progress::Done;
    }
    Progress::Working("authentication is being changed".to_owned())
}

/// Returns `status.authenticationRevision`, given the records of the operations after this
/// decision.
pub(crate) fn authentication_revision(
    observed: &Observed,
    records: &[Operation],
) -> Option<String> {
    let before = &observed.inputs.etcd.status;
    let was_active = |id: &String| before.active_operations().any(|before| before.id == *id);
    let mut succeeded =
        records.iter().filter(|record| record.kind == NAME && record.is(OpState::Succeeded));
    if succeeded.any(|operation| was_active(&operation.id)) {
        return observed.security.passwords.clone()?.ok();
    }
    before.authentication_revision.clone()
}

impl OperationKind for SyncAuthentication {
    fn describe(&self) -> String {
        "the users get the passwords in their Secrets, and authentication is enabled or disabled \
         as the spec says"
            .to_owned()
    }

    fn admit(&self, etcd: &Etcd, _: u32) -> Result<(), OperationError> {
        check_alone(etcd, "whose clients would be affected")
    }

    fn next(&self, observed: &Observed, operation: &Operation, _: &[Operation]) -> Next {
        let inputs = &observed.inputs;
        let security = &observed.security;
        let failed = |why: &str| Next::Failed(OperationError::new(NOT_READY, why));
        let (revision, task) = match &security.wanted.authentication {
            None if security.next.authentication.is_none() => {
                return failed("the spec doesn't ask for authentication");
            }
            None => (DISABLED, Task::DisableAuthentication),
            Some(wanted) => match &security.passwords {
                Some(Ok(revision)) => {
                    (revision.as_str(), task_to_enable(observed, &wanted.root, revision))
                }
                Some(Err(why)) => return failed(&why.to_string()),
                None => return Next::Waits("there is no cluster yet".to_owned()),
            },
        };

        // A result only counts for the passwords that were asked for.
        let request_id = format!("{}, {revision}", operation.request_id());
        if let Some(next) = follow_task(observed, operation, OpStage::Sync, &request_id) {
            return next;
        }
        if let Some(result) = operation.results.first() {
            return end_with(result);
        }

        // An agent without the key that signs tokens would be locked out. While its etcd starts, an
        // agent reports neither a role nor a key, so then only an outdated `SECURITY_HASH` counts.
        let lacks_key =
            |pod: &Pod| !has_key(pod) && (pod.is_voter() || inputs.differs_in(pod, SECURITY_HASH));
        let has_all_pods = (0..observed.target.members)
            .all(|ordinal| inputs.pod(ordinal).is_some_and(|pod| pod.report().is_some()));

        let enables_authentication =
            security.authentication != Some(Authentication::Enabled) && revision != DISABLED;
        if enables_authentication && (!has_all_pods || inputs.pods.iter().any(lacks_key)) {
            return Next::Waits(
                "waits until all members have the key that signs tokens".to_owned(),
            );
        }

        // Only an agent that reports logins knows `SyncUsers`.
        let knows_task =
            |pod: &Pod| !matches!(task, Task::SyncUsers { .. }) || logins(pod).is_some();
        let pod = match available_pods(observed)
            .filter(|pod| has_key(pod))
            .min_by_key(|pod| !knows_task(pod))
        {
            None => return Next::Waits("no member has a quorum".to_owned()),
            Some(pod) if knows_task(pod) => pod,
            Some(_) => {
                return Next::Waits("waits until a member runs the present etcd-warden".to_owned());
            }
        };

        let message = format!("{} is asked to change the users", pod.name);
        let stage = StageEntry::new(OpStage::Sync, Some(inputs.etcd.member(pod.ordinal)), message);
        Next::Propose(
            stage,
            Proposal::new(Write::task(pod, request_id, task), Cost::Turn, Priority::Repair),
        )
    }
}

/// Chooses `SyncUsers` if the agents get a list of users, or the spec declares users. Otherwise it
/// chooses `EnableAuthentication`, which agents of earlier releases know too.
fn task_to_enable(observed: &Observed, root: &PasswordRef, revision: &str) -> Task {
    if observed.target.users.is_some() || !observed.inputs.etcd.desired().users().is_empty() {
        return Task::SyncUsers { revision: revision.to_owned() };
    }
    let application =
        PasswordRef::new(OwnSecret::Binding.name(&observed.inputs.etcd.name), PASSWORD);
    Task::EnableAuthentication { root: root.clone(), application }
}

/// Whether the agent in a pod signs its own tokens. Only such an agent reports whether
/// authentication is enabled.
fn has_key(pod: &Pod) -> bool {
    let reported = pod.security().and_then(|report| report.authentication);
    matches!(reported, Some(Authentication::Enabled | Authentication::Disabled))
}
