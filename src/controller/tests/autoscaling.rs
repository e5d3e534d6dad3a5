//! Quota, volumes, CPU and memory follow the load.

use super::*;
use crate::etcd::Autoscaled;
use crate::etcd::checks::Quantity;

const MI: u64 = 1 << 20;

impl World {
    fn scaled(&self) -> Autoscaled {
        self.etcd.status.autoscaling.clone().unwrap_or_default()
    }

    /// Stores the status, and changes nothing else.
    fn scale(&mut self) {
        self.etcd.status = self.reconcile_once().status;
    }

    fn has_database(&mut self, mebibytes: u64, in_use: u64) {
        self.uses(&json!({"databaseBytes": mebibytes * MI, "inUseBytes": in_use * MI}));
        (0..2).for_each(|_| self.scale());
    }
}

fn with_storage() -> World {
    at_rest(&json!({
        "replicas": 3,
        "etcd": {"quota": "6Gi"},
        "autoscaling": {"storage": {"maxQuota": "10Gi"}}
    }))
}

#[test]
fn quota_is_lowered_only_once_the_database_fits() {
    let quota = |world: &mut World| {
        world.make();
        world.config().unwrap().etcd.quota_bytes / MI
    };
    let mut world = at_rest(&json!({"replicas": 3, "etcd": {"quota": "128Mi"}}));
    world.etcd.spec = etcd(&json!({"replicas": 3, "etcd": {"quota": "32Mi"}})).spec;
    assert_eq!(quota(&mut world), 128, "no member has reported a size");

    world.has_database(40, 20);
    assert_eq!(quota(&mut world), 128);
    world.assert_message_has("Stalled", "Raise spec.etcd.quota");

    world.has_database(20, 20);
    assert_eq!(quota(&mut world), 32);
}

#[test]
fn quota_rises_after_the_volumes_and_up_to_its_bound() {
    let mut world = with_storage();
    world.has_database(3000, 3000);
    assert_eq!(world.etcd.status.autoscaling, None);
    world.has_database(3700, 3600);
    assert_eq!(
        (world.scaled().quota, world.scaled().storage_capacity),
        (None, Some("30Gi".to_owned()))
    );
    assert!(
        world
            .decide()
            .writes
            .iter()
            .any(|step| matches!(step, Write::GrowVolume { size, .. } if size == "30Gi"))
    );
    world.write_errors.push(SyncError::new(SyncErrorCode::GrowVolume(1), "no resize"));
    assert_eq!(world.condition("Autoscaling").reason, "VolumeNotGrown");

    world.write_errors.clear();
    for claim in world.pods.iter_mut().flat_map(|pod| &mut pod.claim) {
        (claim.requested, claim.capacity) = ("30Gi".to_owned(), Some("30Gi".to_owned()));
    }
    world.settle();
    assert!(world.object_text("main-config", Config::KEY).contains(&(10 * 1024 * MI).to_string()));
    assert_eq!(world.condition("Autoscaling").message, "in force: quota 10Gi, volumes 30Gi");
    world.has_database(6200, 6200);
    assert_eq!(world.condition("Autoscaling").reason, "AtUpperBound");

    // The spec's quota would stop the cluster.
    world.etcd.spec.autoscaling.storage = None;
    world.scale();
    assert_eq!(world.scaled().quota.as_deref(), Some("10Gi"));
    world.has_database(1000, 1000);
    assert_eq!(world.etcd.status.autoscaling, None);
}

#[test]
fn quota_waits_only_for_room_for_the_full_database() {
    for (capacity, quota) in [("16Gi", Some("10Gi")), ("10Gi", None)] {
        let mut world = with_storage();
        world.has_database(3700, 3600);
        let claim = world.pods[0].claim.as_mut().unwrap();
        (claim.requested, claim.capacity) = ("30Gi".to_owned(), Some(capacity.to_owned()));
        world.scale();
        assert_eq!(world.scaled().quota.as_deref(), quota);
    }
}

