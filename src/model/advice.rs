//! Checks that the controller accepts the commands that it recommends.

use serde_json::json;

use crate::controller::OpsTask;
use crate::controller::decide::decide;
use crate::controller::observe::Inputs;
use crate::etcd::OwnedStatus;

/// Requests each recommended operation in a copy of the state, as its command would.
pub(super) fn assert_accepted(inputs: &Inputs, status: &OwnedStatus) {
    for advice in &status.recommendations {
        let config = match advice.command.split(' ').collect::<Vec<_>>()[..] {
            ["etcd-warden", "recover", ..] => json!({"recover": {}}),
            ["etcd-warden", "restore", ..] => json!({"restore": {"moment": "latest"}}),
            ["etcd-warden", "replace-member", _, member, ..] => {
                json!({"replaceMember": {"member": member, "deleteVolume": true}})
            }
            _ => continue,
        };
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
        assert_eq!(refused, None, "{}", advice.command);
    }
}
