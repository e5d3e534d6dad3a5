//! A namespace is restored from volume snapshots of different moments, which arrive in any order.

use super::etcd::{Entry, Member};
use super::incidents::Incident;
use super::pairs::{conclude, settle, until, until_quiet};
use super::searches::one;
use super::surroundings::begin;
use super::world::{SOURCE, Scenario, Volume, World};
use crate::agent::volume::record::{MembershipState, RecordState};
use crate::controller::observe::Claim;
use crate::long::at_most;

impl World {
    /// Takes a snapshot of a member's volume, after another write.
    fn take_snapshot(&mut self, site: usize, ordinal: u32) -> Volume {
        self.write();
        self.volumes[&self.sites[site].claims[&ordinal]].clone()
    }

    /// Gives a member a new PVC with the content of a snapshot. Returns its name.
    fn restore_volume(&mut self, site: usize, ordinal: u32, snapshot: Volume) -> String {
        let site = &mut self.sites[site];
        let name = format!("{}-restored", site.claims[&ordinal]);
        let earlier = site.claims.insert(ordinal, name.clone()).unwrap();
        site.volumes
            .insert(name.clone(), Claim { uid: name.clone(), ..site.volumes[&earlier].clone() });
        site.delete_pod(ordinal);
        self.volumes.insert(name.clone(), snapshot);
        name
    }
}

/// A higher ordinal has a later snapshot.
fn restore_in_order(order: &[u32], without: &'static str) -> Result<(), String> {
    let replicas = order.iter().max().map_or(0, |last| last + 1);
    let mut run = begin(&one(0, replicas, None), without);
    assert!(settle(&mut run), "no cluster is formed");

    let cluster = run.world.borrow().sites[0].formed().unwrap();
    let members = run.world.borrow().members(cluster);
    for ordinal in 0..replicas {
        let world = &mut *run.world.borrow_mut();
        let snapshot = world.take_snapshot(0, ordinal);
        let claim = world.restore_volume(0, ordinal, snapshot);
        world.sites[0].stranded.insert(claim);
    }

    Incident::RestoreNamespace { has_data: true }.happen(&mut run.world.borrow_mut());
    for ordinal in order {
        {
            let site = &mut run.world.borrow_mut().sites[0];
            site.stranded.remove(&site.claims[ordinal]);
            site.delete_pod(*ordinal);
        }
        run.end_of_pods();
        until_quiet(&mut run, 18);
    }

    if !settle(&mut run) || run.world.borrow().members(cluster) != members {
        run.world.borrow_mut().violation("the members don't all return".to_owned());
    }
    conclude(&run, &format!("{order:?}")).map(drop)
}

#[test]
fn snapshots_in_any_order_give_one_cluster() {
    let orders: [&[u32]; 9] = [
        &[0, 1, 2],
        &[0],
        &[0, 2, 1],
        &[1, 0, 2],
        &[1, 2, 0],
        &[2, 0, 1],
        &[2, 1, 0],
        &[0, 1, 2, 3, 4],
        &[4, 0, 2, 1, 3],
    ];
    for order in orders.into_iter().take(at_most(2)) {
        restore_in_order(order, "").unwrap_or_else(|found| panic!("{found}"));
    }
}

#[test]
fn without_the_comparison_older_snapshots_lead() {
    let found = restore_in_order(&[0, 1, 2], "restored").unwrap_err();
    assert!(found.contains("acknowledged writes are lost"), "{found}");
}

#[test]
fn snapshot_in_a_running_cluster_joins_as_a_new_member() {
    let mut run = begin(&one(0, 3, None), "");
    assert!(settle(&mut run), "no cluster is formed");
    let snapshot = run.world.borrow_mut().take_snapshot(0, 1);
    let earlier = snapshot.log.unwrap().member;
    let claim = run.world.borrow_mut().restore_volume(0, 1, snapshot);
    run.end_of_pods();

    assert!(settle(&mut run), "it doesn't return");
    conclude(&run, "one snapshot").unwrap();
    assert_ne!(run.world.borrow().volumes[&claim].log.unwrap().member, earlier);
}