#[test]
fn volumes_at_the_upper_bound_get_room_for_a_restore() {
    let mut world = with_storage();
    world.etcd.status.autoscaling = Some(Autoscaled {
        quota: Some("10Gi".to_owned()),
        storage_capacity: Some("21Gi".to_owned()),
        ..Autoscaled::default()
    });
    world.has_database(5000, 5000);
    assert_eq!(world.scaled().storage_capacity.as_deref(), Some("21Gi"));

    world.has_database(5200, 5200);
    assert_eq!(world.scaled().storage_capacity.as_deref(), Some("30Gi"));
}

#[test]
fn unused_space_is_defragmented_first() {
    let mut world = with_storage();
    world.has_database(3700, 100);
    assert_eq!(
        (&*world.etcd.status.operations[0].kind, &world.etcd.status.autoscaling),
        ("defragment", &None)
    );

    world.has_database(5000, 100);
    assert!(world.scaled().storage_capacity.is_some());
}

fn with_compute() -> World {
    at_rest(&json!({
        "replicas": 3,
        "autoscaling": {"compute": {"maxAllowed": {"cpu": 8, "memory": "16Gi"}}}
    }))
}

/// Five busy days with spikes, and a quiet weekend. Members report the peak of the last hour.
#[test]
fn a_week_has_few_changes_and_none_is_undone_at_once() {
    for seed in 0..by_depth(1, 4, 4) {
        let (mut world, mut dice) = (with_compute(), fastrand::Rng::with_seed(seed));
        let (mut load, mut changes, mut short) = (Vec::new(), Vec::new(), 0);
        let requests = |world: &World| {
            [world.scaled().cpu, world.scaled().memory]
                .map(|it| Quantity::read(&it.unwrap()).unwrap())
        };

        for step in 0..7 * 72_u64 {
            let daytime = 36_u64.saturating_sub((step % 72).abs_diff(40) * 2);
            let spike = if dice.u8(..40) == 0 { dice.u64(2..5) } else { 1 };
            load.push(if step < 5 * 72 {
                (60 + 20 * daytime) * spike + dice.u64(..30)
            } else {
                40
            });
            let peak = *load.iter().rev().take(3).max().unwrap();
            world.uses(&json!({"cpuMillicores": peak, "memoryBytes": (200 + peak) * MI}));

            let before = requests(&world);
            world.scale();
            world.etcd.status.ready = Some(true);
            let after = requests(&world);
            changes.extend((after != before).then_some((
                step,
                after.iter().zip(before).any(|(after, before)| *after < before),
            )));
            short += u32::from(after[0].thousandths() < Some(peak));
            world.pass(20 * 60);
        }

        assert!(changes.windows(5).all(|five| five[4].0 - five[0].0 >= 72), "{changes:?}");
        assert!(
            changes.windows(2).all(|two| two[0].1 == two[1].1 || two[1].0 - two[0].0 > 3),
            "{changes:?}"
        );
        assert!(changes.last().is_some_and(|(_, fell)| *fell), "{short}: {changes:?}");
        assert!(short < 72, "{short}: {changes:?}");
        println!(
            "seed {seed}: {} changes, too little CPU for {} minutes",
            changes.len(),
            short * 20
        );
    }
}

#[test]
fn lower_requests_wait_for_the_window_and_a_vpa_wins() {
    let mut world = with_compute();
    world.etcd.spec.maintenance_window =
        serde_json::from_value(json!({"schedule": "0 3 * * *"})).unwrap();
    world.uses(&json!({"cpuMillicores": 400, "memoryBytes": MI}));
    world.settle();

    assert_eq!(world.scaled().cpu.as_deref(), Some("600m"));
    world.uses(&json!({"cpuMillicores": 5, "memoryBytes": MI}));
    for (hours, request) in [(26, "600m"), (5, "300m")] {
        world.pass(hours * 3600);
        world.settle();
        assert_eq!(world.scaled().cpu.as_deref(), Some(request));
    }

    world.pods[1].has_vertical_autoscaler = true;
    world.settle();
    assert_eq!(
        (world.condition("Autoscaling").reason.as_str(), world.etcd.status.autoscaling),
        ("OtherAutoscaler", None)
    );
}
