//! The keys are written by hand, in the forms that the documentation and the storage tests of each
//! API server show.

use serde_json::{Value, json};

use super::{Stored, kind, pair, planned, shop, undo};
use crate::backup::keys::encryption::Encryption;
use crate::backup::keys::filter::Filter;
use crate::backup::keys::layout::{Copies, Layout};
use crate::backup::keys::object::Object;
use crate::backup::keys::plan::Options;
use crate::backup::keys::state::Keys;

const IDENTITY: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

/// `what` is `API_VERSION KIND [NAMESPACE/]NAME`, and also the object's UID.
fn stored_object_with(key: &str, what: &str, more: &Value) -> Stored {
    let [api, kind, path] = what.split(' ').collect::<Vec<_>>()[..] else { panic!("{what}") };
    let (namespace, name) = path.split_once('/').unwrap_or(("", path));
    let mut value = json!({
        "apiVersion": api,
        "kind": kind,
        "metadata": {"namespace": namespace, "name": name, "uid": what}
    });
    json_patch::merge(&mut value, more);
    pair(key, value.to_string().as_bytes(), 2)
}

fn stored_object(key: &str, what: &str) -> Stored {
    stored_object_with(key, what, &json!({}))
}

fn sealed(key: &str) -> Stored {
    pair(key, b"k8s:enc:kms:v2:vault:\n\xff", 2)
}

/// Returns `CONTROL_PLANE KIND NAMESPACE` for each key.
fn read(stored: &[Stored]) -> Vec<String> {
    let mut keys: Keys = stored.iter().cloned().collect();
    Layout::apply(&mut [&mut keys], Copies::AsPlainKeys);
    let describe = |it: &Object| {
        let plane = it.plane.as_ref().map_or_else(|| "?".to_owned(), ToString::to_string);
        format!("{plane} {} {}", it.kind, it.namespace).trim_end().to_owned()
    };
    stored.iter().map(|(key, _)| keys[key].object.as_deref().map_or_default(describe)).collect()
}

#[test]
fn any_prefix_and_any_name_is_read_encrypted_or_not() {
    const WORDS: [&str; 8] =
        ["registry", "namespaces", "secrets", "core", "apps", "services", "jobs", "a"];

    let pairs = WORDS.iter().flat_map(|first| WORDS.map(|second| format!("/{first}/{second}")));
    let others = ["", "/kubernetes.io", "/example.com", "/a/b.c/d"].map(str::to_owned);
    for prefix in pairs.chain(WORDS.map(|word| format!("/{word}"))).chain(others) {
        for word in WORDS {
            let path = format!("{word}/{word}");
            let objects = [
                ("namespaces", "v1", "Namespace", word),
                ("minions", "v1", "Node", word),
                ("secrets", "v1", "Secret", &path),
                ("services/specs", "v1", "Service", &path),
                ("deployments", "apps/v1", "Deployment", &path),
                ("example.com/jobs", "example.com/v1", "jobs", &path),
            ];

            let plane = if prefix.is_empty() { "/" } else { &prefix };
            let expected = objects.map(|(.., kind, path)| {
                format!("{plane} {kind} {}", path.split_once('/').map_or("", |it| it.0))
                    .trim_end()
                    .to_owned()
            });

            for encrypted in ["", "Secret", "Namespace Node Secret Service Deployment", "all"] {
                let stored = objects.map(|(resource, api, kind, path)| {
                    let key = format!("{prefix}/{resource}/{path}");
                    let is_sealed = encrypted == "all" || encrypted.contains(kind);
                    if is_sealed {
                        sealed(&key)
                    } else {
                        stored_object(&key, &format!("{api} {kind} {path}"))
                    }
                });
                assert_eq!(read(&stored), expected, "{word}, encrypted: {encrypted}");
            }
        }
    }
}

