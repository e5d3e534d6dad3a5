//! The released way to call the decision.
#![allow(deprecated)]

use super::*;
use crate::controller::{Facts, MoreFacts, Step, reconcile};
use crate::member::TASK_REQUEST;

#[test]
fn writes_arrive_in_their_released_places() {
    for kind in ["defragment", "compact"] {
        let mut world = at_rest(&three());
        world.request("a", &json!({kind: {}}));
        world.etcd.status = world.reconcile().status;
        let status = world.reconcile().status;
        let facts = Facts {
            etcd: &world.etcd,
            objects: &world.objects,
            pods: &world
                .pods
                .iter()
                .cloned()
                .map(crate::controller::Pod::from_observed)
                .collect::<Vec<_>>(),
            last_reports: &[],
            namespace_ends: false,
            ops_tasks: None,
            definition_ends: false,
            related_etcds: &[],
            settings: &settings(),
            failures: &[],
            now: world.now,
        };

        let all =
            reconcile(&facts, &MoreFacts { tasks: world.tasks.clone(), ..MoreFacts::default() });
        assert_eq!(all.decision.status, status);
        assert!(all.is_disruptive(), "{all:?}");
        assert!(all.has_deadline, "{all:?}");

        match (kind, &all.decision.steps[..], &all.requests[..]) {
            ("defragment", [Step::RequestTask(..)], []) => {}
            ("compact", [], [request]) => assert_eq!(request.annotation, TASK_REQUEST),
            other => panic!("{other:?}"),
        }
    }
}
