use serde_json::{Value, json};

use super::built_in::BUILT_IN;
use super::filter::Filter;
use super::layout::Layout;
use super::object::Object;
use super::plan::{KeyVerdict, Options, States, choose_values, plan};
use super::state::{Keys, State, Version};
use super::trail::Trail;
use crate::backup::data_dir::database::Pair;
use crate::base::text::printable;

mod layouts;

type Stored = (Vec<u8>, Version);

fn pair(key: &str, value: &[u8], revision: i64) -> Stored {
    let key = if key.starts_with('/') { key.to_owned() } else { format!("/registry/{key}") };
    let (key, value) = (key.into_bytes(), value.to_vec());
    let version = Version::from_pair(Pair {
        key: &key,
        value: &value,
        create_revision: revision,
        mod_revision: revision,
        ..Pair::default()
    });
    (key, version)
}

/// An object whose UID is its key, unless `more` has another.
#[allow(clippy::needless_pass_by_value, reason = "objects are written where they are used")]
fn object(key: &str, more: Value) -> Stored {
    let namespace = key
        .split('/')
        .find(|segment| ["shop", "other"].contains(segment) && !key.starts_with("namespaces"));
    let (first, second) = key.split_once('/').unwrap();
    let (group, kind) =
        match BUILT_IN.iter().find(|it| key.starts_with(&format!("{}/", it.resource))) {
            Some(it) => (it.group, it.kind),
            None if first.contains('.') => (first, second.split('/').next().unwrap()),
            None => ("", "Thing"),
        };

    let api = format!("{group}/v1");
    let mut value = json!({
        "apiVersion": api.trim_start_matches('/'),
        "kind": kind,
        "metadata": {
            "name": key.rsplit('/').next(),
            "namespace": namespace.unwrap_or_default(),
            "uid": key
        }
    });
    json_patch::merge(&mut value, &more);
    let revision = if more["metadata"]["uid"].is_string() { 9 } else { 2 };
    pair(key, value.to_string().as_bytes(), revision)
}

fn plain(key: &str) -> Stored {
    object(key, json!({}))
}

fn owned(key: &str, owner: &str) -> Stored {
    object(key, json!({"metadata": {"ownerReferences": [{"uid": owner, "controller": true}]}}))
}

fn service(key: &str, address: &str, port: i32) -> Stored {
    object(key, json!({"spec": {"clusterIPs": [address], "ports": [{"nodePort": port}]}}))
}

/// An object that was created again, with another UID.
fn successor(key: &str) -> Stored {
    object(key, json!({"metadata": {"uid": "new"}}))
}

fn terminating(key: &str) -> Stored {
    object(key, json!({"metadata": {"deletionTimestamp": "2026-12-20T10:00:00Z"}}))
}

const CRD: &str = "apiextensions.k8s.io/customresourcedefinitions/widgets.a.example";

fn definition(version: &str) -> Stored {
    object(CRD, json!({"spec": {"versions": [{"name": version}]}}))
}

fn shop() -> Filter {
    Filter { namespaces: vec!["shop".to_owned()], ..Filter::default() }
}

/// Returns `KEY` for each write, and `KEY: REASON` for the others.
fn planned(from: &[Stored], live: &[Stored], filter: &Filter, options: &Options) -> Vec<String> {
    let (mut from, mut live): (Keys, Keys) =
        (from.iter().cloned().collect(), live.iter().cloned().collect());
    Layout::apply(&mut [&mut from, &mut live], filter.copies());
    let trail = Trail::default();
    let plan = plan(States { from: &from, to: &live, live: &live, trail: &trail }, filter, options)
        .unwrap();
    let lines = plan.steps.iter().map(|step| {
        let key = printable(step.change.key).replace("/registry/", "");
        match &step.verdict {
            KeyVerdict::Write => key,
            KeyVerdict::Done => format!("{key}: done"),
            KeyVerdict::LeftOut(why) => format!("{key}: {why}"),
            KeyVerdict::Conflict(why) | KeyVerdict::Refused(why) => format!("{key}: {why}"),
        }
    });
    lines.collect()
}

fn undo(from: &[Stored], live: &[Stored], filter: &Filter) -> Vec<String> {
    planned(from, live, filter, &Options::default())
}

fn kind(word: &str) -> Filter {
    Filter { kinds: vec![word.to_owned()], ..Filter::default() }
}

#[track_caller]
fn refuses(from: &[Stored], live: &[Stored], words: &str) {
    let namespace = [plain("namespaces/shop")];
    let lines = undo(&[&namespace, from].concat(), &[&namespace, live].concat(), &shop());
    assert!(lines.iter().all(|line| line.contains(": ")), "{lines:#?}");
    assert!(lines.iter().any(|line| line.contains(words)), "{lines:#?}");
}

