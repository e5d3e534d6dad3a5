//! Target Etcds that are deleted: with each propagation policy, in the middle of a join, and after
//! their source is gone.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{
    Etcd, Follow, IMAGE_3_6, IMAGE_WITHOUT, Installed, Namespace, Shell, Source, Writer, eventually,
};

const SOON: Duration = Duration::from_mins(2);

fn joining(replicas: u32, source: &Source<'_>) -> Value {
    crate::harness::joining(replicas, IMAGE_3_6, &source.bootstrap())
}

/// While a voter is down, each write of a client changes the members' ConfigMap.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn cancelled_move_with_a_dead_source_member_stalls_and_ends() {
    let shop = Installed::with_controller().namespace();
    let source = Source::serving(&shop, "src", 3, IMAGE_3_6);
    let main = Etcd::create(&shop, "main", &joining(1, &source));
    main.until_joined();
    source.stop(2);
    until_unhealthy(&main, "src-2");
    let _writer = Writer::start(&shop, "http://src:2379", None);

    main.delete();

    let message = main.until_within(Duration::from_mins(3), "Stalled", "True", "Start src-2");
    let shown = main.shown();
    println!("{shown}");
    let command = &message[message.find("etcd-warden etcdctl").unwrap()..];
    assert!(shown.split_once("next step").unwrap().1.contains(command));

    Shell::new(&shop, IMAGE_3_6).run(command).ok();
    main.until_gone();
    assert_eq!(source.voters(), ["src-0", "src-1"]);
}

/// Foreground deletion starts with the objects that an Etcd owns, and orphaning removes its
/// ownership. Neither may delete what a member needs to leave. A frozen voter of the source delays
/// the removals, so that the test can check that.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn however_targets_are_deleted_their_members_leave_one_by_one_and_a_leader_hands_over_first() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 2, IMAGE_3_6);
    let before = source.members();
    let writer = Writer::start(&shop, "http://src:2379", None);
    let targets = ["Background", "Foreground", "Orphan"]
        .map(|policy| (policy, Etcd::create(&shop, &policy.to_lowercase(), &joining(1, &source))));
    for (_, target) in &targets {
        target.until_joined();
    }
    let all: Vec<String> = targets.iter().map(|(_, target)| target.client_url(0)).collect();
    let [_, (_, leader), (_, orphaning)] = &targets;
    leader.lead(0, &[source.client_urls(), all].concat());
    source.freeze(1);
    for (_, target) in &targets {
        until_unhealthy(target, "src-1");
    }

    let requests = Follow::start(&shop, &["get", "pods", "--watch", REMOVAL_REQUESTS]);
    let log = Follow::start(&shop, &["logs", "--follow", "foreground-0", "--container=etcd"]);
    eventually(SOON, "pods are watched", || requests.said().contains("orphan-0@"));
    let refused = shop.kubectl(&["delete", "etcd", "orphan", "--cascade=orphan"]).rejected();
    assert!(refused.contains("[orphan-delete]"), "{refused}");
    for (policy, target) in &targets[..2] {
        target.delete_by(policy);
    }
    // Without a policy in the request, a finalizer decides.
    let orphan = r#"--patch=[{"op":"add","path":"/metadata/finalizers/-","value":"orphan"}]"#;
    shop.kubectl(&["patch", "etcd", "orphan", "--type=json", orphan]).ok();
    let path = format!("/apis/druid.gardener.cloud/v1alpha1/namespaces/{}/etcds/orphan", shop.name);
    shop.bed.kubectl(&["delete", "--raw", &path]).ok();
    for (_, target) in &targets {
        let waits = target.until("Left", "False", "src-1");
        assert!(waits.contains("a voter leaves only while all others are healthy"), "{waits}");
    }
    eventually(SOON, "the garbage collector has taken what is owned", || {
        let objects = live_objects(&shop, "foreground");
        if objects == needed("foreground") { Ok(()) } else { Err(format!("{objects:?}")) }
    });
    eventually(SOON, "nothing is owned any more", || {
        let finalizers = orphaning.object()["metadata"]["finalizers"].clone();
        if finalizers == json!(["etcd-warden.dev/leave"]) {
            Ok(())
        } else {
            Err(finalizers.to_string())
        }
    });
    for name in ["background", "orphan"] {
        let missing: Vec<String> =
            needed(name).difference(&live_objects(&shop, name)).cloned().collect();
        assert!(missing.is_empty(), "{missing:?}");
    }
    assert_eq!(source.voters(), ["background-0", "foreground-0", "orphan-0", "src-0", "src-1"]);

    source.thaw(1);
    eventually(SOON * 2, "all have left", || {
        let voters = source.voters();
        if voters == ["src-0", "src-1"] { Ok(()) } else { Err(voters.join(", ")) }
    });
    for (_, target) in &targets {
        target.until_gone();
    }
    assert_eq!(source.members(), before, "the source has its own members, and no other");
    one_at_a_time(&requests.said());
    let text = eventually(SOON, "the leader's log is read to its end", || {
        let text = log.said();
        if text.contains("left the cluster") { Ok(text) } else { Err(text) }
    });
    assert!(text.find("handed leadership over") < text.find("left the cluster"), "{text}");
    assert!(text.contains("handed leadership over"), "{text}");
    writer.until_more_than(20);
    writer.nothing_is_lost(|arguments| Ok(source.etcdctl(1, arguments)));
}

