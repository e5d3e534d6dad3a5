//! A controller that Helm limits to namespaces.

use std::time::Duration;

use serde_json::json;

use crate::harness::chart::Chart;
use crate::harness::{Etcd, IMAGE_3_6, Installed, Namespace, Writer, eventually, joining, spec};

const SOON: Duration = Duration::from_mins(4);

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn limited_controller_joins_and_leaves_across_its_border() {
    let chart = Chart::package();
    let installed = Installed::start_with_helm(&chart, &[]);
    let bed = &installed.bed;
    let limit = || {
        let notes = chart
            .apply(
                bed,
                "upgrade",
                &["--reset-then-reuse-values", "--wait", "--set=namespaces={billing,shop}"],
            )
            .ok();
        installed.validates();
        notes
    };
    let [shop, legacy] = ["shop", "legacy"].map(|name| Namespace::new(bed, name.to_owned()));
    let old = Etcd::create(&legacy, "old", &spec(1, IMAGE_3_6));
    old.until_ready();
    let writer = Writer::for_etcd(&old, 1);

    let notes = limit();
    println!("{notes}");
    assert!(notes.contains("\n  legacy/old\n"), "{notes}");
    assert!(notes.contains("the namespace billing doesn't exist"), "{notes}");
    for action in [
        "get secrets",
        "list secrets",
        "create pods",
        "create statefulsets",
        "create cronjobs",
        "create rolebindings",
    ] {
        let allowed = ["shop", "legacy", "default", "etcd-warden"]
            .map(|namespace| installed.controller_may(action, namespace));
        assert_eq!(allowed, [true, false, false, false], "{action}");
    }
    let warning = legacy.kubectl(&["scale", "etcd/old", "--replicas=3", "--dry-run=server"]).stderr;
    assert!(warning.contains("[no-controller]"), "{warning}");
    eventually(SOON, "the status isn't trusted", || old.shown().contains("NoController"));

    // The members of a deleted namespace leave their cluster, which takes the controller's
    // permissions there.
    let main = Etcd::create(&shop, "main", &joining(2, IMAGE_3_6, &old.as_source()));
    main.until_joined();
    assert_eq!(old.voters(0).len(), 3);
    bed.kubectl(&["delete", "namespace", "shop", "--wait=false"]).ok();

    let billing = Namespace::new(bed, "billing".to_owned());
    assert!(!limit().contains("the namespace billing doesn't exist"));
    eventually(SOON, "the namespace is gone", || {
        bed.api().get("/api/v1/namespaces/shop").code == 404
    });
    assert_eq!(old.voters(0), ["old-0"]);
    writer.nothing_is_lost_by(&old, 0);

    // A namespace that was missing takes over the cluster.
    let new = Etcd::create(&billing, "new", &joining(2, IMAGE_3_6, &old.as_source()));
    new.until_joined();
    old.etcdctl(0, &["put", "moved", "yes"]).ok();
    new.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    new.until_within(SOON, "SourcesLeft", "True", "");
    assert_eq!(new.get(0, "moved"), "yes");
    let log = installed
        .kubectl(&["logs", "--selector=app.kubernetes.io/component=controller", "--tail=-1"])
        .ok();
    assert_eq!(log.matches("the namespace billing is missing").count(), 1, "{log}");
    assert!(!log.contains("kube_runtime::watcher"), "{log}");
}