#[test]
fn prefix_inside_another_is_a_control_plane_of_its_own() {
    for inner in ["/registry/a", "/registry/a.example"] {
        let keys =
            ["persistentvolumes/disk", "secrets/shop/a", "services/specs/default/kubernetes"];
        let stored =
            ["/registry", inner].map(|prefix| keys.map(|key| sealed(&format!("{prefix}/{key}"))));
        let kinds = ["PersistentVolume", "Secret shop", "Service default"];
        let expected =
            ["/registry", inner].map(|prefix| kinds.map(|kind| format!("{prefix} {kind}")));
        assert_eq!(read(&stored.concat()), expected.concat());
    }
}

#[test]
fn volume_needs_the_claim_of_its_own_control_plane() {
    let claim = "v1 PersistentVolumeClaim shop/data";
    let spec = json!({"spec": {"claimRef": {"namespace": "shop", "name": "data", "uid": claim}}});
    let [own, other] = ["a", "b"].map(|it| {
        stored_object(&format!("/registry/{it}/persistentvolumeclaims/shop/data"), claim)
    });
    let from = [
        stored_object_with("/registry/a/persistentvolumes/disk", "v1 PersistentVolume disk", &spec),
        own,
        other.clone(),
    ];
    let lines = undo(&from, &[other], &kind("pv"));
    assert!(lines[0].contains("Kubernetes could delete its disk"), "{lines:?}");
}

#[test]
fn copy_of_a_cluster_lends_no_owner_key_or_deletion() {
    let owner = "v1 ConfigMap shop/owner";
    let reference = json!({"metadata": {"ownerReferences": [{"uid": owner}]}});
    let ending = json!({"metadata": {"deletionTimestamp": "2026-12-20T10:00:00Z"}});
    let other = [
        stored_object_with("/b/namespaces/shop", "v1 Namespace shop", &ending),
        stored_object("/b/configmaps/shop/owner", owner),
        sealed("/b/secrets/shop/a"),
    ];

    let own = [
        stored_object_with("/a/configmaps/shop/child", "v1 ConfigMap shop/child", &reference),
        sealed("/a/secrets/shop/a"),
    ];
    let filter = Filter { planes: vec!["a/".to_owned()], ..shop() };
    let lines = undo(&[&own[..], &other].concat(), &other, &filter);
    assert!(lines[0].contains("was already gone"), "{lines:?}");
    assert!(lines[1].ends_with("--api-server-key vault"), "{lines:?}");
    assert_eq!(undo(&[&own[..], &other].concat(), &own, &filter), [""; 0]);
}

#[test]
fn openshift_is_one_control_plane_with_two_prefixes() {
    let from = [
        stored_object("/kubernetes.io/namespaces/shop", "v1 Namespace shop"),
        stored_object("/openshift.io/routes/shop/web", "route.openshift.io/v1 Route shop/web"),
        stored_object("/openshift.io/useridentities/jane", "user.openshift.io/v1 Identity jane"),
        stored_object(
            "/openshift.io/oauth/clients/console",
            "oauth.openshift.io/v1 OAuthClient console",
        ),
        sealed("/openshift.io/oauth/accesstokens/sha256~a"),
        sealed("/openshift.io/routes/shop/api"),
    ];

    let kinds =
        ["Namespace", "Route shop", "Identity", "OAuthClient", "accesstokens", "routes shop"];
    assert_eq!(read(&from), kinds.map(|kind| format!("/kubernetes.io {kind}")));
    let options = Options { encryption_keys: vec!["vault".to_owned()], ..Options::default() };
    for word in ["route", "routes.route.openshift.io"] {
        let lines = planned(&from, &[], &kind(word), &options);
        let refused = lines.iter().filter(|it| it.contains("needs /kubernetes.io/namespaces/shop"));
        assert_eq!(refused.count(), 2, "{lines:?}");
    }
}

