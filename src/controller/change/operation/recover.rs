//! `recover`: after the quorum is lost for good, a new cluster begins with the data of a surviving
//! member. The voters of other owners must be declared lost, and the agents must find them silent.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::kind::{NO_MEMBER, NOT_READY, OperationError};
use super::succession::{DataOrigin, Successor, check_unshared};
use crate::base::member::ClusterId;
use crate::base::text::in_shell;
use crate::controller::etcd::Etcd;
use crate::controller::observe::Observed;
use crate::controller::observe::membership::has_quorum;
use crate::controller::way_out::{Command, WayOut};
use crate::etcd::ConditionType;

pub(super) const NAME: &str = "recover";

#[derive(Debug, Deserialize)]
pub(super) struct Recover {
    /// The member whose data is used. By default, the member with the newest WAL.
    member: Option<String>,
    /// The voters of other owners that a person has declared lost.
    #[serde(default)]
    lost: Vec<String>,
}

impl Recover {
    fn quorate_error(&self, etcd: &Etcd) -> OperationError {
        let consequence = if self.lost.is_empty() {
            "so that lost members join again by themselves".to_owned()
        } else {
            format!(
                "and needs no recovery to go on without {}: see \
                 `etcd-warden explain docs/migrate.md`",
                self.lost.join(", ")
            )
        };
        OperationError::new("ERR_QUORATE", format!("{} has a quorum, {consequence}", etcd.name))
    }

    /// Returns the command line of this request, corrected to declare exactly the voters of other
    /// owners lost.
    fn corrected_command(&self, etcd: &Etcd) -> String {
        let others = &etcd.status.other_voters;
        let command = if others.is_empty() {
            Command::Recover
        } else {
            Command::RecoverWithout(others.clone())
        };
        let from = self.member.as_ref().map(|member| format!(" --from {}", in_shell(member)));
        WayOut::run(etcd, command).command(etcd) + &from.unwrap_or_default()
    }
}

impl Successor for Recover {
    fn begins_with(&self) -> String {
        format!(
            "the data of {}",
            self.member.as_deref().unwrap_or("the member with the newest log")
        )
    }

    fn member(&self) -> Option<&str> {
        self.member.as_deref()
    }

    fn gives_up_others(&self) -> bool {
        !self.lost.is_empty()
    }

    fn check_others(&self, etcd: &Etcd) -> Result<(), OperationError> {
        let others: BTreeSet<&str> = etcd.status.other_voters.iter().map(String::as_str).collect();
        // No other voter is known. During a join, the source's voters may just be unknown yet, and
        // `check_unshared` rejects the request whatever it declares lost.
        if others.is_empty() && (self.lost.is_empty() || etcd.is_joining()) {
            return check_unshared(etcd);
        }

        let lost: BTreeSet<&str> = self.lost.iter().map(String::as_str).collect();
        let command = self.corrected_command(etcd);
        if let Some(unknown) = lost.difference(&others).next() {
            let message = format!("{unknown:?} is no voter of another owner. Run: {command}");
            return Err(OperationError::new(NO_MEMBER, message));
        }

        let unnamed: Vec<&str> = others.difference(&lost).copied().collect();
        if unnamed.is_empty() {
            return Ok(());
        }
        let consequence = format!(
            "which would continue as a second cluster. If all other voters are lost for good, \
             run: {command}"
        );
        Err(OperationError::shared(etcd, &unnamed.join(", "), &consequence))
    }

    fn check(&self, etcd: &Etcd, pods: u32) -> Result<(), OperationError> {
        if pods == 0 {
            let message = format!(
                "{} is hibernated: set its spec.replicas, and see whether it has a quorum",
                etcd.name
            );
            return Err(OperationError::new(NOT_READY, message));
        }
        if etcd.status.holds(ConditionType::Ready) { Err(self.quorate_error(etcd)) } else { Ok(()) }
    }

    fn origin(
        &self,
        observed: &Observed,
        present: ClusterId,
    ) -> Result<DataOrigin, OperationError> {
        if has_quorum(observed) {
            return Err(self.quorate_error(&observed.inputs.etcd));
        }
        Ok(DataOrigin::Volumes { cluster: present, needed: 1 })
    }
}