/// Prints each pod whenever it changes: its name, its removal request and its report.
const REMOVAL_REQUESTS: &str = r#"--output=jsonpath={.metadata.name}{"@"}{.metadata.annotations.etcd-warden\.dev/removal-request}{"@"}{.metadata.annotations.etcd-warden\.dev/member-report}{"\n"}"#;

/// Checks that the controller requests a removal only after the member before has left: by that
/// member's own report, or by a member list.
fn one_at_a_time(requests: &str) {
    let mut requested = BTreeSet::new();
    let mut leaving = BTreeSet::new();
    for line in requests.lines() {
        let [pod, request, report] = line.splitn(3, '@').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        if !request.is_empty() && requested.insert(pod) {
            leaving.insert(pod);
        }

        let report: Value = serde_json::from_str(report).unwrap_or_default();
        if report["left"] == true {
            leaving.remove(pod);
        }
        if let Some(members) = report["members"].as_array().filter(|members| !members.is_empty()) {
            leaving.retain(|name| members.iter().any(|member| member["name"] == *name));
        }
        assert!(leaving.len() <= 1, "{leaving:?} at once");
    }

    assert_eq!(requested.len(), 3, "{requested:?}");
}

/// A frozen voter of the source keeps the members from leaving, so the Etcd has three voters while
/// it asks for one.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn scaling_to_one_and_then_to_zero_leaves_the_source_its_quorum() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 3, IMAGE_3_6);
    let target = Etcd::create(&shop, "main", &joining(3, &source));
    target.until_joined();
    target.until_ready();
    source.freeze(2);
    until_unhealthy(&target, "src-2");

    shop.kubectl(&["scale", "etcd/main", "--replicas=1"]).ok();
    let error = shop.kubectl(&["scale", "etcd/main", "--replicas=0"]).rejected();
    assert!(error.contains("[joined-hibernate]"), "{error}");
    assert_eq!(source.voters().len(), 6);
    source.etcdctl(0, &["put", "served", "yes"]);
    assert_eq!(target.get(0, "served"), "yes");

    source.thaw(2);
    eventually(SOON * 2, "a member has left, and the others may stop", || {
        shop.kubectl(&["scale", "etcd/main", "--replicas=0"]).attempt()
    });
    eventually(SOON, "it has stopped", || target.pod(0).is_null());
    source.etcdctl(0, &["put", "served", "still"]);
}

/// Nothing rejects the edit, so the controller has to keep the members.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn without_a_webhook_a_hibernation_waits_for_the_votes_that_the_source_needs() {
    let installed = Installed::start_with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 2, IMAGE_3_6);
    let target = Etcd::create(&shop, "main", &joining(2, &source));
    target.until_joined();
    let writer = Writer::start(&shop, "http://src:2379", None);
    let pods = || [0, 1].map(|ordinal| target.pod(ordinal)["metadata"]["uid"].clone());
    let before = pods();
    let both = "validatingwebhookconfiguration,mutatingwebhookconfiguration";
    installed.bed.kubectl(&["delete", both, "etcd-warden"]).ok();

    let waits_at_zero = || {
        eventually(SOON, "no webhook is asked", || {
            shop.kubectl(&["scale", "etcd/main", "--replicas=0"]).attempt()
        });
        let why = target.until(
            "ScaleOperationComplete",
            "False",
            "the other 2 of 4 voters would be no quorum",
        );
        assert!(why.contains("Set spec.replicas to 2"), "{why}");
        assert!(why.contains("allow-quorum-loss=true"), "{why}");
        assert_eq!(target.condition("Stalled").1, why);
        assert_eq!(target.object()["status"]["phase"], "Hibernating");

        writer.until_more_than(writer.count() + 20);
        assert_eq!(pods(), before);
    };
    waits_at_zero();
    shop.kubectl(&["scale", "etcd/main", "--replicas=2"]).ok();
    target.until("ScaleOperationComplete", "True", "no member joins or leaves");
    target.until("Stalled", "False", "");
    target.until_ready();

    waits_at_zero();
    writer.nothing_is_lost(|arguments| Ok(source.etcdctl(1, arguments)));
    shop.kubectl(&["annotate", "etcd", "main", "etcd-warden.dev/allow-quorum-loss=true"]).ok();
    eventually(SOON, "it hibernates", || target.object()["status"]["phase"] == "Hibernated");
    assert_eq!(pods(), [Value::Null, Value::Null]);
}