#[test]
fn aggregated_server_belongs_to_the_cluster_that_names_it() {
    let shoot = stored_object("/garden/core.example/shoots/shop/a", "core.example/v1 Shoot shop/a");
    let [a, b] =
        ["a", "b"].map(|it| stored_object(&format!("/{it}/namespaces/shop"), "v1 Namespace shop"));
    let service = stored_object_with(
        "/b/apiregistration.k8s.io/apiservices/v1.core.example",
        "apiregistration.k8s.io/v1 APIService v1.core.example",
        &json!({"spec": {"service": {"name": "garden"}}}),
    );

    let all = [shoot, a, b, service];
    let found = [1, 2, 3, 4].map(|count| read(&all[..count]).remove(0));
    assert_eq!(found, ["/garden", "/a", "?", "/b"].map(|plane| format!("{plane} Shoot shop")));
}

fn workspace(name: &str) -> [Stored; 8] {
    let binding =
        json!({"status": {"boundResources": [{"group": "b.example", "resource": "gadgets"}]}});
    let key = |resource: &str, path: &str| format!("{resource}/{name}/{path}");
    [
        stored_object(
            &key("core.kcp.io/logicalclusters/customresources", "cluster"),
            "core.kcp.io/v1 LogicalCluster cluster",
        ),
        stored_object(&key("core/namespaces", "shop"), "v1 Namespace shop"),
        stored_object_with(
            &key("apis.kcp.io/apibindings/customresources", "b"),
            "apis.kcp.io/v1 APIBinding b",
            &binding,
        ),
        stored_object_with(
            &key("apiextensions.k8s.io/customresourcedefinitions", "widgets.a.example"),
            "apiextensions.k8s.io/v1 CustomResourceDefinition widgets.a.example",
            &json!({"spec": {"versions": [{"name": "v1"}]}}),
        ),
        stored_object(
            &key("a.example/widgets/customresources", "shop/a"),
            "a.example/v1 Widget shop/a",
        ),
        stored_object(
            &key(&format!("b.example/gadgets/{IDENTITY}"), "shop/a"),
            "b.example/v1 Gadget shop/a",
        ),
        stored_object(&key("core/configmaps", "shop/web"), "v1 ConfigMap shop/web"),
        sealed(&key("core/secrets", "shop/web")),
    ]
}

#[test]
fn each_workspace_of_kcp_is_a_control_plane() {
    let (own, other) = (workspace("one"), workspace("system:admin"));
    assert_eq!(read(&own)[6..], ["/registry@one ConfigMap shop", "/registry@one Secret shop"]);
    assert_eq!(read(&own[7..]), ["/registry@one Secret shop"]);

    let from = [own.clone(), other.clone()].concat();
    let keeping =
        |count: usize, filter: &Filter| undo(&from, &[&own[..count], &other].concat(), filter);
    assert_eq!(keeping(2, &kind("secrets")), ["core/secrets/one/shop/web"]);
    assert_eq!(
        keeping(2, &kind("widgets.a.example")),
        [
            "apiextensions.k8s.io/customresourcedefinitions/one/widgets.a.example",
            "a.example/widgets/customresources/one/shop/a"
        ]
    );
    for (count, word, needed) in [
        (2, "gadgets", "apibindings/customresources/one/b"),
        (1, "cm", "core/namespaces/one/shop"),
        (0, "ns", "logicalclusters/customresources/one/cluster"),
    ] {
        assert!(keeping(count, &kind(word))[0].contains(&format!("{needed}, which is missing")));
    }

    let whole =
        undo(&from, &[], &Filter { planes: vec!["/registry@one".to_owned()], ..Filter::default() });
    assert_eq!(whole.len(), 8, "{whole:?}");
    assert!(whole[0].ends_with("one/cluster"), "{whole:?}");
}