#[test]
fn owners_come_first_and_the_namespace_last() {
    let from = [
        plain("namespaces/shop"),
        owned("a.example/children/shop/child", "deployments/shop/web"),
        plain("deployments/shop/web"),
        plain("serviceaccounts/shop/default"),
        service("services/specs/shop/web", "10.0.0.7", 0),
        plain("ipaddresses/10.0.0.7"),
        plain("ipaddresses/10.0.0.8"),
        plain("deployments/other/web"),
    ];

    let expected = [
        "serviceaccounts/shop/default",
        "deployments/shop/web",
        "ipaddresses/10.0.0.7",
        "services/specs/shop/web",
        "a.example/children/shop/child",
        "namespaces/shop",
    ];
    assert_eq!(undo(&from, &[], &shop()), expected);
}

#[test]
fn what_would_do_harm_or_not_last_is_refused() {
    let web =
        [service("services/specs/shop/web", "10.0.0.7", 30007), plain("ipaddresses/10.0.0.7")];
    refuses(
        &web,
        &[service("services/specs/other/db", "10.0.0.7", 0)],
        "other/db has its address 10.0.0.7",
    );
    refuses(&web, &[service("services/specs/other/db", "10.0.0.8", 30007)], "node port 30007");
    refuses(&web, &[successor("ipaddresses/10.0.0.7")], "was given away");
    refuses(&web, &[terminating("namespaces/shop")], "is being deleted");
    refuses(&[], &[terminating("namespaces/shop")], "first give its PV the reclaim policy Retain");
    refuses(&[terminating("things/shop/a")], &[], "choose an earlier --from");

    let family = [
        plain("things/shop/a"),
        owned("things/shop/b", "things/shop/a"),
        owned("things/shop/c", "things/shop/b"),
    ];
    refuses(&family, &[successor("things/shop/a")], "has a new UID");

    let widget = plain("a.example/widgets/shop/a");
    refuses(&[definition("v1"), widget], &[], "widgets.a.example, which is missing");
    refuses(
        &[pair("services/specs/shop/web", b"k8s:enc:aesgcm:v1:a:", 2)],
        &[pair("services/specs/other/web", b"k8s:enc:aesgcm:v1:a:", 2)],
        "can't be checked",
    );
}

fn volume(policy: &str, phase: &str) -> Stored {
    let claim = json!({"namespace": "shop", "name": "data", "uid": CLAIM});
    object(
        "persistentvolumes/disk",
        json!({
            "spec": {"claimRef": claim, "persistentVolumeReclaimPolicy": policy},
            "status": {"phase": phase}
        }),
    )
}

const CLAIM: &str = "persistentvolumeclaims/shop/data";

#[test]
fn volume_returns_only_after_its_own_claim() {
    let claim = object(CLAIM, json!({"spec": {"volumeName": "disk"}}));
    let from = [claim.clone(), volume("Delete", "Bound")];
    let volumes = kind("pv");
    assert_eq!(undo(&from, &[], &shop()), [CLAIM, "persistentvolumes/disk"]);
    let steps = undo(&from, &[], &volumes);
    assert!(steps[0].contains("select it too. Without it, Kubernetes could delete its disk"));

    refuses(&from, &[successor(CLAIM)], "has another UID");
    for doomed in [terminating(CLAIM), owned(CLAIM, "gone")] {
        assert!(undo(&from, &[doomed], &volumes)[0].contains("is being deleted"));
    }

    refuses(&[claim.clone(), volume("Delete", "Released")], &[], "was already being deleted");
    refuses(&from, &[volume("Delete", "Released")], "is about to lose its disk");
    let set = object(
        "statefulsets/shop/db",
        json!({"spec": {"replicas": 1, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]}}),
    );

    refuses(
        &[set, terminating("persistentvolumeclaims/shop/data-db-0")],
        &[],
        "data-db-0, which isn't brought back",
    );
    refuses(&[claim], &[], "persistentvolumes/disk, which was already gone");
    assert_eq!(undo(&[volume("Retain", "Released")], &[], &volumes), ["persistentvolumes/disk"]);
}

#[test]
fn what_the_garbage_collector_would_take_is_refused() {
    refuses(&[owned("things/shop/b", "gone")], &[], "was already gone");
    let child = owned("things/shop/b", "things/shop/a");
    refuses(&[plain("things/shop/a"), child.clone()], &[child], "is about to delete");
    let owners = json!([{"uid": "things/shop/a"}, {"uid": "things/shop/b"}]);
    let from = [
        plain("things/shop/a"),
        plain("things/shop/b"),
        object("things/shop/c", json!({"metadata": {"ownerReferences": owners}})),
    ];

    assert!(undo(&from, &[], &shop())[2].ends_with("--controllers-restarted"));
    let restarted = Options { controllers_restarted: true, ..Options::default() };
    assert_eq!(planned(&from, &[], &shop(), &restarted)[2], "things/shop/c");
}

#[test]
fn custom_resource_needs_an_intact_crd_with_its_version() {
    let widget = object("a.example/widgets/shop/a", json!({"apiVersion": "a.example/v1"}));
    let from = [terminating(CRD), widget.clone()];
    refuses(&from, &[], "the CRD widgets.a.example was already being deleted");
    refuses(&[widget], &[definition("v2")], "it is stored as v1");
}

