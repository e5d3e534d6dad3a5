//! Operations meet each other, evictions, crashes, and users with few permissions.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::interrupted::while_killing;
use super::upkeep::asked;
use crate::harness::{
    Dice, Etcd, IMAGE_3_6, Installed, Namespace, Output, Writer, eventually, is_long, secure,
};
use crate::seed::seed;

/// The deadline for one step of an operation.
const SOON: Duration = Duration::from_mins(2);
/// The deadline for one operation among others, with crashes.
const IN_THE_END: Duration = Duration::from_mins(6);
/// So many operations are queued or running at once.
const OVERLAP: usize = 4;

/// Writes until the quota is reached.
const FILL: &str = "v=v; for i in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16; do v=$v$v; done
i=0; while etcdctl put fill/$i $v >/dev/null; do i=$((i + 1)); done";

fn task(name: &str, config: &Value) -> String {
    let task = json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1",
        "kind": "EtcdOpsTask",
        "metadata": {"name": name},
        "spec": {"etcdName": "main", "config": config, "ttlSecondsAfterFinished": 86_400},
    });
    task.to_string()
}

/// Returns the statuses of all tasks.
fn tasks(shop: &Namespace<'_>) -> Vec<Value> {
    let list: Value =
        serde_json::from_str(&shop.kubectl(&["get", "etcdopstasks", "--output=json"]).ok())
            .unwrap();
    list["items"].as_array().unwrap().iter().map(|task| task["status"].clone()).collect()
}

fn until_at_most_active(shop: &Namespace<'_>, count: usize) {
    eventually(IN_THE_END, "an operation ends", || {
        let has_ended = |task: &Value| {
            ["Succeeded", "Failed", "Rejected"].iter().any(|state| task["state"] == *state)
        };
        let active: Vec<Value> = tasks(shop).into_iter().filter(|task| !has_ended(task)).collect();
        if active.len() <= count { Ok(()) } else { Err(json!(active).to_string()) }
    });
}

/// Runs a subcommand that must fail, and returns its error.
pub(super) fn refused(etcd: &Etcd<'_>, arguments: &[&str]) -> String {
    Output::run(&mut etcd.program(&[arguments, &["--namespace", &etcd.shop.name]].concat()), "")
        .rejected()
}

/// `OPERATIONS=50` sets their number. The long form spreads them over four clusters.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn operations_in_random_order_outlive_kills_and_lose_nothing() {
    // The kills would delay other scenarios.
    let installed = &Installed::start_with_controller();
    let (usual, clusters) = if is_long() { (200, 4) } else { (5, 1) };
    let (count, seed) =
        (std::env::var("OPERATIONS").map_or(usual, |text| text.parse().unwrap()), seed());

    std::thread::scope(|threads| {
        for number in 0..clusters {
            // Each of them kills the controllers, too.
            let respite = [15_000, 45_000].map(|milliseconds| milliseconds * clusters.min(2));
            threads.spawn(move || {
                operate_at_random(installed, count / clusters, seed + number as u64, respite);
            });
        }
    });
}