/// Two Etcds of two members share a cluster, and the first snapshot is spoilt. The order is that of
/// the snapshots, each given as an Etcd and an ordinal.
fn restore_shared_cluster(
    order: [(usize, u32); 4],
    without: &'static str,
    spoil: fn(&mut World, Volume) -> Volume,
) {
    let etcds = &[(0, "main", 2), (0, "other", 2)];
    let mut run = begin(&Scenario { sources: 1, etcds, wish: None }, without);
    assert!(settle(&mut run), "no cluster is joined");
    for site in 0..2 {
        let is_admitted = run.world.borrow_mut().update(site, |manifest| {
            let etcd = manifest["spec"]["etcd"].as_object_mut().unwrap();
            etcd.remove("bootstrapWithExistingCluster");
        });
        assert!(is_admitted);
    }
    run.world.borrow_mut().upkeep.replaced.extend(["source-1".to_owned()]);
    assert!(until(&mut run, |world| world.members(SOURCE).len() == 4), "the source stays");
    until_quiet(&mut run, 18);

    for (number, (site, ordinal)) in order.into_iter().enumerate() {
        let world = &mut *run.world.borrow_mut();
        let snapshot = world.take_snapshot(site, ordinal);
        let snapshot = if number == 0 { spoil(world, snapshot) } else { snapshot };
        world.restore_volume(site, ordinal, snapshot);
    }
    run.end_of_pods();

    if !settle(&mut run) {
        run.world.borrow_mut().violation("the members don't all return".to_owned());
    }
    conclude(&run, &format!("{order:?}")).unwrap_or_else(|found| panic!("{found}"));
}

const ORDERS: [[(usize, u32); 4]; 2] =
    [[(0, 1), (0, 0), (1, 1), (1, 0)], [(1, 1), (0, 0), (0, 1), (1, 0)]];

/// Cuts a volume's log back to the last moment at which its member's entry passed a test.
fn rewind(world: &World, mut volume: Volume, passes: fn(Option<&Member>) -> bool) -> Volume {
    let log = volume.log.as_mut().unwrap();
    let is_found = |length: &usize| {
        let members = world.clusters[&log.cluster].members(*length);
        passes(members.iter().find(|member| member.id == log.member))
    };
    log.length = (0..log.length).rev().find(is_found).unwrap();
    volume
}

fn rewind_to_learner(world: &mut World, volume: Volume) -> Volume {
    rewind(world, volume, |entry| entry.is_some_and(|member| member.learner))
}

#[test]
fn shared_cluster_returns_if_one_snapshot_is_empty() {
    for order in ORDERS {
        restore_shared_cluster(order, "", |_, _| Volume::empty());
    }
}

#[test]
fn shared_cluster_returns_if_one_snapshot_is_older_than_the_record() {
    for order in ORDERS {
        restore_shared_cluster(order, "", rewind_to_learner);
    }
}

#[test]
fn shared_cluster_returns_if_one_snapshot_is_of_a_member_that_has_left() {
    for order in ORDERS {
        restore_shared_cluster(order, "", |world, mut volume| {
            let log = volume.log.unwrap();
            assert!(world.commit(log.cluster, Entry::Remove(log.member)));
            let RecordState::Record(record) = &mut volume.record else { panic!("{volume:?}") };
            record.membership = MembershipState::Left { id: log.member, cluster: log.cluster };
            volume
        });
    }
}

/// The controller's record of a new member can be too old to show the rollback.
#[test]
fn shared_cluster_returns_if_one_snapshot_is_a_learners() {
    for order in ORDERS {
        restore_shared_cluster(order, "rolled_back", rewind_to_learner);
        restore_shared_cluster(order, "rolled_back", |world, volume| {
            rewind(world, volume, |entry| entry.is_none())
        });
    }
}