#[test]
fn reverted_object_keeps_its_status_and_exact_numbers() {
    let earlier = br#"{"kind":"A","metadata":{"generation":1,"name":"a","uid":"1"},"spec":0.10000000000000000001,"status":1}"#;
    let object = Object::read(b"/registry/a.example/as/a", earlier).unwrap();
    assert_eq!(
        printable(&super::edit::as_update(
            &object,
            earlier,
            br#"{"metadata":{"generation":7},"spec":2,"status":2}"#
        )),
        r#"{"kind":"A","metadata":{"generation":8,"name":"a","uid":"1"},"spec":0.10000000000000000001,"status":2}"#
    );
}

#[test]
fn last_value_is_no_successor_and_no_hidden_deletion() {
    let keys =
        Keys::from([plain(CLAIM), pair("namespaces/shop", b"k8s:enc:aesgcm:v1:a:intact", 2)]);
    let mut trail = Trail::begin(&State { keys: keys.clone(), revision: 2, ..State::default() });
    trail.delete(plain(CLAIM).0);
    let mut marked = pair("namespaces/shop", b"k8s:enc:aesgcm:v1:a:terminating", 2);
    marked.1.mod_revision = 8;

    for (key, version) in [marked, successor(CLAIM)] {
        trail.put(key.clone(), version);
        trail.delete(key);
    }

    let mut chosen = keys.clone();
    choose_values(&mut chosen, &trail.deleted, &Options::default());
    assert_eq!(chosen, keys);
}

#[test]
fn last_value_of_a_replica_set_is_from_before_the_deletion_of_its_namespace() {
    const KEYS: [&str; 3] =
        ["replicasets/shop/web", "replicasets/other/web", "configmaps/shop/web"];

    let scaled = |key, replicas: u8| object(key, json!({"spec": {"replicas": replicas}}));
    let all = |replicas| KEYS.map(|key| scaled(key, replicas));
    let mut keys = Keys::from(all(2));
    let mut trail = Trail::begin(&State { keys: keys.clone(), revision: 2, ..State::default() });
    for (key, version) in
        [&all(4)[..], &[terminating("namespaces/shop")], &all(7), &all(8)].concat()
    {
        trail.put(key, version);
    }
    for key in keys.keys() {
        trail.delete(key.clone());
    }

    choose_values(&mut keys, &trail.deleted, &Options::default());
    assert_eq!(keys, Keys::from([scaled(KEYS[0], 4), scaled(KEYS[1], 8), scaled(KEYS[2], 8)]));
}

#[test]
fn encrypted_object_needs_a_key_that_is_in_use() {
    let sealed =
        |key, name: &str| pair(key, format!("k8s:enc:aesgcm:v1:{name}:\u{1}:").as_bytes(), 2);
    let from = [sealed("secrets/shop/a", "old")];
    refuses(
        &from,
        &[sealed("secrets/other/b", "new"), sealed("configmaps/other/b", "old")],
        "--api-server-key old",
    );

    assert_eq!(undo(&from, &[sealed("secrets/other/b", "old")], &shop()), ["secrets/shop/a"]);

    let trusting = Options { encryption_keys: vec!["old".to_owned()], ..Options::default() };
    assert_eq!(planned(&from, &[], &shop(), &trusting), ["secrets/shop/a"]);
}

#[test]
fn transient_keys_are_written_only_on_request() {
    let mut leased = pair("lock", b"mine", 2);
    leased.1.lease = 7;
    let from = [
        leased,
        plain("events/shop/a"),
        plain("leases/shop/a"),
        owned("pods/shop/a", "pods/shop/b"),
        plain("pods/shop/b"),
    ];

    let writes = |transient| {
        let lines =
            planned(&from, &[], &Filter::default(), &Options { transient, ..Options::default() });
        lines.into_iter().filter(|line| !line.contains(": ")).collect::<Vec<_>>()
    };
    assert_eq!((writes(false), writes(true).len()), (vec!["pods/shop/b".to_owned()], 5));
}

#[test]
fn moment_within_the_deletion_of_a_namespace_is_refused() {
    let (key, mut namespace) = terminating("namespaces/shop");
    namespace.intact = Some(Box::new((plain("namespaces/shop").1, 41)));
    let (from, none) = (Keys::from([(key, namespace), plain("things/shop/a")]), Keys::new());
    let states = States { from: &from, to: &none, live: &none, trail: &Trail::default() };
    let error = plan(states, &shop(), &Options::default()).unwrap_err().to_string();
    assert!(error.ends_with("use --from revision:40"), "{error}");

    let unfiltered = plan(states, &Filter::default(), &Options::default()).unwrap();
    assert!(
        unfiltered.steps.iter().all(|step| step.verdict == KeyVerdict::Refused(error.clone())),
        "{unfiltered:?}"
    );
}

#[test]
fn binary_keys_stay_harmless_and_different() {
    assert_eq!(
        printable(b"a\x1b[2J\xff\n\\xff \xe2\x80\xae\xc3\xa4"),
        r"a\u{1b}[2J\xff\n\\xff \u{202e}ä"
    );
}
