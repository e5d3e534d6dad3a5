//! Removes the product and installs it again, also in the wrong order. No cluster may be lost.

use std::time::Duration;

use crate::harness::{Etcd, IMAGE_3_6, Installed, eventually, secure};

const SOON: Duration = Duration::from_mins(2);
const DEFINITION: &str = "etcds.druid.gardener.cloud";

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_cluster_outlives_its_definition_until_that_is_confirmed_and_comes_back_with_its_data() {
    let installed = Installed::start_with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    main.until_ready();
    main.etcdctl(0, &["put", "kept", "yes"]).ok();
    let (cluster, _) = main.members(0);
    let pods = [0, 1, 2].map(|ordinal| main.pod_uid(ordinal));

    let delete = ["delete", "customresourcedefinition", DEFINITION, "--wait=false"];
    eventually(SOON, "the definition can't be deleted", || {
        let stderr = installed.bed.kubectl(&[&delete[..], &["--dry-run=server"]].concat()).stderr;
        if stderr.contains("this would delete every Etcd") { Ok(()) } else { Err(stderr) }
    });

    // The server is removed first, and with it everything that protects the definition.
    installed.remove();
    installed.bed.kubectl(&delete).ok();
    eventually(SOON, "the Etcd is being deleted", || {
        !main.object()["metadata"]["deletionTimestamp"].is_null()
    });
    installed.apply_again();
    main.until("Left", "False", "the CRD etcds.druid.gardener.cloud is being deleted");
    assert_eq!([0, 1, 2].map(|ordinal| main.pod_uid(ordinal)), pods, "its members run on");
    assert_eq!(main.get(1, "kept"), "yes");

    installed
        .bed
        .kubectl(&[
            "annotate",
            "customresourcedefinition",
            DEFINITION,
            "etcd-warden.dev/allow-deletion=true",
        ])
        .ok();
    eventually(SOON, "the definition is gone", || {
        let found = installed.bed.kubectl(&["get", "customresourcedefinition", DEFINITION]);
        if found.stderr.contains("NotFound") { Ok(()) } else { Err(found.stdout) }
    });
    // The policies look up Etcds. Where there can't be any, the manual's step frees the leftovers.
    let label = "app.kubernetes.io/managed-by=etcd-warden";
    shop.kubectl(&["create", "configmap", "other"]).ok();
    shop.kubectl(&["label", "configmap", "other", label]).ok();
    super::protection::disable_policies(&shop);
    eventually(SOON, "a leftover can be deleted", || {
        shop.kubectl(&["delete", "configmap", "other"]).attempt()
    });

    installed.apply("crd");
    installed.apply_again();
    installed.validates();
    let main = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    main.until_ready();
    assert_eq!(main.members(0).0, cluster);
    assert_eq!(main.get(2, "kept"), "yes");
}