fn operate_at_random(installed: &Installed, count: usize, seed: u64, respite: [usize; 2]) {
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    let (mut dice, mut kinds, began) = (Dice(seed), Vec::new(), Instant::now());
    while_killing(installed, &main, seed, respite, || {
        for number in 0..count {
            if kinds.is_empty() {
                let mut member =
                    || json!({"member": main.pod_name(u32::try_from(dice.below(3)).unwrap())});
                kinds = vec![
                    json!({"restart": {}}),
                    json!({"defragment": {}}),
                    json!({"compact": {}}),
                    json!({"lead": member()}),
                    json!({"replaceMember": member()}),
                ];
                dice.shuffle(&mut kinds);
            }

            shop.kubectl_with(
                &["create", "--filename", "-"],
                &task(&format!("task-{number}"), &kinds.remove(0)),
            )
            .ok();
            until_at_most_active(&shop, OVERLAP - 1);
        }
        (0..OVERLAP).rev().for_each(|count| until_at_most_active(&shop, count));
    });

    // A member that is killed in the middle of its task may fail it.
    let failed: Vec<Value> =
        tasks(&shop).into_iter().filter(|task| task["state"] != "Succeeded").collect();
    assert!(
        failed.iter().all(|task| task["lastErrors"][0]["code"] == "ERR_MEMBER_FAILED"),
        "seed {seed}: {failed:?}"
    );
    assert!(failed.len() * 3 < count, "seed {seed}: {failed:?}");

    main.until_ready();
    assert_eq!(main.voters(0), ["main-0", "main-1", "main-2"]);
    let (pause, time) = (writer.longest_pause(), began.elapsed());
    let (acknowledged, _) = writer.nothing_is_lost_by(&main, 0);
    println!(
        "{count} operations in {time:.0?}, {acknowledged} writes, longest pause {pause:.1?}; \
         failed: {failed:?}"
    );
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn no_pod_is_evicted_while_a_member_has_a_task() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    main.until_ready();
    let evict = |ordinal: u32| main.may_evict(ordinal);
    let request = |ordinal| {
        main.pod(ordinal)["metadata"]["annotations"]["etcd-warden.dev/task-request"].clone()
    };
    eventually(SOON, "a pod can be evicted", || evict(0));
    assert!(asked(&main, &["defragment", "main", "--dry-run"]).contains("nothing was changed"));
    assert_eq!(tasks(&shop), [Value::Null; 0]);

    asked(&main, &["defragment", "main", "--no-wait"]);
    let error = eventually(IN_THE_END, "an eviction is tried during a task", || {
        let (ordinal, before) =
            (0..3).map(|ordinal| (ordinal, request(ordinal))).find(|(_, task)| !task.is_null())?;
        let evicted = evict((ordinal + 1) % 3);
        (request(ordinal) == before).then_some(evicted)
    });
    assert!(error.as_ref().is_err_and(|error| error.contains("disruption budget")), "{error:?}");
    until_at_most_active(&shop, 0);
    eventually(SOON, "a pod can be evicted again", || evict(0));

    // A member without its volume waits for a person, and so does what is queued behind it.
    let (_, before) = main.members(0);
    let error =
        refused(&main, &["replace-member", "main", "main-1", "--new-volume", "--timeout", "1s"]);
    assert!(error.contains("the operation continues"), "{error}");
    eventually(SOON, "the removal has begun", || {
        let operations = main.object()["status"]["operations"].take();
        operations.as_array().unwrap().iter().any(|operation| operation["memberID"].is_string())
    });
    let error = refused(&main, &["cancel", "main", "--timeout", "3m"]);
    assert!(error.contains("has to join again"), "{error}");
    let advice = eventually(SOON, "status says what to delete", || {
        let shown = main.shown();
        let advice = shown
            .split_once("a new volume: kubectl ")
            .and_then(|(_, rest)| rest.split(" -n ").next());
        advice.map(str::to_owned).ok_or_else(|| shown.clone())
    });
    assert!(refused(&main, &["cancel", "main"]).contains("has to join again"));
    let again = asked(&main, &["replace-member", "main", "main-1", "--new-volume", "--no-wait"]);
    assert!(again.contains("is under way already"), "{again}");
    asked(&main, &["compact", "main", "--no-wait"]);
    assert!(asked(&main, &["cancel", "main", "compact"]).contains("is cancelled"));
    asked(&main, &["restart", "main", "--no-wait"]);
    eventually(SOON, "the restart waits", || {
        main.shown().contains("waits: main-1 is being replaced")
    });
    assert!(asked(&main, &["cancel", "main", "restart"]).contains("is cancelled"));
    shop.kubectl(&advice.split(' ').collect::<Vec<_>>()).ok();
    // The cancellation may have deleted the task, so only the Etcd's status has the result.
    eventually(IN_THE_END, "the replacement has succeeded", || {
        let operations = main.object()["status"]["operations"].take();
        let has_succeeded =
            |it: &Value| it["type"] == "replaceMember" && it["state"] == "Succeeded";
        operations.as_array().unwrap().iter().any(has_succeeded)
    });
    until_at_most_active(&shop, 0);
    assert!(tasks(&shop).iter().all(|task| task["state"] == "Succeeded"), "{:?}", tasks(&shop));
    let (_, after) = main.members(0);
    assert_eq!(
        (after.len(), after.iter().filter(|member| before.contains(member)).count()),
        (3, 2),
        "{after:?}"
    );
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_higher_quota_helps_a_full_cluster_that_lost_a_disk() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut small = secure(3, IMAGE_3_6);
    small["etcd"]["quota"] = json!("8Mi");
    let main = Etcd::create(&shop, "main", &small);
    main.until_ready();
    let full = main.script(0, FILL);
    assert!(full.stderr.contains("database space exceeded"), "{full:?}");
    shop.kubectl(&["delete", &format!("pvc/{}", main.claim(2)), "pod/main-2"]).ok();
    main.until("AllMembersReady", "False", "NOSPACE");

    main.change(&json!({"etcd": {"quota": "64Mi"}}));
    eventually(IN_THE_END, "the cluster accepts writes", || {
        main.etcdctl(0, &["put", "after", "it"]).attempt()
    });
    main.until_ready();
    assert_eq!(main.get(2, "after"), "it");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_task_needs_the_permission_to_change_its_etcd() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(1, IMAGE_3_6));
    let allow = |user: &str, verbs: &str, resource: &str| {
        let (role, resource) =
            (format!("{user}-{resource}"), format!("--resource={resource}.druid.gardener.cloud"));
        shop.kubectl(&["create", "role", &role, verbs, &resource]).ok();
        shop.kubectl(&["create", "rolebinding", &role, "--role", &role, "--user", user]).ok();
    };
    let create = |name: &str, config: Value| {
        shop.kubectl_with(&["create", "--as=alice", "--filename", "-"], &task(name, &config))
            .attempt()
    };
    allow("alice", "--verb=create", "etcdopstasks");
    eventually(SOON, "she can request a snapshot", || {
        create("snapshot", json!({"onDemandSnapshot": {"type": "full"}}))
    });
    let error = create("restart", json!({"restart": {}})).unwrap_err();
    assert!(error.contains("ask for the verb patch on that Etcd"), "{error}");
    allow("alice", "--verb=patch", "etcds");
    eventually(SOON, "she can request any task", || {
        create("lead", json!({"lead": {"member": "main-7"}}))
    });
    until_at_most_active(&shop, 0);
    assert!(tasks(&shop).iter().all(|task| task["state"] == "Rejected"), "{:?}", tasks(&shop));

    // Without a permission for tasks, the commands of earlier releases write their annotations.
    allow("bob", "--verb=get,patch", "etcds");
    main.until_ready();
    let kubeconfig = tempfile::NamedTempFile::new().unwrap();
    let mut config: Value =
        serde_json::from_str(&shop.kubectl(&["config", "view", "--flatten", "--output=json"]).ok())
            .unwrap();
    config["users"][0]["user"]["as"] = json!("bob");
    std::fs::write(kubeconfig.path(), config.to_string()).unwrap();
    let said = asked(
        &main,
        &["lead", "main", "main-0", "--kubeconfig", kubeconfig.path().to_str().unwrap()],
    );
    assert!(said.starts_with("annotation etcd-warden.dev/lead"), "{said}");
    assert!(said.contains("main-0: leads already"), "{said}");
}
