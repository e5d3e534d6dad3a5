//! Tests which objects are validated or skipped, and what comments allow.

use super::*;

pub(super) fn linted(text: &str) -> Linted {
    Lint::default().text(Source::new("x.yaml", text), &Stored::default())
}

fn linted_update(new: &str, old: &str) -> Linted {
    let (stored, _) = Lint::default().stored(Source::new("old", old));
    Lint::default().text(Source::new("x.yaml", new), &stored)
}

/// Returns level, rule and line of each finding.
fn found(text: &str) -> Vec<(Level, String, usize)> {
    let linted = linted(text);
    let report = &linted.report;
    let line = |finding: &Finding| report.source.position(finding.place.unwrap().span.start).line;
    report
        .findings
        .iter()
        .map(|finding| (finding.level, finding.rule.clone(), line(finding)))
        .collect()
}

fn etcd(spec: &str) -> String {
    format!(
        "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {{name: main}}\nspec:\n  \
         labels: {{}}\n  etcd: {{}}\n  backup: {{}}\n{spec}"
    )
}

#[test]
fn a_comment_allows_a_warning() {
    for (spec, rules) in [
        ("  replicas: 2\n", &["even-replicas"][..]),
        ("  replicas: 2 # etcd-warden: allow(even-replicas) a test\n", &[]),
        ("  replicas: 2 #etcd-warden:allow( large-quota , even-replicas )\n", &[]),
        ("  replicas: 2 #etcd-warden:allow( ports , even-replicas )\n", &["allow"]),
        ("  # etcd-warden: allow(even-replicas) a test\n  replicas: 2\n", &[]),
        ("  # etcd-warden: allow(even-replicas) a test,\n  # for a day\n\n  replicas: 2\n", &[]),
        ("  # etcd-warden: allow(large-quota)\n  replicas: 2\n", &["even-replicas"]),
        ("  replicas: 3 # etcd-warden: allow(long-name)\n", &["allow"]),
        (
            "  # etcd-warden: allow(even-replicas)\n  storageClass: x\n  replicas: 2\n",
            &["even-replicas"],
        ),
        ("  replicas: 2 # etcd-warden: allow even-replicas\n", &["even-replicas", "allow"]),
        ("  replicas: 2 # etcd-warden: allow(even-replica)\n", &["even-replicas", "allow"]),
        ("  replicas: -1 # etcd-warden: allow(replicas-range)\n", &["replicas-range", "allow"]),
        ("  replica: 2 # etcd-warden: allow(unknown-field)\n  replicas: 1\n", &[]),
    ] {
        let rules: Vec<&str> = rules.to_vec();
        let found = found(&etcd(spec));
        assert_eq!(
            found.iter().map(|(_, rule, _)| rule.as_str()).collect::<Vec<_>>(),
            rules,
            "{spec}"
        );
    }
}

/// If a comment is meant for this program but has no effect, the author learns that from a finding
/// at the comment.
#[test]
fn comments_that_allow_nothing_are_reported() {
    for comment in [
        "etcd-warden: allow",
        "etcd-warden: allow()",
        "etcd-warden: allow( , )",
        "etcd-warden: Allow(even-replicas)",
        "etcd-warden: allow(even-replicas,",
        "etcd-warden: allow (even-replicas)",
        "etcd-warden allow(even-replicas)",
        "etcd-warden-allow(even-replicas)",
        "etcd-warden allow even-replicas",
        "etcd-warden : allow(even-replicas)",
        "Etcd-Warden: allow(even-replicas)",
        "etcd-warden: deny(even-replicas)",
        // Errors and unknown ids can't be allowed anywhere.
        "etcd-warden: allow(ports)",
        "etcd-warden: allow(syntax)",
        "etcd-warden: allow(left-out)",
        "etcd-warden: allow(unreadable)",
        "etcd-warden: allow(not-judged)",
        "etcd-warden: allow(evenreplica)",
    ] {
        for text in [
            etcd("  replicas: 3\n").replace("spec:", &format!("spec: # {comment}")),
            format!("# {comment}\n---\n{}", etcd("  replicas: 3\n")),
            format!("kind: Pod # {comment}\n"),
        ] {
            let line = text[..text.find(comment).unwrap()].lines().count();
            assert_eq!(found(&text), [(Level::Warning, "allow".to_owned(), line)], "{text}");
        }
    }

    for prose in [
        "etcd-warden is great",
        "etcd-warden allows it",
        "etcd-warden.dev/x: y",
        "etcd-wardens: x",
        "etcd-warden: ",
        "etcd-warden",
    ] {
        assert_eq!(found(&etcd(&format!("  replicas: 3 # {prose}\n"))), [], "{prose}");
    }

    assert_eq!(found(&etcd("  replicas: 3 # etcd-warden: allow(even-replicas) one day\n")), []);
}