/// Waits until a target's member has reported that a voter is unhealthy.
fn until_unhealthy(target: &Etcd<'_>, voter: &str) {
    eventually(SOON, &format!("{} reports that {voter} is not well", target.name), || {
        let annotations = target.pod(0)["metadata"]["annotations"].clone();
        let text = annotations["etcd-warden.dev/member-report"].as_str().unwrap_or_default();
        let report: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
        let is_it = |member: &Value| member["name"] == *voter && member["unwell"] == true;
        let found = report["members"].as_array().is_some_and(|members| members.iter().any(is_it));
        if found { Ok(()) } else { Err(text.to_owned()) }
    });
}

/// Returns the objects of an Etcd that aren't terminating.
fn live_objects(shop: &Namespace<'_>, etcd: &str) -> BTreeSet<String> {
    let kinds = "statefulsets,pods,services,configmaps,serviceaccounts,roles,rolebindings,poddisruptionbudgets";
    let label = format!("--selector=app.kubernetes.io/part-of={etcd}");
    let list: Value =
        serde_json::from_str(&shop.kubectl(&["get", kinds, &label, "--output=json"]).ok()).unwrap();
    let items = list["items"].as_array().unwrap().iter();
    let live = items.filter(|item| item["metadata"]["deletionTimestamp"].is_null());
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    live.map(|item| format!("{}/{}", text(&item["kind"]), text(&item["metadata"]["name"])))
        .collect()
}

/// Returns the objects that a member needs to leave.
fn needed(etcd: &str) -> BTreeSet<String> {
    let objects = [
        "ConfigMap/{}-cluster",
        "ConfigMap/{}-config",
        "Pod/{}-0",
        "Role/druid.gardener.cloud:etcd:{}",
        "RoleBinding/druid.gardener.cloud:etcd:{}",
        "Service/{}-peer",
        "ServiceAccount/{}",
        "StatefulSet/{}",
    ];
    objects.into_iter().map(|object| object.replace("{}", etcd)).collect()
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_target_that_is_deleted_in_the_middle_of_its_join_takes_its_members_out_again() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 1, IMAGE_3_6);
    let before = source.members();
    let writer = Writer::start(&shop, "http://src:2379", None);
    let c2 = Etcd::create(&shop, "c2", &joining(3, &source));
    eventually(SOON, "a member of three is in the cluster", || {
        let members = c2.object()["status"]["members"].clone();
        if members.as_array().is_some_and(|members| !members.is_empty()) {
            Ok(())
        } else {
            Err(members.to_string())
        }
    });

    let (status, _) = c2.condition("BootstrappedWithExistingCluster");
    assert_eq!(status, "False", "the join was too quick for this");
    c2.delete();
    c2.until_gone();

    assert_eq!(source.members(), before);
    writer.nothing_is_lost(|arguments| Ok(source.etcdctl(0, arguments)));
}

/// The scheduler finds no node for a pod next to its sibling, and another pod's image doesn't
/// exist.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn pods_that_never_became_members_keep_no_deletion_waiting() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 1, IMAGE_3_6);
    let before = source.members();
    let (mut crowded, mut imageless) = (joining(2, &source), joining(1, &source));
    crowded["schedulingConstraints"] = json!({"affinity": {"podAntiAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [{
            "labelSelector": {"matchLabels": {"app.kubernetes.io/part-of": "c2"}},
            "topologyKey": "kubernetes.io/hostname",
        }],
    }}});
    imageless["etcd"]["image"] = json!("docker.io/local/no-such-image:3.6");

    let (c2, c3) = (Etcd::create(&shop, "c2", &crowded), Etcd::create(&shop, "c3", &imageless));
    c3.until("BootstrappedWithExistingCluster", "False", "c3-0 can't start its container etcd");
    let waits = c2.until("BootstrappedWithExistingCluster", "False", "1/2 joined");
    assert!(waits.contains("can't be scheduled"), "{waits}");

    c2.delete();
    c3.delete();
    c3.until_gone();
    c2.until_gone();
    assert_eq!(source.members(), before, "the source has its own member, and no other");
}