#[test]
fn object_in_an_unknown_place_is_named_and_refused() {
    let namespace = stored_object("namespaces/shop", "v1 Namespace shop");
    for stray in [
        stored_object("configmaps/extra/shop/web", "v1 ConfigMap shop/web"),
        stored_object("configmaps/other/web", "v1 ConfigMap shop/web"),
        stored_object("secrets/shop/web", "v1 ConfigMap shop/web"),
        stored_object("a.example/widgets/extra/shop/web", "a.example/v1 Widget shop/web"),
        stored_object("/cache/17", "v1 ConfigMap shop/web"),
        sealed("/elsewhere/things/shop/web"),
    ] {
        let lines = undo(&[namespace.clone(), stray], std::slice::from_ref(&namespace), &shop());
        assert_eq!(lines.len(), 1, "{lines:?}");
        assert!(lines[0].contains("to which control plane it belongs"), "{lines:?}");
    }
}

#[test]
fn applications_copy_of_an_object_is_an_ordinary_key() {
    let from = [stored_object("/cache/17", "v1 Pod shop/web")];
    assert_eq!(undo(&from, &[], &Filter::default()), ["/cache/17"]);
    let [old, new] = [1, 2].map(|status| {
        stored_object_with("/cache/17", "v1 Pod shop/web", &json!({"status": status}))
    });
    assert!(!old.1.has_intent_of(&new.1));
    let by_prefix = Filter { prefix: b"/cache/".to_vec(), ..Filter::default() };
    assert_eq!(by_prefix.scope(&Keys::from([old])), b"/cache/");
    assert_eq!(Object::read(b"/orders/a/b", br#"{"kind": "x"}"#), None);
}

#[test]
fn custom_resource_is_not_called_like_a_built_in_one() {
    let from = [
        stored_object("namespaces/shop", "v1 Namespace shop"),
        sealed("a.example/nodes/a"),
        sealed("secrets/shop/a"),
    ];
    let count = |word| undo(&from, &from[..1], &kind(word)).len();
    assert_eq!(["nodes.a.example", "nodes", "Node", "secrets.a.example"].map(count), [1, 0, 0, 0]);
}

#[test]
fn name_of_an_encryption_key_may_have_colons() {
    let read = |name: &str| {
        Encryption::read(format!("k8s:enc:aescbc:v1:{name}:07:\u{1}").as_bytes()).unwrap()
    };
    for name in ["key", "aescbckey-2026-03-01T10:05:00Z", "aescbckey-2026-03-01T10:05:00+05:30"] {
        assert_eq!(read(name).key, format!("aescbc:v1:{name}"));
        assert!(read(name).is_called(name));
    }
    assert!(!read("aescbckey-2026-03-01T10:05:00Z").is_called("aescbckey-2026-03-01T10"));
    assert_eq!(
        ["a:bc", "a:b", "a:bd"].map(|name| read("a:bc").is_called(name)),
        [true, false, false]
    );

    let secret = |minute| {
        let value = format!("k8s:enc:aescbc:v1:aescbckey-2026-03-01T10:{minute}:00Z:\u{1}");
        pair(&format!("secrets/shop/{minute}"), value.as_bytes(), 2)
    };
    let lines = undo(&[secret(15)], &[secret(45)], &shop());
    assert!(lines[0].ends_with("--api-server-key aescbckey-2026-03-01T10:15:00Z"), "{lines:?}");
}

#[test]
fn alpha_version_needs_a_survivor_or_the_flag() {
    let workload = |name: &str, version: &str| {
        stored_object(
            &format!("workloads/shop/{name}"),
            &format!("scheduling.k8s.io/{version} Workload shop/{name}"),
        )
    };
    let from = [workload("a", "v1alpha2")];

    for live in [vec![], vec![workload("b", "v1")]] {
        let steps = undo(&from, &live, &shop());
        assert!(steps[0].ends_with("--api-server-version scheduling.k8s.io/v1alpha2"));
    }

    assert_eq!(undo(&from, &[workload("b", "v1alpha2")], &shop()), ["workloads/shop/a"]);
    let options = Options {
        api_versions: vec!["scheduling.k8s.io/v1alpha2".to_owned()],
        ..Options::default()
    };
    assert_eq!(planned(&from, &[], &shop(), &options), ["workloads/shop/a"]);
}
