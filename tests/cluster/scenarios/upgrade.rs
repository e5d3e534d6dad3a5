//! Upgrades an installation whose admission servers also run the controller to one with a
//! Deployment for each.

use std::time::Duration;

use serde_json::json;

use crate::harness::installed::with_image;
use crate::harness::{Etcd, IMAGE_3_6, Installed, Options, Writer, eventually, spec};

const BEFORE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/manifests/one-deployment");

/// Enough time for the Lease to expire, and for the admission server's pods to be replaced.
const SOON: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn the_controller_moves_to_its_own_deployment_and_clusters_do_not_notice() {
    let bed = with_image(&Options::default());
    let installed = Installed::on(bed, BEFORE);
    installed.apply("crd");
    installed.apply_again();
    installed.validates();
    let holder = || {
        let lease =
            ["get", "lease", "etcd-warden-loop", "--output=jsonpath={.spec.holderIdentity}"];
        installed.kubectl(&lease).ok()
    };
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &spec(1, IMAGE_3_6));
    main.until_ready();
    let (members, before) = (main.members(0), holder());
    assert!(!before.starts_with("etcd-warden-controller-"), "{before}");
    let writer = Writer::start(&shop, "http://main-client:2379", None);

    installed.apply("standalone");
    eventually(SOON, "a controller's pod holds the Lease", || {
        let holder = holder();
        if holder.starts_with("etcd-warden-controller-") { Ok(()) } else { Err(holder) }
    });
    installed.validates();
    assert_eq!(main.members(0), members, "nobody has touched the cluster");
    main.change(&json!({"replicas": 3}));
    main.until_ready();
    assert_eq!(main.voters(0), ["main-0", "main-1", "main-2"]);
    writer.nothing_is_lost_by(&main, 0);
}