#[test]
fn malformed_comment_finding_shows_the_syntax() {
    let linted = linted("kind: Pod # etcd-warden: allow(ports\n");
    let finding = &linted.report.findings[0];
    assert_eq!(
        finding.message,
        "\"etcd-warden: allow(ports\" allows nothing: it isn't written as such a comment is"
    );

    let help = "write \"# etcd-warden: allow(id) reason\", the id in the warning's brackets";
    assert_eq!(finding.help.as_deref(), Some(help));
    assert_eq!(
        finding.place.unwrap().span.of(linted.report.source.text()),
        "# etcd-warden: allow(ports"
    );
}

/// A violation that the stored object already has is only a warning, but a comment can't allow it.
#[test]
fn comment_cannot_allow_a_stored_violation() {
    let wrong = etcd("  storageCapacity: -1Gi # etcd-warden: allow(quantities)\n  replicas: 3\n");
    let new = wrong.replace("replicas: 3", "replicas: 5");
    let linted = linted_update(&new, &wrong);
    let rules: Vec<&str> =
        linted.report.findings.iter().map(|finding| finding.rule.as_str()).collect();
    assert_eq!(rules, ["quantities", "allow"]);
}

#[test]
fn objects_in_lists_are_validated() {
    let item =
        "  - apiVersion: druid.gardener.cloud/v1alpha1\n    kind: Etcd\n    spec: {replicas: -1}\n";
    for (list, validated) in [
        (format!("apiVersion: v1\nkind: List\nitems:\n  - {{kind: Pod}}\n{item}"), 1),
        (
            format!(
                "kind: List\nitems:\n{item}  - kind: List\n    items: [{{kind: Etcd, apiVersion: \
                 druid.gardener.cloud/v1alpha1}}]\n"
            ),
            2,
        ),
        (
            "apiVersion: druid.gardener.cloud/v1alpha1\nkind: EtcdList\nitems: [{spec: {replicas: \
             -1}}]\n"
                .into(),
            1,
        ),
        ("kind: PriorityList\nspec: {}\n".into(), 0),
    ] {
        let linted = linted(&list);
        assert_eq!(linted.counts.validated, validated, "{list}");
        let replicas =
            linted.report.findings.iter().filter(|finding| finding.rule == "replicas-range");
        assert_eq!(replicas.count() > 0, validated > 0, "{list}");
    }
}

#[test]
fn other_objects_are_counted() {
    let linted = linted(
        "kind: Pod\n---\nkind: Pod\n---\n# nothing\n---\nreplicas: 3\n---\n- 1\n---\nkind: \
         Service\n",
    );
    let counted: Vec<(&str, usize)> =
        linted.counts.passed_over.iter().map(|(kind, count)| (kind.as_str(), *count)).collect();
    assert_eq!(counted, [("Pod", 2), ("Service", 1), ("document without a kind", 2)]);
    assert_eq!((linted.counts.validated, linted.report.findings.len()), (0, 0));
}

