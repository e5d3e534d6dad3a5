//! Checks each way out when it is shown: admission must accept its edit, and the controller its
//! command. `person` carries ways out through to the end.

use serde_json::json;

use super::person::{patch_of, task_of};
use super::world::World;
use crate::controller::OpsTask;
use crate::controller::decide::decide;
use crate::controller::observe::Inputs;
use crate::controller::way_out::{Action, Stall};
use crate::etcd::OwnedStatus;

/// Requests each advised operation in a copy of the state, as its command would.
pub(super) fn assert_commands_accepted(inputs: &Inputs, status: &OwnedStatus, stall: &Stall) {
    for way_out in stall.ways_out() {
        let Action::Run(command) = way_out.action() else { continue };
        let Some(config) = task_of(command) else { continue };
        let task = json!({
            "metadata": {
                "name": "advised",
                "uid": "advised",
                "creationTimestamp": inputs.now.to_string()
            },
            "spec": {"etcdName": inputs.etcd.name, "config": config},
        });
        let mut copy = inputs.clone();
        copy.etcd.status = status.clone();
        copy.tasks
            .get_or_insert_default()
            .push(OpsTask::read(&serde_json::from_value(task).unwrap()));

        // The first decision admits the operation, and the second takes its first step.
        copy.etcd.status = decide(copy.clone()).status;
        let operations = decide(copy).status.operations;

        let refused = operations.iter().find(|it| it.id == "advised" && it.code.is_some());
        assert_eq!(refused, None, "{stall}");
    }
}

impl World {
    /// Sends each advised edit through admission as a dry run.
    pub(super) fn check_edits_admitted(&mut self, at: usize, stall: &Stall) {
        for way_out in stall.ways_out() {
            let Action::Edit(edit) = way_out.action() else { continue };
            let Some(patch) = patch_of(edit) else { continue };
            if let Err(rules) = self.try_patch(at, &patch) {
                self.violation(format!("admission rejects {edit:?} by {rules:?}: {stall}"));
            }
        }
    }
}