/// A missing image takes away a member's pod. An image without etcd leaves only its agent. Once the
/// spec names another image, both members come back and leave.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn members_that_can_not_start_leave_when_the_spec_of_their_deleted_etcd_is_corrected() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 3, IMAGE_3_6);
    let before = source.members();
    let targets = [
        ("c2", "docker.io/local/no-such-image:3.6", "c2-0 can't start its container etcd"),
        ("c3", IMAGE_WITHOUT, "c3-0: the image has no etcd in its PATH"),
    ]
    .map(|(name, image, message)| {
        (Etcd::create(&shop, name, &joining(1, &source)), image, message)
    });

    for (target, _, _) in &targets {
        target.until_joined();
    }

    // One after the other: the controller changes neither member while the other one is unhealthy.
    for (target, image, message) in &targets {
        target.change(&json!({"etcd": {"image": image}}));
        target.until("AllMembersReady", "False", message);
        target.delete();
        target.until("Left", "False", message);

        assert!(source.voters().contains(&target.pod_name(0)), "it waits");
        target.change(&json!({"etcd": {"image": IMAGE_3_6}}));
        target.until_gone();
    }

    assert_eq!(source.members(), before, "the source has its own members, and no other");
}

/// One member is removed already. The other one hibernates, and must be started to leave.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_member_that_was_removed_is_not_waited_for_and_one_that_sleeps_is_woken() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 3, IMAGE_3_6);
    let before = source.members();
    let [removed, asleep] =
        ["removed", "asleep"].map(|name| Etcd::create(&shop, name, &joining(1, &source)));
    removed.until_joined();
    asleep.until_joined();
    asleep.change(&json!({"replicas": 0}));
    eventually(SOON, "no pod is left", || asleep.pod(0).is_null());
    asleep.delete();
    asleep.until("Left", "False", "and the members wake up and leave");
    asleep.change(&json!({"replicas": 1}));
    asleep.until_gone();

    let id = removed.members(0).1.into_iter().find(|member| member.name == "removed-0").unwrap().id;
    source.etcdctl(0, &["member", "remove", &format!("{id:x}")]);
    removed.until("AllMembersReady", "False", "[Removed]");
    removed.delete();
    removed.until_gone();
    assert_eq!(source.members(), before, "the source has its own members, and no other");
}

/// After a migration, the cluster belongs to the target alone. Its members don't leave, so that
/// their data stays usable.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_target_that_outlived_its_source_is_deleted_and_goes_on_with_its_data() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 1, IMAGE_3_6);
    source.etcdctl(0, &["put", "k", "kept"]);
    let c2 = Etcd::create(&shop, "c2", &joining(3, &source));
    c2.until_joined();
    let id = source.members().1.into_iter().find(|member| member.name == "src-0").unwrap().id;
    eventually(SOON, "the source's member is removed", || {
        c2.etcdctl(0, &["member", "remove", &format!("{id:x}")]).attempt()
    });
    c2.until("SourcesLeft", "True", "belongs to this Etcd alone");
    source.end();

    c2.delete();
    c2.until_gone();
    let again = Etcd::create(&shop, "c2", &crate::harness::spec(3, IMAGE_3_6));
    again.until_ready();
    assert_eq!(again.get(0, "k"), "kept");
    assert_eq!(again.voters(0), ["c2-0", "c2-1", "c2-2"]);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn with_the_source_gone_for_ever_a_target_goes_once_its_quorum_is_given_up() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 2, IMAGE_3_6);
    let c2 = Etcd::create(&shop, "c2", &joining(1, &source));
    c2.until_joined();
    source.end();

    c2.delete();
    let waits = c2.until("Left", "False", "etcd-warden.dev/allow-quorum-loss=true");
    assert!(waits.contains("c2-0"), "{waits}");
    assert!(!c2.pod(0).is_null(), "its members are there as long as it waits");
    shop.kubectl(&["annotate", "etcd", "c2", "etcd-warden.dev/allow-quorum-loss=true"]).ok();
    c2.until("Left", "False", "stay in its list as dead members if that lasts for 60 s");
    c2.until_gone();
    let notes = shop.events("QuorumGivenUp");
    assert!(notes.iter().any(|note| note.contains("c2-0")), "{notes:?}");
}
