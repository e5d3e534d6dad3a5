//! Kills processes in the middle of joins and other changes. These must complete, and no
//! acknowledged write may be lost.

use std::fmt;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use serde_json::json;

use super::sizes::{growing_volumes, until_grown};
use crate::harness::{
    Dice, Etcd, IMAGE_3_6, Installed, Namespace, Output, Source, Writer, eventually, joining,
};
use crate::seed::seed;

/// The deadline for a join. A source that has briefly lost two of its members accepts membership
/// changes some 5 s later at the earliest.
const IN_THE_END: Duration = Duration::from_mins(4);

/// The longest time between two kills, in milliseconds: a member is added, copied and promoted
/// within seconds.
const PAUSE_MAX: usize = 1500;

/// What to kill, and how.
#[derive(Clone, Copy)]
enum Victim {
    /// The etcd process of a source member.
    Source(u32),
    /// The agent and etcd of a target's member, which start again in the same pod.
    Agent(u32),
    /// A target's pod, deleted without waiting until it has terminated.
    Pod(u32),
}

impl Victim {
    /// Returns the victims in random order, except for the target's members, which join one after
    /// the other. Each source member is killed only once: after a second kill, the kubelet's
    /// back-off would last longer than the join.
    fn all(dice: &mut Dice) -> Vec<Self> {
        let mut order = Vec::new();
        for ordinal in 0..2 {
            let mut ways = [Self::Agent(ordinal), Self::Pod(ordinal)];
            dice.shuffle(&mut ways);
            order.extend(ways);
        }

        for ordinal in 0..3 {
            order.insert(dice.below(order.len() + 1), Self::Source(ordinal));
        }
        order
    }

    /// Waits until the kill can do harm: until the member is in the member list.
    fn until_at_stake(self, c2: &Etcd<'_>) {
        let (Self::Agent(ordinal) | Self::Pod(ordinal)) = self else { return };
        let name = format!("c2-{ordinal}");
        eventually(IN_THE_END, &format!("{name} is added"), || {
            let members = c2.object()["status"]["members"].clone();
            let is_in =
                members.as_array().into_iter().flatten().any(|member| member["name"] == *name);
            if is_in { Ok(()) } else { Err(members.to_string()) }
        });
    }

    fn kill(self, shop: &Namespace<'_>) -> Output {
        match self {
            Self::Source(ordinal) => shop.kill(&format!("src-{ordinal}"), "etcd"),
            Self::Agent(ordinal) => shop.kill(&format!("c2-{ordinal}"), "etcd"),
            Self::Pod(ordinal) => delete_at_once(shop, &format!("c2-{ordinal}")),
        }
    }
}

fn delete_at_once(shop: &Namespace<'_>, pod: &str) -> Output {
    shop.kubectl(&["delete", "pod", pod, "--grace-period=0", "--force", "--wait=false"])
}

impl fmt::Display for Victim {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Source(ordinal) => write!(formatter, "etcd of src-{ordinal}"),
            Self::Agent(ordinal) => write!(formatter, "the agent of c2-{ordinal}"),
            Self::Pod(ordinal) => write!(formatter, "pod c2-{ordinal}"),
        }
    }
}

/// Kills one victim after the other. Returns a description of the kills, including those that came
/// too late.
fn kill_at_random(c2: &Etcd<'_>, seed: u64) -> String {
    let mut dice = Dice(seed);
    let mut hits = Vec::new();
    for victim in Victim::all(&mut dice) {
        victim.until_at_stake(c2);
        let pause = u64::try_from(dice.below(PAUSE_MAX)).unwrap();

        // The test is about this moment; there is nothing to wait for.
        std::thread::sleep(Duration::from_millis(pause));

        // A process or pod that doesn't exist at this moment can't be killed.
        let how = if victim.kill(c2.shop).status.success() { "killed" } else { "missed" };
        let when = if c2.has_joined() { ", after the join" } else { "" };
        hits.push(format!("{how} {victim} {pause} ms later{when}"));
    }

    hits.join("; ")
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn source_members_and_agents_that_are_killed_at_random_moments_hold_a_join_up_and_lose_nothing() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 3, IMAGE_3_6);
    let (cluster, before) = source.members();
    let writer = Writer::start(&shop, "http://src:2379", None);
    let c2 = Etcd::create(&shop, "c2", &joining(2, IMAGE_3_6, &source.bootstrap()));
    let seed = seed();
    let story = format!("{}; again with ETCD_WARDEN_SEED={seed}", kill_at_random(&c2, seed));
    println!("{story}");

    eventually(IN_THE_END, &format!("the join is complete; {story}"), || {
        let (status, message) = c2.condition("BootstrappedWithExistingCluster");
        if status == "True" { Ok(()) } else { Err(message) }
    });
    c2.until_ready();
    let (of_all, members) = c2.members(0);
    assert_eq!(of_all, cluster, "{story}");
    assert_eq!(c2.voters(1), ["c2-0", "c2-1", "src-0", "src-1", "src-2"], "{story}");
    assert!(before.iter().all(|member| members.contains(member)), "{members:?}; {story}");
    writer.until_more_than(10);
    writer.nothing_is_lost_by(&c2, 1);
}