#[test]
fn etcd_of_another_group_or_kind_is_reported() {
    for (text, line) in [
        ("apiVersion: etcd.database.coreos.com/v1beta2\nkind: Etcd\n", 1),
        ("kind: Etcd\nspec: {}\n", 1),
        ("kind: Etcd\napiVersion: druid.gardener.cloud/v1beta1\n", 2),
        ("apiVersion: druid.gardener.cloud/v1alpha1\nkind: etcd\n", 2),
        ("apiVersion: druid.gardener.cloud/v1alpha1\nkind: Ectd\n", 2),
        ("apiVersion: druid.gardener.cloud/v1alpha1\nmetadata: {name: a}\n", 1),
        ("- {kind: Pod}\n- kind: Etcd\n  apiVersion: druid.gardener.cloud/v1alpha1\n", 2),
        ("[{\"kind\": \"Etcd\", \"apiVersion\": \"druid.gardener.cloud/v1alpha1\"}]", 1),
        ("items:\n- kind: Etcd\n  apiVersion: druid.gardener.cloud/v1alpha1\n", 2),
        ("kind: list\nitems:\n- kind: Etcd\n  apiVersion: druid.gardener.cloud/v1alpha1\n", 3),
    ] {
        let level = if text.contains("coreos") { Level::Warning } else { Level::Error };
        assert_eq!(found(text), [(level, "foreign-etcd".to_owned(), line)], "{text}");
        assert!(linted(text).counts.passed_over.is_empty(), "{text}");
    }
    for text in [
        "apiVersion: druid.gardener.cloud/v1alpha1\nkind: EtcdCopyBackupsTask\n",
        "apiVersion: apps/v1\nkind: etcd\n",
        "- kind: Etcd\n  apiVersion: apps/v1\n",
        "kind: Bundle\nitems: [{kind: Etcd, apiVersion: druid.gardener.cloud/v1alpha1}]\n",
    ] {
        assert_eq!((found(text), linted(text).counts.passed_over.len()), (Vec::new(), 1), "{text}");
    }
}

#[test]
fn wrong_api_version_or_kind_is_explained() {
    for (text, message) in [
        ("kind: Etcd\n", "this Etcd has no apiVersion and isn't validated"),
        (
            "kind: Etcd\napiVersion: [druid.gardener.cloud/v1alpha1]\n",
            "apiVersion of this Etcd is a list, where a text should be: it isn't validated",
        ),
        (
            "kind: Etcd\napiVersion: 1\n",
            "apiVersion of this Etcd is a number, where a text should be: it isn't validated",
        ),
        (
            "kind: Etcd\napiVersion:\n",
            "apiVersion of this Etcd is empty, where a text should be: it isn't validated",
        ),
        (
            "apiVersion: druid.gardener.cloud/v1alpha1\nkind: [Etcd]\n",
            "kind of this object of druid.gardener.cloud is a list, where a text should be: it \
             isn't validated",
        ),
        (
            "apiVersion: druid.gardener.cloud/v1alpha1\nspec: {}\n",
            "this object of druid.gardener.cloud has no kind and isn't validated",
        ),
        (
            "apiVersion: druid.gardener.cloud/v1alpha1\nkind: etcd\n",
            "druid.gardener.cloud has no kind \"etcd\": this object isn't validated",
        ),
    ] {
        assert_eq!(linted(text).report.findings[0].message, message);
    }
}

#[test]
fn unknown_fields_are_reported_with_a_suggestion() {
    let text = etcd("  replicas: 1\n").replace(
        "etcd: {}",
        "etcd: {additionalAdvertisePeerUrls: [], quotaa: 1, storageCapacity: 1Gi, zzz: 1, \
         bootstrapWithExistingCluster: {members: [{name: a, peerURLs: []}], clientEndpoints: \
         [\"http://a:1\"]}}",
    ) + "status: {anything: 1}\nmetadat: {}\n";
    let linted =
        linted(&text.replace("{name: main}", "{name: main, label: {a: b}, labels: {any: thing}}"));
    let unknown = linted.report.findings.iter().filter(|finding| finding.rule == "unknown-field");
    let suggestions: Vec<(&str, &str)> = unknown
        .map(|finding| (finding.field.as_deref().unwrap(), finding.help.as_deref().unwrap()))
        .collect();
    assert_eq!(
        suggestions,
        [
            ("metadata.label", "write \"labels\""),
            ("spec.etcd.additionalAdvertisePeerUrls", "write \"additionalAdvertisePeerURLs\""),
            ("spec.etcd.quotaa", "write \"quota\""),
            ("spec.etcd.storageCapacity", "there is spec.storageCapacity, if that is meant"),
            ("spec.etcd.zzz", "remove it, or look for its name with kubectl explain etcd"),
            ("status.anything", "remove it, or look for its name with kubectl explain etcd"),
            ("metadat", "write \"metadata\""),
        ]
    );
}

