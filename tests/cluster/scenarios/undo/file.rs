//! The commands that open the manual's page on undo, with nothing but the program and a snapshot.

use std::collections::BTreeSet;

use serde_json::Value;

use super::plane::{Plane, SOON, kubectl, start_controllers};
use crate::harness::{Output, eventually};

const OBJECTS: &str = "
{apiVersion: v1, kind: List, items: [
  {apiVersion: v1, kind: Namespace, metadata: {name: shop}},
  {apiVersion: v1, kind: Node, metadata: {name: node}},
  {apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: widgets.example.com}, spec: {
    group: example.com, scope: Namespaced, names: {plural: widgets, kind: Widget, shortNames: [wg]},
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}},
  {apiVersion: example.com/v1, kind: Widget, metadata: {name: one, namespace: default}},
  {apiVersion: example.com/v1, kind: Widget, metadata: {name: two, namespace: kube-public}}]}";

/// Lets Kubernetes delete only the old `ReplicaSet` of the stalled rollout. Without this, the order
/// of deletions is random.
const OLD_PODS_FIRST: &str = "
{apiVersion: v1, kind: List, items: [
  {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: order}, spec: {
    matchConstraints: {resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [DELETE], resources: [deployments, replicasets]}]},
    validations: [{expression: oldObject.spec.replicas == 6}]}},
  {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: order}, spec: {
    policyName: order, validationActions: [Deny]}}]}";

/// Deletes the namespace so that the Deployment's controller has the time to react.
fn delete_namespace(plane: &Plane) {
    let run = |line: &str| kubectl(plane.folder(), line, "");
    let policy = format!("---{OLD_PODS_FIRST}");
    kubectl(plane.folder(), "create -f -", &policy).ok();
    eventually(SOON, "the policy is in force", || {
        run("delete deployment web -n shop --dry-run=server").attempt().is_err()
    });
    run("delete namespace shop --wait=false").ok();
    eventually(SOON, "the remaining ReplicaSet is scaled up", || {
        run("get rs -n shop -o jsonpath={.items[*].spec.replicas}").ok() == "8"
    });
    kubectl(plane.folder(), "delete -f -", &policy).ok();
    run("wait --for=delete namespace/shop --timeout=3m").ok();
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn namespace_and_crd_return_from_a_snapshot_file() {
    let plane = Plane::start("1.36");
    let _controllers = start_controllers(plane.folder(), "1.36");
    let run = |line: &str| kubectl(plane.folder(), line, "").ok();
    let warden = |line: &str| Output::run(&mut plane.warden(line), "").ok();
    eventually(SOON, "the objects exist", || {
        kubectl(plane.folder(), "apply -f -", &format!("---{OBJECTS}")).attempt()
    });
    for object in [
        "deployment web --image=web --replicas=8",
        "service clusterip web --tcp=80",
        "ingress web --rule=a/=web:80",
        "configmap colour",
    ] {
        run(&format!("create {object} -n shop"));
    }
    let count_pods = || plane.list("/api/v1/namespaces/shop/pods").len();
    eventually(SOON, "there are pods", || count_pods() == 8);
    // No pod becomes ready.
    run("set image deployment web web=next -n shop");
    eventually(SOON, "the rollout stalls", || count_pods() == 10);
    plane.settle();
    plane.etcdctl("snapshot save snapshot.db");

    for kind in [
        "no",
        "nodes",
        "ingresses",
        "ing",
        "deployments.apps",
        "Deployment.v1.apps",
        "svc",
        "ep",
        "wg",
        "crds",
        "widgets.example.com",
        "all",
    ] {
        let listed: Value =
            serde_json::from_str(&warden(&format!("backup get snapshot.db --kind {kind} -o json")))
                .unwrap();
        let found = listed["keys"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it["object"]["uid"].as_str().unwrap());
        let expected = run(&format!("get {kind} -A -o jsonpath={{.items[*].metadata.uid}}"));
        assert_eq!(found.collect::<BTreeSet<_>>(), expected.split(' ').collect(), "{kind}");
    }
    let top: Value = serde_json::from_str(&warden("top snapshot.db -o json")).unwrap();
    let maps = top["groups"]
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["kind"] == "ConfigMap" && it["namespace"] == "shop");
    assert_eq!(maps.unwrap()["keys"], plane.list("/api/v1/namespaces/shop/configmaps").len());

    run("label configmap colour -n shop written=later");
    run("create secret generic later -n shop");
    let picture = || {
        let columns = "custom-columns=:metadata.name,:metadata.uid,:metadata.labels,:spec.replicas,:metadata.ownerReferences[*].uid";
        kubectl(
            plane.folder(),
            &format!("get ns,crd,deploy,rs,svc,ing,cm,secrets,sa,widgets -A -o {columns}"),
            "",
        )
        .attempt()
    };
    let before = picture().unwrap();
    delete_namespace(&plane);
    run("delete crd widgets.example.com");
    run("create priorityclass after-the-mistake");
    let page = include_str!("../../../../docs/undo.md").split("\n## ").next().unwrap();
    let commands: Vec<&str> =
        page.lines().filter_map(|line| line.trim().strip_prefix("etcd-warden ")).collect();
    assert_eq!(commands.len(), 3);
    for line in commands {
        println!("{}", warden(&line.replace(" undo ", " undo --yes ")));
    }
    eventually(SOON, "there are pods again", || count_pods() >= 10);
    plane.settle();
    assert_eq!(eventually(SOON, "the CRD is served", picture), before);
    run("delete deployment web -n shop --cascade=foreground");
    warden("backup undo snapshot.db --in-namespace shop --yes");
    plane.settle();
    assert_eq!(picture().unwrap(), before);
    run("get priorityclass after-the-mistake");
}