/// Shortest and longest time between two kills, in milliseconds: a change must be able to make
/// progress.
const RESPITE: [usize; 2] = [8000, 24_000];

/// Kills the controllers and pods of an Etcd at random moments, until `change` returns.
pub(super) fn while_killing(
    installed: &Installed,
    etcd: &Etcd<'_>,
    seed: u64,
    respite: [usize; 2],
    change: impl FnOnce(),
) {
    let kills = std::thread::scope(|scope| {
        let (end, ended) = channel::<()>();
        let killer = scope.spawn(move || {
            let (mut dice, mut kills) = (Dice(seed), Vec::new());
            loop {
                let pause =
                    u64::try_from(respite[0] + dice.below(respite[1] - respite[0])).unwrap();
                if ended.recv_timeout(Duration::from_millis(pause))
                    != Err(RecvTimeoutError::Timeout)
                {
                    return kills.join(", ");
                }

                let ordinal = u32::try_from(dice.below(4)).unwrap();
                if ordinal == 3 {
                    installed.kill_controllers();
                    kills.push("the controllers".to_owned());
                    continue;
                }

                let pod = etcd.pod_name(ordinal);
                let killed = if dice.below(2) == 0 {
                    etcd.shop.kill(&pod, "etcd")
                } else {
                    delete_at_once(etcd.shop, &pod)
                };
                kills.extend(killed.status.success().then_some(pod));
            }
        });

        change();
        drop(end);
        killer.join().unwrap()
    });
    println!("killed: {kills}");
}

/// Waits until the controller has carried out the latest spec, by this condition.
fn until_in_the_end(etcd: &Etcd<'_>, kind: &str) {
    eventually(IN_THE_END, &format!("{kind} is True"), || {
        let object = etcd.object();
        let is_observed =
            object["status"]["observedGeneration"] == object["metadata"]["generation"];
        let (status, message) = etcd.condition(kind);
        if is_observed && status == "True" { Ok(()) } else { Err(message) }
    });
}

/// A migration ends, databases are defragmented, volumes grow, and the cluster gets smaller.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn changes_of_a_running_cluster_outlive_random_kills_and_lose_nothing() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 3, IMAGE_3_6);
    let mut wanted = joining(3, IMAGE_3_6, &source.bootstrap());
    wanted["storageClass"] = growing_volumes(&shop, 3, 192).into();
    wanted["storageCapacity"] = "192Mi".into();

    let c2 = Etcd::create(&shop, "c2", &wanted);
    c2.until_joined();
    let writer = Writer::start_clients(&shop, "http://c2-client:2379", None, 2);
    let seed = seed();
    let requested = jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    while_killing(installed, &c2, seed, RESPITE, || {
        c2.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
        until_in_the_end(&c2, "SourcesLeft");
        let request = format!("etcd-warden.dev/defragment={requested}");
        shop.kubectl(&["annotate", "etcd", "c2", &request]).ok();
        c2.change(&json!({"storageCapacity": "256Mi"}));
        until_grown(&c2, IN_THE_END);
        c2.change(&json!({"replicas": 1}));
        until_in_the_end(&c2, "ScaleOperationComplete");
    });
    c2.until_ready();

    assert_eq!(c2.voters(0), ["c2-0"]);
    // The member's own report ends with its pod, which may have been killed since.
    let defragmentation = eventually(IN_THE_END, "the defragmentation has succeeded", || {
        let operation = c2.object()["status"]["operations"][0].take();
        if operation["state"] == "Succeeded" { Ok(operation) } else { Err(operation.to_string()) }
    });

    assert_eq!(defragmentation["id"], format!("request of {requested}"));
    let mut results = defragmentation["results"].as_array().unwrap().iter();
    assert!(results.any(|it| it["member"] == "c2-0" && it["failed"] == false), "{defragmentation}");

    writer.until_more_than(30);
    writer.nothing_is_lost_by(&c2, 0);
}