/// Fields that aren't objects have no unknown fields, and maps may have any.
#[test]
fn known_fields_are_not_reported() {
    let text = etcd(
        "  replicas: 1\n  annotations: {a: b}\n  schedulingConstraints:\n    affinity: \
         {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: x, \
         labelSelector: {matchLabels: {app.kubernetes.io/component: etcd-statefulset}}}]}}\n  \
         selector: {matchLabels: {a: b}}\n  priorityClassName: x\n  runAsRoot: false\n",
    )
    .replace(
        "etcd: {}",
        "etcd: {resources: {requests: {cpu: 1, memory: 1Gi}}, clientService: {labels: {x: z}}}",
    );
    assert_eq!(found(&text), []);
}

#[test]
fn foreign_secret_is_rejected_if_namespace_is_known() {
    let tls =
        "peerUrlTls: {tlsCASecretRef: {name: a, namespace: x}, serverTLSSecretRef: {name: b}}";
    let text = etcd("  replicas: 1\n").replace("etcd: {}", &format!("etcd: {{{tls}}}"));
    assert_eq!(found(&text), []);

    let mut lint = Lint::default();
    for (namespace, errors) in [("x", 0), ("y", 1)] {
        lint.namespace = Some(namespace.to_owned());
        let linted = lint.text(Source::new("x.yaml", text.as_str()), &Stored::default());
        assert_eq!(linted.report.findings.len(), errors, "{namespace}: {linted:?}");
    }
}

#[test]
fn update_is_compared_with_the_stored_object() {
    let validate = |new: &str, old: &str| {
        let linted = linted_update(new, old);
        let rules =
            linted.report.findings.iter().map(|finding| (finding.level, finding.rule.clone()));
        rules.collect::<Vec<_>>()
    };

    let error = |rule: &str| (Level::Error, rule.to_owned());
    let (three, five) = (etcd("  replicas: 3\n"), etcd("  replicas: 5\n"));
    assert_eq!(validate(&three, &five), [error("replicas-no-shrink")]);
    assert_eq!(validate(&five, &three), []);

    let elsewhere = five.replace("name: main", "name: main, namespace: x");
    assert_eq!(
        validate(&three, &elsewhere),
        [error("replicas-no-shrink")],
        "one of the two names no namespace"
    );

    let here = three.replace("name: main", "name: main, namespace: z");
    assert_eq!(validate(&here, &elsewhere), [], "another object");

    // A violation that the stored object already has is a warning, and only if the spec changes.
    let wrong = etcd("  replicas: 3\n  storageCapacity: -1Gi\n");
    assert_eq!(validate(&wrong, &wrong), []);

    let changed = wrong.replace("replicas: 3", "replicas: 5");
    assert_eq!(validate(&changed, &wrong), [(Level::Warning, "quantities".to_owned())]);

    // Writing out a default is no change.
    assert_eq!(validate(&etcd("  replicas: 3\n  storageCapacity: 16Gi\n"), &three), []);
}

