//! Tests what an Etcd without a status takes from its record.

use super::*;
use crate::controller::observe::status_record::STATUS_RECORD;
use crate::etcd::{BOOTSTRAPPED, OwnedStatus};

impl World {
    pub(super) fn put_status_record(&mut self, text: &str) {
        let map = self.objects.iter_mut().find(|object| object.name == "main-config").unwrap();
        map.json_mut()["metadata"]["annotations"][STATUS_RECORD] = text.into();
    }
}

/// Returns a joined Etcd with a queued operation, whose status was recorded and then lost.
fn without_status() -> World {
    let mut world = World::settled(&joining());
    world.request("later", &json!({"restart": {}}));

    let Some(Write::RecordStatus { text, .. }) = world.decide().record else {
        panic!("nothing is recorded")
    };
    world.put_status_record(&text);
    assert_eq!(world.decide().record, None);

    world.etcd.status = OwnedStatus::default();
    world
}

#[test]
fn only_the_same_etcd_goes_on_with_an_operation() {
    for (uid, operations) in [(UID, 1), ("restored", 0)] {
        let mut world = without_status();
        uid.clone_into(&mut world.etcd.uid);
        let Reconciled { status, writes, .. } = world.decide();
        assert_eq!(writes, []);
        assert!(status.is_true(BOOTSTRAPPED));
        assert_eq!(status.other_voters, ["src-0"]);
        assert_eq!(status.operations.len(), operations);
    }
}

#[test]
fn restored_spec_without_the_source_removes_no_member() {
    let mut world = without_status();
    world.etcd = Etcd { uid: "restored".to_owned(), ..etcd(&three()) };
    assert_eq!(world.recall_status().unwrap().bootstrap_with_existing_cluster, None);
}

#[test]
fn copy_takes_no_member_of_its_original() {
    let mut world = without_status();
    world.etcd =
        Etcd { uid: "copied".to_owned(), namespace: "staging".to_owned(), ..etcd(&joining()) };
    assert_eq!(world.recall_status(), None);
}