/// `kubectl get -o yaml` shows status and finalizers, which the API server keeps. A manifest
/// doesn't contain them.
#[test]
fn status_and_finalizers_come_from_the_stored_object() {
    let join = "etcd: {bootstrapWithExistingCluster: {members: [{name: a, peerUrls: \
                [\"http://a:1\"]}], clientEndpoints: [\"http://a:2\"]}}";
    let new = etcd("  replicas: 2\n").replace("etcd: {}", join);
    let edited = new.replace("http://a:2", "http://b:2");
    let rules = |old: &str| {
        let linted = linted_update(&edited, old);
        linted.report.findings.iter().map(|finding| finding.rule.clone()).collect::<Vec<_>>()
    };

    assert_eq!(rules(&new), ["bootstrap-frozen"]);
    let complete = format!(
        "{new}status: {{conditions: [{{type: BootstrappedWithExistingCluster, status: 'True'}}]}}\n"
    );
    assert_eq!(rules(&complete), ["edit-after-join"]);

    let with_finalizer =
        complete.replace("name: main", "name: main, finalizers: [etcd-warden.dev/leave]");
    assert_eq!(rules(&(with_finalizer + "  \n")), ["edit-after-join"]);
}

#[test]
fn reviews_are_validated_as_the_server_does() {
    let delete = "apiVersion: admission.k8s.io/v1\nkind: AdmissionReview\nrequest:\n  uid: x\n  \
                  operation: DELETE\n  namespace: shop\n  resource: {group: druid.gardener.cloud, \
                  version: v1alpha1, resource: etcds}\n  oldObject:\n    apiVersion: \
                  druid.gardener.cloud/v1alpha1\n    kind: Etcd\n    metadata:\n      name: \
                  main\n      annotations: {etcd-warden.dev/deletion-protection: 'true'}\n";
    assert_eq!(found(delete), [(Level::Error, "deletion-protected".to_owned(), 12)]);
    let no_uid = delete.replace("  uid: x\n", "");
    assert_eq!(found(&no_uid), [(Level::Error, "not-judged".to_owned(), 1)]);

    let answered = "apiVersion: admission.k8s.io/v1\nkind: AdmissionReview\nresponse: {uid: x, \
                    allowed: true}\n";
    assert_eq!(found(answered), []);
    assert_eq!(linted(answered).counts.validated, 0);
}

#[test]
fn syntax_errors_are_reported_with_other_findings() {
    let text = format!("a: [\n---\n{}--- # x\n{{\"a\": 1,,}}\n", etcd("  replicas: -1\n"));
    let rules: Vec<(String, usize)> =
        found(&text).into_iter().map(|(_, rule, line)| (rule, line)).collect();
    assert_eq!(
        rules,
        [("syntax".to_owned(), 1), ("replicas-range".to_owned(), 10), ("syntax".to_owned(), 12)]
    );
    assert!(linted(&text).unreadable);
}

#[test]
fn etcds_of_one_text_cannot_share_their_backups() {
    let backed_up = |name: &str, prefix: &str| {
        format!(
            "---\napiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {{name: \
             {name}}}\nspec:\n  labels: {{}}\n  etcd: {{}}\n  replicas: 1\n  backup:\n    store: \
             {{provider: S3, container: backups, prefix: {prefix}}}\n"
        )
    };

    let shares = |text: &str| found(text).iter().any(|(_, rule, _)| rule == "backup-store-shared");
    assert!(!shares(&(backed_up("a", "x") + &backed_up("b", "y"))));

    // An overlay repeats the Etcd that it changes.
    assert!(!shares(&(backed_up("a", "x") + &backed_up("a", "x"))));
    let linted = linted(&(backed_up("a", "x") + &backed_up("b", "y") + &backed_up("c", "x")));
    let of_rule =
        linted.report.findings.iter().filter(|finding| finding.rule == "backup-store-shared");
    let others: Vec<_> =
        of_rule.map(|finding| (finding.object.as_deref(), &finding.message)).collect();
    let [(first, first_message), (second, second_message)] = others[..] else {
        panic!("{others:?}")
    };
    assert_eq!(first, Some("Etcd a"), "{others:?}");
    assert!(first_message.contains("backups of c are"), "{others:?}");
    assert_eq!(second, Some("Etcd c"), "{others:?}");
    assert!(second_message.contains("backups of a are"), "{others:?}");
}
